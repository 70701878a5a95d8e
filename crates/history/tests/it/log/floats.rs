//! Checks float counters and float histograms against a model that keeps every value. The test
//! covers resets, restarts and all tiers.
//!
//! A float histogram has *explicit* buckets, whose bounds the application chooses. Values that are
//! neither negative nor NaN are also counted in fine-grained HDR buckets, called the *detail*.

use crate::log::fixture::{START, TempDir, seconds};
use std::collections::BTreeMap;
use tachometer::query::{Answer, MatchOp, Matcher, Query, Settings, Source as _, is_stale};
use tachometer::{Buckets, FloatCounter, FloatHistogram, History, ManualClock, Registry};
use tachometer_engine::naming::canonical_bound;
use test_support::manual_engine_with_clock;
use test_support::random::Random;

/// The bucket bounds of the histogram. The seed selects one list.
const BOUNDS: [&[f64]; 3] = [&[0.01, 0.25, 0.5, 2.0], &[-2.0, -0.5, 0.0, 1.0], &[]];
/// The configurations of tiers, as steps and spans in seconds. The configuration with a single tier
/// makes the one-second rows use the dense (smallest) encoding.
const TIERS: [&[(u64, u64)]; 3] =
    [&[(1, 2_000), (5, 4_000)], &[(1, 2_000)], &[(1, 60), (2, 4_000)]];

/// The state of the series in one snapshot.
#[derive(Clone, Debug, Default)]
struct Row {
    /// All values of the histogram since it started.
    values: Vec<f64>,
    /// The number of `values` that were recorded since the previous snapshot.
    added: usize,
    /// The histogram's sum.
    sum: f64,
    /// The counter's value, which is the sum of the absolute `values`, excluding NaN.
    counter: f64,
}

/// The rows by second. There is no row for a second in which the series do not exist.
type Model = BTreeMap<u64, Row>;

/// Returns a positive value, which is sometimes exactly a bucket bound. If `is_unusual` is set, a
/// third of the values are negative or NaN instead.
fn random_value(random: &mut Random, is_unusual: bool) -> f64 {
    match random.below(if is_unusual { 150 } else { 100 }) {
        0..10 => [0.25, 0.5, 1.0][random.below(3) as usize],
        10..100 => 1e-3 * 1.01_f64.powi(random.below(900) as i32),
        100 => f64::NAN,
        _ => random.below(3_000) as f64 / -997.0 - 0.001,
    }
}

/// Runs a process that writes to `dir` for 520 seconds from second `first`. Returns its history.
fn run(seed: u64, first: u64, dir: &TempDir, model: &mut Model) -> History {
    let mut random = Random::new(seed * 1_000 + first + 1);
    let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START + first)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = builder(seed, dir).start(&engine).unwrap();
    let bounds = BOUNDS[seed as usize % 3];
    let sizes = registry
        .metric("size", "Sizes.")
        .buckets(Buckets::computed(bounds))
        .keys(["a"])
        .family_of::<FloatHistogram, Vec<String>>()
        .unwrap();
    let work = registry
        .metric("work_total", "Work.")
        .keys(["a"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    let (mut row, mut is_unusual) = (None::<Row>, false);
    for second in first + 1..=first + 520 {
        is_unusual ^= random.below(if is_unusual { 5 } else { 80 }) == 0;
        let is_removed = random.below(150) == 0 && row.is_some();
        if is_removed {
            assert!(sizes.remove(&["x"]) && work.remove(&["x"]));
        }
        if let Some(row) = &mut row {
            row.added = 0;
        }
        // A window's first row is only a baseline, so record nothing in the first rows of a run.
        for _ in 0..random.below(4) * u64::from(second > first + 2 && !is_removed) {
            let (value, row) = (random_value(&mut random, is_unusual), row.get_or_insert_default());
            let amount = if value.is_nan() { 0.0 } else { value.abs() };
            sizes.at(&["x"]).record(value);
            work.at(&["x"]).add(amount);
            row.values.push(value);
            row.added += 1;
        }
        clock.advance(seconds(1));
        let snapshot = engine.refresh();
        if let Some(row) = &mut row {
            // Copy the totals from the snapshot, because their rounding depends on the order in
            // which the engine adds the values.
            row.sum = snapshot.histogram("size").unwrap().sum_exported();
            row.counter = snapshot.float_counter("work_total").unwrap();
            model.insert(second, row.clone());
        }
        // A removed series appears in one last snapshot.
        row.take_if(|_| is_removed);
    }
    history
}

fn builder(seed: u64, dir: &TempDir) -> tachometer::history::HistoryBuilder {
    let tiers = TIERS[seed as usize / 3 % 3].iter();
    let builder = History::builder().directory(dir.log());
    tiers.fold(builder, |builder, (step, span)| builder.tier(seconds(*step), seconds(*span)))
}

fn count_up_to(values: &[f64], bound: f64) -> u64 {
    values.iter().filter(|value| **value <= bound || bound == f64::INFINITY).count() as u64
}

/// The values that were recorded after `from` up to `to`, in ascending order.
fn recorded(model: &Model, from: u64, to: u64) -> Vec<f64> {
    let rows = model.range(from + 1..to + 1).map(|(_, row)| row);
    let added = rows.flat_map(|row| &row.values[row.values.len() - row.added..]);
    let mut values: Vec<f64> = added.copied().collect();
    values.sort_by(f64::total_cmp);
    values
}

/// Returns `true` if no row from `from` to `to` has a sum of NaN. After a NaN, the sum of a window
/// cannot be computed, because it is the difference of two cumulative sums.
fn has_sums(model: &Model, from: u64, to: u64) -> bool {
    model.range(from..to + 1).all(|(_, row)| !row.sum.is_nan())
}

fn assert_near(actual: f64, expected: f64, context: &str) {
    let is_near = (actual - expected).abs() <= 1e-9 * expected.abs().max(1.0);
    assert!(is_near || actual.is_nan() && expected.is_nan(), "{context}: {actual}, not {expected}");
}

/// Asserts that every stored sample equals the value in its snapshot.
fn check_samples(history: &History, model: &Model, bounds: &[f64], from: u64) {
    let check = |name: &str, le: Option<f64>, expected: &dyn Fn(&Row) -> f64| {
        let le = le.map(canonical_bound).unwrap_or_default();
        let matchers = [("__name__", name), ("le", &le)];
        let matchers =
            matchers.map(|(key, value)| Matcher::new(key, MatchOp::Equal, value).unwrap());
        let (from, to) = ((START + from) as i64 * 1_000, i64::MAX / 2);
        let (selected, mut samples) = (history.select(&matchers, from, to).unwrap(), Vec::new());
        assert_eq!(selected.len(), 1, "{name} {le}");
        selected[0].floats(from, to, &mut samples);
        samples.retain(|(_, value)| !is_stale(*value));
        assert!(samples.len() > 20, "{name} {le}");
        for (time, value) in samples {
            // A coarser row also has the last value of a series that ended during its step.
            let second = time as u64 / 1_000 - START;
            let (_, row) = model.range(second - 1..=second).next_back().unwrap();
            let expected = expected(row);
            assert_eq!(value.to_bits(), expected.to_bits(), "{name} {le} at {time}: {value}");
        }
    };
    check("work_total", None, &|row| row.counter);
    check("size_sum", None, &|row| row.sum);
    check("size_count", None, &|row| row.values.len() as f64);
    for &bound in bounds.iter().chain([&f64::INFINITY]) {
        check("size_bucket", Some(bound), &|row| count_up_to(&row.values, bound) as f64);
    }
}

/// Compares a window with the model. Returns `true` if the window has values, and all of them are
/// in HDR buckets.
fn check_window(history: &History, model: &Model, bounds: &[f64], from: u64, to: u64) -> bool {
    let window = |name| history.between(name, &[], seconds(START + from), seconds(START + to));
    let (Ok(sizes), Ok(work)) = (window("size"), window("work_total")) else {
        // The window's end may be moved back to a row of the coarse tier, so ignore the last two
        // seconds.
        assert!(recorded(model, from, to.saturating_sub(2).max(from)).is_empty());
        return false;
    };
    let (from, to) = (sizes.bounds().0.as_secs() - START, sizes.bounds().1.as_secs() - START);
    let (values, context) = (recorded(model, from, to), format!("from {from} to {to}"));
    let increase: f64 =
        values.iter().filter(|value| !value.is_nan()).map(|value| value.abs()).sum();
    assert_near(work.float_increase().unwrap(), increase, &context);
    let length = work.bounds().1 - work.bounds().0;
    assert_near(work.rate().unwrap() * length.as_secs_f64(), increase, &context);
    assert_eq!(work.increase().unwrap(), work.float_increase().unwrap() as u64);

    let histogram = sizes.histogram().unwrap();
    let explicit = histogram.explicit().unwrap();
    let cumulative: Vec<u64> = bounds.iter().map(|bound| count_up_to(&values, *bound)).collect();
    assert_eq!((explicit.bounds(), explicit.cumulative()), (bounds, &*cumulative), "{context}");
    assert_eq!(sizes.count().unwrap(), values.len() as u64, "{context}");
    if has_sums(model, from, to) {
        assert_near(explicit.sum(), values.iter().sum(), &context);
    }
    let has_detail = !values.is_empty() && values.iter().all(|value| *value >= 0.0);
    assert_eq!(histogram.max().is_some(), has_detail, "{context}");
    for q in [0.0, 0.5, 0.99, 1.0].into_iter().filter(|_| has_detail) {
        let actual = histogram.quantile(q).unwrap() as f64 / 1e9;
        let expected = values[((q * values.len() as f64).ceil() as usize).max(1) - 1];
        assert!(
            (actual / expected - 1.0).abs() < 0.01,
            "{context}: {q} is {actual}, not {expected}"
        );
    }
    has_detail
}

/// The quantile that Prometheus interpolates from classic buckets.
fn interpolated(values: &[f64], bounds: &[f64], q: f64) -> f64 {
    let (rank, count) = (q * values.len() as f64, |bound| count_up_to(values, bound) as f64);
    match bounds.iter().position(|bound| count(*bound) >= rank) {
        None => bounds.last().copied().unwrap_or(f64::NAN),
        Some(0) if bounds[0] <= 0.0 => bounds[0],
        Some(0) => bounds[0] * rank / count(bounds[0]),
        Some(at) => {
            let (low, high) = (bounds[at - 1], bounds[at]);
            low + (high - low) * (rank - count(low)) / (count(high) - count(low))
        }
    }
}

/// Checks `rate` over the 20 rows up to `to`. Does nothing unless the series existed before those
/// rows.
fn check_rates(history: &History, model: &Model, bounds: &[f64], to: u64) {
    let values = recorded(model, to - 19, to);
    if !model.contains_key(&(to - 20)) || !model.contains_key(&(to - 19)) || values.is_empty() {
        return;
    }
    if model[&(to - 19)].added == model[&(to - 19)].values.len() {
        // The series restarts in the first row. `rate` then counts from a synthetic sample of zero,
        // which the model does not have.
        return;
    }
    let evaluate = |text: &str| {
        let time = (START + to) as i64 * 1_000;
        let result = Query::parse(text).unwrap().instant(history, time, &Settings::default());
        let Ok(Answer::Vector(samples)) = result else { panic!("{text}: {result:?}") };
        assert_eq!(samples.len(), 1, "{text} at {to}");
        samples[0].value.as_float().unwrap()
    };
    let context = format!("at {to}");
    if has_sums(model, to - 19, to) {
        let mean = values.iter().sum::<f64>() / values.len() as f64;
        assert_near(evaluate("histogram_avg(rate(size[20s]))"), mean, &context);
    }
    // For these quantiles, the rank `q * count` is not a whole number. A whole rank falls between
    // two values, so the result could be near either of them.
    for q in [0.101, 0.503, 0.997] {
        let actual = evaluate(&format!("histogram_quantile({q}, sum(rate(size[20s])))"));
        if values.iter().all(|value| *value >= 0.0) {
            let expected = values[(q * values.len() as f64) as usize];
            assert!((actual / expected - 1.0).abs() < 0.01, "{context}: {actual}, not {expected}");
        } else {
            assert_near(actual, interpolated(&values, bounds, q), &context);
        }
    }
    for &bound in bounds {
        let expected = count_up_to(&values, bound) as f64 / values.len() as f64;
        assert_near(
            evaluate(&format!("histogram_fraction(-Inf, {bound}, rate(size[20s]))")),
            expected,
            &context,
        );
    }
    // `rate` limits its extrapolation for a counter near zero, so check only larger values.
    if (to - 19..=to).all(|second| model.get(&second).is_some_and(|row| row.counter > 20.0)) {
        let rise = model[&to].counter - model[&(to - 19)].counter;
        assert_near(evaluate("rate(work_total[20s])"), rise / 19.0, &context);
    }
}

#[test]
#[ignore = "slow"]
fn samples_windows_and_rates_match_the_model() {
    // The numbers of checked windows without and with detail.
    let mut window_counts = [0, 0];
    // These seeds cover each set of bounds and each set of tiers.
    for seed in [0, 4, 8] {
        let (dir, mut model, mut random) = (TempDir::new(), Model::new(), Random::new(seed + 1));
        let bounds = BOUNDS[seed as usize % 3];
        let (_, fine_span) = TIERS[seed as usize / 3][0];
        let mut check = |history: &History, model: &Model, end: u64| {
            check_samples(history, model, bounds, 0);
            // The last 58 seconds are within the finest tier in every configuration.
            check_samples(history, model, bounds, end - 58);
            for _ in 0..60 {
                let from = random.below(end - 2);
                let to = end.min(from + 2 + random.magnitude(10));
                window_counts[usize::from(check_window(history, model, bounds, from, to))] += 1;
            }
            // Query consecutive times, so that the history reuses its cached windows. The first
            // window of 20 seconds starts just inside the finest tier.
            let first = end.saturating_sub(fine_span.min(330)) + 22;
            for to in first..=end {
                check_rates(history, model, bounds, to);
            }
        };
        drop(run(seed, 0, &dir, &mut model));
        let history = run(seed, 530, &dir, &mut model);
        check(&history, &model, 1_050);
        drop(history);
        let reopened = builder(seed, &dir).open().unwrap();
        assert!(reopened.damage().is_empty(), "{:?}", reopened.damage());
        check(&reopened, &model, 1_050);
    }
    assert!(
        window_counts.iter().all(|count| *count > 30),
        "without and with detail: {window_counts:?}"
    );
}
