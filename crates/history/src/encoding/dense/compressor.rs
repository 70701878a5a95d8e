//! Converts a block of histogram deltas to the [dense encoding](super), a few sub-blocks at a time.

use crate::encoding::dense::range::{Coder, Probability, RangeWriter};
use crate::encoding::dense::sub_block::SubBlock;
use crate::encoding::dense::{
    BucketArray, BucketGroups, FULL_SUB_BLOCK, Header, MAX_BASE_VALUES, MAX_BLOCK_VALUES,
    TotalsModel, code_base, code_row_count, rows_per_sub_block,
};
use crate::encoding::plain;
use crate::limits::HISTORY_BLOCK_ROWS;
use tachometer_engine::Precision;
use tachometer_engine::columns::BucketDelta;
use tachometer_support::varint;

/// The fixed cost of compressing a row. One unit of work is the cost of compressing one byte.
pub(crate) const ROW_WORK: usize = 100;

/// Incrementally compresses the [`plain`]-encoded rows of a block, together with the histogram's
/// base, which is its cumulative value before the block.
#[derive(Debug)]
pub(crate) struct Compressor {
    /// Encodes the sub-block totals.
    coder: RangeWriter,
    model: TotalsModel,
    /// The probability that a sub-block has no empty rows.
    full_probability: Probability,
    /// The number of rows per sub-block.
    sub_block_rows: u32,
    /// The first row of the next sub-block.
    next_row: u32,
    /// The number of bytes of the plain-encoded rows that have been consumed.
    consumed_bytes: usize,
    /// The index of the last row that has been consumed.
    last_row: u32,
    /// For each non-empty sub-block, the index of the row after it, and its encoded rows.
    streams: Vec<(u32, Vec<u8>)>,
}

impl Compressor {
    /// Returns `None` if there are too many values for this encoding.
    pub(crate) fn new(
        precision: Precision,
        base: Option<&BucketDelta>,
        plain_rows: &[u8],
    ) -> Option<Compressor> {
        let value_count = |delta: &BucketDelta| {
            delta.buckets.iter().try_fold(0u64, |count, bucket| count.checked_add(bucket.1))
        };
        if base.is_some_and(|base| value_count(base).is_none_or(|count| count > MAX_BASE_VALUES)) {
            return None;
        }

        let mut groups = BucketGroups::default();
        let mut values = Some(0u64);
        plain::rows(plain_rows, 0..u32::MAX, |_, delta| {
            values =
                values.zip(value_count(delta)).and_then(|(values, more)| values.checked_add(more));
            groups.add(&delta.buckets);
        });
        let mut header =
            Header { values: values.filter(|values| *values <= MAX_BLOCK_VALUES)?, groups };
        let mut coder = RangeWriter::new();
        // The first bit is set if the block has a base.
        coder.one_of(2, base.is_some().into());
        if let Some(base) = base {
            code_base(&mut coder, precision, &mut base.clone());
        }
        header.code(&mut coder, precision, base);

        Some(Compressor {
            coder,
            sub_block_rows: rows_per_sub_block(header.values),
            model: TotalsModel::new(precision, header, base),
            full_probability: FULL_SUB_BLOCK,
            next_row: 0,
            consumed_bytes: 0,
            last_row: 0,
            streams: Vec::new(),
        })
    }

    /// Compresses sub-blocks until the work done reaches `max_work`. The work of a row is its size
    /// in bytes plus [`ROW_WORK`]. `plain_rows` must be the same in every call. Returns the work
    /// done, which is 0 only if the whole block was already compressed.
    pub(crate) fn advance(&mut self, plain_rows: &[u8], max_work: usize) -> usize {
        if self.next_row >= HISTORY_BLOCK_ROWS as u32 {
            return 0;
        }
        let mut work = 0;
        while self.next_row < HISTORY_BLOCK_ROWS as u32 && work < max_work {
            work += self.compress_sub_block(plain_rows);
        }
        work.max(1)
    }

    /// Compresses the next sub-block, and returns the work done.
    fn compress_sub_block(&mut self, plain_rows: &[u8]) -> usize {
        let start_offset = self.consumed_bytes;
        let mut next_row = self.next_row;
        let end = self.next_row + self.sub_block_rows;
        self.next_row = end;

        let mut rows = Vec::new();
        while self.consumed_bytes < plain_rows.len() {
            let mut rest = &plain_rows[self.consumed_bytes..];
            let mut delta = BucketDelta::default();
            let row = self.last_row.wrapping_add(plain::take_next_row(&mut rest, &mut delta));
            if row >= end {
                break;
            }
            self.last_row = row;
            self.consumed_bytes = plain_rows.len() - rest.len();
            rows.push((row, delta));
        }

        let row_count = rows.len() as u64;
        code_row_count(&mut self.coder, &mut self.full_probability, self.sub_block_rows, row_count);
        let work = self.consumed_bytes - start_offset + ROW_WORK * rows.len();
        if row_count == 0 {
            return work;
        }

        let mut array = BucketArray::new(&self.model.groups);
        let mut total = BucketDelta::default();
        for (_, delta) in &rows {
            array.add(&self.model.groups, &delta.buckets);
            total.sum = total.sum.wrapping_add(delta.sum);
        }
        array.drain(&self.model.groups, &mut total.buckets, |_, _| {});
        self.model.code(&mut self.coder, &mut total);

        let mut sub_block =
            SubBlock::new(self.model.precision, &self.model.groups, row_count, &total);
        let mut coder = RangeWriter::new();
        for (row, delta) in &mut rows {
            sub_block.code(&mut coder, next_row, row, u32::MAX, delta);
            next_row = *row + 1;
        }
        self.streams.push((end, coder.finish()));
        work
    }

    /// Returns the compressed block: the sub-block totals, and then the rows of each sub-block.
    /// Each of these streams has a length prefix, except for a sub-block at the end of the block.
    pub(crate) fn finish(self) -> Vec<u8> {
        let mut out = Vec::new();
        let totals = self.coder.finish();
        for (end, stream) in std::iter::once((0, totals)).chain(self.streams) {
            if end < HISTORY_BLOCK_ROWS as u32 {
                varint::put(&mut out, stream.len() as u64);
            }
            out.extend(stream);
        }
        out
    }

    /// The memory that the compressor holds until it finishes, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        let streams: usize = self.streams.iter().map(|(_, stream)| stream.capacity()).sum();
        size_of::<Compressor>()
            + self.model.heap_bytes()
            + size_of::<(u32, Vec<u8>)>() * self.streams.capacity()
            + streams
            + self.coder.heap_bytes()
    }
}
