//! How alerts become component issues, when the issues begin, and which of them affect the state.

use super::fixture::{Fixture, START, component_of, issue_texts, seconds_since_start, state_of};
use tachometer::health::HealthState::{Critical, Failing, Healthy, Warning};
use tachometer::query::{MatchOp, Matcher};
use tachometer::rules::Silence;

const RAFT_RULES: &str = "
groups:
- name: raft
  rules:
  - alert: Slow
    expr: latency > 0.25
    for: 2s
    labels: {severity: warning, component: consensus}
    annotations: {summary: 'commits of {{ $labels.node }} are slow'}
  - alert: NoLeader
    expr: leader < 0 and leader < 10
    for: 1s
    labels: {severity: critical, component: consensus}
    annotations: {description: 'no leader'}
  - alert: Disk
    expr: 0.1 > disk
    labels: {severity: page, component: storage}
  - {record: 'x:y', expr: leader}
";

/// Latency is high from second 3 to 12, and there is no leader from second 6 to 9.
fn leader_outage() -> Fixture {
    let latency: Vec<_> = (0..30).map(|s| if (3..=12).contains(&s) { 0.5 } else { 0.1 }).collect();
    let leader: Vec<_> = (0..30).map(|s| if (6..=9).contains(&s) { -1.0 } else { 1.0 }).collect();
    Fixture::new(RAFT_RULES)
        .series("latency", &latency)
        .series("leader", &leader)
        .series("disk", &[0.5; 30])
}

#[test]
fn a_component_follows_its_alerts_from_pending_to_resolved() {
    let mut fixture = leader_outage();
    let names = |report: &tachometer::health::HealthReport| -> Vec<String> {
        report.components.iter().map(|component| component.name.clone()).collect()
    };
    let report = fixture.step_until(2);
    assert_eq!(
        names(&report),
        ["consensus", "metrics", "storage"],
        "the rules declare these components"
    );
    assert_eq!((report.status, report.why.clone(), report.ready), (Healthy, None, true));
    assert_eq!(state_of(&report, "consensus"), (Healthy, 0));

    let report = fixture.step_until(4);
    assert_eq!(state_of(&report, "consensus"), (Healthy, 0), "pending does not count");
    let pending = &component_of(&report, "consensus").pending;
    assert_eq!(
        (pending.len(), pending[0].state, seconds_since_start(pending[0].since_ms)),
        (1, Warning, 3)
    );
    assert_eq!(report.rules.unwrap().pending, 1);

    let report = fixture.step_until(6);
    assert_eq!(state_of(&report, "consensus"), (Warning, 5));
    assert_eq!((report.status, seconds_since_start(report.since_ms)), (Warning, 5));
    let issue = &component_of(&report, "consensus").issues[0];
    assert_eq!((issue.what.as_str(), issue.value), ("commits of n1 are slow", Some(0.5)));
    assert_eq!(
        seconds_since_start(issue.since_ms),
        3,
        "the issue dates from when the condition began to hold"
    );
    let threshold = issue.threshold.unwrap();
    assert_eq!((threshold.operator, threshold.value), (">", 0.25));
    let rule = issue.rule.as_ref().unwrap();
    assert_eq!((rule.group.as_str(), rule.name.as_str()), ("raft", "Slow"));
    assert_eq!(
        (rule.expression.as_str(), rule.severity.as_deref()),
        ("latency > 0.25", Some("warning"))
    );
    assert_eq!(issue.labels.iter().collect::<Vec<_>>(), [(&"node".into(), &"n1".into())]);

    let report = fixture.step_until(8);
    assert_eq!(state_of(&report, "consensus"), (Critical, 7), "critical over warning");
    assert_eq!(
        issue_texts(&report, "consensus"),
        ["no leader", "commits of n1 are slow"],
        "the worst first"
    );
    let threshold = component_of(&report, "consensus").issues[0].threshold.unwrap();
    assert_eq!(
        (threshold.operator, threshold.value),
        ("<", 0.0),
        "from the comparison that yields the value"
    );
    assert_eq!(report.why.as_deref(), Some("consensus has a critical problem"));
    assert!(report.ready && !report.ok);

    let report = fixture.step_until(11);
    assert_eq!(state_of(&report, "consensus"), (Warning, 10), "the leader is back");
    let report = fixture.step_until(20);
    assert_eq!(state_of(&report, "consensus"), (Healthy, 13));
    assert_eq!((report.status, seconds_since_start(report.since_ms)), (Healthy, 13));
    assert!(component_of(&report, "consensus").issues.is_empty());
    assert_eq!(state_of(&report, "storage"), (Healthy, 0), "other components are unaffected");
}

#[test]
fn severities_map_to_states() {
    let mut rules = "groups:\n- name: g\n  rules:\n".to_owned();
    let severities = [
        "warning",
        "Critical",
        "page",
        "FAILING",
        "none",
        "info",
        "sev2",
        "'{{ $value }}'",
        "",
        "warn",
        "error",
        "' page'",
    ];
    for (index, severity) in severities.iter().enumerate() {
        let severity = match *severity {
            "" => String::new(),
            severity => format!("severity: {severity}, "),
        };
        rules += &format!(
            "  - {{alert: A{index}, expr: vector(1), labels: {{{severity}component: c{index}}}}}\n"
        );
    }
    let mut fixture = Fixture::new(&rules);
    let report = fixture.step();
    let state = |index: usize| state_of(&report, &format!("c{index}")).0;
    let states: Vec<_> = (0..severities.len()).map(state).collect();
    let expected = [
        Warning, Critical, Failing, Failing, Healthy, Healthy, Warning, Warning, Warning, Warning,
        Critical, Warning,
    ];
    assert_eq!(states, expected);
    let rules = report.rules.unwrap();
    // `none` and `info` are informational. `sev2`, the template and ` page` are unknown severities.
    assert_eq!((rules.firing, rules.informational, rules.unknown_severities), (10, 2, 3));
    assert_eq!(fixture.gauge("tachometer_health_unknown_severities", &[]), 3.0);
    assert_eq!(
        component_of(&report, "c4").informational[0].what,
        "A4",
        "without annotations, the alert's name is used"
    );
    assert_eq!(
        component_of(&report, "c6").issues[0].rule.as_ref().unwrap().severity.as_deref(),
        Some("sev2")
    );
}

#[test]
fn silenced_alerts_are_listed_but_do_not_affect_the_state() {
    let mut fixture = leader_outage();
    let silence = |name: &str, from: i64, to: i64| Silence {
        matchers: vec![Matcher::new("alertname", MatchOp::Equal, name).unwrap()],
        starts_ms: (START + from) * 1_000,
        ends_ms: (START + to) * 1_000,
        created_by: "operator".to_owned(),
        comment: "known".to_owned(),
    };
    fixture.rules.silence(silence("NoLeader", 0, 9), START * 1_000).unwrap();
    let report = fixture.step_until(8);
    assert_eq!(state_of(&report, "consensus"), (Warning, 5));
    assert_eq!(component_of(&report, "consensus").silenced[0].what, "no leader");
    assert_eq!(
        component_of(&report, "consensus").silenced[0].state,
        Critical,
        "the state it would have if not silenced"
    );
    assert_eq!(report.rules.unwrap().silenced, 1);
    let report = fixture.step_until(9);
    assert_eq!(state_of(&report, "consensus"), (Critical, 9), "the silence is over");
}

#[test]
#[ignore = "slow"]
fn component_defaults_to_other_and_can_be_a_template() {
    let mut fixture = Fixture::new(
        "groups: [{name: g, rules: [{alert: A, expr: up == 0}, {alert: B, expr: up == 0, labels: {component: '{{ $labels.node }}'}}]}]",
    )
    .series("up", &[1.0, 1.0, 0.0, 1.0]);
    let names = |fixture: &mut Fixture, second| -> Vec<String> {
        let report = fixture.step_until(second);
        report.components.iter().map(|component| component.name.clone()).collect()
    };
    assert_eq!(names(&mut fixture, 1), ["metrics"]);
    assert_eq!(names(&mut fixture, 2), ["metrics", "n1", "other"]);
    let report = fixture.step_until(3);
    assert_eq!(
        state_of(&report, "n1"),
        (Healthy, 3),
        "a resolved alert keeps its component listed"
    );
    // The rules keep a resolved alert for 15 minutes.
    assert_eq!(names(&mut fixture, 3 + 900), ["metrics", "n1", "other"]);
    assert_eq!(names(&mut fixture, 3 + 902), ["metrics"]);
}

#[test]
fn failing_rule_is_an_issue_of_the_metrics_component() {
    let mut fixture = Fixture::new(
        "groups: [{name: g, rules: [{record: r, expr: up * on() up2}, {alert: A, expr: up == 0}]}]",
    )
    .series("up", &[1.0; 20]);
    assert_eq!(fixture.step_until(2).status, Healthy);
    // From second 3, two series match `on()`, so the rule fails.
    let series = |node| {
        let floats: Vec<_> = (3..6).map(|s| ((START + s) * 1_000, 1.0)).collect();
        ([("__name__", "up2"), ("node", node)], floats)
    };
    for (labels, mut floats) in [series("a"), series("b")] {
        // A staleness marker ends the series.
        floats.push(((START + 6) * 1_000, tachometer::query::STALE));
        fixture.source = std::mem::take(&mut fixture.source).with(&labels, &floats);
    }
    let report = fixture.step_until(5);
    assert_eq!(state_of(&report, "metrics"), (Warning, 3));
    let issue = &component_of(&report, "metrics").issues[0];
    assert!(issue.what.starts_with("rule \"r\" of group \"g\" cannot be evaluated: "), "{issue:?}");
    assert_eq!((seconds_since_start(issue.since_ms), report.rules.unwrap().failing_rules), (3, 1));
    let report = fixture.step_until(7);
    assert_eq!(state_of(&report, "metrics"), (Healthy, 6));
}

#[test]
fn evaluation_time_advances_even_if_nothing_changed() {
    let mut fixture = leader_outage();
    for second in 0..3 {
        let report = fixture.step_until(second);
        let rules = report.rules.unwrap();
        assert_eq!(seconds_since_start(rules.evaluated_at_ms), second);
        assert!(rules.age.is_zero());
    }
}

#[test]
fn a_component_whose_rules_have_no_series_has_no_data() {
    let ended = [1.0, 1.0, 1.0, tachometer::query::STALE];
    let mut fixture = Fixture::new(RAFT_RULES).series("leader", &ended).series("disk", &[0.5; 30]);
    let without_data = |report: &tachometer::health::HealthReport| -> Vec<String> {
        report.components.iter().filter(|c| c.no_data).map(|c| c.name.clone()).collect()
    };
    let report = fixture.step_until(2);
    assert_eq!(without_data(&report), [""; 0], "one rule with data is enough");
    assert!(!report.to_json().contains("no_data"));
    let report = fixture.step_until(3);
    assert_eq!(without_data(&report), ["consensus"]);
    assert!(report.to_json().contains(r#""name":"consensus","state":"unknown","no_data":true"#));
    assert!(fixture.gauge("tachometer_health_state", &[("component", "consensus")]).is_nan());
}

#[test]
fn a_component_without_a_working_rule_or_check_is_unknown() {
    // Both `a` and `b` match the right-hand side, so the rule fails.
    let rules = "groups: [{name: g, rules: [\
        {alert: A, expr: 'a + on () group_left {__name__=~\"a|b\"}', labels: {component: storage}}]}]";
    let builder = tachometer::Health::builder().component("ledger");
    let mut fixture =
        Fixture::with_builder(rules, builder).series("a", &[1.0; 3]).series("b", &[1.0; 3]);
    let report = fixture.step_until(1);
    assert_eq!(report.rules.unwrap().failing_rules, 1);
    for name in ["ledger", "storage"] {
        let json = report.to_json();
        assert!(json.contains(&format!(r#""name":"{name}","state":"unknown""#)), "{json}");
    }
}

#[test]
fn the_final_snapshot_does_not_record_the_stop_as_a_failure() {
    let mut fixture = Fixture::new(RAFT_RULES).series("leader", &[1.0; 3]);
    fixture.step_until(2);
    let state =
        fixture.engine.stop().gauge_with("tachometer_health_state", &[("component", "metrics")]);
    assert_eq!(state, Ok(0.0));
}

#[test]
fn the_component_at_fault_has_the_diagnosis_as_an_issue() {
    let rules = "
groups:
- name: raft
  rules:
  - alert: FollowerSlow
    expr: latency > 0.25
    for: 2s
    labels: {severity: warning, component: network, follower: '2'}
    annotations: &disk {diagnosis: Node 1 has a slow disk., diagnosis_cause: disk, diagnosis_node: '1'}
  - alert: WritesSlow
    expr: latency > 0.25
    for: 4s
    labels: {severity: critical, component: consensus}
    annotations: *disk
  - {alert: DiskSlow, expr: latency > 9, labels: {component: storage}}
";
    let mut fixture = Fixture::new(rules).series("latency", &[0.5, 0.5, 0.5, 0.5, 0.5, 0.1]);
    let states = |report: &tachometer::health::HealthReport| {
        ["consensus", "network", "storage"].map(|name| component_of(report, name).state)
    };
    let report = fixture.step_until(1);
    assert_eq!(states(&report), [Healthy; 3]);
    let pending = &component_of(&report, "storage").pending;
    assert!(pending.iter().any(|issue| issue.what == "Node 1 has a slow disk."), "{pending:?}");
    assert_eq!(states(&fixture.step_until(2)), [Healthy, Healthy, Warning]);
    let report = fixture.step_until(4);
    assert_eq!(states(&report), [Critical, Healthy, Critical]);
    assert_eq!(issue_texts(&report, "storage"), ["Node 1 has a slow disk.", "FollowerSlow"]);
    assert_eq!(report.rules.unwrap().firing, 2);
    assert_eq!(states(&fixture.step_until(5)), [Healthy; 3]);
}
