//! Counts the live guards that a full family of gauges has [refused](super::overflow).
//!
//! A series that is created during the life of such a guard would lack its amount. A guard must not
//! allocate, so the counts are in a fixed table. Label values that share a cell wait for each other's
//! guards.
//!
//! A `set` or a handle creates the series nevertheless, which is then NaN until it is set. A value
//! that is set includes the guards of that time, so each of them subtracts its amount when it ends.
//!
//! Clearing the family starts all gauges afresh, so that guards which always overlap do not keep a
//! gauge from its series for good. Earlier guards then have no effect, like those of a removed series.

use super::DynamicFamily;
use super::hash_cells::HashCells;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_kernel::record::{Access, GaugeChange, Update};

/// The counts of one family. The lower half of a cell counts its guards. The upper half is its
/// *generation*, which rises when those are forgotten.
// Relaxed: a cell guards no other data. A lookup sees the refusals that happened before it.
#[derive(Debug)]
pub(super) struct RefusedGuards(HashCells);

fn generation_of(cell: u64) -> u32 {
    (cell >> u32::BITS) as u32
}

fn count_of(cell: u64) -> u32 {
    cell as u32
}

/// Counts as a refused guard until it is dropped.
#[derive(Debug)]
pub(crate) struct RefusedGuard {
    family: Arc<DynamicFamily>,
    hash: u64,
    /// The generation of the cell that counts the guard. `None` if the family has never been full.
    generation: Option<u32>,
}

// No application code runs while the family changes, so a panic cannot corrupt it.
impl UnwindSafe for RefusedGuard {}
impl RefUnwindSafe for RefusedGuard {}

impl RefusedGuard {
    /// Records that a guard has found no series for the label values with `hash`.
    pub(crate) fn new(family: &Arc<DynamicFamily>, hash: u64) -> RefusedGuard {
        let cell = family.refused_guards().map(|guards| guards.0.cell(hash));
        let generation = cell.map(|cell| generation_of(cell.fetch_add(1, Ordering::Relaxed)));
        RefusedGuard { family: family.clone(), hash, generation }
    }

    fn cell(&self) -> Option<&AtomicU64> {
        Some(self.family.refused_guards()?.0.cell(self.hash))
    }

    fn is_counted_in(&self, cell: u64) -> bool {
        self.generation == Some(generation_of(cell))
    }

    /// Subtracts the guard's `amount` from the series that its label values have got since, if any.
    #[cold]
    #[inline(never)]
    pub(crate) fn subtract(&self, amount: f64) {
        let access = Access::enter();
        // The guard has no room for the label values, so their 64-bit hash stands for them.
        if let Some(member) = self.family.table.get(&access, self.hash, |it| it.began_unknown)
            // After the lookup, which shows the generation from when the member was added.
            && self.cell().is_some_and(|cell| self.is_counted_in(cell.load(Ordering::Relaxed)))
            && let Some(slot) = member.lease.claim()
        {
            member.visit();
            access.apply(Update::Gauge { slot, change: GaugeChange::Add(-amount) });
        }
    }
}

impl Drop for RefusedGuard {
    // Out of line, so that the code that drops other guards stays small.
    #[cold]
    #[inline(never)]
    fn drop(&mut self) {
        if let Some(cell) = self.cell() {
            let uncount = |cell| self.is_counted_in(cell).then(|| cell - 1);
            _ = cell.fetch_update(Ordering::Relaxed, Ordering::Relaxed, uncount);
        }
    }
}

impl RefusedGuards {
    pub(super) fn new(capacity: usize) -> RefusedGuards {
        RefusedGuards(HashCells::new(capacity))
    }

    /// Forgets all guards.
    pub(super) fn clear(&self) {
        let next_generation = |cell| {
            (count_of(cell) != 0)
                .then(|| u64::from(generation_of(cell).wrapping_add(1)) << u32::BITS)
        };
        for cell in self.0.iter() {
            _ = cell.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next_generation);
        }
    }

    /// Whether a refused guard for the label values with `hash` may still exist.
    pub(super) fn contains(&self, hash: u64) -> bool {
        count_of(self.0.cell(hash).load(Ordering::Relaxed)) != 0
    }
}
