//! Compresses a block incrementally, a few segments at a time.
//!
//! A *block* holds a histogram's increase in each of its rows, and a *segment* is a group of
//! consecutive rows of the block. The [parent module](super) describes the encoding.

use crate::packing::dense::range::{Coder, Probability, RangeWriter};
use crate::packing::dense::segment::Segment;
use crate::packing::dense::{
    Cells, FULL_SEGMENT, Header, MAX_BASE_VALUES, MAX_BLOCK_VALUES, Model, Stretches, code_base,
    code_row_count, rows_per_segment,
};
use crate::packing::plain;
use tachometer_engine::Precision;
use tachometer_engine::columns::Gain;
use tachometer_support::limits::HISTORY_BLOCK_ROWS;

/// The fixed work of compressing a row, as an equivalent number of bytes.
pub(crate) const ROW_WORK: usize = 100;

/// Incrementally compresses the [`plain`]-encoded rows of a block, together with the histogram's
/// *base*, which is its cumulative value before the block.
#[derive(Debug)]
pub(crate) struct Packer {
    /// Encodes the segment totals.
    coder: RangeWriter,
    model: Model,
    /// The probability that a segment has no empty rows.
    is_full: Probability,
    /// The number of rows per segment.
    segment_rows: u32,
    /// The first row of the next segment.
    next_segment_start: u32,
    /// The number of bytes of the plain-encoded rows that have been consumed.
    consumed_bytes: usize,
    /// The index of the last row that has been consumed.
    last_row: u32,
    /// The exclusive end row and the encoded rows of each segment.
    pieces: Vec<(u32, Vec<u8>)>,
}

impl Packer {
    /// Returns `None` if there are too many values for this encoding.
    pub(crate) fn new(
        precision: Precision,
        base: Option<&Gain>,
        plain_rows: &[u8],
    ) -> Option<Packer> {
        let value_count = |gain: &Gain| {
            gain.buckets.iter().try_fold(0u64, |count, bucket| count.checked_add(bucket.1))
        };
        if base.is_some_and(|base| value_count(base).is_none_or(|count| count > MAX_BASE_VALUES)) {
            return None;
        }
        let (mut stretches, mut values) = (Stretches::default(), Some(0u64));
        plain::rows(plain_rows, 0..u32::MAX, |_, gain| {
            values =
                values.zip(value_count(gain)).and_then(|(values, more)| values.checked_add(more));
            stretches.add(&gain.buckets);
        });
        let mut header =
            Header { values: values.filter(|values| *values <= MAX_BLOCK_VALUES)?, stretches };
        let mut coder = RangeWriter::new();
        // The first bit is set if the block has a base.
        coder.one_of(2, base.is_some().into());
        if let Some(base) = base {
            code_base(&mut coder, precision, &mut base.clone());
        }
        header.code(&mut coder, precision, base);

        Some(Packer {
            coder,
            segment_rows: rows_per_segment(header.values),
            model: Model::new(precision, header, base),
            is_full: FULL_SEGMENT,
            next_segment_start: 0,
            consumed_bytes: 0,
            last_row: 0,
            pieces: Vec::new(),
        })
    }

    /// Compresses segments until the work done reaches `max_work`. The work of a row is its size in
    /// bytes plus [`ROW_WORK`]. `plain_rows` must be the same in every call. Returns the work done,
    /// which is 0 only if the whole block was already compressed.
    pub(crate) fn advance(&mut self, plain_rows: &[u8], max_work: usize) -> usize {
        if self.next_segment_start >= HISTORY_BLOCK_ROWS as u32 {
            return 0;
        }
        let mut work = 0;
        while self.next_segment_start < HISTORY_BLOCK_ROWS as u32 && work < max_work {
            work += self.pack_segment(plain_rows);
        }
        work.max(1)
    }

    /// Compresses the next segment, and returns the work done.
    fn pack_segment(&mut self, plain_rows: &[u8]) -> usize {
        let start_offset = self.consumed_bytes;
        let mut next_row = self.next_segment_start;
        let end = self.next_segment_start + self.segment_rows;
        self.next_segment_start = end;
        let mut rows = Vec::new();
        while self.consumed_bytes < plain_rows.len() {
            let (mut rest, mut gain) = (&plain_rows[self.consumed_bytes..], Gain::default());
            let row = self.last_row.wrapping_add(plain::take_next_row(&mut rest, &mut gain));
            if row >= end {
                break;
            }
            self.last_row = row;
            self.consumed_bytes = plain_rows.len() - rest.len();
            rows.push((row, gain));
        }
        let row_count = rows.len() as u64;
        code_row_count(&mut self.coder, &mut self.is_full, self.segment_rows, row_count);
        let work = self.consumed_bytes - start_offset + ROW_WORK * rows.len();
        if row_count == 0 {
            return work;
        }

        let mut cells = Cells::new(&self.model.stretches);
        let mut total = Gain::default();
        for (_, gain) in &rows {
            cells.add(&self.model.stretches, &gain.buckets);
            total.sum = total.sum.wrapping_add(gain.sum);
        }
        cells.drain(&self.model.stretches, &mut total.buckets, |_, _| {});
        self.model.code(&mut self.coder, &mut total);

        let mut segment =
            Segment::new(self.model.precision, &self.model.stretches, row_count, &total);
        let mut coder = RangeWriter::new();
        for (row, gain) in &mut rows {
            segment.code(&mut coder, next_row, row, u32::MAX, gain);
            next_row = *row + 1;
        }
        self.pieces.push((end, coder.finish()));
        work
    }

    /// Returns the compressed block: the segment totals, and then the rows of each segment. Each of
    /// these pieces has a length prefix, unless its segment ends the block.
    pub(crate) fn finish(self) -> Vec<u8> {
        let mut out = Vec::new();
        let totals = self.coder.finish();
        for (end, piece) in std::iter::once((0, totals)).chain(self.pieces) {
            if end < HISTORY_BLOCK_ROWS as u32 {
                plain::varint(&mut out, piece.len() as u128);
            }
            out.extend(piece);
        }
        out
    }

    /// The memory that the packer holds until it finishes, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        let pieces: usize = self.pieces.iter().map(|(_, piece)| piece.capacity()).sum();
        size_of::<Packer>()
            + self.model.heap_bytes()
            + size_of::<(u32, Vec<u8>)>() * self.pieces.capacity()
            + pieces
            + self.coder.heap_bytes()
    }
}
