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
    let killed = cluster.elected_leader().await?;
    let started = Instant::now();
    cluster.kill(killed).await?;
    timeline.add(Event::LeaderKilled { node: killed });

    let leader = cluster.elected_leader().await?;
    let took = started.elapsed();
    timeline.add(Event::LeaderElected { node: leader, took });

    tokio::time::sleep_until(started + DOWNTIME).await;
    cluster.restart(killed).await?;
    timeline.add(Event::NodeRestarted { node: killed });
    Ok(())
}
