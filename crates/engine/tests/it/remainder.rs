//! Exports of a remainder that the program records, while groups get and lose series of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tachometer::{Counter, Engine, Histogram, ManualClock, Registry, Snapshot, Value, Worst};
use tachometer_engine::adapter::declare_remainder;
use tachometer_engine::columns::{LabelSums, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::random::Random;

const METRICS: [&str; 2] = ["jobs_total", "job_bytes"];

/// The count of each series of one metric, by its labels.
type Scrape = BTreeMap<Vec<(String, String)>, u64>;

fn scrape(snapshot: &Snapshot, name: &str) -> Scrape {
    let mut scrape = Scrape::new();
    for series in snapshot.series().filter(|series| series.definition.name == name) {
        let count = match series.value {
            Value::Counter(count) => count,
            Value::Histogram(histogram) => histogram.count(),
            _ => continue,
        };
        scrape.insert(series.labels.to_vec(), count);
    }
    scrape
}

/// Returns the increase that a scraper sees, which is only that of the series in both scrapes.
fn increase(before: &Scrape, after: &Scrape) -> u64 {
    let of_series = |(labels, count): (&Vec<_>, &u64)| {
        Some(count.checked_sub(*before.get(labels)?).expect("a series has fallen"))
    };
    after.iter().filter_map(of_series).sum()
}

struct Jobs {
    scope: Registry,
    total: Counter,
    bytes: Histogram,
}

impl Jobs {
    fn register(registry: &Registry, labels: &[(&str, &str)]) -> Jobs {
        let scope = registry.scope(labels.iter().copied()).unwrap();
        let total = scope.counter(METRICS[0], "Jobs.").unwrap();
        let bytes = scope.histogram(METRICS[1], "Sizes.").unwrap();
        Jobs { scope, total, bytes }
    }

    fn of_remainder(registry: &Registry) -> Jobs {
        declare_remainder(registry, "group", BTreeSet::from(METRICS.map(String::from)));
        Jobs::register(registry, &[("group", "(other)"), ("remainder", "true")])
    }

    fn record(&self) {
        self.total.inc();
        self.bytes.record(100);
    }
}

/// Compares the exports of a random run with a plain count of its jobs.
fn check_run(seed: u64, worst: Option<Worst>) {
    let mut random = Random::new(seed);
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
    let mut builder = Engine::builder().registry(&registry).manual(&clock);
    if let Some(worst) = worst {
        builder = builder.export_worst(worst);
    }
    let engine = builder.start().unwrap();
    // A listener usually starts before the first group.
    let mut sums = LabelSums::new(&engine.handle(), &SumOver::new());
    let remainder = Jobs::of_remainder(&registry);
    let mut export = || {
        let snapshot = sums.combine(&engine.refresh());
        METRICS.map(|name| scrape(&snapshot, name))
    };

    let mut promoted = BTreeMap::<u64, Jobs>::new();
    let (mut last, mut truth, mut seen) = (export(), 0, [0; 2]);
    for step in 0..200 {
        let group = random.below(4);
        match random.below(5) {
            0 => match promoted.remove(&group) {
                Some(jobs) => {
                    jobs.scope.unregister();
                    // The final values are in the next snapshot, before any successor's.
                    engine.refresh();
                }
                None => {
                    let jobs = Jobs::register(&registry, &[("group", &group.to_string())]);
                    promoted.insert(group, jobs);
                }
            },
            1 => {
                clock.advance(Duration::from_secs(1 + random.below(20)));
                let current = export();
                for index in 0..METRICS.len() {
                    seen[index] += increase(&last[index], &current[index]);
                    let total: u64 = current[index].values().sum();
                    assert_eq!((total, seen[index]), (truth, truth), "seed {seed}, step {step}");
                }
                last = current;
            }
            _ => {
                promoted.get(&group).unwrap_or(&remainder).record();
                truth += 1;
            }
        }
    }
}

#[test]
fn totals_and_increases_are_true_whichever_groups_have_series() {
    for seed in 1..=4 {
        check_run(seed, None);
        check_run(seed, Some(Worst::new("group", 2).by(METRICS[0])));
        check_run(seed, Some(Worst::new("queue", 2)));
    }
}

#[test]
fn only_groups_that_come_after_the_declaration_start_at_zero() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let mut sums = LabelSums::new(&engine.handle(), &SumOver::new());
    let earlier = Jobs::register(&registry, &[("group", "a")]);
    earlier.record();
    let snapshot = engine.refresh();
    assert!(Arc::ptr_eq(&sums.combine(&snapshot), &snapshot));

    let _remainder = Jobs::of_remainder(&registry);
    let later = Jobs::register(&registry, &[("group", "b")]);
    // The counts of the remainder, `a` and `b`.
    for expected in [[1, 2, 0], [1, 3, 1]] {
        earlier.record();
        later.record();
        let counts = scrape(&sums.combine(&engine.refresh()), METRICS[0]);
        assert_eq!(Vec::from_iter(counts.into_values()), expected);
    }
}

/// Returns the sum of the remainder's values at each of 200 exports. Before each, the `worst` group
/// records `of_worst` of the export's number, and another group records `of_other`.
fn sums_of_remainder(of_worst: fn(u32) -> f64, of_other: fn(u32) -> f64) -> Vec<f64> {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
    let setting = Worst::new("group", 1).by("lag").handover(Duration::ZERO);
    let builder = Engine::builder().registry(&registry).manual(&clock);
    let engine = builder.export_worst(setting).start().unwrap();
    let mut sums = LabelSums::new(&engine.handle(), &SumOver::new());
    let [(worst, _lag), (other, _other_lag)] = [("a", 9.0), ("b", 1.0)].map(|(group, value)| {
        let scope = registry.scope([("group", group)]).unwrap();
        let lag = scope.gauge("lag", "Lag.").unwrap();
        lag.set(value);
        (scope.metric("change", "Changes.").float_histogram(&[1.0]).unwrap(), lag)
    });
    sums.combine(&engine.refresh());
    let export = |number| {
        worst.record(of_worst(number));
        other.record(of_other(number));
        clock.advance(Duration::from_secs(1));
        let snapshot = sums.combine(&engine.refresh());
        match snapshot.select("change", &[("remainder", "true")]).next().unwrap().value {
            Value::Histogram(histogram) => histogram.sum_exported(),
            other => panic!("{other:?}"),
        }
    };
    (0..200).map(export).collect()
}

#[test]
fn small_negative_values_lower_the_remainder_of_a_large_sum() {
    let large = |number| if number == 0 { 5e12 } else { 0.0 };
    let expected = Vec::from_iter((1..=200).map(|count| -3.0 * f64::from(count)));
    assert_eq!(sums_of_remainder(large, |_| -3.0), expected);

    // Each of these values could be a rounding error of the whole sum, but ten together cannot.
    for (count, sum) in (1..).zip(sums_of_remainder(large, |_| -1.0 / 64.0)) {
        assert!((sum + f64::from(count) / 64.0).abs() < 10.0 / 64.0, "{sum} after {count}");
    }
}

#[test]
fn rounding_neither_lowers_the_remainder_nor_adds_up_in_it() {
    // The HDR buckets omit the tiny value, as they would a negative one.
    let of_worst = |number| if number == 0 { 1e-7 / 3.0 } else { f64::from(number) / 7.0 };
    let sums = sums_of_remainder(of_worst, |number| if number == 0 { 1e6 / 3.0 } else { 0.0 });
    assert!(sums.is_sorted(), "{sums:?}");
    assert!(sums[199] - sums[0] < 4.0 * f64::EPSILON * sums[0], "{sums:?}");
}
