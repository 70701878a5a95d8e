//! Compares a histogram with the exact quantiles of a known workload.

use super::histogram::bucket_range_of;
use super::load::Values;
use super::random::Random;
use std::fmt;
use tachometer_engine::HistogramSnapshot;

/// A list of values with exactly known quantiles, for checking a histogram. It uses 16 bytes of
/// memory per value.
///
/// ```
/// use tachometer::{Registry, testing::{Collector, Values, Workload}};
/// let test = Collector::new();
/// let latency = test.registry().histogram("latency", "Latency.")?;
/// let known = Workload::draw(42, &Values::log_normal(1e6, 1.0)?, 10_000);
/// known.values().for_each(|value| latency.record(value));
/// test.cut().assert_histogram("latency", &[]).workload(&known);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Workload {
    /// The values in their original order.
    values: Vec<u64>,
    /// The same values in ascending order, for looking up quantiles.
    sorted: Vec<u64>,
    sum: u128,
}

/// The quantiles that [`Workload::accuracy`] compares.
const QUANTILES: [f64; 10] = [0.0, 0.01, 0.1, 0.25, 0.5, 0.9, 0.99, 0.999, 0.9999, 1.0];

impl Workload {
    /// Creates a workload from the given values.
    pub fn new(values: impl IntoIterator<Item = u64>) -> Workload {
        let values: Vec<u64> = values.into_iter().collect();
        let mut sorted = values.clone();
        sorted.sort_unstable();
        let sum = values.iter().map(|value| u128::from(*value)).sum();
        Workload { values, sorted, sum }
    }

    /// Creates a workload of `count` values drawn from the distribution `values`, using `seed`.
    pub fn draw(seed: u64, values: &Values, count: u64) -> Workload {
        let mut random = Random::stream(seed, "workload", 0);
        Workload::new((0..count).map(|number| values.draw(&mut random, number)))
    }

    /// Returns the values in their original order.
    pub fn values(&self) -> impl Iterator<Item = u64> + '_ {
        self.values.iter().copied()
    }

    /// Returns the number of values.
    pub fn count(&self) -> u64 {
        self.values.len() as u64
    }

    /// Returns the sum of all values.
    pub fn sum(&self) -> u128 {
        self.sum
    }

    /// Returns the exact quantile `q` (0 to 1), or `None` if the workload is empty.
    pub fn quantile(&self, q: f64) -> Option<u64> {
        let rank = (q.clamp(0.0, 1.0) * self.count() as f64).ceil() as usize;
        self.sorted.get(rank.saturating_sub(1)).copied()
    }

    /// Compares the workload's count, sum and quantiles with those of `measured`. See
    /// [`HistogramSnapshot::sum`] for when the measured sum is exact.
    pub fn accuracy(&self, measured: &HistogramSnapshot) -> Accuracy {
        let mut accuracy = Accuracy {
            counts: (self.count(), measured.count()),
            sums: (self.sum, measured.sum()),
            worst: None,
            outside: Vec::new(),
        };
        for q in QUANTILES {
            let (Some(exact), Some(actual)) = (self.quantile(q), measured.quantile(q)) else {
                continue;
            };
            let (low, high) = bucket_range_of(measured, exact);
            let error = (actual as f64 - exact as f64).abs() / (exact as f64).max(1.0);
            let comparison = QuantileError { q, exact, measured: actual, error };
            if accuracy.worst.is_none_or(|worst| worst.error < error) {
                accuracy.worst = Some(comparison);
            }
            if !(low..=high).contains(&actual) {
                accuracy.outside.push(comparison);
            }
        }
        accuracy
    }
}

/// How close a histogram is to a [`Workload`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Accuracy {
    /// The number of values, as `(exact, measured)`.
    pub counts: (u64, u64),
    /// The sum of the values, as `(exact, measured)`.
    pub sums: (u128, u128),
    /// The quantile with the largest error.
    pub worst: Option<QuantileError>,
    /// The measured quantiles that are outside the bucket of the exact value. The list is empty if
    /// the histogram is within its precision.
    pub outside: Vec<QuantileError>,
}

/// A comparison of an exact quantile with the measured one.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct QuantileError {
    /// The quantile, 0 to 1.
    pub q: f64,
    /// The exact value.
    pub exact: u64,
    /// The measured value.
    pub measured: u64,
    /// The relative error.
    pub error: f64,
}

impl Accuracy {
    /// Returns `true` if the count and sum are exact and each quantile is within the histogram's
    /// precision.
    pub fn holds(&self) -> bool {
        self.counts.0 == self.counts.1 && self.sums.0 == self.sums.1 && self.outside.is_empty()
    }
}

impl fmt::Display for QuantileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let QuantileError { q, exact, measured, error } = self;
        write!(f, "quantile {q} is {measured}, not {exact} ({:.3} % off)", 100.0 * error)
    }
}

impl fmt::Display for Accuracy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.holds() {
            "within the expected precision"
        } else {
            "does not match the recorded values"
        };
        write!(f, "{verdict}: {} of {} values", self.counts.1, self.counts.0)?;
        write!(f, ", sum {} of {}", self.sums.1, self.sums.0)?;
        if let Some(worst) = self.worst {
            write!(f, ", at worst {worst}")?;
        }
        for error in &self.outside {
            write!(f, "\n  outside its bucket: {error}")?;
        }
        Ok(())
    }
}
