//! Converts HDR buckets to the base-2 exponential buckets of Prometheus native histograms and
//! OpenTelemetry exponential histograms.
//!
//! A *schema* `s` divides each power of two into `2^s` buckets. Bucket `i` holds the values in
//! `(b^(i-1), b^i]` with `b = 2^(2^-s)`, in the exported unit
//! (<https://prometheus.io/docs/specs/native_histograms/#schema>). OpenTelemetry gives the same
//! bucket the index `i - 1`. The schema is chosen from the histogram's precision, so that an
//! exponential bucket is at least as wide as an HDR bucket.
//!
//! Each HDR bucket maps to the exponential bucket that contains its lowest value. A power of two
//! therefore lands in the bucket that has it as its upper bound. If that power is an exported bound,
//! the values just above it are known, and [move up](above_powers_of_two), so its count is exact.

use once_cell::race::OnceBox;
use tachometer_engine::columns::{Cells, HistogramExt as _, Piece, shape_of};
use tachometer_engine::{HistogramSnapshot, Precision, Unit};

/// Returns the schema for a precision. The three schemas have 8, 64 and 256 buckets per power of
/// two, where HDR has 16, 128 and 1024.
#[inline]
pub(crate) const fn schema(precision: Precision) -> i32 {
    match precision {
        Precision::One => 3,
        Precision::Two => 6,
        Precision::Three => 8,
    }
}

/// Returns the ordinal of the HDR bucket and the count of each piece that lies above a power of two
/// in its HDR bucket. Those values belong to the exponential bucket of the next ordinal.
#[inline]
pub(crate) fn above_powers_of_two(
    pieces: impl Iterator<Item = Piece> + Clone,
    precision: Precision,
    unit: Unit,
) -> impl Iterator<Item = (usize, u64)> + Clone {
    let (shape, divisor) = (shape_of(precision), unit.divisor() as f64);
    // Clearing the mantissa of a float leaves the greatest power of two that does not exceed it.
    let last_power =
        move |value: u64| f64::from_bits((value as f64 / divisor).to_bits() >> 52 << 52);
    pieces.filter_map(move |Piece { above, count }| {
        let (octave, bucket) = shape.locate(above.bound);
        let (low, high) = shape.bounds(octave, bucket);
        let is_above = above.bound < high
            && high < u64::MAX
            && last_power(above.bound) * divisor >= low as f64;
        is_above.then(|| (shape.first_ordinal(octave) + bucket, count))
    })
}

/// Returns the index and the count of the values that the HDR buckets of a float histogram omit. Its
/// bounds must not be negative.
///
/// Only the explicit bucket of such a value is known, so it counts at that bucket's upper bound, or
/// just above the last bound.
#[inline]
fn omitted_by_index(histogram: &HistogramSnapshot) -> Vec<(i16, u64)> {
    let schema = schema(histogram.precision());
    let index_of = |bound: f64| match histogram.explicit().and_then(|it| it.bounds().last()) {
        _ if bound.is_finite() => index(bound, schema),
        Some(&last) if last > 0.0 => index(last, schema).saturating_add(1),
        // No positive bound says how large the values are.
        _ => 0,
    };
    histogram.omitted().into_iter().map(|(bound, count)| (index_of(bound), count)).collect()
}

/// An integer type for counts, with wrapping arithmetic.
pub(crate) trait WrappingCount: Copy + Default + Into<u64> {
    fn truncate(count: u64) -> Self;

    /// Returns `counts` if they are 32 bits wide.
    fn as_narrow(counts: &[Self]) -> Option<&[u32]>;

    #[inline]
    fn plus(self, count: u64) -> Self {
        Self::truncate(self.into().wrapping_add(count))
    }

    #[inline]
    fn minus(self, other: Self) -> u64 {
        Self::truncate(self.into().wrapping_sub(other.into())).into()
    }
}

impl WrappingCount for u64 {
    #[inline]
    fn truncate(count: u64) -> u64 {
        count
    }

    #[inline]
    fn as_narrow(_: &[u64]) -> Option<&[u32]> {
        None
    }
}

impl WrappingCount for u32 {
    #[inline]
    fn truncate(count: u64) -> u32 {
        count as u32
    }

    #[inline]
    fn as_narrow(counts: &[u32]) -> Option<&[u32]> {
        Some(counts)
    }
}

/// The number of buckets in a block: one per bit of a word.
pub(crate) const BLOCK_LEN: usize = u64::BITS as usize;

/// A histogram's counts by exponential bucket. Reuse it to avoid allocations.
#[derive(Debug, Default)]
pub(crate) struct Buckets<T> {
    /// The count of the zero bucket: the number of values that are zero.
    pub(crate) zero_count: u64,
    /// The exponential index of the first bucket.
    pub(crate) first_index: i32,
    /// The count of each bucket except the zero bucket, padded with zeros to whole blocks.
    pub(crate) counts: Vec<T>,
    /// For each block, a bitmap of its non-empty buckets.
    pub(crate) bitmaps: Vec<u64>,
    /// A zero, then the cumulative counts of one chunk of HDR buckets.
    sums: Vec<T>,
}

impl<T: WrappingCount> Buckets<T> {
    /// Sets the counts to those of `histogram`.
    ///
    /// The newest values are read from the histogram's log, because merging them into the HDR
    /// buckets would copy all of those.
    #[inline]
    pub(crate) fn fill(&mut self, histogram: &HistogramSnapshot) {
        let table = Table::get(histogram.precision(), histogram.unit());
        let shape = shape_of(histogram.precision());
        let (hdr_counts, logged) = histogram.counts().parts();
        let ordinal_of = |value| {
            let (octave, bucket) = shape.locate(value);
            shape.first_ordinal(octave) + bucket
        };
        let ends = hdr_counts.octaves().map(|octave| {
            let first = shape.first_ordinal(octave.index);
            (first, first + octave.cells.len() - 1)
        });
        let ends = ends.chain(logged.clone().map(ordinal_of).map(|ordinal| (ordinal, ordinal)));
        let exceeded = logged.clone().filter_map(|value| hdr_counts.splits()?.exceeded_by(value));
        let logged_pieces = exceeded.map(|above| Piece { above, count: 1 });
        let pieces = hdr_counts.pieces().iter().copied().chain(logged_pieces);
        let (low, high) = ends.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).unwrap_or_default();
        // The ordinal 0 is the zero bucket, which has no index. A piece can move up by one index.
        let (first, last) = (table.indexes[low.max(1)], table.indexes[high.max(1)] + 1);
        let omitted = omitted_by_index(histogram);
        let indexes = omitted.iter().map(|it| it.0).filter(|index| *index != ZERO_BUCKET);
        self.reset(indexes.clone().fold(first, i16::min), indexes.fold(last, i16::max));

        let mut has_bitmaps = true;
        for octave in hdr_counts.octaves() {
            let first = shape.first_ordinal(octave.index);
            match octave.cells {
                Cells::U8(cells) if first == 0 || octave.count <= cells.len() as u64 / 3 => {
                    self.add_sparse(&table.indexes[first..], cells);
                    continue;
                }
                // In the first octave, neighbours can be several exponential buckets apart.
                cells if first == 0 => {
                    cells
                        .non_empty()
                        .for_each(|(bucket, count)| self.add(table.indexes[bucket], count));
                    continue;
                }
                Cells::U8(cells) => self.add_dense(table, first, cells),
                Cells::U16(cells) => self.add_dense(table, first, cells),
                Cells::U32(cells) => self.add_dense(table, first, cells),
                Cells::U64(cells) => self.add_dense(table, first, cells),
            }
            has_bitmaps = false;
        }
        logged.for_each(|value| self.add(table.indexes[ordinal_of(value)], 1));
        if !has_bitmaps {
            self.compute_bitmaps();
        }
        for (ordinal, count) in above_powers_of_two(pieces, histogram.precision(), histogram.unit())
        {
            self.move_up(table.indexes[ordinal], count);
        }
        omitted.into_iter().for_each(|(index, count)| self.add(index, count));
    }

    /// Moves `count` values from the bucket `index` to the next one.
    #[inline]
    fn move_up(&mut self, index: i16, count: u64) {
        // A piece from bad input can have more values than its bucket.
        let position = (i32::from(index) - self.first_index) as usize;
        let count = self.counts.get(position).map_or(0, |&held| count.min(held.into()));
        if count > 0 {
            let rest = self.counts[position].into() - count;
            self.counts[position] = T::truncate(rest);
            self.bitmaps[position / BLOCK_LEN] &= !(u64::from(rest == 0) << (position % BLOCK_LEN));
            self.add(index + 1, count);
        }
    }

    /// Empties the buckets, and makes them cover the indexes from `first` to `last`.
    #[inline]
    fn reset(&mut self, first: i16, last: i16) {
        (self.zero_count, self.first_index) = (0, first.into());
        let blocks = (i32::from(last) - self.first_index) as usize / BLOCK_LEN + 1;
        self.bitmaps.clear();
        self.bitmaps.reserve(blocks.next_power_of_two());
        self.bitmaps.resize(blocks, 0);
        self.counts.clear();
        self.counts.reserve(blocks.next_power_of_two() * BLOCK_LEN);
        self.counts.resize(blocks * BLOCK_LEN, T::default());
        self.sums.resize(SUMS_LEN, T::default());
    }

    /// Adds `count`, which must not be zero, to the bucket `index`.
    #[inline(always)]
    fn add(&mut self, index: i16, count: u64) {
        if index == ZERO_BUCKET {
            self.zero_count += count;
            return;
        }
        let position = (i32::from(index) - self.first_index) as usize;
        self.counts[position] = self.counts[position].plus(count);
        self.bitmaps[position / BLOCK_LEN] |= 1 << (position % BLOCK_LEN);
    }

    /// Adds the HDR buckets of one octave (power-of-two range), by visiting the non-empty ones.
    #[inline]
    fn add_sparse(&mut self, indexes: &[i16], hdr_counts: &[u8]) {
        const LOW_BITS: u64 = u64::from_le_bytes([0x7F; 8]);
        for (cells, indexes) in hdr_counts.chunks(BLOCK_LEN).zip(indexes.chunks(BLOCK_LEN)) {
            let mut bitmap = 0;
            for group in cells.as_chunks::<8>().0.iter().rev() {
                let word = u64::from_le_bytes(*group);
                // Adding 0x7F to the low bits of a byte sets its high bit unless they are zero.
                let flags = (((word & LOW_BITS) + LOW_BITS) | word) & !LOW_BITS;
                bitmap = bitmap << 8 | gather_flags(flags >> 7);
            }
            while bitmap != 0 {
                let bucket = bitmap.trailing_zeros() as usize;
                bitmap &= bitmap - 1;
                self.add(indexes[bucket], cells[bucket].into());
            }
        }
    }

    /// Adds all HDR buckets of an octave other than the first, without updating the bitmaps.
    /// `ordinal` is the position of the octave's first bucket among all HDR buckets.
    ///
    /// For each HDR bucket, the running total is stored in the corresponding exponential bucket,
    /// overwriting any earlier total. This avoids branching on how many HDR buckets map to each
    /// exponential bucket.
    #[inline]
    fn add_dense<C: Copy + Into<u64>>(&mut self, table: &Table, ordinal: usize, hdr_counts: &[C]) {
        let sums: &mut [T; SUMS_LEN] = self.sums.first_chunk_mut().expect("`reset` sizes the sums");
        for (chunk, position) in hdr_counts.chunks(CHUNK_LEN).zip((ordinal..).step_by(CHUNK_LEN)) {
            let offsets = &table.offsets[position..position + chunk.len()];
            let mut total = T::default();
            // Unrolled by 16, which divides the length of every chunk.
            for (counts, offsets) in
                chunk.as_chunks::<16>().0.iter().zip(offsets.as_chunks::<16>().0)
            {
                for (&count, &offset) in counts.iter().zip(offsets) {
                    total = total.plus(count.into());
                    sums[usize::from(offset) + 1] = total;
                }
            }
            let start = (i32::from(table.indexes[position]) - self.first_index) as usize;
            let counts = &mut self.counts[start..=start + usize::from(offsets[chunk.len() - 1])];
            for ((count, sum), below) in counts.iter_mut().zip(&sums[1..]).zip(&*sums) {
                *count = count.plus(sum.minus(*below));
            }
        }
    }

    #[inline]
    fn compute_bitmaps(&mut self) {
        self.bitmaps.clear();
        self.bitmaps.extend(self.counts.chunks(BLOCK_LEN).map(nonzero_bitmap));
    }

    /// Makes buckets twice as wide: buckets `2i - 1` and `2i` merge into bucket `i`.
    #[inline]
    pub(crate) fn coarsen(&mut self) {
        let first = (self.first_index + 1) >> 1;
        let mut len = 0;
        for (position, index) in (0..self.counts.len()).zip(self.first_index..) {
            let count = std::mem::take(&mut self.counts[position]);
            let merged = (((index + 1) >> 1) - first) as usize;
            self.counts[merged] = self.counts[merged].plus(count.into());
            len = merged + 1;
        }
        self.first_index = first;
        self.counts.truncate(len.next_multiple_of(BLOCK_LEN));
        self.compute_bitmaps();
    }
}

/// The length of [`Buckets::sums`]. With it, one more than a `u8` index needs no bounds check.
const SUMS_LEN: usize = 257;

/// Returns a bitmap of the non-zero counts of a block. It takes a slice of unknown length and is
/// never inlined, so that the compiler vectorizes its loop.
#[inline(never)]
fn nonzero_bitmap<T: WrappingCount>(counts: &[T]) -> u64 {
    let mut flags = [0u8; BLOCK_LEN];
    for (flag, &count) in flags.iter_mut().zip(counts) {
        *flag = u8::from(count.into() != 0);
    }
    let groups = flags.as_chunks::<8>().0.iter().rev();
    groups.fold(0, |bitmap, group| bitmap << 8 | gather_flags(u64::from_le_bytes(*group)))
}

/// Returns one bit for each byte of `flags`. Each byte must be 0 or 1.
#[inline(always)]
fn gather_flags(flags: u64) -> u64 {
    flags.wrapping_mul(0x0102_0408_1020_4080) >> 56
}

/// The number of HDR buckets in a chunk. Within a chunk, exponential indexes are stored as one-byte
/// offsets from the chunk's first index.
const CHUNK_LEN: usize = 128;

/// Maps the HDR buckets of a precision and unit to exponential buckets.
#[derive(Debug)]
struct Table {
    /// The exponential index of each HDR bucket, in ascending order of value.
    indexes: Vec<i16>,
    /// For each HDR bucket, its exponential index minus the first such index in its chunk. Every
    /// octave starts a new chunk. Offsets in the first octave are unused, and are zero.
    offsets: Vec<u8>,
}

/// A placeholder for the zero bucket, which counts the value zero and has no index.
const ZERO_BUCKET: i16 = i16::MIN;

/// Returns the exponential index of each HDR bucket, by its [ordinal](HistogramSnapshot::ordinals).
#[inline]
pub(crate) fn indexes(precision: Precision, unit: Unit) -> &'static [i16] {
    &Table::get(precision, unit).indexes
}

/// The number of tables. Each of the three precisions has two: one for units whose values are
/// exported unchanged, and one for units whose values are divided by 10⁹.
pub(crate) const TABLE_COUNT: usize = 6;

/// Returns the index of the table for `precision` and `unit`, which is below [`TABLE_COUNT`].
#[inline]
pub(crate) fn table_index(precision: Precision, unit: Unit) -> usize {
    usize::from(precision.figures() - 1) * 2 + usize::from(unit.divisor() != 1)
}

impl Table {
    #[inline]
    fn get(precision: Precision, unit: Unit) -> &'static Table {
        static TABLES: [OnceBox<Table>; TABLE_COUNT] = [const { OnceBox::new() }; TABLE_COUNT];
        TABLES[table_index(precision, unit)].get_or_init(|| Box::new(Table::new(precision, unit)))
    }

    #[inline]
    fn new(precision: Precision, unit: Unit) -> Table {
        let shape = shape_of(precision);
        let (mut indexes, mut offsets) = (Vec::new(), Vec::new());
        for octave in 0..shape.octaves() {
            let width = (octave as f64).exp2();
            let first = indexes.len();
            for bucket in 0..shape.buckets(octave) {
                let low = shape.low(octave) as f64 + bucket as f64 * width;
                indexes.push(index(low / unit.divisor() as f64, schema(precision)));
                let base = indexes[first + bucket / CHUNK_LEN * CHUNK_LEN];
                let offset = i32::from(indexes[first + bucket]) - i32::from(base);
                offsets.push(if octave == 0 { 0 } else { offset as u8 });
            }
        }
        Table { indexes, offsets }
    }
}

/// Returns the index of the bucket that contains `value`.
#[inline]
fn index(value: f64, schema: i32) -> i16 {
    // Zero has no logarithm, and is counted separately.
    if value == 0.0 { ZERO_BUCKET } else { (value.log2() * f64::from(schema).exp2()).ceil() as i16 }
}

#[cfg(test)]
mod tests;
