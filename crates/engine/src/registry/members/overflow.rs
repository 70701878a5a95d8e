//! The overflow series of a family, which counts the updates of label values that cannot join it.
//!
//! A label value can be counted there and get a series of its own later. For an up-down counter,
//! the increment is then in one series and the decrement in the other. [`Members::balance`] moves
//! such increments to the member after each cut.

use super::Members;
use super::filter::Filter;
use crate::registry::interner::Key;
use crate::registry::{HeldSlot, Inner, Kind, Tables};
use std::sync::atomic::Ordering;
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::locks;

impl Members {
    /// The overflow series, for a record that must not wait for a lock; [`Members::settle`] exports
    /// it.
    pub(crate) fn overflow(&self) -> &HeldSlot {
        // Relaxed: the same thread settles it.
        self.unsettled.store(true, Ordering::Relaxed);
        &self.overflow
    }

    pub(crate) fn settle(&self) {
        // Relaxed: as above.
        if self.unsettled.load(Ordering::Relaxed) && self.unsettled.swap(false, Ordering::Relaxed) {
            self.export_overflow();
        }
    }

    /// Exports the overflow series, unless it is already exported.
    pub(super) fn export_overflow(&self) {
        if self.refused || self.is_overflow_exported.load(Ordering::Acquire) {
            return;
        }
        let Some(registry) = self.home.registry() else { return };
        let _setup = locks::setup();
        self.export_overflow_in(&mut registry.lock());
    }

    pub(super) fn export_overflow_in(&self, tables: &mut Tables) {
        if self.is_overflow_exported.load(Ordering::Relaxed) || self.has_ended() {
            return;
        }
        let (registration, labels) = self.overflow.series();
        let family = &tables.families[&self.definition.name];
        if self.definition.kind == Kind::UpDownCounter {
            self.overflowed.get_or_init(|| Box::new(Filter::new()));
            tables
                .overflowed
                .push(std::sync::Arc::downgrade(&family.dynamic[&Key::of(&self.scope)]));
        }
        // The overflow series replaces any series that was registered with these labels.
        if let Some(other) = family.live(labels).map(|series| series.registration.clone()) {
            tables.remove(&other, labels);
        }
        tables.insert(registration);
        self.is_overflow_exported.store(true, Ordering::Release);
    }

    /// Brings members that were once counted in the overflow series back from below zero, at the
    /// expense of that series.
    fn balance(&self, cutter: &mut Cutter) {
        let overflow = self.overflow.slot();
        let level = |cutter: &Cutter, slot| cutter.scalar(slot) as i64;
        let Some(filter) = self.overflowed.get().filter(|_| level(cutter, overflow) > 0) else {
            return;
        };
        let entries = self.lock();
        for entry in entries.all.iter().filter(|it| it.is_late && filter.contains(it.member.hash)) {
            let slot = entry.bound.slot();
            let owed = level(cutter, slot).saturating_neg().min(level(cutter, overflow));
            if owed > 0 {
                cutter.transfer(overflow, slot, owed as u64);
            }
        }
    }
}

impl Inner {
    /// [Balances](Members::balance) each family of up-down counters that has overflowed. Called
    /// after each complete cut.
    pub(crate) fn balance_overflows(&self, cutter: &mut Cutter) {
        self.for_each(
            |tables| &mut tables.overflowed,
            |_, members| members.upgrade(),
            |members| members.balance(cutter),
        );
    }
}
