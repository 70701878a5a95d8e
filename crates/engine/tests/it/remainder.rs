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
