//! Counts the live guards that a full family of gauges has refused.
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
//!
//! The [parent module](super) has the correctness argument.

use super::hash_cells::HashCells;
use crate::record::{Access, GaugeChange, Update};
use crate::sync::reentrancy::lock;
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicU32, Ordering};
use crate::table::{Hashed, Table};
use std::sync::{Arc, Mutex, Weak};

/// The refused guards of one family. An `S` keeps the slot of a series allocated.
#[derive(Debug)]
pub struct RefusedGuards<S> {
    /// The lower half of a cell counts its guards. The upper half has its *generation*, which rises
    /// when those are forgotten. Relaxed: a cell guards no other data, and the fences of claim 1
    /// order a count with a creation.
    cells: HashCells,
    /// The latest heir for each hash of label values. A guard has no room for the values themselves.
    heirs: Table<Heir<S>>,
    /// The number of heirs so far, modulo 2³². Relaxed: it changes under the lock, and claim 2
    /// needs only the fences of claim 1.
    clock: AtomicU32,
    upkeep: Mutex<Upkeep>,
}

#[derive(Debug, Default)]
struct Upkeep {
    heir_count: usize,
    /// A guard with an earlier ticket may have had an heir that was pruned.
    pruned_at: u32,
}

/// A series that was created while its cell counted guards.
#[derive(Debug)]
struct Heir<S> {
    hash: u64,
    owner: Weak<S>,
    slot: u32,
    generation: Generation,
    /// The first and the last ticket of its guards.
    tickets: (u32, u32),
    /// Whether it has replaced another heir, to which the earlier guards belong.
    has_predecessor: bool,
}

impl<S: Send + Sync + 'static> Hashed for Heir<S> {
    fn hash(&self) -> u64 {
        self.hash
    }
}

fn is_before(ticket: u32, other: u32) -> bool {
    ticket.wrapping_sub(other).cast_signed() < 0
}

/// Three bytes keep a [`Ticket`] at one word.
type Generation = [u8; 3];

fn generation_of(cell: u64) -> Generation {
    let [.., low, middle, high, _] = cell.to_le_bytes();
    [low, middle, high]
}

fn count_of(cell: u64) -> u32 {
    cell as u32
}

/// Tells when a guard was refused. The default is for a guard that no cell counts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ticket {
    /// The generation of the cell that counts the guard.
    generation: Option<Generation>,
    /// The number of heirs before the refusal.
    number: u32,
}

impl<S: Send + Sync + 'static> RefusedGuards<S> {
    pub(super) fn new(capacity: usize) -> Self {
        let (clock, upkeep) = Default::default();
        RefusedGuards { cells: HashCells::new(capacity), heirs: Table::new(), clock, upkeep }
    }

    /// Counts a guard that has found no series for the label values with `hash`. The caller must
    /// then [look again](super::Refusals::may_have_missed).
    pub fn count(&self, hash: u64) -> Ticket {
        let number = self.clock.load(Ordering::Relaxed);
        let cell = self.cells.cell(hash).fetch_add(1, Ordering::Relaxed);
        Ticket { generation: Some(generation_of(cell)), number }
    }

    /// Stops counting the guard with `ticket`, unless it was forgotten.
    pub fn uncount(&self, hash: u64, ticket: Ticket) {
        let is_counted = |cell| {
            ticket.generation == Some(generation_of(cell)) || is_weakened(Site::RefusalUncount)
        };
        let uncount = |cell| is_counted(cell).then(|| cell.wrapping_sub(1));
        _ = self.cells.cell(hash).fetch_update(Ordering::Relaxed, Ordering::Relaxed, uncount);
    }

    /// Subtracts the `amount` of the guard with `ticket` from its heir, if it has one.
    pub fn subtract(&self, hash: u64, ticket: Ticket, amount: f64) {
        let access = Access::enter();
        let Some(heir) = self.heirs.get(&access, hash, |_| true) else { return };
        let (first, last) = heir.tickets;
        if ticket.generation != Some(heir.generation) && !is_weakened(Site::HeirGeneration)
            || is_before(last, ticket.number)
        {
            return;
        }
        let is_earlier = is_before(ticket.number, first) && !is_weakened(Site::HeirTickets);
        let change = match (is_earlier, heir.has_predecessor) {
            (false, _) => GaugeChange::Add(-amount),
            (true, false) => GaugeChange::Set(f64::NAN.to_bits()),
            (true, true) => return,
        };
        let Some(_keeps_slot) = heir.owner.upgrade() else { return };
        access.apply(Update::Gauge { slot: heir.slot, change });
        // This may be the last reference to the series, which must not be freed inside an update.
        drop(access);
    }

    /// Whether a refused guard for the label values with `hash` may still exist.
    pub fn contains(&self, hash: u64) -> bool {
        count_of(self.cells.cell(hash).load(Ordering::Relaxed)) != 0
    }

    /// Forgets the guards that have no heir.
    pub(super) fn clear(&self) {
        let next_generation =
            |cell| (count_of(cell) != 0).then(|| (cell | u64::from(u32::MAX)).wrapping_add(1));
        for cell in self.cells.iter() {
            _ = cell.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next_generation);
        }
    }

    /// Makes the new series in `slot` the heir of the guards for the label values with `hash`, if
    /// there may be any.
    pub(super) fn hand_over(&self, hash: u64, owner: &Arc<S>, slot: u32) {
        let cell = self.cells.cell(hash).load(Ordering::Relaxed);
        if count_of(cell) == 0 {
            return;
        }
        let Upkeep { heir_count, pruned_at } = &mut *lock(&self.upkeep);
        let now = self.clock.fetch_add(1, Ordering::Relaxed);
        let predecessor = self.heirs.find(hash, |_| true);
        match &predecessor {
            Some(predecessor) => self.heirs.remove(predecessor),
            None => *heir_count += 1,
        }
        let first = predecessor.as_ref().map_or(*pruned_at, |it| it.tickets.1.wrapping_add(1));
        self.heirs.insert(Arc::new(Heir {
            hash,
            owner: Arc::downgrade(owner),
            slot,
            generation: generation_of(cell),
            tickets: (first, now),
            has_predecessor: predecessor.is_some(),
        }));
    }

    /// The number of heirs that are kept.
    pub fn heir_count(&self) -> usize {
        lock(&self.upkeep).heir_count
    }

    /// Drops the heirs whose series has gone, and returns the number of the others. The caller holds
    /// the lock.
    pub fn prune(&self) -> usize {
        let Upkeep { heir_count, pruned_at } = &mut *lock(&self.upkeep);
        for heir in self.heirs.to_vec().iter().filter(|it| it.owner.strong_count() == 0) {
            if self.contains(heir.hash) && !is_weakened(Site::HeirPruned) {
                *pruned_at = self.clock.load(Ordering::Relaxed);
            }
            self.heirs.remove(heir);
            *heir_count -= 1;
        }
        *heir_count
    }
}
