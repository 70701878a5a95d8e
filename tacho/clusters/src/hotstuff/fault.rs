//! Injects faults into a replica or the network, alternating between equal periods with and without
//! the fault.

use std::sync::Arc;
use std::time::Duration;

use super::cluster::Cluster;
use super::config::{LIGHTEST_REPLICA, MAX_DOWNTIME, ReplicaId};
use crate::context::RunContext;
use crate::timeline::Event;

/// The minimum duration of a fault. Two views (rounds of the protocol) take this long to time out.
pub const MIN_DURATION: Duration = Duration::from_secs(2);

/// The maximum duration of a fault.
pub const MAX_DURATION: Duration = MAX_DOWNTIME;

/// The latency of a slow network. A view needs two deliveries, first of the proposal and then of
/// the votes. At this latency, they take longer than the view timeout of one second.
pub const SLOW_NETWORK_DELAY: Duration = Duration::from_millis(700);

/// A replica that is needed for commits. While it is down, the other replicas move from view to
/// view but commit nothing. See [`VOTING_POWERS`](super::config::VOTING_POWERS).
pub const CRITICAL_REPLICA: ReplicaId = 1;

/// A fault. Unless noted, it affects [`LIGHTEST_REPLICA`], the replica with the least voting power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The replica is stopped, and later restarted from its stored state.
    Stop,
    /// The replica keeps running, but cannot reach its peers.
    Isolate,
    /// The replica votes for blocks that were never proposed, and fills its own blocks with
    /// duplicate transactions.
    Byzantine,
    /// The replica reports that its disk is nearly full.
    FillStorage,
    /// All messages between replicas are delayed by [`SLOW_NETWORK_DELAY`].
    SlowNetwork,
    /// The outgoing messages of [`CRITICAL_REPLICA`] are dropped.
    HaltCommits,
}

impl Fault {
    /// Starts or ends the fault, and returns the event to add to the timeline.
    pub async fn set(self, cluster: &Cluster, is_on: bool) -> anyhow::Result<Event> {
        let replica = LIGHTEST_REPLICA;
        Ok(match self {
            Self::Stop if is_on => {
                cluster.stop(replica).await?;
                Event::ReplicaStopped { replica }
            }
            Self::Stop => {
                cluster.restart(replica).await?;
                Event::ReplicaRestarted { replica }
            }
            Self::HaltCommits => {
                let replica = CRITICAL_REPLICA;
                cluster.switch().set_muted(replica, is_on);
                if is_on {
                    Event::ReplicaMuted { replica }
                } else {
                    Event::ReplicaUnmuted { replica }
                }
            }
            Self::Isolate => {
                cluster.switch().set_isolated(replica, is_on);
                if is_on {
                    Event::ReplicaIsolated { replica }
                } else {
                    Event::ReplicaReconnected { replica }
                }
            }
            Self::Byzantine => {
                cluster.switch().set_byzantine(replica, is_on);
                if is_on {
                    Event::ReplicaByzantine { replica }
                } else {
                    Event::ReplicaHonest { replica }
                }
            }
            Self::FillStorage => {
                cluster.replica(replica)?.set_storage_full(is_on);
                if is_on { Event::StorageFull { replica } } else { Event::StorageFree { replica } }
            }
            Self::SlowNetwork => {
                cluster.switch().set_delay(if is_on { SLOW_NETWORK_DELAY } else { Duration::ZERO });
                if is_on { Event::NetworkSlow } else { Event::NetworkFast }
            }
        })
    }
}

/// Alternately starts and ends `fault`, once every `period`. When the run is over, this ends an
/// active fault, except that it does not restart a stopped replica.
pub async fn inject(
    fault: Fault,
    cluster: Arc<Cluster>,
    period: Duration,
    context: RunContext,
) -> anyhow::Result<()> {
    let mut ticker = context.ticker(period);
    // Its alert takes a minute, so this fault does not wait for a period first.
    let mut is_on = fault == Fault::FillStorage;
    if is_on {
        context.timeline.add(fault.set(&cluster, true).await?);
    }
    while ticker.wait_for_tick().await {
        is_on = !is_on;
        context.timeline.add(fault.set(&cluster, is_on).await?);
    }
    if is_on && fault != Fault::Stop {
        fault.set(&cluster, false).await?;
    }
    Ok(())
}
