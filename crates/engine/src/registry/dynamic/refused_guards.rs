//! Counts the live guards that a full family of gauges has [refused](super::overflow).
//!
//! A series that is created during the life of such a guard would lack its amount. A guard must not
//! allocate, so the counts are in a fixed table. Label values that share a cell wait for each other's
//! guards.
//!
//! A `set` or a handle creates the series nevertheless, which is then NaN until it is set. A value
//! that is set includes the guards of that time. A refused guard therefore belongs to the first series
//! that is created during its life, its *heir*, and subtracts from that like any other guard. If it
//! cannot tell whether a series is its heir, it makes that series NaN.
//!
//! Clearing the family starts all gauges afresh, so that guards which always overlap do not keep a
//! gauge from its series for good. Earlier guards then have no effect, like those of a removed series.

use super::DynamicFamily;
use super::hash_cells::HashCells;
use crate::registry::pruning::Pruning;
use crate::registry::{Registration, SlotGuard};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::record::{Access, GaugeChange, Update};
use tachometer_kernel::sync::reentrancy::lock;
use tachometer_kernel::table::{Hashed, Table};

/// The number of heirs that are kept without looking for those whose series has gone.
const MIN_HEIRS_TO_PRUNE: usize = 1_024;

/// The refused guards of one family.
// Relaxed: the atomics guard no other data. A lookup sees the refusals that happened before it.
#[derive(Debug)]
pub(super) struct RefusedGuards {
    /// The lower half of a cell counts its guards. The upper half has its *generation*, which rises
    /// when those are forgotten.
    cells: HashCells,
    /// The latest heir for each hash of label values. A guard has no room for the values themselves.
    heirs: Table<Heir>,
    /// The number of heirs so far, modulo 2³². Its value at a refusal is the guard's *ticket*.
    clock: AtomicU32,
    upkeep: Mutex<Upkeep>,
}

#[derive(Debug, Default)]
struct Upkeep {
    heir_count: usize,
    pruning: Pruning<MIN_HEIRS_TO_PRUNE>,
    /// A guard with an earlier ticket may have had an heir that was pruned.
    pruned_at: u32,
}

/// A series that was created while its cell counted guards.
#[derive(Debug)]
struct Heir {
    hash: u64,
    registration: Weak<Registration>,
    slot: u32,
    generation: Generation,
    /// The first and the last ticket of its guards.
    tickets: (u32, u32),
    /// Whether it has replaced another heir, to which the earlier guards belong.
    has_predecessor: bool,
}

impl Hashed for Heir {
    fn hash(&self) -> u64 {
        self.hash
    }
}

fn is_before(ticket: u32, other: u32) -> bool {
    ticket.wrapping_sub(other).cast_signed() < 0
}

/// Three bytes keep a [`RefusedGuard`] at three words.
type Generation = [u8; 3];

fn generation_of(cell: u64) -> Generation {
    let [.., low, middle, high, _] = cell.to_le_bytes();
    [low, middle, high]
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
    generation: Option<Generation>,
    ticket: u32,
}

// No application code runs while the family changes, so a panic cannot corrupt it.
impl UnwindSafe for RefusedGuard {}
impl RefUnwindSafe for RefusedGuard {}

impl RefusedGuard {
    /// Records that a guard has found no series for the label values with `hash`.
    pub(crate) fn new(family: &Arc<DynamicFamily>, hash: u64) -> RefusedGuard {
        let guards = family.refused_guards();
        let ticket = guards.map_or(0, |guards| guards.clock.load(Ordering::Relaxed));
        let cell = guards.map(|guards| guards.cells.cell(hash));
        let generation = cell.map(|cell| generation_of(cell.fetch_add(1, Ordering::Relaxed)));
        RefusedGuard { family: family.clone(), hash, generation, ticket }
    }

    fn cell(&self) -> Option<&AtomicU64> {
        Some(self.family.refused_guards()?.cells.cell(self.hash))
    }

    fn is_counted_in(&self, cell: u64) -> bool {
        self.generation == Some(generation_of(cell))
    }

    /// Subtracts the guard's `amount` from its heir, if it has one.
    #[cold]
    #[inline(never)]
    pub(crate) fn subtract(&self, amount: f64) {
        let Some(guards) = self.family.refused_guards() else { return };
        let access = Access::enter();
        let Some(heir) = guards.heirs.get(&access, self.hash, |_| true) else { return };
        let (first, last) = heir.tickets;
        if self.generation != Some(heir.generation) || is_before(last, self.ticket) {
            return;
        }
        let change = match (is_before(self.ticket, first), heir.has_predecessor) {
            (false, _) => GaugeChange::Add(-amount),
            (true, false) => GaugeChange::Set(f64::NAN.to_bits()),
            (true, true) => return,
        };
        let Some(_keeps_slot) = heir.registration.upgrade() else { return };
        access.apply(Update::Gauge { slot: heir.slot, change });
        // This may be the last reference to the series, which must not be freed inside an update.
        drop(access);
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
        let (clock, upkeep) = Default::default();
        RefusedGuards { cells: HashCells::new(capacity), heirs: Table::new(), clock, upkeep }
    }

    /// Forgets the guards that have no heir.
    pub(super) fn clear(&self) {
        let next_generation =
            |cell| (count_of(cell) != 0).then(|| (cell | u64::from(u32::MAX)).wrapping_add(1));
        for cell in self.cells.iter() {
            _ = cell.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next_generation);
        }
    }

    /// Makes the new `series` the heir of the guards for the label values with `hash`, if there may
    /// be any. The caller holds the registry's lock.
    pub(super) fn hand_over(&self, hash: u64, series: &SlotGuard) {
        let cell = self.cells.cell(hash).load(Ordering::Relaxed);
        if count_of(cell) == 0 {
            return;
        }
        let Upkeep { heir_count, pruning, pruned_at } = &mut *lock(&self.upkeep);
        let now = self.clock.fetch_add(1, Ordering::Relaxed);
        pruning.run_if_due(*heir_count, || {
            for heir in self.heirs.to_vec().iter().filter(|it| it.registration.strong_count() == 0)
            {
                if self.contains(heir.hash) {
                    *pruned_at = now;
                }
                self.heirs.remove(heir);
                *heir_count -= 1;
            }
            *heir_count
        });
        let predecessor = self.heirs.find(hash, |_| true);
        match &predecessor {
            Some(predecessor) => self.heirs.remove(predecessor),
            None => *heir_count += 1,
        }
        let first = predecessor.as_ref().map_or(*pruned_at, |it| it.tickets.1.wrapping_add(1));
        self.heirs.insert(Arc::new(Heir {
            hash,
            registration: Arc::downgrade(series.series().0),
            slot: series.slot() as u32,
            generation: generation_of(cell),
            tickets: (first, now),
            has_predecessor: predecessor.is_some(),
        }));
    }

    /// Whether a refused guard for the label values with `hash` may still exist.
    pub(super) fn contains(&self, hash: u64) -> bool {
        count_of(self.cells.cell(hash).load(Ordering::Relaxed)) != 0
    }
}
