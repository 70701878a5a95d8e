//! Checks when the mapping makes the built-in rules page for a leader that has a quorum.

use tachometer::rules::AlertState;
use tachometer::{catalogue, generate};

use super::*;

const SCRAPE: i64 = 15;
const LAST: i64 = 420;

/// A metric's value at each second.
type Values = fn(i64) -> i64;

/// The leader `a` and its follower `b`. Only `b` gets requests.
#[derive(Clone, Copy)]
struct Script {
    puts: Values,
    code: &'static str,
    refusals: Values,
    size: Values,
    quota: i64,
    /// The entries that `b` has yet to apply.
    backlog: i64,
    /// The bytes of all heartbeats so far.
    heartbeats: Values,
}

const HEALTHY: Script = Script {
    puts: |at| at,
    code: "ResourceExhausted",
    refusals: |_| 0,
    size: |_| 10,
    quota: 100,
    backlog: 0,
    heartbeats: |at| 300 * at,
};

/// Refuses writes from 100 s to 400 s.
const ALARM: Script = Script {
    puts: |at| at.min(100) + (at - 400).max(0),
    refusals: |at| at.clamp(100, 400) - 100,
    ..HEALTHY
};

fn scraped(script: Script) -> MemorySource {
    let mut source = MemorySource::default();
    for (id, peer) in [("a", "b"), ("b", "a")] {
        let mut add = |name: &str, own: &[(&str, &str)], value: &dyn Fn(i64) -> i64| {
            let sample = |second| (START_MS + second * 1_000, value(second) as f64);
            let samples: Vec<_> = (0..=LAST).step_by(SCRAPE as usize).map(sample).collect();
            let labels =
                [&[("__name__", name), ("instance", id), ("pod", id), ("az", id)], own].concat();
            source = std::mem::take(&mut source).with(&labels, &samples);
        };
        let is_follower = i64::from(id == "b");
        add("etcd_server_id", &[("server_id", id)], &|_| 1);
        add("etcd_server_is_leader", &[], &|_| 1 - is_follower);
        add("etcd_server_has_leader", &[], &|_| 1);
        add("process_start_time_seconds", &[], &|_| START_MS / 1_000 - 1_000);
        add("etcd_server_proposals_committed_total", &[], &|_| is_follower * script.backlog);
        add("etcd_server_proposals_applied_total", &[], &|_| 0);
        add("etcd_server_quota_backend_bytes", &[], &|_| script.quota);
        add("etcd_mvcc_db_total_size_in_bytes", &[], &script.size);
        add("etcd_mvcc_put_total", &[], &script.puts);
        let refused = [("grpc_code", script.code), ("grpc_method", "Txn")];
        add("grpc_server_handled_total", &refused, &|at| is_follower * (script.refusals)(at));
        let [sent, received] =
            ["sent", "received"].map(|way| format!("etcd_network_peer_{way}_bytes_total"));
        add(&sent, &[("To", peer)], &|at| 36 * at + (script.heartbeats)(at));
        add(&received, &[("From", peer)], &script.heartbeats);
        add(&received, &[("From", "0")], &|at| 36 * at);
    }
    source
}

/// Returns whether there is a page at 90 s, 210 s, 390 s and 420 s, and the causes of the pages. That
/// must be the same whether the mapping is recorded or expanded.
fn pages(script: Script) -> ([bool; 4], BTreeSet<String>) {
    let mut bundles = catalogue::declarations();
    bundles.retain(|bundle| bundle.prefix() == "raft_");
    let files = generate::rules(&bundles).expect("valid rules").into_iter();
    let interval = std::time::Duration::from_secs(SCRAPE.unsigned_abs());
    let files: Vec<_> = files.map(|file| file.sampled_every(interval)).collect();
    let source = Arc::new(scraped(script));
    let all = [rule_file()].into_iter().chain(files.clone()).collect();
    let recorded = evaluate_rules(all, &*source, (0..=LAST).step_by(SCRAPE as usize));
    let expanded = evaluate_rules(files, &Mapped::new(source), [30, 90, 135, 210, 390, 420]);
    // The diagnosis reads only the source, in which nothing is recorded here.
    assert_eq!(recorded.0, expanded.0);
    expanded
}

fn evaluate_rules(
    files: Vec<RuleFile>,
    source: &dyn Source,
    seconds: impl IntoIterator<Item = i64>,
) -> ([bool; 4], BTreeSet<String>) {
    let mut rules = Rules::new(files, RuleSettings::default());
    let (mut paged, mut causes) = (BTreeSet::new(), BTreeSet::new());
    for second in seconds {
        rules.evaluate(START_MS + second * 1_000, source);
        for (_, name, alert) in rules.alerts() {
            if alert.state == AlertState::Firing && alert.labels.get("severity") == Some("critical")
            {
                assert_eq!((name, alert.labels.get("instance")), ("RaftWritesFailing", Some("a")));
                paged.insert(second);
                causes.extend(alert.annotations.get("diagnosis_cause").map(str::to_owned));
            }
        }
    }
    ([90, 210, 390, 420].map(|second| paged.contains(&second)), causes)
}

#[test]
#[ignore = "slow"]
fn a_leader_pages_for_as_long_as_it_does_not_serve() {
    let one_refusal: Values = |at| (at >= 100).into();
    for (what, script, cause) in [
        ("an alarm", ALARM, "disk"),
        ("beyond the quota", Script { refusals: |_| 0, size: beyond_quota, ..ALARM }, "disk"),
        ("clients give up", Script { refusals: one_refusal, size: nearly_full, ..ALARM }, "disk"),
        ("one put ends it", Script { puts: |at| at.min(100) + at / 400, ..ALARM }, "disk"),
        ("corruption", Script { code: "DataLoss", ..ALARM }, "state_machine"),
        ("a stuck loop", Script { heartbeats: |at| 300 * (ALARM.puts)(at), ..HEALTHY }, "unknown"),
    ] {
        let expected = ([false, true, true, false], BTreeSet::from([cause.to_owned()]));
        assert_eq!(pages(script), expected, "{what}");
    }
}

#[test]
fn new_rules_page_without_waiting_for_their_ranges() {
    let script = Script { puts: |_| 0, refusals: |at| at, ..HEALTHY };
    assert_eq!(pages(script).0, [true; 4]);
}

fn beyond_quota(at: i64) -> i64 {
    if (100..400).contains(&at) { 101 } else { 10 }
}

/// The database is defragmented long before the alarm is disarmed.
fn nearly_full(at: i64) -> i64 {
    if at < 200 { 99 } else { 10 }
}

#[test]
#[ignore = "slow"]
fn a_leader_that_serves_does_not_page() {
    for (what, script) in [
        ("idle", Script { puts: |_| 0, size: |_| 99, ..HEALTHY }),
        ("no quota", Script { quota: -1, ..HEALTHY }),
        ("shedding is no alarm", Script { refusals: |at| at, ..HEALTHY }),
        ("a follower is far behind", Script { backlog: 5_001, ..ALARM }),
        ("a heartbeat per second", Script { heartbeats: |at| 30 * at, ..HEALTHY }),
    ] {
        assert_eq!(pages(script), ([false; 4], BTreeSet::new()), "{what}");
    }
}
