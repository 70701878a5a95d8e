//! Leaders that die: shuts the leader down at an interval and starts it again a little later.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::nodes::Nodes;
use crate::course::Course;
use crate::timeline::{Happening, Timeline};

/// How long a killed node stays down.
pub const DOWN: Duration = Duration::from_secs(1);

/// The shortest interval that leaves time for an election and a restart.
pub const SHORTEST_INTERVAL: Duration = Duration::from_secs(2);

/// Kills the leader every `interval` until the run is over.
pub async fn kill_leaders(
    cluster: Arc<impl Nodes>,
    interval: Duration,
    course: Course,
) -> anyhow::Result<()> {
    let mut beats = course.beats(interval);
    while beats.next().await {
        kill_leader(&*cluster, &course.timeline).await?;
    }
    Ok(())
}

/// Kills the leader, waits for the next one, and starts the old one again.
pub async fn kill_leader(cluster: &impl Nodes, timeline: &Timeline) -> anyhow::Result<()> {
    let killed = cluster.elected().await?;
    let started = Instant::now();
    cluster.kill(killed).await?;
    timeline.add(Happening::LeaderKilled { node: killed });

    let leader = cluster.elected().await?;
    let took = started.elapsed();
    timeline.add(Happening::LeaderElected { node: leader, took });

    tokio::time::sleep_until(started + DOWN).await;
    cluster.restart(killed).await?;
    timeline.add(Happening::NodeRestarted { node: killed });
    Ok(())
}
