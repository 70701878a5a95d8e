//! The alerts of an `AlertConfig` read the standard series of `tachometer::catalogue`, fire when
//! the matching fault is injected, and agree with `docs/monitoring/alerts.md`.

use super::lab::Lab;
use super::oracle;
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer::catalogue::raft::{ElectionResult, RaftMetrics, Rpc, RpcError};
use tachometer::rules::RuleFile;
use tachometer::rules::recipes::{AlertConfig, ConsensusKind, Span};
use tachometer::{Counter, FamilyOf, Gauge, Histogram, Registry, Unit};
use test_support::generated::assert_up_to_date;
use test_support::manual_engine;

fn document() -> String {
    std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/monitoring/alerts.md"))
        .unwrap()
}

/// A HotStuff-2 configuration in which all 13 thresholds are set.
fn hotstuff2() -> AlertConfig {
    let mut config = AlertConfig::hotstuff2();
    config.min_throughput = Some(100.0);
    config
}

/// A Raft configuration in which all 11 thresholds that apply to Raft are set.
fn raft() -> AlertConfig {
    let mut config = AlertConfig::raft();
    config.min_throughput = Some(100.0);
    config
}

/// Returns `config` without a choice of the protocol.
fn for_any(mut config: AlertConfig) -> AlertConfig {
    config.consensus = ConsensusKind::default();
    config
}

#[test]
#[ignore = "needs promtool"]
fn promtool_accepts_the_generated_rules() {
    for config in [hotstuff2(), raft(), for_any(hotstuff2()), AlertConfig::default()] {
        assert_eq!(oracle::check(&config.rules().unwrap().to_yaml()), Ok(()));
    }
}

#[test]
fn the_generated_rules_round_trip() {
    for config in [hotstuff2(), raft(), for_any(hotstuff2()), AlertConfig::default()] {
        let file = config.rules().unwrap();
        let yaml = file.to_yaml();
        let read = RuleFile::parse("alerts.yml", &yaml).unwrap();
        assert_eq!(format!("{:?}", read.groups()), format!("{:?}", file.groups()));
    }
    let count = |config: AlertConfig| config.recipes().unwrap().len();
    assert_eq!((count(hotstuff2()), count(raft()), count(AlertConfig::default())), (13, 11, 0));
}

#[test]
fn the_generated_rules_match_their_golden_files() {
    for config in [hotstuff2(), raft()] {
        let path = format!("crates/alerting/tests/golden/{}.yml", config.consensus.name());
        assert_up_to_date(&path, &config.rules().unwrap().to_yaml());
    }
}

#[test]
fn the_documentation_has_the_thresholds() {
    let document = document();
    for key in ["max_block_time", "view_change_rate", "min_throughput", "peer_disconnect_rate"] {
        assert!(document.contains(&format!("| `{key}` |")), "{key}");
    }
}

#[test]
fn a_custom_prefix_is_used_and_an_invalid_one_is_rejected() {
    let prefixed = |prefix: &str| {
        let mut config = hotstuff2();
        config.prefix = Some(prefix.to_owned());
        config
    };
    let yaml = prefixed("chain_").rules().unwrap().to_yaml();
    assert!(yaml.contains("rate(chain_blocks_committed_total[1m])") && !yaml.contains("hotstuff_"));
    let error = prefixed("my chain").rules().unwrap_err();
    assert!(error.to_string().contains("prefix: \"my chain\" is not a valid metric name prefix"));
    // The machine's series keep their names.
    assert!(yaml.contains("node_cpu_usage"));
}

#[test]
fn a_longer_block_time_gets_a_longer_window() {
    let mut config = AlertConfig::hotstuff2();
    config.max_block_time = Some(Span::from_secs(60));
    let rules = config.rules().unwrap();
    let text = rules.groups()[0].rules()[0].query().text();
    assert_eq!(
        text,
        "(1 / rate(hotstuff_blocks_committed_total[5m]) and hotstuff_blocks_committed_total offset 5m) > 60"
    );
}

#[test]
fn the_raft_catalogue_has_all_series_that_the_alerts_read() {
    let registry = Registry::new();
    let metrics = RaftMetrics::register(&registry).unwrap();
    let _peer = metrics.peer("2");
    let snapshot = manual_engine(&registry).refresh();
    let catalogue_names: BTreeSet<_> =
        snapshot.series().map(|series| series.definition.name.to_owned()).collect();
    let file = raft().rules().unwrap();
    let mut selected = BTreeSet::new();
    for rule in file.groups()[0].rules() {
        let words = rule.query().text().split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        selected.extend(words.filter(|word| word.starts_with("raft_")).map(str::to_owned));
    }
    for name in &selected {
        let name = name.strip_suffix("_bucket").unwrap_or(name);
        assert!(catalogue_names.contains(name), "{name} is not in the catalogue");
    }
    assert!(selected.len() >= 8, "{selected:?}");
}

/// A HotStuff-2 node's series, as the catalogue names them.
struct Node {
    blocks: Counter,
    view_changes: Counter,
    throughput: Gauge,
    disconnections: Counter,
    delivery: Gauge,
    latency: Histogram,
    /// CPU, memory and disk usage.
    host: [Gauge; 3],
    byzantine: FamilyOf<Counter, [String; 2]>,
    violations: FamilyOf<Counter, [String; 1]>,
    timeouts: Counter,
    height: Gauge,
}

impl Node {
    fn new(registry: &Registry) -> Node {
        let counter = |name: &str| registry.counter(name, "Events.").unwrap();
        let gauge = |name: &str| registry.gauge(name, "Level.").unwrap();
        let reason = |name: &str, reason| {
            registry.metric(name, "Events.").label("reason", reason).counter().unwrap()
        };
        let latency = registry.metric("hotstuff_peer_latency_seconds", "Latency.");
        let latency = latency.unit(Unit::Nanoseconds).label("peer", "2").histogram().unwrap();
        let family = |name: &str| registry.metric(name, "Events.");
        Node {
            blocks: counter("hotstuff_blocks_committed_total"),
            view_changes: reason("hotstuff_view_changes_total", "timeout"),
            throughput: gauge("hotstuff_transaction_throughput"),
            disconnections: reason("hotstuff_peer_disconnections_total", "closed"),
            delivery: gauge("hotstuff_message_delivery_ratio"),
            latency,
            host: ["node_cpu_usage", "node_memory_usage", "node_disk_usage"].map(gauge),
            byzantine: family("hotstuff_byzantine_behaviors_total")
                .keys(["kind", "validator"])
                .family_of()
                .unwrap(),
            violations: family("hotstuff_safety_violations_total")
                .keys(["kind"])
                .family_of()
                .unwrap(),
            timeouts: counter("hotstuff_liveness_timeouts_total"),
            height: gauge("hotstuff_committed_height"),
        }
    }

    /// Simulates one second of work, with all faults or none.
    fn work(&self, second: i64, is_faulty: bool) {
        let healthy_or_faulty =
            |healthy: f64, faulty: f64| if is_faulty { faulty } else { healthy };
        if !is_faulty {
            self.blocks.add(2);
            self.height.set(2.0 * second as f64);
        }
        if is_faulty || second % 60 == 0 {
            self.view_changes.inc();
            self.disconnections.inc();
            self.timeouts.add(u64::from(is_faulty));
        }
        self.throughput.set(healthy_or_faulty(1_000.0, 10.0));
        self.delivery.set(healthy_or_faulty(0.999, 0.5));
        for _ in 0..10 {
            self.latency.record(if is_faulty { 2_000_000_000 } else { 20_000_000 });
        }
        for gauge in &self.host {
            gauge.set(healthy_or_faulty(0.5, 0.99));
        }
        if is_faulty && second == FAULT_SECONDS.start {
            self.byzantine.at(["double_vote", "v3"]).inc();
            self.violations.at(["conflicting_commit"]).inc();
        }
    }
}

/// The seconds during which all faults are injected.
const FAULT_SECONDS: std::ops::Range<i64> = 300..420;

#[test]
#[ignore = "slow"]
fn each_alert_fires_on_its_fault_and_resolves() {
    for config in [hotstuff2(), for_any(hotstuff2())] {
        inject_hotstuff_faults(&config);
    }
}

fn inject_hotstuff_faults(config: &AlertConfig) {
    let registry = Registry::new();
    let node = Node::new(&registry);
    let mut lab = Lab::new(&registry, config.rules().unwrap());
    for second in 0..1_000 {
        if second == FAULT_SECONDS.start {
            assert_eq!(lab.incidents, [], "nothing is wrong before the fault");
        }
        node.work(second, FAULT_SECONDS.contains(&second));
        lab.step();
    }
    for _ in 0..30 {
        lab.step_without_snapshot();
    }
    // The updates of second `n` first appear in the snapshot of second `n + 1`.
    let (begin, end) = (FAULT_SECONDS.start + 1, FAULT_SECONDS.end + 1);
    // Each entry has the rule, the labels, and the seconds in which the alert fires and resolves.
    // `i64::MAX` means that it does not resolve.
    let expected = [
        // At 2 blocks per second, the mean over a minute exceeds 2 s once only 15 s of blocks
        // remain in the window. `for` adds 10 s.
        ("ConsensusBlockTimeHigh", "", begin + 50..=begin + 62, end..=end + 20),
        // A rate of 0.1 per second over 5 minutes takes 30 events.
        ("ConsensusViewChangesFrequent", "", begin + 20..=begin + 32, end + 200..=end + 300),
        ("ConsensusThroughputLow", "", begin + 80..=begin + 90, end..=end + 10),
        ("NetworkPeerDisconnects", "", begin + 20..=begin + 32, end + 200..=end + 300),
        ("NetworkMessageLoss", "", begin + 15..=begin + 15, end..=end),
        ("NetworkLatencyHigh", "peer=2", begin + 30..=begin + 33, end + 55..=end + 61),
        ("NodeCpuHigh", "", begin + 60..=begin + 60, end..=end),
        ("NodeMemoryHigh", "", begin + 60..=begin + 60, end..=end),
        ("NodeDiskFull", "", begin + 60..=begin + 60, end..=end),
        // The next two alerts fire on the first event, which leaves their window after 5 minutes.
        // `keep_firing_for` then adds 5 minutes to the first alert and 15 minutes to the second.
        ("ConsensusByzantineBehavior", "validator=v3", begin..=begin, begin + 600..=begin + 602),
        ("ConsensusSafetyViolation", "kind=conflicting_commit", begin..=begin, i64::MAX..=i64::MAX),
        ("ConsensusLivenessTimeouts", "", begin + 10..=begin + 10, end + 285..=end + 300),
        // Fires 10 s after the last snapshot.
        ("MetricsStale", "", 1_010..=1_010, i64::MAX..=i64::MAX),
    ];
    lab.check(&expected);
    assert_eq!(lab.incidents.len(), expected.len(), "{:#?}", lab.incidents);
}

#[test]
#[ignore = "slow"]
fn raft_alerts_fire_on_their_faults() {
    for config in [raft(), for_any(raft())] {
        inject_raft_faults(&config);
    }
}

fn inject_raft_faults(config: &AlertConfig) {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).unwrap();
    let peer = raft.peer("2");
    let mut lab = Lab::new(&registry, config.rules().unwrap());
    let mut committed = 0.0;
    for second in 0..540 {
        if second == FAULT_SECONDS.start {
            assert_eq!(lab.incidents, [], "nothing is wrong before the fault");
        }
        let is_faulty = FAULT_SECONDS.contains(&second);
        let new_entries = if is_faulty { 10 } else { 1_000 };
        committed += new_entries as f64;
        raft.commit_index.set(committed);
        raft.entries_committed.add(new_entries);
        let slowdown = if is_faulty { 100 } else { 1 };
        raft.commit_latency.record_n(5_000_000 * slowdown, 100);
        raft.rpc_duration.at(Rpc::AppendEntries).record_n(10_000_000 * slowdown, 100);
        // Slow snapshot transfers must not fire an alert.
        raft.rpc_duration.at(Rpc::InstallSnapshot).record_n(5_000_000_000_u64, 1);
        let requests = peer.requests(Rpc::AppendEntries);
        requests.ok.add(100);
        if is_faulty {
            for _ in 0..20 {
                requests.failed(RpcError::Network);
            }
            raft.leader_changes.inc();
            raft.elections.at(ElectionResult::Lost).inc();
        }
        lab.step();
    }
    let rules: BTreeSet<_> = lab.incidents.iter().map(|incident| incident.rule.as_str()).collect();
    let expected = [
        "ConsensusBlockTimeHigh",
        "ConsensusLivenessTimeouts",
        "ConsensusThroughputLow",
        "ConsensusViewChangesFrequent",
        "NetworkLatencyHigh",
        "NetworkMessageLoss",
        "NetworkPeerDisconnects",
    ];
    assert_eq!(rules, BTreeSet::from(expected));
    assert!(lab.incidents.iter().all(|incident| FAULT_SECONDS.contains(&incident.fired)));
    let (_, resolved) = lab.incident("ConsensusThroughputLow", "");
    assert!(resolved.is_some_and(|at| at < FAULT_SECONDS.end + 60), "{resolved:?}");
    let loss = lab.incident("NetworkMessageLoss", "peer=2");
    assert!(loss.1.is_some(), "{loss:?}");
}

#[test]
fn by_default_a_threshold_judges_a_raft_node_but_not_the_raft_series_of_a_validator() {
    let registry = Registry::new();
    let [node, validator] = ["a", "b"].map(|id| registry.scope([("replica", id)]).unwrap());
    let _series = [&node, &validator].map(|scope| RaftMetrics::register(scope).unwrap());
    let _blocks = validator.counter("hotstuff_blocks_committed_total", "Blocks.").unwrap();
    let mut config = AlertConfig::default();
    config.min_throughput = Some(100.0);
    let mut lab = Lab::new(&registry, config.rules().unwrap());
    for _ in 0..170 {
        lab.step();
    }
    lab.incident("ConsensusThroughputLow", "replica=a");
    assert_eq!(lab.incidents.len(), 1, "{:#?}", lab.incidents);
}

#[test]
fn stale_data_without_consensus_pages_a_raft_node_only_once_its_samples_stop() {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).unwrap();
    raft.commit_index.set(1.0);
    let mut config = AlertConfig::default();
    config.stale_data = Some(Span::from_secs(10));
    let mut lab = Lab::new(&registry, config.rules().unwrap());
    for _ in 0..60 {
        lab.step();
    }
    assert_eq!(lab.incidents, []);
    for _ in 0..30 {
        lab.step_without_snapshot();
    }
    assert_eq!(lab.incident("MetricsStale", ""), (70, None));
}

#[test]
fn the_config_round_trips_through_serde() {
    let text = r#"{"consensus": "raft", "max_block_time": "250ms", "liveness_timeouts": 3}"#;
    let config: AlertConfig = serde_json::from_str(text).unwrap();
    assert_eq!(config.max_block_time.unwrap().0, Duration::from_millis(250));
    assert_eq!(config.recipes().unwrap().len(), 2);
    let again: AlertConfig =
        serde_json::from_str(&serde_json::to_string(&config).unwrap()).unwrap();
    assert_eq!(again, config);
    assert!(serde_json::from_str::<AlertConfig>(r#"{"cpu_usage": 0.9}"#).is_err());
}

#[test]
fn an_invalid_threshold_is_named_in_the_error() {
    type Change = fn(&mut AlertConfig);
    // Each case has a change, the key that the error names, and a part of the error's message.
    let cases: [(Change, &str, &str); 9] = [
        (|config| config.cpu = Some(90.0), "cpu", "as 0.9 for 90 %"),
        (|config| config.disk = Some(f64::NAN), "disk", "NaN is no threshold"),
        (|config| config.byzantine_rate = Some(-1.0), "byzantine_rate", "-1"),
        (|config| config.min_throughput = Some(0.0), "min_throughput", "greater than 0"),
        (|config| config.max_block_time = Some(Span::default()), "max_block_time", "0s"),
        (|config| config.stale_data = Some(Span::from_secs(90_000)), "stale_data", "1d"),
        (|config| config.prefix = Some("my-".to_owned()), "prefix", "\"my-\""),
        (|config| config.prefix = Some("1_".to_owned()), "prefix", "do not start with a digit"),
        (|config| config.consensus = ConsensusKind::Raft, "byzantine_rate", "never fire"),
    ];
    for (change, key, reason) in cases {
        let mut config = AlertConfig::hotstuff2();
        assert_eq!(config.check(), Ok(()));
        change(&mut config);
        let (found, message) = config.check().expect_err(key);
        assert!(found == key && message.contains(reason), "{found}: {message}");
    }
}

#[test]
fn spans_are_parsed_and_formatted() {
    let spans = [
        ("500ms", 500_000_000),
        ("1s", 1_000_000_000),
        ("2m", 120_000_000_000),
        ("3h", 10_800_000_000_000),
        ("1d", 86_400_000_000_000),
        ("7us", 7_000),
        ("9ns", 9),
        ("0s", 0),
    ];
    for (text, ns) in spans {
        let span: Span = text.parse().unwrap();
        assert_eq!(span.0, Duration::from_nanos(ns), "{text}");
        assert_eq!(span.to_string(), text);
    }
    assert_eq!("1.5s".parse::<Span>().unwrap().to_string(), "1500ms");
    for text in ["90 s", "1m30s", "1m 30s", "1.5min", "90S", " 90 seconds "] {
        assert_eq!(text.parse::<Span>().unwrap().0, Duration::from_secs(90), "{text}");
    }
    for (text, days) in [("2w", 14), ("1y", 365), ("1d 24h", 2), ("90 days", 90)] {
        assert_eq!(text.parse(), Ok(Span::from_secs(days * 86_400)), "{text}");
    }
    let error = "5M".parse::<Span>().unwrap_err();
    assert!(error.contains("minutes or months") && error.contains("5m"), "{error}");
}

#[test]
fn an_invalid_span_is_rejected_with_an_example() {
    let invalid = ["", "5", "s", "-5s", "5 parsecs", "1e3s", "99999999999d", "5s5", "..s", "NaNs"];
    for text in invalid.into_iter().chain(["1,500ms", "1 30m", "1:30", "5s ago", "1.5d", "600y"]) {
        let error = text.parse::<Span>().unwrap_err();
        assert!(error.contains("\"500ms\""), "{text}: {error}");
    }
}
