//! Checks that bound queries and rules match the general evaluator while series start, end and
//! reset.
//!
//! A bound query keeps `Bindings`, which cache the series that it selects from one evaluation to
//! the next. The general evaluator has no such cache, and provides the expected results.
//!
//! This file has the fixture and the comparisons that the tests in its modules share.

mod churn;
mod expressions;
mod idle;
mod queries;
mod rules;

use std::fmt::Display;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::history::HistoryBuilder;
use tachometer::query::{
    Answer, InstantSample, Matcher, Query, QueryError, Series, Settings, Source,
};
use tachometer::rules::{Evaluation, RuleFile, RuleManager, RuleObserver, RuleSettings, Rules};
use tachometer::{
    Buckets, Counter, Engine, FloatHistogram, Gauge, Histogram, History, ManualClock, Registry,
    Unit,
};
use tachometer_query::bound::{Bindings, Inputs};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

const START_MS: i64 = 1_700_000_000_000;

struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    history: History,
    now_ms: i64,
    random: Random,
}

impl Fixture {
    fn new(seed: u64) -> Fixture {
        Fixture::with_history(seed, History::builder())
    }

    fn with_history(seed: u64, history: HistoryBuilder) -> Fixture {
        let clock = ManualClock::at(Duration::from_millis(START_MS as u64));
        let registry = Registry::new();
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = history.start(&engine).unwrap();
        Fixture { registry, clock, engine, history, now_ms: START_MS, random: Random::new(seed) }
    }

    /// Starts the rules of `file` twice: over the `general` source, and bound to the history.
    fn start_rules(
        &self,
        file: &RuleFile,
        settings: &RuleSettings,
        general: Arc<dyn Source>,
    ) -> Managers {
        let [last_general, last_bound] = [(); 2].map(|()| Arc::new(LastEvaluation::default()));
        let builder = |last: &Arc<LastEvaluation>| {
            RuleManager::builder()
                .settings(settings.clone())
                .file(file.clone())
                .observer(last.clone())
        };
        let general = builder(&last_general).start_over(&self.engine, general).unwrap();
        let bound = builder(&last_bound).start(&self.engine, &self.history).unwrap();
        Managers { general, bound, last_general, last_bound }
    }

    /// Advances the clock by a second, or occasionally by a random time, and takes a snapshot.
    fn snapshot(&mut self) {
        let step_ms = if self.random.below(8) == 0 { 1 + self.random.below(3_000) } else { 1_000 };
        self.clock.advance(Duration::from_millis(step_ms));
        self.now_ms += step_ms as i64;
        self.engine.refresh();
    }

    /// Updates, ends and restarts random series. Series with `a="0"` are updated in every call, and
    /// the others less often.
    fn work(&mut self) {
        let Fixture { registry, random, .. } = self;
        let metric = |name: &str| registry.metric(name, "Test.");
        for (a, period) in [("0", 1), ("1", 6), ("2", 90)] {
            for b in ["x", "y"] {
                if random.below(period) == 0 {
                    let counter = metric("jobs_total")
                        .keys(["a", "b"])
                        .family_of::<Counter, [String; 2]>()
                        .unwrap();
                    counter.at([a, b]).add(random.below(4));
                    let value = [0.0, 1.0, 0.1, -2.5, 1e17, f64::NAN][random.below(6) as usize];
                    let level =
                        metric("level").keys(["a", "b"]).family_of::<Gauge, [String; 2]>().unwrap();
                    level.handle([a, b]).set(value);
                    let wait = metric("wait_seconds").unit(Unit::Nanoseconds);
                    let wait = wait.keys(["a", "b"]).family_of::<Histogram, [String; 2]>().unwrap();
                    let bits = if random.below(30) == 0 { 36 } else { 12 };
                    for _ in 0..random.below(4) {
                        wait.at([a, b]).record(50_000 + random.magnitude(bits));
                    }
                }
                for name in ["jobs_total", "level", "wait_seconds"] {
                    if random.below(150) == 0 {
                        registry.unregister_series(name, &[("a", a), ("b", b)]);
                    }
                }
            }
            if random.below(20) == 0 {
                let limit = metric("limit").keys(["a"]).family_of::<Gauge, [String; 1]>().unwrap();
                limit.handle([a]).set(random.below(3) as f64);
            }
        }
        // Histograms that the history's sliding windows do not support: very large counts, a very
        // wide range of values, and explicit buckets.
        if random.below(40) == 0 {
            let large = metric("large").keys(["a"]).family_of::<Histogram, [String; 1]>().unwrap();
            large.at(["0"]).record_n(random.magnitude(10), 1 << 31);
            large.at(["1"]).record(random.magnitude(60));
            let explicit = metric("explicit")
                .buckets(Buckets::computed(&[1.0, 2.0]))
                .keys(["a"])
                .family_of::<FloatHistogram, Vec<String>>()
                .unwrap();
            explicit.at(&["0"]).record(random.below(3) as f64);
        }
    }
}

/// The same rules with each of the two evaluators.
struct Managers {
    general: RuleManager,
    bound: RuleManager,
    last_general: Arc<LastEvaluation>,
    last_bound: Arc<LastEvaluation>,
}

impl Managers {
    /// Asserts that the last evaluations had the same results.
    #[track_caller]
    fn assert_same(&self, second: impl Display) {
        let (bound, general) = (&self.last_bound.0, &self.last_general.0);
        assert_eq!(*bound.lock().unwrap(), *general.lock().unwrap(), "at {second}");
    }
}

/// Wraps a history and counts its reads. It implements only `select`, which disables the history's
/// fast paths, such as `latest` and `ends`.
struct CountingSource<'a>(&'a History, AtomicUsize);

impl Source for CountingSource<'_> {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        self.1.fetch_add(1, Relaxed);
        self.0.select(matchers, from_ms, to_ms)
    }
}

/// Wraps a history without supporting bindings, so that rules use the general evaluator.
struct GeneralSource(History);

impl Source for GeneralSource {
    tachometer_query::forward_source!(self => self.0; select, latest, ends);
}

/// Returns `true` if two results have the same `Debug` text, in which NaN equals NaN and the sign
/// of zero matters. Formatting is slow, so it is skipped for vectors of identical floats.
fn is_identical(a: &Result<Answer, QueryError>, b: &Result<Answer, QueryError>) -> bool {
    let bits = |sample: &InstantSample| sample.value.as_float().map(f64::to_bits);
    let is_same_float = |(a, b): (&InstantSample, &InstantSample)| {
        bits(a).is_some()
            && bits(a) == bits(b)
            && a.time_ms == b.time_ms
            && a.labels.iter().eq(b.labels.iter())
    };
    if let (Ok(Answer::Vector(a)), Ok(Answer::Vector(b))) = (a, b)
        && a.len() == b.len()
        && a.iter().zip(b).all(is_same_float)
    {
        return true;
    }
    format!("{a:?}") == format!("{b:?}")
}

/// Asserts that the bound and general evaluators return the same values in the same order. Returns
/// the number of samples, or `None` if the bound query fell back to the general evaluator to read a
/// series.
fn compare(
    fixture: &Fixture,
    (query, bindings): &mut (Query, Bindings),
    settings: &Settings,
) -> Option<usize> {
    let source = CountingSource(&fixture.history, AtomicUsize::new(0));
    let inputs = Inputs { source: &source, bind: &fixture.history, on_read: &|_| {} };
    let bound = bindings.instant(query, inputs, fixture.now_ms, settings);
    let is_bound = source.1.load(Relaxed) == 0;
    let general = query.instant(&source, fixture.now_ms, settings);
    let elapsed_ms = fixture.now_ms - START_MS;
    assert!(is_identical(&bound, &general), "{query:?} at {elapsed_ms} ms: {bound:?}, {general:?}");
    is_bound.then_some(if let Ok(Answer::Vector(samples)) = bound { samples.len() } else { 0 })
}

/// Parses a query, and pairs it with empty bindings.
fn with_bindings(text: &str) -> (Query, Bindings) {
    (Query::parse(text).expect(text), Bindings::default())
}

/// An observer that stores the last evaluation as text, for comparison.
#[derive(Default)]
struct LastEvaluation(Mutex<String>);

impl RuleObserver for LastEvaluation {
    fn evaluated(&self, _: i64, evaluation: &Evaluation, rules: &Rules) {
        // Sort the samples, because the staleness markers of ended series come in no fixed order.
        let mut recorded: Vec<_> =
            evaluation.recorded.iter().map(|sample| format!("{sample:?}")).collect();
        recorded.sort();
        let states =
            tachometer_alerting::rules::status::groups(rules).iter().flat_map(|group| &group.rules);
        let states: Vec<_> = states
            .map(|state| (state.has_no_data, &state.status.last_error, &state.alerts))
            .collect();
        *self.0.lock().unwrap() = format!("{recorded:?} {:?} {states:?}", evaluation.transitions);
    }
}
