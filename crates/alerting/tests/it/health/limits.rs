//! Behaviour at the limits, and with untrusted text.

use super::fixture::{Fixture, START, component_of};
use serde_json::Value;
use std::time::Duration;
use tachometer::health::CheckOutcome;
use tachometer::health::HealthState::{Critical, Failing, Healthy, Warning};
use tachometer::limits::{
    MAX_HEALTH_CHECKS, MAX_HEALTH_COMPONENTS, MAX_HEALTH_ISSUES, MAX_HEALTH_NAME_BYTES,
    MAX_HEALTH_TEXT_BYTES,
};
use tachometer::{Engine, Error, Health, ManualClock, Registry};

const HOUR: Duration = Duration::from_secs(3_600);

fn json(health: &Health) -> Value {
    serde_json::from_str(&health.report().to_json()).unwrap()
}

#[test]
#[ignore = "slow"]
fn report_lists_the_worst_and_oldest_of_many_alerts() {
    let mut fixture = Fixture::new(
        "groups: [{name: g, rules: [{alert: Down, expr: up == 0, labels: {component: network, severity: '{{ if eq $labels.i \"7\" }}page{{ else }}warning{{ end }}'}}]}]",
    );
    for index in 0..10_000 {
        // The first 200 series go down one second after the others.
        let values = if index < 200 { [1.0, 0.0] } else { [0.0, 0.0] };
        let floats = [(START * 1_000, values[0]), ((START + 1) * 1_000, values[1])];
        let index = index.to_string();
        fixture.source =
            std::mem::take(&mut fixture.source).with(&[("__name__", "up"), ("i", &index)], &floats);
    }
    let report = fixture.step_until(1);
    let network = component_of(&report, "network");
    assert_eq!((network.state, report.status), (Failing, Failing));
    assert_eq!(network.issues.len(), MAX_HEALTH_ISSUES);
    assert_eq!(network.issues_left_out, 10_000 - MAX_HEALTH_ISSUES);
    assert_eq!(report.rules.unwrap().firing, 10_000);
    let first = &network.issues[0];
    assert_eq!((first.state, first.labels["i"].as_str()), (Failing, "7"), "the worst");
    let is_oldest = |issue: &tachometer::health::Issue| issue.since_ms == START * 1_000;
    assert!(network.issues[1..].iter().all(is_oldest), "then the oldest");
    let json = json(&fixture.health);
    let network = json["components"].as_array().unwrap().iter().find(|c| c["name"] == "network");
    let network = network.unwrap();
    assert_eq!(network["issues"].as_array().unwrap().len(), MAX_HEALTH_ISSUES);
    assert_eq!(network["issues_left_out"], 10_000 - MAX_HEALTH_ISSUES);
    let left_out = fixture.gauge("tachometer_health_left_out", &[("what", "issues")]);
    assert_eq!(left_out, (10_000 - MAX_HEALTH_ISSUES) as f64);
    assert!(fixture.health.report().to_json().len() < 100_000);
}

#[test]
fn issues_from_checks_and_rules_share_one_limit() {
    let mut rules = "groups:\n- name: g\n  rules:\n".to_owned();
    for index in 0..MAX_HEALTH_ISSUES + 5 {
        rules += &format!(
            "  - {{alert: A{index}, expr: vector(1), labels: {{severity: critical, component: c}}}}\n"
        );
    }
    let builder = Health::builder()
        .check("c", "worse", HOUR, HOUR, || CheckOutcome::failing("worse"))
        .check("c", "less", HOUR, HOUR, || CheckOutcome::warning("less"));
    let mut fixture = Fixture::with_builder(&rules, builder);
    fixture.health.run_checks();
    let report = fixture.step();
    let component = component_of(&report, "c");
    assert_eq!((component.state, component.issues[0].what.as_str()), (Failing, "worse"));
    // The five extra alerts and the two checks exceed the limit by seven.
    assert_eq!((component.issues.len(), component.issues_left_out), (MAX_HEALTH_ISSUES, 7));
    assert!(component.issues[1..].iter().all(|issue| issue.state == Critical), "{component:?}");
}

#[test]
fn components_beyond_the_limit_are_merged_into_other() {
    let mut fixture = Fixture::with_builder(
        "groups: [{name: g, rules: [{alert: A, expr: x, labels: {severity: critical, component: '{{ $labels.i }}'}}]}]",
        Health::builder().component("own"),
    );
    let (many, long_name) = (2 * MAX_HEALTH_COMPONENTS, "x".repeat(MAX_HEALTH_NAME_BYTES + 1));
    for name in (0..many).map(|index| format!("c{index:03}")).chain([long_name]) {
        let floats = [(START * 1_000, 1.0)];
        fixture.source =
            std::mem::take(&mut fixture.source).with(&[("__name__", "x"), ("i", &name)], &floats);
    }
    let report = fixture.step();
    assert_eq!(report.components.len(), MAX_HEALTH_COMPONENTS);
    assert_eq!(
        (component_of(&report, "own").state, component_of(&report, "metrics").state),
        (Healthy, Healthy)
    );
    assert_eq!(component_of(&report, "c000").state, Critical);
    let other = component_of(&report, "other");
    // There are `many + 1` alerts, including the one whose component name is too long. `own`,
    // `metrics` and `other` take three places within the limit.
    let left_out = many + 1 - (MAX_HEALTH_COMPONENTS - 3);
    assert_eq!((other.state, report.rules.unwrap().components_left_out), (Critical, left_out));
    assert_eq!(other.issues.len() + other.issues_left_out, left_out);
    let counted = fixture.gauge("tachometer_health_left_out", &[("what", "components")]);
    assert_eq!(counted, left_out as f64);
    assert_eq!(fixture.gauge("tachometer_health_state", &[("component", "other")]), 2.0);
}

#[test]
fn untrusted_text_is_escaped_and_truncated() {
    let untrusted = "\"}]</script>\\\n\r\t\u{0}\u{1b}[31m\u{2028}{{ü}}\u{7f}";
    let text = untrusted.to_owned() + &"😀".repeat(MAX_HEALTH_TEXT_BYTES);
    let message = text.clone();
    let builder =
        Health::builder().component(untrusted).check("storage", untrusted, HOUR, HOUR, move || {
            CheckOutcome::warning(&message).value(f64::NEG_INFINITY).threshold("<", f64::NAN)
        });
    let mut fixture = Fixture::with_builder(
        "groups: [{name: g, rules: [{alert: A, expr: x > -Inf, labels: {component: network}, annotations: {summary: '{{ $labels.i }}'}}]}]",
        builder,
    );
    let floats = [(START * 1_000, f64::INFINITY)];
    fixture.source =
        std::mem::take(&mut fixture.source).with(&[("__name__", "x"), ("i", &text)], &floats);
    fixture.health.run_checks();
    fixture.step();
    let line = fixture.health.report().to_json();
    assert!(!line.contains(|char: char| char < ' '), "control characters are escaped");
    let json = json(&fixture.health);
    let components = json["components"].as_array().unwrap();
    let find = |name: &str| components.iter().find(|component| component["name"] == name).unwrap();
    assert_eq!(find(untrusted)["state"], "unknown");
    let issue = &find("network")["issues"][0];
    for reported in [issue["what"].as_str(), issue["labels"]["i"].as_str()] {
        let reported = reported.unwrap();
        assert!(reported.starts_with(untrusted) && reported.ends_with("😀…"), "{reported}");
        assert!(reported.len() <= MAX_HEALTH_TEXT_BYTES + '…'.len_utf8());
    }
    assert_eq!((&issue["value"], &issue["threshold"]["value"]), (&"+Inf".into(), &"-Inf".into()));
    let issue = &find("storage")["issues"][0];
    assert_eq!((issue["check"].as_str(), issue["value"].as_str()), (Some(untrusted), Some("-Inf")));
    assert_eq!(issue["threshold"]["value"], "NaN");
    assert_eq!(fixture.health.status(), Warning);
}

#[test]
fn invalid_settings_are_rejected() {
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
    let check = |component: &str, name: &str, interval, limit| {
        Health::builder().check(component, name, interval, limit, CheckOutcome::healthy)
    };
    let zero = Duration::ZERO;
    let duplicate = check("a", "b", HOUR, HOUR).check("a", "b", HOUR, HOUR, CheckOutcome::healthy);
    let long_name = "x".repeat(MAX_HEALTH_NAME_BYTES + 1);
    for (builder, expected) in [
        (check("", "b", HOUR, HOUR), "component: a name must have 1 to 128 bytes"),
        (check("a", &long_name, HOUR, HOUR), "check: a name must have 1 to 128 bytes"),
        (duplicate, "the name \"b\" is used twice for the component \"a\""),
        (check("a", "b", zero, HOUR), "the interval of \"b\" is 0ns"),
        (check("a", "b", HOUR, zero), "the timeout of \"b\" is 0ns"),
        (Health::builder().rules_every(zero), "rules_every: 0ns is below"),
    ] {
        let error = builder.start(&engine).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let all = 0..MAX_HEALTH_CHECKS + 1;
    let many = all.fold(Health::builder(), |builder, index| {
        builder.check("a", index.to_string(), HOUR, HOUR, CheckOutcome::healthy)
    });
    assert!(matches!(many.start(&engine), Err(Error::TooMany { limit: MAX_HEALTH_CHECKS, .. })));
    // Together with `metrics` and the reserved `other`, these components exceed the limit by one.
    let all = 0..MAX_HEALTH_COMPONENTS - 1;
    let many = all.fold(Health::builder(), |builder, index| builder.component(index.to_string()));
    let error = many.start(&engine).unwrap_err().to_string();
    assert!(error.contains("too many components: the limit is 64"), "{error}");
}
