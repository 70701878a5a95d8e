//! Passes the totals of a collector that ends to the one that replaces it, so that what was counted
//! between the last reading of one and the first of the other is not lost.
//!
//! A collector is an *heir* from its registration until it has published a result without a
//! conflict. A collector that ends leaves its totals to the heirs that have its scope's labels, and
//! an heir that writes one of these series resumes it.

use super::Table;
use super::table::{ByKey, InterruptedSeries, MAX_MISSED_UPDATES};
use std::sync::{Arc, Weak};
use tachometer_support::sync::ForkLock;

/// What the collectors with one set of scope labels share.
#[derive(Debug, Default)]
pub(super) struct Succession(ForkLock<Weak<Legacy>>);

impl Succession {
    /// Returns the legacy. The caller is an heir while it holds the result.
    pub(super) fn join(&self) -> Arc<Legacy> {
        let mut current = self.0.lock();
        let legacy = current.upgrade().unwrap_or_default();
        *current = Arc::downgrade(&legacy);
        legacy
    }

    /// Ends the series of `table`, and leaves its totals to the heirs, if there are any.
    pub(super) fn end(&self, table: &mut Table) {
        let Some(legacy) = self.0.lock().upgrade() else { return table.end() };
        // The lock keeps an heir from writing a series that has gone but is not in the legacy yet.
        let mut totals = legacy.0.lock();
        table.interrupt(|_| ());
        for (key, series) in table.interrupted.drain() {
            // The numbers of updates mean nothing to another table.
            totals.insert(key, InterruptedSeries { update_number: 0, ..series });
        }
    }
}

/// The totals that ended collectors have left. Lock it after the state of a publisher.
#[derive(Debug, Default)]
pub(super) struct Legacy(ForkLock<ByKey<InterruptedSeries>>);

impl Legacy {
    /// Calls `update` with the totals, from which it takes those that it resumes.
    pub(super) fn lend<T>(&self, update: impl FnOnce(&mut ByKey<InterruptedSeries>) -> T) -> T {
        let mut totals = self.0.lock();
        let result = update(&mut totals);
        // A collector whose conflict never ends stays an heir.
        totals.retain(|_, series| {
            series.missed_updates += 1;
            series.missed_updates <= MAX_MISSED_UPDATES
        });
        result
    }
}
