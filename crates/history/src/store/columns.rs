//! The columns of one series in one tier. A series has none while it is
//! [constant](super::constant).

use crate::column::chunk::Chunk;
use crate::column::head::Head;
use crate::column::{ALLOCATION, Base, Origin, histogram_bytes};
use crate::explicit;
use crate::limits::{HISTORY_COMPACTION_ROWS, HISTORY_STAGED_ROWS};
use crate::store::constant::Presence;
use crate::store::staged::State;
use crate::store::tier::{RowPosition, Span, Tier};
use crate::store::track::{Class, NextOrigin};
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::{Gain, Gains};
use tachometer_support::limits::HISTORY_BLOCK_ROWS;

/// A change in the memory that columns take.
#[derive(Clone, Copy, Debug, Default)]
#[must_use]
pub(crate) struct SizeChange {
    pub(crate) bytes: isize,
    pub(crate) chunks: isize,
}

impl SizeChange {
    pub(crate) fn add(&mut self, other: SizeChange) {
        self.bytes += other.bytes;
        self.chunks += other.chunks;
    }
}

#[derive(Debug)]
pub(crate) struct Columns {
    /// The columns of closed blocks, by time.
    pub(crate) chunks: Vec<Chunk>,
    pub(crate) head: Head,
    /// One more than the number of the last row in the columns.
    pub(super) end: u64,
    /// The scalar value in the last row.
    pub(super) value: u64,
    /// The histogram in the last row.
    pub(super) last_histogram: Option<Arc<HistogramSnapshot>>,
    pub(super) next: NextOrigin,
    /// Whether the tier is a coarser one. If so, `last_histogram` counts as the history's memory;
    /// in the finest tier, the engine keeps it alive anyway.
    is_coarse: bool,
}

impl Columns {
    /// The memory of boxed columns without rows.
    pub(crate) const BYTES: usize = size_of::<Columns>() + ALLOCATION;

    /// Creates the columns of a series that has had `value` in all rows of `presence`.
    pub(super) fn of_constant(
        tier: &Tier,
        class: Class,
        (value, presence): (u64, &Presence),
        next: NextOrigin,
    ) -> (Columns, SizeChange) {
        let mut columns = Columns {
            chunks: Vec::new(),
            head: Head::EMPTY,
            end: 0,
            value,
            last_histogram: None,
            next,
            is_coarse: tier.is_coarse,
        };
        let mut size_change = SizeChange::default();
        for run in presence.runs() {
            let mut start = run.start;
            while let Some(span) = tier.first_span(start..run.end) {
                start = span.rows.end;
                size_change.add(columns.append(tier, span.block, start, |columns| {
                    columns.head.push_constant(span.block, run.part(&span), class.scalar(value));
                }));
            }
        }
        columns.end = presence.end();
        (columns, size_change)
    }

    /// The column of a closed block.
    pub(super) fn closed(&self, block: u32) -> Option<&Chunk> {
        // Most queries read the newest block, and searching for it would miss the CPU's cache.
        if !self.head.is_empty() && self.head.block <= block {
            return None;
        }
        let chunk = self.chunks.get(self.chunks.partition_point(|chunk| chunk.last < block));
        chunk.filter(|chunk| chunk.first <= block)
    }

    /// Returns the column of `block`, if it is still growing.
    pub(super) fn open(&self, block: u32) -> Option<&Head> {
        Some(&self.head).filter(|head| !head.is_empty() && head.block == block)
    }

    /// Returns `true` if there are no rows.
    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty() && self.head.is_empty()
    }

    /// Advances to `block`, and calls `add` to append the rows before row number `end` to its
    /// column.
    fn append(
        &mut self,
        tier: &Tier,
        block: u32,
        end: u64,
        add: impl FnOnce(&mut Self),
    ) -> SizeChange {
        let mut size_change = self.close_before(block, tier);
        let before = self.heap();
        add(self);
        self.end = end;
        size_change.bytes += self.heap() as isize - before as isize;
        size_change
    }

    /// Writes the staged rows of a series in `state` to its columns, except for a row that a
    /// histogram still holds in a slot.
    pub(super) fn catch_up(&mut self, tier: &Tier, class: Class, state: State) -> SizeChange {
        self.catch_up_to(staged_end(tier, class, state), tier, class, state)
    }

    /// Like [`Columns::catch_up`], for the rows before number `end`.
    fn catch_up_to(&mut self, end: u64, tier: &Tier, class: Class, state: State) -> SizeChange {
        let mut size_change = SizeChange::default();
        while let Some(span) = tier.first_span(self.end..end) {
            size_change.add(self.append(tier, span.block, span.rows.end, |columns| {
                let mut head = std::mem::replace(&mut columns.head, Head::EMPTY);
                columns.value = columns.extend(&mut head, tier, &span, (class, state), false);
                head.compact();
                columns.head = head;
            }));
        }
        if self.end < end {
            // The tier has dropped all of these rows.
            self.end = end;
            if let State::Slot(slot) = state
                && class != Class::Histogram
            {
                self.value = tier.staged.value(slot, end - 1);
            }
        }
        size_change
    }

    /// Adds the staged rows of `span` to `head`, and returns the last value. Set `is_read_only` if
    /// the column will only be read afterwards.
    pub(super) fn extend(
        &self,
        head: &mut Head,
        tier: &Tier,
        span: &Span,
        (class, state): (Class, State),
        is_read_only: bool,
    ) -> u64 {
        let (start, floats) = ((span.block, span.index), class.is_float());
        match (class, state) {
            (Class::Histogram, _) => {
                head.repeat_histogram(start, span.len(), || Base::of(self.last_histogram.clone()));
            }
            (_, State::Slot(slot)) => {
                let buffer = &mut [0; HISTORY_STAGED_ROWS];
                let values = tier.staged.values(slot, span.rows.clone(), buffer);
                head.extend_scalars(start, values, floats, is_read_only);
                return values[values.len() - 1];
            }
            _ => head.repeat_scalar(start, span.len(), self.value, floats),
        }
        self.value
    }

    /// Adds a row with a scalar value.
    pub(crate) fn push_scalar(
        &mut self,
        (tier, row): (&Tier, RowPosition),
        origin: Origin,
        value: u64,
        class: Class,
    ) -> SizeChange {
        self.append(tier, row.block, row.number + 1, |columns| {
            columns.head.push_scalar((row.block, row.index), value, origin, class.is_float());
            columns.value = value;
        })
    }

    /// Adds rows to an idle scalar, up to its last change. Each change has the index of a row of
    /// the open block, in ascending order, and the value from that row on.
    pub(crate) fn push_changes(
        &mut self,
        tier: &Tier,
        class: Class,
        changes: impl Iterator<Item = (u16, u64)>,
    ) -> SizeChange {
        let (last, mut changes) = (tier.last_row(), changes.peekable());
        let block_start = last.number - u64::from(last.index);
        let Some(&(first, _)) = changes.peek() else { return SizeChange::default() };
        let mut size_change =
            self.catch_up_to(block_start + u64::from(first), tier, class, State::Idle);
        // This is later than `first` only if a damaged row has the series twice.
        let start = (self.end - block_start) as usize;
        let (mut values, mut end, mut value) = ([0; HISTORY_BLOCK_ROWS], start, self.value);
        for (row, next) in changes {
            let row = usize::from(row);
            while end < row {
                values[end] = value;
                end += 1;
            }
            (values[row], end, value) = (next, end.max(row + 1), next);
        }
        size_change.add(self.append(tier, last.block, block_start + end as u64, |columns| {
            let rows = (start as u16..).step_by(HISTORY_STAGED_ROWS);
            for (piece, row) in values[start..end].chunks(HISTORY_STAGED_ROWS).zip(rows) {
                columns.head.extend_scalars((last.block, row), piece, class.is_float(), false);
            }
            columns.value = value;
        }));
        size_change
    }

    /// Adds a row in which a histogram has the value `now`, and gained `gain`. `stagger` is a
    /// number that differs between series, so that they compact their columns in different rows.
    pub(super) fn push_histogram(
        &mut self,
        (tier, row): (&Tier, RowPosition),
        origin: Origin,
        (now, gain): (Arc<HistogramSnapshot>, &Gain),
        stagger: usize,
    ) -> SizeChange {
        self.append(tier, row.block, row.number + 1, |columns| {
            let before = columns.last_histogram.replace(now);
            let base = || {
                Base::of(if origin == Origin::Continues {
                    before
                } else {
                    columns.last_histogram.clone()
                })
            };
            columns.head.push_histogram((row.block, row.index), (gain, stagger), origin, base);
            // In the finest tier, the columns of all histograms begin with the same snapshot. To
            // spread the work, each histogram packs its base at a different row.
            if columns.is_coarse || usize::from(row.index) > stagger % HISTORY_COMPACTION_ROWS {
                columns.head.compact();
            }
        })
    }

    /// Like [`Columns::push_histogram`], for a row from a log. `base` is used if the row begins a
    /// column or has an unknown origin.
    pub(crate) fn push_logged_histogram(
        &mut self,
        (tier, row): (&Tier, RowPosition),
        origin: Origin,
        (gain, stagger): (&Gain, usize),
        base: Base,
    ) -> SizeChange {
        self.append(tier, row.block, row.number + 1, |columns| {
            columns.head.push_histogram((row.block, row.index), (gain, stagger), origin, || base);
        })
    }

    /// Sets `gain` to what a histogram gained in a row with this origin. Returns the row's actual
    /// origin, which is [`Origin::New`] if a count decreased.
    ///
    /// `precomputed` has the gains that the engine computed, and the histogram's index in them.
    pub(super) fn gained(
        &self,
        origin: Origin,
        now: &Arc<HistogramSnapshot>,
        gain: &mut Gain,
        precomputed: Option<(&Gains, usize)>,
    ) -> Origin {
        match (origin, &self.last_histogram) {
            (Origin::Continues, Some(last_histogram)) if Arc::ptr_eq(last_histogram, now) => {
                gain.clear()
            }
            (Origin::Continues, Some(last_histogram)) => {
                let is_precomputed = precomputed.is_some_and(|(precomputed, index)| {
                    precomputed.copy_into(index, last_histogram, gain)
                });
                let is_monotonic = is_precomputed || gain.set(now, last_histogram);
                match now.explicit().zip(last_histogram.explicit()) {
                    None if is_monotonic => {}
                    None => return Origin::New,
                    Some((all, before)) if !explicit::complete(gain, all, before) => {
                        *gain = explicit::whole(now);
                        return Origin::New;
                    }
                    Some(_) if is_monotonic => {}
                    // Only the HDR buckets decreased, not the explicit ones. That is not a reset,
                    // but a gain cannot express it.
                    Some(_) => {
                        gain.clear();
                        return Origin::Unknown;
                    }
                }
            }
            (Origin::Unknown, _) => gain.clear(),
            _ => *gain = explicit::whole(now),
        }
        origin
    }

    /// Replaces the histogram of the last row, and returns the change in bytes.
    pub(crate) fn set_last_histogram(
        &mut self,
        last_histogram: Option<Arc<HistogramSnapshot>>,
    ) -> isize {
        let before = self.heap();
        self.last_histogram = last_histogram;
        self.heap() as isize - before as isize
    }

    /// The memory of the growing column and of the last histogram.
    fn heap(&self) -> usize {
        self.head.heap()
            + self.last_histogram.as_deref().filter(|_| self.is_coarse).map_or(0, histogram_bytes)
    }

    /// The memory of all rows, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let chunks: usize = self.chunks.iter().map(Chunk::heap).sum();
        self.heap() + chunks + self.list_bytes()
    }

    /// The memory of the list of chunks.
    fn list_bytes(&self) -> usize {
        self.chunks.capacity() * size_of::<Chunk>()
    }

    /// Closes the growing column if it belongs to a block before `block`.
    #[inline]
    pub(crate) fn close_before(&mut self, block: u32, tier: &Tier) -> SizeChange {
        if self.head.is_empty() || self.head.block >= block {
            return SizeChange::default();
        }
        self.close(tier.rows_of(self.head.block))
    }

    /// Turns the growing column, whose block has `rows` rows, into a chunk.
    fn close(&mut self, rows: usize) -> SizeChange {
        let before = self.head.heap() + self.list_bytes();
        let (mut chunks, mut closed_bytes) = (0, 0);
        if let Some(chunk) = std::mem::replace(&mut self.head, Head::EMPTY).finish()
            && !self.chunks.last_mut().is_some_and(|last| last.extend(&chunk, rows))
        {
            if self.chunks.len() == self.chunks.capacity() {
                self.chunks.reserve_exact(1 + self.chunks.len() / 16);
            }
            (chunks, closed_bytes) = (1, chunk.heap());
            self.chunks.push(chunk);
        }
        SizeChange { bytes: (self.list_bytes() + closed_bytes) as isize - before as isize, chunks }
    }

    /// Drops the columns before `block`.
    ///
    /// A chunk that starts before `block` and extends into it is shortened only if `rows`, the
    /// number of rows in `block`, is given.
    pub(crate) fn drop_before(&mut self, block: u32, rows: Option<usize>) -> SizeChange {
        let list_bytes = self.list_bytes();
        let dropped = self.chunks.iter().take_while(|chunk| chunk.last < block).count();
        let mut bytes: usize = self.chunks.drain(..dropped).map(|chunk| chunk.heap()).sum();
        if let Some((chunk, rows)) = self.chunks.first_mut().zip(rows) {
            bytes += chunk.heap();
            chunk.advance(block, rows);
            bytes -= chunk.heap();
        }
        if self.chunks.capacity() > 2 * self.chunks.len() + 4 {
            self.chunks.shrink_to(self.chunks.len() + 1);
        }
        SizeChange {
            bytes: self.list_bytes() as isize - (list_bytes + bytes) as isize,
            chunks: -(dropped as isize),
        }
    }
}

/// Returns the exclusive end of the rows that [`Columns::extend`] can add to a series in `state`.
pub(super) fn staged_end(tier: &Tier, class: Class, state: State) -> u64 {
    match (class, state) {
        (_, State::Stopped) => 0,
        (Class::Histogram, State::Slot(_)) => tier.staged.end - 1,
        _ => tier.staged.end,
    }
}
