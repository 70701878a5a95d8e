//! Tests that a label without bounds costs other metrics neither their history nor their pages.

use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Counter, Engine, Gauge, History, ManualClock, Registry};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

const START: Duration = Duration::from_secs(1_700_000_000);
const STEP: Duration = Duration::from_secs(5);
const HOUR: Duration = Duration::from_secs(3_600);

struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    history: History,
}

impl Fixture {
    fn new(max_bytes: usize) -> Fixture {
        let (registry, clock) = (Registry::new(), ManualClock::at(START));
        let engine = manual_engine_with_clock(&registry, &clock);
        let tiers = History::builder().tier(STEP, HOUR / 2).tier(2 * STEP, 24 * HOUR);
        let history = tiers.max_bytes(max_bytes).start(&engine).unwrap();
        Fixture { registry, clock, engine, history }
    }

    fn step(&self) {
        self.clock.advance(STEP);
        self.engine.refresh();
    }

    /// Evaluates `query` at `time` after the start.
    fn value(&self, query: &str, time: Duration) -> Option<f64> {
        let time_ms = (START + time).as_millis() as i64;
        let answer =
            Query::parse(query).unwrap().instant(&self.history, time_ms, &Settings::default());
        let Ok(Answer::Vector(samples)) = answer else { panic!("{answer:?}") };
        samples.first()?.value.as_float()
    }
}

#[test]
fn a_large_metric_loses_its_own_old_rows_and_keeps_what_pages_read() {
    const MAX_BYTES: usize = 3 << 20;
    const STEPS: u32 = 2_000;
    let fixture = Fixture::new(MAX_BYTES);
    let Fixture { registry, history, engine, .. } = &fixture;
    let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
    let bytes =
        |user: usize| registry.metric("bytes_total", "Bytes.").label("user", user.to_string());
    let users: Vec<Counter> = (0..1_200).map(|user| bytes(user).counter().unwrap()).collect();
    let rules = "groups: [{name: g, rules: [{alert: Busy, labels: {severity: critical}, \
                 expr: 'count(bytes_total - bytes_total offset 2m > 0) == 600'}]}]";
    let rules = RuleManager::builder().file(RuleFile::parse("rules.yml", rules).unwrap());
    let rules = rules.start(engine, history).unwrap();

    let (mut random, mut added) = (Random::new(1), Vec::new());
    for step in 0..STEPS {
        jobs.inc();
        // The other series never change, so they have no columns to drop.
        let increases = users[..600].iter().map(|user| {
            let increase = 1 + random.below(1 << 40);
            user.add(increase);
            increase
        });
        added.push(increases.sum::<u64>());
        fixture.step();
        assert!(history.bytes() <= MAX_BYTES);
        let firing = rules.read(|rules| rules.count(AlertState::Firing));
        assert!(step < 30 || firing == 1, "in step {step}");
    }

    let jobs = history.window("jobs_total", &[], 24 * HOUR).unwrap();
    assert_eq!(jobs.increase(), Ok(STEPS.into()));
    assert_eq!(fixture.value("jobs_total", 11 * STEP), Some(11.0));

    // The large metric has all of its series at a time, or none.
    let counts =
        (1..=STEPS).step_by(20).map(|step| fixture.value("count(bytes_total)", step * STEP));
    let mut counts = Vec::from_iter(counts);
    counts.dedup();
    assert!(counts.iter().all(|count| matches!(count, None | Some(1_200.0))), "{counts:?}");
    assert_eq!((counts[0], counts[counts.len() - 1]), (None, Some(1_200.0)));

    // A window covers only the time for which the metric has rows.
    let window = history.window("bytes_total", &[], 24 * HOUR).unwrap();
    let steps = (window.span().as_secs() / STEP.as_secs()) as usize;
    assert!((24..added.len()).contains(&steps), "{steps}");
    assert_eq!(window.increase(), Ok(added[added.len() - steps..].iter().sum()));
}

#[test]
fn the_ended_series_of_a_large_metric_are_evicted_first() {
    let fixture = Fixture::new(4 << 20);
    let replica = fixture.registry.scope([("replica", "1")]).unwrap();
    replica.gauge("lag", "Lag.").unwrap().set(7.0);
    fixture.step();
    replica.unregister();
    for round in 0..20 {
        let scope = fixture.registry.scope([("round", round.to_string())]).unwrap();
        for user in 0..600 {
            let level = scope.metric("level", "Level.").label("user", user.to_string());
            let level: Gauge = level.gauge().unwrap();
            level.set(1.0);
        }
        fixture.step();
        scope.unregister();
        fixture.step();
    }
    assert!(fixture.history.series() < 12_000, "ended series were evicted");
    let lag = fixture.history.window("lag", &[], HOUR);
    assert_eq!(lag.map(|window| window.series().count()), Ok(1));
}

#[test]
fn a_large_metric_that_fills_the_history_makes_space_for_later_series() {
    let fixture = Fixture::new(1 << 20);
    let Fixture { registry, history, engine, .. } = &fixture;
    let rules = "groups: [{name: g, rules: [{record: 'jobs:doubled', expr: 2 * jobs_total}]}]";
    let rules = RuleManager::builder().file(RuleFile::parse("rules.yml", rules).unwrap());
    let _rules = rules.start(engine, history).unwrap();
    let lag = registry.gauge("lag", "Lag.").unwrap();
    lag.set(7.0);
    fixture.step();
    lag.unregister();

    let mut users = 0..;
    let mut flood = |count: usize| {
        for user in users.by_ref().take(count) {
            let logins = registry.metric("logins_total", "Logins.");
            logins.label("user", user.to_string()).counter().unwrap().inc();
        }
        fixture.step();
    };
    flood(6_000);
    assert!(history.series() < 6_000, "the history is full");
    let (jobs, errors) = (registry.counter("jobs_total", "J."), registry.counter("oops", "O."));
    let (jobs, errors) = (jobs.unwrap(), errors.unwrap());
    for _ in 0..5 {
        jobs.add(2);
        errors.add(3);
        flood(10);
    }

    let increase = |name| history.window(name, &[], HOUR).and_then(|window| window.increase()).ok();
    let values = [("jobs:doubled", 7), ("lag", 1)].map(|(name, at)| fixture.value(name, at * STEP));
    assert_eq!(
        (["jobs_total", "oops"].map(increase), values),
        ([Some(10), Some(15)], [Some(20.0), Some(7.0)])
    );
}

#[test]
fn a_large_metric_whose_recent_rows_do_not_fit_loses_series_before_others_lose_rows() {
    const MAX_BYTES: usize = 1 << 20;
    const STEPS: u64 = 150;
    let fixture = Fixture::new(MAX_BYTES);
    let jobs = fixture.registry.counter("jobs_total", "Jobs.").unwrap();
    let bytes = |user: usize| {
        let bytes = fixture.registry.metric("bytes_total", "Bytes.");
        bytes.label("user", user.to_string()).counter().unwrap()
    };
    let users: Vec<Counter> = (0..2_500).map(bytes).collect();
    let mut random = Random::new(1);
    for _ in 0..STEPS {
        jobs.inc();
        users.iter().for_each(|user| user.add(random.below(1 << 40)));
        fixture.step();
        assert!(fixture.history.bytes() <= MAX_BYTES);
    }
    assert_eq!(fixture.history.window("jobs_total", &[], HOUR).unwrap().increase(), Ok(STEPS));
}

#[test]
fn a_constant_large_metric_makes_space_for_series_that_start_to_change() {
    let fixture = Fixture::new(1 << 20);
    let counters = |name: &str, count: usize| -> Vec<Counter> {
        let metric = |at: usize| fixture.registry.metric(name, "Test.").label("at", at.to_string());
        (0..count).map(|at| metric(at).counter().unwrap()).collect()
    };
    let (jobs, _logins) = (counters("jobs_total", 800), counters("logins_total", 6_000));
    for _ in 0..10 {
        jobs.iter().for_each(|jobs| jobs.add(1));
        fixture.step();
    }
    assert_eq!(fixture.history.window("jobs_total", &[], HOUR).unwrap().increase(), Ok(8_000));
}

#[test]
fn a_large_metric_that_a_warning_reads_displaces_no_other_metric() {
    let fixture = Fixture::new(1 << 20);
    let Fixture { registry, history, engine, .. } = &fixture;
    let rules = "groups: [{name: g, rules: [{alert: Busy, expr: sum(logins_total) < 0}]}]";
    let rules = RuleManager::builder().file(RuleFile::parse("rules.yml", rules).unwrap());
    let _rules = rules.start(engine, history).unwrap();
    let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
    jobs.add(2);
    fixture.step();
    let logins = |user: usize| {
        registry.metric("logins_total", "Logins.").label("user", user.to_string()).counter()
    };
    let _logins = Vec::from_iter((0..8_000).map(|user| logins(user).unwrap()));
    fixture.step();
    assert!(history.series() < 8_000, "the history is full");
    registry.counter("oops", "Errors.").unwrap().add(3);
    jobs.add(2);
    fixture.step();

    let increase = |name| history.window(name, &[], HOUR).and_then(|window| window.increase()).ok();
    assert_eq!(["jobs_total", "oops"].map(increase), [Some(4), Some(3)]);
}

#[test]
fn a_large_metric_whose_series_all_fit_loses_series_before_others_lose_rows() {
    const STEPS: u64 = 150;
    let fixture = Fixture::new(1 << 20);
    let jobs = fixture.registry.counter("jobs_total", "Jobs.").unwrap();
    let bytes = |user: usize| {
        let bytes = fixture.registry.metric("bytes_total", "Bytes.");
        bytes.label("user", user.to_string()).counter().unwrap()
    };
    let users: Vec<Counter> = (0..1_100).map(bytes).collect();
    let mut random = Random::new(1);
    for _ in 0..STEPS {
        jobs.inc();
        users.iter().for_each(|user| user.add(random.below(1 << 40)));
        fixture.step();
    }
    assert_eq!(fixture.history.window("jobs_total", &[], HOUR).unwrap().increase(), Ok(STEPS));
}
