//! Measures the cost of instrumentation by running the same work alternately with and without it.

use std::fmt;
use std::time::{Duration, Instant};

/// Measures the cost of instrumentation by timing the same work `with` and `without` it.
///
/// A *pair* is one timed run of each function. `pairs` is the number of pairs, and zero counts as
/// one.
///
/// The function that runs first alternates from one pair to the next, so that a drift in the
/// machine's speed affects both equally. The result reports the median of the pairs' ratios, which
/// is robust against outliers. Both functions first run once as an untimed warm-up. Each run should
/// take at least a few milliseconds.
///
/// Use this in benchmarks. Do not assert on the result in tests that run on a shared machine.
///
/// ```
/// use tachometer::{Registry, testing::overhead};
/// let requests = Registry::new().counter("requests_total", "Requests.")?;
/// let work = |from: u64| (from..from + 100_000).fold(0, |sum: u64, n| sum.wrapping_mul(31) ^ n);
/// let cost = overhead(5, || { requests.inc(); std::hint::black_box(work(1)); }, || { std::hint::black_box(work(1)); });
/// println!("{cost}"); // the median, minimum and maximum of the pairs
/// # Ok::<(), tachometer::Error>(())
/// ```
pub fn overhead(pairs: u32, mut with: impl FnMut(), mut without: impl FnMut()) -> Overhead {
    let mut run = |instrumented: bool| {
        let started = Instant::now();
        if instrumented {
            with()
        } else {
            without()
        }
        started.elapsed()
    };
    run(true);
    run(false);
    Overhead::measure(pairs, run)
}

/// The timings of paired runs with and without instrumentation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overhead {
    /// The times of each pair as `(with, without)`. There is at least one pair.
    pairs: Vec<(Duration, Duration)>,
}

impl Overhead {
    /// Like [`overhead`], but `time` performs and measures each run, and there is no warm-up.
    ///
    /// The argument of `time` is `true` for a run with instrumentation. Use this method to compare
    /// CPU time or instruction counts.
    pub fn measure(pairs: u32, mut time: impl FnMut(bool) -> Duration) -> Overhead {
        let pair = |number: u32| {
            let instrumented_first = number.is_multiple_of(2);
            let (first, second) = (time(instrumented_first), time(!instrumented_first));
            if instrumented_first { (first, second) } else { (second, first) }
        };
        Overhead { pairs: (0..pairs.max(1)).map(pair).collect() }
    }

    /// Returns the times of each pair as `(with, without)`.
    pub fn pairs(&self) -> &[(Duration, Duration)] {
        &self.pairs
    }

    /// Returns the ratio `with / without` of each pair, in ascending order.
    pub fn ratios(&self) -> Vec<f64> {
        let ratio = |(with, without): &(Duration, Duration)| {
            with.as_nanos() as f64 / without.as_nanos().max(1) as f64
        };
        let mut ratios: Vec<f64> = self.pairs.iter().map(ratio).collect();
        ratios.sort_unstable_by(f64::total_cmp);
        ratios
    }

    /// Returns the median of [`Overhead::ratios`]. A value of 1.01 means an overhead of one
    /// percent.
    pub fn median_ratio(&self) -> f64 {
        let ratios = self.ratios();
        f64::midpoint(ratios[(ratios.len() - 1) / 2], ratios[ratios.len() / 2])
    }
}

impl fmt::Display for Overhead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ratios = self.ratios();
        let (min, max) = (ratios[0], ratios[ratios.len() - 1]);
        let (median, pairs) = (self.median_ratio(), ratios.len());
        write!(
            f,
            "time with ÷ without: median {median:.4} of {pairs} pairs, from {min:.4} to {max:.4}"
        )
    }
}
