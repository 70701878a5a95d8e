//! A histogram taken apart and put together again, for formats that carry it whole.

use super::{Block, HistogramSnapshot};
use crate::registry::{Precision, Unit};
use tachometer_kernel::cut::sums::Extremes;

/// What a histogram consists of beside its buckets. It fits them: minimum and maximum are there if there are values, and the
/// one is not above the other.
#[derive(Debug)]
pub struct Parts<'a> {
    pub precision: Precision,
    pub unit: Unit,
    /// Ordinals (see [`HistogramCells::ordinals`]) and counts, ascending, no count zero.
    pub buckets: &'a [(usize, u64)],
    /// The exact sum of each octave with values, ascending; if they are not known, the sum of all.
    pub sums: Sums<'a>,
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
pub struct HistogramCells<'a>(pub(super) &'a HistogramSnapshot);

impl<'a> HistogramCells<'a> {
    /// The octaves that have counts, ascending: the octave, and the counts of all of its buckets.
    pub fn octaves(self) -> impl DoubleEndedIterator<Item = (usize, &'a [u64])> + Clone {
        self.0.blocks.iter().map(move |&block| (block.octave.into(), self.0.buckets_of(block)))
    }

    /// The exact sum of each octave that has values, ascending.
    pub fn octave_sums(self) -> impl Iterator<Item = u128> + 'a {
        self.0.blocks.iter().map(|block| block.sum)
    }

    /// The buckets that have counts, by ordinal: 0 is that of the value zero, and each octave's follow the last's.
    pub fn ordinals(self) -> impl Iterator<Item = (usize, u64)> + 'a {
        let shape = self.0.precision.shape();
        self.0.blocks.iter().flat_map(move |&block| {
            let first = match block.octave {
                0 => 0,
                later => shape.buckets(0) + (usize::from(later) - 1) * shape.buckets(1),
            };
            let cells = self.0.buckets_of(block).iter().enumerate();
            cells.filter(|(_, count)| **count > 0).map(move |(at, &count)| (first + at, count))
        })
    }

    /// Reads what tells of octaves and groups whether they changed, to have it in the processor's cache. The result means
    /// nothing.
    pub fn touch(self) -> u64 {
        let blocks = self.0.blocks.iter().map(|block| block.count);
        let groups = self.0.groups.iter().step_by(8).copied();
        blocks.chain(groups).fold(0, |bits, number| bits ^ number)
    }

    /// Bytes that the histogram takes beside itself.
    pub fn heap(self) -> usize {
        let HistogramSnapshot { blocks, cells, groups, .. } = self.0;
        size_of::<Block>() * blocks.capacity()
            + size_of::<u64>() * (cells.capacity() + groups.capacity())
    }
}

impl HistogramSnapshot {
    #[doc(hidden)]
    /// How many ordinals a precision has.
    pub fn most_ordinals(precision: Precision) -> usize {
        let shape = precision.shape();
        shape.buckets(0) + (shape.octaves() - 1) * shape.buckets(1)
    }

    #[doc(hidden)]
    /// How many octaves have values if these are all buckets.
    #[cfg(feature = "hdr-v2")]
    pub fn octaves_of(precision: Precision, buckets: &[(usize, u64)]) -> usize {
        let octave = |ordinal| place(precision, ordinal).0;
        buckets.chunk_by(|a, b| octave(a.0) == octave(b.0)).count()
    }

    #[doc(hidden)]
    /// The histogram that has these parts.
    pub fn from_parts(parts: Parts<'_>) -> HistogramSnapshot {
        let Parts { precision, unit, buckets, sums, extremes } = parts;
        let mut out = HistogramSnapshot::empty(precision, unit);
        for &(ordinal, count) in buckets {
            let (low, high) = ends(precision, ordinal);
            out.add(low, count, u128::from(low + (high - low).div_ceil(2)));
        }
        match sums {
            Sums::Octaves(sums) => {
                debug_assert_eq!(sums.len(), out.blocks.len(), "a sum for each octave");
                out.blocks.iter_mut().zip(sums).for_each(|(block, &sum)| block.sum = sum);
                out.sum = sums.iter().sum();
            }
            Sums::Total(total) => out.spread(total),
            Sums::Middles => {}
        }
        if let Some((min, max)) = extremes {
            out.extremes = Extremes { max, not_min: !min };
        }
        out
    }

    /// Gives the octaves sums that add up to `total`, each as near as may be to what its buckets allow.
    fn spread(&mut self, total: u128) {
        let shape = self.precision.shape();
        let mut rest = total;
        for block in &mut self.blocks {
            block.sum =
                (u128::from(shape.low(block.octave.into())) * u128::from(block.count)).min(rest);
            rest -= block.sum;
        }
        let last = self.blocks.len().saturating_sub(1);
        for (at, block) in self.blocks.iter_mut().enumerate() {
            let low = u128::from(shape.low(block.octave.into()));
            let highest = (2 * low).max(u128::from(shape.linear_max()) + 1) - 1;
            let room = (highest * u128::from(block.count)).saturating_sub(block.sum);
            let more = if at == last { rest } else { room.min(rest) };
            block.sum += more;
            rest -= more;
        }
        self.sum = self.blocks.iter().map(|block: &Block| block.sum).sum();
    }
}

/// Smallest and largest value of a bucket.
pub fn ends(precision: Precision, ordinal: usize) -> (u64, u64) {
    let (octave, index) = place(precision, ordinal);
    super::bucket_bounds(precision.shape(), octave, index)
}

/// The octave of a bucket, and its place in it.
fn place(precision: Precision, ordinal: usize) -> (usize, usize) {
    let half_bits = precision.shape().half_bits();
    // Octave 0 has two halves of as many buckets as each other octave.
    match ordinal >> half_bits {
        0 | 1 => (0, ordinal),
        half => (half - 1, ordinal & ((1 << half_bits) - 1)),
    }
}
