//! Lists the series that were added, removed, started or ended since an earlier state of the store,
//! so that cached selections can be updated instead of rebuilt.

use crate::store::Store;
use crate::store::series::Series;
use tachometer_support::changes::{IndexSet, LogPosition};

/// Identifies a store, and the state of its series at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Version {
    /// The end of the store's list of changed IDs at that time.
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

impl Version {
    pub(super) fn of(store: &Store) -> Version {
        Version { position: store.series().changes().end(), serial: store.series().last_serial() }
    }
}

impl<'a> Changes<'a> {
    /// Returns the changes since `version`, or `None` if `version` is too old or belongs to another
    /// store.
    pub(super) fn since(store: &'a Store, version: Version) -> Option<Changes<'a>> {
        let ids = store.series().changes().since(version.position)?;
        Some(Changes { store, ids, serial: version.serial })
    }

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
