//! The values of one series in a closed block.
//!
//! The values are immutable and are shared with readers. Chunks are compressed gradually, a few
//! each time a snapshot is stored.

use crate::column::{ALLOCATION_OVERHEAD, ARC_OVERHEAD, Base, Origin, Run, Runs, allocated};
use crate::encoding::dense::{self, DenseReader};
use crate::encoding::frames::{self, FrameList};
use crate::encoding::{numbers, plain};
use crate::limits::HISTORY_BLOCK_ROWS;
use std::ops::Range;
use std::sync::Arc;
use tachometer_engine::Precision;
use tachometer_engine::columns::BucketDelta;

/// The fixed cost of compressing a histogram's column, in units of work. One unit is the time that
/// it takes to compress one byte of scalars.
const HISTOGRAM_WORK: usize = 512;
/// The work per byte of a histogram's rows in the dense encoding.
const DENSE_WORK: usize = 10;
/// The work of compacting a scalar column that keeps the [`FrameList`] encoding.
const COMPACTION_WORK: usize = 128;

/// The values of a [`Chunk`], in one of several encodings.
#[derive(Clone, Debug)]
pub(crate) enum ChunkData {
    /// The same scalar in every row.
    Constant(u64),
    /// Scalars, as they were appended.
    Frames(Arc<FrameList>),
    /// The contents of `Frames` in a single allocation, as the finest tier stores them.
    CompactFrames(Arc<[u8]>),
    /// Scalars, compressed as a whole. This is the most common variant, so it uses a `Box`: the
    /// reference counts of an `Arc` would be a significant part of its size.
    Compressed(Box<[u8]>),
    /// A histogram's rows, as they were appended.
    Deltas(Arc<Deltas>),
    /// A histogram's rows without spare capacity, as the finest tier stores them.
    CompactDeltas(Arc<Deltas>),
    /// A histogram's rows in the dense encoding, which is smaller than the others but slower.
    DenseDeltas(Arc<[u8]>),
}

/// A histogram's value before the first row, and its delta in each row, in the [`plain`] encoding.
#[derive(Clone, Debug)]
pub(crate) struct Deltas {
    pub(crate) base: Base,
    pub(crate) rows: Vec<u8>,
}

/// The work of compressing a column of `rows` scalars, which take eight bytes each. `is_dense`
/// selects the smallest encoding.
pub(crate) fn scalars_work(rows: usize, is_dense: bool) -> usize {
    if is_dense { 8 * rows } else { COMPACTION_WORK }
}

/// The work of compressing `rows` histogram rows that take `bytes` bytes.
pub(crate) fn deltas_work(bytes: usize, rows: usize, is_dense: bool) -> usize {
    HISTOGRAM_WORK + if is_dense { DENSE_WORK * (bytes + rows * dense::ROW_WORK) } else { 0 }
}

/// An in-progress conversion of a closed histogram column to the dense encoding.
#[derive(Debug)]
pub(crate) struct DenseCompression {
    deltas: Arc<Deltas>,
    compressor: Box<dense::Compressor>,
}

impl DenseCompression {
    /// Returns `None` if the column is empty, or has too many values for the dense encoding.
    fn new(deltas: &Arc<Deltas>, precision: Precision) -> Option<DenseCompression> {
        if deltas.rows.is_empty() {
            return None;
        }
        let compressor =
            dense::Compressor::new(precision, deltas.base.delta().as_ref(), &deltas.rows)?;
        Some(DenseCompression { deltas: deltas.clone(), compressor: Box::new(compressor) })
    }

    /// The memory held until the conversion finishes, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        self.compressor.heap_bytes() + ALLOCATION_OVERHEAD
    }
}

/// The column of one closed block, or of consecutive blocks in which the series did not change.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    /// The number of the first block.
    pub(crate) first_block: u32,
    /// The number of the last block, inclusive.
    pub(crate) last_block: u32,
    /// The runs in the first block. In later blocks the series is present in every row.
    runs: Runs,
    data: ChunkData,
}

impl Chunk {
    /// Creates the chunk of a single block.
    pub(crate) fn new(block: u32, runs: Runs, data: ChunkData) -> Chunk {
        Chunk { first_block: block, last_block: block, runs, data }
    }

    /// Returns a histogram's rows, unless they are densely encoded.
    fn plain_deltas(&self) -> Option<&Arc<Deltas>> {
        match &self.data {
            ChunkData::Deltas(deltas) | ChunkData::CompactDeltas(deltas) => Some(deltas),
            _ => None,
        }
    }

    /// The encoded rows, whose format depends on the [`ChunkData`].
    pub(crate) fn encoded(&self) -> &[u8] {
        match &self.data {
            ChunkData::Constant(_) => &[],
            ChunkData::Frames(values) => &values.compressed,
            ChunkData::CompactFrames(bytes) | ChunkData::DenseDeltas(bytes) => bytes,
            ChunkData::Compressed(bytes) => bytes,
            ChunkData::Deltas(deltas) | ChunkData::CompactDeltas(deltas) => &deltas.rows,
        }
    }

    /// Extends this chunk to cover the block of `next`, if the series is present and unchanged in
    /// all `rows` rows of that block. Returns `true` if the chunk was extended, in which case
    /// `next` can be dropped.
    pub(crate) fn try_extend(&mut self, next: &Chunk, rows: usize) -> bool {
        let is_unchanged = match (&self.data, &next.data) {
            (ChunkData::Constant(current), ChunkData::Constant(next)) => current == next,
            // Require a single run: if the histogram restarted in the first block, the stored
            // `Deltas::base` is not the histogram's value in later blocks.
            _ => {
                let has_no_deltas = |chunk: &Chunk| {
                    chunk.plain_deltas().is_some_and(|deltas| deltas.rows.is_empty())
                };
                usize::from(self.runs.first.len) == self.runs.row_count()
                    && has_no_deltas(self)
                    && has_no_deltas(next)
            }
        };
        // `is_whole_block` also implies that the series continues from the last row of the previous
        // block.
        let can_extend = is_unchanged
            && self.last_block + 1 == next.first_block
            && next.runs.is_whole_block(rows);
        self.last_block += u32::from(can_extend);
        can_extend
    }

    /// Drops the blocks before `block`, which has `rows` rows.
    pub(crate) fn drop_blocks_before(&mut self, block: u32, rows: usize) {
        if self.first_block < block {
            self.first_block = block;
            self.runs = Runs::whole_block(rows);
        }
    }

    /// Whether the chunk has yet to be compressed.
    pub(crate) fn needs_compression(&self) -> bool {
        matches!(self.data, ChunkData::Frames(_) | ChunkData::Deltas(_))
    }

    /// Compresses the chunk, and returns the work done. See [`HISTOGRAM_WORK`] for the unit.
    ///
    /// `is_float` is whether the scalars are the bits of floats. To select the smallest encoding,
    /// set `dense` to the precision of the series. If `dense` is `None`, the rows keep their
    /// encoding and only spare capacity is freed.
    ///
    /// The dense encoding of a histogram pauses after about `max_work` and saves its state in
    /// `progress`, from which the next call resumes.
    pub(crate) fn compress(
        &mut self,
        is_float: bool,
        dense: Option<Precision>,
        progress: &mut Option<DenseCompression>,
        max_work: usize,
    ) -> usize {
        let paused = progress.take();
        let mut work = 0;
        self.data = match &self.data {
            ChunkData::Frames(values) => {
                work = scalars_work(values.len(), dense.is_some());
                match dense {
                    Some(_) => {
                        ChunkData::Compressed(numbers::compress(&values.values(), is_float).into())
                    }
                    None => ChunkData::CompactFrames(values.compressed[..].into()),
                }
            }
            ChunkData::Deltas(deltas) => {
                let paused = paused.filter(|state| Arc::ptr_eq(deltas, &state.deltas));
                if let Some(mut state) = paused.or_else(|| DenseCompression::new(deltas, dense?)) {
                    let max_compressor_work = max_work.div_ceil(DENSE_WORK);
                    let compressor_work =
                        state.compressor.advance(&deltas.rows, max_compressor_work);
                    // The compressor does no work only if an earlier call has compressed all rows.
                    if compressor_work > 0 {
                        *progress = Some(state);
                        return DENSE_WORK * compressor_work;
                    }
                    ChunkData::DenseDeltas(state.compressor.finish().into())
                } else {
                    work = deltas_work(deltas.rows.len(), self.runs.row_count(), dense.is_some());
                    let base = deltas.base.compressed();
                    ChunkData::CompactDeltas(Arc::new(Deltas { base, rows: deltas.rows.clone() }))
                }
            }
            _ => return 0,
        };
        self.runs.compact();
        work
    }

    /// The heap memory that the chunk uses, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        let data = match &self.data {
            ChunkData::Constant(_) => 0,
            ChunkData::Frames(values) => {
                values.heap_bytes() + size_of::<FrameList>() + ARC_OVERHEAD
            }
            ChunkData::Deltas(deltas) | ChunkData::CompactDeltas(deltas) => {
                let rows = allocated(deltas.rows.capacity());
                deltas.base.heap_bytes() + rows + size_of::<Deltas>() + ARC_OVERHEAD
            }
            ChunkData::Compressed(bytes) => bytes.len() + ALLOCATION_OVERHEAD,
            ChunkData::CompactFrames(bytes) | ChunkData::DenseDeltas(bytes) => {
                bytes.len() + ARC_OVERHEAD
            }
        };
        data + self.runs.heap_bytes()
    }

    /// The runs of the series in `block`, which has `rows` rows.
    pub(crate) fn runs(&self, block: u32, rows: usize) -> impl Iterator<Item = Run> + '_ {
        let whole = Runs::whole_block(rows).first;
        let stored = (block == self.first_block).then(|| self.runs.iter());
        let later = (block != self.first_block).then_some(whole);
        stored.into_iter().flatten().chain(later)
    }

    /// Whether the first row of `block` continues the series from the previous block.
    pub(crate) fn continues(&self, block: u32) -> bool {
        let first = self.runs.first;
        block != self.first_block
            || (first.len > 0 && first.start == 0 && first.origin == Origin::Continues)
    }

    /// Returns one scalar for each row that contains the series. A constant is repeated to the
    /// maximum length of a block, and a histogram yields that many zeros.
    pub(crate) fn values(&self) -> Vec<u64> {
        match &self.data {
            ChunkData::Frames(values) => values.values(),
            ChunkData::CompactFrames(bytes) => frames::values(bytes, self.runs.row_count()),
            ChunkData::Compressed(bytes) => numbers::decompress(bytes, self.runs.row_count()),
            ChunkData::Constant(value) => vec![*value; HISTORY_BLOCK_ROWS],
            _ => vec![0; HISTORY_BLOCK_ROWS],
        }
    }

    /// Returns one of the [values](Chunk::values).
    pub(crate) fn value(&self, index: usize) -> u64 {
        let value = match &self.data {
            ChunkData::Constant(value) => Some(*value),
            ChunkData::Frames(values) => values.value(index),
            ChunkData::CompactFrames(bytes) => frames::value(bytes, index),
            ChunkData::Compressed(bytes) => numbers::decompress(bytes, index + 1).pop(),
            _ => None,
        };
        value.unwrap_or_default()
    }

    /// The value of a histogram before the first row.
    pub(crate) fn base(&self, precision: Precision) -> Option<BucketDelta> {
        match &self.data {
            ChunkData::Deltas(deltas) | ChunkData::CompactDeltas(deltas) => deltas.base.delta(),
            ChunkData::DenseDeltas(bytes) => DenseReader::open(bytes, precision).base,
            _ => None,
        }
    }

    /// Returns the value of a histogram before the delta of `row` is added. `row` must be the start
    /// of a run with the given `origin`.
    pub(crate) fn base_at(
        &self,
        row: usize,
        origin: Origin,
        precision: Precision,
    ) -> Option<BucketDelta> {
        match (origin, self.runs.base(row)) {
            (Origin::New, _) => None,
            (_, Some(base)) => base.delta(),
            (_, None) => self.base(precision),
        }
    }

    /// Calls `each` with the index and the delta of every row in `rows` where the histogram
    /// increased. The deltas of several rows may be merged into one call.
    ///
    /// A chunk that covers several blocks has no deltas, so the block need not be given.
    pub(crate) fn for_each_delta(
        &self,
        precision: Precision,
        rows: Range<usize>,
        each: impl FnMut(u32, &BucketDelta),
    ) {
        self.for_each_delta_from(&mut plain::Cursor::default(), precision, rows, each);
    }

    /// Like [`Chunk::for_each_delta`], but never merges rows.
    pub(crate) fn for_each_unmerged_delta(
        &self,
        precision: Precision,
        rows: Range<usize>,
        each: impl FnMut(u32, &BucketDelta),
    ) {
        match &self.data {
            ChunkData::DenseDeltas(bytes) => {
                let rows = rows.start as u32..rows.end as u32;
                DenseReader::open(bytes, precision).rows(rows, false, each);
            }
            // Only the dense encoding merges rows.
            _ => self.for_each_delta(precision, rows, each),
        }
    }

    /// Adds up the `sum` fields of a histogram's deltas in the given `rows`.
    pub(crate) fn sum_increase(&self, precision: Precision, rows: Range<usize>) -> u128 {
        if let Some(deltas) = self.plain_deltas() {
            return plain::sum(&deltas.rows, rows.start as u32..rows.end as u32);
        }
        let mut sum = 0_u128;
        self.for_each_delta(precision, rows, |_, delta| sum = sum.wrapping_add(delta.sum));
        sum
    }

    /// Like [`Chunk::for_each_delta`], but continues where an earlier call for this chunk left
    /// `cursor`.
    pub(crate) fn for_each_delta_from(
        &self,
        cursor: &mut plain::Cursor,
        precision: Precision,
        rows: Range<usize>,
        each: impl FnMut(u32, &BucketDelta),
    ) {
        let rows = rows.start as u32..rows.end as u32;
        match &self.data {
            ChunkData::Deltas(deltas) | ChunkData::CompactDeltas(deltas) => {
                plain::rows_from(&deltas.rows, cursor, rows, each)
            }
            ChunkData::DenseDeltas(bytes) => {
                DenseReader::open(bytes, precision).rows(rows, true, each)
            }
            _ => {}
        }
    }
}
