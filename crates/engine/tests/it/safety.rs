//! Safe code cannot make a handle write to the wrong slot (the storage of another series), or with
//! the bucket layout of another precision.
#![forbid(unsafe_code)]

use std::sync::Barrier;
use std::time::Duration;
use tachometer::{
    Buckets, Counter, EnumFamily, FamilyOf, FloatCounter, Gauge, Histogram, LabelEnum, ManualClock,
    Precision, Registry, Snapshot, Unit, UpDownCounter, group,
};
use test_support::process::isolated_stderr;
use test_support::{manual_engine, manual_engine_with_clock, run_isolated};

tachometer::labels! { enum Side("side") { Left = "left", Right = "right" } }

const PRECISIONS: [Precision; 3] = [Precision::One, Precision::Two, Precision::Three];
const VALUES: [u64; 4] = [20, 1_000, 50_000, 1 << 40];

/// Records [`VALUES`] once in each of five ways.
fn record_in_every_way(histogram: &Histogram) {
    for value in VALUES {
        histogram.record(value);
        histogram.record_n(value, 1);
        histogram.record_with_exemplar(value, [1; 16], [1; 8]);
        group().record(histogram, value);
    }
    histogram.record_all(&VALUES);
}

/// Asserts that the histogram `name` has each of [`VALUES`] exactly `times` times, at `precision`.
#[track_caller]
fn assert_values(now: &Snapshot, name: &str, precision: Precision, times: u64) {
    let recorded = now.histogram(name).unwrap();
    assert_eq!(recorded.precision(), precision);
    assert_eq!(recorded.sum(), u128::from(VALUES.iter().sum::<u64>() * times));
    assert_eq!(recorded.buckets().count(), VALUES.len());
    for ((low, high, count), value) in recorded.buckets().zip(VALUES) {
        assert!((low..=high).contains(&value) && count == times, "{count} in {low}..={high}");
    }
}

#[test]
fn precision_has_no_effect_on_a_registered_handle() {
    // `registered` is the precision at registration, and `late` is set on the handle afterwards.
    for (registered, late) in PRECISIONS.into_iter().flat_map(|a| PRECISIONS.map(|b| (a, b))) {
        let registry = Registry::new();
        let metric = |name| registry.metric(name, "Sizes.").precision(registered);

        let single = metric("single").histogram().unwrap();
        record_in_every_way(&single.clone().precision(late));
        let single = single.precision(late);
        record_in_every_way(&single.clone());
        std::thread::spawn(move || record_in_every_way(&single)).join().unwrap();

        let by_enum = metric("by_enum").enum_family::<Histogram, Side>().unwrap().precision(late);
        by_enum.clone().at(Side::Left).record_all(&VALUES);
        for &value in VALUES.iter() {
            by_enum.at(Side::Right).record(value);
        }
        record_in_every_way(&by_enum.handle(Side::Right).precision(late));

        let by_text = metric("by_text")
            .keys(["side"])
            .family_of::<Histogram, [String; 1]>()
            .unwrap()
            .precision(late);
        for &value in VALUES.iter() {
            by_text.at(["left"]).record(value);
        }
        record_in_every_way(&by_text.precision(late).handle(["right"]).precision(late));

        let now = manual_engine(&registry).refresh();
        // `record_in_every_way` records each value five times, and the other calls record it once.
        for (name, times) in [("single", 15), ("by_enum", 7), ("by_text", 6)] {
            assert_values(&now, name, registered, times);
        }
    }
}

#[test]
fn setters_have_no_effect_on_a_static_handle_after_its_first_use() {
    run_isolated(|| {
        let single = Histogram::new("single", "Sizes.");
        record_in_every_way(&single);
        let single = single.precision(Precision::Three).unit(Unit::Bytes);
        single.register().unwrap();
        record_in_every_way(&single);

        static BY_ENUM: EnumFamily<Histogram, Side> = EnumFamily::new("by_enum", "Sizes.");
        let by_enum = BY_ENUM.clone().precision(Precision::One);
        by_enum.register().unwrap();
        record_in_every_way(&by_enum.handle(Side::Right));

        let by_text = FamilyOf::<Histogram, [String; 1]>::new("by_text", "Sizes.").keys(&["side"]);
        by_text.register().unwrap();
        let by_text = by_text.precision(Precision::Three).limit(0);
        by_text.register().unwrap();
        record_in_every_way(&by_text.handle(["left"]));

        let now = manual_engine(Registry::global()).refresh();
        for (name, times) in [("single", 10), ("by_enum", 5), ("by_text", 5)] {
            assert_values(&now, name, Precision::Two, times);
        }
        assert_eq!(now.histogram_with("by_text", &[("side", "left")]).unwrap().count(), 20);
        assert!(Registry::global().rejected().is_empty());
    });
}

#[test]
fn an_ignored_setter_logs_one_warning() {
    let log = isolated_stderr(|| {
        let registry = Registry::new();
        let metric = |name| registry.metric(name, "Help.");
        for _ in 0..3 {
            let counter = metric("a_total").counter().unwrap().unit(Unit::Bytes);
            for _ in 0..2 {
                counter.inc();
            }
            metric("b").gauge().unwrap().unit(Unit::Ratio).set(0.5);
            metric("c").up_down_counter().unwrap().unit(Unit::Bytes).inc();
            let histogram = metric("d").histogram().unwrap();
            histogram.precision(Precision::One).buckets(Buckets::Fixed(&[1.0])).record(1);
            let by_enum = metric("e_total").enum_family::<Counter, Side>().unwrap();
            by_enum.unit(Unit::Bytes).at(Side::Right).inc();
            let by_text = metric("f").keys(["side"]).family_of::<Gauge, [String; 1]>().unwrap();
            by_text.limit(1).expire_after(Duration::ZERO).at(["left"]).set(1.0);
            metric("g").limit(5).keys(["side"]).family_of::<UpDownCounter, [String; 1]>().unwrap();
            metric("g").limit(6).keys(["side"]).family_of::<UpDownCounter, [String; 1]>().unwrap();
        }
        // These handles are not registered yet, so their setters take effect without a warning.
        Histogram::new("h_bytes", "Help.").unit(Unit::Bytes).precision(Precision::One).record(1);
        FamilyOf::<Counter, [String; 1]>::new("i_total", "Help.")
            .keys(&["side"])
            .limit(1)
            .at(["left"])
            .inc();

        let now = manual_engine(&registry).refresh();
        assert_eq!(now.counter("a_total"), Ok(6));
        assert_eq!(now.counter_with("e_total", &[("side", "right")]), Ok(3));
        assert_eq!((now.gauge("b"), now.gauge("f")), (Ok(0.5), Ok(1.0)));
    });
    let Some(log) = log else { return };
    // Where a warning continues with "at", it gives the location of the call in this file.
    let expected = [
        ("`unit` at", "\"a_total\""),
        ("`unit` at", "\"b\""),
        ("`unit` at", "\"c\""),
        ("`precision` and `buckets` at", "\"d\""),
        ("`unit` at", "\"e_total\""),
        ("`limit` and `expire_after` at", "\"f\""),
        ("`limit` or `expire_after`", "\"g\""),
    ];
    assert_eq!(log.lines().count(), expected.len(), "{log}");
    for (line, (setters, metric)) in log.lines().zip(expected) {
        assert!(line.contains(setters) && line.contains(metric), "{line}");
        assert!(!setters.ends_with(" at") || line.contains(file!()), "{line}");
    }
}

#[test]
fn series_shared_with_an_enum_family_do_not_expire() {
    // An enum family can share existing series only if they have neighbouring slots, in the order
    // of its variants. In a fresh process, the two series get such slots.
    run_isolated(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = manual_engine_with_clock(&registry, &clock);
        let expire_idle = || {
            for _ in 0..10 {
                clock.advance(Duration::from_secs(1));
                engine.refresh();
            }
        };
        let calls = || registry.metric("calls_total", "Calls.");
        let by_text = calls()
            .expire_after(Duration::from_secs(1))
            .keys(["side"])
            .family_of::<Counter, [String; 1]>();
        let by_text = by_text.unwrap();
        by_text.at(["left"]).inc();
        by_text.at(["right"]).inc();
        // The handle outlives the enum family.
        let right = calls().enum_family::<Counter, Side>().unwrap().handle(Side::Right);
        expire_idle();
        registry.counter("unused_total", "Never counted.").unwrap();
        right.add(77);
        let now = engine.refresh();
        assert_eq!(now.counter("unused_total"), Ok(0));
        assert_eq!(now.counter_with("calls_total", &[("side", "right")]), Ok(78));

        drop(right);
        expire_idle();
        assert_eq!(engine.refresh().select("calls_total", &[]).count(), 0);
    });
}

/// An enum family needs its series in neighbouring slots, in the order of its variants.
#[test]
fn an_enum_family_over_series_in_another_order_is_refused() {
    run_isolated(|| {
        let registry = Registry::new();
        let calls = || registry.metric("calls_total", "Calls.");
        for side in ["right", "left"] {
            calls().label("side", side).counter().unwrap();
        }
        let error = calls().enum_family::<Counter, Side>().unwrap_err();
        assert!(matches!(error, tachometer::Error::Conflict { .. }), "{error}");
    });
}

/// A label with an arbitrary index.
#[derive(Clone, Copy)]
struct UncheckedIndex(usize);

impl LabelEnum for UncheckedIndex {
    const NAME: &'static str = "any";
    const VALUES: &'static [&'static str] = &["a", "b"];
    const ALL: &'static [Self] = &[UncheckedIndex(0), UncheckedIndex(1)];
    fn index(self) -> usize {
        self.0
    }
}

#[test]
fn an_index_out_of_range_records_in_no_series() {
    let registry = Registry::new();
    let metric = |name| registry.metric(name, "Help.");
    let counters = metric("calls_total").enum_family::<Counter, (Side, UncheckedIndex)>().unwrap();
    let gauges = metric("level").enum_family::<Gauge, (UncheckedIndex, Side)>().unwrap();
    let sizes = metric("sizes").precision(Precision::Three);
    let sizes = sizes.enum_family::<Histogram, (Side, UncheckedIndex)>().unwrap();
    let state = registry.state_set::<UncheckedIndex>("state", "Help.").unwrap();
    state.set(UncheckedIndex(1));
    for wrong in
        [2, 3, 1 << (usize::BITS - 24), 1 << (usize::BITS - 1), usize::MAX].map(UncheckedIndex)
    {
        for side in [Side::Left, Side::Right] {
            counters.at((side, wrong)).inc();
            counters.handle((side, wrong)).inc();
            gauges.at((wrong, side)).set(1.0);
            sizes.at((side, wrong)).record(50_000);
            record_in_every_way(&sizes.handle((side, wrong)));
        }
        state.set(wrong);
    }
    let now = manual_engine(&registry).refresh();
    assert_eq!((now.counter("calls_total"), now.gauge("level")), (Ok(0), Ok(0.0)));
    assert_eq!(now.histogram("sizes").unwrap().count(), 0);
    assert_eq!(now.gauge_with("state", &[("state", "b")]), Ok(1.0));
}

#[test]
fn a_slot_converts_only_into_a_handle_of_its_own_kind() {
    let registry = Registry::new();
    let slot = tachometer_engine::adapter::register_slot(
        registry.metric("calls_total", "Calls."),
        tachometer::Kind::Counter,
    )
    .unwrap();
    assert!(slot.clone().into_handle::<Histogram>().is_none());
    slot.into_handle::<Counter>().unwrap().inc();
    assert_eq!(manual_engine(&registry).refresh().counter("calls_total"), Ok(1));
}

/// Threads record while one of them registers the handle. This CPU may never produce some memory
/// orderings, so the kernel's loom model `binding` checks those.
#[test]
fn threads_that_race_for_the_first_update_lose_nothing() {
    run_isolated(|| {
        const THREADS: u64 = 4;
        let handles: Vec<_> = (0..300)
            .map(|at| {
                let name = |kind| &*format!("{kind}_{at}").leak();
                let precision = PRECISIONS[at % 3];
                let single = Histogram::new(name("single"), "Sizes.").precision(precision);
                let family = EnumFamily::<Histogram, Side>::new(name("family"), "Sizes.");
                (single, family.precision(precision))
            })
            .collect();
        let start = Barrier::new(THREADS as usize);
        std::thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    for (single, family) in &handles {
                        start.wait();
                        for value in VALUES {
                            single.record(value);
                            family.at(Side::Right).record(value);
                        }
                    }
                });
            }
        });
        let now = manual_engine(Registry::global()).refresh();
        for at in 0..handles.len() {
            for kind in ["single", "family"] {
                assert_values(&now, &format!("{kind}_{at}"), PRECISIONS[at % 3], THREADS);
            }
        }
    });
}

#[test]
fn a_label_value_is_hashed_before_the_lookup() {
    struct Label(Box<dyn Fn()>);

    impl std::hash::Hash for Label {
        fn hash<H: std::hash::Hasher>(&self, _: &mut H) {
            self.0();
        }
    }

    impl std::fmt::Display for Label {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("north")
        }
    }

    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let spent: FamilyOf<FloatCounter, tachometer::Displayed<Label>> =
            registry.metric("spent_total", "Spent.").keys(["shop"]).family_of().unwrap();
        // If this closure ran inside an update, the snapshot would wait for that update, time out
        // and be incomplete.
        let label = Label(Box::new(move || assert!(engine.refresh().is_complete())));
        spent.at(&label).add(1.0);
        spent.at(&label).add(1.0);
        assert_eq!(spent.at(&label).value(), 2.0);
    });
}
