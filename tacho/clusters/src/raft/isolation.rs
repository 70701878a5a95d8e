//! Injects network partitions, in which one follower at a time is disconnected from its peers.

use std::sync::Arc;
use std::time::Duration;

use super::config::NODES;
use super::nodes::Nodes;
use crate::context::RunContext;
use crate::timeline::Event;

/// The minimum duration of a partition. Shorter outages are normal in a network.
pub const MIN_DURATION: Duration = Duration::from_secs(1);

/// Alternately disconnects and reconnects a follower, once every `period`. Leaves all nodes
/// connected when the run ends.
pub async fn isolate_followers(
    cluster: Arc<impl Nodes>,
    period: Duration,
    context: RunContext,
) -> anyhow::Result<()> {
    let timeline = &context.timeline;
    let mut ticker = context.ticker(period);
    let mut isolated_node = None;
    while ticker.wait_for_tick().await {
        isolated_node = match isolated_node {
            Some(node) => {
                cluster.isolate(node, false).await;
                timeline.add(Event::FollowerReconnected { node });
                None
            }
            None => {
                let leader = cluster.elected_leader().await?;
                // Choose the follower whose ID follows the leader's, wrapping around.
                let node = leader % NODES + 1;
                cluster.isolate(node, true).await;
                timeline.add(Event::FollowerIsolated { node });
                Some(node)
            }
        };
    }
    if let Some(node) = isolated_node {
        cluster.isolate(node, false).await;
    }
    Ok(())
}
