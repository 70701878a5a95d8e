//! A fixture that evaluates rules over test-defined series, and derives a health report from the
//! results. Its engine runs on a manual clock.

use std::time::Duration;
use tachometer::health::{ComponentReport, HealthBuilder, HealthReport, HealthState};
use tachometer::rules::{RuleFile, RuleObserver, RuleSettings, Rules};
use tachometer::{Clock, Engine, Health, ManualClock, Registry};
use test_support::promql::memory::MemorySource;

/// The start time of each test, in Unix seconds.
pub const START: i64 = 1_700_000_000;

pub struct Fixture {
    pub clock: ManualClock,
    pub engine: Engine,
    pub health: Health,
    pub rules: Rules,
    /// The series that the rules read.
    pub source: MemorySource,
}

impl Fixture {
    pub fn new(rules: &str) -> Fixture {
        Fixture::with_builder(rules, Health::builder())
    }

    pub fn with_builder(rules: &str, builder: HealthBuilder) -> Fixture {
        let clock = ManualClock::at(Duration::from_secs(START as u64));
        let engine = Engine::builder().registry(&Registry::new()).manual(&clock).own_metrics(true);
        // A snapshot waits for updates on all threads, and a busy machine may deschedule another
        // test's thread for a long time. The long timeout keeps the snapshots complete.
        let engine = engine.cut_timeout(Duration::from_secs(60)).start().unwrap();
        let health = builder.start(&engine).unwrap();
        let file = RuleFile::parse("rules.yml", rules).unwrap();
        let rules = Rules::new([file], RuleSettings::default());
        Fixture { clock, engine, health, rules, source: MemorySource::default() }
    }

    /// Adds a series with one value per second, starting at `START`.
    pub fn series(mut self, name: &str, values: &[f64]) -> Fixture {
        let times = (START..).map(|second| second * 1_000);
        let floats: Vec<_> = times.zip(values.iter().copied()).collect();
        self.source = self.source.with(&[("__name__", name), ("node", "n1")], &floats);
        self
    }

    /// Returns the wall-clock seconds since `START`.
    pub fn elapsed_seconds(&self) -> i64 {
        self.clock.now().unix.as_secs() as i64 - START
    }

    /// Takes a snapshot, evaluates the rules and returns the report.
    pub fn step(&mut self) -> HealthReport {
        self.engine.refresh();
        self.evaluate();
        self.health.report()
    }

    /// Evaluates the rules at the current time, and passes the result to `health`.
    pub fn evaluate(&mut self) {
        let now_ms = self.clock.now().unix.as_millis() as i64;
        let evaluation = self.rules.evaluate(now_ms, &self.source);
        self.health.evaluated(now_ms, &evaluation, &self.rules);
    }

    /// Takes a snapshot and returns the value of one of the health gauges.
    pub fn gauge(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        self.engine.refresh().gauge_with(name, labels).unwrap()
    }

    /// Calls [`step`](Self::step) now and after each further second, until the clock is `second`
    /// seconds past `START`. Returns the last report.
    pub fn step_until(&mut self, second: i64) -> HealthReport {
        let mut report = self.step();
        while self.elapsed_seconds() < second {
            self.clock.advance(Duration::from_secs(1));
            report = self.step();
        }
        report
    }
}

/// Converts a time from a report to seconds since `START`.
pub fn seconds_since_start(since_ms: i64) -> i64 {
    assert_eq!(since_ms % 1_000, 0, "{since_ms}");
    since_ms / 1_000 - START
}

/// Returns a component's state and the second at which it began.
pub fn state_of(report: &HealthReport, component: &str) -> (HealthState, i64) {
    let component = component_of(report, component);
    (component.state, seconds_since_start(component.since_ms))
}

pub fn component_of<'a>(report: &'a HealthReport, component: &str) -> &'a ComponentReport {
    report.component(component).unwrap_or_else(|| panic!("no {component} in {report:?}"))
}

/// Returns the descriptions of a component's issues.
pub fn issue_texts<'a>(report: &'a HealthReport, component: &str) -> Vec<&'a str> {
    component_of(report, component).issues.iter().map(|issue| issue.what.as_str()).collect()
}
