//! Remembers the recent removals from float families.
//!
//! A lookup in such a family returns a handle, so another thread can remove the series before the
//! update that follows. That update must count. An update does not race with a removal by its own
//! thread, or with one that is long past, and must then not bring the series back.
//!
//! A removal is noted under the lock that ends the series, so an update that has seen the end and
//! then takes the lock finds the note.

use super::allocation::is_float;
use super::dynamic::DynamicFamily;
use super::dynamic::key::Packed;
use super::registration::Flag;
use super::{Registration, RegistryInner, SlotGuard, Tables};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::sync::reentrancy::Busy;

/// How long a removal is remembered, on the engine's clock.
const RETENTION: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Removal {
    /// The [`thread_address`] of the thread that removed the series.
    thread: usize,
    /// The time of the first snapshot after the removal.
    time: Option<Duration>,
}

/// Identifies the calling thread among those that exist. This also works while the thread exits.
fn thread_address() -> usize {
    thread_local!(static MARK: u8 = const { 0 });
    MARK.with(|mark| std::ptr::from_ref(mark).addr())
}

impl Tables {
    /// Notes that the calling thread has ended `registration`.
    pub(super) fn note_removal(&mut self, registration: &Arc<Registration>) {
        if is_float(registration.definition.kind) && registration.has(Flag::Member) {
            let removal = Removal { thread: thread_address(), time: None };
            self.removed_floats.insert(registration, removal);
        }
    }
}

impl RegistryInner {
    /// Forgets the removals that are older than [`RETENTION`]. The caller holds the cutter's lock.
    pub(crate) fn forget_old_removals(&self, now: Duration) {
        self.lock()
            .removed_floats
            .retain(|removal| now.saturating_sub(*removal.time.get_or_insert(now)) < RETENTION);
    }
}

impl SlotGuard {
    /// Calls `f` with the family and the label values of this series, if another thread has recently
    /// removed it. Returns `None` otherwise, and if its family no longer exists.
    #[inline]
    pub(crate) fn with_former_key<T>(
        &self,
        f: impl FnOnce(&Arc<DynamicFamily>, &[Packed<'_>]) -> T,
    ) -> Option<T> {
        // A thread that is inside the engine cannot take the registry's lock.
        drop(Busy::begin()?);
        let (registration, labels) = self.series();
        let family = self.registry()?.with_tables(|tables| {
            let removal = tables.removed_floats.get(registration.serial_number())?;
            if removal.thread == thread_address() {
                return None;
            }
            let metric = tables.families.get(&registration.definition.name)?;
            if metric.definition != registration.definition {
                return None;
            }
            let mut families = metric.dynamic_families.iter().map(|entry| &entry.family);
            families.find(|family| family.with_values_of(labels, |_| ()).is_some()).cloned()
        })?;
        family.with_values_of(labels, |values| f(&family, values))
    }
}
