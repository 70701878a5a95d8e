//! Rules that read metrics that do not exist.

use std::time::Duration;
use tachometer::rules::{RuleFile, RuleManager, RuleSettings, Rules};
use tachometer::{Counter, History, ManualClock, Registry};
use test_support::manual_engine_with_clock;
use test_support::promql::memory::MemorySource;

/// Builds a file from names and expressions. A name with a colon makes a recording rule.
fn file(rules: &[(&str, &str)]) -> RuleFile {
    let rules = rules.iter().map(|(name, expr)| {
        if name.contains(':') {
            serde_json::json!({"record": name, "expr": expr})
        } else {
            serde_json::json!({"alert": name, "expr": expr})
        }
    });
    let rules: Vec<_> = rules.collect();
    let file = serde_json::json!({"groups": [{"name": "g", "rules": rules}]});
    RuleFile::parse("rules.yml", &file.to_string()).unwrap()
}

fn notes(rules: &Rules) -> Vec<(&str, &str)> {
    rules.notes().map(|(_, rule, note)| (rule, note)).collect()
}

/// Series with these names and a constant value of 1.
fn constant_series(names: &[&str]) -> MemorySource {
    let ones: Vec<_> = (0..600).map(|second| (second * 1_000, 1.0)).collect();
    names
        .iter()
        .fold(MemorySource::default(), |memory, name| memory.with(&[("__name__", name)], &ones))
}

#[test]
fn a_misspelt_metric_is_reported_with_the_closest_name() {
    let mut rules = Rules::new(
        [file(&[
            ("Misspelt", "rate(comits_total[1m]) > 1"),
            (
                "Two",
                "sum(nowhere_at_all) / requests_total > 1 and max_over_time(comits_total[1m:5s]) > 0",
            ),
            ("Late", "late_total > 5"),
            ("There", "commits_total > 5"),
            // The next six rules are not reported, because they need no missing metric.
            ("Absent", "absent(nope) and absent_over_time(nope[5m]) and commits_total > 5"),
            ("Or", "(nope or commits_total) > 5"),
            ("OrNot", "(commits_total or nope) > 5"),
            ("Unless", "commits_total > 5 unless nope"),
            ("Alerts", "ALERTS{alertname=\"X\"} > 5"),
            ("Any", "{job=\"x\"} > 5"),
            // The input of `a:b` is missing, so both `a:b` and the alert that reads it are
            // reported. `c:d` has recorded nothing yet either, but its input exists.
            ("a:b", "rate(nope[1m])"),
            ("c:d", "commits_total > 5"),
            ("OfNothing", "a:b > 1"),
            ("OfSomething", "c:d > 1"),
        ])],
        RuleSettings::default(),
    );
    let without_late = constant_series(&["commits_total", "requests_total"]);
    let with_late = constant_series(&["commits_total", "requests_total", "late_total"]);
    for second in 0..10 {
        rules.evaluate(second * 1_000, &without_late);
    }
    let misspelt = "there is no metric comits_total so far, the nearest is commits_total";
    let two = format!("there is no metric nowhere_at_all so far; {misspelt}");
    let late = "there is no metric late_total so far";
    let found = notes(&rules);
    let names: Vec<_> = found.iter().map(|(rule, _)| *rule).collect();
    assert_eq!(names, ["Misspelt", "Two", "Late", "a:b", "OfNothing"], "{found:?}");
    assert_eq!(found[0].1, misspelt);
    assert_eq!(found[1].1, two);
    assert!(found[2].1.starts_with(late), "{found:?}");
    // A note is not a failure, and is cleared when the metric appears.
    assert!(rules.status().all(|(_, _, all)| all.iter().all(|status| status.failures == 0)));
    for second in 10..26 {
        rules.evaluate(second * 1_000, &with_late);
    }
    assert!(!notes(&rules).iter().any(|(rule, _)| *rule == "Late"));
    // A rule is checked again if its expression changes.
    rules.replace([file(&[("There", "comits_total > 5"), ("Misspelt", "commits_total > 5")])]);
    rules.evaluate(200_000, &with_late);
    assert_eq!(notes(&rules), [("There", misspelt)]);
}

#[test]
fn a_registered_metric_without_series_is_not_reported() {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let errors = registry
        .metric("errors_total", "Errors.")
        .keys(["kind"])
        .family_of::<Counter, [String; 1]>()
        .unwrap();
    registry.histogram("wait_seconds", "Waiting.").unwrap();
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let rules = [
        ("Errors", "rate(errors_total[1m]) > 1"),
        ("Slow", "histogram_quantile(0.9, rate(wait_seconds_bucket[1m])) > 1"),
        ("Misspelt", "rate(error_total[1m]) > 1"),
    ];
    let manager = RuleManager::builder().file(file(&rules)).start(&engine, &history).unwrap();
    for _ in 0..3 {
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    manager.read(|rules| {
        let nearest = "there is no metric error_total so far, the nearest is errors_total";
        assert_eq!(notes(rules), [("Misspelt", nearest)]);
    });
    drop(errors);
}

#[test]
fn a_failing_rule_blinds_the_monitor_only_if_it_pages() {
    let severities =
        [("page", true), ("critical", true), ("ERROR", true), ("warning", false), ("odd", false)];
    for (severity, expected) in severities {
        // Without their names, both series have the same labels.
        let rule = serde_json::json!({"alert": "A", "expr": "{__name__=~'a|b'} * 2", "labels": {"severity": severity}});
        let text = serde_json::json!({"groups": [{"name": "g", "rules": [rule]}]}).to_string();
        let mut rules =
            Rules::new([RuleFile::parse("rules.yml", &text).unwrap()], RuleSettings::default());
        rules.evaluate(60_000, &constant_series(&["a", "b"]));
        assert_eq!(tachometer_alerting::rules::status::is_blind(&rules), expected, "{severity}");
    }
}
