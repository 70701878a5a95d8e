//! Converts HDR buckets to the base-2 exponential buckets of Prometheus native histograms and
//! OpenTelemetry exponential histograms.
//!
//! A *schema* `s` divides each power of two into `2^s` buckets. Bucket `i` holds the values in
//! `(b^(i-1), b^i]` with `b = 2^(2^-s)`, in the exported unit
//! (<https://prometheus.io/docs/specs/native_histograms/#schema>). OpenTelemetry gives the same
//! bucket the index `i - 1`. The schema is chosen from the histogram's precision, so that an
//! exponential bucket is at least as wide as an HDR bucket.
//!
//! Counts are never split: each HDR bucket maps to the exponential bucket that contains its lowest
//! value. A power of two therefore lands in the bucket that has it as its upper bound. The
//! cumulative count at a bound also equals the count of a classic `le` bucket with that bound,
//! because both include the whole HDR bucket that contains the bound.

use once_cell::race::OnceBox;
use tachometer_engine::columns::{Cells, HistogramExt as _, shape_of};
use tachometer_engine::{HistogramSnapshot, Precision, Unit};

/// Returns the schema for a precision. The three schemas have 8, 64 and 256 buckets per power of
/// two, where HDR has 16, 128 and 1024.
pub(crate) const fn schema(precision: Precision) -> i32 {
    match precision {
        Precision::One => 3,
        Precision::Two => 6,
        Precision::Three => 8,
    }
}

/// An integer type for counts, with wrapping arithmetic.
pub(crate) trait WrappingCount: Copy + Default + Into<u64> {
    fn truncate(count: u64) -> Self;

    /// Returns `counts` if they are 32 bits wide.
    fn as_narrow(counts: &[Self]) -> Option<&[u32]>;

    fn plus(self, count: u64) -> Self {
        Self::truncate(self.into().wrapping_add(count))
    }

    fn minus(self, other: Self) -> u64 {
        Self::truncate(self.into().wrapping_sub(other.into())).into()
    }
}

impl WrappingCount for u64 {
    fn truncate(count: u64) -> u64 {
        count
    }

    fn as_narrow(_: &[u64]) -> Option<&[u32]> {
        None
    }
}

impl WrappingCount for u32 {
    fn truncate(count: u64) -> u32 {
        count as u32
    }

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
    cumulative: Cumulative<T>,
    /// The indexes of the newest values, which are not in the HDR buckets yet.
    logged: Vec<i16>,
}

impl<T: WrappingCount> Buckets<T> {
    /// Sets the counts to those of `histogram`.
    ///
    /// The newest values are read from the histogram's log, because merging them into the HDR
    /// buckets would copy all of those.
    pub(crate) fn fill(&mut self, histogram: &HistogramSnapshot) {
        let Buckets { zero_count, first_index, counts, cumulative, logged } = self;
        let table = Table::get(histogram.precision(), histogram.unit());
        let shape = shape_of(histogram.precision());
        let (hdr_counts, values) = histogram.counts().parts();
        let octaves = hdr_counts.octaves();
        cumulative
            .fill(table, octaves.map(|octave| (shape.first_ordinal(octave.index), octave.cells)));
        *zero_count = cumulative.zero_count;

        let (mut first, mut end) = match cumulative.bucket_count {
            0 => (i32::from(i16::MAX), i32::from(i16::MIN)),
            len => (cumulative.first_index, cumulative.first_index + len as i32),
        };
        logged.clear();
        logged.reserve(BLOCK_LEN);
        for value in values {
            let (octave, bucket) = shape.locate(value);
            match table.indexes[shape.first_ordinal(octave) + bucket] {
                ZERO_BUCKET => *zero_count += 1,
                index => {
                    (first, end) = (first.min(index.into()), end.max(i32::from(index) + 1));
                    logged.push(index);
                }
            }
        }

        *first_index = first;
        counts.clear();
        let len = ((end - first).max(0) as usize).next_multiple_of(BLOCK_LEN);
        counts.reserve(len.next_power_of_two());
        counts.resize(len, T::default());
        if cumulative.bucket_count > 0 {
            let sums = &cumulative.sums[..=cumulative.bucket_count];
            let counts = &mut counts[(cumulative.first_index - first) as usize..];
            for ((count, sum), below) in counts.iter_mut().zip(&sums[1..]).zip(sums) {
                *count = T::truncate(sum.minus(*below));
            }
        }
        for &index in &*logged {
            let count = &mut counts[(i32::from(index) - first) as usize];
            *count = count.plus(1);
        }
    }

    /// Makes buckets twice as wide: buckets `2i - 1` and `2i` merge into bucket `i`.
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
    }
}

/// The cumulative counts of HDR buckets, by exponential bucket.
#[derive(Debug, Default)]
struct Cumulative<T> {
    /// The number of values that are zero.
    zero_count: u64,
    /// The exponential index of the first bucket.
    first_index: i32,
    /// A zero, then the cumulative count of each bucket, then spare space.
    sums: Vec<T>,
    /// The number of buckets in use, excluding the zero bucket.
    bucket_count: usize,
}

impl<T: WrappingCount> Cumulative<T> {
    fn reserve(&mut self, len: usize) {
        if self.sums.len() < len {
            self.sums.resize(len.next_power_of_two(), T::default());
        }
    }

    /// Sets the counts to those of `octaves`, each of which comes with the ordinal of its first
    /// bucket.
    ///
    /// For each HDR bucket, the running total is stored in the corresponding exponential bucket,
    /// overwriting any earlier total. This avoids branching on how many HDR buckets map to each
    /// exponential bucket.
    fn fill<'a>(&mut self, table: &Table, octaves: impl Iterator<Item = (usize, Cells<'a>)>) {
        self.zero_count = 0;
        self.first_index = 0;
        self.bucket_count = 0;
        self.reserve(1);
        self.sums[0] = T::default();
        let mut total = T::default();
        for (ordinal, hdr_counts) in octaves {
            total = match hdr_counts {
                Cells::U8(hdr_counts) => self.fill_octave(table, ordinal, hdr_counts, total),
                Cells::U16(hdr_counts) => self.fill_octave(table, ordinal, hdr_counts, total),
                Cells::U32(hdr_counts) => self.fill_octave(table, ordinal, hdr_counts, total),
                Cells::U64(hdr_counts) => self.fill_octave(table, ordinal, hdr_counts, total),
            };
        }
    }

    /// Adds the HDR buckets of one octave (power-of-two range). `ordinal` is the position of the
    /// octave's first bucket among all HDR buckets. `total` is the cumulative count before the
    /// octave. Returns the cumulative count after the octave.
    fn fill_octave<C: Copy + Into<u64>>(
        &mut self,
        table: &Table,
        ordinal: usize,
        hdr_counts: &[C],
        mut total: T,
    ) -> T {
        if ordinal == 0 {
            self.zero_count = hdr_counts[0].into();
            return self.fill_first_octave(&table.indexes, hdr_counts);
        }
        for (chunk, position) in hdr_counts.chunks(CHUNK_LEN).zip((ordinal..).step_by(CHUNK_LEN)) {
            let first_index = table.indexes[position];
            let last_index = table.indexes[position + chunk.len() - 1];
            let start = self.advance_to(first_index, total);
            self.bucket_count = start + (last_index - first_index) as usize;

            // With 256 elements, a `u8` index needs no bounds check.
            self.reserve(start + 256);
            let Some(sums) = self.sums[start..].first_chunk_mut::<256>() else { return total };
            let offsets = &table.offsets[position..position + chunk.len()];
            // Unrolled by 16, which divides the length of every chunk.
            let offset_groups = offsets.as_chunks::<16>().0;
            for (counts, offsets) in chunk.as_chunks::<16>().0.iter().zip(offset_groups) {
                for (&count, offset) in counts.iter().zip(offsets) {
                    total = total.plus(count.into());
                    sums[usize::from(*offset)] = total;
                }
            }
        }
        total
    }

    /// Returns the position of bucket `index` in `sums`, and fills any skipped buckets with
    /// `total`.
    fn advance_to(&mut self, index: i16, total: T) -> usize {
        if self.bucket_count == 0 {
            self.first_index = index.into();
        }
        let position = (i32::from(index) - self.first_index) as usize + 1;
        if position > self.bucket_count + 1 {
            self.reserve(position);
            self.sums[self.bucket_count + 1..position].fill(total);
        }
        position
    }

    /// Adds the first octave. Its values are small integers, so consecutive ones can be several
    /// exponential buckets apart. Returns the number of nonzero values in the octave.
    fn fill_first_octave<C: Copy + Into<u64>>(&mut self, indexes: &[i16], hdr_counts: &[C]) -> T {
        let mut total = T::default();
        let counts = hdr_counts.iter().map(|&count| count.into());
        let non_empty = counts.zip(indexes).skip(1).filter(|(count, _)| *count > 0);
        for (count, &index) in non_empty {
            let position = self.advance_to(index, total);
            self.reserve(position + 1);
            total = total.plus(count);
            self.sums[position] = total;
            self.bucket_count = position;
        }
        total
    }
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
pub(crate) fn indexes(precision: Precision, unit: Unit) -> &'static [i16] {
    &Table::get(precision, unit).indexes
}

/// The number of tables. Each of the three precisions has two: one for units whose values are
/// exported unchanged, and one for units whose values are divided by 10⁹.
pub(crate) const TABLE_COUNT: usize = 6;

/// Returns the index of the table for `precision` and `unit`, which is below [`TABLE_COUNT`].
pub(crate) fn table_index(precision: Precision, unit: Unit) -> usize {
    usize::from(precision.figures() - 1) * 2 + usize::from(unit.divisor() != 1)
}

impl Table {
    fn get(precision: Precision, unit: Unit) -> &'static Table {
        static TABLES: [OnceBox<Table>; TABLE_COUNT] = [const { OnceBox::new() }; TABLE_COUNT];
        TABLES[table_index(precision, unit)].get_or_init(|| Box::new(Table::new(precision, unit)))
    }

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
fn index(value: f64, schema: i32) -> i16 {
    // Zero has no logarithm, and is counted separately.
    if value == 0.0 { ZERO_BUCKET } else { (value.log2() * f64::from(schema).exp2()).ceil() as i16 }
}

#[cfg(test)]
mod tests;
