//! Compares the PromQL functions and operators that take a threshold with a plain list of values, at
//! each exported bound.

use std::collections::HashMap;
use std::time::Duration;
use tachometer::query::{Answer, Distribution, Query, Settings};
use tachometer::{
    Buckets, FloatHistogram, Histogram, History, ManualClock, Registry, Timing, Unit,
};
use tachometer_query::bound::{Bindings, Inputs};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

/// The Unix time, in seconds, at which the clock starts.
const START: u64 = 1_700_000_000;

/// The values of the label `key`.
const KEYS: [&str; 2] = ["a", "b"];

/// Evaluates queries as a rule does, and checks that the general evaluator agrees.
struct Evaluator {
    history: History,
    queries: HashMap<String, (Query, Bindings)>,
    now_ms: i64,
}

impl Evaluator {
    fn value(&mut self, text: String) -> f64 {
        let parse = || (Query::parse(&text).unwrap(), Bindings::default());
        let (query, bindings) = self.queries.entry(text.clone()).or_insert_with(parse);
        let inputs = Inputs { source: &self.history, bind: &self.history, on_read: &|_| {} };
        let bound = bindings.instant(query, inputs, self.now_ms, &Settings::default());
        let general = query.instant(&self.history, self.now_ms, &Settings::default());
        let [bound, general] = [bound, general].map(|answer| match answer {
            Ok(Answer::Vector(samples)) if samples.len() == 1 => {
                samples[0].value.as_float().unwrap()
            }
            other => panic!("{text}: {other:?}"),
        });
        assert_eq!(bound, general, "{text}");
        general
    }

    /// Checks the histogram `x`, which has these `values` multiplied by some factor, at `bound`.
    fn check(&mut self, x: &str, values: &[f64], bound: f64) {
        let total = values.len() as f64;
        let up_to = values.iter().filter(|value| **value <= bound).count() as f64;
        let mut expect = |count: f64, text: String| {
            let actual = self.value(text.clone()) * total;
            assert!((actual - count).abs() <= 1e-9 * count, "{text}: {actual}, not {count}");
        };
        expect(up_to, format!("histogram_fraction(-Inf, {bound}, {x})"));
        expect(up_to, format!("histogram_count({x} </ {bound}) / histogram_count({x})"));
        expect(total - up_to, format!("histogram_count({x} >/ {bound}) / histogram_count({x})"));
        if bound > 0.0 {
            expect(up_to, format!("histogram_fraction(0, {bound}, {x})"));
            expect(total - up_to, format!("histogram_fraction({bound}, +Inf, {x})"));
        }
        // These ranks are those of the last value up to the bound, and of the first above it.
        for rank in
            [up_to - 0.01, up_to + 0.01].into_iter().filter(|rank| (0.0..total).contains(rank))
        {
            let quantile = self.value(format!("histogram_quantile({}, {x})", rank / total));
            assert_eq!(quantile <= bound, rank < up_to, "{x} has {quantile} at rank {rank}");
        }
    }
}

/// Records values at and near `bounds` in the histogram `x` of `registry`, and checks queries of it.
/// `record` takes a key and a value in `unit`.
fn compare(registry: &Registry, bounds: &[f64], unit: Unit, record: impl Fn(&str, u64)) {
    let divisor = unit.divisor() as f64;
    let clock = ManualClock::at(Duration::from_secs(START));
    let engine = manual_engine_with_clock(registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let mut evaluator = Evaluator { history, queries: HashMap::new(), now_ms: 0 };
    let mut random = Random::new(131);
    // The second, the key and the exported value of each observation.
    let mut list = Vec::new();
    for second in 1..=24 {
        for key in KEYS {
            for _ in 0..=random.below(bounds.len() as u64) {
                let bound = (bounds[random.below(bounds.len() as u64) as usize] * divisor) as u64;
                let distance = [0, 1, random.below(bound / 200 + 2)][random.below(3) as usize];
                let value =
                    [bound + distance, bound.saturating_sub(distance)][random.below(2) as usize];
                record(key, value);
                list.push((second, key, value as f64 / divisor));
            }
        }
        clock.advance(Duration::from_secs(1));
        let snapshot = engine.refresh();
        evaluator.now_ms = (START + second) as i64 * 1_000;
        if second < 10 {
            continue;
        }

        let values = |first: u64, last: u64, keys: &[&str]| -> Vec<f64> {
            let selected =
                list.iter().filter(|it| (first..=last).contains(&it.0) && keys.contains(&it.1));
            selected.map(|it| it.2).collect()
        };
        // The first sample of a range is the base of its increase.
        let cases = [
            ("rate(x{key='a'}[8s])", values(second - 6, second, &["a"])),
            ("x{key='a'}", values(0, second, &["a"])),
            ("sum(x offset 2s)", values(0, second - 2, &KEYS)),
            ("sum(increase(x[3s]))", values(second - 1, second, &KEYS)),
            ("rate(sum(x)[4s:1s])", values(second - 2, second, &KEYS)),
            ("(sum(x) - sum(x offset 1s))", values(second, second, &KEYS)),
        ];
        let whole = Distribution::of_snapshot(&snapshot.histogram("x").unwrap());
        for (index, &bound) in bounds.iter().enumerate() {
            // The first case is checked every second, so that the windows of its bindings slide.
            for (x, values) in [&cases[0], &cases[1 + (index + second as usize) % 5]] {
                evaluator.check(x, values, bound);
            }
            let up_to = list.iter().filter(|it| it.2 <= bound).count() as f64;
            assert_eq!(whole.fraction(-1.0, bound), up_to / list.len() as f64, "{bound}");
        }
    }
}

#[test]
fn queries_are_exact_at_the_default_bounds_of_durations() {
    let registry = Registry::new();
    let x = registry.metric("x", "X.").keys(["key"]).family_of::<Timing, [String; 1]>().unwrap();
    let bounds = Buckets::Auto.bounds(Unit::Nanoseconds);
    compare(&registry, bounds, Unit::Nanoseconds, |key, value| {
        x.at([key]).record(Duration::from_nanos(value));
    });
}

#[test]
fn queries_are_exact_at_the_bounds_of_integers() {
    // The bucket from 1,000 to 1,003 has three bounds inside it, and one at its end.
    let crowded = Buckets::Fixed(&[0.0, 2.5, 7.0, 1e3, 1001.5, 1002.0, 1003.0, 1005.0, 4096.0]);
    for buckets in [Buckets::Auto, crowded] {
        let registry = Registry::new();
        let x = registry.metric("x", "X.").buckets(buckets).keys(["key"]);
        let x = x.family_of::<Histogram, [String; 1]>().unwrap();
        compare(&registry, buckets.bounds(Unit::None), Unit::None, |key, value| {
            x.at([key]).record(value);
        });
    }
}

#[test]
fn queries_are_exact_at_chosen_bounds() {
    const BOUNDS: &[f64] = &[0.0, 1e-7, 0.1, 0.1001, 0.1002, 0.5, 1.0, 5.0, 30.0];
    let [floats, durations] = [(); 2].map(|()| Registry::new());
    let x = floats.metric("x", "X.").buckets(Buckets::Fixed(BOUNDS)).keys(["key"]);
    let x = x.family_of::<FloatHistogram, [String; 1]>().unwrap();
    compare(&floats, BOUNDS, Unit::Billionths, |key, value| {
        x.at([key]).record(value as f64 / 1e9);
    });

    let x = durations.metric("x", "X.").buckets(Buckets::computed(&BOUNDS[1..])).keys(["key"]);
    let x = x.family_of::<Timing, [String; 1]>().unwrap();
    compare(&durations, &BOUNDS[1..], Unit::Nanoseconds, |key, value| {
        x.at([key]).record(Duration::from_nanos(value));
    });
}
