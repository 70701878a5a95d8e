//! The totals of all counters and the values of all gauges.
//!
//! A *scalar* is a counter or a gauge. The [buffers](crate::buffer) that threads write are read one
//! cache line at a time, because the scalars in a line share one dirty mark.

use super::changes::Changes;
use super::latest::move_line;
use crate::buffer::{ReadMode, scalars};
use crate::domain::domain;
use crate::floats;
use crate::prefetch;
use crate::shared::Shared;
use crate::slot_set::{HISTOGRAM_CELLS, INHERITED_GAUGES};
use crate::slots::SINK;
use crate::storage::ArenaPtr;
use crate::storage::layout::{SLOTS_PER_LINE, cell_offset};
use crate::sync::Ordering;
use crate::sync::weaken::{Site, is_weakened};
use std::ops::Range;

// `nonzero_gauges` has one byte for each line.
const _: () = assert!(SLOTS_PER_LINE <= u8::BITS as usize);

/// The largest relative error that adding up a float cell's deltas in another order can cause.
const ROUNDING: f64 = 1e-12;

/// Adds two words as floats if `slot` is a float cell (a counter that holds the bits of an `f64`),
/// and otherwise as integers.
#[inline]
fn add(slot: usize, left: u64, right: u64) -> u64 {
    if floats::is_float(slot) {
        floats::add(left, f64::from_bits(right))
    } else {
        left.wrapping_add(right)
    }
}

/// The total of a counter or float cell, excluding the deltas that are still in a buffer.
pub(super) fn drained_total(slot: usize) -> u64 {
    let shared = domain().shared_with_scalars(slot + 1);
    // Relaxed: only the holder of the cutter writes totals.
    shared.map_or(0, |shared| shared.total(slot).load(Ordering::Relaxed))
}

#[derive(Debug)]
pub(super) struct Scalars {
    /// By slot: the total of a counter, or the bits of a gauge.
    values: Vec<u64>,
    /// For each line, a bit for each gauge whose value is not zero. Counters never have their bit
    /// set, because their words in the shared gauge array are always zero.
    nonzero_gauges: Vec<u8>,
    /// The first slot of each line whose gauges must be read.
    marked: Vec<u32>,
    /// For each line, whether it is in `marked`.
    is_marked: Vec<bool>,
    /// The slots and deltas that were added from buffers that could not be drained. The next cut
    /// reads those buffers again, so it first restores the [drained totals](drained_total).
    provisional: Vec<(usize, u64)>,
    /// The float cells that the previous cut added to provisionally, with the values that it gave
    /// them.
    previous_floats: Vec<(usize, f64)>,
    pub(super) changes: Changes,
}

impl Scalars {
    pub(super) const fn new() -> Self {
        Scalars {
            values: Vec::new(),
            nonzero_gauges: Vec::new(),
            marked: Vec::new(),
            is_marked: Vec::new(),
            provisional: Vec::new(),
            previous_floats: Vec::new(),
            changes: Changes::new(),
        }
    }

    /// Starts a new list of changes, and undoes the provisional additions of the last cut.
    pub(super) fn begin_cut(&mut self) {
        self.changes.begin_cut();
        let slots = std::mem::take(&mut self.provisional).into_iter().map(|(slot, _)| slot);
        let floats = slots.clone().filter(|slot| floats::is_float(*slot));
        self.previous_floats =
            floats.map(|slot| (slot, f64::from_bits(self.values[slot]))).collect();
        for slot in slots {
            self.values[slot] = drained_total(slot);
            self.changes.push(slot);
        }
    }

    /// Keeps float cells from falling by a rounding error, which readers would take for a reset.
    /// That can happen when this cut has added the provisional deltas of the last in another order.
    pub(super) fn end_cut(&mut self) {
        for (slot, previous) in std::mem::take(&mut self.previous_floats) {
            let fall = previous - f64::from_bits(self.values[slot]);
            if fall > 0.0 && fall < ROUNDING * previous.abs() {
                if self.provisional.iter().any(|(other, _)| *other == slot) {
                    self.values[slot] = previous.to_bits();
                } else {
                    self.set_drained_total(slot, previous.to_bits());
                }
            }
        }
    }

    /// Adds the deltas of a buffer whose first `committed_slots` scalars are accessible. Calls
    /// `on_marked` with the first slot of each line that changed and may have a gauge.
    pub(super) fn read(
        &mut self,
        buffer: ArenaPtr,
        committed_slots: usize,
        read_mode: ReadMode,
        mut on_marked: impl FnMut(usize),
    ) {
        let Some(shared) = domain().shared() else { return };
        let mut lines = Vec::new();
        scalars::for_each_marked(buffer, committed_slots, read_mode, |first| lines.push(first));
        for (index, &first) in lines.iter().enumerate() {
            if let Some(&upcoming) = lines.get(index + prefetch::BATCH) {
                prefetch::value(buffer.word(cell_offset(upcoming)));
                prefetch::value(shared.total(upcoming));
                prefetch::slice(self.values(upcoming..upcoming + SLOTS_PER_LINE));
            }
            self.grow_to_line(first);
            if !HISTOGRAM_CELLS.contains_line(first) {
                if !self.is_marked[first / SLOTS_PER_LINE] {
                    self.is_marked[first / SLOTS_PER_LINE] = true;
                    self.marked.push(first as u32);
                }
                on_marked(first);
            }
            match read_mode {
                ReadMode::Drain => self.drain_line(shared, buffer, first),
                ReadMode::Peek => self.peek_line(buffer, first),
            }
        }
    }

    /// Moves the deltas of the line that begins at the slot `first` from `buffer` to the totals.
    fn drain_line(&mut self, shared: &Shared, buffer: ArenaPtr, first: usize) {
        // Which slots have a delta is unpredictable, so they are listed without a branch.
        let mut changed = [0; SLOTS_PER_LINE];
        let mut len = 0;
        move_line(shared, first, || {
            for slot in first..first + SLOTS_PER_LINE {
                changed[len] = slot;
                len += usize::from(buffer.load_exclusive(cell_offset(slot)) != 0);
            }
            for &slot in &changed[..len] {
                // Nothing is provisional yet: a cut peeks only after its last drain.
                self.values[slot] = add(slot, self.values[slot], buffer.take(cell_offset(slot)));
                shared.total(slot).store(self.values[slot], Ordering::Relaxed);
            }
        });
        // Recording the changes allocates, and the allocator may read a counter. Such a read waits
        // for `move_line` to finish, so it would deadlock inside the closure above.
        for &slot in &changed[..len] {
            self.changes.push(slot);
        }
    }

    /// Adds the deltas of a line to the totals provisionally, and leaves them in `buffer`.
    fn peek_line(&mut self, buffer: ArenaPtr, first: usize) {
        for slot in first..first + SLOTS_PER_LINE {
            let delta = buffer.load(cell_offset(slot));
            if delta != 0 && !(is_weakened(Site::PeekFloat) && floats::is_float(slot)) {
                self.values[slot] = add(slot, self.values[slot], delta);
                self.changes.push(slot);
                self.provisional.push((slot, delta));
            }
        }
    }

    /// Reads the gauges of the lines that were marked: their values at the end of `epoch`, or their
    /// latest values if `epoch` is `None`.
    pub(super) fn read_gauges(&mut self, shared: &Shared, epoch: Option<u64>) {
        for index in 0..self.marked.len() {
            if let Some(upcoming) = self.marked.get(index + prefetch::BATCH) {
                let upcoming = *upcoming as usize;
                prefetch::value(shared.gauges.word(8 * upcoming));
                prefetch::slice(self.values(upcoming..upcoming + SLOTS_PER_LINE));
            }
            let first = self.marked[index] as usize;
            self.is_marked[first / SLOTS_PER_LINE] = false;
            // Skip the sink, which is the slot of all metrics whose registration was refused.
            for slot in (first..first + SLOTS_PER_LINE).filter(|slot| *slot != SINK) {
                let at_end = |epoch| shared.gauge_at_end(epoch, slot);
                let value = epoch.map_or_else(|| shared.gauge(slot), at_end);
                let nonzero_bits = &mut self.nonzero_gauges[first / SLOTS_PER_LINE];
                let bit = 1 << (slot % SLOTS_PER_LINE);
                // The slot is either a gauge that stayed zero, or a counter, whose total must not
                // be overwritten.
                if value == 0 && *nonzero_bits & bit == 0 {
                    continue;
                }
                *nonzero_bits = if value == 0 { *nonzero_bits & !bit } else { *nonzero_bits | bit };
                if std::mem::replace(&mut self.values[slot], value) != value {
                    self.changes.push(slot);
                }
            }
        }
        self.marked.clear();
    }

    #[inline]
    pub(super) fn value(&self, slot: usize) -> u64 {
        self.values.get(slot).copied().unwrap_or(0)
    }

    pub(super) fn values(&self, slots: Range<usize>) -> &[u64] {
        self.values.get(slots.start..slots.end.min(self.values.len())).unwrap_or_default()
    }

    /// Adds the bits `amount` to the total of a counter or float cell.
    pub(super) fn add_to_total(&mut self, slot: usize, amount: u64) {
        self.set_drained_total(slot, add(slot, drained_total(slot), amount));
    }

    /// Replaces the [drained total](drained_total) of a counter or float cell.
    pub(super) fn set_drained_total(&mut self, slot: usize, total: u64) {
        let Some(shared) = domain().shared_with_scalars(slot + 1) else {
            return;
        };
        self.grow_to_line(slot / SLOTS_PER_LINE * SLOTS_PER_LINE);
        let provisional = self.provisional.iter().filter(|(other, _)| *other == slot);
        self.values[slot] = provisional.fold(total, |total, (_, delta)| add(slot, total, *delta));
        move_line(shared, slot, || shared.total(slot).store(total, Ordering::Relaxed));
        self.changes.push(slot);
    }

    /// Grows the vectors to include the line that begins at the slot `first`.
    #[inline]
    fn grow_to_line(&mut self, first: usize) {
        if first >= self.values.len() {
            self.values.resize(first + SLOTS_PER_LINE, 0);
            self.nonzero_gauges.resize(first / SLOTS_PER_LINE + 1, 0);
            self.is_marked.resize(first / SLOTS_PER_LINE + 1, false);
        }
    }

    /// Resets a slot to zero, so that it can be reused.
    pub(super) fn reset(&mut self, shared: &Shared, slot: usize) {
        floats::set(slot, false);
        HISTOGRAM_CELLS.set(slot, false);
        INHERITED_GAUGES.set(slot, false);
        if slot < self.values.len() {
            self.values[slot] = 0;
            self.nonzero_gauges[slot / SLOTS_PER_LINE] &= !(1 << (slot % SLOTS_PER_LINE));
            shared.gauges.take(8 * slot);
            shared.arena.column(Shared::TOTALS).take(8 * slot);
            self.changes.push(slot);
        }
    }
}
