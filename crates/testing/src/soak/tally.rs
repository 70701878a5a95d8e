//! Adds up the operations of a stretch of a soak test.

use super::window::SoakWindow;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer_engine::HistogramSnapshot;

/// The latency of the operations in one bucket of a histogram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Latency {
    /// The longest that they may have taken. Latencies are sorted by this.
    pub(super) at_most: Duration,
    /// What the histogram shows. It is less than `at_most` only at the ends of its range.
    pub(super) shown: Duration,
}

/// The operations of a stretch of time, and its highest reading of memory.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally {
    pub(super) succeeded: u64,
    /// A float counter may increase by fractions.
    pub(super) failed: f64,
    /// The number of operations of each latency. Unlike histograms, these counts can be added even
    /// if a series returns with another unit, precision or bounds.
    latencies: BTreeMap<Latency, u64>,
    pub(super) resident_bytes: Option<u64>,
}

impl Tally {
    /// Adds the latencies in `histogram`, whose exported unit has the length `time_unit`.
    pub(super) fn add_latencies(&mut self, histogram: &HistogramSnapshot, time_unit: Duration) {
        let duration = |value: u64| {
            let divisor = u128::from(histogram.unit().divisor());
            let nanos = u128::from(value) * time_unit.as_nanos() / divisor;
            Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
        };
        let max = histogram.max().unwrap_or(u64::MAX);
        for (low, high, count) in histogram.buckets() {
            let latency = match high.min(max) {
                // These values are above the last bound.
                u64::MAX => Latency { at_most: Duration::MAX, shown: duration(low) },
                // A histogram of whole units counts anything less than one as zero.
                0 => Latency { at_most: duration(1), shown: Duration::ZERO },
                value => Latency { at_most: duration(value), shown: duration(value) },
            };
            self.add_latency(latency, count);
        }
    }

    fn add_latency(&mut self, latency: Latency, count: u64) {
        let total = self.latencies.entry(latency).or_default();
        *total = total.saturating_add(count);
    }

    pub(super) fn add(&mut self, other: &Tally) {
        self.succeeded = self.succeeded.saturating_add(other.succeeded);
        self.failed += other.failed;
        for (&latency, &count) in &other.latencies {
            self.add_latency(latency, count);
        }
        self.resident_bytes = self.resident_bytes.max(other.resident_bytes);
    }

    pub(super) fn p99(&self) -> Option<Latency> {
        let total: u128 = self.latencies.values().map(|&count| u128::from(count)).sum();
        let mut so_far = 0;
        for (&latency, &count) in &self.latencies {
            so_far += u128::from(count);
            if 100 * so_far >= 99 * total {
                return Some(latency);
            }
        }
        None
    }

    pub(super) fn to_window(&self, start: Duration, end: Duration) -> SoakWindow {
        // A histogram without bounds has only a count and a sum.
        let unknown = Latency { at_most: Duration::MAX, shown: Duration::ZERO };
        SoakWindow {
            start,
            end,
            succeeded: self.succeeded,
            failed: self.failed.round() as u64,
            p99: self.p99().filter(|p99| *p99 != unknown).map(|p99| p99.shown),
            resident_bytes: self.resident_bytes,
        }
    }
}
