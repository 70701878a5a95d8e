//! Injects stalls, in which a leader's log or state machine takes a long time for a few operations.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use super::nodes::Nodes;
use crate::context::RunContext;
use crate::timeline::Event;

/// How long one operation stalls.
pub const DURATION: Duration = Duration::from_millis(300);

/// How many operations stall in a row. A single one would make too few writes late for a page.
pub const OPERATIONS: u8 = 5;

/// The interval between the beginnings of two such series.
const INTERVAL: Duration = Duration::from_secs(3);

/// A heartbeat interval with which followers wait for a whole series before they start an election.
pub const HEARTBEAT: Duration = Duration::from_millis(200);

/// The operation that stalls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Stall {
    /// A write to the log.
    Disk,
    /// Applying entries to the state machine.
    Apply,
}

/// How many of a node's next operations stall, for each kind of [`Stall`]. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct NextStall(Arc<[AtomicU8; 2]>);

impl NextStall {
    pub fn set(&self, stall: Stall) {
        // Relaxed, here and below: the count publishes nothing else.
        self.0[stall as usize].store(OPERATIONS, Ordering::Relaxed);
    }

    /// If `stall` is pending, counts this operation and sleeps. Only one task may call this for each kind.
    #[inline]
    pub async fn wait_if_set(&self, stall: Stall) {
        let remaining = &self.0[stall as usize];
        if remaining.load(Ordering::Relaxed) > 0 {
            remaining.fetch_sub(1, Ordering::Relaxed);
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
