//! Exceeding limits. Registration returns an error that names the limit and the remedy. Recording
//! cannot fail, so the update goes to an overflow series, where it is counted and never lost.
//!
//! Each thread records in its own *shard*, whose memory is its *arena*. Every series needs a
//! *slot*, which is its position in each shard.

use tachometer::limits::{MAX_HELP_BYTES, MAX_HISTOGRAMS, MAX_LABEL_VALUE_BYTES, MAX_LABELS};
use tachometer::{
    Counter, Engine, EnumFamily, Error, FamilyOf, Gauge, Histogram, LabelEnum, Precision, Registry,
    SummarySettings, UpDownCounter,
};
use test_support::process::{configure_small_arenas, run_isolated};
use test_support::{manual_engine, manual_engine_with_own_metrics, render_text, text_format};

tachometer::labels! {
    /// A label with fixed values.
    enum Color("color") { Red = "red", Blue = "blue" }
}

#[test]
fn too_many_labels_and_overlong_texts_are_rejected() {
    let registry = Registry::new();
    let labelled = |count: usize| {
        let metric = registry.metric("wide_total", "Wide.");
        (0..count).fold(metric, |metric, i| metric.label(format!("l{i}"), "v"))
    };
    labelled(MAX_LABELS).counter().expect("exactly at the limit");
    let error = labelled(MAX_LABELS + 1).counter().unwrap_err();
    let Error::TooMany { limit, .. } = error else { panic!("{error:?}") };
    assert_eq!(limit, MAX_LABELS);
    let text = error.to_string();
    assert!(text.contains("labels on one series (33): the limit is 32; each label"), "{text}");
    let scope = registry.scope((0..20).map(|i| (format!("s{i}"), "v"))).unwrap();
    let inner = scope.scope((0..13).map(|i| (format!("t{i}"), "v"))).unwrap_err();
    assert!(matches!(inner, Error::TooMany { limit: MAX_LABELS, .. }), "{inner}");

    let error = registry.counter("helped_total", &"x".repeat(MAX_HELP_BYTES + 1)).unwrap_err();
    let text = error.to_string();
    assert!(text.contains("bytes of help for \"helped_total\": the limit is 4096"), "{text}");

    let value = "v".repeat(MAX_LABEL_VALUE_BYTES + 1);
    let error = registry.metric("a_total", "A.").label("text", &*value).counter().unwrap_err();
    let text = error.to_string();
    assert!(text.contains("in the value of label \"text\" (4097): the limit is 4096"), "{text}");
    assert!(registry.scope([("text", &value)]).is_err());
    assert!(Engine::builder().registry(&registry).label("text", &*value).start().is_err());
    text_format::parse(&render_text(&manual_engine(&registry)));
}

#[test]
fn a_family_past_its_limit_counts_in_its_overflow_series() {
    let registry = Registry::new();
    let engine = manual_engine_with_own_metrics(&registry);
    let metric = |name: &str| registry.metric(name, "By peer.").limit(3);
    let counters: FamilyOf<Counter, [String; 1]> =
        metric("count_total").keys(["peer"]).family_of().unwrap();
    let up_down: FamilyOf<UpDownCounter, [String; 1]> =
        metric("balance").keys(["peer"]).family_of().unwrap();
    let gauges: FamilyOf<Gauge, [String; 1]> = metric("level").keys(["peer"]).family_of().unwrap();
    let histograms: FamilyOf<Histogram, [String; 1]> =
        metric("size").keys(["peer"]).family_of().unwrap();
    assert!(!render_text(&engine).contains("overflow=\"true\""), "no update has overflowed yet");
    for round in 0..4 {
        for peer in 0..10 {
            let peer = format!("p{peer}");
            counters.at([&peer]).add(2);
            up_down.at([&peer]).add(-1);
            gauges.at([&peer]).set(f64::from(round));
            histograms.at([&peer]).record(100);
        }
    }
    engine.refresh();
    let now = engine.refresh();
    let overflow = [("overflow", "true")];
    // In each of the 4 rounds, 7 of the 10 peers exceeded the limit of 3.
    assert_eq!(now.counter_with("count_total", &overflow).unwrap(), 2 * 7 * 4);
    assert_eq!(now.counter("count_total").unwrap(), 2 * 10 * 4);
    assert_eq!(now.up_down_counter_with("balance", &overflow).unwrap(), -7 * 4);
    assert_eq!(now.up_down_counter("balance").unwrap(), -10 * 4);
    assert_eq!(now.select("level", &[]).count(), 3, "gauges have no overflow series");
    assert_eq!(now.histogram_with("size", &overflow).unwrap().count(), 7 * 4);
    assert_eq!(now.histogram("size").unwrap().sum(), 100 * 10 * 4);
    // The counter is process-wide, so other tests may have added to it.
    assert!(now.counter("tachometer_overflow_series_records_total").unwrap() >= 4 * 7 * 4);
    let series = now.select("count_total", &[]).count();
    assert_eq!(series, 4, "three series and the overflow series");
    let handle = counters.handle(["another"]);
    handle.add(5);
    assert_eq!(engine.refresh().counter_with("count_total", &overflow).unwrap(), 2 * 7 * 4 + 5);
    text_format::parse(&render_text(&engine));
    let zero_limit: FamilyOf<Counter, [String; 1]> =
        registry.metric("none_total", "No room.").limit(0).keys(["peer"]).family_of().unwrap();
    zero_limit.at(["a"]).inc();
    assert_eq!(engine.refresh().counter_with("none_total", &overflow).unwrap(), 1);
}

#[test]
fn a_label_value_that_is_too_long_counts_in_the_overflow_series() {
    let registry = Registry::new();
    let engine = manual_engine_with_own_metrics(&registry);
    let family: FamilyOf<Counter, [String; 2]> =
        registry.metric("count_total", "By peer.").keys(["peer", "kind"]).family_of().unwrap();
    let text = "z".repeat(10_000);
    for _ in 0..5 {
        family.at([&text, "a"]).inc();
    }
    family.at(["a", &text]).inc();
    family.handle([&text, &text]).inc();
    family.at(["a", "b"]).inc();
    engine.refresh();
    let now = engine.refresh();
    assert_eq!(now.counter_with("count_total", &[("overflow", "true")]).unwrap(), 7);
    assert_eq!(now.counter("count_total").unwrap(), 8);
    assert!(now.counter("tachometer_overflow_series_records_total").unwrap() >= 6);
    let body = render_text(&engine);
    assert!(!body.contains("zzz"), "the long value must not be exported");
    text_format::parse(&body);
}

/// Uses more series than a small arena holds (2¹⁷ counters and 2¹³ histograms). One thread gets its
/// shard before most of the series are registered, and another thread gets its shard afterwards.
#[test]
#[cfg_attr(tachometer_portable, ignore = "fewer histograms fit")]
#[ignore = "slow"]
fn more_than_a_hundred_thousand_series_are_exact() {
    run_isolated(|| {
        const COUNTERS: usize = (1 << 17) + 1_000;
        const HISTOGRAMS: usize = (1 << 13) + 1_000;
        let registry = Registry::new();
        let metric =
            |name: &str, index: usize| registry.metric(name, "Many.").label("i", index.to_string());
        let first = metric("count_total", 0).counter().unwrap();
        first.inc();
        let mut counters = vec![first];
        counters.extend((1..COUNTERS).map(|index| metric("count_total", index).counter().unwrap()));
        let histograms: Vec<Histogram> =
            (0..HISTOGRAMS).map(|index| metric("values", index).histogram().unwrap()).collect();
        let record = || {
            counters.iter().for_each(Counter::inc);
            for histogram in histograms.iter() {
                histogram.record(5);
            }
        };
        record();
        std::thread::scope(|scope| drop(scope.spawn(record)));
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.counter("count_total").unwrap(), 2 * COUNTERS as u64 + 1);
        assert_eq!(now.histogram("values").unwrap().sum(), 2 * 5 * HISTOGRAMS as u128);
        assert_eq!(now.len(), COUNTERS + HISTOGRAMS);
    });
}

#[test]
#[ignore = "slow"]
fn running_out_of_slots_loses_no_updates() {
    run_isolated(|| {
        let slots = configure_small_arenas();
        let registry = Registry::new();
        let engine = manual_engine_with_own_metrics(&registry);
        let global_engine = manual_engine(Registry::global());
        let existing_counter = registry.counter("kept_total", "From before.").unwrap();
        let family: FamilyOf<Counter, [String; 1]> =
            registry.metric("by_peer_total", "By peer.").keys(["peer"]).family_of().unwrap();
        family.at(["early"]).inc();
        let filler = Registry::new();
        let error = (0..).find_map(|index: usize| {
            let metric = filler.metric("fill_total", "Fills.").label("index", index.to_string());
            metric.counter().map(drop).err()
        });
        let error = error.unwrap();
        let Error::TooMany { limit, .. } = &error else { panic!("{error:?}") };
        assert_eq!(*limit, slots);
        let text = error.to_string();
        assert!(text.contains("counters and gauges in the process: the limit is 131072"), "{text}");
        assert!(text.contains("let idle series expire"), "{text}");
        let error = (0..).find_map(|index: usize| {
            let metric = filler.metric("fill", "Fills.").precision(Precision::One);
            metric.label("index", index.to_string()).histogram().map(drop).err()
        });
        let Some(Error::TooMany { limit, .. }) = &error else { panic!("{error:?}") };
        assert!((1..=MAX_HISTOGRAMS).contains(limit), "{limit}");
        // Recording cannot fail, so updates go to existing series.
        existing_counter.add(5);
        family.at(["late"]).add(7);
        check_static_handles_without_slots(&global_engine);
        existing_counter.add(64);
        let now = engine.refresh();
        assert!(now.is_complete(), "the shard header must not be overwritten");
        assert_eq!(now.counter("kept_total").unwrap(), 5 + 64);
        assert_eq!(now.counter_with("by_peer_total", &[("overflow", "true")]).unwrap(), 7);
        assert_eq!(now.counter_with("by_peer_total", &[("peer", "early")]).unwrap(), 1);
        // A name that was rejected for lack of slots can be registered as any type once slots are
        // free.
        let refused = registry.counter("refused_total", "A first attempt.").unwrap_err();
        assert!(matches!(refused, Error::TooMany { .. }));
        drop(filler);
        let registered =
            registry.gauge("refused_total", "Another attempt.").expect("slots are free again");
        registered.set(3.0);
        let fresh = registry.counter("fresh_total", "In a slot that was used.").unwrap();
        let now = engine.refresh();
        assert_eq!(now.counter("fresh_total").unwrap(), 0, "from zero");
        assert_eq!(now.gauge("refused_total").unwrap(), 3.0);
        fresh.add(2);
        assert_eq!(engine.refresh().counter("fresh_total").unwrap(), 2);
        text_format::parse(&render_text(&engine));
    });
}

#[test]
fn a_summary_is_refused_without_a_slot_for_its_buckets() {
    run_isolated(|| {
        configure_small_arenas();
        let registry = Registry::new();
        let summary = |name| registry.summary(name, "Waits.", SummarySettings::new());
        let fill =
            |index: usize| registry.metric("fill", "Fills.").label("index", index.to_string());
        assert!(summary("early").is_ok());
        assert!((0..=MAX_HISTOGRAMS).any(|index| fill(index).histogram().is_err()));
        assert!(matches!(summary("late"), Err(Error::TooMany { .. })));
    });
}

/// Asserts that handles that register on first use are rejected while no slot is free, and that
/// their updates are still counted.
fn check_static_handles_without_slots(engine: &Engine) {
    let late: &'static Counter = Box::leak(Box::new(Counter::new("late_total", "No slot.")));
    let values: &'static Histogram = Box::leak(Box::new(Histogram::new("late", "No slot.")));
    let colors: EnumFamily<Counter, Color> = EnumFamily::new("late_colors_total", "No slot.");
    for bit in 0..64 {
        late.inc();
        values.record(1_u64 << bit);
        colors.at(Color::Blue).inc();
        colors.handle(Color::Blue).inc();
    }
    let now = engine.refresh();
    let rejected = Registry::global().rejected();
    let names: Vec<_> = rejected.iter().map(|refused| refused.name.as_str()).collect();
    assert_eq!(
        names,
        ["late_total", "late"],
        "handles that share a slot are listed under the first"
    );
    assert!(rejected.iter().all(|refused| matches!(refused.error, Error::TooMany { .. })));
    let counts: Vec<_> = now.rejected_records().iter().map(|(_, count)| *count).collect();
    // The updates of `colors` are counted together with those of `late_total`.
    assert_eq!(counts, [3 * 64, 64]);
}

/// A label whose index may be out of range, which `labels!` could not produce.
#[derive(Clone, Copy)]
struct OutOfRange(usize);

impl LabelEnum for OutOfRange {
    const NAME: &'static str = "at";
    const VALUES: &'static [&'static str] = &["0", "1"];
    const ALL: &'static [Self] = &[OutOfRange(0), OutOfRange(1)];
    fn index(self) -> usize {
        self.0
    }
}

#[test]
fn an_out_of_range_enum_index_records_in_no_series() {
    run_isolated(|| {
        let registry = Registry::new();
        let counts: EnumFamily<Counter, OutOfRange> =
            registry.metric("count_total", "By value.").enum_family().unwrap();
        let sizes: EnumFamily<Histogram, OutOfRange> =
            registry.metric("size", "By value.").enum_family().unwrap();
        let levels: EnumFamily<Gauge, OutOfRange> =
            registry.metric("level", "By value.").enum_family().unwrap();
        let neighbours: Vec<Counter> = (0..10)
            .map(|index| registry.metric("n_total", "N.").label("at", index.to_string()).counter())
            .collect::<Result<_, _>>()
            .unwrap();
        // Only 0 and 1 are in range.
        for index in [0, 1, 2, 3, 5, 1 << (usize::BITS - 24), usize::MAX / 8, usize::MAX] {
            counts.at(OutOfRange(index)).inc();
            counts.handle(OutOfRange(index)).inc();
            levels.at(OutOfRange(index)).set(1.0);
            sizes.at(OutOfRange(index)).record(5);
        }
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.counter("count_total").unwrap(), 4);
        assert_eq!(now.histogram("size").unwrap().count(), 2);
        assert_eq!(now.gauge("level").unwrap(), 2.0);
        assert_eq!(now.counter("n_total").unwrap(), 0, "of {}", neighbours.len());
    });
}
