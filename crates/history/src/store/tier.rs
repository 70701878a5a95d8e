//! A tier, which stores the history at one resolution.
//!
//! Each row holds the values of all series at one time. Consecutive rows form blocks, of which only
//! the newest is open for writing.

use crate::column::ALLOCATION_OVERHEAD;
use crate::encoding::numbers;
use crate::limits::{HISTORY_BLOCK_ROWS, MAX_STAGED_ROWS, MIN_DEFERRAL_SNAPSHOTS};
use crate::store::slowest::Slowest;
use crate::store::staged::{IdSet, Staged};
use crate::store::storage::TierStorage;
use foldhash::fast::RandomState;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// The minimum number of rows in a block that closes early. A block closes early once it takes an
/// eighth of the memory limit, because memory is freed by dropping closed blocks.
const MIN_BLOCK_ROWS: usize = 60;
/// The minimum size of a block that closes early.
const MIN_BLOCK_BYTES: isize = 1 << 20;
const _: () = assert!(MIN_BLOCK_ROWS > MAX_STAGED_ROWS);

/// The rows of one resolution. Each series has one column of values per block.
#[derive(Debug, Default)]
pub(crate) struct Tier {
    /// The minimum time between rows, in milliseconds. The finest tier has a row for every
    /// snapshot.
    pub(crate) step_ms: i64,
    /// The retention, in milliseconds.
    pub(crate) span_ms: i64,
    /// Whether the columns of closed blocks are fully compressed. This is `false` for the finest of
    /// several tiers, whose columns expire soon and are read most often.
    pub(crate) is_dense: bool,
    /// The rows of each series.
    pub(crate) storage: TierStorage,
    /// Closed blocks.
    blocks: VecDeque<ClosedBlock>,
    /// The size of the closed blocks, in bytes.
    closed_bytes: usize,
    /// The sequence number of the oldest closed block.
    pub(crate) first_block: u32,
    /// The oldest block of each [large](super::large) metric that has lost earlier ones, by name.
    pub(super) shortened: HashMap<String, u32, RandomState>,
    /// The time of the first loaded row of each metric whose earlier rows the log lacks, by name.
    pub(super) loaded_from_ms: HashMap<String, i64, RandomState>,
    /// The time at which the new series of the tier's very first row were zero, if it is known.
    pub(crate) zero_time: Option<i64>,
    /// Times of the open block's rows.
    open_times: Vec<i64>,
    /// About how many bytes the columns of the open block take.
    pub(crate) open_bytes: isize,
    /// The total number of rows ever appended.
    pub(crate) rows: u64,
    /// The sequence number of the snapshot in the last row.
    pub(crate) last_snapshot: u64,
    /// The sequence number of the snapshot at which the last block closed.
    pub(crate) last_close_snapshot: u64,
    /// The number of snapshots between the last two rows.
    pub(crate) snapshots_per_row: u64,
    /// Rows that have not yet been written to the columns of their series.
    pub(crate) staged: Staged,
    /// The slowest operations in the time that this tier covers.
    pub(crate) slowest: Slowest,
    /// The series that changed or started since the last row.
    pub(crate) changed: IdSet,
    pub(crate) expiry: ExpirySweep,
    /// Set if the memory limit has left no space for this tier.
    pub(super) pause: Option<Pause>,
}

/// A time during which a coarser tier gets no rows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pause {
    pub(super) until_ms: i64,
    pub(super) has_skipped_rows: bool,
}

/// The progress of the sweep that drops the columns of expired blocks from each series.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ExpirySweep {
    /// The ID of the next series to visit.
    pub(crate) next_id: usize,
    /// The number of series that are still to be visited.
    pub(crate) remaining: usize,
}

/// The compressed times of a closed block. Evenly spaced times need almost no space.
#[derive(Debug)]
struct ClosedBlock {
    first_ms: i64,
    last_ms: i64,
    /// The numbers of the block's rows, counted over all rows of the tier.
    rows: Range<u64>,
    times: Box<[u8]>,
}

impl ClosedBlock {
    fn len(&self) -> usize {
        (self.rows.end - self.rows.start) as usize
    }

    fn bytes(&self) -> usize {
        size_of::<ClosedBlock>() + ALLOCATION_OVERHEAD + self.times.len()
    }

    fn times(&self) -> Arc<[i64]> {
        numbers::decompress(&self.times, self.len()).into_iter().map(|time| time as i64).collect()
    }
}

/// The position of a row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowPosition {
    /// The number of earlier rows in the tier.
    pub(crate) number: u64,
    pub(crate) block: u32,
    /// The index of the row in its block.
    pub(crate) index: u16,
}

/// One or more consecutive rows of a block.
#[derive(Clone, Debug)]
pub(crate) struct BlockRows {
    pub(crate) block: u32,
    /// The position within the block at which these rows start.
    pub(crate) index: u16,
    /// The numbers of the rows in the tier.
    pub(crate) rows: Range<u64>,
}

impl BlockRows {
    pub(crate) fn len(&self) -> u16 {
        (self.rows.end - self.rows.start) as u16
    }
}

/// The rows of one block that a reader has selected.
#[derive(Clone, Debug)]
pub(crate) struct BlockSlice {
    /// The index of the tier in the store.
    pub(crate) tier: usize,
    pub(crate) block: u32,
    /// The number in the tier of the block's first row.
    pub(crate) first_row: u64,
    /// Times of all rows of the block.
    pub(crate) times: Arc<[i64]>,
    /// The selected rows are `start..end`.
    pub(crate) start: usize,
    pub(crate) end: usize,
}

impl BlockSlice {
    /// The time of the last selected row.
    pub(crate) fn last_time(&self) -> i64 {
        self.times[self.end - 1]
    }

    /// Returns the selected rows that are later than `after`, up to and including `to`.
    pub(crate) fn within(&self, after: i64, to: i64) -> Range<usize> {
        self.times.partition_point(|&time| time <= after)..self.end_at(to)
    }

    /// Returns the exclusive end of the selected rows whose time is at most `to`.
    pub(crate) fn end_at(&self, to: i64) -> usize {
        self.end.min(self.times.partition_point(|&time| time <= to))
    }
}

impl Tier {
    pub(crate) fn new(step_ms: i64, span_ms: i64, is_coarse: bool, is_dense: bool) -> Self {
        let mut tier = Tier { step_ms, span_ms, is_dense, snapshots_per_row: 1, ..Tier::default() };
        tier.storage.is_coarse = is_coarse;
        tier
    }

    /// Whether to spread the work of storing a row's histograms over the following snapshots. This
    /// requires enough snapshots between one row and the next.
    pub(crate) fn should_defer_histograms(&self) -> bool {
        self.snapshots_per_row >= MIN_DEFERRAL_SNAPSHOTS as u64
    }

    /// The sequence number of the open block.
    pub(crate) fn open_block(&self) -> u32 {
        self.first_block + self.blocks.len() as u32
    }

    /// Adds a row to the open block.
    pub(crate) fn push(&mut self, time: i64) {
        self.open_times.push(time);
        self.rows += 1;
    }

    /// The position of the last row, which must be in the open block.
    pub(crate) fn last_row(&self) -> RowPosition {
        let index = self.open_times.len() as u16 - 1;
        RowPosition { number: self.rows - 1, block: self.open_block(), index }
    }

    /// The number of the oldest retained row, or of the next row if there is none.
    pub(crate) fn first_row(&self) -> u64 {
        self.blocks.front().map_or(self.open_rows().start, |closed| closed.rows.start)
    }

    /// The numbers of the open block's rows.
    fn open_rows(&self) -> Range<u64> {
        self.rows - self.open_times.len() as u64..self.rows
    }

    /// The part of `rows` that is in `block`.
    #[inline]
    pub(crate) fn rows_in_block(&self, block: u32, rows: Range<u64>) -> Option<BlockRows> {
        let all = match self.blocks.get(block.checked_sub(self.first_block)? as usize) {
            Some(closed) => closed.rows.clone(),
            None if block == self.open_block() => self.open_rows(),
            None => return None,
        };
        let rows = rows.start.max(all.start)..rows.end.min(all.end);
        if rows.is_empty() {
            return None;
        }
        Some(BlockRows { block, index: (rows.start - all.start) as u16, rows })
    }

    /// Finds the oldest retained block that overlaps `rows`, and returns the overlap.
    #[inline]
    pub(crate) fn first_block_rows(&self, rows: Range<u64>) -> Option<BlockRows> {
        if rows.is_empty() {
            return None;
        }
        let index = self.blocks.partition_point(|closed| closed.rows.end <= rows.start);
        self.rows_in_block(self.first_block + index as u32, rows)
    }

    /// Returns `true` if the open block should be closed, given the store's memory limit.
    pub(crate) fn is_full(&self, max_bytes: usize) -> bool {
        let is_large = self.open_bytes >= MIN_BLOCK_BYTES.max((max_bytes / 8) as isize);
        self.open_times.len() >= if is_large { MIN_BLOCK_ROWS } else { HISTORY_BLOCK_ROWS }
    }

    /// Returns the number of rows in `block` if it is closed, and otherwise the maximum for a
    /// block.
    pub(crate) fn block_len(&self, block: u32) -> usize {
        let closed =
            block.checked_sub(self.first_block).and_then(|index| self.blocks.get(index as usize));
        closed.map_or(HISTORY_BLOCK_ROWS, ClosedBlock::len)
    }

    /// The first block that has a row at or after `time`, and the time of its first row.
    pub(crate) fn block_from(&self, time: i64) -> (u32, Option<i64>) {
        let index = self.blocks.partition_point(|closed| closed.last_ms < time);
        (self.first_block + index as u32, self.block_start_time(index))
    }

    /// The time of the first row of `block`, which must be retained.
    pub(super) fn block_start(&self, block: u32) -> Option<i64> {
        self.block_start_time((block - self.first_block) as usize)
    }

    /// The time of the first row of `self.blocks[index]`. The index after the closed blocks stands
    /// for the open block.
    fn block_start_time(&self, index: usize) -> Option<i64> {
        let closed = self.blocks.get(index).map(|closed| closed.first_ms);
        closed.or_else(|| self.open_times.first().copied())
    }

    /// Closes the open block, which must have rows, and returns its number.
    pub(crate) fn close(&mut self) -> u32 {
        let number = self.open_block();
        let times = std::mem::take(&mut self.open_times);
        let is_float = false;
        let integers: Vec<u64> = times.iter().map(|&time| time as u64).collect();
        let closed = ClosedBlock {
            first_ms: times[0],
            last_ms: times[times.len() - 1],
            rows: self.rows - times.len() as u64..self.rows,
            times: numbers::compress(&integers, is_float).into(),
        };
        self.open_bytes = 0;
        self.closed_bytes += closed.bytes();
        self.blocks.push_back(closed);
        number
    }

    /// The time of the last row of the oldest closed block.
    pub(crate) fn oldest_block_end(&self) -> Option<i64> {
        self.blocks.front().map(|closed| closed.last_ms)
    }

    /// The time of the first row after the oldest closed block.
    pub(super) fn second_block_start(&self) -> Option<i64> {
        self.blocks.front().and_then(|_| self.block_start_time(1))
    }

    /// Drops the oldest closed block, and schedules a sweep over all `id_count` series IDs to drop
    /// the block's columns.
    pub(crate) fn drop_oldest(&mut self, id_count: usize) {
        if let Some(closed) = self.blocks.pop_front() {
            self.closed_bytes -= closed.bytes();
            self.first_block += 1;
            self.expiry.remaining = id_count;
        }
    }

    /// Drops all blocks, staged rows and slowest operations. The caller must clear `storage`.
    pub(crate) fn clear(&mut self) {
        self.first_block = self.open_block() + 1;
        self.blocks.clear();
        self.closed_bytes = 0;
        self.open_bytes = 0;
        self.open_times = Vec::new();
        self.staged.clear();
        self.slowest.drop_while(|_, _| true);
        self.expiry = ExpirySweep::default();
    }

    /// Returns the size in bytes of the times, the columns, the staged rows, the row ranges of
    /// [constant](super::constant) series and the slowest operations.
    pub(crate) fn heap_bytes(&self) -> usize {
        let spare_bytes = (self.blocks.capacity() - self.blocks.len()) * size_of::<ClosedBlock>();
        self.closed_bytes
            + size_of::<i64>() * self.open_times.capacity()
            + spare_bytes
            + self.staged.heap_bytes()
            + self.storage.bytes
            + self.storage.row_sets.heap_bytes()
            + self.slowest.bytes
    }

    /// Returns the number of the step that contains `time`.
    pub(crate) fn step_of(&self, time: i64) -> i64 {
        time.div_euclid(self.step_ms)
    }

    /// The time of the oldest retained row.
    pub(crate) fn oldest_time(&self) -> Option<i64> {
        self.block_start_time(0)
    }

    /// The time of the newest row.
    pub(crate) fn newest_time(&self) -> Option<i64> {
        self.open_times.last().copied().or_else(|| self.blocks.back().map(|closed| closed.last_ms))
    }

    /// The time of the first row at or after `time`.
    pub(crate) fn first_time_from(&self, time: i64) -> Option<i64> {
        let from = |times: &[i64]| times.get(times.partition_point(|&row| row < time)).copied();
        let index = self.blocks.partition_point(|closed| closed.last_ms < time);
        let Some(closed) = self.blocks.get(index) else { return from(&self.open_times) };
        from(&closed.times())
    }

    /// The earliest time, at or after `time`, at which both tiers have a row.
    pub(crate) fn first_common_time(&self, coarser: &Tier, time: i64) -> Option<i64> {
        let mut coarse_time = coarser.first_time_from(time)?;
        loop {
            let fine_time = self.first_time_from(coarse_time)?;
            if fine_time == coarse_time {
                return Some(fine_time);
            }
            coarse_time = coarser.first_time_from(fine_time)?;
        }
    }

    /// Appends to `slices` the rows with `after < time <= to`, newest block first. If
    /// `with_preceding` is set, also includes the last row at or before `after`. `tier` is the
    /// index of this tier in the store.
    pub(crate) fn slices(
        &self,
        tier: usize,
        after: i64,
        to: i64,
        with_preceding: bool,
        slices: &mut Vec<BlockSlice>,
    ) {
        // The index after the closed blocks stands for the open block.
        for index in (0..=self.blocks.len()).rev() {
            if self.block_start_time(index).is_none_or(|first| first > to) {
                continue;
            }
            let block = self.blocks.get(index);
            let times = block.map_or_else(|| self.open_times.as_slice().into(), ClosedBlock::times);
            let earlier_rows = times.partition_point(|&time| time <= after);
            let start = earlier_rows.saturating_sub(usize::from(with_preceding));
            let end = times.partition_point(|&time| time <= to);
            if start < end {
                slices.push(BlockSlice {
                    tier,
                    block: self.first_block + index as u32,
                    first_row: block.map_or(self.open_rows().start, |closed| closed.rows.start),
                    times,
                    start,
                    end,
                });
            }
            if earlier_rows > 0 {
                break;
            }
        }
    }
}
