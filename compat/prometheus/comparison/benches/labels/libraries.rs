//! One step of the workload in each library.

use bench_workloads::shapes::{COUNTERS, GAUGE, HISTOGRAMS, bounds_seconds};
use tachometer::{Counter, FamilyOf, Gauge, Histogram, Metric, Registry, Unit};

const LABELS: [&str; 4] = ["first", "second", "third", "fourth"];
/// The prefix that keeps the names of the native metrics apart from those of the drop-in.
const NATIVE_PREFIX: &str = "native_";

/// Looks up the label values for each of six updates. The numbers are durations in nanoseconds.
pub type Step<const N: usize> = Box<dyn Fn([&str; N], [u64; 2])>;

/// Defines the function `$name`, which registers the metrics with the crate `$prometheus`.
macro_rules! like_prometheus {
    ($name:ident, $prometheus:ident) => {
        pub fn $name<const N: usize>() -> Step<N> {
            use $prometheus::*;
            let keys = &LABELS[..N];
            let counters = COUNTERS.map(|name| register_int_counter_vec!(name, "c", keys).unwrap());
            let histograms = HISTOGRAMS
                .map(|name| register_histogram_vec!(name, "h", keys, bounds_seconds()).unwrap());
            let gauge = register_int_gauge_vec!(GAUGE, "g", keys).unwrap();
            Box::new(move |labels, [first, second]| {
                for counter in &counters {
                    counter.with_label_values(&labels).inc();
                }
                histograms[0].with_label_values(&labels).observe(first as f64 * 1e-9);
                histograms[1].with_label_values(&labels).observe(second as f64 * 1e-9);
                gauge.with_label_values(&labels).set(first as i64);
            })
        }
    };
}

like_prometheus!(original, real14);
like_prometheus!(drop_in, ours14);

pub fn native<const N: usize>() -> Step<N> {
    let counters = COUNTERS.map(|name| family::<Counter, N>(name, Unit::None));
    let histograms = HISTOGRAMS.map(|name| family::<Histogram, N>(name, Unit::Nanoseconds));
    let gauge = family::<Gauge, N>(GAUGE, Unit::None);
    Box::new(move |labels, [first, second]| {
        for counter in &counters {
            counter.at(labels).inc();
        }
        histograms[0].at(labels).record(first);
        histograms[1].at(labels).record(second);
        gauge.at(labels).set(first as f64);
    })
}

fn family<M: Metric, const N: usize>(name: &str, unit: Unit) -> FamilyOf<M, [String; N]> {
    let name = format!("{NATIVE_PREFIX}{name}");
    let metric = Registry::global().metric(&name, "A metric.").unit(unit).limit(20_000);
    metric.keys(&LABELS[..N]).family_of().unwrap()
}

/// Checks that `snapshot` has `sets` series of a counter, with a total of `steps`, both natively and
/// from the drop-in.
pub fn check(snapshot: &tachometer::Snapshot, sets: usize, steps: usize) {
    for prefix in [NATIVE_PREFIX, ""] {
        let name = format!("{prefix}{}", COUNTERS[0]);
        assert_eq!(
            snapshot.series().filter(|series| series.definition.name == name).count(),
            sets,
            "{name}"
        );
        assert_eq!(snapshot.counter(&name).unwrap(), steps as u64, "{name}");
    }
}
