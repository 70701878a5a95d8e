//! Decides whether a [standalone](crate::standalone) counter or histogram continues an earlier
//! series or starts a new one.
//!
//! Unlike other series, a standalone series can be reset, and it keeps its value while it is
//! unregistered. Each snapshot first makes a *cut*, which collects the updates of all threads. It
//! then applies the following rules, so that standalone series stay consistent with the rest of the
//! snapshot:
//!
//! - A counter that is reset starts a new series only if its value is lower than in the last
//!   snapshot, as in Prometheus. A reset alone is not enough, because programs often mirror an
//!   external total by resetting a counter and then adding the total.
//! - For the same reason, a series that is recreated after its metric was cleared continues the old
//!   series, unless one of its counts is lower.
//! - A series that is unregistered and registered again remains the same series. If a reader saw
//!   the series end, it computes later increases from the series' final value, the *baseline*.

use super::borrowed_slots::BorrowedSlots;
use super::edits::Edit;
use super::registration::Flag;
use super::resume_state::{is_below_baseline, was_reset};
use super::scan::CHUNK_LEN;
use super::{Registration, RegistryInner, Tables};
use crate::Kind;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer_kernel::cut::Cutter;
use tachometer_model::definition::{is_counter, is_cumulative};
#[cfg(feature = "standalone")]
use tachometer_model::layout::Start;
use tachometer_model::layout::{
    Baseline, FamilyLayout, Predecessor, SeriesLayout, ValueSource, next_id,
};
use tachometer_model::snapshot::Columns;

/// The number of times that a standalone counter in this process was reset, or was widened from an
/// integer to a float. Relaxed: the count is accessed only under the cutter's lock.
static DISCONTINUITIES: AtomicU64 = AtomicU64::new(0);

/// Records that a standalone counter was reset or widened. After its next cut, each engine then
/// compares its counters with its last snapshot. `_locked` proves that the cutter's lock is held.
#[cfg(feature = "standalone")]
pub(crate) fn count_discontinuity(_locked: &Cutter) {
    DISCONTINUITIES.fetch_add(1, Ordering::Relaxed);
}

/// Returns `series` as a predecessor whose baseline is its value in `columns`.
fn final_state(kind: Kind, series: &SeriesLayout, columns: &Columns) -> Predecessor {
    let mut predecessor = series.to_predecessor();
    predecessor.start =
        predecessor.start.resumed(Baseline::read(kind, columns, series.value_index));
    predecessor
}

impl RegistryInner {
    /// Applies the rules of this module after a cut. `ended_count` is the number of registrations
    /// that ended before the cut, and `last` has the values of the previous snapshot.
    pub(crate) fn apply_resumption_rules(
        &self,
        ended_count: usize,
        cutter: &Cutter,
        last: &Columns,
    ) {
        let mut tables = self.lock();
        if !tables.had_imported_series {
            return;
        }
        let count = DISCONTINUITIES.load(Ordering::Relaxed);
        let must_compare =
            std::mem::replace(&mut tables.resume_state.discontinuities, count) != count;
        for registration in std::mem::take(&mut tables.resume_state.resumed) {
            if let Some(registration) = registration.upgrade() {
                tables.restart_if_below_baseline(&registration, cutter);
            }
        }
        drop(tables);

        if must_compare {
            let counters =
                last.layout.families.iter().filter(|family| is_counter(family.definition.kind));
            for family in counters {
                self.restart_decreased_counters(family, cutter, last);
            }
        }
        for start in (0..ended_count).step_by(CHUNK_LEN) {
            let mut tables = self.lock();
            for index in start..ended_count.min(start + CHUNK_LEN) {
                let ended = tables.ended[index].clone();
                tables.supersede(&ended, cutter);
            }
        }
    }

    /// Restarts the standalone counters of `family` that have decreased since `last`. Counters that
    /// were widened to floats get a baseline instead, because readers do not compare values of
    /// different kinds.
    fn restart_decreased_counters(&self, family: &FamilyLayout, cutter: &Cutter, last: &Columns) {
        let (name, kind) = (&family.definition.name, family.definition.kind);
        let is_widened =
            self.lock().families.get(name).is_some_and(|family| family.definition.kind != kind);
        let has_decreased = |series: &SeriesLayout| {
            let previous = last.scalars[series.value_index];
            match (series.source.storage(), kind) {
                (ValueSource::Scalar(slot), Kind::Counter) => cutter.scalar(*slot) < previous,
                (ValueSource::Scalar(slot), _) => {
                    was_reset(f64::from_bits(cutter.scalar(*slot)), f64::from_bits(previous))
                }
                (ValueSource::Integer { slot, .. }, _) => {
                    was_reset(cutter.scalar(*slot) as f64, f64::from_bits(previous))
                }
                _ => false,
            }
        };
        let changed = family.series.iter().filter(|series| is_widened || has_decreased(series));
        let changed: HashMap<_, _> =
            changed.map(|series| (series.registration_id, series)).collect();
        if changed.is_empty() {
            return;
        }

        let mut tables = self.lock();
        let Some(family) = tables.families.get(name) else { return };
        let registrations = Vec::from_iter(family.series.iter().filter_map(|series| {
            Some((*changed.get(&series.registration.id())?, series.registration.clone()))
        }));
        for (series, registration) in registrations {
            if has_decreased(series) {
                tables.restart(&registration);
            } else if let Some(borrowed) = registration.borrowed() {
                borrowed.state().predecessor = Some(final_state(kind, series, last));
            }
        }
    }

    /// For each ended series that can be registered again, saves its final value from `columns`.
    /// Only the oldest `ended_count` ended registrations are considered. The caller holds the
    /// cutter's lock.
    pub(crate) fn keep_final_values(&self, ended_count: usize, columns: &Columns) {
        let (mut resumable, mut names) = (BTreeMap::new(), BTreeSet::new());
        for start in (0..ended_count).step_by(CHUNK_LEN) {
            let tables = self.lock();
            let ended = tables.ended.range(start..ended_count.min(start + CHUNK_LEN));
            for registration in ended.filter(|registration| registration.is_resumable()) {
                names.insert(registration.definition.name.clone());
                resumable.insert(registration.id(), registration.clone());
            }
        }

        let families = columns.layout.families.iter();
        for family in families.filter(|family| names.contains(&family.definition.name)) {
            for series in &family.series {
                let Some(ended) = resumable.get(&series.registration_id) else { continue };
                let last = final_state(family.definition.kind, series, columns);
                self.lock().keep_final_value(ended, last);
            }
        }
    }
}

impl Registration {
    /// Gives a standalone series another start than zero at its creation.
    #[cfg(feature = "standalone")]
    pub(super) fn set_start(&self, start: Start) {
        let Some(borrowed) = self.borrowed() else { return };
        let predecessor = self.to_layout().with_start(start).to_predecessor();
        borrowed.state().predecessor = Some(predecessor);
    }

    /// Returns the first series, with a placeholder for its creation time. A layout takes the real
    /// time from the previous layout, or from the last snapshot.
    fn to_layout(&self) -> SeriesLayout {
        SeriesLayout::new(self.labels_at(0).to_labels(), self.source(0), self.id(), Duration::MAX)
    }

    /// Whether this is an unregistered standalone counter or histogram that the application still
    /// holds, and so could register again.
    pub(super) fn is_resumable(&self) -> bool {
        self.has(Flag::Excluded)
            && is_cumulative(self.definition.kind)
            && self.borrowed().is_some_and(BorrowedSlots::is_shared)
    }
}

impl Tables {
    /// Saves `last` as the final state of `ended`, so that a later registration can resume from it.
    fn keep_final_value(&mut self, ended: &Registration, last: Predecessor) {
        let Some(borrowed) = ended.borrowed() else { return };
        self.resume_state.remember(ended, borrowed, last);
        // If the series has already been registered again, the new registration is waiting behind
        // `ended`. Resume it now.
        let Some(family) = self.families.get(&ended.definition.name) else { return };
        for series in family.waiting.starting_at(ended.labels_at(0), 0) {
            self.resume_state.resume(&series.registration);
        }
    }

    /// Restarts a resumed counter if its value in the latest cut is below its baseline.
    fn restart_if_below_baseline(&mut self, registration: &Arc<Registration>, cutter: &Cutter) {
        let source = registration.source(0);
        if let Some(borrowed) = registration.borrowed()
            && let Some(slot) = source.slot()
            && let Some(predecessor) = source.predecessor()
            && is_below_baseline(borrowed, cutter.scalar(slot), predecessor)
        {
            self.restart(registration);
        }
    }

    /// Gives a standalone series a new identity, so that readers treat it as a new series.
    fn restart(&mut self, registration: &Arc<Registration>) {
        let Some(borrowed) = registration.borrowed() else { return };
        let Some(family) = self.families.get(&registration.definition.name) else { return };
        let exported = family.series.get(registration.labels_at(0));
        let exported = exported.filter(|series| series.belongs_to(registration));
        if let Some(series) = exported {
            self.edits.push(|| Edit::remove(series));
        }
        borrowed.restart(next_id());
        if let Some(series) = exported {
            self.edits.push(|| Edit::add(&family.definition, None, series));
        }
    }

    /// Replaces `ended` with the next newer registration for the same labels, if that registration
    /// continues the series of `ended`.
    fn supersede(&mut self, ended: &Arc<Registration>, cutter: &Cutter) {
        let Some(old) = ended.borrowed().filter(|_| !ended.is_recorded_gauge()) else { return };
        let Some(family) = self.families.get(&ended.definition.name) else { return };
        let labels = ended.labels_at(0);
        let exported = family.series.get(labels).filter(|series| series.belongs_to(ended));
        let mut series =
            exported.into_iter().chain(family.waiting.starting_at(labels, ended.serial_number()));
        let next = series.next().filter(|series| series.belongs_to(ended)).and(series.next());
        drop(series);
        let Some(new) = next.and_then(|series| series.registration.borrowed()) else { return };
        if Arc::ptr_eq(old.series(), new.series())
            || ended.has(Flag::Cleared) && new.series().continues(&**old.series(), cutter)
        {
            let predecessor = ended.to_layout().to_predecessor();
            new.state().predecessor = Some(predecessor);
            ended.set(Flag::Superseded);
            self.remove(ended, labels);
        }
    }
}
