//! The cumulative counts of one histogram.

mod combine;
mod pieces;
mod record;
#[cfg(all(test, not(tachometer_loom)))]
mod tests;

use super::cells::{CellVec, any_width};
use super::{Cells, Extremes, Piece, Shape, Splits};
use crate::prefetch;
use std::ops::Range;

/// The buckets of a histogram, with its exact count, sum and extremes.
///
/// Only the octaves (power-of-two ranges) that have values take memory. All counts are stored with
/// the same integer width, from 8 to 64 bits, which grows when a count needs it. There is no spare
/// capacity, and memory is allocated only to add an octave or to widen the counts. Equality ignores
/// the width and the [pieces](Piece).
///
/// The counts of all buckets add up to [`Counts::count`] without overflow. When the total reaches
/// `u64::MAX`, which takes an unrealistically large `n` in [`Counts::record_n`], the histogram is
/// *full*. It then leaves out all further values, so that its buckets and its sum still agree.
#[derive(Clone, Debug)]
pub struct Counts {
    shape: Shape,
    count: u64,
    sum: u128,
    extremes: Extremes,
    /// The octaves that have values, ascending.
    entries: Vec<OctaveEntry>,
    /// The buckets of those octaves, in the same order.
    cells: CellVec,
    splits: Option<&'static Splits>,
    pieces: Box<[Piece]>,
}

impl PartialEq for Counts {
    fn eq(&self, other: &Counts) -> bool {
        (self.shape, self.count, self.sum, self.extremes)
            == (other.shape, other.count, other.sum, other.extremes)
            && self.entries == other.entries
            && self.cells == other.cells
    }
}

impl Eq for Counts {}

/// The totals of one octave and the position of its buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OctaveEntry {
    octave: u8,
    /// The index of the first bucket in [`Counts::cells`].
    start: u32,
    count: u64,
    sum: u128,
}

impl OctaveEntry {
    /// Returns the indices of this octave's buckets in [`Counts::cells`].
    #[inline]
    fn range(&self, shape: Shape) -> Range<usize> {
        let start = self.start as usize;
        start..start + shape.buckets(self.octave.into())
    }
}

/// An octave that has values.
#[derive(Clone, Copy, Debug)]
pub struct Octave<'a> {
    /// The number of this octave in the [`Shape`], counted from zero.
    pub index: usize,
    /// The number of values.
    pub count: u64,
    /// The sum of the values.
    pub sum: u128,
    /// The counts of all buckets in the octave.
    pub cells: Cells<'a>,
}

impl Counts {
    /// Creates an empty histogram without allocating.
    pub fn new(shape: Shape) -> Counts {
        Counts {
            shape,
            count: 0,
            sum: 0,
            extremes: Extremes { max: 0, not_min: 0 },
            entries: Vec::new(),
            cells: CellVec::U8(Vec::new()),
            splits: None,
            pieces: Box::default(),
        }
    }

    /// The bucket layout.
    #[inline]
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// The number of values.
    #[inline]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The sum of the values.
    #[inline]
    pub fn sum(&self) -> u128 {
        self.sum
    }

    /// The smallest and the largest value.
    #[inline]
    pub fn extremes(&self) -> Extremes {
        self.extremes
    }

    /// The size of the heap allocations in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.entries.capacity() * size_of::<OctaveEntry>()
            + self.cells.heap_bytes()
            + size_of_val(&*self.pieces)
    }

    /// Returns the size in bytes that [`Counts::heap_bytes`] would report if every count were 64
    /// bits wide.
    pub fn heap_bytes_at_full_width(&self) -> usize {
        self.entries.capacity() * size_of::<OctaveEntry>() + self.cells.len() * size_of::<u64>()
    }

    /// The octaves that have values, ascending.
    #[inline]
    pub fn octaves(&self) -> impl DoubleEndedIterator<Item = Octave<'_>> + Clone {
        self.entries.iter().map(|entry| self.view(entry))
    }

    /// The lower bound, upper bound and count of each bucket that is not empty, in ascending order.
    /// Both bounds are inclusive.
    #[inline]
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64, u64)> {
        self.octaves().flat_map(move |octave| {
            octave.cells.non_empty().map(move |(index, count)| {
                let (low, high) = self.shape.bounds(octave.index, index);
                (low, high, count)
            })
        })
    }

    /// The upper bound of the bucket that holds the `rank`th smallest value, counted from 1. `None`
    /// if there are fewer values.
    pub fn bound_at_rank(&self, rank: u64) -> Option<u64> {
        let mut below = 0;
        for octave in self.octaves() {
            if below + octave.count < rank {
                below += octave.count;
                continue;
            }
            let (index, _) = octave.cells.non_empty().find(|(_, count)| {
                below += count;
                below >= rank
            })?;
            return Some(self.shape.bounds(octave.index, index).1);
        }
        None
    }

    /// For each of the ascending `bounds`, the number of values up to it. That is exact for the
    /// bounds that the values were counted with. Any other bound includes its whole bucket.
    #[inline]
    pub fn cumulative(&self, bounds: &[u64]) -> impl Iterator<Item = u64> {
        let (mut entries, mut pieces) = (&self.entries[..], &self.pieces[..]);
        // `below` counts the values in the octaves before `entries`. `partial` counts the values in
        // the first `counted` buckets of `entries[0]`.
        let (mut below, mut partial, mut counted) = (0, 0, 0);
        bounds.iter().map(move |&bound| {
            let octave = self.shape.octave(bound);
            while let [entry, rest @ ..] = entries
                && u32::from(entry.octave) < octave
            {
                below += entry.count;
                entries = rest;
                (partial, counted) = (0, 0);
            }
            let Some(entry) = entries.first().filter(|entry| u32::from(entry.octave) == octave)
            else {
                return below;
            };
            let (cells, end) = (self.view(entry).cells, self.shape.locate(bound).1 + 1);
            // Add up the shorter run of buckets.
            partial = if end - counted <= cells.len() - end {
                partial + cells.sum(counted..end)
            } else {
                entry.count - cells.sum(end..cells.len())
            };
            counted = end;

            while let [piece, rest @ ..] = pieces
                && piece.above.bound < bound
            {
                pieces = rest;
            }
            let (_, high) = self.shape.bucket_of(bound);
            let above = pieces.iter().take_while(|piece| piece.above.bound < high);
            let above = above.map(|piece| piece.count).fold(0, u64::saturating_add);
            // A full histogram, or bad input, can have a bucket with fewer values than its pieces.
            below + partial - above.min(cells.get(end - 1))
        })
    }

    /// [Prefetches](prefetch) the octaves and buckets.
    #[inline]
    pub fn prefetch(&self) {
        prefetch::slice(&self.entries);
        any_width!(CellVec, &self.cells, cells => prefetch::slice(cells));
    }

    /// Replaces the extremes.
    pub fn set_extremes(&mut self, extremes: Extremes) {
        self.extremes = extremes;
    }

    /// Replaces the sums of the octaves that have values, in ascending order.
    pub fn set_sums(&mut self, sums: &[u128]) {
        debug_assert_eq!(sums.len(), self.entries.len(), "one sum for each octave");
        for (entry, &sum) in self.entries.iter_mut().zip(sums) {
            entry.sum = sum;
        }
        self.sum = self.entries.iter().map(|entry| entry.sum).fold(0, u128::saturating_add);
    }

    #[inline]
    fn view(&self, entry: &OctaveEntry) -> Octave<'_> {
        let cells = self.cells.slice(entry.range(self.shape));
        Octave { index: entry.octave.into(), count: entry.count, sum: entry.sum, cells }
    }

    /// The position of `octave` in `entries`, or where to insert it.
    #[inline]
    fn position(&self, octave: usize) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&octave, |entry| entry.octave.into())
    }

    /// The number of values that can still be added.
    #[inline]
    pub(crate) fn room(&self) -> u64 {
        u64::MAX - self.count
    }

    /// Adds `(bucket index, count)` pairs and the `sum` of their values to an octave, as far as there
    /// is room. At least one count must be nonzero.
    ///
    /// The caller must then widen the extremes, and call [`Counts::fit_if_full`].
    #[inline]
    fn add(&mut self, octave: usize, buckets: impl IntoIterator<Item = (usize, u64)>, sum: u128) {
        let room @ 1.. = self.room() else { return };
        let position = self.position(octave).unwrap_or_else(|position| {
            self.insert_octave(position, octave);
            position
        });
        let entry = &mut self.entries[position];
        let (mut count, mut offered) = (0, 0);
        for (index, n) in buckets {
            let fitting = n.min(room - count);
            self.cells.add(entry.start as usize + index, fitting);
            count += fitting;
            offered += u128::from(n);
        }
        let sum = if offered == count.into() { sum } else { sum / offered * u128::from(count) };
        entry.count += count;
        entry.sum = entry.sum.saturating_add(sum);
        self.count += count;
        self.sum = self.sum.saturating_add(sum);
    }

    /// Inserts an entry for `octave` at `position` in `entries`, with empty buckets.
    #[cold]
    fn insert_octave(&mut self, position: usize, octave: usize) {
        let len = self.shape.buckets(octave);
        let start = self.entries.get(position).map_or(self.cells.len() as u32, |next| next.start);
        self.cells.insert(start as usize, len);
        for later in self.entries[position..].iter_mut() {
            later.start += len as u32;
        }
        self.entries.reserve_exact(1);
        self.entries
            .insert(position, OctaveEntry { octave: octave as u8, start, count: 0, sum: 0 });
    }

    /// Makes the sums and the extremes agree with the buckets if the histogram has just become full,
    /// because they may include values that were left out.
    #[inline]
    fn fit_if_full(&mut self) {
        if self.room() == 0 {
            self.fit_to_buckets();
        }
    }

    #[cold]
    fn fit_to_buckets(&mut self) {
        let sums = Vec::from_iter(self.octaves().map(|octave| {
            let (mut least, mut most) = (0, 0);
            for (index, n) in octave.cells.non_empty() {
                let (low, high) = self.shape.bounds(octave.index, index);
                least += u128::from(low) * u128::from(n);
                most += u128::from(high) * u128::from(n);
            }
            octave.sum.clamp(least, most)
        }));
        self.set_sums(&sums);
        let bounds = || self.buckets().map(|(low, high, _)| (low, high));
        let ends = bounds().next().zip(bounds().last());
        if let Some((first, last)) = ends {
            self.extremes = record::fit_extremes(self.extremes, first, last);
        }
    }
}
