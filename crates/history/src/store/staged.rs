//! A tier's write buffer, which stages the newest rows before they are flushed to the compressed
//! columns of each series.
//!
//! Writing to a series' column costs three cache misses, whether it receives one value or 32, and
//! most series do not change from one row to the next. Series are therefore not written row by row.
//! A series that is marked as active is implicitly in every new row, and its column is brought up
//! to date later.
//!
//! - A series that does not change is idle. Nothing is stored for it, because its missing rows
//!   repeat its last value.
//! - A scalar that changes gets a slot. The last [`MAX_STAGED_ROWS`] rows of all slots are kept
//!   side by side, and each new row flushes a fraction of the slots to the columns. A slot whose
//!   value did not change since its last flush is released.
//! - A coarser tier defers the histograms of its last row. It keeps their cumulative values
//!   uncompressed, and computes and writes their deltas over the next several snapshots.
//!
//! Readers and the memory accounting include all of these rows.

use crate::column::{ALLOCATION_OVERHEAD, histogram_bytes};
use crate::limits::MAX_STAGED_ROWS;
use crate::store::compaction::Renumbering;
use std::collections::VecDeque;
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;

/// The number of adjacent slots that are flushed together: one cache line of each row.
const SLOTS_PER_LINE: usize = 8;
/// The slots are renumbered when the number of free slots exceeds both this number and half of all
/// slots.
const MAX_FREE_SLOTS: usize = 64;

/// The encoding of [`State::Inactive`].
const INACTIVE: u32 = u32::MAX;
/// Marks an idle series. The bits of [`IDLE_ROW`] hold the number of the row at which it became
/// idle.
const IDLE: u32 = 1 << 31;
const IDLE_ROW: u32 = (1 << 30) - 1;
/// The owner of a free slot.
const FREE: u32 = u32::MAX;

/// The location of the rows that have not yet been written to a series' column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The series is left out of new rows, so it has no unwritten rows.
    Inactive,
    /// The unwritten rows repeat the series' last value.
    Idle,
    /// The unwritten rows are in this slot. For a histogram, this is an index into `deferred`.
    Slot(usize),
}

/// The unwritten rows of all series of one tier.
#[derive(Debug, Default)]
pub(crate) struct Staged {
    /// The encoded [`State`] of each series, by ID: [`INACTIVE`], [`IDLE`] with a row number, or
    /// the index of a slot.
    states: Vec<u32>,
    /// The ID of each slot's series.
    owners: Vec<u32>,
    /// The number of the row in which each slot's series got that slot.
    first_rows: Vec<u64>,
    /// The slots that have no series.
    free: Vec<u32>,
    /// The value of each slot in the next row.
    next: Vec<u64>,
    /// The most recent rows, oldest first. Each has one value per slot. Older rows may have fewer
    /// slots.
    rows: VecDeque<Vec<u64>>,
    /// The total number of rows that the tier has completed.
    pub(crate) end: u64,
    /// Each slot is flushed once in this many rows.
    pub(crate) flush_period: usize,
    /// The histograms that changed in the last row, with their IDs.
    deferred: Vec<Option<(u32, Arc<HistogramSnapshot>)>>,
    /// The size of the deferred histograms in bytes, counting shared data in full.
    deferred_bytes: usize,
}

impl Staged {
    /// Grows the table of states to `series` entries.
    pub(crate) fn grow(&mut self, series: usize) {
        self.states.reserve_exact(series - self.states.len());
        self.states.resize(series, INACTIVE);
    }

    pub(super) fn renumber(&mut self, renumbering: &Renumbering) {
        renumbering.apply(&mut self.states);
        let deferred = self.deferred.iter_mut().flatten().map(|(id, _)| id);
        self.owners.iter_mut().chain(deferred).for_each(|id| renumbering.update(id));
    }

    #[inline]
    pub(crate) fn state(&self, id: u32) -> State {
        match self.states[id as usize] {
            INACTIVE => State::Inactive,
            IDLE.. => State::Idle,
            slot => State::Slot(slot as usize),
        }
    }

    /// Returns the encoded state of a series that becomes idle now.
    fn idle_state(&self) -> u32 {
        IDLE | (self.end as u32 & IDLE_ROW)
    }

    /// Returns `true` if the series is known to have been idle since before row number `row`. That
    /// row and all later ones then repeat the series' value.
    #[inline]
    pub(crate) fn is_idle_before(&self, id: u32, row: u64) -> bool {
        // The row number is stored in 30 bits, so `idle_rows` can wrap. That only makes the series
        // appear to have been idle for less time.
        let idle_rows = (self.end as u32).wrapping_sub(self.states[id as usize]) & IDLE_ROW;
        self.state(id) == State::Idle && u64::from(idle_rows) > self.end - row
    }

    /// Makes a series idle if `is_active` is set, and inactive otherwise. The series must have no
    /// slot.
    pub(crate) fn set_active(&mut self, id: u32, is_active: bool) {
        debug_assert!(!matches!(self.state(id), State::Slot(_)));
        self.states[id as usize] = if is_active { self.idle_state() } else { INACTIVE };
    }

    /// Assigns a slot to an idle scalar series whose column is up to date.
    pub(crate) fn assign_slot(&mut self, id: u32) -> usize {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.owners.push(FREE);
            self.first_rows.push(0);
            self.next.push(0);
            self.owners.len() as u32 - 1
        });
        self.states[id as usize] = slot;
        self.owners[slot as usize] = id;
        self.first_rows[slot as usize] = self.end;
        slot as usize
    }

    /// Makes a series idle, and drops its slot or deferred histogram.
    pub(crate) fn release(&mut self, id: u32) {
        let State::Slot(slot) = self.state(id) else { return };
        if self.take_deferred(id).is_none() {
            self.states[id as usize] = self.idle_state();
            self.owners[slot] = FREE;
            self.free.push(slot as u32);
        }
    }

    /// Sets the value of a slot from the next row on.
    #[inline]
    pub(crate) fn set(&mut self, slot: usize, value: u64) {
        self.next[slot] = value;
    }

    /// Completes a row. The slots that were [due](Staged::due_slots) after the previous row must
    /// have been flushed.
    pub(crate) fn complete_row(&mut self) {
        let mut row = Vec::new();
        while self.rows.len() >= self.flush_period.max(1) {
            row = self.rows.pop_front().unwrap_or_default();
        }
        row.clear();
        row.reserve_exact(self.next.len());
        row.extend_from_slice(&self.next);
        self.rows.push_back(row);
        self.end += 1;
    }

    /// The number of slots, including free ones.
    pub(crate) fn slot_count(&self) -> usize {
        self.owners.len()
    }

    /// The series in a slot.
    pub(crate) fn owner(&self, slot: usize) -> Option<u32> {
        Some(self.owners[slot]).filter(|id| *id != FREE)
    }

    /// The slots to flush after the last row. The slots are grouped into cache lines, and each row
    /// takes every `flush_period`-th line, so that each slot is due once in `flush_period` rows.
    pub(crate) fn due_slots(&self) -> impl Iterator<Item = usize> + use<> {
        let slots = self.slot_count();
        let flush_period = self.flush_period.max(1);
        let first = (self.end % flush_period as u64) as usize * SLOTS_PER_LINE;
        let lines = (first..slots).step_by(flush_period * SLOTS_PER_LINE);
        lines.flat_map(move |line| line..slots.min(line + SLOTS_PER_LINE))
    }

    /// Returns `true` if most slots are free, so that it is worth releasing and renumbering all of
    /// them.
    pub(crate) fn is_sparse(&self) -> bool {
        self.free.len() > MAX_FREE_SLOTS.max(self.slot_count() / 2)
    }

    /// Frees the memory of the slots, all of which must be free.
    pub(crate) fn drop_slots(&mut self) {
        (self.owners, self.first_rows, self.free, self.next, self.rows) = Default::default();
    }

    /// The value of a slot in the row with this number.
    #[inline]
    pub(crate) fn value(&self, slot: usize, row: u64) -> u64 {
        self.rows[self.rows.len() - (self.end - row) as usize][slot]
    }

    /// Returns the slot of the scalar `id`, if it has the series' values from row number `row` on.
    #[inline]
    pub(crate) fn slot_from(&self, id: u32, row: u64) -> Option<usize> {
        let State::Slot(slot) = self.state(id) else { return None };
        let has_row = self.end - row <= self.rows.len() as u64;
        (has_row && *self.first_rows.get(slot)? <= row).then_some(slot)
    }

    /// Copies the values of a slot in `rows` to `buffer`.
    pub(crate) fn values<'a>(
        &self,
        slot: usize,
        rows: std::ops::Range<u64>,
        buffer: &'a mut [u64; MAX_STAGED_ROWS],
    ) -> &'a [u64] {
        let values = &mut buffer[..(rows.end - rows.start) as usize];
        let rows = self.rows.range(self.rows.len() - (self.end - rows.start) as usize..);
        for (value, row) in values.iter_mut().zip(rows) {
            *value = row[slot];
        }
        values
    }

    /// Defers writing `histogram`, the value of the idle series `id` in the next row.
    pub(crate) fn defer(&mut self, id: u32, histogram: Arc<HistogramSnapshot>) {
        self.states[id as usize] = self.deferred.len() as u32;
        self.deferred_bytes += histogram_bytes(&histogram);
        self.deferred.push(Some((id, histogram)));
    }

    /// The value of a histogram in the last row, if it is deferred.
    pub(crate) fn deferred(&self, id: u32) -> Option<&Arc<HistogramSnapshot>> {
        let State::Slot(index) = self.state(id) else { return None };
        let (owner, histogram) = self.deferred.get(index)?.as_ref()?;
        (*owner == id).then_some(histogram)
    }

    /// Removes and returns the deferred histogram of a series, and makes the series idle.
    pub(crate) fn take_deferred(&mut self, id: u32) -> Option<Arc<HistogramSnapshot>> {
        let State::Slot(index) = self.state(id) else { return None };
        let (_, histogram) = self.deferred.get_mut(index)?.take_if(|(owner, _)| *owner == id)?;
        self.states[id as usize] = self.idle_state();
        self.deferred_bytes -= histogram_bytes(&histogram);
        while self.deferred.pop_if(|deferred| deferred.is_none()).is_some() {}
        Some(histogram)
    }

    /// Returns the IDs of the deferred histograms, beginning with the one that was deferred last.
    pub(crate) fn deferred_ids(&self) -> impl Iterator<Item = u32> {
        self.deferred.iter().rev().flatten().map(|(id, _)| *id)
    }

    /// Deactivates all series and drops their rows.
    pub(crate) fn clear(&mut self) {
        let mut states = std::mem::take(&mut self.states);
        states.fill(INACTIVE);
        *self = Staged { states, end: self.end, ..Staged::default() };
    }

    /// Returns the memory use in bytes, excluding the state of each series.
    pub(crate) fn heap_bytes(&self) -> usize {
        let row_bytes = |row: &Vec<u64>| {
            if row.is_empty() { 0 } else { size_of::<u64>() * row.capacity() + ALLOCATION_OVERHEAD }
        };
        let rows: usize = self.rows.iter().chain([&self.next]).map(row_bytes).sum();
        rows + self.rows.capacity() * size_of::<Vec<u64>>()
            + size_of::<u64>() * self.first_rows.capacity()
            + size_of::<u32>() * (self.owners.capacity() + self.free.capacity())
            + self.deferred.capacity() * size_of::<(u32, Arc<HistogramSnapshot>)>()
            + self.deferred_bytes
    }
}

/// A set of series IDs, with one bit for each ID.
#[derive(Debug, Default)]
pub(crate) struct IdSet(Vec<u64>);

impl IdSet {
    /// Grows the set to hold all IDs below `series`.
    pub(crate) fn grow(&mut self, series: usize) {
        self.0.resize(series.div_ceil(64), 0);
    }

    #[inline]
    pub(crate) fn insert(&mut self, id: u32) {
        self.0[id as usize / 64] |= 1 << (id % 64);
    }

    pub(crate) fn remove(&mut self, id: u32) {
        self.0[id as usize / 64] &= !(1 << (id % 64));
    }

    pub(super) fn renumber(&mut self, renumbering: &Renumbering) {
        let ids = Vec::from_iter(self.drain());
        self.0 = vec![0; renumbering.len.div_ceil(64)];
        for mut id in ids {
            renumbering.update(&mut id);
            if (id as usize) < renumbering.len {
                self.insert(id);
            }
        }
    }

    /// Removes all IDs, and returns them in ascending order.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = u32> {
        ids_in(self.0.iter_mut().map(std::mem::take))
    }
}

/// Returns the positions of the bits that are set in `words`.
#[inline]
fn ids_in(words: impl Iterator<Item = u64>) -> impl Iterator<Item = u32> {
    words.zip((0..).step_by(64)).flat_map(|(mut bits, first)| {
        std::iter::from_fn(move || {
            let bit = (bits != 0).then(|| bits.trailing_zeros())?;
            bits &= bits - 1;
            Some(first + bit)
        })
    })
}
