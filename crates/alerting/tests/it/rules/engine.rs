//! Behaviour that cannot be compared with Prometheus: failing rules, limits, intervals, silences,
//! restarts and clock changes.

use std::time::Duration;
use tachometer::query::{Answer, MatchOp, Matcher, Query, STALE_BITS, Sample, Settings};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules, Silence};
use test_support::promql::memory::MemorySource;

fn rules(text: &str) -> Rules {
    Rules::new([RuleFile::parse("rules.yml", text).unwrap()], RuleSettings::default())
}

/// `up` for two instances, once per second. The first is down from second 10 to 40.
fn history() -> MemorySource {
    let seconds =
        |value: fn(i64) -> f64| -> Vec<_> { (0..100).map(|t| (t * 1_000, value(t))).collect() };
    MemorySource::default()
        .with(
            &[("__name__", "up"), ("i", "1")],
            &seconds(|t| if (10..40).contains(&t) { 0.0 } else { 1.0 }),
        )
        .with(&[("__name__", "up"), ("i", "2")], &seconds(|_| 1.0))
}

const DOWN: &str = "groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 10s, annotations: {a: 'down: {{ $value }}'}}]}]";

/// Evaluates once per second. Returns the second and new state of each transition, and whether it
/// was silenced.
fn run(rules: &mut Rules, seconds: std::ops::Range<i64>) -> Vec<(i64, AlertState, bool)> {
    let history = history();
    let mut transitions = Vec::new();
    for second in seconds {
        for change in rules.evaluate(second * 1_000, &history).transitions {
            transitions.push((second, change.to, change.is_silenced));
        }
    }
    transitions
}

#[test]
fn a_failing_rule_does_not_stop_the_others() {
    let mut rules = rules(
        "groups:\n- name: g\n  rules:\n  - {record: r, expr: 'up * on() up'}\n  - {record: text, expr: '\"x\"'}\n  - {alert: A, expr: 'vector(1)'}\n",
    );
    let evaluation = rules.evaluate(5_000, &history());
    // Both recording rules fail. The alert becomes pending and then fires.
    assert_eq!((evaluation.failures, evaluation.transitions.len()), (2, 2));
    let (file, group, status) = rules.status().next().unwrap();
    assert_eq!((file, group.name()), ("rules.yml", "g"));
    assert!(status[0].last_error.as_ref().unwrap().contains("many-to-many"), "{:?}", status[0]);
    assert_eq!(status[1].last_error.as_deref(), Some("rule result is not a vector or scalar"));
    // The alert's two series are `ALERTS` and `ALERTS_FOR_STATE`.
    assert_eq!((status[2].failures, status[2].evaluations, status[2].series), (0, 1, 2));
}

#[test]
fn a_rule_over_its_group_limit_fails_and_omits_new_alerts() {
    let mut limited = rules(
        "groups:\n- name: g\n  limit: 1\n  rules:\n  - {record: r, expr: up}\n  - {alert: A, expr: up}\n  - {alert: B, expr: 'up{i=\"1\"}'}\n",
    );
    let evaluation = limited.evaluate(5_000, &history());
    assert_eq!(evaluation.failures, 2);
    let errors: Vec<_> =
        limited.status().next().unwrap().2.iter().map(|status| status.last_error.clone()).collect();
    let errors: Vec<_> = errors.iter().map(Option::as_deref).collect();
    assert_eq!(
        errors,
        [
            Some("exceeded limit of 1 with 2 series"),
            Some("exceeded limit of 1 with 2 alerts: existing alerts are kept, and 1 are omitted"),
            None
        ]
    );
    assert_eq!(limited.alerts().map(|(_, rule, _)| rule).collect::<Vec<_>>(), ["A", "B"]);
    // The rule's labels make two series identical.
    let mut doubled = rules(
        "groups: [{name: g, rules: [{record: r, expr: up, labels: {i: x}}, {alert: A, expr: up, labels: {i: x}}]}]",
    );
    assert_eq!(doubled.evaluate(5_000, &history()).failures, 2);
}

#[test]
fn groups_are_due_once_in_an_interval() {
    let mut rules = rules(
        "groups: [{name: a, interval: 10s, rules: [{record: r, expr: '1'}]}, {name: b, rules: []}]",
    );
    let due = |rules: &mut Rules, now: i64| rules.evaluate(now, &history()).groups;
    assert_eq!(due(&mut rules, 10_000), 2);
    assert_eq!(due(&mut rules, 10_400), 0, "the same second");
    assert_eq!(due(&mut rules, 11_000), 1);
    assert_eq!(due(&mut rules, 20_001), 2);
    assert_eq!(due(&mut rules, 95_000), 2, "missed intervals are skipped");
    // After the clock steps back, out-of-order samples are dropped and counted.
    assert_eq!(due(&mut rules, 30_000), 2);
    assert_eq!(rules.dropped(), 1);
}

#[test]
fn a_group_with_an_offset_evaluates_and_records_at_the_earlier_time() {
    let mut rules = rules(
        "groups: [{name: g, query_offset: 30s, labels: {team: t}, rules: [{record: r, expr: time()}, {alert: Down, expr: up == 0, for: 5s}]}]",
    );
    let history = history();
    let mut transitions = Vec::new();
    for second in 0..80 {
        let evaluation = rules.evaluate(second * 1_000, &history);
        let recorded =
            evaluation.recorded.iter().filter(|(labels, ..)| labels.metric() == Some("r"));
        let recorded: Vec<_> = recorded.collect();
        let [(labels, time, value)] = recorded[..] else { panic!("{recorded:?}") };
        assert_eq!(labels.get("team"), Some("t"));
        assert_eq!((*time, value), ((second - 30) * 1_000, &Sample::Float((second - 30) as f64)));
        assert!(evaluation.recorded.iter().all(|(_, time, _)| *time == (second - 30) * 1_000));
        transitions
            .extend(evaluation.transitions.into_iter().map(|change| (change.time_ms, change.to)));
    }
    // The instance is down from second 10 to 40, and the group sees this 30 seconds later.
    let expected = [
        (40_000, AlertState::Pending),
        (45_000, AlertState::Firing),
        (70_000, AlertState::Resolved),
    ];
    assert_eq!(transitions, expected);
}

#[test]
fn a_recorded_series_ends_when_its_rule_stops_returning_it() {
    let mut rules = rules(
        "groups: [{name: g, rules: [{record: down, expr: up == 0}, {record: twice, expr: 2 + down}]}]",
    );
    let history = history();
    let mut ends = Vec::new();
    for second in 0..60 {
        for (labels, time, sample) in rules.evaluate(second * 1_000, &history).recorded {
            if sample.as_float().is_some_and(|value| value.to_bits() == STALE_BITS) {
                ends.push((labels.to_string(), time));
            }
        }
        let run_query = |text: &str| {
            let source = rules.source(&history);
            let result =
                Query::parse(text).unwrap().instant(&source, second * 1_000, &Settings::default());
            let Answer::Vector(samples) = result.unwrap() else { panic!("{text}") };
            samples.first().map(|sample| sample.value.clone())
        };
        let expected = (10..40).contains(&second).then_some(Sample::Float(2.0));
        assert_eq!(run_query("twice"), expected, "at {second}");
    }
    assert_eq!(ends, [("down{i=\"1\"}".to_owned(), 40_000), ("twice{i=\"1\"}".to_owned(), 40_000)]);
}

#[test]
fn recorded_samples_are_kept_for_the_retention_period() {
    let settings =
        RuleSettings { recorded_retention: Duration::from_secs(30), ..RuleSettings::default() };
    let file = RuleFile::parse(
        "rules.yml",
        "groups: [{name: g, rules: [{record: r, expr: 'vector(1)'}]}]",
    )
    .unwrap();
    let mut rules = Rules::new([file], settings);
    let history = history();
    for second in 0..100 {
        rules.evaluate(second * 1_000, &history);
    }
    let source = rules.source(&history);
    let result = Query::parse("count_over_time(r[1h])").unwrap().instant(
        &source,
        99_000,
        &Settings::default(),
    );
    let Answer::Vector(samples) = result.unwrap() else { panic!("no vector") };
    // The samples of seconds 69 to 99 remain.
    assert_eq!(samples[0].value, Sample::Float(31.0));
}

fn silence(name: &str, op: MatchOp, value: &str, starts_ms: i64, ends_ms: i64) -> Silence {
    Silence {
        matchers: vec![Matcher::new(name, op, value).unwrap()],
        starts_ms,
        ends_ms,
        created_by: "a test".to_owned(),
        comment: "works on it".to_owned(),
    }
}

#[test]
fn a_silence_covers_matching_alerts_only_during_its_period() {
    let mut rules = rules(DOWN);
    assert!(
        rules.silence(silence("i", MatchOp::Regex, ".*", 0, 9), 0).is_err(),
        "covers every alert"
    );
    assert!(
        rules.silence(silence("i", MatchOp::Equal, "1", 9, 9), 0).is_err(),
        "the period is empty"
    );
    let other = rules.silence(silence("i", MatchOp::Equal, "2", 0, 90_000), 0).unwrap();
    let number = rules.silence(silence("i", MatchOp::Regex, "1|3", 15_000, 30_000), 0).unwrap();
    let transitions = run(&mut rules, 0..50);
    let expected = [
        (10, AlertState::Pending, false),
        (20, AlertState::Firing, true),
        (40, AlertState::Resolved, false),
    ];
    assert_eq!(transitions, expected);
    assert!(rules.unsilence(number) && !rules.unsilence(number));
    assert_eq!(rules.silences().map(|(number, _)| number).collect::<Vec<_>>(), [other]);
}

#[test]
fn transitions_are_the_same_with_and_without_a_restart() {
    let uninterrupted = run(&mut rules(DOWN), 0..60);
    for restart_second in [5, 12, 15, 20, 25, 39, 40, 45] {
        let restart_ms = restart_second * 1_000;
        let mut before = rules(DOWN);
        let mut transitions = run(&mut before, 0..restart_second);
        let _ = before.silence(silence("i", MatchOp::NotEqual, "1", 0, 90_000), 0);
        // Round-trip through JSON, as an application would.
        let text = serde_json::to_string(&before.state(restart_ms)).unwrap();
        let mut after = rules(DOWN);
        let restored = after.restore(serde_json::from_str(&text).unwrap(), restart_ms);
        assert_eq!(restored.forgotten, 0);
        transitions.extend(run(&mut after, restart_second..60));
        assert_eq!(transitions, uninterrupted, "restarted at {restart_second}");
    }
}

#[test]
fn only_recent_alerts_of_existing_rules_are_restored() {
    let mut before = rules(DOWN);
    run(&mut before, 0..15);
    let state = before.state(15_000);
    // Returns the numbers of restored and forgotten alerts, and the alert's `active_at_ms`.
    let restored = |text: &str, now: i64| {
        let mut after = rules(text);
        let restored = after.restore(state.clone(), now);
        let since = after.alerts().next().map(|(_, _, alert)| alert.active_at_ms);
        (restored.alerts, restored.forgotten, since)
    };
    assert_eq!(restored(DOWN, 15_000), (1, 0, Some(10_000)));
    assert_eq!(restored(DOWN, 75_000), (1, 0, Some(70_000)), "a minute of downtime does not count");
    assert_eq!(restored(DOWN, 4_000_000), (0, 1, None), "too old");
    let changed = DOWN.replace("== 0", "< 1");
    assert_eq!(restored(&changed, 15_000), (1, 0, Some(10_000)), "matched by name, as on a reload");
    assert_eq!(restored(&DOWN.replace("Down", "Up"), 15_000), (0, 1, None), "another rule");
    let moved = DOWN.replace("rules: [", "rules: [{record: r, expr: up}, ");
    assert_eq!(restored(&moved, 15_000), (1, 0, Some(10_000)), "moved within its group");
}

#[test]
fn a_resolved_alert_is_retained_for_fifteen_minutes() {
    let mut rules = rules(DOWN);
    run(&mut rules, 0..60);
    assert_eq!(rules.count(AlertState::Resolved), 1);
    // The alert resolved at second 40, and 15 minutes are 900 seconds.
    let nothing = MemorySource::default();
    rules.evaluate(40_000 + 900_000, &nothing);
    assert_eq!(rules.count(AlertState::Resolved), 1);
    rules.evaluate(40_000 + 901_000, &nothing);
    assert_eq!(rules.alerts().count(), 0);
}

#[test]
fn templates_are_limited_in_output_depth_and_steps() {
    let text = r#"groups: [{name: g, rules: [{alert: A, expr: vector(1), annotations: {
        long: '{{ range query "up" }}{{ printf "%900s" "x" }}{{ $x := "" }}{{ range query "up" }}{{ end }}{{ end }}',
        longer: '{{ $x := "xxxxxxxxxxxxxxxx" }}{{ range query "many" }}{{ printf "%999s" $x }}{{ end }}',
        calls: '{{ define "x" }}{{ if true }}{{ template "x" . }}{{ end }}{{ end }}{{ template "x" . }}',
        far: '{{ (0 | toTime).AddDate 9223372036854775807 -9223372036854775807 1 }}',
        turns: '{{ range query "many" }}{{ range query "many" }}{{ range query "many" }}{{ end }}{{ end }}{{ end }}'}}]}]"#;
    let many = (0..80).fold(history(), |memory, index| {
        memory.with(&[("__name__", "many"), ("i", &index.to_string())], &[(0, 1.0)])
    });
    let mut rules = rules(text);
    let evaluation = rules.evaluate(5_000, &many);
    let annotations = &evaluation.transitions[0].alert.annotations;
    // `long` prints 900 bytes for each of the two `up` series.
    assert_eq!(annotations.get("long").unwrap().len(), 1_800);
    assert!(annotations.get("longer").unwrap().contains("the output is longer than 65536 bytes"));
    assert!(annotations.get("calls").unwrap().contains("exceeded maximum template depth (128)"));
    assert!(!annotations.get("far").unwrap().contains("error"));
    assert!(annotations.get("turns").unwrap().contains("takes more than 100000 steps"));
}

#[test]
fn templates_are_limited_in_memory() {
    // Without a limit, each of these holds more than 100 MB, and expands to a short text.
    let megabyte = r#"{{ $x := "x" }}{{ range 19 }}{{ $x = print $x $x }}{{ end }}"#;
    let templates = [
        r#"{{ $x := "x" }}{{ range 27 }}{{ $x = print $x $x }}{{ end }}"#.to_owned(),
        r#"{{ $x := "x" }}{{ range 27 }}{{ $x = printf "%s%s" $x $x }}{{ end }}"#.to_owned(),
        r#"{{ $x := 1 }}{{ range 17 }}{{ $x = args $x $x }}{{ end }}"#.to_owned(),
        format!("{megabyte}{}", "{{ $y := $x }}".repeat(300)),
        format!("{megabyte}{{{{ len (print {}) }}}}", "$x ".repeat(300)),
    ];
    for template in templates {
        let mut rules = rules(&format!(
            "groups: [{{name: g, rules: [{{alert: A, expr: '1', annotations: {{a: '{template}'}}}}]}}]"
        ));
        let evaluation = rules.evaluate(5_000, &history());
        let text = evaluation.transitions[0].alert.annotations.get("a").unwrap_or_default();
        assert!(text.contains("more than") && text.contains("bytes"), "{template}: {text}");
    }
}

#[test]
fn the_text_of_all_alerts_of_a_rule_is_limited() {
    let many = (0..1_200).fold(MemorySource::default(), |memory, index| {
        memory.with(&[("__name__", "many"), ("i", &index.to_string())], &[(0, 1.0)])
    });
    // 1,200 texts of 60,000 bytes exceed 64 MiB. Alerts still fire without their annotations.
    for (field, firing_count) in [("annotations", 1_200), ("labels", 0)] {
        let text = "x".repeat(60_000);
        let mut rules = rules(&format!(
            "groups: [{{name: g, rules: [{{alert: A, expr: many, {field}: {{a: {text}}}}}]}}]"
        ));
        assert_eq!(rules.evaluate(5_000, &many).failures, 1);
        let error = rules.status().next().unwrap().2[0].last_error.clone().unwrap();
        assert!(error.contains(field) && error.contains("memory"), "{error}");
        assert_eq!(rules.count(AlertState::Firing), firing_count);
    }
}

#[test]
fn a_stored_alert_fires_from_the_end_of_its_pending_time() {
    use tachometer_alerting::rules::status::{file_of_stored_alerts, stored_alerts};
    let mut original = rules(DOWN);
    let mut series = std::collections::BTreeMap::<_, Vec<_>>::new();
    for second in 0..=30 {
        for (labels, time_ms, value) in original.evaluate(second * 1_000, &history()).recorded {
            series.entry(labels).or_default().push((time_ms, value.as_float().unwrap()));
        }
    }
    let stored = series.iter().fold(history(), |memory, (labels, samples)| {
        memory.with(&Vec::from_iter(labels.iter()), samples)
    });
    let definitions = [RuleFile::parse("rules.yml", DOWN).unwrap()];
    let file = file_of_stored_alerts("r", &stored_alerts(&stored, 30_000).unwrap(), &definitions);
    let mut opened = Rules::new([file], RuleSettings::default());
    opened.evaluate(30_000, &stored);
    let times = opened.alerts().map(|(.., alert)| (alert.active_at_ms, alert.fired_at_ms));
    assert_eq!(Vec::from_iter(times), [(10_000, Some(20_000))]);
}
