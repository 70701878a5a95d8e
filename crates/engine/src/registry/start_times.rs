//! Gives a [start](Start) to the recorded counters that copy a total from elsewhere.
//!
//! The total is announced first, and then added like any other update. The first snapshot whose cut
//! includes the total gives the counter a new identity, so that readers see a new series with a
//! baseline. This also holds if earlier snapshots had the counter without the total.

use super::side_table::Notes;
use super::{Registration, Registry, RegistryInner, SlotGuard};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_kernel::cut::Cutter;
use tachometer_model::layout::{
    Baseline, Labels, Predecessor, SeriesLayout, Start, ValueSource, next_id,
};
use tachometer_support::map::Map;

/// Returns whether `registry` has had a snapshot. If so, a new series starts at the last snapshot
/// instead of with the first engine.
pub fn had_snapshot(registry: &Registry) -> bool {
    registry.inner.had_snapshot()
}

impl SlotGuard {
    /// Call this before adding `total`, which was counted earlier. The counter's first reading
    /// that includes the total becomes its baseline.
    pub fn expect_earlier_total(&self, total: u64) {
        self.expect_total(total, Start::unknown());
    }

    /// Call this before adding `total`, with which an earlier series of the same name and labels
    /// ended. Everything beyond that total is an increase.
    pub fn expect_resumed_total(&self, total: u64) {
        let last = Baseline::Integer(total);
        self.expect_total(total, Start::at(last.clone()).resumed(last));
    }

    fn expect_total(&self, total: u64, start: Start) {
        let Some(registry) = self.registry() else { return };
        let registration = Arc::downgrade(self.series().0);
        let expected = ExpectedTotal { registration, slot: self.slot(), total, start };
        registry.with_tables(|tables| tables.copied_totals.expected.push(expected));
    }
}

#[derive(Debug)]
struct ExpectedTotal {
    registration: Weak<Registration>,
    slot: usize,
    total: u64,
    start: Start,
}

/// The identity and start of each series of one registration that has copied a total, by slot.
pub(super) type CopiedStarts = Map<usize, Predecessor>;

/// The counters of a registry that copy a total.
#[derive(Debug, Default)]
pub(super) struct CopiedTotals {
    /// The totals that no cut has included yet.
    expected: Vec<ExpectedTotal>,
    pub(super) starts: Notes<CopiedStarts>,
}

impl RegistryInner {
    /// Restarts the counters whose expected total is in the latest cut. Call this before the layout
    /// is built.
    pub(crate) fn start_copied_counters(&self, cutter: &Cutter) {
        let tables = &mut *self.lock();
        let CopiedTotals { expected, starts } = &mut tables.copied_totals;
        expected.retain(|ExpectedTotal { registration, slot, total, start }| {
            let Some(registration) = registration.upgrade() else { return false };
            if cutter.scalar(*slot) < *total {
                return true;
            }
            let source = ValueSource::Scalar(*slot);
            let series = SeriesLayout::new(Labels::default(), source, next_id(), Duration::MAX);
            let mut by_slot = starts.get(registration.serial_number()).cloned().unwrap_or_default();
            by_slot.insert(*slot, series.with_start(start.clone()).to_predecessor());
            starts.insert(&registration, by_slot);
            if registration.serial_number() < tables.last_layout_id {
                // The last layout may have the series, and edits cannot replace a series by itself.
                tables.edits.discard();
            }
            false
        });
    }
}

/// Returns `source` with its start, if its registration's `starts` have one for it.
pub(super) fn with_copied_start(source: ValueSource, starts: Option<&CopiedStarts>) -> ValueSource {
    match starts.and_then(|starts| starts.get(&source.slot()?)) {
        Some(predecessor) => source.continuing(predecessor.clone()),
        None => source,
    }
}
