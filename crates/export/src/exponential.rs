//! Converts HDR buckets to base-2 exponential buckets, those of Prometheus' native and OpenTelemetry's exponential histograms.
//!
//! Bucket `i` at schema `s` holds the values in `(b^(i-1), b^i]` with `b = 2^(2^-s)`, in the exported unit
//! (<https://prometheus.io/docs/specs/native_histograms/#schema>); OpenTelemetry gives it the index `i - 1`. The schema is chosen
//! by the histogram's precision, so that an exponential bucket is at least as wide as an HDR one. Each HDR bucket belongs to the
//! exponential one that has its lowest value, and no count is split. So a power of two is in the bucket that it ends, and a bound has
//! below it what it has in a classic histogram, which counts the HDR bucket that holds the bound.

use once_cell::race::OnceBox;
use tachometer_engine::columns::Cells;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::columns::shape_of;
use tachometer_engine::{HistogramSnapshot, Precision, Unit};

/// The schema for a precision: 8, 64 or 256 buckets an octave, where HDR has 16, 128 or 1024.
pub(crate) const fn schema(precision: Precision) -> i32 {
    match precision {
        Precision::One => 3,
        Precision::Two => 6,
        Precision::Three => 8,
    }
}

/// An integer type for sums of counts, modulo its range.
pub(crate) trait Sum: Copy + Default + PartialEq {
    fn plus(self, count: u64) -> Self;
    fn minus(self, before: Self) -> Self;
    fn count(self) -> u64;
}

impl Sum for u64 {
    fn plus(self, count: u64) -> Self {
        self + count
    }

    fn minus(self, before: Self) -> Self {
        self - before
    }

    fn count(self) -> u64 {
        self
    }
}

impl Sum for u32 {
    fn plus(self, count: u64) -> Self {
        self.wrapping_add(count as u32)
    }

    fn minus(self, before: Self) -> Self {
        self.wrapping_sub(before)
    }

    fn count(self) -> u64 {
        self.into()
    }
}

/// A histogram's cumulative counts by exponential bucket. Keep one: its memory is used again.
#[derive(Debug, Default)]
pub(crate) struct Cumulative<T> {
    pub(crate) zeros: u64,
    /// Index of the first bucket.
    pub(crate) first: i32,
    /// See [`Cumulative::upto`]; longer than that.
    sums: Vec<T>,
    buckets: usize,
}

impl<T: Sum> Cumulative<T> {
    /// Zero, and then for each bucket from the first to the last the number of values in it and below, without zeros. The last sum is
    /// repeated until the number of buckets is a multiple of `block`.
    pub(crate) fn upto(&mut self, block: usize) -> &[T] {
        let all = self.sums.get(self.buckets).copied().unwrap_or_default();
        let len = self.buckets.next_multiple_of(block) + 1;
        self.reserve(len);
        self.sums[self.buckets + 1..len].fill(all);
        &self.sums[..len]
    }

    /// Makes buckets twice as wide: `2i - 1` and `2i` become `i`.
    pub(crate) fn coarsen(&mut self) {
        let (first, last) = ((self.first + 1) >> 1, (self.first + self.buckets as i32) >> 1);
        for (place, index) in (1..).zip(first..=last) {
            let end = (2 * index - self.first + 1) as usize;
            self.sums[place] = self.sums[end.min(self.buckets)];
        }
        (self.first, self.buckets) = (first, (last - first + 1) as usize);
    }

    fn reserve(&mut self, len: usize) {
        if self.sums.len() < len {
            self.sums.resize(len.next_power_of_two(), T::default());
        }
    }

    /// Sets the counts to those of `histogram`.
    ///
    /// Each HDR cell writes the sum so far at its exponential bucket, and the last cell of a bucket wins. So there is no branch that
    /// depends on how many cells a bucket has.
    pub(crate) fn fill(&mut self, histogram: &HistogramSnapshot) {
        let table = Table::of(histogram.precision(), histogram.unit());
        (self.zeros, self.first, self.buckets) = (0, 0, 0);
        self.reserve(1);
        self.sums[0] = T::default();
        let mut all = T::default();
        for (octave, cells) in histogram.cells().octaves() {
            let ordinal = shape_of(histogram.precision()).first_ordinal(octave);
            all = match cells {
                Cells::U8(cells) => self.fill_octave(table, ordinal, cells, all),
                Cells::U16(cells) => self.fill_octave(table, ordinal, cells, all),
                Cells::U32(cells) => self.fill_octave(table, ordinal, cells, all),
                Cells::U64(cells) => self.fill_octave(table, ordinal, cells, all),
            };
        }
    }

    /// Adds the octave whose first cell has `ordinal`. `all` is the sum of the counts before it; returns the sum after it.
    fn fill_octave<C: Copy + Into<u64>>(
        &mut self,
        table: &Table,
        ordinal: usize,
        cells: &[C],
        mut all: T,
    ) -> T {
        if ordinal == 0 {
            self.zeros = cells[0].into();
            return self.fill_small(&table.indexes, cells);
        }
        for (part, at) in cells.chunks(PART).zip((ordinal..).step_by(PART)) {
            let (from, to) = (table.indexes[at], table.indexes[at + part.len() - 1]);
            let buckets = (to - from) as usize;
            let from = self.bucket(from, all);
            self.buckets = from + buckets;
            // Indexes of eight bits need no bounds checks here.
            self.reserve(from + 256);
            let Some(sums) = self.sums[from..].first_chunk_mut::<256>() else { return all };
            let places = &table.places[at..at + part.len()];
            // In unrolled steps of 16; every part is a multiple of that.
            let all_places = places.as_chunks::<16>().0;
            for (counts, places) in part.as_chunks::<16>().0.iter().zip(all_places) {
                for (&count, place) in counts.iter().zip(places) {
                    all = all.plus(count.into());
                    sums[usize::from(*place)] = all;
                }
            }
        }
        all
    }

    /// The place of the bucket with an index. Buckets between it and the last one get the sum `all`.
    fn bucket(&mut self, index: i16, all: T) -> usize {
        if self.buckets == 0 {
            self.first = index.into();
        }
        let at = (i32::from(index) - self.first) as usize + 1;
        if at > self.buckets + 1 {
            self.reserve(at);
            self.sums[self.buckets + 1..at].fill(all);
        }
        at
    }

    /// Adds the octave of the smallest values, which have gaps between their buckets. Returns their sum.
    fn fill_small<C: Copy + Into<u64>>(&mut self, indexes: &[i16], cells: &[C]) -> T {
        let mut all = T::default();
        let counts = cells.iter().map(|&count| count.into());
        let counted = counts.zip(indexes).skip(1).filter(|(count, _)| *count > 0);
        for (count, &index) in counted {
            let at = self.bucket(index, all);
            self.reserve(at + 1);
            all = all.plus(count);
            self.sums[at] = all;
            self.buckets = at;
        }
        all
    }
}

/// The number of HDR buckets whose places are relative to the first of them.
const PART: usize = 128;

/// Maps the HDR buckets of a precision and unit to exponential ones.
#[derive(Debug)]
struct Table {
    /// By ordinal: the index.
    indexes: Vec<i16>,
    /// By ordinal: the distance to the exponential bucket of the first one in its [`PART`]. Parts start anew with each octave; zero
    /// in the octave of the smallest values.
    places: Vec<u8>,
}

/// Stands for the bucket of zero, which has no index.
const ZERO: i16 = i16::MIN;

/// The index of each HDR bucket of a precision and unit, by its [ordinal](HistogramSnapshot::ordinals).
pub(crate) fn indexes(precision: Precision, unit: Unit) -> &'static [i16] {
    &Table::of(precision, unit).indexes
}

impl Table {
    fn of(precision: Precision, unit: Unit) -> &'static Table {
        static TABLES: [OnceBox<Table>; 6] = [const { OnceBox::new() }; 6];
        let scaled = unit.divisor() != 1;
        let at = usize::from(precision.figures() - 1) * 2 + usize::from(scaled);
        TABLES[at].get_or_init(|| Box::new(Table::new(precision, unit)))
    }

    fn new(precision: Precision, unit: Unit) -> Table {
        let shape = shape_of(precision);
        let (mut indexes, mut places) = (Vec::new(), Vec::new());
        for octave in 0..shape.octaves() {
            let width = (octave as f64).exp2();
            let first = indexes.len();
            for bucket in 0..shape.buckets(octave) {
                let low = shape.low(octave) as f64 + bucket as f64 * width;
                indexes.push(index(low / unit.divisor() as f64, schema(precision)));
                let base = indexes[first + bucket / PART * PART];
                let place = i32::from(indexes[first + bucket]) - i32::from(base);
                places.push(if octave == 0 { 0 } else { place as u8 });
            }
        }
        Table { indexes, places }
    }
}

/// The index of the bucket that `value` is in.
fn index(value: f64, schema: i32) -> i16 {
    // Zero has no logarithm, and is counted separately.
    if value == 0.0 { ZERO } else { (value.log2() * f64::from(schema).exp2()).ceil() as i16 }
}

#[cfg(test)]
mod tests;
