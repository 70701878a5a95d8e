//! The columns of one series in one tier: a chunk for each closed block, and a growing head.
//!
//! A series has no columns while it is [constant](super::constant). Its newest rows may still be in
//! the tier's [write buffer](super::staged).

use crate::column::chunk::Chunk;
use crate::column::head::Head;
use crate::column::{ALLOCATION_OVERHEAD, Base, Origin, histogram_bytes};
use crate::float_histogram;
use crate::limits::{BASE_COMPRESSION_ROWS, HISTORY_BLOCK_ROWS, MAX_STAGED_ROWS};
use crate::store::constant::RowSet;
use crate::store::staged::State;
use crate::store::storage::ValueType;
use crate::store::tier::{BlockRows, RowPosition, Tier};
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::{BucketDelta, BucketDeltas};

/// The columns of one series. Change them only through [`Tier::edit_columns`], which keeps the
/// memory accounting current.
#[derive(Debug)]
pub(crate) struct Columns {
    /// The columns of closed blocks, by time.
    pub(crate) chunks: Vec<Chunk>,
    /// The sum of [`Chunk::heap_bytes`] over `chunks`.
    pub(super) chunk_bytes: usize,
    /// The newest column, which is still growing.
    pub(crate) head: Head,
    /// One more than the number of the last row in the columns.
    pub(super) end: u64,
    /// The scalar value in the last row.
    pub(super) value: u64,
    /// The histogram in the last row.
    pub(crate) last_histogram: Option<Arc<HistogramSnapshot>>,
}

impl Columns {
    /// The memory of boxed columns without rows.
    pub(crate) const BYTES: usize = size_of::<Columns>() + ALLOCATION_OVERHEAD;

    /// Creates the columns of a series that has had `value` in all rows of `row_set`.
    pub(super) fn of_constant(
        tier: &Tier,
        value_type: ValueType,
        value: u64,
        row_set: &RowSet,
    ) -> Self {
        let mut columns = Columns {
            chunks: Vec::new(),
            chunk_bytes: 0,
            head: Head::EMPTY,
            end: row_set.end(),
            value,
            last_histogram: None,
        };
        for run in row_set.runs() {
            let mut start = run.start;
            while let Some(block_rows) = tier.first_block_rows(start..run.end) {
                start = block_rows.rows.end;
                columns.close_before(block_rows.block, tier);
                let block_run = run.to_block_run(&block_rows);
                columns.head.push_constant(block_rows.block, block_run, value_type.scalar(value));
            }
        }
        columns
    }

    /// The column of a closed block.
    pub(super) fn closed(&self, block: u32) -> Option<&Chunk> {
        // Most queries read the block of `head`, which has no chunk. Return early in that case,
        // because searching `chunks` would cause cache misses.
        if !self.head.is_empty() && self.head.block <= block {
            return None;
        }
        let chunk = self.chunks.get(self.chunks.partition_point(|chunk| chunk.last_block < block));
        chunk.filter(|chunk| chunk.first_block <= block)
    }

    /// Returns the column of `block`, if it is still growing.
    pub(super) fn open(&self, block: u32) -> Option<&Head> {
        Some(&self.head).filter(|head| !head.is_empty() && head.block == block)
    }

    /// Returns `true` if there are no rows.
    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty() && self.head.is_empty()
    }

    /// Prepares for appending `row` to the growing column.
    pub(crate) fn begin_row(&mut self, tier: &Tier, row: RowPosition) {
        self.close_before(row.block, tier);
        self.end = row.number + 1;
    }

    /// Writes the series' staged rows to the columns, up to but excluding row number `end`. `state`
    /// determines where the values of those rows are.
    pub(super) fn flush_staged(
        &mut self,
        end: u64,
        tier: &Tier,
        value_type: ValueType,
        state: State,
    ) {
        while let Some(block_rows) = tier.first_block_rows(self.end..end) {
            self.close_before(block_rows.block, tier);
            let mut head = std::mem::replace(&mut self.head, Head::EMPTY);
            self.value = self.extend(&mut head, tier, &block_rows, value_type, state, false);
            head.compress_base();
            self.head = head;
            self.end = block_rows.rows.end;
        }
        if self.end < end {
            // The tier has already dropped the remaining rows, so skip them and keep only the last
            // value.
            self.end = end;
            if let State::Slot(slot) = state
                && value_type != ValueType::Histogram
            {
                self.value = tier.staged.value(slot, end - 1);
            }
        }
    }

    /// Adds the staged rows of `block_rows` to `head`, and returns the last value. Set
    /// `is_read_only` if the column will only be read afterwards.
    pub(super) fn extend(
        &self,
        head: &mut Head,
        tier: &Tier,
        block_rows: &BlockRows,
        value_type: ValueType,
        state: State,
        is_read_only: bool,
    ) -> u64 {
        let is_float = value_type.is_float();
        match (value_type, state) {
            (ValueType::Histogram, _) => {
                head.repeat_histogram(block_rows, || Base::of(self.last_histogram.clone()));
            }
            (_, State::Slot(slot)) => {
                let buffer = &mut [0; MAX_STAGED_ROWS];
                let values = tier.staged.values(slot, block_rows.rows.clone(), buffer);
                let BlockRows { block, index, .. } = *block_rows;
                head.extend_scalars(block, index, values, is_float, is_read_only);
                return values[values.len() - 1];
            }
            _ => head.repeat_scalar(block_rows, self.value, is_float),
        }
        self.value
    }

    /// Adds rows to a scalar series in [`State::Idle`], up to the row of the last change. Each of
    /// `changes` is a pair: the index of a row in the open block, and the value from that row on.
    /// The changes must be sorted by row.
    pub(crate) fn push_changes(
        &mut self,
        tier: &Tier,
        value_type: ValueType,
        changes: impl Iterator<Item = (u16, u64)>,
    ) {
        let last = tier.last_row();
        let mut changes = changes.peekable();
        let block_start = last.number - u64::from(last.index);
        let Some(&(first, _)) = changes.peek() else { return };
        self.flush_staged(block_start + u64::from(first), tier, value_type, State::Idle);

        // `start` is later than `first` only if a damaged row of the log has the series twice.
        let start = (self.end - block_start) as usize;
        let mut values = [0; HISTORY_BLOCK_ROWS];
        let mut end = start;
        for (row, value) in changes {
            let row = usize::from(row);
            while end < row {
                values[end] = self.value;
                end += 1;
            }
            values[row] = value;
            end = end.max(row + 1);
            self.value = value;
        }

        self.close_before(last.block, tier);
        let rows = (start as u16..).step_by(MAX_STAGED_ROWS);
        for (frame, row) in values[start..end].chunks(MAX_STAGED_ROWS).zip(rows) {
            self.head.extend_scalars(last.block, row, frame, value_type.is_float(), false);
        }
        self.end = block_start + end as u64;
    }

    /// Adds the tier's last row, in which the histogram `id` has the cumulative value `now`.
    /// `delta` is its increase in that row.
    pub(super) fn push_histogram(
        &mut self,
        tier: &Tier,
        id: u32,
        origin: Origin,
        now: Arc<HistogramSnapshot>,
        delta: &BucketDelta,
    ) {
        let row = tier.last_row();
        self.begin_row(tier, row);
        let before = self.last_histogram.replace(now);
        let continues = origin == Origin::Continues;
        let base = || Base::of(if continues { before } else { self.last_histogram.clone() });
        self.head.push_histogram(row, id, delta, origin, base);

        // A column's base is the histogram's cumulative value before the block. In the finest tier,
        // all histograms start a column at the same snapshot. To spread the work of compressing
        // their bases, each histogram waits for a row that depends on its ID.
        if tier.storage.is_coarse || usize::from(row.index) > id as usize % BASE_COMPRESSION_ROWS {
            self.head.compress_base();
        }
    }

    /// Sets `delta` to a histogram's increase in a row whose cumulative value is `now`, and returns
    /// the row's origin. The result is normally `origin`, but is [`Origin::New`] if the histogram
    /// was reset, and [`Origin::Unknown`] if only the HDR buckets of a float histogram decreased.
    ///
    /// `precomputed` has the deltas that the engine computed, and the histogram's index in them.
    pub(super) fn compute_delta(
        &self,
        origin: Origin,
        now: &Arc<HistogramSnapshot>,
        delta: &mut BucketDelta,
        precomputed: Option<(&BucketDeltas, usize)>,
    ) -> Origin {
        match (origin, &self.last_histogram) {
            (Origin::Continues, Some(last)) if Arc::ptr_eq(last, now) => delta.clear(),
            (Origin::Continues, Some(last)) => {
                let is_precomputed =
                    precomputed.is_some_and(|(deltas, index)| deltas.copy_into(index, last, delta));
                let is_monotonic = is_precomputed || delta.set(now, last);
                let (Some(explicit), Some(before)) = (now.explicit(), last.explicit()) else {
                    return if is_monotonic { origin } else { Origin::New };
                };
                if !float_histogram::add_explicit_increase(delta, explicit, before) {
                    *delta = float_histogram::cumulative_delta(now);
                    return Origin::New;
                }
                if !is_monotonic {
                    // Only the HDR buckets decreased, not the explicit ones. That is not a reset,
                    // but a delta cannot express a decrease.
                    delta.clear();
                    return Origin::Unknown;
                }
            }
            (Origin::Unknown, _) => delta.clear(),
            _ => *delta = float_histogram::cumulative_delta(now),
        }
        origin
    }

    /// The memory of all rows, in bytes. `last_histogram` counts only in a coarser tier. In the
    /// finest tier it is the current value, which the engine keeps alive anyway.
    #[inline]
    pub(super) fn bytes(&self, is_coarse: bool) -> usize {
        let histogram = if is_coarse { self.last_histogram.as_deref() } else { None };
        let chunks = self.chunks.capacity() * size_of::<Chunk>() + self.chunk_bytes;
        chunks + self.head.heap_bytes() + histogram.map_or(0, histogram_bytes)
    }

    /// Closes the growing column if it belongs to a block before `block`.
    #[inline]
    pub(super) fn close_before(&mut self, block: u32, tier: &Tier) {
        if !self.head.is_empty() && self.head.block < block {
            self.close(tier.block_len(self.head.block));
        }
    }

    /// Turns the growing column, whose block has `rows` rows, into a chunk.
    fn close(&mut self, rows: usize) {
        if let Some(chunk) = std::mem::replace(&mut self.head, Head::EMPTY).finish()
            && !self.chunks.last_mut().is_some_and(|last| last.try_extend(&chunk, rows))
        {
            // Grow by a sixteenth instead of doubling, because spare capacity counts as used
            // memory.
            if self.chunks.len() == self.chunks.capacity() {
                self.chunks.reserve_exact(1 + self.chunks.len() / 16);
            }
            self.chunk_bytes += chunk.heap_bytes();
            self.chunks.push(chunk);
        }
    }

    /// Calls `edit` with the chunk at `index`, and accounts for its new size.
    pub(super) fn edit_chunk<T>(&mut self, index: usize, edit: impl FnOnce(&mut Chunk) -> T) -> T {
        let chunk = &mut self.chunks[index];
        self.chunk_bytes -= chunk.heap_bytes();
        let result = edit(chunk);
        self.chunk_bytes += chunk.heap_bytes();
        result
    }

    /// Drops the chunks that end before `block`, and returns their number.
    pub(super) fn drop_before(&mut self, block: u32) -> u64 {
        let dropped = self.chunks.iter().take_while(|chunk| chunk.last_block < block).count();
        for chunk in self.chunks.drain(..dropped) {
            self.chunk_bytes -= chunk.heap_bytes();
        }
        if self.chunks.capacity() > 2 * self.chunks.len() + 4 {
            self.chunks.shrink_to(self.chunks.len() + 1);
        }
        dropped as u64
    }
}

/// Returns the exclusive end of the rows that [`Columns::extend`] can add to a series in `state`.
pub(super) fn staged_end(tier: &Tier, value_type: ValueType, state: State) -> u64 {
    match (value_type, state) {
        (_, State::Inactive) => 0,
        // The histogram changed in the last row, which `Columns::push_histogram` must add.
        (ValueType::Histogram, State::Slot(_)) => tier.staged.end - 1,
        _ => tier.staged.end,
    }
}
