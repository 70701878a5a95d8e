//! The rule manager: evaluation after each snapshot, observers, restarts and reloads.

pub(crate) mod state;

use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::query::{Answer, MatchOp, Matcher, Query, Settings};
use tachometer::rules::{
    AlertState, Evaluation, RuleFile, RuleManager, RuleManagerBuilder, RuleObserver, Rules, Silence,
};
use tachometer::serve::Responder;
use tachometer::{Engine, Error, Gauge, History, ManualClock, Registry};
use test_support::loopback::wait_until;
use test_support::{manual_engine_with_clock, manual_engine_with_own_metrics};

/// The initial time of the manual clock, in seconds since the Unix epoch.
const START: u64 = 1_700_000_000;
const SECOND: Duration = Duration::from_secs(1);

fn file(text: &str) -> RuleFile {
    RuleFile::parse("rules.yml", text).unwrap()
}

/// A transition: its time, rule and new state. `TransitionLog` gives the time in seconds since
/// [`START`], and `GatedObserver` in milliseconds since the Unix epoch.
type Change = (i64, String, AlertState);

/// An observer that collects all transitions.
#[derive(Default)]
struct TransitionLog(Mutex<Vec<Change>>);

impl TransitionLog {
    fn take(&self) -> Vec<Change> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

impl RuleObserver for TransitionLog {
    fn evaluated(&self, now_ms: i64, evaluation: &Evaluation, rules: &Rules) {
        let second = now_ms / 1_000 - START as i64;
        let changes = evaluation.transitions.iter();
        self.0
            .lock()
            .unwrap()
            .extend(changes.map(|change| (second, change.rule.clone(), change.to)));
        assert!(rules.status().count() > 0);
    }
}

/// An engine with a manual clock and one gauge.
struct Fixture {
    gauge: Gauge,
    clock: ManualClock,
    engine: Engine,
    history: History,
    observed: Arc<TransitionLog>,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::at(START)
    }

    fn at(second: u64) -> Fixture {
        let registry = Registry::new();
        let gauge = registry.gauge("level", "A level.").unwrap();
        let clock = ManualClock::at(Duration::from_secs(second));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        Fixture { gauge, clock, engine, history, observed: Arc::default() }
    }

    fn start(&self, builder: RuleManagerBuilder) -> RuleManager {
        builder.observer(self.observed.clone()).start(&self.engine, &self.history).unwrap()
    }

    /// Advances the clock by a second, sets the gauge, and takes a snapshot.
    fn step(&self, level: f64) {
        self.clock.advance(SECOND);
        self.gauge.set(level);
        self.engine.refresh();
    }
}

fn changes(expected: &[(i64, &str, AlertState)]) -> Vec<Change> {
    expected.iter().map(|(second, rule, state)| (*second, (*rule).to_owned(), *state)).collect()
}

use AlertState::{Firing, Inactive, Pending, Resolved};

const HIGH: &str = "groups: [{name: g, rules: [{alert: AtOnce, expr: level > 5}, {alert: Held, expr: level > 5, for: 3s}]}]";

#[test]
fn each_snapshot_is_evaluated_at_its_time_before_refresh_returns() {
    let fixture = Fixture::new();
    let _manager = fixture.start(RuleManager::builder().file(file(HIGH)));
    let levels = [1.0, 6.0, 6.0, 6.0, 6.0, 1.0];
    let mut observed = Vec::new();
    for level in levels {
        fixture.step(level);
        observed.extend(fixture.observed.take());
    }
    let expected = [
        (2, "AtOnce", Pending),
        (2, "AtOnce", Firing),
        (2, "Held", Pending),
        (5, "Held", Firing),
        (6, "AtOnce", Resolved),
        (6, "Held", Resolved),
    ];
    assert_eq!(observed, changes(&expected));
}

#[test]
fn evaluation_time_advances_when_the_wall_clock_steps_back() {
    let fixture = Fixture::new();
    let _manager = fixture.start(RuleManager::builder().file(file(HIGH)));
    fixture.step(6.0);
    fixture.clock.set_wall(Duration::from_secs(START - 1_000));
    for _ in 0..3 {
        fixture.step(6.0);
    }
    let observed = fixture.observed.take();
    assert_eq!(observed.last(), Some(&(4, "Held".to_owned(), Firing)), "{observed:?}");
}

#[test]
fn suspension_and_clock_corrections_do_not_count_as_pending_time() {
    const DAY: Duration = Duration::from_secs(86_400);
    let fixture = Fixture::at(START + 10 * DAY.as_secs());
    let manager = fixture.start(RuleManager::builder().file(file(HIGH)));
    // Returns the state of the alert `Held`, and the time at which it became active.
    let held = || {
        manager.read(|rules| {
            let held = rules.alerts().find(|(_, rule, _)| *rule == "Held");
            held.map(|(_, _, alert)| (alert.state, alert.active_at_ms))
        })
    };
    fixture.step(6.0);
    fixture.clock.advance(DAY);
    fixture.step(6.0);
    // Returns the time of the history's latest snapshot, in milliseconds.
    let now = |fixture: &Fixture| fixture.history.kept().unwrap().1.as_millis() as i64;
    assert_eq!(held(), Some((Pending, now(&fixture))), "suspension does not count towards `for`");
    // Set the wall clock back by days. The engine adopts the new time only after it has persisted
    // for `CLOCK_PATIENCE`.
    fixture.clock.set_wall(Duration::from_secs(START));
    fixture.step(6.0);
    assert_eq!(held(), Some((Pending, now(&fixture) - 1_000)));
    fixture.clock.advance(tachometer::limits::CLOCK_PATIENCE - SECOND);
    fixture.step(6.0);
    // 400 s is `CLOCK_PATIENCE` plus a margin.
    assert!(now(&fixture) < (START as i64 + 400) * 1_000);
    fixture.step(6.0);
    fixture.step(6.0);
    fixture.step(6.0);
    assert!(
        matches!(held(), Some((Firing, since)) if (0..400_000).contains(&(now(&fixture) - since)))
    );
}

#[test]
fn snapshots_at_irregular_intervals_are_all_evaluated() {
    let fixture = Fixture::new();
    let manager = fixture.start(RuleManager::builder().file(file(HIGH)));
    for millis in [999, 2, 998, 1_001, 1_999, 3] {
        fixture.clock.advance(Duration::from_millis(millis));
        fixture.engine.refresh();
    }
    assert_eq!(manager.read(|rules| rules.status().next().unwrap().2[0].evaluations), 6);
}

#[test]
fn recorded_series_are_in_the_source_and_in_the_history() {
    let fixture = Fixture::new();
    let rules = "groups: [{name: g, rules: [{record: level:twice, expr: 2 * level}, {alert: High, expr: level:twice > 5}]}]";
    let manager = fixture.start(RuleManager::builder().file(file(rules)));
    let source = manager.source();
    fixture.step(3.0);
    let now = (START as i64 + 1) * 1_000;
    let evaluate = |text: &str, source: &dyn tachometer::query::Source| {
        let result = Query::parse(text).unwrap().instant(source, now, &Settings::default());
        let Answer::Vector(samples) = result.unwrap() else { panic!("{text} is no vector") };
        samples.iter().map(|sample| sample.value.as_float().unwrap()).sum::<f64>()
    };
    for (text, expected) in [
        ("level", 3.0),
        ("level:twice", 6.0),
        ("ALERTS{alertname=\"High\",alertstate=\"firing\"}", 1.0),
        ("ALERTS_FOR_STATE", START as f64 + 1.0),
        ("label_values_are_here or vector(9)", 9.0),
    ] {
        assert_eq!(evaluate(text, &*source), expected, "{text}");
    }
    assert_eq!(evaluate("level:twice", &fixture.history), 6.0);
    let recorded_count =
        evaluate("count_over_time(level:twice[1m]) or vector(0)", &fixture.history);
    assert_eq!(recorded_count, 0.0, "the sample is stored with the next snapshot");
    // The source outlives the manager.
    drop(manager);
    assert_eq!(evaluate("level:twice", &*source), 6.0);
}

struct PanickingObserver;

impl RuleObserver for PanickingObserver {
    fn evaluated(&self, _: i64, _: &Evaluation, _: &Rules) {
        panic!("on purpose");
    }
}

#[test]
fn an_observer_panic_is_counted_and_the_other_observers_are_called() {
    let registry = Registry::new();
    let engine = manual_engine_with_own_metrics(&registry);
    let history = History::builder().start(&engine).unwrap();
    let observed = Arc::new(TransitionLog::default());
    let rules = "groups: [{name: g, rules: [{alert: A, expr: vector(1)}, {record: r, expr: level * on () level}, {record: bad, expr: '\"x\"'}]}]";
    let manager = RuleManager::builder()
        .file(file(rules))
        .observer(Arc::new(PanickingObserver))
        .observer(observed.clone())
        .start(&engine, &history)
        .unwrap();
    for _ in 0..3 {
        engine.refresh();
    }
    assert_eq!(observed.take().len(), 2);
    let now = engine.refresh();
    let counter = |name: &str| now.counter(name).unwrap();
    // The metrics of an evaluation appear in the next snapshot, so this fourth snapshot shows three
    // evaluations. Each has one panic and three rules, of which `bad` fails.
    assert_eq!(counter("tachometer_rule_panics_total"), 3);
    assert_eq!(counter("tachometer_rule_evaluations_total"), 9);
    assert_eq!(counter("tachometer_rule_evaluation_failures_total"), 3);
    assert_eq!(now.histogram("tachometer_rule_evaluation_duration_seconds").unwrap().count(), 3);
    assert_eq!(counter("tachometer_rule_skipped_generations_total"), 0);
    let exposition = tachometer::Encoder::to_vec(&mut tachometer::TextEncoder::new(), &now);
    let exposition = String::from_utf8(exposition).unwrap();
    assert!(
        exposition.contains("\ntachometer_rule_alerts{alertstate=\"firing\"} 1\n"),
        "{exposition}"
    );
    assert!(
        exposition.contains("\ntachometer_rule_alerts{alertstate=\"pending\"} 0\n"),
        "{exposition}"
    );
    drop(manager);
    engine.refresh();
    assert_eq!(
        engine.refresh().counter("tachometer_rule_evaluations_total").unwrap(),
        12,
        "a dropped manager evaluates nothing"
    );
}

#[test]
fn reloading_keeps_the_alerts_of_retained_rules_and_ends_the_others() {
    let fixture = Fixture::new();
    let both = "groups:\n- name: g\n  rules:\n  - {alert: Kept, expr: level > 5, for: 2s, labels: {s: a}}\n  - {alert: Gone, expr: level > 5}\n  - {alert: Waits, expr: level > 5, for: 1h}\n  - {record: gone, expr: level}\n  - {record: kept, expr: level}\n";
    let manager = fixture.start(RuleManager::builder().file(file(both)));
    for _ in 0..3 {
        fixture.step(6.0);
    }
    fixture.observed.take();
    // `Kept` has a new threshold and position, but is still the same rule.
    manager.replace([file(
        "groups: [{name: g, rules: [{record: kept, expr: level}, {alert: New, expr: level > 5, for: 1s}, {alert: Kept, expr: level > 4, for: 2s, labels: {s: a}}]}]",
    )]);
    fixture.step(6.0);
    assert_eq!(
        fixture.observed.take(),
        changes(&[(4, "Gone", Resolved), (4, "Waits", Inactive), (4, "New", Pending)])
    );
    assert_eq!(manager.read(|rules| rules.count(Firing)), 1, "the retained alert keeps firing");
    let evaluation_counts = manager.read(|rules| {
        let status = rules.status().next().unwrap().2;
        status.iter().map(|rule| rule.evaluations).collect::<Vec<_>>()
    });
    // The retained rules keep their counts, and `New` has been evaluated once.
    assert_eq!(evaluation_counts, [4, 1, 4]);
    let now = (START as i64 + 4) * 1_000;
    let has_series = |text: &str| {
        let result =
            Query::parse(text).unwrap().instant(&*manager.source(), now, &Settings::default());
        matches!(result.unwrap(), Answer::Vector(all) if !all.is_empty())
    };
    assert!(has_series("kept") && !has_series("gone") && !has_series("ALERTS{alertname=\"Gone\"}"));
    assert!(has_series("ALERTS{alertname=\"Kept\"}"));
}

#[test]
fn a_history_of_another_engine_is_refused() {
    let (one, other) = (Fixture::new(), Fixture::new());
    let error = RuleManager::builder().start(&one.engine, &other.history).unwrap_err();
    assert!(matches!(error, Error::InvalidSetting { setting: "history", .. }), "{error}");
    one.engine.stop();
    let error = RuleManager::builder().start(&one.engine, &one.history).unwrap_err();
    assert!(matches!(error, Error::NotRunning(_)), "{error}");
}

/// An observer that sends each evaluation's transitions and then, if it has a receiver, blocks
/// until released.
struct GatedObserver {
    observed: Mutex<Sender<Vec<Change>>>,
    release: Option<Mutex<Receiver<()>>>,
}

impl RuleObserver for GatedObserver {
    fn evaluated(&self, now_ms: i64, evaluation: &Evaluation, _: &Rules) {
        let changes =
            evaluation.transitions.iter().map(|change| (now_ms, change.rule.clone(), change.to));
        let _ = self.observed.lock().unwrap().send(changes.collect());
        // Dropping the sender releases all further evaluations.
        if let Some(release) = &self.release {
            let _ = release.lock().unwrap().recv();
        }
    }
}

#[test]
fn a_slow_evaluation_does_not_block_snapshots_and_skips_are_counted() {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).interval(Duration::from_secs(3_600));
    let engine = engine.start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let (observed, changes) = channel();
    let (unblock, release) = channel();
    let gate = GatedObserver { observed: Mutex::new(observed), release: Some(Mutex::new(release)) };
    let rules = "groups: [{name: g, rules: [{alert: A, expr: vector(1)}]}]";
    let manager = RuleManager::builder().file(file(rules)).observer(Arc::new(gate));
    let manager = manager.start(&engine, &history).unwrap();
    engine.refresh();
    // The observer is called on the rule thread, and blocks there.
    assert_eq!(changes.recv_timeout(Duration::from_secs(60)).unwrap().len(), 2);
    for _ in 0..10 {
        engine.refresh();
    }
    let skipped =
        |now: &tachometer::Snapshot| now.counter("tachometer_rule_skipped_generations_total");
    // The first of the ten snapshots waited to be evaluated. Each of the other nine replaced its
    // predecessor, which counts as a skip.
    assert_eq!(skipped(&engine.refresh()).unwrap(), 9);
    drop(unblock);
    assert!(changes.recv_timeout(Duration::from_secs(60)).unwrap().is_empty());
    let evaluated = || manager.read(|rules| rules.status().next().unwrap().2[0].evaluations);
    wait_until("the last snapshot", || evaluated() == 2);
    manager.stop();
    manager.stop();
}

#[test]
fn a_stale_data_alert_fires_after_the_engine_stops() {
    let registry = Registry::new();
    registry.gauge("level", "A level.").unwrap().set(1.0);
    let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(20));
    let engine = engine.start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let (observed, changes) = channel();
    let rules = "groups: [{name: g, interval: 20ms, rules: [{alert: Stale, expr: time() - timestamp(level) > 0.5, for: 100ms}]}]";
    let gate = GatedObserver { observed: Mutex::new(observed), release: None };
    let manager = RuleManager::builder().file(file(rules)).observer(Arc::new(gate));
    let manager = manager.start(&engine, &history).unwrap();
    wait_until("a snapshot", || changes.try_recv().is_ok());
    engine.stop();
    let mut received = Vec::new();
    wait_until("the alert", || {
        received.extend(changes.try_iter().flatten());
        received.iter().any(|(_, rule, state)| rule == "Stale" && *state == Firing)
    });
    let time_ms_of = |state| received.iter().find(|(_, _, to)| *to == state).unwrap().0;
    assert!(time_ms_of(Firing) - time_ms_of(Pending) >= 100);
    drop(manager);
}

#[test]
fn a_rule_that_reads_beyond_the_history_is_reported_until_it_is_replaced() {
    let rule = |offset: &str| {
        file(&format!(
            "groups: [{{name: g, rules: [{{alert: Halved, expr: level < level offset {offset} / 2}}]}}]"
        ))
    };
    let fixture = Fixture::new();
    let health = tachometer::Health::builder().start(&fixture.engine).unwrap();
    let manager = fixture.start(RuleManager::builder().file(rule("1w")));
    let notes =
        || manager.read(|rules| rules.notes().map(|note| note.2.to_owned()).collect::<Vec<_>>());
    fixture.step(1.0);
    let [note] = &notes()[..] else { panic!("{:?}", notes()) };
    assert!(note.starts_with("it reads 7d back, but the history keeps only 1d;"), "{note}");
    let what = format!("the rule Halved cannot see all of its data: {note}");
    assert_eq!(health.report().degraded[0].what, what);
    manager.replace([rule("1d")]);
    fixture.step(1.0);
    assert_eq!((notes(), health.report().degraded), (vec![], vec![]));
}

#[test]
#[ignore = "slow"]
fn rates_stay_correct_after_the_wall_clock_steps_back() {
    let rule = "groups: [{name: g, rules: [{record: speed, expr: 'deriv(level[30s])'}]}]";
    for step in [2, 20, 45, 3_600, 86_400] {
        let fixture = Fixture::new();
        let manager = fixture.start(RuleManager::builder().file(file(rule)));
        for second in 1..500 {
            if second == 60 {
                fixture.clock.set_wall(Duration::from_secs(START + second - step));
            }
            fixture.step(50.0 * second as f64);
            let now_ms = fixture.history.kept().unwrap().1.as_millis() as i64;
            let speed = Query::parse("speed").unwrap().instant(
                &*manager.source(),
                now_ms,
                &Settings::default(),
            );
            let Ok(Answer::Vector(speed)) = speed else { panic!("{speed:?}") };
            let speed = speed.first().and_then(|sample| sample.value.as_float());
            let is_correct = speed.is_some_and(|speed| (speed - 50.0).abs() < 0.1);
            assert!(is_correct || second == 1, "{speed:?} at {second} s, after a step of {step} s");
        }
    }
}
