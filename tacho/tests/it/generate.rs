//! Tests `tacho generate`. The `prometheus` module checks the generated files against a real
//! Prometheus and real clusters.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use tachometer::rules::{Group, Rule, RuleFile};

/// Runs `tacho generate` with the output directory `out`. Returns whether it succeeded, and its
/// standard output and error together.
fn generate(line: &str, out: &Path) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
    let result = command
        .arg("generate")
        .args(line.split_whitespace())
        .arg("--out")
        .arg(out)
        .output()
        .expect("the command runs");
    let text = [result.stdout, result.stderr].concat();
    (result.status.success(), String::from_utf8(text).expect("text"))
}

/// Returns the text of all rule files that the `log` of [`generate`] lists.
fn read_rules(log: &str) -> String {
    let paths = log.lines().filter(|line| line.ends_with(".yml"));
    paths.map(|path| fs::read_to_string(path).expect(path)).collect()
}

#[test]
#[ignore = "slow"]
fn the_requested_files_are_written() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path();
    let files = |folder: &Path| -> BTreeSet<String> {
        let entries = fs::read_dir(folder).expect("a folder");
        entries
            .map(|entry| entry.expect("a file").file_name().into_string().expect("text"))
            .collect()
    };
    let (succeeded, log) = generate("grafana --bundle raft", &out.join("grafana"));
    assert!(succeeded, "{log}");
    let expected = ["consensus.json", "fleet.json", "network.json", "storage.json"];
    assert_eq!(files(&out.join("grafana")), expected.map(str::to_owned).into());
    let (succeeded, log) = generate("grafana --bundle fleet", &out.join("fleet"));
    assert!(succeeded, "{log}");
    assert_eq!(files(&out.join("fleet")), ["fleet.json".to_owned()].into());
    let fleet = fs::read_to_string(out.join("fleet/fleet.json")).expect("the file is written");
    assert!(fleet.contains("fleet_target_up{instance=") && fleet.contains("Slowness of peers"));
    let (succeeded, log) =
        generate("rules --bundle hotstuff --bundle event_store", &out.join("rules"));
    assert!(succeeded, "{log}");
    assert_eq!(
        files(&out.join("rules")).len(),
        9,
        "six HotStuff bundles, unheard.yml, the canary and the event store, without its control plane: {log}"
    );
    let rules = fs::read_to_string(out.join("rules/event_store.yml")).expect("the file is written");
    assert!(rules.contains("\n  interval: 10s\n"), "{rules}");
    let (succeeded, log) =
        generate("prometheus --target 10.0.0.1:9464 --interval 2s", &out.join("prometheus"));
    assert!(succeeded, "{log}");
    let (succeeded, log) = generate(
        "prometheus --honor-labels --target fleet:9465 --alertmanager a:9093",
        &out.join("of-a-fleet"),
    );
    assert!(succeeded, "{log}");
    let fleet_config =
        fs::read_to_string(out.join("of-a-fleet/prometheus.yml")).expect("the file is written");
    assert!(fleet_config.contains("  honor_labels: true\n"), "{fleet_config}");
    let alerting =
        "\nalerting:\n  alertmanagers:\n  - static_configs:\n    - targets: ['a:9093']\n";
    assert!(fleet_config.contains(alerting), "{fleet_config}");
    let config =
        fs::read_to_string(out.join("prometheus/prometheus.yml")).expect("the file is written");
    assert!(
        config.contains("scrape_interval: 2s\n")
            && config.contains("'10.0.0.1:9464'")
            && !config.contains("honor_labels"),
        "{config}"
    );
    for name in ["raft", "fleet"] {
        assert!(out.join(format!("prometheus/rules/{name}.yml")).exists(), "{log}");
    }
    for (line, reason) in [
        ("grafana --bundle raf-t", "unknown bundle \"raf-t\"; the bundles are raft, "),
        ("prometheus --target http://host", "must have the form host:port"),
        ("prometheus --alertmanager host", "alertmanager \"host\" must have the form host:port"),
        ("prometheus --alertmanager a:1,b:2", "must have the form host:port"),
        ("rules --expected-latency 0s", "0s is out of range"),
        ("grafana --expected-latency 1h", "between 1us and 1m"),
        ("prometheus --expected-latency -5ms", "expected a duration"),
    ] {
        let (succeeded, log) = generate(line, &out.join("wrong"));
        assert!(!succeeded && log.contains(reason), "{line}: {log}");
    }
}

#[test]
fn the_name_raft_selects_all_raft_rules() {
    let folder = tempfile::tempdir().expect("a folder");
    let (succeeded, log) = generate("rules --bundle raft", folder.path());
    assert!(succeeded, "{log}");
    let rules = read_rules(&log);
    for alert in ["RaftNoLeader", "RaftNoQuorum", "RaftOperationStalled", "RaftClusterDown"] {
        assert!(rules.contains(&format!("alert: {alert}\n")), "{alert} is not in {log}");
    }
    assert!(rules.contains("alert: CanaryUnserved\n"), "{log}");
    assert!(!rules.contains("expected_latency"));
}

#[test]
fn groups_fit_mimir_and_keep_the_rules_that_read_each_other_in_order() {
    let folder = tempfile::tempdir().expect("a folder");
    let roles = String::from_iter((0..9).map(|index| format!(" --label-role l{index}=node")));
    for line in [format!("rules --expected-latency 1s{roles}"), "prometheus".to_owned()] {
        let (succeeded, log) = generate(&line, folder.path());
        assert!(succeeded, "{log}");
        let paths =
            log.lines().filter(|it| it.ends_with(".yml") && !it.ends_with("prometheus.yml"));
        let read =
            |path: &str| RuleFile::parse(path, &fs::read_to_string(path).expect(path)).expect(path);
        let files = Vec::from_iter(paths.map(read));
        // Mimir's default limits.
        assert!(files.iter().flat_map(RuleFile::groups).count() <= 70);
        for groups in files.iter().map(RuleFile::groups) {
            for group in groups {
                assert!(group.rules().len() <= 20, "{}", group.name());
                assert_eq!(group.interval(), groups[0].interval());
                let others = groups.iter().filter(|other| other.name() != group.name());
                for source in others.flat_map(Group::rules) {
                    let reads = |rule: &&Rule| rule.query().text().contains(source.name());
                    let reader = group.rules().iter().find(reads).map(Rule::name);
                    assert_eq!(reader, None, "{} is in another group", source.name());
                }
            }
        }

        let condition = files.iter().find(|file| file.name().ends_with("raft_condition.yml"));
        let groups = condition.expect("the file is written").groups();
        let names = Vec::from_iter(groups.iter().map(Group::name));
        assert_eq!(names, ["raft_condition", "raft_condition.2", "raft_condition.3"]);
        let declared = [tachometer::catalogue::raft::RaftConditionMetrics::declaration()];
        let whole = RuleFile::of_bundles("whole.yml", &declared).expect("valid rules");
        let whole = whole.groups()[0].rules();
        let mut all = Vec::new();
        for group in groups {
            let position = |rule: &Rule| whole.iter().position(|it| it.name() == rule.name());
            let positions = Vec::from_iter(group.rules().iter().filter_map(position));
            assert!(positions.is_sorted(), "{positions:?}");
            all.extend(positions);
        }
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(0..whole.len()));
    }
}

#[test]
fn panels_find_the_counters_that_the_otlp_receiver_of_prometheus_renames() {
    let folder = tempfile::tempdir().expect("a folder");
    let (succeeded, log) = generate("grafana --bundle event_store", folder.path());
    assert!(succeeded, "{log}");
    let text = fs::read_to_string(folder.path().join("event_store.json")).expect(&log);
    let bundle = tachometer::catalogue::event_store::EventStoreMetrics::declaration();
    let counters = bundle.series().iter().filter(|it| it.kind() == tachometer::Kind::Counter);
    let renamed =
        Vec::from_iter(counters.map(|it| it.full_name()).filter(|it| !it.ends_with("_total")));
    assert_eq!(renamed.len(), 8);
    for name in renamed {
        let count = |suffix| text.matches(&format!("rate({name}{suffix}{{")).count();
        assert!(count("") > 0 && count("") == count("_total"), "{name}");
    }
}

#[test]
fn an_interval_of_over_a_minute_is_accepted_with_a_warning() {
    let folder = tempfile::tempdir().expect("a folder");
    for (seconds, warns) in [(60, false), (61, true)] {
        let line = format!("rules --bundle http --interval {seconds}s");
        let (succeeded, log) = generate(&line, folder.path());
        assert!(succeeded && log.contains("five minutes late"), "{log}");
        assert_eq!(log.contains("may not page"), warns, "{log}");
    }
}

#[test]
fn threshold_lines_follow_the_expected_latency() {
    let folder = tempfile::tempdir().expect("a folder");
    let (succeeded, log) = generate("grafana --bundle raft --expected-latency 70ms", folder.path());
    assert!(succeeded, "{log}");
    let text = fs::read_to_string(folder.path().join("consensus.json")).expect("a dashboard");
    let count = |seconds| text.matches(&format!("\"value\": {seconds}\n")).count();
    // Writes, reads, applies and the two panels of commits; turns; round trips.
    assert_eq!(["0.07", "0.028", "0.056", "0.25"].map(count), [5, 1, 1, 0]);

    // The comparison with peers has a limit, but no line.
    assert!(generate("rules --bundle raft --expected-latency 70ms", folder.path()).0);
    let rules = fs::read_to_string(folder.path().join("raft_condition.yml")).expect("the rules");
    assert!(rules.contains("raft:stage_seconds:p50 > 0.0007 "), "{rules}");
}

#[test]
fn staleness_thresholds_follow_the_interval() {
    let folder = tempfile::tempdir().expect("a folder");
    // Data is stale after three intervals.
    let default = 3 * tachometer::limits::DEFAULT_PUSH_INTERVAL.as_secs();
    for (line, file, seconds) in [
        ("rules", "raft.yml", default),
        ("rules --interval 1m", "raft.yml", 180),
        ("prometheus --interval 30s", "rules/raft.yml", 90),
    ] {
        let (succeeded, log) = generate(&format!("{line} --bundle raft"), folder.path());
        assert!(succeeded, "{log}");
        let rules = fs::read_to_string(folder.path().join(file)).expect("the file is written");
        let (_, rule) = rules.split_once("alert: RaftDataStale\n").expect("the rule");
        let expression = rule.lines().next().expect("its expression");
        assert!(expression.ends_with(&format!("> {seconds}'")), "{line}: {expression}");
    }
}

#[test]
fn alertmanager_inhibits_only_within_the_labels_of_a_group() {
    let folder = tempfile::tempdir().expect("a folder");
    let command = "alertmanager --webhook http://pager/ --label-role";
    let roles = "topic=group --label-role shard=cluster --label-role partition=group";
    let (succeeded, log) = generate(&format!("{command} {roles}"), folder.path());
    assert!(succeeded, "{log}");
    let config = fs::read_to_string(folder.path().join("alertmanager.yml")).expect("a file");
    let lists = |key| config.lines().filter_map(move |line| line.trim().strip_prefix(key));
    let count =
        |list: &str, label| list.split(['[', ',', ' ', ']']).filter(|it| *it == label).count();
    for label in ["cluster", "topic", "group", "shard", "partition"] {
        assert_eq!(Vec::from_iter(lists("equal:").map(|it| count(it, label))), [1, 1], "{config}");
    }
    // The groups of a cluster still share one page.
    assert!(lists("group_by:").all(|list| count(list, "topic") == 0), "{config}");

    for (role, reason) in [
        ("instance=group", "fixed meaning"),
        ("a-b=group", "not a label name"),
        ("topic=groups", "LABEL=group"),
    ] {
        let (succeeded, log) = generate(&format!("{command} {role}"), folder.path());
        assert!(!succeeded && log.contains(reason), "{role}: {log}");
    }
}

#[test]
fn alertmanager_groups_by_the_labels_of_a_cluster_and_names_only_alerts_that_exist() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path();
    let (succeeded, log) = generate("alertmanager --webhook pager", out);
    assert!(!succeeded && log.contains("--webhook"), "{log}");
    let line =
        "alertmanager --webhook http://pager/ --label-role site=cluster --label-role region=node";
    let (succeeded, log) = generate(line, out);
    assert!(succeeded, "{log}");
    let config = fs::read_to_string(out.join("alertmanager.yml")).expect("the file is written");
    assert!(config.contains("by: [cluster, job, namespace, env, environment, site]"), "{config}");

    let (_, log) = generate("rules", out);
    let rules = read_rules(&log);
    for name in rules.lines().filter_map(|line| line.strip_prefix("  - alert: ")) {
        assert!(tachometer_catalogue::meaning::role(name).is_some(), "{name} has no role");
    }
    let words = BTreeSet::from_iter(rules.split(|c: char| !c.is_alphanumeric()));
    for name in config.split(['|', '"']) {
        let rest = name.strip_prefix("Raft").or(name.strip_prefix("HotStuff"));
        if rest.is_some_and(|rest| rest.starts_with(char::is_uppercase)) {
            assert!(words.contains(name), "{name}");
        }
    }
}
