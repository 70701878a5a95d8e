//! Injects leader failures, by shutting the leader down periodically and then restarting it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::nodes::Nodes;
use crate::context::RunContext;
use crate::timeline::{Event, Timeline};

/// How long a killed node stays down.
pub const DOWNTIME: Duration = Duration::from_secs(1);

/// The shortest interval between kills that leaves time for an election and a restart.
pub const MIN_INTERVAL: Duration = Duration::from_secs(2);

/// Kills the leader every `interval` until the run is over.
pub async fn kill_leaders(
    cluster: Arc<impl Nodes>,
    interval: Duration,
    context: RunContext,
) -> anyhow::Result<()> {
    let mut ticker = context.ticker(interval);
    while ticker.wait_for_tick().await {
        kill_leader(&*cluster, &context.timeline).await?;
    }
    Ok(())
}

/// Kills the leader, waits for a new one, and restarts the old one.
pub async fn kill_leader(cluster: &impl Nodes, timeline: &Timeline) -> anyhow::Result<()> {
    let old_leader = cluster.elected_leader().await?;
    let killed_at = Instant::now();
    cluster.kill(old_leader).await?;
    timeline.add(Event::LeaderKilled { node: old_leader });

    let new_leader = cluster.elected_leader().await?;
    let downtime = killed_at.elapsed();
    timeline.add(Event::LeaderElected { node: new_leader, downtime });

    tokio::time::sleep_until(killed_at + DOWNTIME).await;
    cluster.restart(old_leader).await?;
    timeline.add(Event::NodeRestarted { node: old_leader });
    Ok(())
}
