//! Lists the series that were added, removed, started or ended since an earlier state of the store,
//! so that cached selections can be updated instead of rebuilt.

use crate::store::Store;
use crate::store::series::Series;
use tachometer_query::bound::{IndexSet, LogPosition};

/// Identifies a store, and the state of its series at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Version {
    /// The end of the store's log of changed IDs at that time.
    position: LogPosition,
    /// The highest [`Series::serial`] at that time.
    serial: u64,
}

/// The series that were added, removed, started or ended since a [`Version`]. An ID can be reused,
/// so it may now belong to a different series.
pub(super) struct Changes<'a> {
    store: &'a Store,
    ids: IndexSet,
    /// The highest [`Series::serial`] at the earlier version. A series with a higher serial number
    /// was added since then.
    serial: u64,
}

impl Store {
    pub(super) fn version(&self) -> Version {
        Version { position: self.admission.changes.end(), serial: self.admission.inserted }
    }

    /// Returns the changes since `version`, or `None` if `version` is too old or belongs to another
    /// store.
    pub(super) fn changes_since(&self, version: Version) -> Option<Changes<'_>> {
        let ids = self.admission.changes.since(version.position)?;
        Some(Changes { store: self, ids, serial: version.serial })
    }
}

impl<'a> Changes<'a> {
    /// Returns `true` if the series that had this ID has changed.
    #[inline]
    pub(super) fn contains(&self, id: u32) -> bool {
        self.ids.contains(id)
    }

    /// Returns the series that had this ID at the earlier version, unless it was removed.
    pub(super) fn retained(&self, id: u32) -> Option<&'a Series> {
        self.store.get(id).filter(|series| series.serial <= self.serial)
    }

    /// Returns the series that were added.
    pub(super) fn added(&self) -> impl Iterator<Item = &'a Series> {
        let changed = self.ids.iter().filter_map(|id| self.store.get(id));
        changed.filter(|series| series.serial > self.serial)
    }
}
