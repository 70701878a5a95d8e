//! Followers that are cut off: one at a time loses its peers for a while, and then has them back.

use std::sync::Arc;
use std::time::Duration;

use super::config::NODES;
use super::nodes::Nodes;
use crate::course::Course;
use crate::timeline::Happening;

/// The shortest time that a follower is cut off for: less is a network's everyday life.
pub const SHORTEST: Duration = Duration::from_secs(1);

/// After each `span`, cuts a follower off for as long, until the run is over; then nobody is cut off.
pub async fn isolate_followers(
    cluster: Arc<impl Nodes>,
    span: Duration,
    course: Course,
) -> anyhow::Result<()> {
    let timeline = &course.timeline;
    let mut beats = course.beats(span);
    let mut isolated = None;
    while beats.next().await {
        isolated = match isolated {
            Some(node) => {
                cluster.isolate(node, false).await;
                timeline.add(Happening::FollowerBack { node });
                None
            }
            None => {
                let leader = cluster.elected().await?;
                let node = leader % NODES + 1;
                cluster.isolate(node, true).await;
                timeline.add(Happening::FollowerIsolated { node });
                Some(node)
            }
        };
    }
    if let Some(node) = isolated {
        cluster.isolate(node, false).await;
    }
    Ok(())
}
