//! Injects stalls, in which a leader's log or state machine takes a long time for one operation.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use super::nodes::Nodes;
use crate::context::RunContext;
use crate::timeline::Event;

/// The duration of a stall. Followers wait longer than this before they start an election.
pub const DURATION: Duration = Duration::from_millis(300);

/// The interval between two stalls.
const INTERVAL: Duration = Duration::from_secs(3);

/// The operation that stalls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Stall {
    /// A write to the log.
    Disk = 1,
    /// Applying entries to the state machine.
    Apply = 2,
}

/// A node's pending stall: the discriminant of a [`Stall`], or 0 for none. Clones share the value.
#[derive(Clone, Debug, Default)]
pub struct NextStall(Arc<AtomicU8>);

impl NextStall {
    pub fn set(&self, stall: Stall) {
        // Relaxed, here and below: the flag publishes nothing else.
        self.0.store(stall as u8, Ordering::Relaxed);
    }

    /// If `stall` is pending, clears it and sleeps for the duration of a stall.
    #[inline]
    pub async fn wait_if_set(&self, stall: Stall) {
        if self.0.load(Ordering::Relaxed) == stall as u8 {
            self.0.store(0, Ordering::Relaxed);
            // Boxed, so that the timer does not enlarge the future of every operation.
            Box::pin(tokio::time::sleep(DURATION)).await;
        }
    }
}

/// Stalls the leader of the first Raft group at a regular interval until the run ends.
pub async fn stall_leaders(
    nodes: Arc<impl Nodes>,
    stall: Stall,
    context: RunContext,
) -> anyhow::Result<()> {
    let mut ticker = context.ticker(INTERVAL);
    while ticker.wait_for_tick().await {
        if let Some((group, node)) = nodes.stall_leader(stall) {
            context.timeline.add(Event::LeaderStalled { node, group, stall });
        }
    }
    Ok(())
}
