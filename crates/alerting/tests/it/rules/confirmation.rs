//! A pending alert fires only once a newer sample has confirmed it, unless its rule is about
//! missing samples.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::source::{PollSettings, Samples, SourceError, Sources, from_fn};
use tachometer::{Engine, History, ManualClock, Registry};
use test_support::loopback::{NEVER, wait_until};
use test_support::manual_engine_with_clock;

fn start(rules: &str, engine: &Engine, history: &History) -> RuleManager {
    let file = RuleFile::parse("rules.yml", &format!("groups: [{{name: g, rules: [{rules}]}}]"));
    RuleManager::builder().file(file.unwrap()).start(engine, history).unwrap()
}

/// Returns the names of the alerts that are in `state`.
fn alerts_in(manager: &RuleManager, state: AlertState) -> Vec<String> {
    manager.read(|rules| {
        let alerts = rules.alerts().filter(|(_, _, alert)| alert.state == state);
        alerts.map(|(_, rule, _)| rule.to_owned()).collect()
    })
}

#[test]
fn while_snapshots_are_overdue_only_alerts_about_missing_samples_fire() {
    let registry = Registry::new();
    registry.gauge("level", "A level.").unwrap().set(1.0);
    let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(20));
    let engine = engine.start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    engine.refresh();
    let manager = start("", &engine, &history);
    engine.stop();
    // These rules see only overdue evaluations. Those that must stay pending have the shorter `for`.
    let rules = "groups: [{name: g, rules: [
        {record: 'level:twice', expr: 2 * level},
        {record: 'level:age', expr: time() - timestamp(level)},
        {alert: High, expr: level > 0, for: 50ms},
        {alert: RecordedHigh, expr: 'level:twice > 0', for: 50ms},
        {alert: AtOnce, expr: level > 0},
        {alert: Old, expr: time() - timestamp(level) > 0, for: 100ms},
        {alert: RecordedOld, expr: 'level:age > 0', for: 100ms},
        {alert: Silent, expr: 'absent_over_time(level[10ms])', for: 100ms},
        {alert: Absent, expr: absent(other), for: 100ms},
        {alert: Unless, expr: vector(1) unless on () other, for: 100ms}]}]";
    manager.replace([RuleFile::parse("rules.yml", rules).unwrap()]);
    wait_until("the alerts about missing samples", || {
        let firing = alerts_in(&manager, AlertState::Firing);
        let expected = ["AtOnce", "Old", "RecordedOld", "Silent", "Absent", "Unless"];
        expected.iter().all(|name| firing.iter().any(|firing| firing == name))
    });
    assert_eq!(alerts_in(&manager, AlertState::Pending), ["High", "RecordedHigh"]);
}

/// Returns the seconds at which one of `rules` fires, for a target that is scraped every 5 s.
/// The scrape at 5 s fails, and so do those at 15 s and 20 s.
fn seconds_firing(rules: &str) -> Vec<u32> {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = manual_engine_with_clock(&Registry::new(), &clock);
    let history = History::builder().start(&engine).unwrap();
    let sources = Sources::builder().start(&engine).unwrap();
    let is_up = Arc::new(AtomicBool::new(true));
    let flag = is_up.clone();
    let target = from_fn("a", move |_| match flag.load(Ordering::Relaxed) {
        true => Ok(Samples::new()),
        false => Err(SourceError::TimedOut { limit: NEVER }),
    });
    let every =
        |seconds| PollSettings::new().interval(Duration::from_secs(seconds)).up_metric(true);
    sources.add(target, every(5)).unwrap();
    // The samples of another target confirm nothing.
    sources.add(from_fn("b", |_| Ok(Samples::new())), every(1)).unwrap();
    let manager = start(rules, &engine, &history);

    let mut firing_at = Vec::new();
    for second in 0..27 {
        is_up.store(![5, 15, 20].contains(&second), Ordering::Relaxed);
        sources.poll_due();
        engine.refresh();
        firing_at.extend(alerts_in(&manager, AlertState::Firing).first().map(|_| second));
        clock.advance(Duration::from_secs(1));
    }
    firing_at
}

#[test]
fn an_alert_on_a_scraped_series_waits_for_the_next_scrape_of_its_target() {
    assert_eq!(seconds_firing("{alert: Down, expr: up < 1, for: 3s}"), [20, 21, 22, 23, 24]);
}

#[test]
fn a_recording_rule_does_not_confirm_an_alert_from_an_old_scrape() {
    let once = "{record: down, expr: 1 - up}";
    let twice = "{record: worst, expr: max by (source) (down)}";
    let alert = |expr| format!("{{alert: Down, expr: '{expr}', for: 3s}}");
    for (rules, first_second) in [
        (format!("{once}, {}", alert("down > 0")), 20),
        (format!("{once}, {}", alert("down + down > 0")), 20),
        (format!("{once}, {twice}, {}", alert("worst > 0")), 20),
        // A rule that comes before its input sees each scrape one evaluation late.
        (format!("{}, {once}", alert("down > 0")), 21),
        (format!("{}, {twice}, {once}", alert("worst > 0")), 22),
        (format!("{{record: down, expr: (1 - up) or down}}, {}", alert("down > 0")), 20),
    ] {
        let expected = Vec::from_iter(first_second..first_second + 5);
        assert_eq!(seconds_firing(&rules), expected, "{rules}");
    }
}

#[test]
fn a_recorded_series_that_needs_no_scrape_confirms_an_alert() {
    for expr in ["vector(1)", "absent(other)", "time() - timestamp(up) + 1"] {
        let rules = format!("{{record: a, expr: '{expr}'}}, {{alert: A, expr: a > 0, for: 3s}}");
        assert_eq!(seconds_firing(&rules), Vec::from_iter(3..27), "{expr}");
    }
}
