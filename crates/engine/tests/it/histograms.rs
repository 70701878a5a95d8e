//! Buckets and quantiles match `hdrhistogram`, and sums (even beyond 64 bits), minimums and
//! maximums are exact. Merging equals recording both inputs, and exported buckets count the values
//! below each bound.

use hdrhistogram::Histogram as Hdr;
use proptest::prelude::*;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::{
    Buckets, CsvEncoder, Encoder, Error, GraphiteEncoder, HistogramSnapshot, InfluxEncoder,
    OpenMetricsEncoder, OtlpEncoder, Precision, ProtobufEncoder, Registry, Sampler, SeriesView,
    Snapshot, Stamp, StatsdEncoder, Temporality, TextEncoder, Unit, Value, group,
};
use test_support::random::Random;
use test_support::run_isolated;
use test_support::{manual_engine, render_text, text_format};

#[test]
fn a_zero_count_records_nothing() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let histogram = registry.histogram("values", "Values.").unwrap();
    histogram.record_n(5, 0);
    histogram.record_n(1_u64 << 40, 0);
    let now = engine.refresh();
    assert!(now.histogram("values").unwrap().is_empty());
    assert_eq!(now.select("values", &[]).next().unwrap().generation_extremes(), None);
    histogram.record(100);
    let values = engine.refresh().histogram("values").unwrap();
    assert_eq!((values.count(), values.sum()), (1, 100));
    assert_eq!((values.min(), values.max()), (Some(100), Some(100)));
}

/// Covers batches inside and outside a group, and batches of more than `BATCH_VALUES` values, which
/// are recorded in several chunks.
#[test]
fn recording_a_batch_equals_recording_its_values_one_by_one() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let mut random = Random::new(7);
    let random_values: Vec<u64> = (0..10_000).map(|_| random.next() >> random.below(64)).collect();
    for precision in [Precision::One, Precision::Two, Precision::Three] {
        let histogram = |name: &str| {
            let name = format!("{name}_{}", precision.figures());
            registry.metric(name, "Values.").precision(precision).histogram().unwrap()
        };
        let (singly, at_once, grouped) =
            (histogram("singly"), histogram("at_once"), histogram("grouped"));
        for values in [&random_values[..0], &random_values[..1], &[0, u64::MAX, 0], &random_values]
        {
            for &value in values.iter() {
                singly.record(value);
            }
            at_once.record_all(values);
            group().record_all(&grouped, values);
            let now = engine.refresh();
            let read = |name: &str| {
                let name = format!("{name}_{}", precision.figures());
                let values = now.histogram(&name).unwrap();
                let extremes = now.select(&name, &[]).next().unwrap().generation_extremes();
                (values.buckets().collect::<Vec<_>>(), values.sum(), values.min(), extremes)
            };
            assert_eq!(read("at_once"), read("singly"));
            assert_eq!(read("grouped"), read("singly"));
        }
    }
}

#[test]
fn a_batch_is_atomic() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let histogram = registry.histogram("values", "Values.").unwrap();
        let (values, done) = ([3, 70_000, 5, 9, 1 << 33], AtomicBool::new(false));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for _ in 0..200_000 {
                    histogram.record_all(&values);
                }
                done.store(true, Ordering::Release);
            });
            while !done.load(Ordering::Acquire) {
                let now = engine.refresh();
                let count = now.histogram("values").map_or(0, |values| values.count());
                assert!(count.is_multiple_of(5) || !now.is_complete(), "{count}");
            }
        });
        assert_eq!(engine.refresh().histogram("values").unwrap().count(), 1_000_000);
    });
}

#[test]
fn a_lap_ends_one_span_and_begins_the_next() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let span =
        |name: &str| registry.metric(name, "A span.").unit(Unit::Nanoseconds).histogram().unwrap();
    let (first, second) = (span("first_seconds"), span("second_seconds"));
    let start = Stamp::now();
    let timer = first.start();
    std::thread::sleep(Duration::from_millis(3));
    let timer = timer.lap(&second);
    std::thread::sleep(Duration::from_millis(5));
    timer.stop();
    let total_ns = u128::from(start.elapsed_ns());
    let now = engine.refresh();
    let read_span = |name| now.histogram(name).unwrap();
    let (first, second) = (read_span("first_seconds"), read_span("second_seconds"));
    assert_eq!((first.count(), second.count()), (1, 1));
    // A sleep lasts at least as long as requested, but the timer's clock has a calibration error.
    assert!(first.sum() > 2_900_000 && second.sum() > 4_900_000, "{first:?} {second:?}");
    assert!(first.sum() + second.sum() <= total_ns + 1_000, "{first:?} {second:?} {total_ns}");
}

#[test]
fn a_sum_beyond_64_bits_is_exact() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    for (name, precision) in
        [("rough", Precision::One), ("fair", Precision::Two), ("fine", Precision::Three)]
    {
        let histogram = registry.metric(name, "Values.").precision(precision).histogram().unwrap();
        let mut random = Random::new(precision.figures().into());
        let mut sum = 0u128;
        for _ in 0..5 {
            // These values overflow the journal, and their offsets in their buckets add up to more
            // than 2⁶⁴.
            for _ in 0..40_000 {
                let value = (1 << 60) + (random.next() >> 6);
                histogram.record(value);
                sum += u128::from(value);
            }
            for _ in 0..10 {
                let value = u64::MAX - random.below(1 << 30);
                histogram.record(value);
                sum += u128::from(value);
            }
            for n in [1 << 20, 1 << 31, 1 << 40] {
                let value = (1 << 60) + (random.next() >> 6);
                histogram.record_n(value, n);
                sum += u128::from(value) * u128::from(n);
            }
            histogram.record(0);
            assert_eq!(engine.refresh().histogram(name).unwrap().sum(), sum, "{name}");
        }
        assert!(sum > 1 << 70);
    }
}

/// A snapshot may reuse the memory of a dropped one, but never memory that is still referenced.
#[test]
fn retained_snapshots_never_change() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let value = |at: usize| registry.metric("values", "Values.").label("at", at.to_string());
    let histograms: Vec<_> = (0..4).map(|at| value(at).histogram().unwrap()).collect();
    let histograms_in = |now: &Snapshot| -> Vec<Arc<HistogramSnapshot>> {
        let series = now.select("values", &[]);
        let histogram = |view: SeriesView<'_>| match view.value {
            Value::Histogram(histogram) => histogram.clone(),
            other => panic!("{other:?}"),
        };
        series.map(histogram).collect()
    };
    let deep_copies = |histograms: &[Arc<HistogramSnapshot>]| -> Vec<HistogramSnapshot> {
        histograms.iter().map(|shared| HistogramSnapshot::clone(shared)).collect()
    };
    // `snapshots` retains whole snapshots, and `partial` retains only two histograms of a snapshot.
    // Each entry also has deep copies to compare with at the end.
    let (mut snapshots, mut partial) = (Vec::new(), Vec::new());
    let mut random = Random::new(5);
    for generation in 0..200 {
        for histogram in &histograms[..random.below(5) as usize] {
            for _ in 0..random.below(9) {
                histogram.record(random.magnitude(40));
            }
        }
        let now = engine.refresh();
        match generation % 5 {
            0 => snapshots.push((deep_copies(&histograms_in(&now)), now)),
            1 => partial
                .push((deep_copies(&histograms_in(&now)[..2]), histograms_in(&now)[..2].to_vec())),
            _ => {}
        }
    }
    for (expected_copies, now) in snapshots.iter() {
        assert_eq!(expected_copies, &deep_copies(&histograms_in(now)));
    }
    for (expected_copies, now) in partial.iter() {
        assert_eq!(expected_copies, &deep_copies(now));
    }
}

const PRECISIONS: [Precision; 3] = [Precision::One, Precision::Two, Precision::Three];

/// Records `values` in both a tachometer histogram and an `hdrhistogram` one.
fn record_in_both(precision: Precision, values: &[u64]) -> (HistogramSnapshot, Hdr<u64>) {
    let registry = Registry::new();
    let histogram = registry.metric("values", "Values.").precision(precision).histogram().unwrap();
    let mut hdr = Hdr::new_with_bounds(1, u64::MAX, precision.figures()).unwrap();
    for value in values {
        histogram.record(*value);
        hdr.record(*value).unwrap();
    }
    let snapshot = manual_engine(&registry).refresh().histogram("values").unwrap();
    (HistogramSnapshot::clone(&snapshot), hdr)
}

/// Returns the lowest value and the count of each non-empty bucket of `hdr`.
fn counts(hdr: &Hdr<u64>) -> Vec<(u64, u64)> {
    let recorded = hdr.iter_recorded();
    recorded.map(|v| (hdr.lowest_equivalent(v.value_iterated_to()), v.count_at_value())).collect()
}

/// Returns the largest value of the bucket that contains `value`. `hdrhistogram` is off by one for
/// the last bucket, which this function corrects.
fn bucket_upper_bound(hdr: &Hdr<u64>, value: u64) -> u64 {
    let highest = hdr.highest_equivalent(value);
    if highest == u64::MAX - 1 { u64::MAX } else { highest }
}

/// Generates typical values and edge cases: small values, every magnitude, powers of two and their
/// neighbours, zero and the maximum.
fn value() -> impl Strategy<Value = u64> {
    let power = (0..64u32, -1i64..=1).prop_map(|(bit, by)| (1u64 << bit).wrapping_add_signed(by));
    let magnitude = (any::<u64>(), 0..64u32).prop_map(|(value, shift)| value >> shift);
    prop_oneof![4 => magnitude, 2 => power, 1 => Just(0), 1 => Just(u64::MAX), 2 => 0..5_000u64]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn buckets_and_quantiles_are_those_of_hdrhistogram(
        values in prop::collection::vec(value(), 1..300),
        extra_quantiles in prop::collection::vec(0.0..=1.0f64, 8),
        precision_index in 0..3usize,
    ) {
        let (snapshot, hdr) = record_in_both(PRECISIONS[precision_index], &values);
        let buckets: Vec<_> = snapshot.buckets().map(|(low, _, count)| (low, count)).collect();
        prop_assert_eq!(buckets, counts(&hdr));
        for (low, high, _) in snapshot.buckets() {
            prop_assert_eq!(high, bucket_upper_bound(&hdr, low));
        }
        let (min, max) = (*values.iter().min().unwrap(), *values.iter().max().unwrap());
        prop_assert_eq!((snapshot.min(), snapshot.max()), (Some(min), Some(max)));
        prop_assert_eq!(snapshot.count(), values.len() as u64);
        let (count, sum) = (values.len() as f64, values.iter().map(|v| u128::from(*v)).sum::<u128>());
        // With at most 300 values, the sum can be inexact only if the precision is one figure and
        // many of the values are huge.
        if precision_index > 0 || values.iter().filter(|value| **value >= 1 << 60).count() < 16 {
            prop_assert_eq!(snapshot.sum(), sum);
            prop_assert_eq!(snapshot.mean(), Some(sum as f64 / count));
        }
        let fixed_quantiles = [0.001, 0.01, 0.25, 0.5, 0.75, 0.9, 0.99, 0.999, 1.0];
        for q in fixed_quantiles.into_iter().chain(extra_quantiles) {
            // tachometer clamps quantiles to the exact extremes. At quantile zero, which is not
            // tested, `hdrhistogram` returns the first bucket's lower bound and tachometer its
            // upper bound.
            let expected = bucket_upper_bound(&hdr, hdr.value_at_quantile(q)).clamp(min, max);
            prop_assert_eq!(snapshot.quantile(q), Some(expected), "quantile {}", q);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn conversion_to_and_from_hdrhistogram_keeps_every_count(
        values in prop::collection::vec(value(), 0..200),
        precision_index in 0..3usize,
    ) {
        let (snapshot, hdr) = record_in_both(PRECISIONS[precision_index], &values);
        prop_assert_eq!(counts(&snapshot.to_hdr()), counts(&hdr));
        let round_tripped = HistogramSnapshot::from_hdr(&hdr, Unit::Bytes).unwrap();
        prop_assert_eq!(
            Vec::from_iter(round_tripped.buckets()),
            Vec::from_iter(snapshot.buckets())
        );
        prop_assert_eq!(
            (round_tripped.count(), round_tripped.unit()),
            (snapshot.count(), Unit::Bytes)
        );
        prop_assert_eq!(round_tripped.precision(), snapshot.precision());
        // Without an exact sum, each bucket contributes its midpoint.
        let middles = snapshot
            .buckets()
            .map(|(low, _, n)| u128::from(hdr.median_equivalent(low)) * u128::from(n));
        prop_assert_eq!(round_tripped.sum(), middles.sum::<u128>());
        let bounds =
            snapshot.buckets().map(|b| b.0).min().zip(snapshot.buckets().map(|b| b.1).max());
        prop_assert_eq!(round_tripped.min().zip(round_tripped.max()), bounds);
    }

    #[test]
    #[ignore = "slow"]
    fn merging_equals_recording_both_inputs(
        left in prop::collection::vec(value(), 0..100),
        right in prop::collection::vec(value(), 0..100),
        precision_index in 1..3usize,
    ) {
        let precision = PRECISIONS[precision_index];
        let (mut merged, _) = record_in_both(precision, &left);
        let (other, _) = record_in_both(precision, &right);
        merged.merge(&other).unwrap();
        let (whole, hdr) = record_in_both(precision, &[left.clone(), right.clone()].concat());
        prop_assert_eq!(&merged, &whole);
        prop_assert_eq!(counts(&merged.to_hdr()), counts(&hdr));
        let mut backwards = other.clone();
        backwards.merge(&record_in_both(precision, &left).0).unwrap();
        prop_assert_eq!(&backwards, &merged);
        // Subtracting the left input leaves the right one.
        let since = merged.since(&record_in_both(precision, &left).0).unwrap();
        prop_assert_eq!(since.buckets().collect::<Vec<_>>(), other.buckets().collect::<Vec<_>>());
        prop_assert_eq!((since.count(), since.sum()), (other.count(), other.sum()));
    }
}

/// Sets of exported bucket bounds: a wide range, bounds around and above `u64::MAX`, a single
/// bound, and no bounds.
const BOUNDS: [&[f64]; 4] = [
    &[0.0, 1.0, 2.0, 3.0, 127.0, 128.0, 255.0, 256.0, 257.0, 1e3, 1e6, 1e9, 1e12, 1e15, 1e18, 1e19],
    &[1e19, 1.9e19, 1e30, f64::MAX],
    &[5.0],
    &[],
];

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn exported_buckets_count_the_values_below_each_bound(
        rounds in prop::collection::vec(prop::collection::vec(value(), 0..60), 1..4),
        precision_index in 0..3usize,
        bounds in 0..BOUNDS.len(),
    ) {
        let (precision, bounds) = (PRECISIONS[precision_index], BOUNDS[bounds]);
        let registry = Registry::new();
        let metric = registry.metric("values", "Values.").precision(precision);
        let histogram = metric.buckets(Buckets::Fixed(bounds)).histogram().unwrap();
        let engine = manual_engine(&registry);
        let mut all_values = Vec::new();
        for values in rounds {
            for value in values.iter() { histogram.record(*value); }
            all_values.extend(values);
            let samples = text_format::parse(&render_text(&engine));
            for bound in bounds {
                let below =
                    all_values.iter().filter(|value| **value <= *bound as u64).count().to_string();
                let le = bound.to_string();
                let exported = text_format::value(&samples, "values_bucket", &[("le", &le)]);
                prop_assert_eq!(exported, Some(&*below), "le {}", le);
            }
            let count = all_values.len().to_string();
            prop_assert_eq!(text_format::value(&samples, "values_count", &[]), Some(&*count));
        }
    }
}

#[test]
fn histograms_of_different_precision_do_not_mix() {
    let (mut two, _) = record_in_both(Precision::Two, &[1, 2, 3]);
    let (three, _) = record_in_both(Precision::Three, &[1, 2, 3]);
    let before = two.clone();
    let error = two.merge(&three).unwrap_err();
    assert_eq!(error, Error::ShapeMismatch { left: 2, right: 3 });
    assert!(error.to_string().contains("2 and 3 significant figures"), "{error}");
    assert_eq!(two, before);
    assert!(two.since(&three).is_err());
    let four_figures = Hdr::<u64>::new_with_bounds(1, u64::MAX, 4).unwrap();
    let error = HistogramSnapshot::from_hdr(&four_figures, Unit::None).unwrap_err();
    assert!(error.to_string().contains("4 significant figures"), "{error}");
}

#[test]
fn quantile_clamps_its_rank_and_is_none_for_nan_or_an_empty_histogram() {
    let (empty, _) = record_in_both(Precision::Two, &[]);
    assert_eq!(
        (empty.quantile(0.5), empty.min(), empty.max(), empty.mean()),
        (None, None, None, None)
    );
    let (one, _) = record_in_both(Precision::Two, &[70]);
    assert_eq!(one.quantile(f64::NAN), None);
    assert_eq!([-1.0, 0.0, 0.5, 1.0, 7.0].map(|q| one.quantile(q)), [Some(70); 5]);
    assert_eq!(one.quantile_duration(0.5), Some(Duration::from_nanos(70)));
}

/// An absurd weight (the count given to `record_n`) is the application's bug, but it must not crash
/// the engine or an encoder.
#[test]
fn overflowing_weights_do_not_panic() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let mut encoders: Vec<Box<dyn Encoder>> = vec![
        Box::new(TextEncoder::new()),
        Box::new(OpenMetricsEncoder::new()),
        Box::new(ProtobufEncoder::new()),
        Box::new(OtlpEncoder::protobuf()),
        Box::new(OtlpEncoder::json().temporality(Temporality::Delta)),
        Box::new(InfluxEncoder::new()),
        Box::new(GraphiteEncoder::new()),
        Box::new(StatsdEncoder::new()),
        Box::new(CsvEncoder::new()),
    ];
    let metric = |name: &str, peer: &str| registry.metric(name, "Odd.").label("peer", peer);
    let mut previous = engine.refresh();
    for weight in [1, u64::MAX - 1, 7, u64::MAX / 2, u64::MAX] {
        for peer in ["a", "b"] {
            let values = metric("values", peer).histogram().unwrap();
            for value in [0, 1, 2, 1_000, 1 << 40, u64::MAX] {
                values.record_n(value, weight);
            }
            metric("count_total", peer).counter().unwrap().add(weight);
            metric("balance", peer).up_down_counter().unwrap().add(i64::MAX);
        }
        let now = engine.refresh();
        let values = now.histogram("values").unwrap();
        assert!(values.count() > 0 && values.quantile(0.5).is_some());
        assert_eq!((values.min(), values.max()), (Some(0), Some(u64::MAX)));
        now.counter("count_total").unwrap();
        now.up_down_counter("balance").unwrap();
        now.since(&previous).counter("count_total").unwrap();
        now.since(&previous).histogram("values").unwrap();
        for encoder in &mut encoders {
            assert!(!encoder.to_vec(&now).is_empty());
        }
        let text = TextEncoder::new().to_vec(&now);
        text_format::parse(std::str::from_utf8(&text).unwrap());
        previous = now;
    }
}

fn sampler(n: u32) -> Sampler {
    Sampler::one_in(NonZeroU32::new(n).unwrap())
}

#[test]
fn a_sampler_selects_one_in_n_events_with_weight_n() {
    const EVENTS: usize = 1 << 20;
    let mut one_in_eight = sampler(8);
    let draws = (0..EVENTS).filter_map(|_| one_in_eight.draw()).inspect(|w| assert_eq!(w.get(), 8));
    // The gaps between samples have a mean of 8 and a standard deviation of 4.3, so the count is
    // 131,072 with a standard deviation of 200.
    let draws = draws.count();
    assert!(draws.abs_diff(EVENTS / 8) < 2_000, "{draws}");
    let mut every_event = sampler(1);
    assert!((0..100).all(|_| every_event.draw().is_some()));
    let mut rarest = sampler(u32::MAX);
    let weight = (0..).find_map(|_| rarest.draw()).unwrap();
    assert_eq!(weight.get(), tachometer::limits::MAX_SAMPLE_EVERY);
}

#[test]
fn a_short_lived_sampler_is_unbiased() {
    // 60,000 samplers see three events each. They should select an eighth of the events, which is
    // 22,500 with a standard deviation of about 150.
    let draws: usize = (0..60_000)
        .map(|_| {
            let mut sampler = sampler(8);
            (0..3).filter(|_| sampler.draw().is_some()).count()
        })
        .sum();
    assert!(draws.abs_diff(22_500) < 1_500, "{draws}");
}
