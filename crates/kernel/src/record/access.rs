//! The general path of an update. It works on any thread and in any state, at the cost of a fence.

use super::fork;
use super::local::{LOCAL, Seat, leave, usable};
use crate::bank::{Pool, buckets, exemplars, journal, scalars};
use crate::domain::domain;
use crate::shared::{Shared, Statistic, Visit};
use crate::storage::layout::{
    Extent, GAUGE_GATE, GROUPED, HISTOGRAM_GATE, OVERLAP, SCALAR_GATE, STAGED, STATE, TORN,
    UPDATING,
};
use crate::sync::{Ordering, barrier};
use crate::update::{GaugeChange, Update};
use std::cell::Cell;
use std::marker::PhantomData;

/// An update in progress. The cut waits until it is dropped.
#[derive(Debug)]
pub struct Access {
    pub(super) target: Target,
    pub(super) exit: Cell<Exit>,
    /// Whether a cut was running when the thread entered its bank.
    pub(super) is_cutting: bool,
    not_send: PhantomData<*const ()>,
}

/// The action to take when an [`Access`] ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    /// The bank returns to this state: zero, or that of the group that the update is part of.
    State(u64),
    Guest(Visit),
    /// It is part of a guest's group.
    Nothing,
}

impl Access {
    /// Begins an update, as part of the thread's open group if it has one.
    pub fn enter() -> Access {
        Access::enter_for(Visit::Update)
    }

    pub(super) fn enter_for(visit: Visit) -> Access {
        LOCAL.with(|local| {
            if let (1.., epoch) = local.guest_groups.get() {
                return Access::new(None, epoch, Exit::Nothing);
            }
            match local.seat().map(|seat| (seat, seat.bank.load(STATE))) {
                Some((seat, state @ (GROUPED | STAGED))) => Access::join(seat, state),
                // A signal handler has interrupted an update.
                Some((_, UPDATING)) => Access::guest(visit),
                _ => Access::enter_epoch(visit),
            }
        })
    }

    /// Enters the current epoch, whatever else the thread is in.
    pub(super) fn enter_epoch(visit: Visit) -> Access {
        if !domain().has_recorded.load(Ordering::Relaxed) {
            fork::watch();
            domain().has_recorded.store(true, Ordering::Relaxed);
        }
        let Some((seat, epoch)) = LOCAL.with(|local| local.enter()) else {
            return Access::guest(visit);
        };
        let mut access = Access::new(Some(seat), epoch.number(), Exit::State(0));
        access.is_cutting = epoch.is_cutting();
        access
    }

    fn guest(visit: Visit) -> Access {
        Access::new(None, domain().guests.enter(&domain().epoch, visit), Exit::Guest(visit))
    }

    fn join(seat: Seat, state: u64) -> Access {
        seat.bank.store(STATE, UPDATING);
        // A cut that gives up on this group still lets series expire, unless it sees this store.
        barrier::light_in_any_mode();
        let gates = [SCALAR_GATE, HISTOGRAM_GATE].map(|gate| seat.bank.load(gate) as usize);
        if usable(seat.shard) != (Extent { scalars: gates[0], histograms: gates[1] }) {
            // Slots were opened since. The next group takes the slow path, which widens the gates.
            seat.bank.store(GAUGE_GATE, 0);
        }
        Access::new(Some(seat), seat.epoch(), Exit::State(state))
    }

    fn new(seat: Option<Seat>, epoch: u64, exit: Exit) -> Access {
        let target = Target { seat, epoch };
        Access { target, exit: Cell::new(exit), is_cutting: false, not_send: PhantomData }
    }

    /// Makes an update.
    pub fn apply(&self, update: Update) {
        if let (Exit::State(STAGED), Some(seat)) = (self.exit.get(), self.target.seat) {
            if domain().epoch.load().is_cutting() && seat.shard.staging.push(update) {
                return;
            }
            // There is no room, or no more need. From here on it is an ordinary group.
            self.target.write_staged(seat, false);
            self.exit.set(Exit::State(GROUPED));
        }
        self.target.write(update, false);
    }
}

impl Drop for Access {
    fn drop(&mut self) {
        match (self.exit.get(), self.target.seat) {
            (Exit::State(state), Some(seat)) => leave(seat.bank, state),
            (Exit::Guest(visit), _) => domain().guests.leave(self.target.epoch, visit),
            _ => {}
        }
    }
}

/// Makes one update by the general path.
#[cold]
#[inline(never)]
pub fn apply(update: Update) {
    Access::enter().apply(update);
}

/// The latest bits of a gauge, including the changes that the calling thread has staged.
pub fn gauge(slot: u32) -> u64 {
    let bits = domain().shared().map_or(0, |shared| shared.gauge(slot as usize));
    let seat = LOCAL.with(|local| local.seat()).filter(|seat| seat.bank.load(STATE) == STAGED);
    // Holding the access keeps signal handlers from touching the staged updates.
    let access = seat.map(|seat| Access::join(seat, STAGED));
    let change = seat.and_then(|seat| seat.shard.staging.gauge_change(slot));
    drop(access);
    change.map_or(bits, |change| change.apply(bits))
}

/// Where the updates of a thread that is inside an epoch go: to its own bank if that has room, and otherwise to the shared one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    pub(super) seat: Option<Seat>,
    pub(super) epoch: u64,
}

impl Target {
    /// Writes the staged updates of `from`. `is_commit`: nothing else will check whether they straddle a flip.
    pub(super) fn write_staged(self, from: Seat, is_commit: bool) {
        from.shard.staging.drain(|update| self.write(update, is_commit));
    }

    /// Reports to the cut that a group was open across its flip.
    pub(super) fn report(self, overlap: u64) {
        let shared = || domain().shared().map(|shared| shared.pool(self.epoch).bank);
        if let Some(bank) = self.seat.map(|seat| seat.bank).or_else(shared) {
            bank.word(OVERLAP).fetch_or(overlap, Ordering::Relaxed);
        }
    }

    pub(super) fn write(self, update: Update, is_commit: bool) {
        // Without the shared storage nothing is registered, so the slot is a sink.
        let Some(shared) = domain().shared() else { return };
        match update {
            Update::Add { slot, n } => match self.with_scalar(slot) {
                Some(seat) => scalars::add(seat.bank, slot as usize, n),
                None => shared.add(self.epoch, slot as usize, n),
            },
            Update::AddFloat { slot, value } => match self.with_scalar(slot) {
                Some(seat) => scalars::add_float(seat.bank, slot as usize, value),
                None => shared.add_float(self.epoch, slot as usize, value),
            },
            Update::Gauge { slot, change } => self.change_gauge(shared, slot, change, is_commit),
            Update::Record { n: 0, .. } => {}
            Update::Record { slot, value, n } => self.record(shared, slot, value, n),
            Update::Traced { slot, traced } => {
                self.record(shared, slot, traced.value, 1);
                let keep = |pool| exemplars::keep(pool, slot as usize, traced);
                if traced.has_trace() && self.pool_for(slot).and_then(keep).is_none() {
                    shared.count(Statistic::DroppedExemplars, 1);
                }
            }
        }
    }

    fn with_scalar(self, slot: u32) -> Option<Seat> {
        self.seat.filter(|seat| (slot as usize) < usable(seat.shard).scalars)
    }

    fn pool_for(self, slot: u32) -> Option<Pool<'static>> {
        let seat = self.seat.filter(|seat| (slot as usize) < usable(seat.shard).histograms)?;
        Some(Pool { arena: &seat.shard.arena, bank: seat.bank })
    }

    fn change_gauge(self, shared: &Shared, slot: u32, change: GaugeChange, is_commit: bool) {
        if slot as usize >= shared.arena.scalars() {
            return;
        }
        let bank = self.with_scalar(slot).map_or(shared.pool(self.epoch).bank, |seat| seat.bank);
        scalars::set_mark(bank, slot as usize);
        if !shared.change_gauge((&domain().epoch, self.epoch), slot as usize, change, is_commit) {
            self.report(TORN);
        }
    }

    /// Tries an existing block, the journal, a new block and the shared bank, in this order.
    fn record(self, shared: &Shared, slot: u32, value: u64, n: u64) {
        let index = slot as usize;
        if index >= shared.arena.histograms() {
            return;
        }
        let is_recorded = self.pool_for(slot).is_some_and(|pool| {
            buckets::try_record(pool.bank, buckets::own_head(pool.bank, index), value, n)
                || pool.arena.plan.has_journal && journal::append(pool.bank, index, value, n)
                || buckets::record(pool, index, domain().shape(index), value, n)
        });
        if !is_recorded {
            shared.record(self.epoch, index, domain().shape(index), value, n);
        }
    }
}
