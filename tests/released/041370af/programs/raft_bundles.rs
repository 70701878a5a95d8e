//! An application without an adapter fills the three Raft bundles by hand, and gets their series,
//! alerts and diagnoses. Node 1 leads the nodes 2 and 3.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tachometer::catalogue::raft::{
    NodeState, Outcome, RaftConditionMetrics, RaftMetrics, RaftOperationMetrics, Rpc, WriteStage,
};
use tachometer::health::DiagnosisReport;
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Clock as _, Engine, Health, History, ManualClock, Registry, Unregister};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const MS: u64 = 1_000_000;

struct Node {
    raft: RaftMetrics,
    operations: RaftOperationMetrics,
    condition: RaftConditionMetrics,
}

fn start_node(registry: &Registry, id: &str) -> Result<Node> {
    let scope = registry.scope([("instance", format!("n{id}"))])?;
    let raft = RaftMetrics::register(&scope)?;
    let RaftOperationMetrics { write_duration, write_stages, in_progress, oldest_age, failed } =
        RaftOperationMetrics::register(&scope)?;
    let operations =
        RaftOperationMetrics { write_duration, write_stages, in_progress, oldest_age, failed };
    let condition = RaftConditionMetrics::register(&scope)?;

    let leads = id == "1";
    raft.node_state
        .at([id])
        .set(if leads { NodeState::Leader } else { NodeState::Follower }.value());
    raft.running.set(1.0);
    raft.current_term.set(1.0);
    raft.current_leader.set(1.0);
    raft.cluster_size.set(3.0);
    raft.isr_size.set(if leads { 3.0 } else { 0.0 });
    operations.failed.set(0.0);
    condition.node_info.at([id]).set(1.0);
    condition.member.set(1.0);
    condition.serving.set(leads.into());
    condition.quorum_absent.set(0.0);
    condition.failure_cause.set(0.0);
    condition.unflushed_age.set(0.0);
    Ok(Node { raft, operations, condition })
}

/// Records one second in which the leader serves one write, which takes `log_write` nanoseconds.
fn serve(nodes: &[Node], clock: &ManualClock, log_write: u64) {
    let now = clock.now().unix.as_secs_f64();
    for node in nodes {
        let Node { raft, .. } = node;
        for index in [&raft.last_log_index, &raft.commit_index, &raft.last_applied] {
            index.set(now);
        }
        raft.entries_committed.inc();
        raft.apply_duration.record(MS);
    }
    let Node { raft, operations, condition } = &nodes[0];
    raft.proposals.at(Outcome::Ok).inc();
    raft.commit_latency.record(log_write);
    raft.log_append_duration.record(log_write);
    operations.write_duration.record(log_write);
    operations.write_stages.at(WriteStage::LogWrite).add(log_write);
    condition.slowest_write_stages.at(WriteStage::LogWrite).add(log_write);
    condition.serving_time.add(1_000 * MS);
    for id in ["2", "3"] {
        let peer = raft.peer(id);
        peer.requests(Rpc::AppendEntries).ok.inc();
        peer.last_heartbeat.set(now);
        peer.matched_index.set(now);
        condition.follower_round_trip.at([id]).set(0.001);
    }
}

fn main() -> Result {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock);
    let engine = engine.cut_timeout(Duration::from_secs(60)).start()?;
    let history = History::builder().start(&engine)?;
    let health = Health::builder().start(&engine)?;
    let bundles = [
        RaftMetrics::declaration(),
        RaftOperationMetrics::declaration(),
        RaftConditionMetrics::declaration(),
    ];
    let rules = RuleManager::builder().file(RuleFile::of_bundles("raft.yml", &bundles)?);
    let rules = rules.observer(Arc::new(health.clone())).start(&engine, &history)?;
    let nodes = ["1", "2", "3"].iter().map(|id| start_node(&registry, id));
    let nodes = nodes.collect::<Result<Vec<_>>>()?;
    // Runs for two minutes, and returns the names of the alerts that then fire.
    let run = |each_second: &dyn Fn()| {
        for _ in 0..120 {
            clock.advance(Duration::from_secs(1));
            each_second();
            engine.refresh();
        }
        rules.read(|rules| {
            let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
            firing.map(|(_, name, _)| name.to_string()).collect::<Vec<_>>()
        })
    };
    let assert_fires = |name: &str, firing: Vec<String>| {
        assert!(firing.iter().any(|other| other == name), "no {name} in {firing:?}");
    };
    let assert_diagnosis = |id: &str, expected: &str| {
        let diagnoses = health.report().diagnoses;
        let Some(DiagnosisReport { node, instance, cause, text, .. }) = diagnoses.first() else {
            panic!("no diagnosis of {expected}");
        };
        assert_eq!((node.as_deref(), &**cause), (Some(id), expected), "{text}");
        assert_eq!(*instance, Some(format!("n{id}")));
    };
    let healthy = || serve(&nodes, &clock, MS);

    nodes[0].condition.quorum_wait.at(["2"]).add(20 * MS);
    nodes[0].condition.dropped_timings.add(2);
    assert_eq!(run(&healthy), [""; 0]);
    assert!(health.report().diagnoses.is_empty());
    let now = engine.snapshot();
    let leader = [("instance", "n1")];
    assert_eq!(now.gauge_with("raft_node_info", &[("node", "3")])?, 1.0);
    assert_eq!(now.gauge_with("raft_serving", &leader)?, 1.0);
    assert_eq!(now.gauge_with("raft_follower_round_trip_seconds", &[("follower", "2")])?, 0.001);
    assert_eq!(now.counter_with("raft_serving_seconds_total", &leader)?, 120_000 * MS);
    assert_eq!(now.counter_with("raft_quorum_wait_seconds_total", &[("follower", "2")])?, 20 * MS);
    assert_eq!(now.counter_with("raft_dropped_timings_total", &leader)?, 2);
    for name in ["raft_write_stage_seconds_total", "raft_slowest_write_stage_seconds_total"] {
        assert_eq!(now.counter_with(name, &[("stage", "log_write")])?, 120 * MS);
    }

    // A follower's state machine hangs. Clients do not suffer.
    let stuck = &nodes[2].operations;
    stuck.in_progress.at(["apply"]).set(1.0);
    stuck.oldest_age.at(["apply"]).set(30.0);
    assert_fires("RaftOperationStalled", run(&healthy));
    assert_diagnosis("3", "state_machine");
    assert!(health.report().ok);
    stuck.in_progress.at(["apply"]).set(0.0);
    stuck.oldest_age.at(["apply"]).set(0.0);

    // The leader's disk is slow.
    let firing = run(&|| serve(&nodes, &clock, 600 * MS));
    assert_fires("RaftWritesSlow", firing.clone());
    assert_fires("RaftDiskSlow", firing);
    assert_diagnosis("1", "disk");
    assert_eq!(run(&healthy), [""; 0]);

    // All nodes lose each other.
    for node in &nodes {
        node.raft.current_leader.set(-1.0);
        node.condition.serving.set(0.0);
        node.condition.quorum_absent.set(30.0);
    }
    assert_fires("RaftNoQuorum", run(&|| {}));

    for Node { raft, operations, condition } in &nodes {
        raft.unregister();
        operations.unregister();
        condition.unregister();
    }
    assert!(!run(&|| {}).contains(&"RaftNoQuorum".to_owned()));
    Ok(())
}
