//! Recording at a place that can be taken back while handles of it exist: [`tachometer_kernel::shard::tenancy`] says why nothing is lost.

use super::gauge::GaugeRef;
use std::marker::PhantomData;
use tachometer_kernel::shard::find::Find;
use tachometer_kernel::shard::layout::{NO_SLOT, Shape, is_near};
use tachometer_kernel::shard::local::{Record, enter_slow, fast};
use tachometer_kernel::shard::tenancy;
use tachometer_kernel::shard::{DOMAIN, entry, octave};
use tachometer_kernel::sync::bump;

/// A slot that can be taken back while a handle has it.
#[derive(Debug)]
pub struct Lease(tenancy::Lease);

impl Lease {
    /// A lease of `slot`.
    ///
    /// # Safety
    /// `slot` is that of a [`HeldSlot`](crate::inside::HeldSlot), which the caller keeps until the lease is dropped, or until it is
    /// revoked and a cut that began after that is complete. Only the methods for the slot's kind are called, with its shape.
    pub unsafe fn new(slot: usize) -> Lease {
        Lease(tenancy::Lease::new(slot))
    }

    /// Takes the slot back, before a cut: see `tachometer_kernel::shard::tenancy`.
    pub fn revoke(&self) {
        self.0.revoke();
    }

    /// Gives a slot: the one that was taken back, or a fresh one.
    ///
    /// # Safety
    /// As for [`Lease::new`], with the same kind and shape.
    pub unsafe fn renew(&self, slot: usize) {
        self.0.renew(slot);
    }

    /// Adds to a sharded scalar by the fast path; `false` if that is closed, or the slot needs a mark, and nothing was added: then [`Lease::add`] is to be
    /// asked. So a caller has one cold way out, as the last thing that it does, and its hot path saves no registers for a call.
    #[inline(always)]
    pub fn add_fast(&self, n: u64) -> bool {
        let Some(cells) = fast() else { return false };
        let bank = entry::enter(cells, &DOMAIN.epoch);
        let slot = self.0.slot();
        let is_near = is_near(slot);
        if is_near {
            // SAFETY: the contract of `Lease::new`. The slot was read inside the entry.
            bump(unsafe { cells.word(slot + bank) }, n);
        }
        entry::leave(cells, bank);
        is_near
    }

    /// Records in a histogram by the fast path, as [`Lease::add_fast`].
    #[inline(always)]
    pub fn record_fast(&self, find: impl Find, value: u64, n: u64) -> bool {
        let Some(cells) = fast() else { return false };
        let bank = entry::enter(cells, &DOMAIN.epoch);
        let slot = self.0.slot();
        // SAFETY: the contract of `Lease::new`. The slot was read inside the entry.
        let written =
            unsafe { slot != NO_SLOT && octave::record_own(cells, slot + bank, find, value, n) };
        entry::leave(cells, bank);
        written
    }

    /// Adds to a sharded scalar by any path; `false` if the slot was taken back, and nothing was added.
    pub fn add(&self, n: u64) -> bool {
        self.write(|slot| Record::Add { slot, n })
    }

    /// Records in a histogram, as [`Lease::add`].
    pub fn record(&self, shape: Shape, value: u64, n: u64) -> bool {
        self.write(|slot| Record::Histogram { slot, shape, value, n })
    }

    /// The gauge's place, if no one takes it back: without an entry.
    #[inline(always)]
    pub fn gauge(&self) -> GaugeRef<'_> {
        GaugeRef { slot: self.0.slot(), handle: PhantomData }
    }

    fn write(&self, record: impl FnOnce(usize) -> Record) -> bool {
        let access = enter_slow();
        let slot = self.0.slot();
        if slot != NO_SLOT {
            // SAFETY: the contract of `Lease::new`. The slot was read inside the entry.
            unsafe { access.apply(record(slot)) };
        }
        access.leave();
        slot != NO_SLOT
    }
}
