//! Splits a histogram into its parts and reassembles it, for lossless formats.
//!
//! An *octave* is a power-of-two range of values, which is divided into buckets of equal width.

use super::HistogramSnapshot;
use crate::histogram::HistogramExt as _;
use crate::{Precision, Unit};
use tachometer_kernel::histogram::{Cells, Counts, Extremes};

/// The parts from which a histogram is assembled. They must be consistent: an empty histogram has
/// no extremes, and the minimum does not exceed the maximum.
#[derive(Debug)]
pub struct Parts<'a> {
    /// The precision, which determines the buckets.
    pub precision: Precision,
    /// The unit of the values.
    pub unit: Unit,
    /// The ordinal (see [`HistogramCells::ordinals`]) and count of each non-empty bucket, in
    /// ascending order of ordinal.
    pub buckets: &'a [(usize, u64)],
    /// The sum of the values: for each octave if that is known, and otherwise in total.
    pub sums: Sums<'a>,
    /// The smallest and the largest value, if they are known.
    pub extremes: Option<(u64, u64)>,
}

/// The sum of a histogram that is being assembled.
#[derive(Clone, Copy, Debug)]
pub enum Sums<'a> {
    /// The sum of each non-empty octave, in ascending order of octave.
    Octaves(&'a [u128]),
    /// The sum of all values.
    Total(u128),
    /// The sum is unknown, and is estimated from the bucket midpoints.
    Midpoints,
}

/// A view of a histogram's bucket counts, for encoders and the history.
#[derive(Clone, Copy, Debug)]
pub struct HistogramCells<'a>(pub(crate) &'a Counts);

/// The heap size of a `Counts` in an `Arc`, which adds two reference counts.
const SHARED_COUNTS_BYTES: usize = 2 * size_of::<usize>() + size_of::<Counts>();

impl<'a> HistogramCells<'a> {
    /// Returns the index and the bucket counts of each non-empty octave, in ascending order.
    #[inline]
    pub fn octaves(self) -> impl Iterator<Item = (usize, Cells<'a>)> {
        self.0.octaves().map(|octave| (octave.index, octave.cells))
    }

    /// Returns the number of buckets in the non-empty octaves, including empty buckets.
    pub fn stored_buckets(self) -> usize {
        self.0.octaves().map(|octave| octave.cells.len()).sum()
    }

    /// Returns the exact sum of each non-empty octave, in ascending order of octave.
    pub fn octave_sums(self) -> impl Iterator<Item = u128> + 'a {
        self.0.octaves().map(|octave| octave.sum)
    }

    /// Returns the ordinal and count of each non-empty bucket. Ordinals number the buckets
    /// consecutively across octaves, starting with 0 for the value zero.
    #[inline]
    pub fn ordinals(self) -> impl Iterator<Item = (usize, u64)> + 'a {
        self.0.octaves().flat_map(move |octave| {
            let first = self.0.shape().first_ordinal(octave.index);
            octave.cells.non_empty().map(move |(index, count)| (first + index, count))
        })
    }

    /// Returns the size in bytes that the histogram's allocations would have if every count were
    /// stored in 64 bits. Small counts are actually stored in fewer bits.
    pub fn heap_bytes_at_full_width(self) -> usize {
        SHARED_COUNTS_BYTES + self.0.heap_bytes_at_full_width()
    }
}

impl Parts<'_> {
    /// Returns the histogram that has these parts.
    pub fn assemble(self) -> HistogramSnapshot {
        let Parts { precision, unit, buckets, sums, extremes } = self;
        let mut counts = Counts::new(precision.shape());
        for &(ordinal, count) in buckets {
            let (low, high) = bucket_range(precision, ordinal);
            let middle = low + (high - low).div_ceil(2);
            counts.add_bucket(low, count, u128::from(middle) * u128::from(count));
        }
        match sums {
            Sums::Octaves(sums) => counts.set_sums(sums),
            Sums::Total(total) => counts.set_sums(&distribute_sum(&counts, total)),
            Sums::Midpoints => {}
        }
        if let Some((min, max)) = extremes {
            counts.set_extremes(Extremes::new(min, max));
        }
        HistogramSnapshot::new(precision, unit, counts)
    }
}

/// Returns the total number of buckets at `precision`.
pub fn bucket_count_of(precision: Precision) -> usize {
    let shape = precision.shape();
    shape.first_ordinal(shape.octaves())
}

/// Returns the number of octaves that contain at least one of `buckets`.
#[cfg(feature = "hdr-v2")]
pub fn octaves_of(precision: Precision, buckets: &[(usize, u64)]) -> usize {
    let octave = |ordinal| locate(precision, ordinal).0;
    buckets.chunk_by(|a, b| octave(a.0) == octave(b.0)).count()
}

/// Splits `total` into a sum for each octave. As far as possible, each sum is consistent with the
/// octave's count and bounds.
fn distribute_sum(counts: &Counts, total: u128) -> Vec<u128> {
    let shape = counts.shape();
    let mut rest = total;
    // Removes up to `amount` from the undistributed rest, and returns the amount removed.
    let mut take = |amount: u128| {
        let taken = amount.min(rest);
        rest -= taken;
        taken
    };
    // First, each octave gets the smallest sum that its count allows. Then the octaves are topped
    // up in turn, each to its largest possible sum. Any remainder goes to the last octave.
    let minimum_sums = counts
        .octaves()
        .map(|octave| u128::from(shape.low(octave.index)) * u128::from(octave.count));
    let mut sums: Vec<_> = minimum_sums.map(&mut take).collect();
    for (sum, octave) in sums.iter_mut().zip(counts.octaves()) {
        let (_, highest) = shape.bounds(octave.index, octave.cells.len() - 1);
        *sum += take(u128::from(highest) * u128::from(octave.count) - *sum);
    }
    if let Some(last) = sums.last_mut() {
        *last += rest;
    }
    sums
}

/// Returns the smallest and the largest value of a bucket.
#[inline]
pub fn bucket_range(precision: Precision, ordinal: usize) -> (u64, u64) {
    let (octave, index) = locate(precision, ordinal);
    precision.shape().bounds(octave, index)
}

/// Returns the octave of a bucket, and its index within that octave.
#[inline]
fn locate(precision: Precision, ordinal: usize) -> (usize, usize) {
    let half_bits = precision.shape().half_bits();
    // Each octave has 2^`half_bits` buckets, except octave 0, which has twice as many.
    match ordinal >> half_bits {
        0 | 1 => (0, ordinal),
        high_bits => (high_bits - 1, ordinal & ((1 << half_bits) - 1)),
    }
}
