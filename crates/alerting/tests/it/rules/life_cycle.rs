//! The life cycle of alerts has the same transitions at the same times as in Prometheus.

use super::oracle::{Input, STEP_MS, evaluate_and_verify, input};
use tachometer::rules::AlertState;
use test_support::random::Random;

const FIXED_RULES: &str = r#"
groups:
- name: recorded
  rules:
  - record: job:up:sum
    expr: sum by (job) (up)
    labels: {kind: total}
  - record: job:up:twice
    expr: 2 * job:up:sum
  - record: minutes
    expr: time() / 60
- name: alerts
  rules:
  - alert: Down
    expr: up == 0
    for: 3m
    labels: {severity: critical, where: '{{ $labels.instance | stripPort }}'}
    annotations: {summary: '{{ $labels.instance }} of {{ $labels.job }} is down: {{ $value }}'}
  - alert: Kept
    expr: up == 0
    for: 1m
    keep_firing_for: 3m
  - alert: AtOnce
    expr: up == 0
  - alert: Few
    expr: job:up:twice < 4
    for: 2m
    annotations: {summary: '{{ $value }} are up'}
  - alert: ByValue
    expr: job:up:sum
    for: 1m
    labels: {count: '{{ $value }}'}
  - alert: OfAlerts
    expr: count(ALERTS{alertstate="firing", alertname="Down"}) > 0
    for: 1m
  - alert: Absent
    expr: absent(up{instance="c:1"})
    for: 4m
  - alert: Late
    expr: minutes >= 12
    for: 5m
"#;

#[test]
#[ignore = "needs promtool"]
fn fixed_rules_have_the_transitions_of_prometheus() {
    let up = |instance, values| {
        input(&[("__name__", "up"), ("job", "raft"), ("instance", instance)], values)
    };
    let inputs = [
        // Down three times: twice for longer than `for`, and once for less.
        up("a:1", "1 1 0 0 0 0 0 0 1 1 0 0 1 0 0 0 0 1 1 1 1 1 1 1 1 1 1 1 1 1"),
        // Disappears without a staleness marker, so queries see its last value for five minutes.
        up("b:1", "1 1 1 0 0 0 _ _ _ _ _ _ _ _ _ _ _ 0 0 0 0 0 1 1 1 1 1 1 1 1"),
        // Disappears with a staleness marker.
        up("c:1", "1 0 0 0 0 stale _ _ _ _ _ _ _ _ 1 0 0 0 0 0 0 stale 0 0 0 0 0 0"),
    ];
    let expressions = [
        "ALERTS",
        "ALERTS_FOR_STATE",
        "job:up:sum",
        "job:up:twice",
        "minutes",
        "count_over_time(ALERTS[10m])",
    ];
    let transitions = evaluate_and_verify(FIXED_RULES, &inputs, 32, &expressions);
    let transitions_of = |name: &str, instance: &str| -> Vec<_> {
        let all = transitions.iter().filter(|change| change.rule == name);
        let all = all
            .filter(|change| change.alert.labels.get("instance").unwrap_or_default() == instance);
        all.map(|change| (change.time_ms / STEP_MS, change.to)).collect()
    };
    use AlertState::{Firing, Inactive, Pending, Resolved};
    // Each transition is a minute and the new state.
    let expected = [
        (2, Pending),
        (5, Firing),
        (8, Resolved),
        (10, Pending),
        (12, Inactive),
        (13, Pending),
        (16, Firing),
        (17, Resolved),
    ];
    assert_eq!(transitions_of("Down", "a:1"), expected);
    // `Kept` fires throughout, because each recovery but the last is shorter than its
    // `keep_firing_for`.
    let kept = [(2, Pending), (3, Firing), (20, Resolved)];
    assert_eq!(transitions_of("Kept", "a:1"), kept);
    assert_eq!(transitions_of("Late", ""), [(12, Pending), (17, Firing)]);
}

/// Series that randomly rise, fall, disappear and return.
fn random_inputs(random: &mut Random, minutes: usize) -> Vec<Input> {
    let mut inputs = Vec::new();
    for metric in ["a", "b"] {
        for instance in ["1", "2", "3"] {
            let mut values = Vec::new();
            let mut value = "0".to_owned();
            for _ in 0..minutes {
                if random.below(4) == 0 {
                    value = ["0", "1", "2", "5", "_", "stale"][random.below(6) as usize].to_owned();
                }
                values.push(value.clone());
            }
            inputs.push(input(&[("__name__", metric), ("x", instance)], &values.join(" ")));
        }
    }
    inputs
}

#[test]
#[ignore = "needs promtool"]
fn random_rules_have_the_transitions_of_prometheus() {
    let mut random = Random::new(7);
    let expressions = [
        "a",
        "a > 1",
        "a == b",
        "sum by (x) (a) + r1 > 2",
        "a unless b",
        "r2 > 3",
        "changes(a[5m]) > 1",
    ];
    let mut fired = 0;
    for round in 0..12 {
        let minutes = 40;
        let inputs = random_inputs(&mut random, minutes);
        let mut rules = "groups:\n- name: g\n  rules:\n  - {record: r1, expr: max by (x) (a)}\n  - {record: r2, expr: sum(a) + sum(b)}\n".to_owned();
        for index in 0..4 {
            let expression = expressions[random.below(expressions.len() as u64) as usize];
            let (wait, keep) = (random.below(5), random.below(4));
            rules += &format!(
                "  - {{alert: A{index}, expr: '{expression}', for: {wait}m, keep_firing_for: {keep}m, labels: {{v: '{{{{ if gt $value 1.0 }}}}high{{{{ end }}}}'}}, annotations: {{a: '{{{{ $value }}}} {round}'}}}}\n"
            );
        }
        let transitions = evaluate_and_verify(
            &rules,
            &inputs,
            minutes,
            &["ALERTS", "ALERTS_FOR_STATE", "r1", "r2"],
        );
        fired += transitions.iter().filter(|change| change.to == AlertState::Firing).count();
    }
    assert!(fired > 100, "too little to compare: {fired} alerts fired");
}
