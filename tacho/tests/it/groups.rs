//! Many real Raft groups: `tacho raft --groups`.

use std::collections::BTreeSet;
use std::time::Duration;

use tacho::raft::config::{ClusterConfig, LogKind, NODES};
use tacho::raft::groups::Groups;
use tacho::raft::nodes::Nodes;
use tacho::timeline::Timeline;
use tachometer::{Engine, ManualClock, Registry, Snapshot};
use tachometer_catalogue::raft::rows::Search;
use tachometer_catalogue::raft::rows::group_directory;

use crate::common::command::{has_in_order, output_until, tacho};

fn group_names(snapshot: &Snapshot) -> BTreeSet<String> {
    let labels = snapshot.series().flat_map(|series| series.labels.iter());
    labels.filter(|(name, _)| &**name == "group").map(|(_, value)| value.to_string()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_group_leaves_no_series_and_its_successor_inherits_faults() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_800_000_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().expect("an engine");
    let config = ClusterConfig { metrics: Some(registry), ..ClusterConfig::new(LogKind::Memory) };
    let groups = Groups::start(config, 3).await.expect("the groups start");
    let names = || {
        // Refresh twice, because a series that has ended still appears in one more snapshot.
        engine.refresh();
        engine.refresh();
        Vec::from_iter(group_names(&engine.snapshot()))
    };
    assert_eq!(names(), ["demo/0", "demo/1", "demo/2"]);

    // Stop node 2 in all groups. The group that is created next must also start without that node.
    groups.kill(2).await.expect("the node stops");
    groups.replace_one(&Timeline::begin()).await.expect("a group is replaced");
    assert_eq!(names(), ["demo/0", "demo/2", "demo/3"]);
    for group in groups.active_groups().all() {
        assert!(group.metrics(2).await.is_none(), "{}", group.config().group_name());
    }
    groups.restart(2).await.expect("the node restarts");
    for group in groups.active_groups().all() {
        assert!(group.metrics(2).await.is_some(), "{}", group.config().group_name());
        group.client().put(1, [7; 16]).await.expect("the group commits");
    }
    groups.shutdown().await.expect("the groups stop");
}

#[tokio::test(start_paused = true)]
async fn the_same_node_is_the_slow_follower_of_all_groups() {
    let follower_delay = Some(Duration::from_millis(1));
    let config = ClusterConfig { follower_delay, ..ClusterConfig::new(LogKind::Memory) };
    let groups = Groups::start(config, 3).await.expect("the groups start");
    groups.replace_one(&Timeline::begin()).await.expect("a group is replaced");
    let expected = groups.elected_leader().await.expect("a leader") % NODES + 1;
    for group in groups.active_groups().all() {
        let (leader, router) = (group.leader().expect("a leader"), group.router());
        let slow = (1..=NODES).filter(|node| router.append_delay(leader, *node).is_some());
        assert_eq!(Vec::from_iter(slow), [expected], "{}", group.config().group_name());
    }
    groups.shutdown().await.expect("the groups stop");
}

#[test]
#[ignore = "slow"]
fn a_run_with_groups_creates_and_removes_some_and_leaves_no_files() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command =
        tacho("raft --groups 4 --clients 4 --rate 200 --for 2m --listen off --folder");
    let events = ["group demo/4 was created", "group demo/1 was removed", "led by 1:"];
    let (output, out, err) =
        output_until(command.arg(folder.path()), |err| has_in_order(err, &events));
    assert!(output.status.success(), "{err}");
    assert!(out.contains("4 clients, 4 groups, log on disk"), "{out}");
    assert_eq!(std::fs::read_dir(folder.path()).expect("the folder exists").count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_shared_series_a_replaced_group_leaves_no_rows_and_its_writes_stay_counted() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_800_000_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().expect("an engine");
    let directory = group_directory(&registry);
    let mut config =
        ClusterConfig { metrics: Some(registry), ..ClusterConfig::new(LogKind::Memory) };
    config.share_series().expect("the shared series");
    let groups = Groups::start(config, 3).await.expect("the groups start");
    for group in groups.active_groups().all() {
        group.client().put(1, [7; 16]).await.expect("the group commits");
    }
    groups.replace_one(&Timeline::begin()).await.expect("a group is replaced");

    let snapshot = engine.refresh();
    let writes = [("group", "(other)"), ("result", "ok")];
    assert_eq!(snapshot.counter_with("raft_proposals_total", &writes).expect("writes"), 3);
    assert_eq!(snapshot.histogram("tacho_write_duration_seconds").expect("writes").count(), 3);
    let found = directory.find(Search { name: "", is_exact: false, condition: None, limit: 100 });
    let names = Vec::from_iter(found.rows.iter().map(|row| row.group.as_str()));
    assert_eq!(names, [["demo/0"; 3], ["demo/2"; 3], ["demo/3"; 3]].concat());
    groups.shutdown().await.expect("the groups stop");
}

#[test]
#[ignore = "slow"]
fn a_run_with_shared_series_has_a_summary() {
    let mut command =
        tacho("raft --groups 4 --shared-series --log memory --rate 200 --for 2m --listen off");
    let (output, out, err) = output_until(&mut command, |err| err.contains("demo/1 was removed"));
    assert!(output.status.success(), "{err}");
    let parts = ["4 groups, log in memory, shared series", "client write", "proposal to commit"];
    assert!(has_in_order(&out, &parts), "{out}");
}
