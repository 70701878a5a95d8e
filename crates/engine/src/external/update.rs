//! A single update of a [`Table`] of external series. Each value either continues an existing
//! series or starts a new one.
//!
//! The update edits a copy of the table's values. Snapshots see the copy once the update finishes.

mod forms;
mod histograms;

use super::table::{Entry, Origin, Table};
use super::value::{Reading, ReportedBuckets};
use super::{ExternalValue, LabelPairs, SeriesKey};
use crate::registry::external::{Cause, ExternalHandle, NewSeries, Refusal};
use crate::{Definition, Error, Kind};
use std::sync::Arc;
use tachometer_model::definition::{DefinitionExt as _, is_histogram};
use tachometer_model::external::{ExternalSeries, StoreIndex, Values, VersionedHistogram};
use tachometer_model::layout::Start;

/// Returns the definition and the labels of a series, without the labels of the registry's scope.
type Describe<'a> = &'a dyn Fn() -> (Definition, LabelPairs);

/// An update of a [`Table`] that is in progress. Any series that it does not set is ended.
#[derive(Debug)]
pub struct Update<'a> {
    table: &'a mut Table,
    values: Values,
    /// The [encoded](SeriesKey::encode_into) key of the series that is being set.
    key: Vec<u8>,
    added: Vec<(PendingSeries, NewSeries)>,
    removed: Vec<Entry>,
    refusals: Vec<Refusal>,
}

/// A new series that is waiting for the registry to accept or refuse it.
#[derive(Debug)]
struct PendingSeries {
    key: Box<[u8]>,
    /// The [metric name](SeriesKey::name) and the bounds, if the series is a histogram.
    histogram: Option<(String, &'static [f64])>,
    reported: ReportedBuckets,
    start: Start,
    /// See [`ExternalSeries::resumed_id`].
    resumed_id: Option<u64>,
    /// The number of the last update that set an earlier series with this key, or 0.
    last_update: u64,
}

impl<'a> Update<'a> {
    #[inline]
    pub(super) fn begin(table: &'a mut Table) -> Self {
        table.update_number += 1;
        let values = Values::clone(&table.published.values());
        let (key, added, removed, refusals) = Default::default();
        Update { table, values, key, added, removed, refusals }
    }

    /// Sets the value of a series. A counter or histogram that decreases restarts as a new series.
    ///
    /// `describe` is only called for a new series. It returns a definition of this `kind`, and the
    /// series' labels without those of the registry's scope. An existing metric keeps its
    /// definition.
    pub fn set(
        &mut self,
        key: SeriesKey<'_>,
        kind: Kind,
        value: ExternalValue<'_>,
        describe: impl Fn() -> (Definition, LabelPairs),
    ) {
        // A histogram that is published as `_bucket`, `_sum` and `_count` series stays that way.
        if let ExternalValue::Histogram(histogram) = value
            && let Some(explicit) = histogram.explicit()
            && self.table.split_histograms.contains_key(key.name)
        {
            let counts = explicit.cumulative().iter().copied();
            let buckets = explicit.bounds().iter().copied().zip(counts);
            let (sum, count) = (explicit.sum(), explicit.count());
            return self.set_split_histogram(key, buckets, sum, count, &describe);
        }

        let is_counted_from_zero = self.table.origin == Origin::Collected;
        // Only a table that resumes the series can leave it out without counting it again later.
        if let Some(total) = value.total(kind)
            && !(0.0..f64::INFINITY).contains(&total)
            && is_counted_from_zero
            && self.table.resumes_omitted
        {
            return self.refusals.push(invalid_total_refusal(describe().0, total));
        }

        let reported = ReportedBuckets::of(value);
        if let ExternalValue::Histogram(histogram) = value
            && let Some((target, histogram)) = self.reshape_if_needed(key, histogram)
        {
            let describe = || ((*target).clone(), describe().1);
            let reading = (ExternalValue::Histogram(&histogram), reported);
            return self.set_series(key, target.kind, reading, &describe, is_counted_from_zero);
        }
        self.set_series(key, kind, (value, reported), &describe, is_counted_from_zero);
    }

    /// Returns the definition of the metric `name`, if the registry has that metric.
    #[inline]
    pub fn definition_of(&self, name: &str) -> Option<Arc<Definition>> {
        self.table.registry.upgrade()?.definition_of(name)
    }

    /// Continues the series `key` with `value`, or replaces it with a new series.
    /// `is_counted_from_zero` is whether its values were counted in this process, and have not been
    /// exported in another form.
    #[inline]
    fn set_series(
        &mut self,
        key: SeriesKey<'_>,
        kind: Kind,
        (value, reported): Reading<'_>,
        describe: Describe<'_>,
        is_counted_from_zero: bool,
    ) {
        key.encode_into(&mut self.key);
        let Table { series, interrupted, inherited, update_number, .. } = &mut *self.table;
        let (mut was_reset, mut last_update, mut previous) = (false, 0, None);
        if let Some(entry) = series.get_mut(&self.key[..]) {
            if entry.update_number == *update_number {
                return self.refusals.push(duplicate_refusal(describe().0));
            }
            if entry.try_continue(kind, (value, reported), &mut self.values) {
                entry.update_number = *update_number;
                return;
            }
            last_update = entry.update_number;
            previous = Some((self.values.get(entry.store_index), entry.reported));
            // A gauge that turns out to be the sum of a summary has only changed its type.
            was_reset = entry.kind == kind
                && entry.total.is_some() == value.total(kind).is_some()
                && !entry.total.is_some_and(f64::is_nan)
                && entry.handle.as_ref().is_some_and(|handle| !handle.is_evicted());
            // The registry evicts a series when the application registers the same name. Its
            // replacement resumes it, so that the earlier value is not counted again.
            if entry.is_evicted() {
                let last = entry.to_interrupted(&self.values);
                interrupted.extend(last.map(|last| (self.key[..].into(), last)));
            }
        }

        let last = interrupted.remove(&self.key[..]).or_else(|| inherited.remove(&self.key[..]));
        let last_update = last.as_ref().map_or(last_update, |last| last.update_number);
        let previous =
            previous.or_else(|| last.as_ref().map(|last| (last.value.clone(), last.reported)));
        let after_change = previous.and_then(|previous| {
            self.start_with_other_buckets((value, reported), previous, last.as_ref())
        });
        let earlier = (last.as_ref().filter(|_| after_change.is_none()))
            .and_then(|last| last.value.histogram().cloned());
        let mut total = value.total(kind);
        if total.is_some_and(f64::is_nan) {
            total = last.as_ref().and_then(|last| last.total).or(total);
        }
        let resumed =
            (after_change.map(|start| (start, None))).or_else(|| value.start_after(kind, last?));
        let update_number = self.table.update_number;
        // Use a new index, because a snapshot may still read the last value of the replaced series.
        let store_index = self.store(value);
        let entry = Entry { kind, reported, store_index, handle: None, update_number, total };
        self.removed.extend(self.table.series.insert(self.key[..].into(), entry));

        let (start, resumed_id) = resumed.unwrap_or_else(|| {
            let is_cumulative = total.is_some() || is_histogram(kind);
            let was_zero = was_reset || value.is_zero(kind);
            let start = match (is_counted_from_zero, was_zero) {
                _ if !is_cumulative => Start::unknown(),
                (true, _) if was_zero || !self.table.has_earlier_totals => Start::ZERO,
                (_, true) => Start::RESET,
                (_, false) => Start::unknown(),
            };
            (start, None)
        });
        let counted = self.counted_in_other_form(key, value, last_update, earlier.as_deref());
        let start = if counted.is_some() { start.counted_until(counted) } else { start };
        let store = self.table.published.clone();
        let mut external = ExternalSeries::new(store, store_index, value.role(), start.clone());
        external.resumed_id = resumed_id;
        let (definition, labels) = describe();
        let histogram = is_histogram(kind).then(|| (key.name.to_owned(), definition.bounds()));
        let pending = PendingSeries {
            key: self.key[..].into(),
            histogram,
            reported,
            start,
            resumed_id,
            last_update,
        };
        self.added.push((pending, NewSeries { definition, labels, external }));
    }

    /// Stores `value` at an unused index.
    #[inline]
    fn store(&mut self, value: ExternalValue<'_>) -> StoreIndex {
        fn store<T>(free_indices: &mut Vec<usize>, values: &mut Vec<T>, value: T) -> usize {
            let Some(index) = free_indices.pop() else {
                values.push(value);
                return values.len() - 1;
            };
            values[index] = value;
            index
        }
        let Table { free_scalars, free_histograms, .. } = &mut *self.table;
        match value {
            ExternalValue::Histogram(histogram) => {
                let histogram = VersionedHistogram::new(histogram.clone());
                StoreIndex::Histogram(store(
                    free_histograms,
                    &mut self.values.histograms,
                    histogram,
                ))
            }
            ExternalValue::Number(number)
            | ExternalValue::ScrapeTime(number)
            | ExternalValue::SummarySum { sum: number, .. } => {
                StoreIndex::Scalar(store(free_scalars, &mut self.values.scalars, number))
            }
        }
    }

    /// Publishes the values, and returns the refused series.
    #[inline]
    pub(super) fn finish(self) -> Vec<Refusal> {
        let Update { table, values, added, mut removed, mut refusals, .. } = self;
        let update_number = table.update_number;
        let unset = table.series.extract_if(|_, entry| entry.update_number != update_number);
        let (unset_keys, unset): (Vec<_>, Vec<_>) = unset.unzip();
        // The unset entries come first, in the order of their keys.
        removed.splice(..0, unset);
        let has_changed = !(removed.is_empty() && added.is_empty());
        let registry = if has_changed { table.registry.upgrade() } else { None };
        let Some(registry) = registry else {
            // The set of series is unchanged, or the registry was dropped. Only replace the values.
            table.published.set(values);
            for entry in &removed {
                table.free(entry.store_index);
            }
            return refusals;
        };

        // If no snapshot has read the last value of a collected series, freeze that value and keep
        // the series for one more snapshot. Any other removed series is discarded at once.
        let needs_final_snapshot = |handle: &&ExternalHandle| {
            table.origin == Origin::Collected
                && !handle.is_evicted()
                && handle.value().freeze_if_unread()
        };
        let removed_handles = removed.iter().filter_map(|entry| entry.handle.as_ref());
        let (ended, discarded): (Vec<_>, Vec<_>) = removed_handles.partition(needs_final_snapshot);
        if !ended.is_empty() {
            registry.end_external(&ended);
        }

        let (pending, added): (Vec<_>, Vec<_>) = added.into_iter().unzip();
        let results = registry.replace_external(&discarded, added, || table.published.set(values));
        // Only now is it certain which values of the unset series have been in a snapshot.
        let values = table.published.values();
        for (key, entry) in unset_keys.into_iter().zip(&removed) {
            table.interrupted.extend(entry.to_interrupted(&values).map(|last| (key, last)));
        }
        for (series, result) in pending.into_iter().zip(results) {
            match result {
                Ok(handle) => {
                    table.series.entry(series.key).and_modify(|entry| entry.handle = Some(handle));
                }
                Err(refusal) => {
                    removed.extend(table.series.remove(&series.key));
                    table.adapt_histogram(&registry, series, &refusal);
                    refusals.push(refusal);
                }
            }
        }
        for entry in &removed {
            table.free(entry.store_index);
        }
        refusals
    }
}

#[inline]
fn invalid_total_refusal(definition: Definition, total: f64) -> Refusal {
    let name = definition.name;
    let reason = format!("{name:?} is {total}, but a counter must be finite and not negative");
    Refusal {
        name,
        cause: Cause::Invalid,
        error: Error::InvalidSetting { setting: "total", reason },
    }
}

#[inline]
fn duplicate_refusal(definition: Definition) -> Refusal {
    let existing = "a series with the same labels in the same input".to_owned();
    let error = Error::Conflict { existing, refused: definition.to_string() };
    Refusal { name: definition.name, cause: Cause::Duplicate, error }
}
