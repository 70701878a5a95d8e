//! The history retains recorded series like any other series: overnight, across restarts, and for
//! readers of its directory.

use super::manager::state::temp_path;
use std::path::Path;
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings, Source};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, Gauge, History, ManualClock, Registry};
use test_support::manual_engine_with_clock;

const START: i64 = 1_700_000_000;
const MINUTE: i64 = 60;
const HOUR: i64 = 3_600;

const RULES: &str = "
groups:
- name: g
  rules:
  - {record: level:twice, expr: 2 * level}
  - {alert: High, expr: level > 5, labels: {severity: page}}
  - {alert: Higher, expr: level > 8, for: 1m}
";

/// A process that takes a snapshot every five seconds. Times are in seconds since [`START`].
struct Process {
    level: Gauge,
    clock: ManualClock,
    engine: Engine,
    history: History,
    manager: RuleManager,
    now: i64,
}

impl Process {
    fn start(directory: &Path, now: i64) -> Process {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::from_secs((START + now) as u64));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().directory(directory).start(&engine).unwrap();
        let file = RuleFile::parse("rules.yml", RULES).unwrap();
        let manager = RuleManager::builder().file(file).start(&engine, &history).unwrap();
        let level = registry.gauge("level", "A level.").unwrap();
        Process { level, clock, engine, history, manager, now }
    }

    fn run_until(&mut self, level: f64, until: i64) {
        self.level.set(level);
        while self.now < until {
            self.now += 5;
            self.clock.advance(Duration::from_secs(5));
            self.engine.refresh();
        }
    }
}

/// The intervals in which alerts fired during the last day. Each has the alert's name, and its
/// first and last time in seconds since [`START`].
fn firing_intervals(source: &dyn Source, now: i64) -> Vec<(String, i64, i64)> {
    let query = Query::parse("max by (alertname) (ALERTS{alertstate='firing'})").unwrap();
    let step = 15;
    let end = (START + now) / step * step;
    let day = ((end - 24 * HOUR) * 1_000, end * 1_000);
    let result = query.range(source, day, step * 1_000, &Settings::default()).unwrap();
    let Answer::Matrix(matrix) = result else { panic!("{result:?}") };
    let mut intervals: Vec<(String, i64, i64)> = Vec::new();
    for series in matrix {
        let name = series.labels.get("alertname").unwrap();
        for (time, value) in series.floats {
            assert_eq!(value, 1.0);
            let at = time / 1_000 - START;
            match intervals.last_mut().filter(|last| last.0 == name && last.2 + step == at) {
                Some(last) => last.2 = at,
                None => intervals.push((name.to_owned(), at, at)),
            }
        }
    }
    intervals
}

/// Asserts that the alert names match, and that the start and end times differ by at most 20 s: one
/// 15-second step plus the 5 seconds between snapshots.
fn assert_fired(found: &[(String, i64, i64)], expected: &[(&str, i64, i64)]) {
    let is_near = |(actual, other): (&(String, i64, i64), &(&str, i64, i64))| {
        actual.0 == other.0 && (actual.1 - other.1).abs() <= 20 && (actual.2 - other.2).abs() <= 20
    };
    let all_match = found.len() == expected.len() && found.iter().zip(expected).all(is_near);
    assert!(all_match, "{found:?}\n{expected:?}");
}

#[test]
#[ignore = "slow"]
fn past_alerts_are_retained_for_hours_and_across_a_restart() {
    let dir = temp_path("night");
    let mut night = Process::start(&dir, 0);
    night.run_until(1.0, HOUR);
    night.run_until(9.0, HOUR + 20 * MINUTE);
    night.run_until(1.0, 3 * HOUR);
    // This alert lasts 5 s, less than the resolution at which the history keeps older samples.
    night.run_until(6.0, 3 * HOUR + 5);
    night.run_until(1.0, 6 * HOUR);
    night.run_until(6.0, 6 * HOUR + 10 * MINUTE);
    let expected_intervals = [
        ("High", HOUR, HOUR + 20 * MINUTE),
        ("High", 3 * HOUR, 3 * HOUR),
        ("High", 6 * HOUR, 6 * HOUR + 10 * MINUTE),
        ("Higher", HOUR + MINUTE, HOUR + 20 * MINUTE),
    ];
    assert_fired(&firing_intervals(&*night.manager.source(), night.now), &expected_intervals);
    night.history.flush(Duration::from_secs(60)).unwrap();
    let opened = History::builder().directory(&dir).open().unwrap();
    assert_fired(&firing_intervals(&opened, night.now), &expected_intervals);
    let restarted = night.now + 2 * MINUTE;
    drop((opened, night));

    // `High` was firing when the process ended, so that interval now lasts until the restart. The
    // alert then fires once more.
    let mut morning = Process::start(&dir, restarted);
    morning.run_until(1.0, 8 * HOUR);
    morning.run_until(7.0, 8 * HOUR + 30);
    morning.run_until(1.0, 9 * HOUR);
    let mut expected = expected_intervals.to_vec();
    expected[2].2 = restarted;
    expected.insert(3, ("High", 8 * HOUR, 8 * HOUR + 30));
    assert_fired(&firing_intervals(&*morning.manager.source(), morning.now), &expected);
    // The output of recording rules is retained too.
    let query = Query::parse("max_over_time(level:twice[9h])").unwrap();
    let at = (START + morning.now) * 1_000;
    let result = query.instant(&*morning.manager.source(), at, &Settings::default()).unwrap();
    let Answer::Vector(twice) = result else { panic!("{result:?}") };
    assert_eq!(twice[0].value.as_float(), Some(18.0));
}

#[test]
#[ignore = "slow"]
fn inactive_alerting_rules_add_nothing_to_the_history() {
    let dir = temp_path("none");
    let mut process = Process::start(&dir, 0);
    let rules = (0..100).map(|at| format!("{{alert: A{at}, expr: level > 5}}"));
    let text = format!("groups: [{{name: g, rules: [{}]}}]", rules.collect::<Vec<_>>().join(", "));
    process.manager.replace([RuleFile::parse("rules.yml", &text).unwrap()]);
    process.run_until(1.0, HOUR);
    assert_eq!(process.history.series(), 1, "only `level` is stored");
    process.run_until(6.0, HOUR + 10);
    // Each of the 100 alerts adds `ALERTS` and `ALERTS_FOR_STATE`.
    assert_eq!(process.history.series(), 201);
}

/// The current value of a series in the history.
fn current_value(process: &Process, series: &str) -> Option<f64> {
    let at = (START + process.now) * 1_000;
    let result = Query::parse(series).unwrap().instant(&process.history, at, &Settings::default());
    let Answer::Vector(samples) = result.unwrap() else { panic!("{series} is no vector") };
    assert!(samples.len() < 2, "{samples:?}");
    samples.first()?.value.as_float()
}

#[test]
fn a_rule_does_not_overwrite_a_series_of_the_application() {
    let mut process = Process::start(&temp_path("own"), 0);
    process.run_until(3.0, 10);
    let rules = "groups: [{name: g, rules: [{record: level, expr: vector(7)}, {record: other, expr: vector(6)}]}]";
    process.manager.replace([RuleFile::parse("rules.yml", rules).unwrap()]);
    process.run_until(3.0, MINUTE);
    assert_eq!(
        (current_value(&process, "level"), current_value(&process, "other")),
        (Some(3.0), Some(6.0))
    );
    // The application registers a series that a rule has recorded until now.
    let registry = process.engine.registry().clone();
    let other = registry.gauge("other", "Another level.").unwrap();
    other.set(1.0);
    process.run_until(3.0, 2 * MINUTE);
    assert_eq!(current_value(&process, "other"), Some(1.0));
    assert_eq!(process.history.series(), 3, "including the earlier rule's series");
}

#[test]
fn a_series_that_is_no_longer_recorded_ends_after_the_lookback() {
    let mut process = Process::start(&temp_path("ends"), 0);
    process.run_until(6.0, MINUTE);
    let alert = "ALERTS{alertname='High'}";
    assert_eq!(current_value(&process, alert), Some(1.0));
    process.manager.stop();
    process.run_until(6.0, 5 * MINUTE);
    assert_eq!(current_value(&process, alert), Some(1.0));
    process.run_until(6.0, 7 * MINUTE);
    assert_eq!(current_value(&process, alert), None);
}
