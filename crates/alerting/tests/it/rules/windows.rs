//! A window that is not full neither resolves an alert nor fires one on a low rate.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tachometer::query::{Answer, Query, STALE, Settings};
use tachometer::rules::AlertState::{self, Firing, Resolved};
use tachometer::rules::{RuleFile, RuleManager, RuleSettings, Rules};
use tachometer::{Engine, History, ManualClock, Registry};
use test_support::manual_engine_with_clock;
use test_support::promql::memory::MemorySource;

const START: Duration = Duration::from_secs(1_700_000_000);

/// The alerts come first, so they see each recording one evaluation late.
const RECORDINGS: &str = "
    {record: 'work:twice', expr: '2 * work:rate'},
    {record: 'work:rate', expr: 'rate(work_total[20s])'},
    {record: 'work:low', expr: 'rate(work_total[20s]) < 90'},
    {record: 'errors:ratio', expr: 'rate(errors_total[20s]) / work:rate'}";

fn file(alerts: &[&str], hold: &str) -> RuleFile {
    let alert = |(index, expr)| format!("{{alert: A{index}, expr: '{expr}', for: {hold}}}, ");
    let alerts = String::from_iter(alerts.iter().enumerate().map(alert));
    let text = format!("groups: [{{name: g, rules: [{alerts}{RECORDINGS}]}}]");
    RuleFile::parse("rules.yml", &text).unwrap()
}

/// A process that evaluates some alerts each second.
struct Process<'a> {
    alerts: &'a [&'a str],
    clock: ManualClock,
    engine: Engine,
    history: History,
    manager: RuleManager,
    second: u64,
    /// The second at which each expression first fired.
    fired: BTreeMap<&'a str, u64>,
}

impl<'a> Process<'a> {
    fn new(alerts: &'a [&'a str], hold: &str) -> Process<'a> {
        let clock = ManualClock::at(START);
        let engine = manual_engine_with_clock(&Registry::new(), &clock);
        let history = History::builder().start(&engine).unwrap();
        let manager = RuleManager::builder().file(file(alerts, hold)).start(&engine, &history);
        let (manager, fired) = (manager.unwrap(), BTreeMap::new());
        Process { alerts, clock, engine, history, manager, second: 0, fired }
    }

    fn pause(&mut self, seconds: u64) {
        self.clock.advance(Duration::from_secs(seconds));
        self.second += seconds;
    }

    fn step(&mut self) {
        self.pause(1);
        self.engine.refresh();
        self.manager.read(|rules| {
            for (_, name, _) in rules.alerts().filter(|(.., alert)| alert.state == Firing) {
                let expr = self.alerts[name[1..].parse::<usize>().unwrap()];
                self.fired.entry(expr).or_insert(self.second);
            }
        });
    }

    /// Does `rate` units of work per second, of which a tenth fail.
    fn work(&mut self, rate: u64, seconds: u64) {
        let registry = self.engine.registry().clone();
        for _ in 0..seconds {
            registry.counter("work_total", "Work.").unwrap().add(rate);
            registry.counter("errors_total", "Errors.").unwrap().add(rate / 10);
            registry.gauge("height", "Height.").unwrap().add(rate as f64);
            let sizes = registry.metric("size", "Sizes.").histogram().unwrap();
            (0..rate).for_each(|_| sizes.record(500));
            self.step();
        }
    }

    /// Whether `expr` has a result now.
    fn returns(&self, expr: &str) -> bool {
        let now_ms = (START.as_secs() + self.second) as i64 * 1_000;
        let answer = self.manager.read(|rules| {
            let source = rules.source(&self.history);
            Query::parse(expr).unwrap().instant(&source, now_ms, &Settings::default())
        });
        matches!(answer.unwrap(), Answer::Vector(samples) if !samples.is_empty())
    }
}

/// Each holds for 10 units of work per second, and not for 100.
const LOW: [&str; 23] = [
    "rate(work_total[20s]) < 90",
    "90 >= sum(rate(work_total[20s]))",
    "increase(work_total[20s]) < 1800",
    "1 / rate(work_total[20s]) > 0.011",
    "100 - rate(work_total[20s]) > 10",
    "-1 * rate(work_total[20s]) > -90",
    "rate(work_total[20s]) - rate(errors_total[20s]) < 80",
    "(rate(work_total[20s]) < bool 90) == 1",
    "height unless on () rate(work_total[20s]) > 90",
    "absent(rate(work_total[20s]) > 90)",
    "(sum(rate(work_total[20s])) or vector(0)) < 90",
    "(count(rate(work_total[20s]) > 90) or vector(0)) < 1",
    "histogram_count(rate(size[20s])) < 90",
    "delta(height[20s]) < 1800",
    "delta(height[20s]) < 90 * 20",
    "delta(height[20s]) < height * 0 + 1800",
    "-delta(height[20s]) > -1800",
    "label_replace(rate(work_total[20s]), \"queue\", \"all\", \"\", \"\") < 90",
    "avg_over_time(rate(work_total[10s])[10s:1s]) < 90",
    "work:rate < 90",
    "work:twice < 180",
    "work:low",
    "{__name__=~\"work:r.*\"} < 90",
];

#[test]
#[ignore = "slow"]
fn a_start_or_a_pause_fires_no_alert_on_a_low_rate() {
    let others = ["avg_over_time(work:rate[30s]) < 90", "changes(height[20s]) < 15"];
    let alerts = [&LOW[..], &others].concat();
    let mut process = Process::new(&alerts, "0s");
    for downtime in [0, 3, 10, 18, 19, 25, 200, 400, 7_200] {
        process.pause(downtime);
        process.work(100, 70);
        assert_eq!(process.fired, BTreeMap::new(), "after {downtime} s");
    }
}

#[test]
fn a_low_rate_fires_once_its_window_has_been_full_for_the_hold() {
    let mut process = Process::new(&LOW, "5s");
    process.work(10, 40);
    for expr in LOW {
        // The first sample is at 1 s. Each recording rule may add two intervals.
        let latest = if expr.contains("work:") { 30 } else { 26 };
        let fired = process.fired.get(expr);
        assert!(fired.is_some_and(|second| (25..=latest).contains(second)), "{expr}: {fired:?}");
    }
}

#[test]
fn a_new_series_in_an_old_process_has_to_fill_its_window() {
    let mut process = Process::new(&["rate(work_total[20s]) < 90", "work:twice < 180"], "0s");
    (0..100).for_each(|_| process.step());
    process.work(100, 40);
    assert_eq!(process.fired, BTreeMap::new());
    process.work(0, 10);
    assert_eq!(process.fired.len(), 2);
}

#[test]
fn a_process_that_keeps_pausing_still_reports_a_low_rate() {
    let mut process = Process::new(&LOW[..1], "0s");
    for _ in 0..6 {
        process.work(100, 6);
        process.pause(4);
    }
    assert_eq!(process.fired.len(), 1);
}

#[test]
fn other_alerts_fire_as_soon_as_their_expression_holds() {
    let alerts = [
        "rate(work_total[1h]) > 0.1",
        "100 < increase(work_total[1h])",
        "increase(work_total[1h]) != 0",
        "1 / rate(work_total[1h]) < 10",
        "-delta(height[1h]) < -100",
        "idelta(height[1h]) >= 0",
        "rate(errors_total[1h]) / rate(work_total[1h]) > 0.05",
        "1 - rate(errors_total[1h]) / (rate(work_total[1h]) > 0) < 0.95",
        "rate(errors_total[1h]) > 0.05 * rate(work_total[1h])",
        "histogram_quantile(0.5, rate(size[1h])) < 1000",
        "height > 300 unless on () rate(work_total[1h]) == 0",
        "height > 300 and on () changes(height[1h]) < 100",
        "work:twice > 50",
        "errors:ratio > 0.05",
    ];
    let mut process = Process::new(&alerts, "0s");
    let mut expected = BTreeMap::new();
    for _ in 0..10 {
        process.work(100, 1);
        for expr in alerts.into_iter().filter(|expr| process.returns(expr)) {
            expected.entry(expr).or_insert(process.second + u64::from(expr.contains(':')));
        }
    }
    assert_eq!(expected.len(), alerts.len());
    assert_eq!(process.fired, expected);
}

#[test]
fn each_alternative_of_an_alert_waits_for_its_own_windows() {
    let alerts = [
        "rate(work_total[1h]) < 90 or height > 450",
        "(rate(work_total[1h]) < 90 or rate(work_total[8s]) < 200) and height",
    ];
    let mut process = Process::new(&alerts, "0s");
    process.work(100, 20);
    assert_eq!(alerts.map(|expr| process.fired.get(expr).copied()), [Some(5), Some(9)]);
}

#[test]
fn a_recorded_series_that_has_ended_is_absent() {
    let alerts = ["work:rate offset 1m unless work:rate", "(sum(work:twice) or vector(0)) < 1"];
    let mut process = Process::new(&alerts, "10s");
    let scope = process.engine.registry().scope([("queue", "mail")]).unwrap();
    let work = scope.counter("work_total", "Work.").unwrap();
    for second in 0..200 {
        work.add(100);
        if second == 100 {
            scope.unregister();
        }
        process.step();
    }
    for expr in alerts {
        // The rate ends at most one window after its counter.
        let fired = process.fired.get(expr);
        assert!(fired.is_some_and(|second| (110..=136).contains(second)), "{expr}: {fired:?}");
    }
}

/// A counter that has a sample every 15 s, except during `downtime`, and grows by `rate` per second
/// of uptime.
fn counter(rate: impl Fn(i64) -> f64, downtime: &Range<i64>, end: i64) -> MemorySource {
    let mut total = 0.0;
    let seconds = (0..end).step_by(15).filter(|second| !downtime.contains(second));
    let samples = Vec::from_iter(seconds.map(|second| {
        total += 15.0 * rate(second);
        (second * 1_000, total)
    }));
    MemorySource::default().with(&[("__name__", "work_total")], &samples)
}

/// Evaluates `expr` each minute until `end`, with a restart during `downtime`. Returns the seconds
/// at which its alert fires and resolves.
fn changes(
    expr: &str,
    source: &MemorySource,
    downtime: &Range<i64>,
    end: i64,
) -> Vec<(AlertState, i64)> {
    let new = || Rules::new([file(&[expr], "0s")], RuleSettings::default());
    let (mut rules, mut changes) = (new(), Vec::new());
    for second in (0..end).step_by(60).filter(|second| !downtime.contains(second)) {
        if second == downtime.end {
            let state = rules.state(downtime.start * 1_000);
            rules = new();
            rules.restore(state, second * 1_000);
        }
        let states = rules.evaluate(second * 1_000, source).transitions.into_iter().map(|t| t.to);
        changes.extend(states.filter(|to| [Firing, Resolved].contains(to)).map(|to| (to, second)));
    }
    changes
}

#[test]
fn a_window_of_hours_waits_out_a_long_downtime_but_not_a_short_one() {
    const HOUR: i64 = 3_600;
    let (low, high) = ("rate(work_total[2h]) < 90", "rate(work_total[2h]) > 90");
    let long = 3 * HOUR..3 * HOUR + 1_800;
    let steady = counter(|_| 100.0, &long, 6 * HOUR);
    assert_eq!(changes(low, &steady, &long, 6 * HOUR), []);
    assert_eq!(changes(high, &steady, &long, 6 * HOUR), [(Firing, 6_480)]);

    // The work stops at the restart, and the rate falls by a tenth within 12 minutes.
    let short = 3 * HOUR..3 * HOUR + 60;
    let stopping = counter(|second| f64::from(second < 3 * HOUR) * 100.0, &short, 4 * HOUR);
    let crossing = 3 * HOUR + 720;
    assert_eq!(changes(low, &stopping, &short, 4 * HOUR), [(Firing, crossing)]);
    assert_eq!(changes(high, &stopping, &short, 4 * HOUR)[1..], [(Resolved, crossing)]);
}

#[test]
fn a_pause_that_follows_a_pause_is_downtime_too() {
    let mut process = Process::new(&LOW[..1], "0s");
    for (seconds, downtime) in [(60, 30), (1, 50), (60, 0)] {
        process.work(100, seconds);
        process.pause(downtime);
    }
    assert_eq!(process.fired, BTreeMap::new());
}

/// Evaluates `rules` in each of the `seconds`, and returns when alerts enter `state`.
fn entries(
    rules: &mut Rules,
    source: &MemorySource,
    seconds: Range<i64>,
    state: AlertState,
) -> Vec<i64> {
    let mut enters = |second: &i64| {
        rules.evaluate(second * 1_000, source).transitions.iter().any(|t| t.to == state)
    };
    seconds.filter(&mut enters).collect()
}

/// A counter with the label `severity` that has the value `total` in each second.
fn sampled(total: impl Fn(i64) -> Option<f64>) -> MemorySource {
    let samples =
        Vec::from_iter((0..600).filter_map(|second| Some((second * 1_000, total(second)?))));
    MemorySource::default().with(&[("__name__", "work_total"), ("severity", "error")], &samples)
}

#[test]
fn failed_scrapes_fire_no_alert_on_a_low_rate_unless_they_go_on() {
    for (period, expected) in [(1_000, 0), (50, 1)] {
        let source =
            sampled(|second| match (second - 200).checked_rem(period).filter(|_| second >= 200) {
                Some(0) => Some(STALE),
                Some(1..30) => None,
                _ => Some(100.0 * second as f64),
            });
        let mut rules =
            Rules::new([file(&["rate(work_total[60s]) < 70"], "0s")], RuleSettings::default());
        assert_eq!(entries(&mut rules, &source, 0..600, Firing).len().min(1), expected);
    }
}

#[test]
fn a_restart_neither_starts_the_hold_early_nor_loses_a_series_whose_label_the_rule_sets() {
    let restarted = |rule: &str, source: &MemorySource, restart: i64, state| {
        let text = format!("groups: [{{name: g, rules: [{{alert: A, {rule}}}]}}]");
        let new =
            || Rules::new([RuleFile::parse("rules.yml", &text).unwrap()], RuleSettings::default());
        let (mut first, mut second) = (new(), new());
        entries(&mut first, source, 0..restart, state);
        second.restore(first.state((restart - 1) * 1_000), restart * 1_000);
        entries(&mut second, source, restart..600, state)
    };
    let slow = sampled(|second| Some(10.0 * second as f64));
    assert_eq!(restarted("expr: 'rate(work_total[60s]) < 90', for: 50s", &slow, 10, Firing), [109]);

    let stopping = sampled(|second| Some(100.0 * second.min(40) as f64));
    let high = "expr: 'rate(work_total[20s]) > 90'";
    let with_label = format!("{high}, labels: {{severity: page}}");
    let [plain, labelled] =
        [high, &with_label].map(|rule| restarted(rule, &stopping, 41, Resolved));
    assert_eq!((plain.len(), labelled), (1, plain.clone()));
}
