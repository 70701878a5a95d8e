//! Tests the rules of `RaftMetrics` against injected faults, using real handles, an engine and its history.
//! The process has one replica for each fault and one healthy replica, each in its own Raft group.

use super::lab::Lab;
use tachometer::Registry;
use tachometer::catalogue::raft::{Outcome, PeerMetrics, RaftMetrics, Rpc, RpcError};
use tachometer::rules::RuleFile;

/// The seconds during which the faults are active.
const FAULT_SECONDS: std::ops::Range<i64> = 120..220;

struct Replica {
    fault: &'static str,
    raft: RaftMetrics,
    peer: PeerMetrics,
}

impl Replica {
    fn new(registry: &Registry, fault: &'static str) -> Replica {
        let raft = RaftMetrics::register(&registry.scope([("group", fault)]).unwrap()).unwrap();
        Replica { fault, peer: raft.peer("2"), raft }
    }

    /// Simulates one second of work, including the replica's fault if it is active.
    fn work(&self, second: i64) {
        let Replica { fault, raft, peer } = self;
        let has_fault = |name: &str| *fault == name && FAULT_SECONDS.contains(&second);
        raft.running.set(1.0);
        raft.current_leader.set(if has_fault("leader") { -1.0 } else { 1.0 });
        if second == 0 || (has_fault("flapping") && second % 10 == 0) {
            raft.leader_changes.inc();
        }
        peer.lag_seconds.set(if has_fault("lag_seconds") { 4.0 } else { 0.01 });
        peer.lag_entries.set(if has_fault("lag_entries") { 20_000.0 } else { 20.0 });
        let log_index = 1_000.0 * second as f64;
        raft.last_log_index.set(log_index + 10.0);
        raft.commit_index.set(if has_fault("stalled") {
            1_000.0 * FAULT_SECONDS.start as f64
        } else {
            log_index
        });
        raft.commit_latency
            .record_n(if has_fault("latency") { 500_000_000 } else { 4_000_000 }, 100);
        raft.proposals.at(Outcome::Ok).add(100);
        let requests = peer.requests(Rpc::AppendEntries);
        requests.ok.add(100);
        if has_fault("errors") {
            (0..30).for_each(|_| requests.failed(RpcError::Timeout));
        }
    }
}

fn rules() -> RuleFile {
    RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap()
}

const FAULTS: [&str; 7] =
    ["leader", "flapping", "lag_seconds", "lag_entries", "stalled", "latency", "errors"];

#[test]
#[ignore = "slow"]
fn each_fault_fires_its_alert_and_no_other() {
    let registry = Registry::new();
    let replicas: Vec<_> =
        FAULTS.into_iter().chain(["none"]).map(|fault| Replica::new(&registry, fault)).collect();
    let mut lab = Lab::new(&registry, rules());
    for second in 0..520 {
        if second == FAULT_SECONDS.start {
            assert_eq!(lab.incidents, [], "nothing is wrong before the faults");
        }
        replicas.iter().for_each(|replica| replica.work(second));
        lab.step();
    }
    // The updates of second `n` first appear in the snapshot of second `n + 1`.
    let (begin, end) = (FAULT_SECONDS.start + 1, FAULT_SECONDS.end + 1);
    // Each entry has the rule, the labels, and the seconds in which the alert fires and resolves.
    let expected = [
        ("RaftNoLeader", "group=leader", begin + 5..=begin + 5, end..=end),
        // Fires at the fourth leader change, of which the first is the election at the start.
        // Resolves when the last changes leave the five-minute window.
        ("RaftLeaderFlapping", "group=flapping", begin + 20..=begin + 20, end + 255..=end + 285),
        ("RaftFollowerLag", "follower=2,group=lag_seconds", begin + 10..=begin + 10, end..=end),
        (
            "RaftFollowerLagEntries",
            "follower=2,group=lag_entries",
            begin + 10..=begin + 10,
            end..=end,
        ),
        // Fires after 15 s without a change, plus a `for` of 10 s.
        ("RaftCommitsStalled", "group=stalled", begin + 24..=begin + 26, end..=end + 1),
        ("RaftCommitLatencyHigh", "group=latency", begin + 30..=begin + 33, end + 12..=end + 16),
        // The error ratio over a minute reaches 5 % after 11 s, and `for` adds 15 s. Resolves when
        // RPCs stop failing.
        ("RaftRpcErrors", "group=errors,peer=2", begin + 23..=begin + 30, end + 2..=end + 4),
    ];
    lab.check(&expected);
    assert_eq!(lab.incidents.len(), expected.len(), "{:#?}", lab.incidents);
}

#[test]
fn a_stuck_engine_fires_the_alerts_for_stale_and_absent_data() {
    let registry = Registry::new();
    let replica = Replica::new(&registry, "none");
    let mut lab = Lab::new(&registry, rules());
    let work = |lab: &mut Lab, seconds: i64| {
        for _ in 0..seconds {
            replica.work(lab.second);
            lab.step();
        }
    };
    work(&mut lab, 60);
    assert_eq!(lab.incidents, []);
    // The last sample is from second 60. `RaftDataStale` fires once it is over 10 s old, and
    // resolves when queries stop seeing it after five minutes. `RaftDataAbsent` fires 10 s later.
    (0..400).for_each(|_| lab.step_without_snapshot());
    assert_eq!(lab.incident("RaftDataStale", "group=none"), (71, Some(360)));
    assert_eq!(lab.incident("RaftDataAbsent", ""), (370, None));
    work(&mut lab, 5);
    assert_eq!(lab.incident("RaftDataAbsent", ""), (370, Some(461)));
    // Meanwhile, the other rules evaluate the last samples, in which commits appear stalled.
    let others = lab.incidents.iter().filter(|i| !i.rule.starts_with("RaftData"));
    let others: Vec<_> = others.map(|i| i.rule.as_str()).collect();
    assert!(others.iter().all(|rule| *rule == "RaftCommitsStalled"), "{:#?}", lab.incidents);
}

#[test]
fn occasional_errors_neither_prolong_nor_revive_an_outage() {
    let registry = Registry::new();
    let [short, long] = ["short", "long"].map(|group| Replica::new(&registry, group));
    let mut lab = Lab::new(&registry, rules());
    for second in 0..200 {
        for (replica, outage) in [(&short, 70..78), (&long, 70..100)] {
            replica.work(second);
            let requests = replica.peer.requests(Rpc::AppendEntries);
            let errors = if outage.contains(&second) { 400 } else { 1 };
            (0..errors).for_each(|_| requests.failed(RpcError::Timeout));
        }
        lab.step();
    }
    // The short outage ends before the `for` duration of 15 s. The long outage fires the alert,
    // which resolves a few seconds after the outage although single errors continue.
    lab.check(&[("RaftRpcErrors", "group=long,peer=2", 86..=87, 103..=105)]);
    assert_eq!(lab.incidents.len(), 1, "{:#?}", lab.incidents);
}
