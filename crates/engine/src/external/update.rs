//! A single update of a [`Table`] of external series. Each value either continues an existing
//! series or starts a new one.
//!
//! The update edits a copy of the table's values. Snapshots see the copy once the update finishes.

use super::LabelPairs;
use super::reshape::{from_buckets, reshape};
use super::table::{Entry, InterruptedSeries, Origin, Table};
use crate::registry::external::{Cause, ExternalHandle, NewSeries, Refusal};
use crate::{Definition, Error, HistogramSnapshot, Kind, Registry, Unit};
use std::sync::Arc;
use tachometer_model::definition::{DefinitionExt as _, canonical_bound, is_counter, is_histogram};
use tachometer_model::external::{
    Baseline, ExternalSeries, Role, StoreIndex, Values, VersionedHistogram,
};
use tachometer_model::layout::Start;
use tachometer_model::snapshot::histogram::has_grown;

/// Identifies a series within its table, from one update to the next.
#[derive(Clone, Copy, Debug)]
pub struct SeriesKey<'a> {
    /// The name of its metric.
    pub name: &'a str,
    /// The suffix of a component series of a histogram or summary, such as `_sum`.
    pub suffix: &'static str,
    /// Its labels, always in the same order.
    pub labels: &'a [(String, String)],
    /// The upper bound of a bucket, or the quantile (from 0 to 1) of a summary's series.
    pub bound: Option<f64>,
}

impl<'a> SeriesKey<'a> {
    /// Returns the key of a series that is not part of a histogram or summary.
    pub const fn new(name: &'a str, labels: &'a [(String, String)]) -> Self {
        SeriesKey { name, suffix: "", labels, bound: None }
    }

    /// Replaces the contents of `bytes` with an encoding of this key, for use as a map key.
    pub(super) fn encode_into(&self, bytes: &mut Vec<u8>) {
        // Neither separator occurs in UTF-8.
        const TEXT_SEPARATOR: u8 = 0xff;
        const BOUND_SEPARATOR: u8 = 0xfe;
        bytes.clear();
        bytes.extend(self.name.as_bytes());
        bytes.extend(self.suffix.as_bytes());
        for text in self.labels.iter().flat_map(|(name, value)| [name, value]) {
            bytes.push(TEXT_SEPARATOR);
            bytes.extend(text.as_bytes());
        }
        if let Some(bound) = self.bound {
            bytes.push(BOUND_SEPARATOR);
            bytes.extend(bound.to_bits().to_le_bytes());
        }
    }
}

/// The value of an external series. Numbers are in the exported unit.
#[derive(Clone, Copy, Debug)]
pub enum ExternalValue<'a> {
    /// The value of a counter, a gauge or a quantile.
    Number(f64),
    /// The `_sum` of a summary, or of a histogram with separate series. The sum can decrease, so
    /// only the count indicates a reset.
    SummarySum {
        /// The sum of all values.
        sum: f64,
        /// The number of values.
        count: f64,
    },
    /// The value of [`SCRAPE_TIME`](super::SCRAPE_TIME).
    ScrapeTime(f64),
    /// The contents of a histogram.
    Histogram(&'a Arc<HistogramSnapshot>),
}

impl ExternalValue<'_> {
    /// For a cumulative scalar, returns the number that decreases only when the series is reset.
    pub(super) fn total(self, kind: Kind) -> Option<f64> {
        match self {
            ExternalValue::Number(value) if is_counter(kind) => Some(value),
            ExternalValue::SummarySum { count, .. } => Some(count),
            _ => None,
        }
    }

    fn number(self) -> Option<f64> {
        match self {
            ExternalValue::Number(value) | ExternalValue::ScrapeTime(value) => Some(value),
            ExternalValue::SummarySum { sum, .. } => Some(sum),
            ExternalValue::Histogram(_) => None,
        }
    }

    fn role(self) -> Role {
        match self {
            ExternalValue::SummarySum { .. } => Role::SummarySum,
            ExternalValue::ScrapeTime(_) => Role::ScrapeTime,
            _ => Role::Plain,
        }
    }

    fn is_zero(self, kind: Kind) -> bool {
        match self {
            ExternalValue::Histogram(histogram) => histogram.count() == 0,
            _ => self.total(kind) == Some(0.0),
        }
    }

    /// Returns the start of a series that returns with this value, or `None` if the interrupted
    /// series `last` says nothing about it.
    fn start_after(self, kind: Kind, last: InterruptedSeries) -> Option<(Start, Option<u64>)> {
        let has_grown = match (self, &last.value) {
            _ if kind != last.kind => return None,
            (ExternalValue::Histogram(current), Baseline::Histogram(previous)) => {
                has_grown(current, previous)
            }
            _ if self.total(kind).is_none() => return None,
            _ => continues(self.total(kind), last.total),
        };
        match last.start.baseline() {
            _ if !has_grown => Some((Start::RESET, None)),
            Some(Baseline::Float(baseline)) if !baseline.is_finite() => {
                Some((Start::unknown(), None))
            }
            _ => Some((last.start, last.first_id)),
        }
    }
}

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
    /// The [metric name](SeriesKey::name), if the series is a histogram.
    histogram_name: Option<String>,
    start: Start,
    /// See [`ExternalSeries::resumed_id`].
    resumed_id: Option<u64>,
}

impl<'a> Update<'a> {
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
        if let ExternalValue::Histogram(histogram) = value
            && let Some((target, histogram)) = self.reshape_if_needed(key, histogram)
        {
            let describe = || ((*target).clone(), describe().1);
            let value = ExternalValue::Histogram(&histogram);
            return self.set_series(key, target.kind, value, &describe, is_counted_from_zero);
        }
        self.set_series(key, kind, value, &describe, is_counted_from_zero);
    }

    /// Returns the definition of the metric `name`, if the registry has that metric.
    pub fn definition_of(&self, name: &str) -> Option<Arc<Definition>> {
        self.table.registry.upgrade()?.definition_of(name)
    }

    /// Returns the histogram with which the series `NAME_bucket` would conflict, if there is one.
    /// Such buckets can only be [joined](Update::join_histogram) to that histogram.
    pub fn histogram_to_join(&self, name: &str) -> Option<Arc<Definition>> {
        self.table.registry.upgrade()?.histogram_to_join(name)
    }

    /// Sets a series of the histogram `target` from pairs of an upper bound and a cumulative count.
    /// `labels` is only called for a new series.
    pub fn join_histogram(
        &mut self,
        key: SeriesKey<'_>,
        target: &Definition,
        (buckets, count, sum): (&[(f64, f64)], f64, f64),
        labels: impl Fn() -> LabelPairs,
    ) {
        let received = from_buckets(buckets, count, sum, target);
        // The conversion cannot fail, because `received` has the unit of `target`.
        let Some(histogram) = reshape(&received, target, self.last_histogram(key)) else { return };
        let is_counted_from_zero = self.table.origin == Origin::Collected;
        let histogram = Arc::new(histogram);
        let (value, describe) =
            (ExternalValue::Histogram(&histogram), || (target.clone(), labels()));
        self.set_series(key, target.kind, value, &describe, is_counted_from_zero);
    }

    /// Returns the previous value of the histogram series `key`.
    fn last_histogram(&mut self, key: SeriesKey<'_>) -> Option<&HistogramSnapshot> {
        key.encode_into(&mut self.key);
        match self.table.series.get(&self.key[..])?.store_index {
            StoreIndex::Histogram(index) => Some(&self.values.histograms[index].histogram),
            StoreIndex::Scalar(_) => None,
        }
    }

    /// Converts `histogram` if it belongs to a metric with a different bucket layout. Returns that
    /// metric's definition and the converted histogram.
    fn reshape_if_needed(
        &mut self,
        key: SeriesKey<'_>,
        histogram: &HistogramSnapshot,
    ) -> Option<(Arc<Definition>, Arc<HistogramSnapshot>)> {
        let (target, last_set) = self.table.reshaped_histograms.get_mut(key.name)?;
        *last_set = self.table.update_number;
        let target = target.clone();
        let histogram = reshape(histogram, &target, self.last_histogram(key))?;
        Some((target, Arc::new(histogram)))
    }

    /// Whether the histogram `name` is published as `_bucket`, `_sum` and `_count` series.
    pub(super) fn is_split(&self, name: &str) -> bool {
        self.table.split_histograms.contains_key(name)
    }

    /// Sets a histogram as `_bucket`, `_sum` and `_count` series. The metric stays split for as
    /// long as it has series.
    pub(super) fn set_split_histogram(
        &mut self,
        histogram_key: SeriesKey<'_>,
        buckets: impl Iterator<Item = (f64, u64)>,
        sum: f64,
        count: u64,
        describe: Describe<'_>,
    ) {
        self.table.split_histograms.insert(histogram_key.name.to_owned(), self.table.update_number);
        let mut set = |suffix, bound: Option<f64>, kind, value| {
            let describe = || {
                let (Definition { name, help, .. }, mut labels) = describe();
                labels.extend(bound.map(|bound| ("le".to_owned(), canonical_bound(bound))));
                (Definition::new(&(name + suffix), &help, kind, Unit::None), labels)
            };
            // These values may already have been exported as a single histogram, so they do not
            // count as an increase.
            let is_counted_from_zero = false;
            let key = SeriesKey { suffix, bound, ..histogram_key };
            self.set_series(key, kind, value, &describe, is_counted_from_zero);
        };
        let number = |count: u64| ExternalValue::Number(count as f64);
        for (bound, cumulative_count) in buckets.chain([(f64::INFINITY, count)]) {
            set("_bucket", Some(bound), Kind::FloatCounter, number(cumulative_count));
        }
        set("_sum", None, Kind::Gauge, ExternalValue::SummarySum { sum, count: count as f64 });
        set("_count", None, Kind::FloatCounter, number(count));
    }

    /// Continues the series `key` with `value`, or replaces it with a new series.
    /// `is_counted_from_zero` is whether its values were counted in this process, and have not been
    /// exported in another form.
    fn set_series(
        &mut self,
        key: SeriesKey<'_>,
        kind: Kind,
        value: ExternalValue<'_>,
        describe: Describe<'_>,
        is_counted_from_zero: bool,
    ) {
        key.encode_into(&mut self.key);
        let Table { series, interrupted, update_number, .. } = &mut *self.table;
        let mut was_reset = false;
        if let Some(entry) = series.get_mut(&self.key[..]) {
            if entry.update_number == *update_number {
                return self.refusals.push(duplicate_refusal(describe().0));
            }
            if entry.try_continue(kind, value, &mut self.values) {
                entry.update_number = *update_number;
                return;
            }
            was_reset = entry.kind == kind
                && !entry.total.is_some_and(f64::is_nan)
                && entry.handle.as_ref().is_some_and(|handle| !handle.is_evicted());
            // The registry evicts a series when the application registers the same name. Its
            // replacement resumes it, so that the earlier value is not counted again.
            if entry.handle.as_ref().is_some_and(ExternalHandle::is_evicted) {
                let last = entry.to_interrupted(&self.values);
                interrupted.extend(last.map(|last| (self.key[..].into(), last)));
            }
        }

        let last = interrupted.remove(&self.key[..]);
        let mut total = value.total(kind);
        if total.is_some_and(f64::is_nan) {
            total = last.as_ref().and_then(|last| last.total).or(total);
        }
        let resumed = last.and_then(|last| value.start_after(kind, last));
        let update_number = *update_number;
        // Use a new index, because a snapshot may still read the last value of the replaced series.
        let store_index = self.store(value);
        let entry = Entry { kind, store_index, handle: None, update_number, total };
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
        let store = self.table.published.clone();
        let mut external = ExternalSeries::new(store, store_index, value.role(), start.clone());
        external.resumed_id = resumed_id;
        let (definition, labels) = describe();
        let histogram_name = is_histogram(kind).then(|| key.name.to_owned());
        let pending = PendingSeries { key: self.key[..].into(), histogram_name, start, resumed_id };
        self.added.push((pending, NewSeries { definition, labels, external }));
    }

    /// Stores `value` at an unused index.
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

impl Table {
    /// If the refused `series` is a histogram, prepares the next update to publish it in a form
    /// that the registry accepts.
    fn adapt_histogram(&mut self, registry: &Registry, series: PendingSeries, refusal: &Refusal) {
        let PendingSeries { key, histogram_name: Some(name), start, resumed_id } = series else {
            return;
        };
        if refusal.cause == Cause::Bounds {
            self.split_histograms.insert(name, self.update_number);
        } else if refusal.cause == Cause::BucketLayout
            && let Some(target) = registry.definition_of(&refusal.name)
        {
            let convert = |baseline: &Baseline| {
                Some(Baseline::Histogram(Arc::new(reshape(baseline.histogram()?, &target, None)?)))
            };
            if let Some(start) = start.converted(convert)
                && let Some(value) = start.resumed_from().cloned()
            {
                let interrupted = InterruptedSeries {
                    kind: target.kind,
                    total: None,
                    value,
                    start,
                    first_id: resumed_id,
                    missed_updates: 0,
                };
                self.interrupted.insert(key, interrupted);
            }
            self.reshaped_histograms.insert(name, (target, self.update_number));
        }
    }
}

impl Entry {
    /// Stores the next value of the series. Returns `false` and changes nothing if a new series
    /// must replace it.
    fn try_continue(&mut self, kind: Kind, value: ExternalValue<'_>, values: &mut Values) -> bool {
        let is_live = |handle: &&ExternalHandle| kind == self.kind && !handle.is_evicted();
        let Some(handle) = self.handle.as_ref().filter(is_live) else { return false };
        match (self.store_index, value, value.number()) {
            (StoreIndex::Histogram(index), ExternalValue::Histogram(current), _) => {
                let previous = &values.histograms[index].histogram;
                if !has_grown(current, previous) {
                    return false;
                }
                if current != previous {
                    values.histograms[index] = VersionedHistogram::new(current.clone());
                }
            }
            (StoreIndex::Scalar(index), _, Some(number)) => {
                let total = value.total(kind);
                // A series that has only been NaN has had no first reading yet.
                let is_first_number = self.total.is_some_and(f64::is_nan)
                    && total.is_some_and(|total| !total.is_nan())
                    && !handle.value().start.is_zero();
                if is_first_number || !continues(total, self.total) {
                    return false;
                }
                // Use `max` to keep the previous total if the new one is NaN. A stored NaN would
                // hide a later reset, because no total compares as less than NaN.
                self.total = total.zip(self.total).map(|(current, previous)| current.max(previous));
                // Do not store NaN in an integer counter. It would be exported as zero, which looks
                // like a reset.
                if !(number.is_nan() && handle.definition().kind == Kind::Counter) {
                    values.scalars[index] = number;
                }
            }
            _ => return false,
        }
        true
    }
}

/// Whether a scalar with the [total](ExternalValue::total) `current` continues a series whose total
/// was `previous`.
fn continues(current: Option<f64>, previous: Option<f64>) -> bool {
    let has_decreased = current < previous;
    current.is_some() == previous.is_some() && !has_decreased
}

fn duplicate_refusal(definition: Definition) -> Refusal {
    let existing = "a series with the same labels in the same input".to_owned();
    let error = Error::Conflict { existing, refused: definition.to_string() };
    Refusal { name: definition.name, cause: Cause::Duplicate, error }
}
