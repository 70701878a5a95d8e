//! Decides what a read gets while the persisted history is loading: its whole range, or an error.
//!
//! Every read waits until the [grace period](crate::owner::Backlog::grace_end) ends, so a short
//! load goes unnoticed. After that, a read whose range the temporary store covers proceeds at once.
//! Any other read fails, unless it may wait for up to [`HISTORY_PATIENCE`] and loading finishes.

#[cfg(all(test, feature = "promql"))]
mod tests;

use crate::History;
use crate::limits::HISTORY_PATIENCE;
use crate::owner::OwnedStore;
use std::sync::MutexGuard;
use std::time::Instant;
#[cfg(feature = "promql")]
use tachometer_query::{QueryError, current};

/// Why a range cannot be read.
pub(crate) const STILL_LOADING: &str = "the persisted history is still being loaded from disk, and \
    the time range reaches into the missing part; retry later, or use a shorter range";

impl History {
    /// Locks the store, after waiting for the persisted history for as long as this reader may. The
    /// store can still be the temporary one.
    pub(crate) fn store(&self) -> MutexGuard<'_, OwnedStore> {
        self.wait_unless(|_| false)
    }

    /// Locks a store that has all rows from `from_ms` on.
    #[cfg(feature = "promql")]
    pub(crate) fn store_from(
        &self,
        from_ms: i64,
    ) -> Result<MutexGuard<'_, OwnedStore>, QueryError> {
        // The start of the whole query determines the tier, even if only later steps are evaluated.
        let has_range = |store: &OwnedStore| {
            store.is_whole_after(from_ms.saturating_sub(1).saturating_sub(current::skipped_ms()))
        };
        let store = self.wait_unless(has_range);
        if store.backlog.is_some() && !has_range(&store) {
            return Err(QueryError::Unavailable { reason: STILL_LOADING.to_owned() });
        }
        Ok(store)
    }

    /// Like [`History::store`], but waits no longer than the grace period if the temporary store
    /// `is_enough`.
    fn wait_unless(&self, is_enough: impl Fn(&OwnedStore) -> bool) -> MutexGuard<'_, OwnedStore> {
        let owner = &self.shared.owner;
        let store = owner.lock();
        let Some(grace_end) = store.backlog.as_ref().map(|backlog| backlog.grace_end) else {
            return store;
        };
        drop(store);

        let start = Instant::now();
        let store = owner.lock_loaded(grace_end.saturating_duration_since(start));
        if store.backlog.is_none() || is_enough(&store) || !self.may_wait() {
            return store;
        }
        drop(store);
        owner.lock_loaded(HISTORY_PATIENCE.saturating_sub(start.elapsed()))
    }

    /// Whether the current read may wait beyond the grace period.
    fn may_wait(&self) -> bool {
        #[cfg(feature = "promql")]
        if current::skips_waiting() {
            return false;
        }
        self.is_patient
    }
}
