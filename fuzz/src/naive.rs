//! A simple, slow histogram against which the engine's histograms are checked.
//!
//! Bucket boundaries come from the `hdrhistogram` crate.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use tachometer::{HistogramSnapshot, Precision};

type Hdr = hdrhistogram::Histogram<u64>;

/// Returns the precision with this many significant figures.
pub fn precision(figures: u8) -> Precision {
    match figures {
        1 => Precision::One,
        2 => Precision::Two,
        _ => Precision::Three,
    }
}

/// An empty histogram of the `hdrhistogram` crate that covers the whole range of `u64`.
pub fn empty_hdr(figures: u8) -> Hdr {
    Hdr::new_with_bounds(1, u64::MAX, figures).expect("valid bounds")
}

/// Returns the smallest and largest value of the bucket that `value` falls into.
pub fn bucket_range(figures: u8, value: u64) -> (u64, u64) {
    static LAYOUTS: OnceLock<[Hdr; 3]> = OnceLock::new();
    let layout = &LAYOUTS.get_or_init(|| [1, 2, 3].map(empty_hdr))[usize::from(figures) - 1];
    let low = layout.lowest_equivalent(value);
    // Avoid `highest_equivalent`, whose result is one too small in the very last bucket.
    (low, low + (layout.equivalent_range(value) - 1))
}

/// A reference histogram.
#[derive(Clone, Debug)]
pub struct NaiveHistogram {
    /// The precision, in significant figures.
    figures: u8,
    /// Counts by the smallest value of the bucket.
    buckets: BTreeMap<u64, u64>,
    pub count: u64,
    sum: u128,
    /// The minimum and maximum of all values.
    extremes: Option<(u64, u64)>,
    /// The sum of the residuals. The residual of a value is the amount by which it exceeds the
    /// lower bound of its bucket. The engine's sum is exact while this is below 2⁶⁴.
    residual_sum: u128,
    /// The extremes in the current generation, which is the time since the last snapshot.
    generation_extremes: Option<(u64, u64)>,
}

/// Returns the smallest range that contains both `extremes` and `min..=max`.
fn widen(extremes: Option<(u64, u64)>, (min, max): (u64, u64)) -> Option<(u64, u64)> {
    Some(extremes.map_or((min, max), |(low, high)| (low.min(min), high.max(max))))
}

impl NaiveHistogram {
    pub fn new(figures: u8) -> Self {
        NaiveHistogram {
            figures,
            buckets: BTreeMap::new(),
            count: 0,
            sum: 0,
            extremes: None,
            residual_sum: 0,
            generation_extremes: None,
        }
    }

    /// Returns an empty histogram with the same precision.
    pub fn empty_like(&self) -> Self {
        NaiveHistogram::new(self.figures)
    }

    /// Records `value` `times` times.
    pub fn record(&mut self, value: u64, times: u64) {
        if times == 0 {
            return;
        }
        let (low, _) = bucket_range(self.figures, value);
        *self.buckets.entry(low).or_default() += times;
        self.count += times;
        self.sum += u128::from(value) * u128::from(times);
        self.residual_sum += u128::from(value - low) * u128::from(times);
        self.extremes = widen(self.extremes, (value, value));
        self.generation_extremes = widen(self.generation_extremes, (value, value));
    }

    /// Merges `other` into this histogram.
    pub fn add(&mut self, other: &NaiveHistogram) {
        for (low, count) in &other.buckets {
            *self.buckets.entry(*low).or_default() += count;
        }
        self.count += other.count;
        self.sum += other.sum;
        self.residual_sum += other.residual_sum;
        if let Some(extremes) = other.extremes {
            self.extremes = widen(self.extremes, extremes);
            self.generation_extremes = widen(self.generation_extremes, extremes);
        }
    }

    /// Resets the extremes of the current generation. Call this after each snapshot.
    pub fn end_generation(&mut self) {
        self.generation_extremes = None;
    }

    /// The extremes of the values since the last snapshot.
    pub fn generation_extremes(&self) -> Option<(u64, u64)> {
        self.generation_extremes
    }

    /// How many values lie in the buckets up to the one that holds `bound`.
    pub fn count_up_to(&self, bound: u64) -> u64 {
        let (_, last) = bucket_range(self.figures, bound);
        self.buckets.range(..=last).map(|(_, count)| count).sum()
    }

    pub fn sum(&self) -> u128 {
        self.sum
    }

    /// Whether the engine guarantees an exact sum.
    pub fn is_sum_exact(&self) -> bool {
        self.residual_sum < 1 << 64
    }

    /// Panics unless `actual` has exactly these values.
    pub fn check(&self, actual: &HistogramSnapshot) {
        assert_eq!(actual.precision(), precision(self.figures));
        assert_eq!(actual.count(), self.count, "count");
        assert_eq!(actual.is_empty(), self.count == 0, "emptiness");
        let buckets: Vec<_> = actual.buckets().collect();
        let expected = self.buckets.iter().map(|(&low, &count)| {
            let (low, high) = bucket_range(self.figures, low);
            (low, high, count)
        });
        assert!(expected.clone().eq(buckets.iter().copied()), "buckets {buckets:?}, not {self:?}");
        self.check_sum(actual);
        assert_eq!(actual.min().zip(actual.max()), self.extremes, "extremes");
    }

    fn check_sum(&self, actual: &HistogramSnapshot) {
        if self.is_sum_exact() {
            assert_eq!(actual.sum(), self.sum, "sum");
        } else {
            assert!(actual.sum() <= self.sum, "a sum is a lower bound");
            assert_eq!((self.sum - actual.sum()) % (1 << 64), 0, "a sum is right modulo 2⁶⁴");
        }
    }
}
