//! A firing alert resolves only when its condition is observed to be false, and not because of a
//! limit, missing data or a restart.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::limits::MAX_RULE_ALERTS;
use tachometer::query::Settings;
use tachometer::rules::AlertState::{self, Firing, Pending, Resolved};
use tachometer::rules::{Evaluation, RuleFile, RuleManager, RuleObserver, RuleSettings, Rules};
use tachometer::{Engine, History, Registry};
use test_support::loopback::wait_until;
use test_support::promql::memory::MemorySource;
use test_support::{manual_engine_with_own_metrics, render_text};

fn rules(text: &str) -> Rules {
    Rules::new([RuleFile::parse("rules.yml", text).unwrap()], RuleSettings::default())
}

/// The numbers of transitions to pending, firing and resolved.
fn transition_counts(evaluation: &Evaluation) -> [usize; 3] {
    [Pending, Firing, Resolved]
        .map(|state| evaluation.transitions.iter().filter(|change| change.to == state).count())
}

/// `count` series of the gauge `down`, of which the first `healthy` are 0.
fn members(count: usize, healthy: usize) -> MemorySource {
    (0..count).fold(MemorySource::default(), |memory, i| {
        let value = f64::from(i >= healthy);
        memory.with(&[("__name__", "down"), ("i", &i.to_string())], &[(0, value)])
    })
}

#[test]
#[ignore = "slow"]
fn exceeding_the_alert_limit_resolves_no_existing_alert() {
    let mut rules = rules("groups: [{name: g, rules: [{alert: Down, expr: down == 1}]}]");
    let max_alerts = MAX_RULE_ALERTS;
    assert_eq!(
        transition_counts(&rules.evaluate(0, &members(max_alerts, 0))),
        [max_alerts, max_alerts, 0]
    );
    let more = rules.evaluate(1_000, &members(max_alerts + 2, 0));
    assert_eq!((transition_counts(&more), more.failures), ([0; 3], 1));
    assert_eq!(rules.count(Firing), max_alerts);
    let status = |rules: &Rules| rules.status().next().unwrap().2[0].clone();
    let error = status(&rules).last_error.unwrap();
    assert!(error.contains("limit of 10000 with 10002 alerts"), "{error}");
    // When an alert resolves, an omitted alert takes its place.
    let freed = rules.evaluate(2_000, &members(max_alerts + 2, 1));
    assert_eq!((transition_counts(&freed), freed.failures), ([1, 1, 1], 1));
    assert_eq!(transition_counts(&rules.evaluate(3_000, &members(max_alerts + 2, 2))), [1, 1, 1]);
    assert_eq!((status(&rules).last_error, status(&rules).failures), (None, 2));
}

#[test]
#[ignore = "slow"]
fn the_number_of_retained_resolved_alerts_is_bounded() {
    // The label `at` holds the current time, so each evaluation replaces all alerts.
    let churn = "groups: [{name: g, rules: [{alert: A, expr: down, labels: {at: '{{ query \"time()\" | first | value }}'}}]}]";
    let mut rules = rules(churn);
    let members = members(4_000, 0);
    for second in 0..5 {
        rules.evaluate(second * 1_000, &members);
    }
    assert_eq!(rules.count(Firing), 4_000);
    // Each evaluation resolves 4,000 alerts. Only two such batches fit in the limit of 10,000.
    assert_eq!(rules.count(Resolved), 8_000);
}

#[test]
fn omitted_alerts_are_counted_in_a_metric() {
    let registry = Registry::new();
    let levels = registry
        .metric("level", "Level.")
        .keys(["i"])
        .family_of::<tachometer::Gauge, [String; 1]>()
        .unwrap();
    let engine = manual_engine_with_own_metrics(&registry);
    let history = History::builder().start(&engine).unwrap();
    let text = "groups: [{name: g, limit: 2, rules: [{alert: High, expr: level > 5}]}]";
    let file = RuleFile::parse("rules.yml", text).unwrap();
    let _manager = RuleManager::builder().file(file).start(&engine, &history).unwrap();
    for i in ["a", "b", "c", "d", "e"] {
        levels.at([i]).set(9.0);
    }
    engine.refresh();
    let exposition = render_text(&engine);
    assert!(exposition.contains("\ntachometer_rule_left_out_alerts 3\n"), "{exposition}");
    assert!(
        exposition.contains("\ntachometer_rule_alerts{alertstate=\"firing\"} 2\n"),
        "{exposition}"
    );
}

#[test]
fn an_alert_keeps_firing_while_its_input_cannot_be_recorded() {
    let text = "
groups:
- name: slow
  interval: 10s
  rules:
  - {record: sum, expr: a * on () b}
  - {record: twice, expr: 2 * sum}
- name: g
  rules:
  - {alert: High, expr: twice > 5}
  - {alert: Other, expr: a > 5}
";
    let mut rules = rules(text);
    // A second series of `b` makes the vector match in `sum` fail.
    let source = |a: f64, has_duplicate: bool| {
        let constant_points =
            |value| (0..1_000).map(|second| (second * 1_000, value)).collect::<Vec<_>>();
        let labels_of = |i| [("__name__", "b"), ("i", i)];
        let source =
            MemorySource::default().with(&[("__name__", "a"), ("j", "1")], &constant_points(a));
        let source = source.with(&labels_of("1"), &constant_points(1.0));
        if has_duplicate { source.with(&labels_of("2"), &constant_points(1.0)) } else { source }
    };
    let firing = |rules: &Rules| {
        let all = rules.alerts().filter(|(_, _, alert)| alert.state == Firing);
        all.map(|(_, rule, _)| rule.to_owned()).collect::<Vec<_>>()
    };
    let mut run = |seconds: std::ops::Range<i64>, source: &MemorySource| {
        for second in seconds {
            rules.evaluate(second * 1_000, source);
        }
        firing(&rules)
    };
    assert_eq!(run(0..20, &source(6.0, false)), ["High", "Other"]);
    // The recording rule fails for over five minutes, after which `twice` has no current sample.
    // `High` still fires, while `Other` does not depend on the failing rule and resolves.
    assert_eq!(run(20..400, &source(1.0, true)), ["High"]);
    assert_eq!(run(400..411, &source(6.0, false)), ["High", "Other"]);
    assert!(run(411..421, &source(1.0, false)).is_empty());
}

/// Two series of `errors_total` that start at second `start` and increase by `rate` per second.
fn errors(start: i64, rate: f64) -> MemorySource {
    ["a", "b"].into_iter().fold(MemorySource::default(), |memory, i| {
        let samples = (start..2_000).map(|s| (s * 1_000, (s - start) as f64 * rate));
        memory.with(&[("__name__", "errors_total"), ("i", i)], &samples.collect::<Vec<_>>())
    })
}

#[test]
fn after_a_restart_alerts_keep_firing_until_there_is_enough_data() {
    let text = "groups: [{name: g, rules: [{alert: Errors, expr: 'rate(errors_total[2m]) > 5'}, {alert: Some, expr: 'errors_total > 100'}]}]";
    let mut before = rules(text);
    for second in 0..300 {
        before.evaluate(second * 1_000, &errors(0, 9.0));
    }
    assert_eq!(before.count(Firing), 4);
    let state = before.state(300_000);
    // Restarts at second 300, and returns the rule and the second of each alert that resolves.
    let resolved = |source: &MemorySource| {
        let mut after = rules(text);
        assert_eq!(after.restore(state.clone(), 300_000).alerts, 4);
        let mut ends = Vec::new();
        for second in 300..1_000 {
            for change in after.evaluate(second * 1_000, source).transitions {
                assert_eq!(change.to, Resolved);
                ends.push((change.rule, second));
            }
        }
        ends
    };
    // Builds the expected result from the seconds at which the alerts of each rule resolve.
    let ends = |errors, some| {
        [("Errors", errors), ("Errors", errors), ("Some", some), ("Some", some)]
            .map(|(rule, second)| (rule.to_owned(), second))
    };
    let mut after_recovery = resolved(&errors(300, 0.0));
    after_recovery.sort();
    // An alert can resolve once new samples cover its range: immediately for an instant selector,
    // and after two minutes for a two-minute rate.
    assert_eq!(after_recovery, ends(420, 300));
    // If a series never returns, its alert resolves after the rule's range (120 s or none) plus the
    // lookback period of 300 s.
    let mut after_removal = resolved(&MemorySource::default());
    after_removal.sort();
    assert_eq!(after_removal, ends(300 + 120 + 300, 300 + 300));
}

/// Evaluates the rules `before` for ten seconds, and then the rules `after`. Returns the seconds at
/// which alerts resolve. `level` has the series `a` and `b`, which are 9 until the second `end`.
fn resolutions_after_reload(before: &str, after: &str, end: i64) -> Vec<i64> {
    let file = |rules| format!("groups: [{{name: g, interval: 2s, rules: [{rules}]}}]");
    let points = Vec::from_iter((0..400).map(|s| (s * 1_000, if s < end { 9.0 } else { 0.0 })));
    let source = ["a", "b"].into_iter().fold(MemorySource::default(), |memory, i| {
        memory.with(&[("__name__", "level"), ("i", i)], &points)
    });
    let (mut rules, mut seconds) = (rules(&file(before)), Vec::new());
    for second in 0..400 {
        if second == 11 {
            assert!(rules.count(Firing) > 0);
            rules.replace([RuleFile::parse("rules.yml", &file(after)).unwrap()]);
        }
        let [.., resolved] = transition_counts(&rules.evaluate(second * 1_000, &source));
        seconds.extend(vec![second; resolved]);
    }
    seconds
}

#[test]
fn a_reload_that_widens_a_recording_rule_resolves_no_alert() {
    let (narrow, wide) = ("{record: r, expr: 'level{i=\"a\"}'}", "{record: r, expr: level}");
    for (before, after) in [
        ("level > 5", "r > 5"),
        ("level > 5", "idelta(r[20s]) == 0"),
        ("sum(level) > 10", "sum(r) > 10"),
        ("level > 5", "twice > 5"),
        ("sum(level) > 10", "sum(twice) > 20"),
    ] {
        let text = |expr, recording| {
            format!("{{alert: A, expr: '{expr}'}}, {{record: twice, expr: 2 * r}}, {recording}")
        };
        let seconds = resolutions_after_reload(&text(before, narrow), &text(after, wide), 400);
        assert_eq!(seconds, [0; 0], "{after}");
    }
}

#[test]
fn a_long_range_after_an_edited_recording_rule_holds_alerts_for_at_most_an_hour() {
    let file = |expr: &str| {
        format!(
            "groups: [{{name: g, interval: 1m, rules: [{{record: r, expr: '{expr}'}}, \
             {{record: high, expr: 'last_over_time(r[1d]) > 5'}}, {{alert: A, expr: high}}]}}]"
        )
    };
    let points = Vec::from_iter((0..70).map(|m| (m * 60_000, if m < 5 { 9.0 } else { 0.0 })));
    let source = MemorySource::default().with(&[("__name__", "level")], &points);
    let mut rules = rules(&file("level"));
    for minute in 0..70 {
        if minute == 3 {
            assert_eq!(rules.count(Firing), 1);
            rules.replace([RuleFile::parse("rules.yml", &file("1 * level")).unwrap()]);
        }
        rules.evaluate(minute * 60_000, &source);
    }
    assert_eq!(rules.count(Firing), 0);
}

#[test]
fn a_new_recording_rule_delays_no_resolution() {
    let after = "{record: high, expr: level > 5}, {alert: A, expr: high}";
    assert_eq!(resolutions_after_reload("{alert: A, expr: level > 5}", after, 14), [14, 14]);
}

#[test]
fn a_reload_that_only_adds_rules_delays_no_resolution() {
    let before = "{alert: A, expr: level > 5 unless r > 10}";
    let added = "{record: r, expr: 'min_over_time(level[2m])'}, {alert: B, expr: r > 5}";
    assert_eq!(resolutions_after_reload(before, &format!("{added}, {before}"), 30), [30; 4]);
}

#[derive(Default)]
struct TransitionLog(Mutex<Vec<(String, AlertState)>>);

impl RuleObserver for TransitionLog {
    fn evaluated(&self, _: i64, evaluation: &Evaluation, _: &Rules) {
        let changes = evaluation.transitions.iter().map(|change| (change.rule.clone(), change.to));
        self.0.lock().unwrap().extend(changes);
    }
}

#[test]
fn no_alert_resolves_after_the_engine_stops() {
    let registry = Registry::new();
    registry.gauge("level", "A level.").unwrap().set(9.0);
    let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(20));
    let engine = engine.start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let text = "groups: [{name: g, interval: 20ms, rules: [{alert: High, expr: level > 5}, {alert: Gone, expr: absent(level)}]}]";
    let query = Settings { lookback: Duration::from_millis(200), ..Settings::default() };
    let log = Arc::new(TransitionLog::default());
    let manager = RuleManager::builder()
        .file(RuleFile::parse("rules.yml", text).unwrap())
        .settings(RuleSettings { query, ..RuleSettings::default() })
        .observer(log.clone());
    let manager = manager.start(&engine, &history).unwrap();
    let has_fired = |rule: &str| log.0.lock().unwrap().contains(&(rule.to_owned(), Firing));
    wait_until("the alert", || has_fired("High"));
    engine.stop();
    let are_both_firing = |rules: &Rules| rules.count(Firing) == 2;
    let evaluations = || manager.read(|rules| rules.status().next().unwrap().2[0].evaluations);
    let evaluate_more = || {
        let before = evaluations();
        wait_until("more evaluations", || evaluations() > before + 3);
    };
    // `Gone` may have fired earlier because a snapshot was late. The final snapshot resolves it, so
    // wait until that snapshot has been evaluated.
    evaluate_more();
    wait_until("the alert on missing data", || manager.read(are_both_firing));
    evaluate_more();
    assert!(manager.read(are_both_firing), "{:?}", log.0.lock().unwrap());
}
