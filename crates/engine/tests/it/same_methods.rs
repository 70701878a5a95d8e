//! Each kind of metric has the same methods as a handle, a reference, a lookup in each family, a
//! field and a `static`. A missing method fails to compile, and each result is checked against a
//! snapshot. `docs/engine/recording.md` lists the exceptions.

use std::num::NonZeroU32;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;
use tachometer::{
    Buckets, Counter, Engine, EnumFamily, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram,
    IntGauge, IntHistogram, Labels, Metrics, Registry, StageTimer, Stages, Timing, Unit,
    UpDownCounter, Value, group,
};
use test_support::{manual_engine, run_isolated};

const BOUNDS: &[f64] = &[1.0, 10.0, 1_000.0];
const TRACE: [u8; 16] = [1; 16];
const SPAN: [u8; 8] = [2; 8];
const SECOND: Duration = Duration::from_secs(1);

#[derive(Labels, Clone, Copy)]
enum Only {
    One,
}

/// Returns the value of the only series of `name`, or the count of a histogram.
fn exported(engine: &Engine, name: &str) -> Option<f64> {
    let snapshot = engine.refresh();
    let mut all = snapshot.select(name, &[]);
    let value = match all.next()?.value {
        Value::Counter(count) => count as f64,
        Value::UpDownCounter(count) => count as f64,
        Value::Gauge(value) | Value::FloatCounter(value) => value,
        Value::Histogram(histogram) => histogram.count() as f64,
        other => panic!("{other:?}"),
    };
    assert!(all.next().is_none(), "{name} has several series");
    Some(value)
}

fn exemplars(engine: &Engine, name: &str) -> usize {
    engine.refresh().select(name, &[]).map(|series| series.exemplars().len()).sum()
}

/// Runs `future` on another thread, which shows that it borrows nothing.
fn spawn(future: impl Future<Output = u8> + Send + 'static) {
    let run = move || pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_ready();
    assert!(std::thread::spawn(run).join().unwrap());
}

// Each of these macros uses every method of one kind on the expression `$it`, and returns the value
// that a snapshot must then have.

macro_rules! counter {
    ($it:expr, $has_exemplar:expr) => {{
        $it.inc();
        $it.add(1_u64 << 40);
        $it.inc_by(3);
        $it.inc_by(["a", "b"].len());
        $it.inc_by(4_u8);
        $it.inc_by(SECOND.as_millis());
        assert_eq!($it.value(), (1 << 40) + 1_010);
        $it.advance_to(1 << 41);
        $it.advance_to((1 << 41) - 1);
        assert_eq!($it.value(), 1 << 41);
        (1_u64 << 41) as f64
    }};
}

macro_rules! up_down_counter {
    ($it:expr, $has_exemplar:expr) => {{
        $it.inc();
        $it.add(-7);
        $it.dec();
        let guards = [$it.track(10), $it.track(["a"].len())];
        assert_eq!($it.value(), 4);
        std::thread::spawn(|| drop(guards)).join().unwrap();
        assert_eq!($it.value(), -7);
        -7.0
    }};
}

macro_rules! gauge {
    ($it:expr, $has_exemplar:expr) => {{
        $it.set(2.5);
        $it.add(-1.0);
        assert_eq!($it.value(), 1.5);
        1.5
    }};
}

macro_rules! int_gauge {
    ($it:expr, $has_exemplar:expr) => {{
        $it.set(["a", "b"].len());
        $it.inc();
        $it.add(10_u8);
        $it.sub(5_u64);
        $it.dec();
        let guards = [$it.track(10), $it.track(1)];
        assert_eq!($it.value(), 18);
        std::thread::spawn(|| drop(guards)).join().unwrap();
        assert_eq!($it.value(), 7);
        7.0
    }};
}

macro_rules! float_counter {
    ($it:expr, $has_exemplar:expr) => {{
        $it.add(0.25);
        $it.add(0.5);
        assert_eq!($it.value(), 0.75);
        0.75
    }};
}

/// Records eight values, whose sum is `$sum`, in a histogram of any kind.
macro_rules! values {
    ($it:expr, $has_exemplar:expr, $value:expr, $sum:expr) => {{
        $it.record($value);
        $it.record_n($value, 3);
        $it.record_n($value, 0);
        $it.record_all(&[$value; 3]);
        $it.record_all(&[$value; 0]);
        $it.record_with_exemplar($value, TRACE, SPAN);
        assert!($has_exemplar());
        assert_eq!(($it.count(), $it.sum()), (8, $sum));
    }};
}

/// Records ten durations.
macro_rules! timers {
    ($it:expr) => {{
        let timer = $it.start();
        assert!(timer.elapsed() <= timer.stop());
        drop($it.start());
        $it.start().discard();
        $it.start().stop_with_exemplar(TRACE, SPAN);
        let other = Registry::new().histogram("other", "Other.").unwrap();
        $it.start().lap(&other).stop();

        let owned = [$it.start_owned(), $it.start_owned(), $it.start_owned(), $it.start_owned()];
        let [first, second, third, fourth] = owned;
        std::thread::spawn(|| first.stop()).join().unwrap();
        second.stop_with_exemplar(TRACE, SPAN);
        third.lap(&other).stop();
        fourth.discard();
        assert_eq!(other.count(), 2);

        $it.start_sampled(NonZeroU32::MIN).stop();
        $it.start_sampled(NonZeroU32::MIN).discard();
        assert_eq!($it.time(|| 7), 7);
        spawn($it.time_future(async { 7 }));
        drop($it.time_future(async { 7 }));
    }};
}

macro_rules! histogram {
    ($it:expr, $has_exemplar:expr) => {{
        values!($it, $has_exemplar, 5, 40.0);
        $it.record_duration(SECOND);
        timers!($it);
        19.0
    }};
}

macro_rules! float_histogram {
    ($it:expr, $has_exemplar:expr) => {{
        values!($it, $has_exemplar, 2.5, 20.0);
        $it.record_duration(20 * SECOND);
        assert_eq!($it.buckets(), [(1.0, 0), (10.0, 8), (1_000.0, 9), (f64::INFINITY, 9)]);
        timers!($it);
        19.0
    }};
}

macro_rules! int_histogram {
    ($it:expr, $has_exemplar:expr) => {{
        values!($it, $has_exemplar, 10_usize, 80.0);
        assert_eq!($it.buckets(), [(1.0, 0), (10.0, 8), (1_000.0, 8), (f64::INFINITY, 8)]);
        8.0
    }};
}

macro_rules! timing {
    ($it:expr, $has_exemplar:expr) => {{
        values!($it, $has_exemplar, 2 * SECOND, 16 * SECOND);
        timers!($it);
        18.0
    }};
}

/// Checks the methods of `$kind` on `$it`, which must be the only series of `$name`. Afterwards,
/// the series is unregistered, unless `$stays`.
macro_rules! check {
    ($engine:expr, $name:expr, $kind:ident, $it:expr, stays: $stays:expr) => {{
        let expected = $kind!($it, || exemplars($engine, $name) > 0);
        assert_eq!(exported($engine, $name), Some(expected), "{}", stringify!($it));
        $it.unregister();
        assert_eq!(exported($engine, $name), Some(expected), "{}", stringify!($it));
        assert_eq!(exported($engine, $name).is_some(), $stays, "{}", stringify!($it));
    }};
}

/// Checks a metric of the type `$type` in each place that takes every type. `$static` declares it
/// under the name "fixed_seconds", `$handle` registers it, and `$buckets` are its buckets in a family.
macro_rules! everywhere {
    ($test:ident, $kind:ident, $type:ty, $static:expr, $handle:expr, $($buckets:expr)?) => {
        #[test]
        fn $test() {
            run_isolated(|| {
                let registry = Registry::global();
                let engine = &manual_engine(registry);

                static FIXED: $type = $static;
                check!(engine, "fixed_seconds", $kind, FIXED, stays: true);

                let register: fn(tachometer::MetricBuilder<'_>) -> Result<$type, _> = $handle;
                let handle = register(registry.metric("handle_seconds", "A handle.")).unwrap();
                check!(engine, "handle_seconds", $kind, handle, stays: false);

                static BY_KEY: FamilyOf<$type, (&str, u8)> =
                    FamilyOf::new("by_key_seconds", "By key.").keys(&["key", "number"])
                        $(.buckets(Buckets::Fixed($buckets)))?;
                check!(engine, "by_key_seconds", $kind, BY_KEY.at(("a", 1)), stays: false);
                BY_KEY.register().unwrap();

                // The label is hashed, so only its lookup has its text.
                let metric = registry.metric("hashed_seconds", "Hashed.").keys(["key"]);
                let family: FamilyOf<$type, char> =
                    metric$(.buckets(Buckets::Fixed($buckets)))?.family_of().unwrap();
                check!(engine, "hashed_seconds", $kind, family.at('a'), stays: false);
                let (handle, member) = (family.handle('b'), || family.member('c'));
                check!(engine, "hashed_seconds", $kind, handle, stays: false);
                let member = member();
                check!(engine, "hashed_seconds", $kind, member, stays: false);
                family.forget("key", "d");
                assert!(!family.remove('d'));
                family.clear();
                family.unregister();

                #[derive(Metrics)]
                struct Fields {
                    /// A field.
                    #[metrics(name = "field_seconds" $(, buckets = $buckets)?)]
                    field: $type,
                }
                let fields = Fields::register(registry).unwrap();
                check!(engine, "field_seconds", $kind, fields.field, stays: false);
            });
        }
    };
}

everywhere!(counters, counter, Counter, Counter::new("fixed_seconds", "Fixed."), |it| it.counter(),);
everywhere!(
    up_down_counters,
    up_down_counter,
    UpDownCounter,
    UpDownCounter::new("fixed_seconds", "Fixed."),
    |it| it.up_down_counter(),
);
everywhere!(gauges, gauge, Gauge, Gauge::new("fixed_seconds", "Fixed."), |it| it.gauge(),);
everywhere!(
    int_gauges,
    int_gauge,
    IntGauge,
    IntGauge::new("fixed_seconds", "Fixed.").unit(Unit::Seconds),
    |it| it.int_gauge(),
);
everywhere!(
    float_counters,
    float_counter,
    FloatCounter,
    FloatCounter::new("fixed_seconds", "Fixed."),
    |it| it.float_counter(),
);
everywhere!(
    float_histograms,
    float_histogram,
    FloatHistogram,
    FloatHistogram::new("fixed_seconds", "Fixed.", BOUNDS),
    |it| it.float_histogram(BOUNDS),
    BOUNDS
);
everywhere!(
    int_histograms,
    int_histogram,
    IntHistogram,
    IntHistogram::new("fixed_seconds", "Fixed.", BOUNDS),
    |it| it.int_histogram(BOUNDS),
    BOUNDS
);
everywhere!(timings, timing, Timing, Timing::new("fixed_seconds", "Fixed."), |it| it.timing(),);
everywhere!(
    timings_with_buckets,
    timing,
    Timing,
    Timing::with_buckets("fixed_seconds", "Fixed.", BOUNDS),
    |it| it.buckets(Buckets::Fixed(BOUNDS)).timing(),
    BOUNDS
);

/// Checks a metric of the type `$type` in the places that take only a [`tachometer::Metric`].
macro_rules! in_other_families {
    ($test:ident, $kind:ident, $type:ty) => {
        #[test]
        fn $test() {
            let registry = Registry::new();
            let engine = &manual_engine(&registry);
            let metric = |name| registry.metric(name, "By key.");
            let family: FamilyOf<$type, [String; 1]> = metric("strings").keys(["key"]).family_of().unwrap();
            check!(engine, "strings", $kind, family.at(["a"]), stays: false);
            let family: FamilyOf<$type, u8> = metric("typed").keys(["key"]).family_of().unwrap();
            check!(engine, "typed", $kind, family.at(1), stays: false);
            let family: EnumFamily<$type, Only> = metric("enums").enum_family().unwrap();
            check!(engine, "enums", $kind, family.at(Only::One), stays: false);
            let family: FamilyOf<$type, Only> = metric("any").family_of().unwrap();
            check!(engine, "any", $kind, family.at(Only::One), stays: false);
        }
    };
}

in_other_families!(counters_in_other_families, counter, Counter);
in_other_families!(up_down_counters_in_other_families, up_down_counter, UpDownCounter);
in_other_families!(gauges_in_other_families, gauge, Gauge);
in_other_families!(histograms_in_other_families, histogram, Histogram);

#[test]
fn histograms() {
    run_isolated(|| {
        static FIXED: Histogram = Histogram::new("fixed", "Fixed.");
        let engine = &manual_engine(Registry::global());
        check!(engine, "fixed", histogram, FIXED, stays: true);
        let handle = Registry::global().histogram("handle", "A handle.").unwrap();
        check!(engine, "handle", histogram, handle, stays: false);
    });
}

#[test]
fn every_static_has_register() {
    static A: Timing = Timing::new("a_seconds", "A.");
    static B: IntGauge = IntGauge::new("b", "B.");
    static C: IntHistogram = IntHistogram::new("c", "C.", BOUNDS);
    static D: FloatCounter = FloatCounter::new("d", "D.");
    static E: FloatHistogram = FloatHistogram::new("e", "E.", BOUNDS);
    static F: FamilyOf<Counter, Only> = FamilyOf::new("f", "F.");
    run_isolated(|| {
        let results =
            [A.register(), B.register(), C.register(), D.register(), E.register(), F.register()];
        results.into_iter().for_each(Result::unwrap);
        let now = manual_engine(Registry::global()).refresh();
        let counts =
            ["a_seconds", "b", "c", "d", "e", "f"].map(|name| now.select(name, &[]).count());
        assert_eq!(counts, [1; 6]);
    });
}

#[test]
fn a_lookup_in_an_unregistered_family_reads_nothing_of_the_next_metric_of_its_name() {
    let registry = Registry::new();
    let metric = || registry.metric("a_total", "By key.").keys(["key"]);
    let old: FamilyOf<Counter, char> = metric().family_of().unwrap();
    old.unregister();
    let new: FamilyOf<FloatCounter, char> = metric().family_of().unwrap();
    new.at('a').add(1.5);
    assert_eq!(old.at('a').value(), 0);
    assert!(!old.remove('a'));
    assert_eq!(new.at('a').value(), 1.5);
}

#[test]
fn reading_through_a_lookup_creates_no_series() {
    let registry = Registry::new();
    let metric = |name| registry.metric(name, "By key.").keys(["key"]);
    let counters: FamilyOf<Counter, u8> = metric("a_total").family_of().unwrap();
    let timings: FamilyOf<Timing, u8> = metric("b_seconds").family_of().unwrap();
    assert_eq!((counters.at(1).value(), timings.at(1).count()), (0, 0));
    assert!(manual_engine(&registry).refresh().is_empty());
}

#[test]
fn a_lookup_reads_a_series_that_labels_of_another_type_have_created() {
    let registry = Registry::new();
    let metric = || registry.metric("a_total", "By key.").keys(["key"]);
    let by_char: FamilyOf<Counter, char> = metric().family_of().unwrap();
    let by_number: FamilyOf<Counter, u128> = metric().family_of().unwrap();
    by_char.at('7').add(3);
    assert_eq!((by_number.at(7).value(), by_number.at(8).value()), (3, 0));
}

#[test]
fn a_sampled_timer_of_a_lookup_estimates_the_number_of_calls() {
    let registry = Registry::new();
    for (name, buckets) in [("a_seconds", Buckets::Auto), ("b_seconds", Buckets::Fixed(BOUNDS))] {
        let metric = registry.metric(name, "By key.").keys(["key"]).buckets(buckets);
        let family: FamilyOf<Timing, u8> = metric.family_of().unwrap();
        tachometer::prepare_thread().unwrap();
        for _ in 0..20_001 {
            family.at(1).start_sampled(NonZeroU32::new(4).unwrap()).stop();
        }
        let count = family.at(1).count();
        // The standard deviation is about 140.
        assert!(count.is_multiple_of(4) && count.abs_diff(20_000) < 2_000, "{name}: {count}");
    }
}

#[test]
fn timings_and_integer_gauges_work_with_groups_laps_and_stages() {
    for buckets in [Buckets::Auto, Buckets::Fixed(BOUNDS)] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let index = registry.metric("index", "An index.").int_gauge().unwrap();
        let open = group();
        index.set(7);
        drop(open);
        assert_eq!(index.value(), 7);

        let timing = |name| registry.metric(name, "Time.").buckets(buckets).timing().unwrap();
        let (append, write) = (timing("append_seconds"), timing("write_seconds"));
        let by_key = registry.metric("by_key_seconds", "Time.").keys(["key"]).buckets(buckets);
        let by_key: FamilyOf<Timing, u8> = by_key.family_of().unwrap();
        append.start().lap(by_key.at(1)).lap(&append).stop();
        assert_eq!((append.count(), by_key.at(1).count()), (2, 1));

        let stage = registry.metric("stage_seconds", "Time.").unit(Unit::Nanoseconds);
        let stage: EnumFamily<Histogram, Only> = stage.enum_family().unwrap();
        let stages = Stages::with_timing(&write, &stage).unwrap();
        let mut timer = StageTimer::start();
        timer.end_stage(Only::One);
        let took = stages.finish(timer, 42);
        let snapshot = engine.refresh();
        assert_eq!(snapshot.histogram("write_seconds").unwrap().count(), 1);
        let slowest = snapshot.slowest().iter().map(|it| (it.metric(), it.id(), it.duration()));
        assert_eq!(Vec::from_iter(slowest), [("write_seconds", 42, took)]);
    }
}

#[test]
fn a_rejected_static_of_floats_counts_its_updates_and_writes_no_other_series() {
    run_isolated(|| {
        static SPENT: FloatCounter = FloatCounter::new("spent", "Rejected.");
        static WAITS: Timing = Timing::with_buckets("waits", "Rejected.", &[1.0, 2.0]);
        static CALLS: FamilyOf<Timing, u8> =
            FamilyOf::new("calls", "Rejected.").keys(&["id"]).buckets(Buckets::Fixed(BOUNDS));
        static SUMS: FamilyOf<FloatCounter, u8> = FamilyOf::new("sums", "Rejected.").keys(&["id"]);
        for name in ["spent", "waits", "calls", "sums"] {
            Registry::global().gauge(name, "Has the name first.").unwrap();
        }
        assert!(SPENT.register().is_err() && WAITS.register().is_err());
        assert!(CALLS.register().is_err() && SUMS.register().is_err());

        let mut neighbours = Vec::new();
        for round in 0..2 {
            SPENT.add(0.5);
            WAITS.record(SECOND);
            WAITS.start_owned().stop();
            CALLS.at(1).record(2_000 * SECOND);
            CALLS.at(1).start_owned().stop();
            CALLS.handle(1).record(2_000 * SECOND);
            SUMS.at(1).add(0.5);
            SUMS.handle(1).add(0.5);
            for number in 0..8 {
                let name = format!("neighbour_{round}_{number}");
                neighbours.push(Registry::global().counter(&name, "Untouched.").unwrap());
            }
        }
        assert!(neighbours.iter().all(|counter| counter.value() == 0));
        let snapshot = manual_engine(Registry::global()).refresh();
        let counts =
            snapshot.rejected_records().iter().map(|(name, count)| (name.as_str(), *count));
        let expected = [("spent", 2), ("waits", 4), ("calls", 6), ("sums", 4)];
        assert_eq!(Vec::from_iter(counts), expected);
    });
}
