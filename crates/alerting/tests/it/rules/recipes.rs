//! Recipes: their validation, their output, and agreement with Prometheus on the resulting alerts.

use super::oracle::{self, Input, input};
use std::time::Duration;
use tachometer::rules::recipes::{
    Anomaly, BURN_WINDOWS, Bound, BurnRate, BurnWindows, Recipe, RecipeError, Severity,
};
use tachometer::rules::{AlertState, RuleFile};

const fn minutes(minutes: u64) -> Duration {
    Duration::from_secs(60 * minutes)
}

fn budget(objective: f64) -> BurnRate {
    BurnRate::of("errors_total", "calls_total", objective)
}

/// Returns recipes of all kinds.
fn all_recipes() -> Vec<Recipe> {
    vec![
        Recipe::threshold(
            "QueueLong",
            r#"max by (peer) (queue{kind!="it's {{ .x }}"})"#,
            Bound::AtLeast(50.0),
        )
        .hold(minutes(2))
        .keep_firing(minutes(3))
        .severity(Severity::Page)
        .component("network")
        .label("team", "it's {{ $labels.peer | toUpper }}")
        .description("The queue of {{ $labels.peer }} is long:\n{{ $value }}")
        .action("Look whether the peer still answers.")
        .annotation("runbook_url", "https://example.org/#queue"),
        Recipe::rate_of_change(
            "Requests",
            r#"requests_total{job="a"}"#,
            minutes(5),
            Bound::Below(0.5),
        ),
        Recipe::drift("Leak", "heap", minutes(20), Bound::Above(0.1)),
        Recipe::anomaly("Unusual", Anomaly::of("level", minutes(20)).above(3.0).offset(minutes(5))),
        Recipe::anomaly(
            "Slow",
            Anomaly::of("rate(work_total[5m])", minutes(20)).below(3.0).floor(0.01),
        ),
        Recipe::absence("NoLevel", r#"other{job="a",i=~".+"}"#, minutes(5)),
        Recipe::vanished("Gone", "peer_up", minutes(20)),
        Recipe::dead_mans_switch("AlertsArrive"),
        Recipe::burn_rate("RequestErrors", budget(0.99).by(["job"])),
        Recipe::stale_data("Stale", "level", minutes(3)),
    ]
}

#[test]
fn generated_yaml_round_trips() {
    let file = RuleFile::of_recipes("all.yml", "it's a group", &all_recipes()).unwrap();
    let yaml = file.to_yaml();
    let read = RuleFile::parse("all.yml", &yaml).unwrap_or_else(|error| panic!("{error}\n{yaml}"));
    assert_eq!(format!("{:?}", read.groups()), format!("{:?}", file.groups()));
    assert_eq!(read.to_yaml(), yaml);
}

#[test]
#[ignore = "needs promtool"]
fn promtool_accepts_the_generated_yaml() {
    let yaml = RuleFile::of_recipes("all.yml", "it's a group", &all_recipes()).unwrap().to_yaml();
    assert_eq!(oracle::check(&yaml), Ok(()), "{yaml}");
}

/// Series with one sample per minute: healthy for an hour, faulty for half an hour, then healthy
/// again.
fn inputs() -> Vec<Input> {
    let values = |value: fn(u32) -> Option<f64>| {
        let text = |minute| value(minute).map_or("_".to_owned(), |value| value.to_string());
        (0..150).map(text).collect::<Vec<_>>().join(" ")
    };
    fn is_bad(minute: u32) -> bool {
        (60..90).contains(&minute)
    }
    // Periodic noise with a non-zero deviation.
    fn noise(minute: u32) -> f64 {
        f64::from(minute * 7 % 5) - 2.0
    }
    let series = |labels: &[(&str, &str)], value| input(labels, &values(value));
    vec![
        series(&[("__name__", "queue"), ("peer", "p1"), ("kind", "b")], |t| {
            Some(if is_bad(t) { 60.0 } else { 10.0 })
        }),
        series(&[("__name__", "requests_total"), ("job", "a")], |t| {
            Some(120.0 * f64::from(t.min(60) + t.saturating_sub(90)) + f64::from(t))
        }),
        series(&[("__name__", "calls_total"), ("job", "a")], |t| Some(60.0 * f64::from(t))),
        series(&[("__name__", "errors_total"), ("job", "a")], |t| {
            Some(30.0 * f64::from(t.clamp(60, 90)))
        }),
        series(&[("__name__", "heap")], |t| {
            Some(500.0 + noise(t) + 10.0 * f64::from(t.clamp(60, 90)))
        }),
        series(&[("__name__", "level")], |t| {
            (!(100..110).contains(&t)).then_some(noise(t) + if is_bad(t) { 20.0 } else { 0.0 })
        }),
        series(&[("__name__", "work_total")], |t| {
            Some(60.0 * f64::from(t) - 50.0 * f64::from(t.clamp(60, 90)))
        }),
        series(&[("__name__", "other"), ("job", "a"), ("i", "1")], |t| (!is_bad(t)).then_some(1.0)),
        series(&[("__name__", "peer_up"), ("peer", "1")], |_| Some(1.0)),
        input(
            &[("__name__", "peer_up"), ("peer", "2")],
            &values(|t| (t < 60).then_some(1.0)).replacen('_', "stale", 1),
        ),
    ]
}

#[test]
#[ignore = "needs promtool"]
fn promtool_sees_the_same_alerts_minute_by_minute() {
    let file = RuleFile::of_recipes("all.yml", "all", &all_recipes()).unwrap();
    let transitions = oracle::evaluate_and_verify(&file.to_yaml(), &inputs(), 150, &["ALERTS"]);
    // The alerts that `promtool` confirmed must also be the intended ones.
    let fired = |rule: &str| {
        let firing = transitions
            .iter()
            .filter(|change| change.rule == rule && change.to == AlertState::Firing);
        firing.map(|change| change.time_ms / 60_000).collect::<Vec<_>>()
    };
    // The faults begin at minute 60. `QueueLong` has a `for` of 2 minutes, and `NoLevel` a window
    // of 5 minutes. `Stale` has a window of 3 minutes, and `level` has a gap from minute 100.
    assert_eq!(fired("AlertsArrive"), [0]);
    assert_eq!(fired("QueueLong"), [62]);
    assert_eq!(fired("Unusual"), [60]);
    assert_eq!(fired("NoLevel"), [65]);
    assert_eq!(fired("Gone"), [60]);
    assert_eq!(fired("Stale"), [103]);
    for rule in ["Requests", "Leak", "Slow"] {
        let fired = fired(rule);
        assert!(matches!(fired[..], [at] if (61..75).contains(&at)), "{rule}: {fired:?}");
    }
    assert!(fired("RequestErrors").first().is_some_and(|at| (61..80).contains(at)));
    let resolutions = |rule: &str| {
        let resolved = |change: &&_| {
            let change: &tachometer::rules::Transition = change;
            change.rule == rule && change.to == AlertState::Resolved
        };
        transitions.iter().filter(resolved).count()
    };
    for rule in ["QueueLong", "Unusual", "NoLevel", "Gone", "Stale", "Requests", "Leak", "Slow"] {
        assert_eq!(resolutions(rule), 1, "{rule} resolves");
    }
    assert_eq!(resolutions("AlertsArrive"), 0);
}

#[track_caller]
fn assert_refused(recipe: Recipe, setting: &str, reason: &str) {
    let error = recipe.rules().expect_err(reason);
    assert_eq!(error.setting, setting, "{error}");
    assert!(error.reason.contains(reason), "{error}");
    let RecipeError { recipe, .. } = &error;
    assert!(error.to_string().starts_with(&format!("recipe {recipe:?}: {setting}: ")));
}

#[test]
fn an_invalid_setting_is_named_in_the_error() {
    let above = Bound::Above(1.0);
    let minute = minutes(1);
    let rate = |series: &str, window| Recipe::rate_of_change("R", series, window, above);
    assert_refused(
        Recipe::threshold("my alert", "up", above),
        "name",
        "not a valid name for an alert",
    );
    assert_refused(Recipe::threshold("", "up", above), "name", "not a valid name for an alert");
    assert_refused(Recipe::threshold("T", "sum(", above), "expression", "invalid query");
    assert_refused(
        Recipe::threshold("T", "up[5m]", above),
        "expression",
        "does not return an instant vector",
    );
    assert_refused(
        Recipe::threshold("T", "up # comment", above),
        "expression",
        "ends with a comment",
    );
    assert_refused(Recipe::threshold("T", "up", Bound::Below(f64::NAN)), "bound", "finite number");
    assert_refused(rate("requests_total", Duration::ZERO), "window", "0s");
    assert_refused(rate("requests_total", Duration::from_nanos(1_500)), "window", "milliseconds");
    assert_refused(rate("requests_total", Duration::MAX), "window", "too long");
    assert_refused(rate("9requests", minute), "series", "invalid query");
    assert_refused(
        rate("sum(requests_total)", minute),
        "series",
        "does not select a single metric",
    );
    assert_refused(rate(r#"{job="a"}"#, minute), "series", "use a name with optional labels");
    for expression in ["requests_total offset 5m", "up @ 3", "(up)", "a + b"] {
        assert_refused(rate(expression, minute), "series", "does not select a single metric");
    }
    assert_refused(
        Recipe::absence("A", "rate(x[5m])", minute),
        "series",
        "does not select a single metric",
    );
    assert_refused(Recipe::vanished("A", "x", Duration::ZERO), "window", "0s");
    assert_refused(Recipe::stale_data("A", "x", Duration::ZERO), "age", "0s");

    let anomaly = |anomaly| Recipe::anomaly("A", anomaly);
    assert_refused(anomaly(Anomaly::of("x", Duration::ZERO)), "window", "0s");
    assert_refused(anomaly(Anomaly::of("x", minute).beyond(0.0)), "z", "greater than 0");
    assert_refused(anomaly(Anomaly::of("x", minute).above(f64::INFINITY)), "z", "greater than 0");
    assert_refused(anomaly(Anomaly::of("x", minute).floor(-1.0)), "floor", "greater than 0");
    assert_refused(anomaly(Anomaly::of("x", minute).offset(Duration::MAX)), "window", "too long");

    let burn = |burn_rate| Recipe::burn_rate("B", burn_rate);
    for objective in [1.2, 1.0, 0.0, -0.5, f64::NAN] {
        assert_refused(burn(budget(objective)), "objective", "as 0.999 for 99.9 %");
    }
    assert_refused(
        burn(BurnRate::of("rate(x[5m])", "y", 0.9)),
        "errors",
        "does not select a single metric",
    );
    assert_refused(burn(BurnRate::of("x", "1", 0.9)), "total", "does not return an instant vector");
    assert_refused(burn(budget(0.99).by(["my-label"])), "by", "not a valid label name");
    assert_refused(burn(budget(0.99).kept(minute)), "windows", "no window for the objective");
    let pair = |factor, long, short| BurnWindows { factor, long, short, severity: Severity::Page };
    let with_windows = |pair| burn(budget(0.99).windows([pair]));
    assert_refused(with_windows(pair(0.0, minutes(60), minute)), "windows", "greater than 0");
    assert_refused(with_windows(pair(2.0, minute, minute)), "windows", "must be shorter than");
    assert_refused(with_windows(pair(2.0, minutes(60), Duration::ZERO)), "windows", "0s");
    assert_refused(
        with_windows(pair(100.0, minutes(60), minute)),
        "windows",
        "can never be reached",
    );
    assert_refused(with_windows(BURN_WINDOWS[3]), "windows", "exceeds the retention");

    let switch = || Recipe::dead_mans_switch("D");
    assert_refused(switch().label("my-label", "x"), "label", "not a valid name for labels");
    assert_refused(switch().label("alertname", "x"), "label", "reserved for the generated rules");
    assert_refused(switch().label("x", "{{ .Wrong"), "label", "\"x\": ");
    assert_refused(switch().summary("{{ if }}"), "annotation", "\"summary\": ");
    assert_refused(switch().annotation("", "x"), "annotation", "not a valid name for annotations");
    assert_refused(switch().hold(Duration::from_nanos(1)), "hold", "milliseconds");
    assert_refused(switch().interval(Duration::ZERO), "interval", "0s");

    let twice = RuleFile::of_recipes("f", "g", &[switch(), switch()]).unwrap_err();
    assert!(twice.to_string().contains("a recipe with this name"), "{twice}");
    let nameless = RuleFile::of_recipes("f", "", &[switch()]).unwrap_err();
    assert_eq!(nameless.setting, "group");
}

#[test]
fn ranges_over_expressions_use_subqueries() {
    let drift = Recipe::drift("Leak", " rate(x[5m]) ", minutes(2), Bound::Above(0.1));
    let text =
        "deriv((rate(x[5m]))[2m:2s]) > 0.1 and last_over_time((rate(x[5m]))[1s:1s] offset 2m)";
    assert_eq!(drift.rules().unwrap()[0].query().text(), text);
    let sum = Recipe::threshold("Sum", "a + b", Bound::Above(1.0));
    assert_eq!(sum.rules().unwrap()[0].query().text(), "(a + b) > 1");
}

#[test]
fn burn_rates_use_only_windows_that_suit_the_retention_and_the_objective() {
    let windows = |burn_rate: BurnRate| {
        let rules = Recipe::burn_rate("B", burn_rate).rules().unwrap();
        let alerts = rules.iter().filter(|rule| rule.is_alert());
        alerts
            .map(|rule| rule.labels().find(|(name, _)| *name == "window").unwrap().1.to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(windows(budget(0.999)), ["1h", "6h", "1d"]);
    assert_eq!(windows(budget(0.999).kept(minutes(6 * 60))), ["1h", "6h"]);
    assert_eq!(windows(budget(0.999).kept(minutes(30 * 24 * 60))), ["1h", "6h", "1d", "3d"]);
    // The 1h window fires at 14.4 times the error budget. With a budget of 10%, that would take an
    // error ratio above 100%, so the window is left out.
    assert_eq!(windows(budget(0.9)), ["6h", "1d"]);
}
