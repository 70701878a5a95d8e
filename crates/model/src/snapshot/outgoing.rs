//! Prepares snapshots for a reader, by adding constant labels and the final values of removed
//! series.
//!
//! The constant labels let the reader distinguish the series of several processes. The final values
//! are needed because a reader that skips snapshots would otherwise miss a series' last updates. A
//! series that was removed since the reader's last snapshot is handled according to its type:
//!
//! - A counter or histogram appears once more, with its final value. If a new series has taken its
//!   labels, the new series is deferred by one snapshot.
//! - A gauge also appears once more, unless the reader already has its final value or a new gauge
//!   has taken its labels.
//! - A summary appears with all of its parts, so that encoders can still export it as a summary.

use super::columns::HistogramRow;
use super::cursor::{Cursor, Matching};
use super::{Columns, Snapshot, SnapshotExt as _};
use crate::definition::{DefinitionExt as _, is_cumulative, is_histogram, is_summary, widened};
use crate::histogram::HistogramExt as _;
use crate::layout::{ConstantLabels, FamilyLayout, Labels, Layout, SeriesLayout, ValueSource};
use crate::{Definition, Kind, Precision, Unit};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The final values of removed series, by name and labels. If several counters or histograms had
/// the same labels one after another, their values are summed. For gauges, the last value is kept.
#[derive(Clone, Debug, Default)]
pub struct RemovedSeries {
    /// The series that accumulate: counters, histograms and the sums of summaries.
    accumulating: BTreeMap<(String, Labels), FinalValue>,
    gauges: BTreeMap<(String, Labels), FinalValue>,
    /// The number of series that were omitted, for example because the limit was reached.
    pub omitted_count: u64,
}

#[derive(Clone, Debug)]
struct FinalValue {
    definition: Arc<Definition>,
    bounds: Box<[u64]>,
    /// The first series that had these labels.
    series: SeriesLayout,
    value: StoredValue,
    /// Whether the series is a counter, a histogram or the sum of a summary.
    accumulates: bool,
}

#[derive(Clone, Debug)]
enum StoredValue {
    Scalar(u64),
    Histogram(HistogramRow),
}

impl StoredValue {
    fn read(columns: &Columns, kind: Kind, index: usize) -> StoredValue {
        if is_histogram(kind) {
            StoredValue::Histogram(columns.histogram_row(index))
        } else {
            StoredValue::Scalar(columns.scalars[index])
        }
    }

    /// Adds `other`, the value of a later `series` with the same labels. Its
    /// [baseline](crate::layout::Start::baseline) is not added.
    #[inline]
    fn add(&mut self, other: &StoredValue, definition: &Definition, series: &SeriesLayout) {
        let baseline = series.start().baseline();
        match (self, other) {
            (StoredValue::Scalar(count), StoredValue::Scalar(addend)) => {
                let baseline = baseline.and_then(|baseline| baseline.bits(definition)).unwrap_or(0);
                let float = f64::from_bits;
                *count = match definition.kind {
                    Kind::Counter => count.wrapping_add(addend.saturating_sub(baseline)),
                    _ => (float(*count) + (float(*addend) - float(baseline))).to_bits(),
                };
            }
            (StoredValue::Histogram(row), StoredValue::Histogram(addend)) => {
                let increase = baseline
                    .and_then(|baseline| addend.histogram.since(baseline.histogram()?).ok());
                // Cannot fail: callers check that both definitions have the same `merge_key`.
                let _ = Arc::make_mut(&mut row.histogram)
                    .merge(increase.as_ref().unwrap_or(&addend.histogram));
                row.exemplars.clone_from(&addend.exemplars);
            }
            _ => {}
        }
    }
}

impl FinalValue {
    /// Converts a histogram to the unit and kind of `definition`, or returns `None` if no conversion
    /// applies. The metric may have changed them after this series was removed.
    fn rescaled(&self, definition: &Arc<Definition>, bounds: &[u64]) -> Option<FinalValue> {
        let StoredValue::Histogram(row) = &self.value else { return None };
        let histogram = Arc::new(row.histogram.converted_for(definition)?);
        let mut converted = Definition { unit: definition.unit, ..(*self.definition).clone() };
        if definition.kind == Kind::FloatHistogram {
            converted = widened(&converted);
        }
        if converted != **definition {
            return None;
        }
        let value = StoredValue::Histogram(HistogramRow {
            histogram,
            version: row.version,
            extremes: Default::default(),
            exemplars: None,
        });
        let (definition, series) = (definition.clone(), self.series.clone());
        Some(FinalValue { definition, bounds: bounds.into(), series, value, accumulates: true })
    }
}

// These are `#[inline]` so that they are compiled only for push targets.
impl RemovedSeries {
    /// Adds the series that are in `before` but not in `now`. Keeps at most `limit` counters and
    /// histograms, and at most `limit` gauges. Info metrics are skipped, and so are gauges from
    /// other libraries or processes, unless they are part of a summary.
    #[inline]
    pub fn add(&mut self, before: &Snapshot, now: &Snapshot, limit: usize) {
        self.add_except(before, now, limit, |_, _, _| false);
    }

    /// Like [`RemovedSeries::add`], without the series of `before` for which `is_excluded` returns
    /// `true`.
    pub fn add_except(
        &mut self,
        before: &Snapshot,
        now: &Snapshot,
        limit: usize,
        is_excluded: impl Fn(&Layout, &FamilyLayout, &SeriesLayout) -> bool,
    ) {
        let earlier_columns = &before.columns;
        let later_layout = &now.columns.layout;
        let mut matching = Matching::default();
        let mut removed = RemovedSeries::default();
        matching.update(&earlier_columns.layout, later_layout);
        for ended in matching.ended().iter().filter(|ended| !ended.is_renamed) {
            let family = &earlier_columns.layout.families[ended.position.family];
            let FamilyLayout { definition, bounds, series } = family;
            let series = &series[ended.position.series];
            if is_excluded(&earlier_columns.layout, family, series) {
                continue;
            }
            let series = series.clone();
            let accumulates = is_cumulative(definition.kind) || series.is_summary_sum();
            let has_final_value =
                !matches!(series.source, ValueSource::One | ValueSource::External(_));
            if accumulates || has_final_value || is_summary(definition) {
                let value = StoredValue::read(earlier_columns, definition.kind, series.value_index);
                let (definition, bounds) = (definition.clone(), bounds.clone());
                let key = (definition.name.clone(), series.labels.clone());
                let all = if accumulates { &mut removed.accumulating } else { &mut removed.gauges };
                all.insert(key, FinalValue { definition, bounds, series, value, accumulates });
            }
        }
        self.join(removed, limit);
    }

    /// Returns the lowest `limit` at which all of these series are kept.
    pub fn required_limit(&self) -> usize {
        self.accumulating.len().max(self.gauges.len())
    }

    /// Removes the gauges whose final value the reader already has, according to the cursor `sent`.
    #[inline]
    pub fn omit_sent(&mut self, sent: &Cursor) {
        self.gauges.retain(|(name, labels), gauge| match gauge.value {
            StoredValue::Scalar(bits) if !is_summary(&gauge.definition) => {
                sent.committed_scalar(name, labels) != Some(bits)
            }
            _ => true,
        });
    }

    /// Returns the counters, histograms and summaries, without exemplars. Unlike the value of a gauge,
    /// their totals still hold at a later time.
    #[inline]
    pub fn totals(&self) -> RemovedSeries {
        let mut accumulating = self.accumulating.clone();
        for removed in accumulating.values_mut() {
            if let StoredValue::Histogram(row) = &mut removed.value {
                row.exemplars = None;
            }
        }
        let quantiles = self.gauges.iter().filter(|(_, gauge)| is_summary(&gauge.definition));
        let gauges = quantiles.map(|(key, gauge)| (key.clone(), gauge.clone())).collect();
        RemovedSeries { accumulating, gauges, omitted_count: 0 }
    }

    /// Removes the series whose labels a later series has taken, which is in `now` or in `later`.
    #[inline]
    pub fn omit_replaced(&mut self, now: &Snapshot, later: &RemovedSeries) {
        let families = &now.columns.layout.families;
        let is_live = |(name, labels): &(String, Labels)| {
            families.binary_search_by(|family| family.definition.name.cmp(name)).is_ok_and(
                |index| {
                    families[index]
                        .series
                        .binary_search_by(|member| member.labels.cmp(labels))
                        .is_ok()
                },
            )
        };
        for all in [&mut self.accumulating, &mut self.gauges] {
            all.retain(|key, _| {
                !(is_live(key)
                    || later.accumulating.contains_key(key)
                    || later.gauges.contains_key(key))
            });
        }
    }

    fn is_empty(&self) -> bool {
        self.accumulating.is_empty() && self.gauges.is_empty()
    }

    /// Adds the series in `later`, which were removed after those in `self`. `limit` has the same
    /// meaning as in [`RemovedSeries::add`].
    #[inline]
    pub fn join(&mut self, later: RemovedSeries, limit: usize) {
        self.omitted_count += later.omitted_count;
        for (key, newer) in later.gauges {
            if self.gauges.len() < limit || self.gauges.contains_key(&key) {
                self.gauges.insert(key, newer);
            } else {
                self.omitted_count += 1;
            }
        }
        for (key, newer) in later.accumulating {
            let is_full = self.accumulating.len() >= limit;
            if let Some(older) = self.accumulating.get_mut(&key)
                && let Some(rescaled) = older.rescaled(&newer.definition, &newer.bounds)
            {
                *older = rescaled;
            }
            match self.accumulating.get_mut(&key) {
                Some(older) if merge_key(&older.definition) != merge_key(&newer.definition) => {
                    self.omitted_count += 1;
                    *older = newer;
                }
                Some(older) => older.value.add(&newer.value, &newer.definition, &newer.series),
                None if is_full => self.omitted_count += 1,
                None => drop(self.accumulating.insert(key, newer)),
            }
        }
    }
}

/// Prepares snapshots for one reader. Use one instance per reader, because it caches the last
/// layout.
///
/// Some internal counters have one series for each reason, status or path. Those series are omitted
/// while they are zero, because they would dominate a small program's output.
#[derive(Debug, Default)]
pub struct SnapshotPreparer {
    constant: Labels,
    /// The ID of the layout that `cached_layout` was derived from, or 0 if `cached_layout` includes
    /// removed series and so cannot be reused.
    cached_source_id: u64,
    /// The number of series of internal counters that were zero when `cached_layout` was built.
    cached_zero_series_count: usize,
    cached_layout: Arc<Layout>,
}

/// A [`FamilyLayout`] that is being edited.
struct FamilyDraft {
    definition: Arc<Definition>,
    bounds: Box<[u64]>,
    series: Vec<SeriesLayout>,
    /// Removed series whose labels no live series has taken.
    ended: Vec<SeriesLayout>,
}

impl FamilyDraft {
    fn new(definition: &Arc<Definition>, bounds: &[u64], series: Vec<SeriesLayout>) -> Self {
        let definition = definition.clone();
        FamilyDraft { definition, bounds: bounds.into(), series, ended: Vec::new() }
    }

    /// Adds the `constant` labels to all series, and sorts the series by the resulting labels.
    fn finish(self, constant: &Labels) -> FamilyLayout {
        let FamilyDraft { definition, bounds, mut series, ended } = self;
        series.extend(ended);
        let labels = ConstantLabels::new(constant).add(series.iter().map(|member| &member.labels));
        for (member, labels) in series.iter_mut().zip(labels) {
            member.labels = labels;
        }
        series.sort_by(|a, b| a.labels.cmp(&b.labels));
        FamilyLayout { definition, bounds, series: series.into() }
    }
}

/// Returns the properties that two definitions must share for their values to be added. The last
/// element holds the bounds of a float histogram, and is empty for other kinds.
fn merge_key(definition: &Definition) -> (Kind, Unit, Precision, &'static [f64]) {
    let explicit = if definition.kind == Kind::FloatHistogram { definition.bounds() } else { &[] };
    (definition.kind, definition.unit, definition.precision, explicit)
}

/// Whether this is one of tachometer's internal counters.
fn is_internal_counter(definition: &Definition) -> bool {
    definition.kind == Kind::Counter && definition.name.starts_with("tachometer_")
}

/// Removes the zero-valued series of an internal counter that is split by reason, status or path.
/// Such series are registered together, so they are recognized by their shared registration ID. A
/// series that was registered alone is kept.
fn remove_zero_series(family: &mut FamilyDraft, scalars: &[u64]) {
    let mut registration_sizes: BTreeMap<u64, usize> = BTreeMap::new();
    for member in &family.series {
        *registration_sizes.entry(member.registration_id).or_default() += 1;
    }
    family.series.retain(|member| {
        scalars[member.value_index] > 0 || registration_sizes[&member.registration_id] == 1
    });
}

impl SnapshotPreparer {
    /// Creates an instance that adds the `constant` labels to each series. A series' own label
    /// takes precedence over a constant label with the same name.
    pub fn new(constant: Labels) -> SnapshotPreparer {
        SnapshotPreparer { constant, ..SnapshotPreparer::default() }
    }

    /// Returns `now` with the final values in `removed_series` added, and whether any live series
    /// was deferred to the next snapshot. If `is_final` is set, nothing is deferred. Instead, the
    /// value of a live series is added to that of the removed series with the same labels.
    pub fn prepare(
        &mut self,
        now: &Arc<Snapshot>,
        removed_series: &RemovedSeries,
        is_final: bool,
    ) -> (Arc<Snapshot>, bool) {
        let source = &now.columns;
        let families = source.layout.families.iter();
        let internal = families.filter(|family| is_internal_counter(&family.definition));
        let internal = internal.flat_map(|family| &family.series);
        let zero_series_count =
            internal.filter(|series| source.scalars[series.value_index] == 0).count();
        if removed_series.is_empty() && self.constant.is_empty() && zero_series_count == 0 {
            return (now.clone(), false);
        }

        let mut columns = Columns { layout: self.cached_layout.clone(), ..source.copy_values() };
        let is_cached = self.cached_source_id == source.layout.id
            && self.cached_zero_series_count == zero_series_count;
        if is_cached && removed_series.is_empty() {
            return (Arc::new(now.with_columns(columns)), false);
        }

        // Without constant labels and removed series, only the internal counters change. The other
        // families share their series with the source.
        let is_mostly_shared = removed_series.is_empty() && self.constant.is_empty();
        let mut families = Vec::new();
        let mut drafts = Vec::new();
        for family in &source.layout.families {
            let FamilyLayout { definition, bounds, series } = family;
            if is_mostly_shared && !is_internal_counter(definition) {
                families.push(family.clone());
                continue;
            }
            let mut draft = FamilyDraft::new(definition, bounds, series.iter().cloned().collect());
            if is_internal_counter(definition) {
                remove_zero_series(&mut draft, &source.scalars);
            }
            if draft.series.is_empty() {
                continue;
            }
            if is_mostly_shared {
                families.push(draft.finish(&self.constant));
            } else {
                drafts.push(draft);
            }
        }
        let mut has_deferred = false;
        for removed in removed_series.accumulating.values().chain(removed_series.gauges.values()) {
            has_deferred |= removed.insert_into(&mut drafts, &mut columns, is_final);
        }

        families.extend(drafts.into_iter().map(|draft| draft.finish(&self.constant)));
        let scalars = columns.scalars.len();
        let histograms = columns.histograms.len();
        columns.layout = Arc::new(Layout { families, scalars, histograms, ..Layout::unique() });
        self.cached_source_id = if removed_series.is_empty() { source.layout.id } else { 0 };
        self.cached_zero_series_count = zero_series_count;
        self.cached_layout = columns.layout.clone();
        (Arc::new(now.with_columns(columns)), has_deferred)
    }
}

impl FinalValue {
    /// Inserts the series into a snapshot, replacing any live series with the same labels. Returns
    /// `true` if a live series was deferred.
    fn insert_into(
        &self,
        families: &mut Vec<FamilyDraft>,
        columns: &mut Columns,
        is_final: bool,
    ) -> bool {
        let name = &self.definition.name;
        let found = families.binary_search_by(|family| family.definition.name.cmp(name));
        let index = found.unwrap_or_else(|index| {
            families.insert(index, FamilyDraft::new(&self.definition, &self.bounds, Vec::new()));
            index
        });
        let FamilyDraft { definition, series, bounds, ended } = &mut families[index];
        if let Some(rescaled) = self.rescaled(definition, bounds) {
            return rescaled.insert_into(families, columns, is_final);
        }
        // Skip the series if its name now has an incompatible definition, because its value would
        // be exported with the wrong type or unit.
        if merge_key(definition) != merge_key(&self.definition) {
            return false;
        }

        let live = series.binary_search_by(|member| member.labels.cmp(&self.series.labels));
        // A removed series that accumulates displaces a live series with the same labels. A removed
        // quantile does too, because a new summary's quantiles must be deferred together with its
        // sum and count.
        let displaces = self.accumulates || is_summary(definition) && !is_final;
        if live.is_ok() && !displaces {
            return false;
        }

        let mut value = self.value.clone();
        if is_final && let Ok(live) = live {
            let live_value = StoredValue::read(columns, definition.kind, series[live].value_index);
            value.add(&live_value, definition, &series[live]);
        }
        let value_index = match value {
            StoredValue::Scalar(count) => {
                columns.scalars.push(count);
                columns.scalars.len() - 1
            }
            StoredValue::Histogram(row) => {
                columns.push(row);
                columns.histograms.len() - 1
            }
        };
        let member = SeriesLayout { value_index, ..self.series.clone() };
        match live {
            Ok(live) => series[live] = member,
            Err(_) => ended.push(member),
        }
        live.is_ok() && !is_final
    }
}
