//! Counts floats of any sign and magnitude in buckets of bounded relative width. A summary keeps the
//! values here that its HDR buckets omit.

use super::window::Window;
use crate::Precision;
use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use tachometer_kernel::sync::forking::ResetInChild;
use tachometer_kernel::sync::reentrancy::Busy;

/// The number of ranges in a group. The two-level table `Sketch::ranges` holds the buckets of each
/// power-of-two range. It is indexed by the 12 bits of a float's sign and exponent, six bits per
/// level.
const FAN_OUT: usize = 64;
const MANTISSA_BITS: u32 = 52;
/// The number of combinations of a sign and an exponent.
const RANGES: usize = FAN_OUT * FAN_OUT;
/// All subnormal values have the same exponent. They are multiplied by this, which makes them
/// normal, and counted in a second set of [`RANGES`].
const SUBNORMAL_SCALE: f64 = (1_u64 << MANTISSA_BITS) as f64;

/// One level of the table of ranges. Its entries are allocated on first use.
type Level<T> = Box<[OnceLock<T>]>;

/// The values that were recorded since the last [drain](Sketch::drain_into).
#[derive(Debug)]
pub(super) struct Sketch {
    /// How many bits of the mantissa select a bucket in a power-of-two range.
    bucket_bits: u32,
    ranges: Level<Level<Box<[AtomicU64]>>>,
    /// The [`ordered_bits`] of the smallest and the largest value.
    min: AtomicU64,
    max: AtomicU64,
}

/// Maps a float to an integer, preserving the sort order.
#[inline]
pub fn ordered_bits(value: f64) -> u64 {
    if value.is_sign_negative() { !value.to_bits() } else { value.to_bits() | 1 << 63 }
}

/// The inverse of [`ordered_bits`].
pub fn from_ordered_bits(ordered: u64) -> f64 {
    f64::from_bits(if ordered >> 63 == 0 { !ordered } else { ordered ^ 1 << 63 })
}

fn empty_level<T>(len: usize) -> Level<T> {
    (0..len).map(|_| OnceLock::new()).collect()
}

fn initialized_entries<T>(level: &Level<T>) -> impl Iterator<Item = (usize, &T)> {
    level.iter().enumerate().filter_map(|(index, entry)| Some((index, entry.get()?)))
}

impl Sketch {
    pub(super) fn new(precision: Precision) -> Sketch {
        let bucket_bits = precision.shape().half_bits();
        Sketch {
            bucket_bits,
            ranges: empty_level(2 * RANGES / FAN_OUT),
            min: AtomicU64::new(u64::MAX),
            max: AtomicU64::new(0),
        }
    }

    /// Counts the finite `value` `n` times.
    pub(super) fn record(&self, value: f64, n: u64) {
        // Adding zero turns -0 into 0.
        let ordered = ordered_bits(value + 0.0);
        let (first_range, scaled) = match value.is_normal() {
            true => (0, ordered),
            false => (RANGES, ordered_bits((value + 0.0) * SUBNORMAL_SCALE)),
        };
        let range = first_range + (scaled >> MANTISSA_BITS) as usize;
        let Some(buckets) = self.buckets(range) else { return };
        if ordered < self.min.load(SeqCst) {
            self.min.fetch_min(ordered, SeqCst);
        }
        if ordered > self.max.load(SeqCst) {
            self.max.fetch_max(ordered, SeqCst);
        }
        buckets[(scaled >> (MANTISSA_BITS - self.bucket_bits)) as usize % buckets.len()]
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
        Some(group.get_or_init(|| empty_level(FAN_OUT))[range % FAN_OUT].get_or_init(new))
    }

    /// Empties each bucket that has values, and returns its number and count.
    fn take_buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        let ranges = initialized_entries(&self.ranges).flat_map(|(group, ranges)| {
            initialized_entries(ranges).map(move |(range, all)| (group * FAN_OUT + range, all))
        });
        ranges.flat_map(|(range, buckets)| {
            let numbered = ((range as u64) << self.bucket_bits..).zip(buckets);
            let non_empty = numbered.filter(|(_, count)| count.load(SeqCst) > 0);
            non_empty.map(|(number, count)| (number, count.swap(0, SeqCst)))
        })
    }

    fn take_extremes(&self) -> (f64, f64) {
        let (min, max) = (self.min.swap(u64::MAX, SeqCst), self.max.swap(0, SeqCst));
        (from_ordered_bits(min), from_ordered_bits(max))
    }

    /// Moves all values to `window`.
    pub(super) fn drain_into(&self, window: &mut Window) {
        let shift = MANTISSA_BITS - self.bucket_bits;
        let per_set = (RANGES as u64) << self.bucket_bits;
        let mut buckets = Vec::from_iter(self.take_buckets().map(|(number, count)| {
            let scale = if number < per_set { 1.0 } else { SUBNORMAL_SCALE };
            let first = (number % per_set) << shift;
            let [low, high] = [first, first + ((1 << shift) - 1)].map(from_ordered_bits);
            (low / scale, high / scale, count)
        }));
        buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
        window.add(buckets.into_iter(), self.take_extremes());
    }
}

impl ResetInChild for Sketch {
    fn reset_in_child(&self) {
        self.take_buckets().for_each(drop);
        self.take_extremes();
    }
}
