//! Columns of closed blocks. Their values are immutable and are shared with readers. The columns
//! are compressed gradually, a few each time a snapshot is stored.
//!
//! A column holds the values of one series in one block of rows. A histogram's column stores a
//! *gain* per row: the increase of its buckets and sum since the previous row. See the
//! [crate documentation](crate) for the other terms.

use crate::column::{ALLOCATION_OVERHEAD, ARC_OVERHEAD, Base, Origin, Run, Runs, allocated};
use crate::packing::dense::{self, Dense};
use crate::packing::pieces::{self, Pieces};
use crate::packing::{numbers, plain};
use std::ops::Range;
use std::sync::Arc;
use tachometer_engine::Precision;
use tachometer_engine::columns::Gain;
use tachometer_support::limits::HISTORY_BLOCK_ROWS;

/// The fixed cost of compressing a histogram's column, in units of *work*. One unit is the time
/// that it takes to compress one byte of scalars.
const GAINS_WORK: usize = 512;
/// The work per byte of a histogram's rows in the dense encoding.
const DENSE_WORK: usize = 10;
/// The work of compacting a scalar column that keeps the [`Pieces`] encoding.
const COMPACTION_WORK: usize = 128;

/// The values of a [`Chunk`], in one of several encodings.
#[derive(Clone, Debug)]
pub(crate) enum Body {
    /// The same scalar in every row.
    Same(u64),
    /// Scalars, as they were appended.
    Raw(Arc<Pieces>),
    /// The contents of `Raw` in a single allocation, as the finest tier stores them.
    CompactFrames(Arc<[u8]>),
    /// Scalars, compressed as a whole. This is the most common variant, so it uses a `Box`: the
    /// reference counts of an `Arc` would be a significant part of its size.
    Packed(Box<[u8]>),
    /// A histogram's rows, as they were appended.
    Gains(Arc<Gains>),
    /// A histogram's rows without spare capacity, as the finest tier stores them.
    CompactGains(Arc<Gains>),
    /// A histogram's rows in the dense encoding, which is smaller than the others but slower.
    DenseGains(Arc<[u8]>),
}

/// A histogram's value before the first row, and its gain in each row, in the [`plain`] encoding.
#[derive(Clone, Debug)]
pub(crate) struct Gains {
    pub(crate) base: Base,
    pub(crate) rows: Vec<u8>,
}

/// The work of compressing a column of `rows` scalars, which take eight bytes each. `dense` selects
/// the smallest encoding.
pub(crate) fn scalars_work(rows: usize, dense: bool) -> usize {
    if dense { 8 * rows } else { COMPACTION_WORK }
}

/// The work of compressing `rows` histogram rows that take `bytes` bytes.
pub(crate) fn gains_work(bytes: usize, rows: usize, dense: bool) -> usize {
    GAINS_WORK + if dense { DENSE_WORK * (bytes + rows * dense::ROW_WORK) } else { 0 }
}

/// An in-progress conversion of a closed histogram column to the dense encoding.
#[derive(Debug)]
pub(crate) struct DensePacking {
    gains: Arc<Gains>,
    packer: Box<dense::Packer>,
}

impl DensePacking {
    /// Returns `None` if the column is empty, or has too many values for the dense encoding.
    fn new(gains: &Arc<Gains>, precision: Precision) -> Option<DensePacking> {
        if gains.rows.is_empty() {
            return None;
        }
        let packer = dense::Packer::new(precision, gains.base.gain().as_ref(), &gains.rows)?;
        Some(DensePacking { gains: gains.clone(), packer: Box::new(packer) })
    }

    /// The memory held until the conversion finishes, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        self.packer.heap_bytes() + ALLOCATION_OVERHEAD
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
    body: Body,
}

impl Chunk {
    /// Creates the chunk of a single block.
    pub(crate) fn new(block: u32, runs: Runs, body: Body) -> Chunk {
        Chunk { first_block: block, last_block: block, runs, body }
    }

    /// Returns a histogram's rows, unless they are densely encoded.
    fn plain_gains(&self) -> Option<&Arc<Gains>> {
        match &self.body {
            Body::Gains(gains) | Body::CompactGains(gains) => Some(gains),
            _ => None,
        }
    }

    /// The encoded rows, whose format depends on the [`Body`].
    pub(crate) fn encoded(&self) -> &[u8] {
        match &self.body {
            Body::Same(_) => &[],
            Body::Raw(values) => &values.packed,
            Body::CompactFrames(bytes) | Body::DenseGains(bytes) => bytes,
            Body::Packed(bytes) => bytes,
            Body::Gains(gains) | Body::CompactGains(gains) => &gains.rows,
        }
    }

    /// Extends this chunk to cover the block of `next`, if the series is present and unchanged in
    /// all `rows` rows of that block. Returns `true` if so, and `next` is then redundant.
    pub(crate) fn try_extend(&mut self, next: &Chunk, rows: usize) -> bool {
        let is_unchanged = match (&self.body, &next.body) {
            (Body::Same(current), Body::Same(next)) => current == next,
            // Require a single run: if the histogram restarted in the first block, the stored
            // `Gains::base` is not the histogram's value in later blocks.
            _ => {
                let has_no_gains =
                    |chunk: &Chunk| chunk.plain_gains().is_some_and(|gains| gains.rows.is_empty());
                usize::from(self.runs.first.len) == self.runs.row_count()
                    && has_no_gains(self)
                    && has_no_gains(next)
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
    pub(crate) fn needs_packing(&self) -> bool {
        matches!(self.body, Body::Raw(_) | Body::Gains(_))
    }

    /// Compresses the chunk, and returns the work done. See [`GAINS_WORK`] for the unit.
    ///
    /// `is_float` is whether the scalars are the bits of floats. To select the smallest encoding,
    /// set `dense` to the precision of the series. If `dense` is `None`, the rows keep their
    /// encoding and only spare capacity is freed.
    ///
    /// The dense encoding of a histogram pauses after about `max_work` and saves its state in
    /// `progress`, from which the next call resumes.
    pub(crate) fn pack(
        &mut self,
        is_float: bool,
        dense: Option<Precision>,
        progress: &mut Option<DensePacking>,
        max_work: usize,
    ) -> usize {
        let (paused, mut work) = (progress.take(), 0);
        self.body = match &self.body {
            Body::Raw(values) => {
                work = scalars_work(values.len(), dense.is_some());
                match dense {
                    Some(_) => Body::Packed(numbers::pack(&values.values(), is_float).into()),
                    None => Body::CompactFrames(values.packed[..].into()),
                }
            }
            Body::Gains(gains) => {
                let paused = paused.filter(|packing| Arc::ptr_eq(gains, &packing.gains));
                if let Some(mut packing) = paused.or_else(|| DensePacking::new(gains, dense?)) {
                    let max_packer_work = max_work.div_ceil(DENSE_WORK);
                    let packer_work = packing.packer.advance(&gains.rows, max_packer_work);
                    // The packer does no work only if an earlier call has compressed all rows.
                    if packer_work > 0 {
                        *progress = Some(packing);
                        return DENSE_WORK * packer_work;
                    }
                    Body::DenseGains(packing.packer.finish().into())
                } else {
                    work = gains_work(gains.rows.len(), self.runs.row_count(), dense.is_some());
                    let rows = gains.rows.clone();
                    Body::CompactGains(Arc::new(Gains { base: gains.base.packed(), rows }))
                }
            }
            _ => return 0,
        };
        self.runs.compact();
        work
    }

    /// The heap memory that the chunk uses, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        let body = match &self.body {
            Body::Same(_) => 0,
            Body::Raw(values) => values.heap_bytes() + size_of::<Pieces>() + ARC_OVERHEAD,
            Body::Gains(gains) | Body::CompactGains(gains) => {
                let rows = allocated(gains.rows.capacity());
                gains.base.heap_bytes() + rows + size_of::<Gains>() + ARC_OVERHEAD
            }
            Body::Packed(bytes) => bytes.len() + ALLOCATION_OVERHEAD,
            Body::CompactFrames(bytes) | Body::DenseGains(bytes) => bytes.len() + ARC_OVERHEAD,
        };
        body + self.runs.heap_bytes()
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
        match &self.body {
            Body::Raw(values) => values.values(),
            Body::CompactFrames(bytes) => pieces::values(bytes, self.runs.row_count()),
            Body::Packed(bytes) => numbers::unpack(bytes, self.runs.row_count()),
            Body::Same(value) => vec![*value; HISTORY_BLOCK_ROWS],
            _ => vec![0; HISTORY_BLOCK_ROWS],
        }
    }

    /// Returns one of the [values](Chunk::values).
    pub(crate) fn value(&self, index: usize) -> u64 {
        let value = match &self.body {
            Body::Same(value) => Some(*value),
            Body::Raw(values) => values.value(index),
            Body::CompactFrames(bytes) => pieces::value(bytes, index),
            Body::Packed(bytes) => numbers::unpack(bytes, index + 1).pop(),
            _ => None,
        };
        value.unwrap_or_default()
    }

    /// The value of a histogram before the first row.
    pub(crate) fn base(&self, precision: Precision) -> Option<Gain> {
        match &self.body {
            Body::Gains(gains) | Body::CompactGains(gains) => gains.base.gain(),
            Body::DenseGains(bytes) => Dense::open(bytes, precision).base,
            _ => None,
        }
    }

    /// Returns the value of a histogram before the gain of `row` is added. `row` must be the start
    /// of a run with the given `origin`.
    pub(crate) fn base_at(&self, row: usize, origin: Origin, precision: Precision) -> Option<Gain> {
        match (origin, self.runs.base(row)) {
            (Origin::New, _) => None,
            (_, Some(base)) => base.gain(),
            (_, None) => self.base(precision),
        }
    }

    /// Calls `each` with the index and the gain of those `rows` of `block` in which the histogram
    /// increased. The gains of several rows may be merged into one call.
    pub(crate) fn for_each_gain(
        &self,
        block: u32,
        precision: Precision,
        rows: Range<usize>,
        each: impl FnMut(u32, &Gain),
    ) {
        self.for_each_gain_from(&mut plain::Cursor::default(), block, precision, rows, each);
    }

    /// Like [`Chunk::for_each_gain`], but never merges rows.
    pub(crate) fn for_each_unmerged_gain(
        &self,
        block: u32,
        precision: Precision,
        rows: Range<usize>,
        each: impl FnMut(u32, &Gain),
    ) {
        match &self.body {
            Body::DenseGains(bytes) if block == self.first_block => {
                Dense::open(bytes, precision).rows(rows.start as u32..rows.end as u32, false, each);
            }
            // Only the dense encoding merges rows.
            _ => self.for_each_gain(block, precision, rows, each),
        }
    }

    /// Adds up the `sum` fields of a histogram's gains in the given `rows` of `block`.
    pub(crate) fn gained_sum(&self, block: u32, precision: Precision, rows: Range<usize>) -> u128 {
        if let Some(gains) = self.plain_gains()
            && block == self.first_block
        {
            return plain::sum(&gains.rows, rows.start as u32..rows.end as u32);
        }
        let mut sum = 0_u128;
        self.for_each_gain(block, precision, rows, |_, gain| sum = sum.wrapping_add(gain.sum));
        sum
    }

    /// Like [`Chunk::for_each_gain`], but continues where an earlier call for this block left
    /// `cursor`.
    pub(crate) fn for_each_gain_from(
        &self,
        cursor: &mut plain::Cursor,
        block: u32,
        precision: Precision,
        rows: Range<usize>,
        each: impl FnMut(u32, &Gain),
    ) {
        let rows = rows.start as u32..rows.end as u32;
        match &self.body {
            // A chunk covers later blocks only if the histogram has no gains in them.
            _ if block != self.first_block => {}
            Body::Gains(gains) | Body::CompactGains(gains) => {
                plain::rows_from(&gains.rows, cursor, rows, each)
            }
            Body::DenseGains(bytes) => Dense::open(bytes, precision).rows(rows, true, each),
            _ => {}
        }
    }
}
