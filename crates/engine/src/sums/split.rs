//! Replaces each sum over groups by the series of the worst groups and of the remainder.
//!
//! [`Worst`](crate::Worst) treats each value of one label as a group. The worst groups are selected and exported
//! separately, and one remainder series stands for all other groups.
//!
//! If the program records the remainder itself, all groups with series of their own are selected.
//! They need no handover time, which would delay their alerts: a [`Breakdown`] still exports the
//! zero and the final value of each series once.

use super::amount::{Amount, combine};
use super::breakdown::{Breakdown, FormerGroups, Reading};
use super::gauges::{Gauges, Over};
use super::plan::Plan;
use super::ranking::Ranking;
use super::rules::{Rule, Rules};
use crate::aggregate::handle::EngineHandle;
use crate::declaration::{Bundle, Combine, REMAINDER_VALUE};
use crate::worst::{REMAINDER_LABEL, declared_series};
use crate::{Definition, Exemplar, Snapshot};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::histogram::Extremes;
use tachometer_model::definition::{is_cumulative, is_histogram};
use tachometer_model::layout::{
    FamilyLayout, Identity, Labels, Layout, SeriesLayout, Start, ValueSource,
};
use tachometer_model::snapshot::columns::HistogramRow;
use tachometer_model::snapshot::{Columns, SnapshotExt as _};

/// The state that one reader keeps between exports: which groups are selected as the worst, and a
/// [`Breakdown`] that divides each sum between those groups and the remainder.
#[derive(Debug)]
pub(super) struct Splitter {
    engine: EngineHandle,
    /// The registry's declarations of metrics, which affect how groups are ranked. They are copied
    /// here, because the last export may run after the engine is dropped.
    bundles: Vec<Arc<Bundle>>,
    ranking: Ranking,
    /// Keyed by the name of the metric and the labels of its sum.
    breakdowns: HashMap<(String, Labels), Breakdown>,
    /// The last layout. It is reused if possible, because encoders cache their work for each
    /// layout.
    layout: Arc<Layout>,
    /// The ID of the summed layout that `layout` was built from.
    summed_layout_id: u64,
    /// The identity and column index of each series in `layout` that replaces a sum.
    replacements: Vec<(Identity, usize)>,
}

/// One metric that has sums over groups.
struct Metric<'a> {
    definition: &'a Arc<Definition>,
    rule: Rule<'a>,
    plan: &'a Plan,
    snapshot: &'a Snapshot,
    /// The metric's series in `snapshot`, or `None` if all of them have been removed.
    recorded: Option<&'a FamilyLayout>,
    /// The metric's sums over groups, which are to be split.
    sums: Vec<&'a SeriesLayout>,
}

impl<'a> Metric<'a> {
    /// Returns the recorded series that have a group and pass the filter, with that group.
    fn series_with_groups(&self) -> impl Iterator<Item = (&'a str, &'a SeriesLayout)> {
        let series = self.recorded.into_iter().flat_map(|family| &family.series);
        let series = series.filter(|entry| self.plan.includes(self.definition.kind, entry));
        series.filter_map(|entry| Some((self.rule.group(&entry.labels)?, entry)))
    }
}

impl Splitter {
    pub(super) fn new(engine: &EngineHandle) -> Splitter {
        Splitter {
            engine: engine.clone(),
            bundles: Vec::new(),
            ranking: Ranking::new(engine),
            breakdowns: HashMap::new(),
            layout: Arc::default(),
            summed_layout_id: 0,
            replacements: Vec::new(),
        }
    }

    /// Splits the sums in `columns`, which `plan` has computed from `snapshot`.
    pub(super) fn apply(
        &mut self,
        rules: &Rules,
        plan: &Plan,
        snapshot: &Snapshot,
        columns: &mut Columns,
    ) {
        if let Some(worst) = &rules.worst {
            if let Some(registry) = self.engine.registry() {
                self.bundles = registry.bundles();
            }
            self.ranking.update(worst, rules, &self.engine, &self.bundles, snapshot);
        }

        let recorded_layout = &snapshot.columns().layout;
        let summed = columns.layout.clone();
        let mut old_breakdowns = std::mem::take(&mut self.breakdowns);
        let mut families = Vec::new();
        let mut replacements = Vec::new();
        for sums in &summed.families {
            let FamilyLayout { definition, bounds, series } = sums;
            let recorded = recorded_layout.family(&definition.name);
            let rule = rules.for_family(recorded_layout, recorded.unwrap_or(sums));
            if !series.iter().any(|entry| rule.is_remainder(&entry.labels)) {
                families.push(sums.clone());
                continue;
            }

            let (sums, ungrouped): (Vec<_>, Vec<_>) =
                series.iter().partition(|entry| rule.is_remainder(&entry.labels));
            let metric = Metric { definition, rule, plan, snapshot, recorded, sums };
            let mut series = if is_cumulative(definition.kind) {
                self.split_totals(&metric, &mut old_breakdowns, columns)
            } else {
                self.split_gauges(&metric, columns)
            };
            replacements.extend(series.iter().map(|entry| (entry.identity(), entry.value_index)));
            series.extend(ungrouped.into_iter().cloned());
            series.sort_by(|a, b| a.labels.cmp(&b.labels));
            // Avoid a duplicate if the application itself uses the labels of a remainder.
            series.dedup_by(|a, b| a.labels == b.labels);
            if !series.is_empty() {
                let (definition, bounds) = (definition.clone(), bounds.clone());
                families.push(FamilyLayout { definition, bounds, series: series.into() });
            }
        }

        if summed.id != self.summed_layout_id || replacements != self.replacements {
            let scalars = columns.scalars.len();
            let histograms = columns.histograms.len();
            self.layout = Arc::new(Layout { families, scalars, histograms, ..Layout::unique() });
            self.summed_layout_id = summed.id;
            self.replacements = replacements;
        }
        columns.layout = self.layout.clone();
    }

    fn is_selected(&self, metric: &Metric<'_>, group: &str) -> bool {
        match metric.rule.worst {
            Some(_) => self.ranking.is_selected(group),
            None => group != REMAINDER_VALUE,
        }
    }

    /// Returns the series that replace the sums of a gauge: those of the selected groups, and
    /// remainders that combine the values of the other groups.
    fn split_gauges(&self, metric: &Metric<'_>, columns: &mut Columns) -> Vec<SeriesLayout> {
        let definition = metric.definition;
        let values = &metric.snapshot.columns().scalars;
        let layout = &metric.snapshot.columns().layout;
        let Some(recorded) = metric.recorded else { return Vec::new() };
        let gauges = Gauges { layout, declared: &metric.plan.declared, worst: metric.rule.worst };
        let method = gauges.combination(recorded, Over::Groups);
        let within_group = gauges.combination(recorded, Over::DroppedLabels);
        let is_itemized = method != Combine::Sum
            && declared_series(&self.bundles)
                .any(|series| series.is_itemized() && series.full_name() == definition.name);

        // `combined` maps the index of each sum to the combined value of the unselected groups.
        let mut combined = BTreeMap::new();
        // `selected` maps the labels of each series of a selected group to its index in `columns`.
        let mut selected = BTreeMap::new();
        let mut omitted = HashSet::new();
        let mut series = Vec::new();
        for (group, entry) in metric.series_with_groups() {
            let bits = values[entry.value_index];
            let is_selected = self.is_selected(metric, group);
            if is_selected || is_itemized && self.ranking.is_troubled(group) {
                let labels: Labels =
                    metric.rule.labels_if_selected(&entry.labels).into_iter().cloned().collect();
                let value_index =
                    *selected.entry(labels.clone()).or_insert_with(|| columns.scalars.len());
                if let Some(current) = columns.scalars.get_mut(value_index) {
                    *current = combine(within_group, definition.kind, *current, bits);
                    omitted.extend((within_group == Combine::Omit).then_some(value_index));
                } else {
                    series.push(SeriesLayout { labels, value_index, ..entry.clone() });
                    columns.scalars.push(bits);
                }
            }
            let is_kept = method != Combine::Omit || metric.rule.is_remainder(&entry.labels);
            if !is_selected && is_kept {
                combined
                    .entry(metric.plan.scalars[entry.value_index])
                    .and_modify(|current| {
                        *current = combine(method, definition.kind, *current, bits)
                    })
                    .or_insert(bits);
            }
        }
        series.retain(|entry| !omitted.contains(&entry.value_index));
        for sum in &metric.sums {
            if let Some(&bits) = combined.get(&sum.value_index) {
                columns.scalars[sum.value_index] = bits;
                let entry = derived_series(definition, sum.labels.clone(), sum.created());
                series.push(SeriesLayout { value_index: sum.value_index, ..entry });
            }
        }
        series
    }

    /// Returns the series that replace the sums of a counter or histogram. Moves the breakdown of
    /// each sum from `old_breakdowns` to `self.breakdowns`, and updates it.
    fn split_totals(
        &mut self,
        metric: &Metric<'_>,
        old_breakdowns: &mut HashMap<(String, Labels), Breakdown>,
        columns: &mut Columns,
    ) -> Vec<SeriesLayout> {
        let definition = metric.definition;
        let now = metric.snapshot.moment();
        let handover = metric.rule.worst.map_or(Duration::ZERO, |worst| worst.handover);
        let mut readings = self.readings(metric);
        let mut series = Vec::new();
        for sum in &metric.sums {
            let key = (definition.name.clone(), sum.labels.clone());
            let breakdown = old_breakdowns.remove(&key).and_then(|old| old.converted(definition));
            let mut breakdown =
                breakdown.unwrap_or_else(|| Breakdown::new(definition, sum.created()));
            let readings = readings.remove(&sum.labels).unwrap_or_default();
            let total = Amount::read(definition, columns, sum.value_index);
            let max_error = metric.plan.max_error(definition, &sum.labels);
            breakdown.update(total, max_error, readings, now, handover);

            let mut entry = derived_series(definition, sum.labels.clone(), breakdown.created);
            if sum.start_time().is_none() {
                // The remainder begins with the whole sum.
                let first_reading = sum.start().first_reading().cloned();
                entry = entry.with_start(first_reading.map_or(Start::RESET, Start::at));
            }
            let exemplars = exemplars_of(definition, columns, sum);
            series.push(append(columns, entry, &breakdown.remainder, exemplars));
            for (labels, share) in breakdown.shares.iter() {
                let entry = derived_series(definition, labels.clone(), share.selected_at.unix);
                let exemplars = share.last.as_ref().and_then(|last| last.exemplars.clone());
                series.push(append(columns, entry, &share.exported, exemplars));
            }
            if !breakdown.former_groups.amount.is_zero() {
                let entry = former_groups_series(definition, &sum.labels, &breakdown.former_groups);
                series.push(append(columns, entry, &breakdown.former_groups.amount, None));
            }
            self.breakdowns.insert(key, breakdown);
        }
        series
    }

    /// Reads the series of the selected groups, keyed by the labels of their sum, then by their own
    /// labels.
    fn readings(&self, metric: &Metric<'_>) -> HashMap<Labels, BTreeMap<Labels, Reading>> {
        let definition = metric.definition;
        let columns = metric.snapshot.columns();
        let mut readings: HashMap<Labels, BTreeMap<Labels, Reading>> = HashMap::new();
        for (_, entry) in
            metric.series_with_groups().filter(|(group, _)| self.is_selected(metric, group))
        {
            let sum = metric.rule.sum_labels(&entry.labels).into_iter().cloned().collect();
            let group =
                metric.rule.labels_if_selected(&entry.labels).into_iter().cloned().collect();
            let reading =
                readings.entry(sum).or_default().entry(group).or_insert_with(|| Reading {
                    sources: Vec::new(),
                    amount: Amount::zero(definition),
                    exemplars: exemplars_of(definition, columns, entry),
                });
            reading.sources.push(entry.identity());
            reading.amount.add(&Amount::read(definition, columns, entry.value_index), definition);
        }
        readings
    }
}

fn exemplars_of(
    definition: &Definition,
    columns: &Columns,
    entry: &SeriesLayout,
) -> Option<Arc<[Exemplar]>> {
    if is_histogram(definition.kind) { columns.exemplars[entry.value_index].clone() } else { None }
}

/// Returns a series that exists only in exports. Its identity, which delta exporters use to
/// track it, is derived from its name, labels and start time.
fn derived_series(definition: &Definition, labels: Labels, created: Duration) -> SeriesLayout {
    let mut hasher = DefaultHasher::new();
    (&definition.name, &labels, created).hash(&mut hasher);
    // Set the highest bit to avoid the IDs of real registrations, which count up from one. The
    // value source is a placeholder: the caller stores the value in the columns.
    SeriesLayout::new(labels, ValueSource::One, hasher.finish() | (1 << 63), created)
}

/// Returns the series that holds the final values of groups that are no longer selected.
///
/// Those values have already been exported. Delta exporters compute a new series' first increase
/// from its baseline, so the baseline is set to the series' value to avoid counting it again.
fn former_groups_series(
    definition: &Definition,
    sum: &Labels,
    former_groups: &FormerGroups,
) -> SeriesLayout {
    let mut labels = sum.to_vec();
    for (_, value) in labels.iter_mut().filter(|label| label.0 == REMAINDER_LABEL) {
        *value = format!("until {}", former_groups.label_number);
    }
    let series = derived_series(definition, labels.into(), former_groups.changed_at);
    series.with_start(Start::at(former_groups.amount.to_baseline()))
}

/// Appends `amount` to `columns`, and returns `series` with its index.
fn append(
    columns: &mut Columns,
    series: SeriesLayout,
    amount: &Amount,
    exemplars: Option<Arc<[Exemplar]>>,
) -> SeriesLayout {
    let bits = match amount {
        Amount::Integer(count) => *count,
        Amount::Float(total) => total.to_bits(),
        Amount::Histogram(histogram) => {
            columns.push(HistogramRow {
                histogram: histogram.clone(),
                version: histogram.count(),
                extremes: Extremes::default(),
                exemplars: exemplars.filter(|_| !histogram.is_empty()),
            });
            return SeriesLayout { value_index: columns.histograms.len() - 1, ..series };
        }
    };
    columns.scalars.push(bits);
    SeriesLayout { value_index: columns.scalars.len() - 1, ..series }
}
