//! Checks histograms of arbitrary values against the `hdrhistogram` crate: buckets, quantiles, the
//! exact sum and extremes, merging, subtraction, conversion, and the text format's cumulative
//! counts.

use crate::naive::{NaiveHistogram, bucket_range, empty_hdr, precision};
use crate::operations::Amount;
use arbitrary::Arbitrary;
use std::time::Duration;
use tachometer::{
    Buckets, Engine, Error, Histogram, HistogramSnapshot, ManualClock, Registry, Snapshot,
    TextEncoder, Unit,
};
use test_support::text_format;

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    /// Selects the precision, in significant figures.
    figures: u8,
    /// An index into `BOUNDS`.
    bounds: u8,
    /// Whether the values are nanoseconds, which are exported as seconds.
    is_nanoseconds: bool,
    /// Values recorded before the first of two snapshots.
    first: Vec<Entry>,
    /// Values recorded between the two snapshots.
    second: Vec<Entry>,
    /// The quantiles to check, as fractions of `u16::MAX`.
    quantiles: Vec<u16>,
}

/// A value, recorded up to 2⁴⁰ times.
#[derive(Arbitrary, Debug)]
struct Entry {
    amount: Amount,
    /// How often `amount.times` is doubled, modulo 33.
    doublings: u8,
}

impl Entry {
    fn times(&self) -> u64 {
        u64::from(self.amount.times) << (self.doublings % 33)
    }
}

/// Export bounds, selected by `Plan::bounds`. Values are integers, but bounds need not be.
const BOUNDS: [Buckets; 6] = [
    Buckets::Auto,
    Buckets::Fixed(&[]),
    Buckets::Fixed(&[0.0, 0.5, 1.0, 1.5, 2.5, 3.0, 31.5, 32.0, 33.0, 2047.0, 2048.0, 2049.5]),
    Buckets::Fixed(&[1e-12, 1e-9, 1.5e-9, 1e-6, 1e-3, 1.0, 18446744073.0, 1e18, 1e300]),
    Buckets::Fixed(&[255.0, 256.0, 257.0, 65535.0, 4294967296.0, 9.3e18, 1.85e19]),
    Buckets::Fixed(&[5e-324, 1e5, 1e15, 9007199254740993.0]),
];

/// Runs one input; panics if the engine and the oracle disagree.
pub fn run(plan: &Plan) {
    // Only one input in eight uses three significant figures. That precision needs so many buckets
    // that an input takes ten times as long.
    let figures = [1, 2, 1, 2, 1, 2, 1, 3][usize::from(plan.figures) % 8];
    let (unit, name) =
        if plan.is_nanoseconds { (Unit::Nanoseconds, "all_seconds") } else { (Unit::None, "all") };
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder()
        .registry(&registry)
        .manual(&clock)
        .start()
        .expect("the registry has no engine");
    let register = |name: &str, unit| {
        let metric = registry.metric(name, "Values.").precision(precision(figures)).unit(unit);
        let bounds = BOUNDS[usize::from(plan.bounds) % BOUNDS.len()];
        metric.buckets(bounds).histogram().expect("valid")
    };
    // `all` receives every value. Each of `parts` receives only the values of one interval.
    let all = register(name, unit);
    let parts = [register("first", Unit::None), register("second", Unit::None)];
    let expected_first = record(&plan.first, [&all, &parts[0]], figures);
    let early = engine.refresh();
    let expected_second = record(&plan.second, [&all, &parts[1]], figures);
    let late = engine.refresh();

    let mut total = expected_first.clone();
    total.add(&expected_second);
    expected_first.check(&find(&early, name));
    check_total(&total, [&expected_first, &expected_second], &find(&late, name));
    check_parts(&late, name, [&expected_first, &expected_second]);
    check_since(&early, &late, name, &expected_second);
    check_conversions(&find(&late, name), plan, figures);
    check_text_format(&late, name, &total, plan.is_nanoseconds);
}

fn find(snapshot: &Snapshot, name: &str) -> HistogramSnapshot {
    (*snapshot.histogram(name).expect("registered")).clone()
}

/// Records `entries` in both `histograms`, and returns a reference histogram of the same values.
fn record(entries: &[Entry], histograms: [&Histogram; 2], figures: u8) -> NaiveHistogram {
    let mut expected = NaiveHistogram::new(figures);
    for entry in entries {
        expected.record(entry.amount.value, entry.times());
        for histogram in histograms {
            histogram.record_n(entry.amount.value, entry.times());
        }
    }
    expected
}

/// Checks the total of two snapshot intervals. The engine's sum can become inexact if one interval
/// has many huge values (see [`NaiveHistogram::is_sum_exact`]). That limit applies to each interval
/// separately, so the total sum must be exact if the sum of each interval is exact.
fn check_total(
    total: &NaiveHistogram,
    intervals: [&NaiveHistogram; 2],
    actual: &HistogramSnapshot,
) {
    total.check(actual);
    if intervals.iter().all(|interval| interval.is_sum_exact()) {
        assert_eq!(actual.sum(), total.sum(), "sum over two snapshots");
    }
}

/// Merging two histograms must equal recording all their values in one.
fn check_parts(snapshot: &Snapshot, name: &str, expected_parts: [&NaiveHistogram; 2]) {
    let [first, second] = ["first", "second"].map(|name| find(snapshot, name));
    expected_parts[0].check(&first);
    expected_parts[1].check(&second);
    let mut merged = first;
    merged.merge(&second).expect("the same precision");
    let all = find(snapshot, name);
    assert!(merged.buckets().eq(all.buckets()), "merged buckets");
    assert_eq!((merged.min(), merged.max()), (all.min(), all.max()), "merged extremes");
    if expected_parts.iter().all(|part| part.is_sum_exact()) {
        assert_eq!(merged.sum(), all.sum(), "merged sums");
    }
}

/// Subtracting the earlier snapshot must leave the values recorded after it.
fn check_since(early: &Snapshot, late: &Snapshot, name: &str, expected: &NaiveHistogram) {
    let total = find(late, name);
    let difference = total.since(&find(early, name)).expect("the same precision");
    let second = find(late, "second");
    assert!(difference.buckets().eq(second.buckets()), "the difference's buckets");
    assert_eq!(difference.count(), expected.count);
    if expected.is_sum_exact() {
        assert_eq!(difference.sum(), expected.sum(), "the difference's sum");
    }
    // The extremes of a difference are only accurate to a bucket.
    let extremes = |histogram: &HistogramSnapshot| histogram.min().zip(histogram.max());
    match (extremes(&difference), extremes(&second)) {
        (None, None) => {}
        (Some((min, max)), Some((exact_min, exact_max))) => {
            let figures = difference.precision().figures();
            let (low, high) =
                (bucket_range(figures, exact_min).0, bucket_range(figures, exact_max).1);
            assert!((low..=exact_min).contains(&min), "the difference's minimum");
            assert!((exact_max..=high).contains(&max), "the difference's maximum");
        }
        extremes => panic!("{extremes:?}"),
    }
    let delta = late.since(early).histogram(name).expect("in both");
    assert!(delta.buckets().eq(difference.buckets()), "the delta's buckets");
    assert_eq!(delta.sum(), difference.sum(), "the delta's sum");
    assert!(
        total.since(&total).expect("the same precision").is_empty(),
        "the difference with itself is empty"
    );
}

/// Checks the conversions to and from the `hdrhistogram` crate, and the quantiles.
fn check_conversions(actual: &HistogramSnapshot, plan: &Plan, figures: u8) {
    let mut reference = empty_hdr(figures);
    for entry in plan.first.iter().chain(&plan.second) {
        reference.record_n(entry.amount.value, entry.times()).expect("in range");
    }
    let counts = |hdr: &hdrhistogram::Histogram<u64>| -> Vec<(u64, u64)> {
        let recorded = hdr.iter_recorded();
        recorded
            .map(|v| (hdr.lowest_equivalent(v.value_iterated_to()), v.count_at_value()))
            .collect()
    };
    assert_eq!(counts(&actual.to_hdr()), counts(&reference), "to_hdr");
    for hdr in [&reference, &actual.to_hdr()] {
        let converted =
            HistogramSnapshot::from_hdr(hdr, actual.unit()).expect("a supported precision");
        assert!(converted.buckets().eq(actual.buckets()), "from_hdr");
        assert_eq!(converted.count(), actual.count());
        assert_eq!(converted.is_empty(), actual.is_empty());
        let midpoints = counts(hdr)
            .into_iter()
            .map(|(low, count)| u128::from(hdr.median_equivalent(low)) * u128::from(count));
        assert_eq!(
            converted.sum(),
            midpoints.sum::<u128>(),
            "each value counts as its bucket's midpoint"
        );
    }
    let other = HistogramSnapshot::empty(precision(figures % 3 + 1), actual.unit());
    let refused = actual.clone().merge(&other);
    assert!(matches!(refused, Err(Error::ShapeMismatch { .. })), "another precision");
    check_quantiles(actual, &reference, &plan.quantiles);
}

/// A quantile is the upper end of the bucket that `hdrhistogram` returns, clamped to the exact
/// extremes.
fn check_quantiles(
    actual: &HistogramSnapshot,
    hdr: &hdrhistogram::Histogram<u64>,
    quantiles: &[u16],
) {
    assert_eq!(actual.quantile(f64::NAN), None);
    let fractions = quantiles.iter().map(|&q| f64::from(q) / f64::from(u16::MAX));
    for q in fractions.chain([-1.0, 0.0, 0.5, 0.99, 0.999, 1.0, 2.0]) {
        let expected = actual.min().zip(actual.max()).map(|(min, max)| {
            let low = hdr.lowest_equivalent(hdr.value_at_quantile(q.max(0.0)));
            let end = if q <= 0.0 { low } else { bucket_range(hdr.sigfig(), low).1 };
            end.clamp(min, max)
        });
        assert_eq!(actual.quantile(q), expected, "quantile {q}");
        assert_eq!(actual.quantile_duration(q), expected.map(Duration::from_nanos));
    }
}

/// Each exported bucket counts all HDR buckets up to the one that contains its bound.
fn check_text_format(
    snapshot: &Snapshot,
    name: &str,
    total: &NaiveHistogram,
    is_nanoseconds: bool,
) {
    let mut text = Vec::new();
    TextEncoder::new().encode(snapshot, &mut text);
    let families = text_format::read(&text).expect("valid text");
    let family = families.iter().find(|family| family.name == name).expect("an exported family");
    let histogram = text_format::histograms(family).expect("a histogram").remove(0);
    let divisor = if is_nanoseconds { 1_000_000_000 } else { 1 };
    let actual = find(snapshot, name);
    assert_eq!(histogram.count, total.count);
    assert_eq!(
        text_format::parse_scaled(&histogram.sum, divisor),
        i128::try_from(actual.sum()).ok(),
        "sum"
    );
    for (bound, count) in histogram.buckets {
        assert_eq!(count, expected_count_up_to(total, bound, divisor), "up to {bound}");
    }
}

/// Returns the number of values up to the end of the bucket that contains `bound`.
///
/// `bound` is in the exported unit, and `divisor` is the number of recorded units in one exported
/// unit: for example 10⁹ for nanoseconds that are exported as seconds. The bound is first rounded
/// down to a whole number of recorded units.
pub fn expected_count_up_to(total: &NaiveHistogram, bound: f64, divisor: u64) -> u64 {
    if bound == f64::INFINITY {
        return total.count;
    }
    // Convert the bound to recorded units by moving the decimal point in its text, which avoids
    // rounding errors. Drop the digits after the new point.
    let printed = format!("{bound}");
    let (whole, fraction) = printed.split_once('.').unwrap_or((&printed, ""));
    let places = divisor.ilog10() as usize;
    let digits = format!("{whole}{:0<places$}", &fraction[..fraction.len().min(places)]);
    total.count_up_to(digits.parse().unwrap_or(u64::MAX))
}
