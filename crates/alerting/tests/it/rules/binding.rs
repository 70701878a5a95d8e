//! Checks that bound queries and rules match the general evaluator while series start, end and
//! reset.
//!
//! A bound query keeps `Bindings`, which cache the series that it selects from one evaluation to
//! the next. The general evaluator has no such cache, and provides the expected results.

mod churn;
mod idle;

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::catalogue::raft::{RaftMetrics, Rpc, RpcError};
use tachometer::history::HistoryBuilder;
use tachometer::limits::MAX_LABEL_VALUE_BYTES;
use tachometer::query::{
    Answer, InstantSample, Matcher, Query, QueryError, Series, Settings, Source,
};
use tachometer::rules::{Evaluation, RuleFile, RuleManager, RuleObserver, RuleSettings, Rules};
use tachometer::{Counter, Engine, Gauge, Histogram, History, ManualClock, Registry, Unit};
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
                    let counter = metric("jobs_total").family::<Counter, 2>(["a", "b"]).unwrap();
                    counter.at([a, b]).add(random.below(4));
                    let value = [0.0, 1.0, 0.1, -2.5, 1e17, f64::NAN][random.below(6) as usize];
                    let level = metric("level").family::<Gauge, 2>(["a", "b"]).unwrap();
                    level.handle([a, b]).set(value);
                    let wait = metric("wait_seconds").unit(Unit::Nanoseconds);
                    let wait = wait.family::<Histogram, 2>(["a", "b"]).unwrap();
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
                let limit = metric("limit").family::<Gauge, 1>(["a"]).unwrap();
                limit.handle([a]).set(random.below(3) as f64);
            }
        }
        // Histograms that the history's sliding windows do not support: very large counts, a very
        // wide range of values, and explicit buckets.
        if random.below(40) == 0 {
            let large = metric("large").family::<Histogram, 1>(["a"]).unwrap();
            large.at(["0"]).record_n(random.magnitude(10), 1 << 31);
            large.at(["1"]).record(random.magnitude(60));
            let explicit = metric("explicit").float_histogram_family(&["a"], &[1.0, 2.0]).unwrap();
            explicit.at(&["0"]).record(random.below(3) as f64);
        }
    }
}

fn pick<'a>(random: &mut Random, all: &[&'a str]) -> &'a str {
    all[random.below(all.len() as u64) as usize]
}

fn selector(random: &mut Random, names: &[&str], range: &str) -> String {
    let name = pick(random, names);
    let matchers = pick(random, &["", "", "", "{a='0'}", "{b!='x'}", "{a=~'1|2'}"]);
    let shift = pick(random, &["", "", "", "", " offset 3s", " offset 40s", " @ 1700000100"]);
    format!("{name}{matchers}{range}{shift}")
}

/// Generates a random expression with at most `depth` levels of nesting.
fn expression(random: &mut Random, depth: u32) -> String {
    const FLOATS: &[&str] = &["jobs_total", "jobs_total", "level", "level", "limit", "missing"];
    let range = pick(random, &["[2s]", "[10s]", "[10s]", "[45s]", "[5m]"]);
    let inner = |random: &mut Random| expression(random, depth - 1);
    // Cases 0 to 4 have no subexpression. The higher cases recurse.
    match if depth == 0 { random.below(5) } else { 4 + random.below(9) } {
        0 => selector(random, FLOATS, ""),
        1 | 2 => {
            let all = ["rate", "increase", "delta", "count_over_time", "last_over_time", "changes"];
            format!("{}({})", pick(random, &all), selector(random, FLOATS, range))
        }
        3 => {
            let names = ["wait_seconds", "wait_seconds", "wait_seconds", "large", "explicit"];
            let calls = [
                "quantile(0, ",
                "quantile(0.5, ",
                "quantile(0.99, ",
                "quantile(1, ",
                "fraction(0.00005, +Inf, ",
                "fraction(0.0000501, 0.000052, ",
                "fraction(0.1, +Inf, ",
                "fraction(1, 0, ",
                "count(",
            ];
            let call = pick(random, &calls);
            let function = pick(random, &["rate", "increase"]);
            format!("histogram_{call}{function}({}))", selector(random, &names, range))
        }
        4 => {
            let fixed_queries = [
                "timestamp(level)",
                "{__name__=~'level|jobs_total'}",
                "wait_seconds_count",
                "rate(wait_seconds[10s])",
                "topk(2, jobs_total)",
                "vector(time())",
                "(level unless wait_seconds)",
                "(level and ignoring (b) explicit offset 3s)",
                "count by (a) (wait_seconds)",
            ];
            pick(random, &fixed_queries).to_owned()
        }
        5 => format!("{}({})", pick(random, &["abs", "round", "absent", "sort"]), inner(random)),
        6 | 7 => {
            let op = pick(random, &["sum", "sum", "avg", "min", "count", "stddev", "quantile"]);
            let grouping = pick(random, &["", "by (a)", "without (a)", "by (__name__, b)"]);
            let q = if op == "quantile" { "0.3, " } else { "" };
            format!("{op} {grouping} ({q}{})", inner(random))
        }
        8 => format!("({} {} 0.5)", inner(random), pick(random, &[">", "<= bool", "*", "!="])),
        9 => format!("(time() {} {})", pick(random, &[">", "-"]), inner(random)),
        10 => {
            let op = pick(random, &["and", "or", "unless"]);
            let matching = pick(random, &["", "on (a)", "ignoring (a)", "on ()"]);
            format!("({} {op} {matching} {})", inner(random), inner(random))
        }
        _ => {
            let op = pick(random, &["-", "/", ">=", "== bool"]);
            let groups = ["on (a) group_left ()", "on (a) group_right ()", "on (a) group_left (b)"];
            let matching = pick(random, &[["", "", "ignoring (b)"], groups].concat());
            format!("({} {op} {matching} {})", inner(random), inner(random))
        }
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

#[test]
fn random_expressions_match_the_general_evaluator() {
    compare_random_queries(expression);
}

#[test]
fn replaced_labels_match_the_general_evaluator() {
    compare_random_queries(|random, depth| {
        let too_long = format!("'c', '{}', 'a', '2'", "x".repeat(MAX_LABEL_VALUE_BYTES + 1));
        let changes = [
            "'c', 'new', '', ''",
            "'c', '$1', '__name__', '(l.*)'",
            "'a', '', 'a', '1'",
            "'b', '$1', 'a', '(.*)'",
            "'__name__', 'name$1', 'a', '(0|1)'",
            "'', '', '', ''",
            &too_long,
        ];
        let inner = expression(random, depth / 2);
        let rest = pick(random, &["", " * 2", " or level", " and on (b) jobs_total"]);
        format!("label_replace({inner}, {}){rest}", pick(random, &changes))
    });
}

/// Compares the queries that `generate` returns for each depth.
fn compare_random_queries(generate: fn(&mut Random, u32) -> String) {
    let (mut evaluations, mut bound) = (0, 0);
    for seed in 0..3 {
        let mut fixture = Fixture::new(seed);
        let settings = Settings { left_open: seed != 1, ..Settings::default() };
        let mut queries: Vec<_> =
            (0..80).map(|index| with_bindings(&generate(&mut fixture.random, index % 4))).collect();
        for _ in 0..300 {
            fixture.work();
            fixture.snapshot();
            for query in &mut queries {
                if fixture.random.below(6) == 0 {
                    evaluations += 1;
                    bound +=
                        usize::from(compare(&fixture, query, &settings).is_some_and(|n| n > 0));
                }
            }
        }
    }
    assert!(bound > evaluations / 5, "{bound} of {evaluations} results were bound and not empty");
}

/// The history stores its samples in blocks, and the run is long enough to fill more than one.
#[test]
fn windows_stay_bound_while_they_slide_across_blocks() {
    let mut fixture = Fixture::new(7);
    let mut queries = [
        "histogram_quantile(0.9, rate(wait_seconds[20s]))",
        "histogram_quantile(0.5, increase(wait_seconds[5m]))",
        "histogram_fraction(0.0000502, +Inf, increase(wait_seconds[15s]))",
        "histogram_count(rate(wait_seconds[15s]))",
        "jobs_total unless wait_seconds",
        "sum without (b) (rate(jobs_total[1m])) / on (a) limit",
        "count_over_time(level[30s]) unless jobs_total offset 8s > 20",
        "label_replace(rate(jobs_total[10s]), 'c', '$1', 'a', '(0|1)') or level",
    ]
    .map(with_bindings);
    for second in 0..560 {
        fixture.work();
        fixture.snapshot();
        for query in &mut queries {
            let samples = compare(&fixture, query, &Settings::default());
            assert!(samples.is_some() || second < 100, "{:?} at {second}", query.0);
        }
    }
}

/// With `or`, the right side is always evaluated.
#[test]
fn a_right_side_is_skipped_only_if_it_cannot_fail() {
    let mut fixture = Fixture::new(5);
    for _ in 0..200 {
        fixture.work();
        fixture.snapshot();
    }
    let mixed = [
        "(level or on (__name__) jobs_total) * 2",
        "sum by (__name__) (level{a='0'} or jobs_total{a='1'}) * 2",
    ];
    let mut texts = Vec::from(mixed.map(str::to_owned));
    texts.extend((0..600).map(|index| expression(&mut fixture.random, index % 4)));
    let (mut skipped, mut failed) = (0, 0);
    for text in texts {
        let source = CountingSource(&fixture.history, AtomicUsize::new(0));
        let run = |op: &str| {
            let query = Query::parse(&format!("vector(1) > 2 {op} ({text})")).expect(&text);
            query.instant(&source, fixture.now_ms, &Settings::default()).err()
        };
        let error = run("and");
        skipped += usize::from(source.1.load(Relaxed) == 0);
        failed += usize::from(error.is_some());
        assert_eq!(format!("{error:?}"), format!("{:?}", run("or")), "{text}");
    }
    assert!(skipped > 100 && failed > 10, "{skipped} were skipped, and {failed} failed");
}

#[test]
fn limits_apply_to_bound_queries() {
    let mut fixture = Fixture::new(1);
    for _ in 0..30 {
        fixture.work();
        fixture.snapshot();
    }
    for (max_samples, max_points) in [(1, 100), (100, 1)] {
        let settings = Settings { max_samples, max_points, ..Settings::default() };
        for text in ["sum(level)", "sum(rate(jobs_total[10s]))"] {
            let mut query = with_bindings(text);
            assert!(query.0.instant(&fixture.history, fixture.now_ms, &settings).is_err());
            assert_eq!(compare(&fixture, &mut query, &settings), Some(0));
        }
    }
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

#[test]
fn the_shipped_rules_match_the_general_evaluator() {
    let mut fixture = Fixture::new(3);
    let file = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap();
    let [general, bound] = [(); 2].map(|()| Arc::new(LastEvaluation::default()));
    let builder = |last: &Arc<LastEvaluation>| {
        RuleManager::builder().file(file.clone()).observer(last.clone())
    };
    let source = Arc::new(GeneralSource(fixture.history.clone()));
    let _general = builder(&general).start_over(&fixture.engine, source).unwrap();
    let manager = builder(&bound).start(&fixture.engine, &fixture.history).unwrap();
    let mut groups = [const { None }; 3];
    // The current fault of each Raft group: 0 is no leader, 1 leader changes, 2 slow commits, 3
    // follower lag, 4 RPC errors, and 5 stalled commits and heartbeats. 6 and 7 are healthy.
    let mut faults = [0; 3];
    let mut fired = std::collections::BTreeSet::new();
    for second in 1..=400 {
        let random = &mut fixture.random;
        for (index, (group, fault)) in groups.iter_mut().zip(&mut faults).enumerate() {
            if random.below(25) == 0 {
                *fault = random.below(8);
            }
            if group.is_none() && random.below(5) == 0 {
                let scope = fixture.registry.scope([("group", index.to_string())]).unwrap();
                let raft = RaftMetrics::register(&scope).unwrap();
                *group = Some((raft.peer("2"), raft, scope));
            }
            if let Some((_, _, scope)) = group.take_if(|_| random.below(120) == 0) {
                scope.unregister();
            }
            let Some((peer, raft, _)) = group else { continue };
            raft.running.set(1.0);
            raft.last_log_index.set(f64::from(second + 1));
            raft.current_leader.set(if *fault == 0 { -1.0 } else { 1.0 });
            raft.leader_changes.add(u64::from(*fault == 1));
            raft.commit_latency.record(random.below(1_000_000) << if *fault == 2 { 11 } else { 2 });
            peer.lag_seconds.set(if *fault == 3 { 4.0 } else { 0.0 });
            peer.requests(Rpc::AppendEntries).ok.inc();
            if *fault == 4 {
                peer.requests(Rpc::AppendEntries).failed(RpcError::Timeout);
            }
            if *fault != 5 {
                raft.commit_index.set(f64::from(second));
                peer.last_heartbeat.set(fixture.now_ms as f64 / 1e3);
            }
        }
        fixture.snapshot();
        assert_eq!(*bound.0.lock().unwrap(), *general.0.lock().unwrap(), "at {second}");
        manager.read(|rules| fired.extend(rules.alerts().map(|(_, rule, _)| rule.to_owned())));
    }
    assert!(fired.len() >= 6, "{fired:?}");
}

#[test]
fn a_replaced_expression_is_bound_again() {
    let mut fixture = Fixture::new(0);
    for (name, value) in [("first", 1.0), ("second", 2.0)] {
        fixture.registry.gauge(name, "Test.").unwrap().set(value);
    }
    let file = |name: &str| {
        let text = format!("groups: [{{name: g, rules: [{{alert: A, expr: {name}}}]}}]");
        RuleFile::parse("rules.yml", &text).unwrap()
    };
    let manager = RuleManager::builder().start(&fixture.engine, &fixture.history).unwrap();
    for (name, value) in [("first", 1.0), ("second", 2.0)] {
        manager.replace([file(name)]);
        fixture.snapshot();
        assert_eq!(manager.read(|rules| rules.alerts().next().unwrap().2.value), value);
    }
}

/// Covers two ways in which a binding can become outdated. First, a recorded series moves to a new
/// position when another one expires. Second, a recorded series ends and restarts in the history
/// without any change to the history's set of stored series.
#[test]
fn rules_that_read_recorded_series_match_the_general_evaluator() {
    let mut fixture = Fixture::new(5);
    let text = "groups: [{name: g, rules: [\
        {record: 'level:positive', expr: level > 0}, \
        {alert: Low, expr: level <= 0}, \
        {record: 'jobs:rate', expr: 'rate(jobs_total[3s]) > 0'}, \
        {record: both, expr: 'level:positive + jobs:rate'}, \
        {record: earlier, expr: 'jobs:rate{b=\"x\"} offset 2s'}, \
        {record: lately, expr: 'sum_over_time(jobs:rate[5s])'}, \
        {record: partly_stored, expr: 'sum_over_time(level:positive[20s] offset 3s)'}, \
        {alert: Seen, expr: 'last_over_time(jobs:rate{a=\"2\"}[15s]) unless level:positive'}, \
        {record: alerts, expr: count by (a) (ALERTS)}, \
        {record: unnamed, expr: 'count({a=\"0\", __name__=~\".+:.+\"})'}]}]";
    let file = RuleFile::parse("rules.yml", text).unwrap();
    let settings =
        RuleSettings { recorded_retention: Duration::from_secs(8), ..RuleSettings::default() };
    let [general, bound] = [(); 2].map(|()| Arc::new(LastEvaluation::default()));
    let builder = |last: &Arc<LastEvaluation>| {
        RuleManager::builder().settings(settings.clone()).file(file.clone()).observer(last.clone())
    };
    let source = Arc::new(GeneralSource(fixture.history.clone()));
    let _general = builder(&general).start_over(&fixture.engine, source).unwrap();
    let _bound = builder(&bound).start(&fixture.engine, &fixture.history).unwrap();
    let mut stored = ["level:positive", "ALERTS", "delta(jobs:rate[4s])"].map(with_bindings);
    let mut samples = [0; 3];
    for second in 1..=300 {
        fixture.work();
        fixture.snapshot();
        assert_eq!(*bound.0.lock().unwrap(), *general.0.lock().unwrap(), "at {second}");
        // `compare` cannot be used here. It disables the history's fast paths, but values that
        // were recorded since the last snapshot are only visible through those paths.
        let inputs = Inputs { source: &fixture.history, bind: &fixture.history, on_read: &|_| {} };
        for ((query, bindings), samples) in stored.iter_mut().zip(&mut samples) {
            let bound = bindings.instant(query, inputs, fixture.now_ms, &settings.query);
            let general = query.instant(&fixture.history, fixture.now_ms, &settings.query);
            assert_eq!(format!("{bound:?}"), format!("{general:?}"), "{query:?} at {second}");
            if let Ok(Answer::Vector(vector)) = bound {
                *samples += vector.len();
            }
        }
    }
    assert!(samples.iter().all(|samples| *samples > 100), "{samples:?}");
}

/// The history reads series in batches of up to 64, so this test selects 70.
#[test]
fn selections_of_several_batches_match_the_general_evaluator() {
    let mut fixture = Fixture::new(2);
    let metric = |name: &str| fixture.registry.metric(name, "Test.");
    let jobs = metric("jobs_total").family::<Counter, 1>(["a"]).unwrap();
    let wait = metric("wait").family::<Histogram, 1>(["a"]).unwrap();
    let mut queries =
        ["jobs_total", "rate(jobs_total[5s])", "histogram_quantile(0.99, rate(wait[5s]))"]
            .map(with_bindings);
    for second in 0..12 {
        for index in (0..70).filter(|index| second < 2 || index % 3 > 0) {
            let label = index.to_string();
            jobs.at([&label]).add(fixture.random.below(3));
            for _ in 0..20 {
                wait.at([&label]).record(1_000 + fixture.random.below(3_000));
            }
        }
        fixture.snapshot();
        for query in &mut queries {
            let samples = compare(&fixture, query, &Settings::default());
            assert!(samples == Some(70) || second == 0, "{:?} at {second}: {samples:?}", query.0);
        }
    }
}
