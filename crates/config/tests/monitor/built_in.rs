//! The settings of the built-in alerts: `rules.keep_built_in` and `rules.expected_latency`.

use super::{advance, body, config_file, manual_builder};
use serde_json::Value;
use std::fs;
use tachometer::catalogue::hotstuff2::{HotStuffMetrics, ParticipationMetrics, SafetyViolation};
use tachometer::catalogue::node::NodeMetrics;
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics};
use tachometer::config::{Config, Span};
use tachometer::rules::{AlertState, RuleFile};
use tachometer::{Monitor, Registry};

fn firing(monitor: &Monitor) -> Vec<String> {
    monitor.rules().unwrap().read(|rules| {
        let alerts = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        alerts.map(|(_, name, _)| name.to_owned()).collect()
    })
}

/// Returns the names of the firing alerts that are critical.
fn paging(monitor: &Monitor) -> Vec<String> {
    monitor.rules().unwrap().read(|rules| {
        let pages = rules.alerts().filter(|(.., alert)| {
            alert.state == AlertState::Firing && alert.labels.get("severity") == Some("critical")
        });
        pages.map(|(_, name, _)| name.to_owned()).collect()
    })
}

/// Returns the entries of `unchecked` about built-in rules.
fn rules_off(monitor: &Monitor) -> Vec<String> {
    let mut unchecked = monitor.health().report().unchecked;
    unchecked.retain(|sentence| sentence.contains("built-in"));
    unchecked
}

/// Returns the expressions of the rules with this name.
fn expressions(monitor: &Monitor, name: &str) -> Vec<String> {
    monitor.rules().unwrap().read(|rules| {
        let rules = rules.status().flat_map(|(_, group, _)| group.rules());
        rules
            .filter(|rule| rule.name() == name)
            .map(|rule| rule.query().text().to_owned())
            .collect()
    })
}

fn rule(name: &str, expr: &str) -> String {
    format!("groups: [{{name: g, rules: [{{alert: {name}, expr: '{expr}'}}]}}]")
}

#[test]
fn kept_alerts_survive_reloads_and_give_way_to_a_rule_of_the_same_name() {
    let config = config_file("keep", "[rules]\nfiles = ['own.yml']");
    let file = config.with_file_name("own.yml");
    fs::write(&file, rule("First", "vector(1)")).unwrap();
    let registry = Registry::new();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.config_file(config).start().unwrap();
    let reload = |name, expr| {
        fs::write(&file, rule(name, expr)).unwrap();
        advance(&monitor, &clock, 10);
        firing(&monitor)
    };
    assert_eq!(reload("Second", "vector(1)"), ["Second"]);

    // A new bundle must not bring back the file's first version.
    let raft = RaftMetrics::register(&registry).unwrap();
    raft.running.set(1.0);
    raft.current_leader.set(-1.0);
    advance(&monitor, &clock, 10);
    assert_eq!(firing(&monitor), ["Second", "RaftNoLeader"]);
    assert_eq!(reload("Third", "vector(1)"), ["Third", "RaftNoLeader"]);
    assert_eq!(reload("RaftNoLeader", "vector(0) > 1"), [""; 0]);
    assert_eq!(expressions(&monitor, "RaftCommitsStalled").len(), 1);
    assert_eq!(rules_off(&monitor), ["Rules of the same name replace the built-in RaftNoLeader."]);
    assert_eq!(reload("Fourth", "vector(1)"), ["Fourth", "RaftNoLeader"]);
    assert_eq!(rules_off(&monitor), [""; 0]);
}

#[test]
fn only_rule_files_replace_the_default_rules_and_only_on_request() {
    assert!(Config::default().rules.keep_built_in);
    for (text, is_kept) in [
        ("", true),
        ("rules.keep_built_in = false", true),
        ("rules.files = ['none/*.yml']", true),
        ("rules.files = ['none/*.yml']\nrules.keep_built_in = false", false),
    ] {
        let config = config_file("keep-default", &format!("alerts.cpu = 0.9\n{text}"));
        let description = Config::check_file(&config).unwrap().1;
        assert_eq!(description.contains("built-in alerts: replaced"), !is_kept, "{description}");
        let default = RuleFile::parse("default.yml", &rule("Default", "up")).unwrap();
        let builder = manual_builder(&Registry::new()).0.default_rules([default]);
        let monitor = builder.config_file(config).start().unwrap();
        assert_eq!(expressions(&monitor, "NodeCpuHigh").len(), 1);
        assert_eq!(expressions(&monitor, "Default").len(), usize::from(is_kept), "{text}");
        assert_eq!(rules_off(&monitor).is_empty(), is_kept, "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn alerts_and_panels_follow_the_expected_latency_under_any_prefix() {
    for (latency, limit) in [("10ms", 0.008), ("250ms", 0.2), ("2s", 1.6)] {
        let config = config_file("latency", &format!("rules.expected_latency = '{latency}'"));
        let registry = Registry::new();
        let (builder, clock) = manual_builder(&registry);
        let own = RuleFile::parse("own.yml", &rule("RaftApplySlow", "up > 0.25")).unwrap();
        let monitor = builder.config_file(config).rules(own).start().unwrap();
        let raft = RaftConditionMetrics::register_as(&registry, "meta_", |metric| metric).unwrap();
        let round_trip = raft.follower_round_trip.member(["2"]);
        for (factor, expected) in [(0.9, &[][..]), (1.1, &["RaftFollowerSlow"])] {
            round_trip.set(limit * factor);
            advance(&monitor, &clock, 20);
            assert_eq!(firing(&monitor), expected, "{factor} times the limit for {latency}");
        }
        assert_eq!(expressions(&monitor, "RaftApplySlow")[0], "up > 0.25");
        let recorded = expressions(&monitor, "raft:expected_latency:seconds");
        assert_eq!(recorded.len(), usize::from(latency != "250ms"));

        let bundles: Value = serde_json::from_str(&body(&monitor, "/api/v1/bundles")).unwrap();
        let items = |list: &Value| list.as_array().unwrap().clone();
        let lines = (items(&bundles["data"]).into_iter())
            .flat_map(|bundle| items(&bundle["sections"]))
            .flat_map(|section| items(&section["panels"]))
            .flat_map(|panel| items(&panel["thresholds"]))
            .filter(|line| line["alert"] == "RaftFollowerSlow");
        assert_eq!(lines.map(|line| line["value"].clone()).collect::<Vec<_>>(), [limit]);
    }
}

#[test]
fn an_absurd_expected_latency_is_refused() {
    for value in ["'0s'", "'-1s'", "'5ns'", "'2h'", "0.25", "'fast'"] {
        let error = Config::parse(&format!("\nrules.expected_latency = {value}")).unwrap_err();
        let error = error.to_string();
        assert!(error.contains("expected_latency") && error.contains("line 2"), "{error}");
    }
    let mut config = Config::default();
    config.rules.expected_latency = Some(Span::from_secs(0));
    let error = config.check_for_startup().unwrap_err().to_string();
    assert!(error.contains("between 1us and 1m"), "{error}");
}

#[test]
fn a_threshold_moves_the_limit_of_its_alert_and_leaves_safety_alone() {
    let text = "[alerts]\nmax_block_time = '20s'\nsafety_violations = 5";
    let registry = Registry::new();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.config_file(config_file("moved", text)).start().unwrap();
    let metrics = HotStuffMetrics::register(&registry).unwrap().consensus;
    metrics.safety_violations.at(SafetyViolation::ConflictingCommit).inc();
    advance(&monitor, &clock, 3);
    assert_eq!(firing(&monitor), ["HotStuffSafetyViolation"]);
    let own = expressions(&monitor, "ConsensusBlockTimeHigh");
    assert!(own[0].contains(&expressions(&monitor, "HotStuffBlockTimeHigh")[0]), "{own:?}");

    let text = "[alerts]\nmax_block_time = '7s'\n\
                view_change_rate = 0.5\nmessage_loss_rate = 0.75\nnetwork_latency = '9s'\nstale_data = '77s'";
    let registry = Registry::new();
    let _bundles = (RaftMetrics::register(&registry), RaftConditionMetrics::register(&registry));
    let monitor =
        manual_builder(&registry).0.config_file(config_file("moved-raft", text)).start().unwrap();
    for (alert, limit) in [
        ("CommitLatencyHigh", "> 7"),
        ("LeaderFlapping", "> 150"),
        ("RpcErrors", "> 0.75"),
        ("FollowerSlow", "> 9"),
        ("DataStale", "> 77"),
    ] {
        let expression = &expressions(&monitor, &format!("Raft{alert}"))[0];
        assert!(expression.contains(limit), "{expression}");
    }
}

#[test]
fn a_lost_quorum_pages_beside_an_unrelated_threshold() {
    let registry = Registry::new();
    let condition = RaftConditionMetrics::register(&registry).unwrap();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.config_file(config_file("quorum", "alerts.cpu = 0.9")).start().unwrap();
    condition.quorum_absent.set(10.0);
    advance(&monitor, &clock, 10);
    assert_eq!(paging(&monitor), ["RaftNoQuorum"]);
    assert_eq!(expressions(&monitor, "RaftClientsUnserved").len(), 1);
}

#[test]
fn settings_leave_each_alert_once_and_with_its_severity() {
    let alerts_with = |text: &str| {
        let registry = Registry::new();
        let _raft = (RaftMetrics::register(&registry), RaftConditionMetrics::register(&registry));
        let _others = (HotStuffMetrics::register(&registry), NodeMetrics::register(&registry));
        let builder = manual_builder(&registry).0.config_file(config_file("pages", text));
        let monitor = builder.start().unwrap();
        assert_eq!(rules_off(&monitor), [""; 0], "{text}");
        let mut alerts = monitor.rules().unwrap().read(|rules| {
            let mut alerts = Vec::new();
            for rule in rules.status().flat_map(|(_, group, _)| group.rules()) {
                if let Some((_, severity)) = rule.labels().find(|(name, _)| *name == "severity") {
                    alerts.push(format!("{} {severity}", rule.name()));
                }
            }
            alerts
        });
        alerts.sort();
        alerts
    };
    let built_in = alerts_with("");
    assert!(built_in.iter().any(|alert| alert == "NodeDiskFull critical"), "{built_in:?}");
    for text in ["alerts.disk = 0.5", "alerts.cpu = 0.5", "rules.files = ['none/*.yml']"] {
        assert_eq!(alerts_with(text), built_in, "{text}");
    }

    let mut alerts = alerts_with("[alerts]\nconsensus = 'raft'\nmax_block_time = '1s'");
    alerts.retain(|alert| alert != "ConsensusBlockTimeHigh critical");
    assert_eq!(alerts, built_in);
}

#[test]
#[ignore = "slow"]
fn a_halt_pages_beside_thresholds_once_it_exceeds_the_block_time() {
    let registry = Registry::new();
    let blocks = HotStuffMetrics::register(&registry).unwrap().consensus.blocks_committed;
    let _bundle = ParticipationMetrics::register(&registry.scope([("cluster", "b")]).unwrap());
    let (builder, clock) = manual_builder(&registry);
    let config = config_file("halt", "alerts.max_block_time = '2m'");
    let monitor = builder.config_file(config).start().unwrap();
    assert_eq!(expressions(&monitor, "HotStuffChainHalted").len(), 1);
    for (seconds, expected) in [(110, &[][..]), (110, &[]), (125, &["HotStuffCommitsStalled"])] {
        blocks.inc();
        advance(&monitor, &clock, seconds);
        assert_eq!(paging(&monitor), expected);
    }
}

#[test]
fn a_full_disk_pages_in_either_unit() {
    for (unit, disk, pages) in [(1.0, 0.95, true), (100.0, 0.95, true), (100.0, 0.009, false)] {
        let registry = Registry::new();
        let node = NodeMetrics::register(&registry).unwrap().node("a");
        let (builder, clock) = manual_builder(&registry);
        let monitor = builder.start_without_listener().unwrap();
        node.memory.set(0.6 * unit);
        node.disk.set(disk * unit);
        advance(&monitor, &clock, 65);
        assert_eq!(paging(&monitor), Vec::from_iter(pages.then_some("NodeDiskFull")), "{unit}");
    }
}

#[test]
fn a_threshold_does_not_take_a_percentage_for_a_ratio() {
    let registry = Registry::new();
    let node = NodeMetrics::register(&registry).unwrap().node("a");
    let (builder, clock) = manual_builder(&registry);
    let config = config_file("percent", "[alerts]\ncpu = 0.5\nmemory = 0.5\ndisk = 0.5");
    let monitor = builder.config_file(config).start().unwrap();
    node.cpu.set(0.7);
    for (memory, expected) in [(30.0, "NodeUsageOutOfRange"), (0.3, "NodeCpuHigh")] {
        node.memory.set(memory);
        advance(&monitor, &clock, 65);
        assert_eq!(firing(&monitor), [expected]);
    }
}
