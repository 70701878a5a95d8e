//! Counts floats of any sign and magnitude in buckets of bounded relative width, and finds
//! quantiles over a sliding window. Summaries record their values in these sketches.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_model::Precision;

/// The number of entries in each level of `Sketch::ranges`. That two-level table holds the buckets
/// of each power-of-two range. It is indexed by the 12 bits of a float's sign and exponent, six
/// bits per level.
const FAN_OUT: usize = 64;
const MANTISSA_BITS: u32 = 52;

/// One level of the table of ranges. Its entries are allocated on first use.
type Level<T> = Box<[OnceLock<T>]>;

/// The values that were recorded since the last [drain](Sketch::drain).
#[derive(Debug)]
pub(crate) struct Sketch {
    /// How many bits of the mantissa select a bucket in a power-of-two range.
    pub(crate) bucket_bits: u32,
    ranges: Level<Level<Box<[AtomicU64]>>>,
    /// The [`ordered_bits`] of the smallest and the largest value.
    min: AtomicU64,
    max: AtomicU64,
    /// The number of values whose bucket could not be allocated. They are counted, but not part of
    /// the quantiles.
    unbucketed: AtomicU64,
}

/// Maps a float to an integer, preserving the sort order.
#[inline]
pub(crate) fn ordered_bits(value: f64) -> u64 {
    if value.is_sign_negative() { !value.to_bits() } else { value.to_bits() | 1 << 63 }
}

/// The inverse of [`ordered_bits`].
pub(crate) fn from_ordered_bits(ordered: u64) -> f64 {
    f64::from_bits(if ordered >> 63 == 0 { !ordered } else { ordered ^ 1 << 63 })
}

fn empty_level<T>() -> Level<T> {
    (0..FAN_OUT).map(|_| OnceLock::new()).collect()
}

fn initialized_entries<T>(level: &Level<T>) -> impl Iterator<Item = (usize, &T)> {
    level.iter().enumerate().filter_map(|(index, entry)| Some((index, entry.get()?)))
}

impl Sketch {
    #[inline]
    pub(crate) fn new(precision: Precision) -> Sketch {
        let bucket_bits = tachometer_model::definition::shape_of(precision).half_bits();
        Sketch {
            bucket_bits,
            ranges: empty_level(),
            min: AtomicU64::new(u64::MAX),
            max: AtomicU64::new(0),
            unbucketed: AtomicU64::new(0),
        }
    }

    /// Counts the finite `value` `n` times.
    pub(crate) fn record(&self, value: f64, n: u64) {
        // Adding zero turns -0 into 0.
        let ordered = ordered_bits(value + 0.0);
        let range = (ordered >> MANTISSA_BITS) as usize;
        let Some(buckets) = self.buckets(range) else {
            self.unbucketed.fetch_add(n, SeqCst);
            return;
        };
        if ordered < self.min.load(SeqCst) {
            self.min.fetch_min(ordered, SeqCst);
        }
        if ordered > self.max.load(SeqCst) {
            self.max.fetch_max(ordered, SeqCst);
        }
        buckets[(ordered >> (MANTISSA_BITS - self.bucket_bits)) as usize % buckets.len()]
            .fetch_add(n, SeqCst);
    }

    /// Returns the buckets of `range`, and allocates them if necessary. Returns `None` instead of
    /// allocating if the thread is already inside the engine, which happens when a global allocator
    /// records a metric.
    fn buckets(&self, range: usize) -> Option<&[AtomicU64]> {
        let group = &self.ranges[range / FAN_OUT];
        if let Some(buckets) = group.get().and_then(|group| group[range % FAN_OUT].get()) {
            return Some(buckets);
        }
        let _busy = Busy::begin()?;
        let new = || (0..1 << self.bucket_bits).map(|_| AtomicU64::new(0)).collect();
        Some(group.get_or_init(empty_level)[range % FAN_OUT].get_or_init(new))
    }

    /// Discards all values, without allocating.
    #[inline]
    pub(crate) fn clear(&self) {
        let ranges =
            initialized_entries(&self.ranges).flat_map(|(_, all)| initialized_entries(all));
        for bucket in ranges.flat_map(|(_, buckets)| buckets).filter(|n| n.load(SeqCst) > 0) {
            bucket.store(0, SeqCst);
        }
        self.unbucketed.store(0, SeqCst);
        self.min.store(u64::MAX, SeqCst);
        self.max.store(0, SeqCst);
    }

    /// Moves all values to `slice`, and returns their number.
    #[inline]
    fn drain(&self, slice: &mut Slice) -> u64 {
        let mut count = self.unbucketed.swap(0, SeqCst);
        for (group, ranges) in initialized_entries(&self.ranges) {
            for (range, buckets) in initialized_entries(ranges) {
                let first = (group * FAN_OUT + range) << self.bucket_bits;
                let non_empty = buckets.iter().enumerate().filter(|(_, n)| n.load(SeqCst) > 0);
                for (index, cell) in non_empty {
                    let n = cell.swap(0, SeqCst);
                    let bucket = slice.buckets.entry((first + index) as u32).or_default();
                    *bucket = bucket.saturating_add(n);
                    count = count.wrapping_add(n);
                }
            }
        }
        slice.min = slice.min.min(self.min.swap(u64::MAX, SeqCst));
        slice.max = slice.max.max(self.max.swap(0, SeqCst));
        count
    }
}

/// The values that were recorded during one part of a [`Window`]'s time span.
#[derive(Clone, Debug)]
struct Slice {
    /// `None` before the first snapshot, when the engine's time is not known yet.
    started_at: Option<Duration>,
    /// The count of each non-empty bucket, by bucket index.
    buckets: BTreeMap<u32, u64>,
    /// The [`ordered_bits`] of the smallest and the largest value.
    min: u64,
    max: u64,
}

impl Slice {
    fn age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.started_at.unwrap_or(now))
    }
}

/// Which of the sorted values a quantile is.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rank {
    /// The smallest value that at least that fraction of the values does not exceed, as in a
    /// histogram.
    Nearest,
    /// The lower of the two values around the quantile, as in `metrics-exporter-prometheus`.
    Lower,
}

impl Rank {
    /// Returns the index of the quantile `q` among `count` values. `count` is not zero.
    fn position(self, q: f64, count: u64) -> u64 {
        match self {
            Rank::Nearest => ((q * count as f64).ceil() as u64).clamp(1, count) - 1,
            Rank::Lower => ((q * (count - 1) as f64) as u64).min(count - 1),
        }
    }
}

/// The recent values of a series, in slices that expire as a whole.
#[derive(Clone, Debug, Default)]
pub(crate) struct Window {
    slices: VecDeque<Slice>,
}

impl Window {
    /// Moves the values of `sketch` into the slice for the time `now`, and returns their number.
    #[inline]
    pub(crate) fn drain_from(
        &mut self,
        sketch: &Sketch,
        now: Option<Duration>,
        slice_length: Duration,
    ) -> u64 {
        let has_ended = |last: &Slice| now.is_some_and(|now| last.age(now) >= slice_length);
        if self.slices.back().is_none_or(has_ended) {
            let buckets = BTreeMap::new();
            self.slices.push_back(Slice { started_at: now, buckets, min: u64::MAX, max: 0 });
        }
        self.slices.back_mut().map_or(0, |slice| sketch.drain(slice))
    }

    /// Drops the slices that began `length` or more before `now`. Returns whether there were any.
    #[inline]
    pub(crate) fn expire(&mut self, now: Duration, length: Duration) -> bool {
        let old_len = self.slices.len();
        for slice in &mut self.slices {
            slice.started_at = slice.started_at.or(Some(now));
        }
        self.slices.retain(|slice| slice.age(now) < length);
        self.slices.len() < old_len
    }

    /// The value of each of `quantiles`, or `None` if the window is empty. Quantiles 0 and 1 are
    /// the exact extremes. `bucket_bits` is the sketch's [`Sketch::bucket_bits`].
    pub(crate) fn quantiles(
        &self,
        bucket_bits: u32,
        rank: Rank,
        quantiles: &[f64],
    ) -> Option<Vec<f64>> {
        let buckets = self.slices.iter().flat_map(|slice| &slice.buckets);
        let mut buckets: Vec<(u32, u64)> = buckets.map(|(index, n)| (*index, *n)).collect();
        buckets.sort_unstable();
        // Make the counts cumulative.
        let mut count = 0_u64;
        for (_, bucket_count) in &mut buckets {
            count = count.saturating_add(*bucket_count);
            *bucket_count = count;
        }

        let shift = MANTISSA_BITS - bucket_bits;
        // Returns the `ordered_bits` of the middle of a bucket.
        let middle = |bucket: u32| u64::from(bucket) << shift | 1 << (shift - 1);
        // A value that is recorded during a drain can update the minimum or maximum of one slice
        // and be counted in another. The minimum is therefore used only if it lies in the first
        // non-empty bucket, and the maximum only if it lies in the last.
        let extreme = |ordered: u64, bucket: u32| {
            if ordered >> shift == u64::from(bucket) { ordered } else { middle(bucket) }
        };
        let min = extreme(self.slices.iter().map(|slice| slice.min).min()?, buckets.first()?.0);
        let max = extreme(self.slices.iter().map(|slice| slice.max).max()?, buckets.last()?.0);

        let value = |q: &f64| {
            let position = rank.position(*q, count);
            let bucket = buckets[buckets.partition_point(|bucket| bucket.1 <= position)].0;
            let value = from_ordered_bits(match position {
                0 => min,
                _ if position == count - 1 => max,
                _ => middle(bucket).max(min).min(max),
            });
            // The middle of the bucket that contains zero is a subnormal number. Report it as zero.
            if value.is_subnormal() { 0.0 } else { value }
        };
        Some(quantiles.iter().map(value).collect())
    }
}

/// One quantile of a summary that has ended, with the values that it was computed from.
#[derive(Debug)]
pub(crate) struct FinalQuantile {
    pub(crate) window: Arc<Window>,
    /// The [`Sketch::bucket_bits`] of the summary.
    pub(crate) bucket_bits: u32,
    pub(crate) rank: Rank,
    pub(crate) quantile: f64,
}

impl FinalQuantile {
    /// Adds the values of a later summary of the same metric, and returns the quantile of the
    /// combined values, or `None` if there are none.
    pub(crate) fn merge(&mut self, later: &FinalQuantile) -> Option<f64> {
        let window = Arc::make_mut(&mut self.window);
        // The precision depends only on the metric's name, so both summaries have the same buckets.
        for slice in &later.window.slices {
            let Some(merged) = window.slices.back_mut() else {
                window.slices.push_back(slice.clone());
                continue;
            };
            for (bucket, added) in &slice.buckets {
                let count = merged.buckets.entry(*bucket).or_default();
                *count = count.saturating_add(*added);
            }
            merged.min = merged.min.min(slice.min);
            merged.max = merged.max.max(slice.max);
        }
        window.quantiles(self.bucket_bits, self.rank, &[self.quantile])?.pop()
    }
}
