//! Remembers the updates that a full family of gauges has refused, so that a gauge is right, NaN or
//! absent if it gets a series later.
//!
//! A refusal takes no lock. It leaves a *record* in a cell that is chosen by the hash of its label
//! values: a [change](LostChanges) or a [guard](RefusedGuards). Creating a series, removing one,
//! clearing the family and pruning all hold *the lock*, which is the registry's.
//!
//! # The protocol
//!
//! - **Refusal:** find no series · write the record · fence · load the mark (acquire) · look the
//!   series up again. If the mark has this hash or the series may exist, look for it under the lock.
//!   If it exists, a guard withdraws its record and uses the series, as do a `set` and a handle. An
//!   addition [makes it NaN](Refusals::spoil), because the creator may have seen the record.
//! - **Creation:** store the hash in the *mark* · fence · read the records · if there are any, make
//!   the series NaN and publish it as the *heir* of the guards · set it, if that is the purpose ·
//!   publish the series · clear the mark (release).
//! - **End of a guard:** subtract from the heir that has its ticket · uncount.
//!
//! An update that overlaps with a creation, a removal or a clearing may count as before or after it.
//!
//! *Claim 1: a creator sees a record, or its refusal sees the series unless that was removed.* Each
//! side writes, passes a fence, and reads what the other writes. If the refusal's fence is first, the
//! creator sees the record. Otherwise the refusal loads the creator's mark, and waits for the lock,
//! or it acquires a later value of the mark, which was stored after the series was published. If the
//! series has been removed by then, the refusal counts as later than the removal, and the claim
//! applies to the next creator. A creator outside the family publishes nothing in its table, but has
//! told the family before the fence that its series may exist elsewhere. That stays set, and also
//! leads to the lock.
//!
//! *Claim 2: a guard that stays refused subtracts from the first series that is created during its
//! life, and from no other.* The ranges of tickets of a hash's heirs do not overlap, and each ends at
//! the clock's value before that heir advanced it. A guard that is counted before a creation has read
//! the clock before it too, and by claim 1 the creator makes an heir with its ticket and generation.
//! A guard that is counted later stays refused only if that series was removed during its call. It
//! may then have a ticket of that heir or of the next, and either order is valid.
//!
//! *Claim 3: the end of a guard is in its heir's value once.* The heir is published after it was
//! made NaN and before it can be set. A guard that finds no heir, even between the removal of a
//! predecessor and the insertion, thus ends before any `set`, which rightly excludes it. A guard that
//! finds the heir changes the gauge atomically, before or after the `set`. If a creator sees the
//! guard uncounted, the guard has already looked for its heir, so it subtracts nothing.
//!
//! *Claim 4: clearing forgets a guard entirely or not at all.* The count and the generation are one
//! word. A guard that is counted before the generation rises neither uncounts a later guard nor
//! matches a later heir. A guard that is counted afterwards is like any new one.
//!
//! *Claim 5: pruning leaves no wrong number.* It drops only heirs whose series has gone. If their
//! cell still counts guards, it notes the clock, and an heir without a predecessor begins its range
//! there. A guard with an earlier ticket makes that heir NaN. If pruning misses a guard with a ticket
//! of the pruned heir, so did that heir's creator, and the guard may belong to either by claim 2.
//!
//! # Limits
//!
//! The claims assume that label values have distinct hashes, that a cell is cleared fewer than 2²⁴
//! times in the life of a guard, and that fewer than 2³¹ heirs are made while a guard or the record
//! of an heir is kept. They do not cover a thread that is already inside the engine, as in a global
//! allocator, because it cannot take the lock.

mod guards;
mod hash_cells;
mod lost_changes;

pub use guards::{RefusedGuards, Ticket};
pub use lost_changes::LostChanges;

use crate::record::{GaugeChange, Update, apply};
use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicU64, Ordering, fence};
use std::sync::Arc;

/// The mark while no series is being created.
const NO_MARK: u64 = 0;

fn mark_of(hash: u64) -> u64 {
    hash | 1
}

/// Makes the gauge in `slot` NaN.
pub fn make_unknown(slot: u32) {
    apply(Update::Gauge { slot, change: GaugeChange::Set(f64::NAN.to_bits()) });
}

/// What one family has refused. An `S` keeps the slot of a series allocated.
#[derive(Debug)]
pub struct Refusals<S> {
    /// The records of additions, `set`s and handles.
    pub changes: LostChanges,
    /// The records of guards.
    pub guards: RefusedGuards<S>,
    /// Names the series that is being created, so that no other refusal waits for the lock.
    mark: AtomicU64,
}

/// A creation in progress. Drop it once lookups find the series, and before the lock is released.
#[derive(Debug)]
#[must_use = "a refusal misses the series if this is dropped before it is published"]
pub struct Creation<'a> {
    mark: &'a AtomicU64,
}

impl Drop for Creation<'_> {
    fn drop(&mut self) {
        // Release: publishes the series to `may_have_missed`.
        self.mark.store(NO_MARK, order(Site::CreationEnd, Ordering::Release));
    }
}

impl<S: Send + Sync + 'static> Refusals<S> {
    /// Makes room for the records of about `capacity` label values.
    pub fn new(capacity: usize) -> Self {
        let (changes, guards) = (LostChanges::new(capacity), RefusedGuards::new(capacity));
        Refusals { changes, guards, mark: AtomicU64::new(NO_MARK) }
    }

    /// Whether the gauge with `hash`, which has no series, may differ from zero.
    pub fn is_unknown(&self, hash: u64) -> bool {
        !self.changes.is_settled(hash) || self.guards.contains(hash)
    }

    /// Makes the new series in `slot` NaN if it lacks refused updates of the label values with
    /// `hash`, and gives it their guards. The caller holds the lock.
    pub fn pass_to(&self, hash: u64, owner: &Arc<S>, slot: u32) -> Creation<'_> {
        if !is_weakened(Site::CreationMark) {
            // Release: this replaces the store that has published the previous series.
            self.mark.store(mark_of(hash), Ordering::Release);
        }
        if !is_weakened(Site::CreationFence) {
            // Pairs with the fence in `may_have_missed`.
            fence(Ordering::SeqCst);
        }
        if self.is_unknown(hash) {
            make_unknown(slot);
            // These changes end with the series, so they must not cancel those after its removal.
            if !self.changes.is_settled(hash) {
                self.changes.give_up(hash);
            }
            self.guards.hand_over(hash, owner, slot);
        }
        Creation { mark: &self.mark }
    }

    /// Whether a series may have been created without the record that the caller has just written
    /// for `hash`. The caller must then look for it under the lock. `may_exist` looks without that.
    pub fn may_have_missed(&self, hash: u64, may_exist: impl FnOnce() -> bool) -> bool {
        if !is_weakened(Site::RefusalFence) {
            // Pairs with the fence in `pass_to`.
            fence(Ordering::SeqCst);
        }
        // Acquire: pairs with the stores of `pass_to` and `Creation`.
        self.mark.load(order(Site::CreationEnd, Ordering::Acquire)) == mark_of(hash) || may_exist()
    }

    /// Makes the series in `slot` NaN, because it was created while an addition was refused.
    pub fn spoil(&self, hash: u64, slot: u32) {
        make_unknown(slot);
        if !is_weakened(Site::SpoiledChange) {
            // As in `pass_to`.
            self.changes.give_up(hash);
        }
    }

    /// Forgets all changes, and the guards that have no heir. The caller holds the lock.
    pub fn clear(&self) {
        self.changes.clear();
        self.guards.clear();
    }
}
