//! Prepares snapshots for a reader that skips some of them, or that receives series from several
//! processes and so needs constant labels to tell them apart.
//!
//! A counter or histogram that was removed since the reader's last snapshot appears in the reader's
//! next snapshot with its final value, so that its last updates are not lost. If a new series has
//! taken its labels, the new series is deferred by one snapshot. A removed gauge also appears once
//! more, unless the reader already has its final value or a new gauge has taken its labels. A
//! removed summary appears with all of its parts, so that encoders can still export it as a
//! summary.

use super::columns::HistogramRow;
use super::cursor::{Cursor, Matching};
use super::gain::Gains;
use super::{Columns, Snapshot, SnapshotExt as _};
use crate::definition::{DefinitionExt as _, is_cumulative, is_summary};
use crate::layout::{
    FamilyLayout, Labels, Layout, Position, SeriesLayout, ValueSource, with_constants,
};
use crate::snapshot::histogram::HistogramExt as _;
use crate::{Definition, Kind, Precision, Unit};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The final values of removed series, by name and labels. If several counters or histograms had
/// the same labels one after another, their values are summed. For gauges, the last value is kept.
#[derive(Clone, Debug, Default)]
pub struct RemovedSeries {
    /// The series that accumulate: counters, histograms and the sums of summaries.
    series: BTreeMap<(String, Labels), FinalValue>,
    gauges: BTreeMap<(String, Labels), FinalValue>,
    /// The number of series that were omitted, for example because the limit was reached.
    pub left_out: u64,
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
    fn read(columns: &Columns, kind: Kind, at: usize) -> StoredValue {
        match kind {
            Kind::Histogram | Kind::FloatHistogram => StoredValue::Histogram(columns.histogram(at)),
            _ => StoredValue::Scalar(columns.scalars[at]),
        }
    }

    /// Adds the value of a later `series` with the same labels, minus the baseline that it
    /// inherited from an interrupted series.
    fn add(&mut self, other: &StoredValue, definition: &Definition, series: &SeriesLayout) {
        match (self, other) {
            (StoredValue::Scalar(count), StoredValue::Scalar(more)) => {
                let baseline = series.baseline_count(definition).unwrap_or(0);
                let float = f64::from_bits;
                *count = match definition.kind {
                    Kind::Counter => count.wrapping_add(more.saturating_sub(baseline)),
                    _ => (float(*count) + (float(*more) - float(baseline))).to_bits(),
                };
            }
            (StoredValue::Histogram(row), StoredValue::Histogram(more)) => {
                let increase = series
                    .baseline_histogram()
                    .and_then(|baseline| more.histogram.since(baseline).ok());
                // Cannot fail: callers check that the merge keys are equal.
                let _ = Arc::make_mut(&mut row.histogram)
                    .merge(increase.as_ref().unwrap_or(&more.histogram));
                row.exemplars.clone_from(&more.exemplars);
            }
            _ => {}
        }
    }
}

impl FinalValue {
    /// Converts a histogram to the unit of `definition`, or returns `None` if no conversion
    /// applies. A histogram's unit can change when it first records a `Duration`, which may have
    /// happened after this series was removed.
    fn rescaled(&self, definition: &Arc<Definition>, bounds: &[u64]) -> Option<FinalValue> {
        let StoredValue::Histogram(row) = &self.value else { return None };
        let is_same =
            Definition { unit: definition.unit, ..(*self.definition).clone() } == **definition;
        let histogram = Arc::new(row.histogram.to_billionths(definition.unit).filter(|_| is_same)?);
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

impl RemovedSeries {
    /// Adds the series that are in `before` but not in `now`, keeping at most `limit` counters and
    /// histograms, and as many gauges. Info metrics and external gauges have no final value, unless
    /// they are part of a summary.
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
            let Position { family, at } = ended.position;
            let family = &earlier_columns.layout.families[family];
            let FamilyLayout { definition, bounds, series } = family;
            if is_excluded(&earlier_columns.layout, family, &series[at]) {
                continue;
            }
            let series = series[at].clone();
            let accumulates = is_cumulative(definition.kind) || series.is_summary_sum();
            let has_final_value =
                !matches!(series.source, ValueSource::One | ValueSource::External(_));
            if accumulates || has_final_value || is_summary(definition) {
                let value = StoredValue::read(earlier_columns, definition.kind, series.value);
                let (definition, bounds) = (definition.clone(), bounds.clone());
                let key = (definition.name.clone(), series.labels.clone());
                let all = if accumulates { &mut removed.series } else { &mut removed.gauges };
                all.insert(key, FinalValue { definition, bounds, series, value, accumulates });
            }
        }
        self.join(removed, limit);
    }

    /// Returns the lowest `limit` at which all of these series are kept.
    pub fn required_limit(&self) -> usize {
        self.series.len().max(self.gauges.len())
    }

    /// Removes the gauges whose final value the reader already has, according to the cursor `sent`.
    pub fn omit_sent(&mut self, sent: &Cursor) {
        self.gauges.retain(|(name, labels), last| match last.value {
            StoredValue::Scalar(bits) if !is_summary(&last.definition) => {
                sent.committed_scalar(name, labels) != Some(bits)
            }
            _ => true,
        });
    }

    fn is_empty(&self) -> bool {
        self.series.is_empty() && self.gauges.is_empty()
    }

    /// Merges in the series that were removed `later`, within the `limit` of
    /// [`RemovedSeries::add`].
    pub fn join(&mut self, later: RemovedSeries, limit: usize) {
        self.left_out += later.left_out;
        for (key, last) in later.gauges {
            if self.gauges.len() < limit || self.gauges.contains_key(&key) {
                self.gauges.insert(key, last);
            } else {
                self.left_out += 1;
            }
        }
        for (key, last) in later.series {
            let is_full = self.series.len() >= limit;
            if let Some(first) = self.series.get_mut(&key)
                && let Some(rescaled) = first.rescaled(&last.definition, &last.bounds)
            {
                *first = rescaled;
            }
            match self.series.get_mut(&key) {
                Some(first) if merge_key(&first.definition) != merge_key(&last.definition) => {
                    self.left_out += 1;
                    *first = last;
                }
                Some(first) => first.value.add(&last.value, &last.definition, &last.series),
                None if is_full => self.left_out += 1,
                None => drop(self.series.insert(key, last)),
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
pub struct Outgoing {
    constant: Labels,
    /// The cache: the ID of the source layout (0 if removed series were added), the number of
    /// internal counters that were zero, and the resulting layout.
    last: (u64, usize, Arc<Layout>),
}

/// A [`FamilyLayout`] that is being edited.
struct FamilyDraft {
    definition: Arc<Definition>,
    bounds: Box<[u64]>,
    series: Vec<SeriesLayout>,
    /// Removed series whose labels no live series has taken.
    ended: Vec<SeriesLayout>,
}

/// Returns the properties that two definitions must share for their values to be added.
fn merge_key(definition: &Definition) -> (Kind, Unit, Precision, &'static [f64]) {
    let explicit = if definition.kind == Kind::FloatHistogram { definition.bounds() } else { &[] };
    (definition.kind, definition.unit, definition.precision, explicit)
}

/// Whether this is one of tachometer's internal counters.
fn is_internal_counter(definition: &Definition) -> bool {
    definition.kind == Kind::Counter && definition.name.starts_with("tachometer_")
}

/// Removes the series of an internal counter that are still zero and were registered together with
/// others. Series that are registered together have the same registration ID.
fn remove_zero_series(family: &mut FamilyDraft, scalars: &[u64]) {
    let mut registration_sizes: BTreeMap<u64, usize> = BTreeMap::new();
    for member in &family.series {
        *registration_sizes.entry(member.registration_id).or_default() += 1;
    }
    family.series.retain(|member| {
        scalars[member.value] > 0 || registration_sizes[&member.registration_id] == 1
    });
}

impl Outgoing {
    /// Creates an instance that adds the `constant` labels to each series. A series' own label
    /// takes precedence over a constant label with the same name.
    pub fn new(constant: Labels) -> Outgoing {
        Outgoing { constant, ..Outgoing::default() }
    }

    /// Returns `now` with the final values in `removed_series` added, and whether any live series
    /// was deferred to the next snapshot. If `is_final` is set, nothing is deferred. Instead, the
    /// value of a live series is added to that of the removed series with the same labels.
    pub fn of(
        &mut self,
        now: &Arc<Snapshot>,
        removed_series: &RemovedSeries,
        is_final: bool,
    ) -> (Arc<Snapshot>, bool) {
        let all = &now.columns;
        let internal = all
            .layout
            .families
            .iter()
            .filter(|family| is_internal_counter(&family.definition))
            .flat_map(|family| &family.series);
        let zero_series = internal.filter(|series| all.scalars[series.value] == 0).count();
        if removed_series.is_empty() && self.constant.is_empty() && zero_series == 0 {
            return (now.clone(), false);
        }
        let mut columns = Columns {
            layout: self.last.2.clone(),
            scalars: all.scalars.clone(),
            cut_number: all.cut_number,
            histograms: all.histograms.clone(),
            cumulative: all.cumulative.clone(),
            versions: all.versions.clone(),
            extremes: all.extremes.clone(),
            exemplars: all.exemplars.clone(),
            spare_rows: Default::default(),
            demand: all.demand.clone(),
            gains: Gains::default(),
        };
        let mut has_deferred = false;
        let (cached_source_id, cached_zero_series, _) = self.last;
        let is_cached = (cached_source_id, cached_zero_series) == (all.layout.id, zero_series);
        if !removed_series.is_empty() || !is_cached {
            let draft = |FamilyLayout { definition, bounds, series }: &FamilyLayout| FamilyDraft {
                definition: definition.clone(),
                bounds: bounds.clone(),
                series: series.iter().cloned().collect(),
                ended: Vec::new(),
            };
            let mut families: Vec<_> = all.layout.families.iter().map(draft).collect();
            let internal =
                families.iter_mut().filter(|family| is_internal_counter(&family.definition));
            for family in internal {
                remove_zero_series(family, &all.scalars);
            }
            families.retain(|family| !family.series.is_empty());
            for last in removed_series.series.values().chain(removed_series.gauges.values()) {
                has_deferred |= last.insert_into(&mut families, &mut columns, is_final);
            }
            for family in &mut families {
                family.series.append(&mut family.ended);
                let labels = family.series.iter().map(|series| &series.labels);
                let labels = with_constants(labels, &self.constant);
                for (member, labels) in family.series.iter_mut().zip(labels) {
                    member.labels = labels;
                }
                family.series.sort_by(|a, b| a.labels.cmp(&b.labels));
            }
            let finish = |FamilyDraft { definition, bounds, series, .. }| FamilyLayout {
                definition,
                bounds,
                series: series.into(),
            };
            let families = families.into_iter().map(finish).collect();
            let scalars = columns.scalars.len();
            let histograms = columns.histograms.len();
            columns.layout = Arc::new(Layout { families, scalars, histograms, ..Layout::unique() });
            let source_id = if removed_series.is_empty() { all.layout.id } else { 0 };
            self.last = (source_id, zero_series, columns.layout.clone());
        }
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
        let at = found.unwrap_or_else(|at| {
            let definition = self.definition.clone();
            let bounds = self.bounds.clone();
            families.insert(
                at,
                FamilyDraft { definition, bounds, series: Vec::new(), ended: Vec::new() },
            );
            at
        });
        let FamilyDraft { definition, series, bounds, ended } = &mut families[at];
        if let Some(rescaled) = self.rescaled(definition, bounds) {
            return rescaled.insert_into(families, columns, is_final);
        }
        // The name now has an incompatible definition, so the old values would be exported in the
        // wrong unit.
        if merge_key(definition) != merge_key(&self.definition) {
            return false;
        }
        let live = series.binary_search_by(|member| member.labels.cmp(&self.series.labels));
        // If a new summary has taken the labels, its quantiles are deferred together with its sum
        // and count.
        let displaces = self.accumulates || is_summary(definition) && !is_final;
        if live.is_ok() && !displaces {
            return false;
        }
        let mut value = self.value.clone();
        if let (Ok(live), true) = (live, is_final) {
            let more = StoredValue::read(columns, definition.kind, series[live].value);
            value.add(&more, definition, &series[live]);
        }
        let index = match value {
            StoredValue::Scalar(count) => {
                columns.scalars.push(count);
                columns.scalars.len() - 1
            }
            StoredValue::Histogram(row) => {
                columns.push(row);
                columns.histograms.len() - 1
            }
        };
        let member = SeriesLayout { value: index, ..self.series.clone() };
        match live {
            Ok(live) => series[live] = member,
            Err(_) => ended.push(member),
        }
        live.is_ok() && !is_final
    }
}
