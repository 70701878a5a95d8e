//! Every attribute of `#[derive(Metrics)]`, every type of field, and the names that they give.

use crate::assert_has;
use renamed::declare::{Alert, Bound, PanelUnit, Severity};
use renamed::testing::Collector;
use renamed::{
    Counter, EnumFamily, Error, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram, IntGauge,
    IntHistogram, Kind, Labels, Metrics, Precision, Registry, StateSet, Timing, Unit, Unregister,
    UpDownCounter, exponential_buckets, linear_buckets,
};
use std::time::Duration;
use test_support::render_text;

type Result<T = ()> = std::result::Result<T, Error>;

const MS: Duration = Duration::from_millis(1);

#[track_caller]
fn assert_comments(test: &Collector, expected: &[&str]) {
    let text = render_text(test.engine());
    for expected in expected {
        assert!(text.lines().any(|line| line == *expected), "no {expected} in:\n{text}");
    }
}

fn names<T: Metrics>() -> Vec<String> {
    T::declaration().series().iter().map(|series| series.full_name().to_owned()).collect()
}

#[derive(Labels, Clone, Copy)]
enum Role {
    Leader,
    Follower,
}

renamed::labels! { enum Disk("disk") { Log = "log", Data = "data" } }

/// One field of each type.
#[derive(Metrics, Clone, Debug)]
#[metrics(prefix = "all")]
pub struct All {
    pub counter: Counter,
    pub(crate) int_gauge: IntGauge,
    gauge: renamed::Gauge,
    up_down: ::renamed::UpDownCounter,
    timing: Timing,
    histogram: Histogram,
    int_histogram: IntHistogram,
    float_counter: FloatCounter,
    float_histogram: FloatHistogram,
    state: StateSet<Role>,
    by_enum: EnumFamily<Counter, Role>,
    by_enums: EnumFamily<Gauge, (Role, Disk)>,
    #[metrics(labels = ["peer", "zone"])]
    by_text: FamilyOf<Histogram, (&'static str, &'static str)>,
    #[metrics(labels = ["peer", "role"])]
    by_type: FamilyOf<UpDownCounter, (u64, Role)>,
    by_alias: ByRole<Counter>,
    #[metrics(skip)]
    plain: Vec<u8>,
    #[cfg(any())]
    absent: Counter,
}

type ByRole<M> = FamilyOf<M, Role>;

#[test]
fn each_type_of_field_is_an_ordinary_handle() -> Result {
    let test = Collector::new();
    All::register(test.registry())?.counter.inc();
    // An identical registration has the same series, and so has a clone.
    let all = <All as Metrics>::register(test.registry())?.clone();
    all.counter.add(2);
    all.int_gauge.set(-4);
    all.gauge.set(0.5);
    all.up_down.dec();
    all.timing.record(5 * MS);
    all.histogram.record(7);
    all.int_histogram.record(-8);
    all.float_counter.add(0.25);
    all.float_histogram.record(1.5);
    all.state.set(Role::Follower);
    all.by_enum.at(Role::Leader).inc();
    all.by_enums.at((Role::Leader, Disk::Data)).set(2.5);
    all.by_text.at(("2", "b")).record(9);
    all.by_type.at((2, Role::Follower)).add(-3);
    all.by_alias.at(Role::Leader).inc();
    assert!(all.plain.is_empty() && format!("{all:?}").starts_with("All"));
    let expected = [
        "all_counter_total 3",
        "all_int_gauge -4",
        "all_gauge 0.5",
        "all_up_down -1",
        "all_timing_seconds_sum 0.005",
        "all_histogram_sum 7",
        "all_int_histogram_sum -8",
        "all_float_counter_total 0.25",
        "all_float_histogram_sum 1.5",
        r#"all_state{all_state="follower"} 1"#,
        r#"all_by_enum_total{role="follower"} 0"#,
        r#"all_by_enums{disk="data",role="leader"} 2.5"#,
        r#"all_by_text_sum{peer="2",zone="b"} 9"#,
        r#"all_by_type{peer="2",role="follower"} -3"#,
        r#"all_by_alias_total{role="leader"} 1"#,
    ];
    assert_has(test.engine(), &expected);
    assert_comments(&test, &["# TYPE all_timing_seconds histogram"]);

    // The fields are ordinary handles.
    let All { counter, histogram, .. } = all.clone();
    let group = renamed::group();
    group.add(&counter, 1);
    group.record(&histogram, 1);
    drop(group);
    assert_has(test.engine(), &["all_counter_total 4", "all_histogram_sum 8"]);

    (&all as &dyn Unregister).unregister();
    (0..5).for_each(|_| drop(test.cut()));
    assert!(!render_text(test.engine()).contains("all_"));
    Ok(())
}

#[derive(Metrics)]
struct Suffixes {
    drops: Counter,
    sends_total: Counter,
    #[metrics(unit = Unit::Bytes)]
    read: Counter,
    #[metrics(unit = Unit::Bytes)]
    written_total: Counter,
    #[metrics(unit = Unit::Bytes)]
    heap_bytes: Gauge,
    #[metrics(unit = renamed::Unit::Ratio)]
    full: Gauge,
    #[metrics(unit = Unit::Nanoseconds)]
    sync: Histogram,
    #[metrics(unit = Unit::Seconds)]
    cpu: FloatCounter,
    wait_seconds: Timing,
    r#loop: Timing,
    #[metrics(name = "starts")]
    start_count: Counter,
    #[metrics(name = "lag")]
    delay: Timing,
}

#[derive(Metrics)]
#[metrics(prefix = "old_")]
#[metrics(suffixes = false)]
struct WithoutSuffixes {
    drops: Counter,
    sends_total: Counter,
    wait: Timing,
    #[metrics(unit = Unit::Seconds)]
    apply: Timing,
    #[metrics(name = "5xx")]
    errors: Counter,
}

#[derive(Metrics)]
#[metrics(suffixes = true, title = "Nothing")]
struct Empty {}

#[test]
fn each_kind_and_unit_has_its_suffix() -> Result {
    let expected = "drops_total sends_total read_bytes_total written_bytes_total heap_bytes \
                    full_ratio sync_seconds cpu_seconds_total wait_seconds loop_seconds starts lag";
    assert_eq!(names::<Suffixes>().join(" "), expected);
    let expected = "old_drops old_sends_total old_wait old_apply_seconds old_5xx";
    assert_eq!(names::<WithoutSuffixes>().join(" "), expected);
    assert!(names::<Empty>().is_empty());

    let test = Collector::new();
    Empty::register(test.registry())?;
    let new = Suffixes::register(test.registry())?;
    new.sync.record(250_000_000);
    new.delay.record(250 * MS);
    new.start_count.inc();
    let old = WithoutSuffixes::register(test.registry())?;
    old.wait.record(250 * MS);
    old.drops.inc();
    let expected =
        ["sync_seconds_sum 0.25", "lag_sum 0.25", "starts 1", "old_wait_sum 0.25", "old_drops 1"];
    assert_has(test.engine(), &expected);
    Ok(())
}

const HELP: &str = "From a constant.";
const ARRAY: [f64; 2] = [1.0, 10.0];
const SLICE: &[f64] = &[2.0, 20.0];
const KEYS: [&str; 2] = ["peer", "zone"];
const LIMIT: usize = 1;
const BYTES: Unit = Unit::Bytes;

#[derive(Metrics)]
struct Settings {
    /// Two
    /// lines.
    documented: Counter,
    #[doc = concat!("From ", "a macro.")]
    generated: Counter,
    /// Replaced.
    #[metrics(help = "Stated.")]
    stated: Counter,
    #[metrics(help = HELP)]
    #[metrics(unit = BYTES)]
    constant: Counter,
    #[metrics(buckets = [0.5, 1.0])]
    literal: Timing,
    #[metrics(buckets = &[3.0, 30.0])]
    reference: FloatHistogram,
    #[metrics(buckets = ARRAY)]
    array: IntHistogram,
    #[metrics(buckets = SLICE)]
    slice: Histogram,
    #[metrics(buckets = exponential_buckets::<3>(0.25, 2.0))]
    exponential: FamilyOf<Timing, Role>,
    #[metrics(buckets = linear_buckets::<2>(-1.0, 2.0))]
    linear: FloatHistogram,
    #[metrics(precision = Precision::One)]
    coarse: Histogram,
    #[metrics(precision = Precision::Two)]
    timed: Timing,
    #[metrics(labels = KEYS, limit = LIMIT + 1)]
    limited: FamilyOf<Counter, (u8, char)>,
    #[metrics(labels = &["peer"], expire_after = Duration::from_secs(60))]
    expiring: FamilyOf<Counter, u64>,
}

#[test]
fn settings_can_be_literals_constants_or_expressions() -> Result {
    let test = Collector::new();
    let metrics = Settings::register(test.registry())?;
    // The counts are exact at a bound.
    metrics.literal.record(Duration::from_secs(1));
    metrics.literal.record(Duration::new(1, 1));
    metrics.array.record(10);
    metrics.array.record(11);
    metrics.slice.record(2);
    metrics.exponential.at(Role::Leader).record(500 * MS);
    (1..=5).for_each(|peer| metrics.limited.at((peer, 'a')).inc());
    metrics.expiring.at(7).inc();
    let help = [
        "# HELP documented_total Two lines.",
        "# HELP generated_total From a macro.",
        "# HELP stated_total Stated.",
        "# HELP constant_bytes_total From a constant.",
    ];
    assert_comments(&test, &help);
    let expected = [
        r#"literal_seconds_bucket{le="1.0"} 1"#,
        "literal_seconds_count 2",
        r#"reference_bucket{le="30.0"} 0"#,
        r#"array_bucket{le="10.0"} 1"#,
        r#"slice_bucket{le="2.0"} 1"#,
        r#"exponential_seconds_bucket{role="leader",le="0.25"} 0"#,
        r#"exponential_seconds_bucket{role="leader",le="0.5"} 1"#,
        r#"linear_bucket{le="-1.0"} 0"#,
        r#"limited_total{peer="2",zone="a"} 1"#,
        r#"limited_total{overflow="true"} 3"#,
        r#"expiring_total{peer="7"} 1"#,
    ];
    assert_has(test.engine(), &expected);
    let now = test.engine().refresh();
    assert_eq!(now.histogram("coarse")?.precision(), Precision::One);
    assert_eq!(now.histogram("timed_seconds")?.precision(), Precision::Two);
    for _ in 0..10 {
        test.advance(Duration::from_secs(60));
        test.cut();
    }
    assert!(!render_text(test.engine()).contains("expiring_total{"));
    Ok(())
}

/// The log.
#[derive(Metrics)]
#[metrics(prefix = "log", title = "Write-ahead log")]
struct Log {
    #[metrics(asks("Does the log grow?"), titled("Commits"), headline())]
    commits: Counter,
    #[metrics(low_is_worse(), shown_in(PanelUnit::Seconds))]
    #[metrics(alert(
        Alert::when_beyond("LogBehind", "log_lag", Bound::Above(9.0)).severity(Severity::Critical)
    ))]
    #[metrics(plots("log_lag * 2", "twice"), alert(Alert::when("LogAhead", "log_lag < 0")))]
    lag: IntGauge,
}

#[derive(Metrics)]
struct Unprefixed {
    opens: Counter,
}

#[derive(Metrics)]
#[metrics(prefix = "node")]
struct Node {
    starts: Counter,
    log: Log,
    #[metrics(name = "meta")]
    metadata: Log,
    files: Unprefixed,
}

#[test]
fn panels_and_alerts_follow_a_nested_struct() -> Result {
    let log = Log::declaration();
    let [commits, lag] = log.series() else { panic!("two series") };
    assert_eq!((log.title(), commits.kind()), ("Write-ahead log", Kind::Counter));
    assert_eq!((commits.question(), commits.is_headline()), ("Does the log grow?", true));
    assert_eq!((lag.is_low_worse(), lag.alerts().len()), (true, 2));
    assert_eq!(lag.panel().unit, PanelUnit::Seconds);

    let test = Collector::new();
    let node = Node::register(&test.registry().scope([("group", "a")])?)?;
    node.log.commits.add(2);
    node.metadata.commits.add(3);
    node.files.opens.inc();
    let expected = [
        r#"node_starts_total{group="a"} 0"#,
        r#"node_log_commits_total{group="a"} 2"#,
        r#"node_meta_commits_total{group="a"} 3"#,
        r#"node_opens_total{group="a"} 1"#,
    ];
    assert_has(test.engine(), &expected);
    let bundles = test.registry().bundles();
    let alerts: Vec<_> = bundles[0].alerts().map(Alert::expression).collect();
    assert_eq!(alerts, ["node_log_lag", "node_log_lag < 0", "node_meta_lag", "node_meta_lag < 0"]);
    Ok(())
}

/// Stands for a crate that re-exports tachometer.
mod facade {
    pub use ::renamed as inner;
}

/// Imports nothing, and hides names of the prelude.
#[allow(dead_code, reason = "the structs only hide names")]
mod hygiene {
    struct Option;
    struct Some;
    struct None;
    struct Result;
    struct Vec;
    struct String;
    struct Default;

    #[derive(super::facade::inner::Labels)]
    #[metrics(crate = super::facade::inner)]
    pub(super) struct Peer {
        pub id: u8,
    }

    #[derive(super::facade::inner::Metrics)]
    #[metrics(crate = super::facade::inner, prefix = "inner")]
    pub(super) struct Metrics {
        pub(super) sent: super::facade::inner::FamilyOf<super::facade::inner::Counter, Peer>,
        // Fields can have the names of the trait's functions.
        pub register: super::facade::inner::Counter,
        #[metrics(skip)]
        pub declaration: u8,
    }
}

/// Passes each kind of fragment to the derive.
macro_rules! declare {
    ($name:ident, $prefix:literal, $field:ident: $type:ty = $stated:expr, $bounds:expr, $more:meta) => {
        #[derive(Metrics)]
        #[metrics(prefix = $prefix)]
        struct $name {
            #[metrics(name = $stated, buckets = $bounds)]
            #[$more]
            $field: $type,
        }
    };
}
declare!(Generated, "made", size: IntHistogram = "entries", [4.0], metrics(help = "Made."));

/// Registers any struct, as a library that is generic over its user's metrics does.
fn in_scope<M: Metrics + Unregister + Send + Sync + 'static>(registry: &Registry) -> Result<M> {
    let register: fn(&Registry) -> Result<M> = Metrics::register;
    register(&registry.scope([("scope", "a")])?)
}

#[test]
fn the_derive_works_in_functions_macros_and_other_crates() -> Result {
    #[derive(Metrics)]
    struct Local {
        calls: Counter,
    }
    // A struct can have its own functions of these names.
    impl Local {
        fn register(registry: &Registry) -> Local {
            <Local as Metrics>::register(registry).unwrap()
        }
        fn new(registry: &Registry) -> Local {
            Local::register(registry)
        }
    }
    let test = Collector::new();
    Local::new(test.registry()).calls.inc();
    // A struct can also be built from handles.
    Local { calls: test.registry().counter("other_total", "Other.")? }.calls.inc();
    hygiene::Metrics::register(test.registry())?.sent.at(hygiene::Peer { id: 2 }).inc();
    in_scope::<Generated>(test.registry())?.size.record(4);
    let expected = [
        "calls_total 1",
        "other_total 1",
        r#"inner_sent_total{id="2"} 1"#,
        "inner_register_total 0",
        r#"made_entries_bucket{scope="a",le="4.0"} 1"#,
    ];
    assert_has(test.engine(), &expected);
    assert_comments(&test, &["# HELP made_entries Made."]);
    Ok(())
}

renamed::bundle! {
    /// The derive's types of field also work in a bundle.
    pub struct Bundled("bundled_", "Bundled") {
        /// Open files.
        pub open: IntGauge = "open" => asks("How many?");
        /// Time to apply.
        pub apply: Timing = "apply_seconds" => asks("How long?");
        /// Votes.
        pub votes: FamilyOf<Counter, Role> = "votes_total" => asks("Who votes?");
    }
}

#[test]
fn a_bundle_takes_the_same_fields() -> Result {
    let test = Collector::new();
    let bundled = Bundled::register(test.registry())?;
    bundled.open.inc();
    bundled.apply.record(250 * MS);
    bundled.votes.at(Role::Leader).inc();
    let expected = [
        "bundled_open 1",
        "bundled_apply_seconds_sum 0.25",
        r#"bundled_votes_total{role="leader"} 1"#,
    ];
    assert_has(test.engine(), &expected);
    Ok(())
}
