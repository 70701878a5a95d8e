//! Derives the time, kind, duration and target of each Raft fault from a seed.
//!
//! A seed always gives the same plan, but the plan cannot control which node is the leader.

use std::sync::Arc;
use std::time::Duration;

use tachometer::testing::Random;

use crate::raft::cluster::Cluster;
use crate::raft::config::{LEADER_WAIT_TIMEOUT, NODES};
use crate::raft::kills;
use crate::system::RunContext;
use crate::timeline::Event;

/// The shortest mean time between faults that allows for an election and a restart.
pub const MIN_MEAN_INTERVAL: Duration = Duration::from_secs(2);

/// The minimum time between the end of one fault and the start of the next.
const MIN_GAP: Duration = Duration::from_secs(1);

/// The shortest time for which a follower is isolated.
const MIN_ISOLATION_MS: u64 = 500;
/// The longest time for which a follower is isolated.
const MAX_ISOLATION_MS: u64 = 5_000;

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The delay after the end of the previous fault.
    pub delay: Duration,
    pub kind: FaultKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// Stops the leader and restarts it.
    KillLeader,
    /// Isolates a follower from its peers for `duration`. `follower` is its offset from the
    /// leader's node ID, wrapping around after the last node.
    Isolate { follower: u64, duration: Duration },
}

/// Returns the endless sequence of faults for `seed`.
pub fn plan(seed: u64, mean_delay: Duration) -> impl Iterator<Item = Fault> {
    let mut random = Random::stream(seed, "faults", 0);
    std::iter::from_fn(move || {
        // Draw every value each time, so that the kind of one fault does not shift later draws.
        // The gap is exponentially distributed, but limited to ten times its mean.
        let gap = mean_delay.saturating_sub(MIN_GAP).mul_f64(random.exponential().min(10.0));
        let kills_leader = random.chance(0.5);
        let follower = 1 + random.below(NODES - 1);
        let duration_ms = MIN_ISOLATION_MS + random.below(MAX_ISOLATION_MS - MIN_ISOLATION_MS);
        let duration = Duration::from_millis(duration_ms);
        let kind = if kills_leader {
            FaultKind::KillLeader
        } else {
            FaultKind::Isolate { follower, duration }
        };
        Some(Fault { delay: MIN_GAP + gap, kind })
    })
}

/// Injects the planned faults until the run ends. No node remains isolated afterwards.
pub async fn inject_faults(
    plan: impl Iterator<Item = Fault>,
    cluster: Arc<Cluster>,
    context: RunContext,
) -> anyhow::Result<()> {
    let RunContext { timeline, stopped: mut stop_signal } = context;
    for fault in plan {
        tokio::select! {
            // A closed channel also means that the run has ended.
            _ = stop_signal.changed() => return Ok(()),
            () = tokio::time::sleep(fault.delay) => {}
        }
        match fault.kind {
            FaultKind::KillLeader => kills::kill_leader(&*cluster, &timeline).await?,
            FaultKind::Isolate { follower, duration } => {
                let leader = cluster.wait_for_leader(LEADER_WAIT_TIMEOUT).await?;
                // Node IDs start at 1.
                let node = (leader - 1 + follower) % NODES + 1;
                cluster.set_isolated(node, true);
                timeline.add(Event::FollowerIsolated { node });
                let is_stopped =
                    tokio::time::timeout(duration, stop_signal.changed()).await.is_ok();
                cluster.set_isolated(node, false);
                timeline.add(Event::FollowerReconnected { node });
                if is_stopped {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_is_determined_by_the_seed() {
        let first = |seed| plan(seed, Duration::from_secs(10)).take(400).collect::<Vec<_>>();
        assert_eq!(first(3), first(3));
        assert_ne!(first(3), first(4));
        let all = first(3);
        let mean_delay = all.iter().map(|fault| fault.delay).sum::<Duration>() / 400;
        // Each delay is one second plus an exponentially distributed time with a mean of nine
        // seconds. Over 400 faults, the standard error of the mean is half a second.
        assert!((8.0..12.0).contains(&mean_delay.as_secs_f64()), "{mean_delay:?}");
        let kills = all.iter().filter(|fault| fault.kind == FaultKind::KillLeader).count();
        assert!((150..250).contains(&kills), "{kills}");
        for fault in all {
            assert!(fault.delay >= MIN_GAP);
            if let FaultKind::Isolate { follower, duration } = fault.kind {
                assert!((1..NODES).contains(&follower));
                assert!((0.5..5.0).contains(&duration.as_secs_f64()), "{duration:?}");
            }
        }
    }
}
