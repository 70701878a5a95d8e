//! What both adapters for openraft must export about a node that stops.

use std::time::Duration;
use tachometer::Engine;

/// Waits until the node has stopped, and checks that it has failed only if its disk has.
pub async fn assert_stops(engine: &Engine, has_disk_failed: bool) {
    let stopped = async {
        while engine.refresh().gauge("raft_running") != Ok(0.0) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), stopped).await.unwrap();
    let now = engine.refresh();
    let gauges = ["raft_failed", "raft_failure_cause"].map(|name| now.gauge(name).unwrap());
    assert_eq!(gauges, [f64::from(has_disk_failed); 2]);
}

/// Checks that `fault` makes a running node fail with this `cause`. Tokio's time must be paused.
pub async fn assert_fails(engine: &Engine, fault: impl Future, cause: f64, case: &str) {
    assert_eq!(engine.refresh().gauge("raft_running"), Ok(1.0), "{case}");
    fault.await;
    // Paused time advances only when no task has anything left to do.
    tokio::time::sleep(Duration::from_secs(2)).await;
    // A series that has ended is still in the first snapshots.
    let [.., now] = [(); 4].map(|()| engine.refresh());
    let gauges = ["running", "serving", "failed", "failure_cause", "node_info"]
        .map(|name| now.gauge(&format!("raft_{name}")).ok());
    assert_eq!(gauges, [0.0, 0.0, 1.0, cause, 1.0].map(Some), "{case}");
}
