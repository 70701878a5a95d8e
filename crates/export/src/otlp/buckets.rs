//! OTLP exponential buckets: a scale, the index of the first bucket, and consecutive counts.
//!
//! Bucket `i` holds the values in `(b^i, b^(i+1)]` with `b = 2^(2^-scale)`; Prometheus gives it the
//! index `i + 1`. Buckets `2j` and `2j + 1` merge into bucket `j` of the next coarser scale, so the
//! number of buckets can be halved without splitting a count. A data point holds every bucket from
//! the first non-empty one to the last. It uses the finest scale at which their number is within
//! the encoder's bucket limit.
//!
//! The engine records values in HDR buckets, and the count of each OTLP bucket is the sum of a
//! range of those. Each scale has a table of these ranges. Tables are indexed by ordinal: an HDR
//! bucket's position among all HDR buckets.

use crate::exponential::{self, TABLE_COUNT, above_powers_of_two, table_index};
use once_cell::race::OnceBox;
use std::ops::Range;
use tachometer_engine::columns::{Extremes, HistogramIncrease, shape_of};
use tachometer_engine::{HistogramSnapshot, Precision, Unit};

/// The buckets of one data point. Reuse it to avoid allocations.
#[derive(Debug, Default)]
pub(super) struct Buckets {
    pub(super) scale: i32,
    pub(super) zero_count: u64,
    /// The OTLP index of the bucket in `counts[0]`.
    pub(super) offset: i32,
    pub(super) counts: Vec<u64>,
}

/// The position of an HDR bucket: its octave (power-of-two range) and its index in that octave.
type HdrBucket = (usize, usize);

impl Buckets {
    /// Fills at most `limit` buckets from `increase`. Returns the first and last non-empty HDR
    /// buckets.
    #[inline]
    pub(super) fn fill(
        &mut self,
        precision: Precision,
        unit: Unit,
        increase: &HistogramIncrease,
        limit: usize,
    ) -> Option<(HdrBucket, HdrBucket)> {
        let octaves = increase.octaves();
        self.scale = exponential::schema(precision);
        self.offset = 0;
        self.zero_count = 0;
        self.counts.clear();
        let (first, last) = occupied_ends(octaves.clone())?;

        // The first HDR bucket counts the values that are zero.
        let mut first_positive = Some(first);
        if first == (0, 0) {
            self.zero_count = octaves.clone().next().map_or(0, |(_, hdr_counts)| hdr_counts[0]);
            first_positive = octaves.clone().find_map(|(octave, hdr_counts)| {
                let start = usize::from(octave == 0);
                Some((octave, start + hdr_counts[start..].iter().position(is_occupied)?))
            });
        }
        let Some(first_positive) = first_positive else { return Some((first, last)) };

        let ordinal =
            |(octave, index): HdrBucket| shape_of(precision).first_ordinal(octave) + index;
        let (low, high) = (ordinal(first_positive), ordinal(last));
        let moving = above_powers_of_two(increase.pieces().iter().copied(), precision, unit)
            .filter(|(ordinal, _)| (low..=high).contains(ordinal));
        let high = high + usize::from(moving.clone().any(|(ordinal, _)| ordinal == high));
        let table =
            Table::finest_fitting(precision, unit, |table| table.bucket_count(low, high) <= limit);
        self.scale -= table.shift;
        self.offset = table.indexes[low];
        self.counts.resize(table.bucket_count(low, high), 0);
        for (octave, hdr_counts) in octaves {
            table.add(self, hdr_counts, ordinal((octave, 0)), low..high + 1);
        }
        for (ordinal, count) in moving {
            let [from, to] = [0, 1].map(|up| (table.indexes[ordinal + up] - self.offset) as usize);
            // A piece from bad input can have more values than its bucket.
            let count = count.min(self.counts[from]);
            self.counts[from] -= count;
            self.counts[to] += count;
        }
        if self.counts[0] == 0 {
            self.counts.remove(0);
            self.offset += 1;
        }
        Some((first, last))
    }
}

#[inline]
fn is_occupied(count: &u64) -> bool {
    *count > 0
}

/// Returns the first and last non-empty HDR buckets.
#[inline]
pub(super) fn occupied_ends<'a>(
    mut octaves: impl DoubleEndedIterator<Item = (usize, &'a [u64])> + Clone,
) -> Option<(HdrBucket, HdrBucket)> {
    let last = octaves
        .clone()
        .rev()
        .find_map(|(octave, counts)| Some((octave, counts.iter().rposition(is_occupied)?)))?;
    let first = octaves
        .find_map(|(octave, counts)| Some((octave, counts.iter().position(is_occupied)?)))?;
    Some((first, last))
}

/// Returns the minimum and maximum of a delta whose first and last non-empty buckets are `ends`.
///
/// `interval_extremes` holds the exact minimum and maximum since the engine's previous snapshot.
/// Each is used if it lies in the corresponding end bucket. Otherwise, the result is that bucket's
/// outer bound, clamped to the all-time minimum or maximum of `current`, the cumulative histogram.
#[inline]
pub(super) fn delta_extremes(
    ends: Option<(HdrBucket, HdrBucket)>,
    current: &HistogramSnapshot,
    interval_extremes: Option<Extremes>,
) -> Option<(u64, u64)> {
    let bounds = |(octave, index): HdrBucket| shape_of(current.precision()).bounds(octave, index);
    let (first, last) = ends?;
    let (first_low, first_high) = bounds(first);
    let (last_low, last_high) = bounds(last);
    let mut min = first_low.max(current.min()?);
    let mut max = last_high.min(current.max()?);
    if let Some(exact) = interval_extremes
        && !exact.is_empty()
    {
        // The minimum is stored with its bits inverted.
        let exact_min = !exact.not_min;
        if (first_low..=first_high).contains(&exact_min) {
            min = exact_min;
        }
        if (last_low..=last_high).contains(&exact.max) {
            max = exact.max;
        }
    }
    Some((min, max))
}

/// Maps HDR buckets to OTLP buckets at one scale.
#[derive(Debug)]
struct Table {
    /// How many steps coarser this scale is than the finest one for the precision.
    shift: i32,
    /// The OTLP index of each HDR bucket, by ordinal. Ordinal 0 counts zeros and has no index, so
    /// its entry repeats that of ordinal 1.
    indexes: Vec<i32>,
    /// For each OTLP bucket from `indexes[0]` upwards, the ordinal just past its last HDR bucket.
    ends: Vec<usize>,
}

/// The number of scales for each precision. This is enough to get from 256 buckets per power of two
/// down to two buckets in total, one on each side of 1.
const SCALE_COUNT: usize = 16;

impl Table {
    /// Returns the finest table that `fits`, or the coarsest if none does.
    #[inline]
    fn finest_fitting(
        precision: Precision,
        unit: Unit,
        fits: impl Fn(&Table) -> bool,
    ) -> &'static Table {
        static TABLES: [[OnceBox<Table>; SCALE_COUNT]; TABLE_COUNT] =
            [const { [const { OnceBox::new() }; SCALE_COUNT] }; TABLE_COUNT];
        let tables = &TABLES[table_index(precision, unit)];
        let table = |shift: usize| {
            tables[shift].get_or_init(|| Box::new(Table::new(precision, unit, shift as i32)))
        };
        (0..SCALE_COUNT)
            .map(table)
            .find(|table| fits(table))
            .unwrap_or_else(|| table(SCALE_COUNT - 1))
    }

    #[inline]
    fn new(precision: Precision, unit: Unit, shift: i32) -> Table {
        let prometheus_indexes = exponential::indexes(precision, unit);
        let mut indexes: Vec<i32> =
            prometheus_indexes.iter().map(|&index| (i32::from(index) - 1) >> shift).collect();
        indexes[0] = indexes[1];
        let mut ends = Vec::new();
        for (ordinal, &index) in indexes.iter().enumerate() {
            let bucket = (index - indexes[0]) as usize;
            ends.resize(bucket + 1, ordinal);
            ends[bucket] = ordinal + 1;
        }
        Table { shift, indexes, ends }
    }

    /// Returns the number of buckets that the ordinals `low..=high` span.
    #[inline]
    fn bucket_count(&self, low: usize, high: usize) -> usize {
        (self.indexes[high] - self.indexes[low]) as usize + 1
    }

    /// Adds the HDR buckets within `ordinals` to `buckets`. `base` is the ordinal of
    /// `hdr_counts[0]`.
    #[inline]
    fn add(&self, buckets: &mut Buckets, hdr_counts: &[u64], base: usize, ordinals: Range<usize>) {
        let mut start = ordinals.start.max(base);
        let end = ordinals.end.min(base + hdr_counts.len());
        if start >= end {
            return;
        }
        let mut hdr_counts = &hdr_counts[start - base..end - base];
        let bucket = (self.indexes[start] - self.indexes[0]) as usize;
        let counts = &mut buckets.counts[(self.indexes[start] - buckets.offset) as usize..];
        for (count, &bucket_end) in counts.iter_mut().zip(&self.ends[bucket..]) {
            if bucket_end >= end {
                *count += sum(hdr_counts);
                break;
            }
            let (in_bucket, remaining) = hdr_counts.split_at(bucket_end - start);
            *count += sum(in_bucket);
            start = bucket_end;
            hdr_counts = remaining;
        }
    }
}

/// Sums a short slice. The loop is unrolled manually, because a slice has at most a few dozen
/// counts, whereas the compiler optimizes a plain loop for hundreds of elements.
#[inline(always)]
fn sum(hdr_counts: &[u64]) -> u64 {
    let (eights, rest) = hdr_counts.as_chunks::<8>();
    let mut sum = 0;
    for [a, b, c, d, e, f, g, h] in eights {
        sum += ((a + b) + (c + d)) + ((e + f) + (g + h));
    }
    sum + match rest {
        [] => 0,
        [a] => *a,
        [a, b] => a + b,
        [a, b, c] => a + b + c,
        [a, b, c, d] => (a + b) + (c + d),
        [a, b, c, d, e] => (a + b) + (c + d) + e,
        [a, b, c, d, e, f] => (a + b) + (c + d) + (e + f),
        [a, b, c, d, e, f, g, ..] => (a + b) + (c + d) + (e + f) + g,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_hdr_bucket_is_within_the_range_of_its_otlp_bucket() {
        for precision in [Precision::One, Precision::Two, Precision::Three] {
            for unit in [Unit::None, Unit::Nanoseconds] {
                for shift in 0..SCALE_COUNT as i32 {
                    let table = Table::new(precision, unit, shift);
                    for (ordinal, &index) in table.indexes.iter().enumerate() {
                        let bucket = (index - table.indexes[0]) as usize;
                        let from = bucket.checked_sub(1).map_or(0, |before| table.ends[before]);
                        assert!((from..table.ends[bucket]).contains(&ordinal), "{ordinal}");
                    }
                    assert!(table.ends.is_sorted());
                }
            }
        }
    }

    #[test]
    fn every_value_fits_into_two_buckets_at_a_coarse_enough_scale() {
        for precision in [Precision::One, Precision::Two, Precision::Three] {
            for unit in [Unit::None, Unit::Nanoseconds] {
                let ordinals = exponential::indexes(precision, unit).len();
                let table = Table::finest_fitting(precision, unit, |table| {
                    table.bucket_count(1, ordinals - 1) <= 2
                });
                assert!(table.bucket_count(1, ordinals - 1) <= crate::limits::MIN_OTLP_BUCKETS);
            }
        }
    }
}
