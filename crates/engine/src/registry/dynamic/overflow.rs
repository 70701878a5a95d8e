//! The overflow series of a family, which counts the updates of label values that cannot become
//! members.
//!
//! A label value that overflows at first can get a series of its own later. An up-down counter can
//! then have an increment in the overflow series, and the matching decrement in the new series.
//! [`DynamicFamily::balance`] moves such increments to the label value's own series during each
//! snapshot.

use super::DynamicFamily;
use super::bloom_filter::BloomFilter;
use crate::Kind;
use crate::registry::{RegistryInner, SlotGuard, Tables};
use std::sync::atomic::Ordering;
use tachometer_kernel::cut::Cutter;

impl DynamicFamily {
    /// Whether `guard` holds the overflow series.
    pub(crate) fn is_overflow(&self, guard: &SlotGuard) -> bool {
        guard.slot() == self.overflow.slot()
    }

    /// Returns the overflow series without exporting it, for an update that must not wait for a
    /// lock. A later call of [`DynamicFamily::export_pending_overflow`] exports the series.
    pub(crate) fn overflow_with_pending_export(&self) -> &SlotGuard {
        // Relaxed: the same thread later calls `export_pending_overflow`.
        self.is_export_pending.store(true, Ordering::Relaxed);
        &self.overflow
    }

    /// Exports the overflow series if [`DynamicFamily::overflow_with_pending_export`] has handed it
    /// out.
    pub(crate) fn export_pending_overflow(&self) {
        // Relaxed: the flag is read by the thread that set it.
        if self.is_export_pending.load(Ordering::Relaxed)
            && self.is_export_pending.swap(false, Ordering::Relaxed)
        {
            self.export_overflow();
        }
    }

    /// Exports the overflow series, unless it is already exported.
    pub(super) fn export_overflow(&self) {
        if self.is_rejected || self.is_overflow_exported.load(Ordering::Acquire) {
            return;
        }
        let Some(registry) = self.scope.registry() else { return };
        registry.with_tables(|tables| self.export_overflow_in(tables));
    }

    /// Like [`DynamicFamily::export_overflow`], for a caller that already holds the registry's
    /// lock.
    pub(super) fn export_overflow_in(&self, tables: &mut Tables) {
        if self.is_overflow_exported.load(Ordering::Relaxed) || self.has_ended() {
            return;
        }
        let (registration, labels) = self.overflow.series();
        let family = &tables.families[&self.definition.name];
        if self.definition.kind == Kind::UpDownCounter {
            // Prepare for `balance`: track which label values overflow, and add the family to the
            // list that `balance_overflows` visits.
            self.overflowed_hashes.get_or_init(|| Box::new(BloomFilter::new()));
            let entry =
                family.dynamic_families.get(self.constant_labels()).expect("it has not ended");
            tables.overflowed_families.push(std::sync::Arc::downgrade(&entry.family));
        }
        // The overflow series replaces any series that was registered with the same labels.
        if let Some(other) = family.live_series(labels).map(|series| series.registration.clone()) {
            tables.remove(&other, labels);
        }
        tables.insert(registration);
        self.is_overflow_exported.store(true, Ordering::Release);
    }

    /// Transfers counts from the overflow series to members whose value is negative because their
    /// increments were counted in the overflow series.
    fn balance(&self, cutter: &mut Cutter) {
        let overflow = self.overflow.slot();
        let value_of = |cutter: &Cutter, slot| cutter.scalar(slot) as i64;
        let Some(filter) = self.overflowed_hashes.get() else { return };
        if value_of(cutter, overflow) <= 0 {
            return;
        }

        let members = self.lock();
        for entry in &members.states {
            if !entry.was_added_after_overflow
                || !members.aliases.keys_of(entry).any(|member| filter.contains(member.hash))
            {
                continue;
            }
            let slot = entry.guard.slot();
            let deficit = value_of(cutter, slot).saturating_neg().min(value_of(cutter, overflow));
            if deficit > 0 {
                cutter.transfer(overflow, slot, deficit as u64);
            }
        }
    }
}

impl RegistryInner {
    /// [Balances](DynamicFamily::balance) each family of up-down counters that has overflowed.
    /// Called during a snapshot, and only if `cutter` has collected the updates of all threads.
    pub(crate) fn balance_overflows(&self, cutter: &mut Cutter) {
        self.visit_in_chunks(
            |tables| &mut tables.overflowed_families,
            |_, family| family.upgrade(),
            |family| family.balance(cutter),
        );
    }
}
