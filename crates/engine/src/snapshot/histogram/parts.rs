//! A histogram taken apart and put together again, for formats that carry it whole.

use super::HistogramSnapshot;
use crate::registry::{Precision, Unit};
use tachometer_kernel::histogram::{Cells, Counts, Extremes};

/// What a histogram consists of beside its buckets. It fits them: minimum and maximum are there if there are values, and the
/// one is not above the other.
#[derive(Debug)]
pub struct Parts<'a> {
    /// The precision, which determines the buckets.
    pub precision: Precision,
    /// The unit of the values.
    pub unit: Unit,
    /// Ordinals (see [`HistogramCells::ordinals`]) and counts, ascending, no count zero.
    pub buckets: &'a [(usize, u64)],
    /// The exact sum of each octave with values, ascending; if they are not known, the sum of all.
    pub sums: Sums<'a>,
    /// The smallest and the largest value, if they are known.
    pub extremes: Option<(u64, u64)>,
}

/// The sum of a histogram that is put together.
#[derive(Clone, Copy, Debug)]
pub enum Sums<'a> {
    /// By octave, in the order of the buckets.
    Octaves(&'a [u128]),
    /// All in one.
    Total(u128),
    /// Not known: each value counts with the middle of its bucket.
    Middles,
}

/// The cells of a histogram, for encoders and the history.
#[derive(Clone, Copy, Debug)]
pub struct HistogramCells<'a>(pub(super) &'a Counts);

/// The size of the allocation behind an `Arc<Counts>`.
const SHARED_COUNTS: usize = 2 * size_of::<usize>() + size_of::<Counts>();

impl<'a> HistogramCells<'a> {
    /// The octaves that have counts, ascending: the octave, and the counts of all of its buckets.
    #[inline]
    pub fn octaves(self) -> impl Iterator<Item = (usize, Cells<'a>)> {
        self.0.octaves().map(|octave| (octave.index, octave.cells))
    }

    /// The number of buckets in those octaves, including empty ones.
    pub fn stored_buckets(self) -> usize {
        self.0.octaves().map(|octave| octave.cells.len()).sum()
    }

    /// The exact sum of each octave that has values, ascending.
    pub fn octave_sums(self) -> impl Iterator<Item = u128> + 'a {
        self.0.octaves().map(|octave| octave.sum)
    }

    /// The buckets that have counts, by ordinal: 0 is that of the value zero, and each octave's follow the last's.
    #[inline]
    pub fn ordinals(self) -> impl Iterator<Item = (usize, u64)> + 'a {
        self.0.octaves().flat_map(move |octave| {
            let first = self.0.shape().first_ordinal(octave.index);
            octave.cells.non_empty().map(move |(index, count)| (first + index, count))
        })
    }

    /// Loads the totals of the octaves into the CPU cache. The result means nothing.
    pub fn touch(self) -> u64 {
        self.0.octaves().fold(0, |bits, octave| bits ^ octave.count)
    }

    /// The bytes in the histogram's three allocations, which its clones share.
    pub fn heap(self) -> usize {
        SHARED_COUNTS + self.0.heap()
    }

    /// What [`HistogramCells::heap`] would be with 64 bits for every bucket.
    pub fn widest_heap(self) -> usize {
        SHARED_COUNTS + self.0.widest_heap()
    }
}

impl Parts<'_> {
    /// Returns the histogram that has these parts.
    pub fn assemble(self) -> HistogramSnapshot {
        let Parts { precision, unit, buckets, sums, extremes } = self;
        let mut counts = Counts::new(precision.shape());
        for &(ordinal, count) in buckets {
            let (low, high) = ends(precision, ordinal);
            let middle = low + (high - low).div_ceil(2);
            counts.add_bucket(low, count, u128::from(middle) * u128::from(count));
        }
        match sums {
            Sums::Octaves(sums) => counts.set_sums(sums),
            Sums::Total(total) => counts.set_sums(&spread(&counts, total)),
            Sums::Middles => {}
        }
        if let Some((min, max)) = extremes {
            counts.set_extremes(Extremes::new(min, max));
        }
        HistogramSnapshot::new(precision, unit, counts)
    }
}

/// How many ordinals a precision has.
pub fn most_ordinals(precision: Precision) -> usize {
    let shape = precision.shape();
    shape.first_ordinal(shape.octaves())
}

/// How many octaves have values if these are all buckets.
#[cfg(feature = "hdr-v2")]
pub fn octaves_of(precision: Precision, buckets: &[(usize, u64)]) -> usize {
    let octave = |ordinal| place(precision, ordinal).0;
    buckets.chunk_by(|a, b| octave(a.0) == octave(b.0)).count()
}

/// Splits `total` into a sum for each octave, as near as possible to what its count allows.
fn spread(counts: &Counts, total: u128) -> Vec<u128> {
    let shape = counts.shape();
    let mut rest = total;
    let mut take = |wanted: u128| {
        let taken = wanted.min(rest);
        rest -= taken;
        taken
    };
    let least = counts.octaves().map(|it| u128::from(shape.low(it.index)) * u128::from(it.count));
    let mut sums: Vec<_> = least.map(&mut take).collect();
    for (sum, octave) in sums.iter_mut().zip(counts.octaves()) {
        let (_, highest) = shape.bounds(octave.index, octave.cells.len() - 1);
        *sum += take(u128::from(highest) * u128::from(octave.count) - *sum);
    }
    if let Some(last) = sums.last_mut() {
        *last += rest;
    }
    sums
}

/// Smallest and largest value of a bucket.
#[inline]
pub fn ends(precision: Precision, ordinal: usize) -> (u64, u64) {
    let (octave, index) = place(precision, ordinal);
    precision.shape().bounds(octave, index)
}

/// The octave of a bucket, and its place in it.
#[inline]
fn place(precision: Precision, ordinal: usize) -> (usize, usize) {
    let half_bits = precision.shape().half_bits();
    // Octave 0 has two halves of as many buckets as each other octave.
    match ordinal >> half_bits {
        0 | 1 => (0, ordinal),
        half => (half - 1, ordinal & ((1 << half_bits) - 1)),
    }
}
