//! Replaces each sum over groups by the series of the worst groups and of the remainder.
//!
//! A *group* is one value of the label that [`Worst`] names. The worst groups are *selected* and
//! exported separately. The *remainder* is one series that stands for all other groups.

use super::account::{Account, Reading};
use super::amount::Amount;
use super::plan::Plan;
use super::ranking::Ranking;
use super::rules::{Rule, Rules};
use crate::aggregate::handle::EngineHandle;
use crate::declaration::{Bundle, Combine};
use crate::worst::{REMAINDER_LABEL, Worst};
use crate::{Definition, Exemplar, Kind, Snapshot};
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::histogram::Extremes;
use tachometer_model::definition::{is_cumulative, is_histogram};
use tachometer_model::layout::{FamilyLayout, Identity, Labels, Layout, SeriesLayout, ValueSource};
use tachometer_model::snapshot::columns::HistogramRow;
use tachometer_model::snapshot::{Columns, SnapshotExt as _};

/// The state that one reader keeps between exports: which groups are selected as the worst, and an
/// [`Account`] that divides each sum between those groups and the remainder.
#[derive(Debug)]
pub(super) struct Split {
    engine: EngineHandle,
    worst: Arc<Worst>,
    /// The registry's declarations of metrics, which affect how groups are ranked and gauges are
    /// combined. They are copied here, because the last export may run after the engine is dropped.
    bundles: Vec<Arc<Bundle>>,
    ranking: Ranking,
    /// Keyed by the name of the metric and the labels of its sum.
    accounts: HashMap<(String, Labels), Account>,
    /// The last layout. It is reused if possible, because encoders cache their work for each
    /// layout.
    layout: Arc<Layout>,
    /// What `layout` was built from: the ID of the summed layout, and the identity and column index
    /// of each series that replaces a sum.
    layout_key: (u64, Vec<(Identity, usize)>),
}

/// One metric that has sums over groups.
struct Metric<'a> {
    definition: &'a Arc<Definition>,
    rule: Rule<'a>,
    snapshot: &'a Snapshot,
    /// The metric's series in `snapshot`, or `None` if all of them have been removed.
    recorded: Option<&'a FamilyLayout>,
    /// The metric's sums over groups, which are to be split.
    sums: Vec<&'a SeriesLayout>,
}

impl<'a> Metric<'a> {
    /// Returns the recorded series that have a group, with that group.
    fn grouped(&self) -> impl Iterator<Item = (&'a str, &'a SeriesLayout)> {
        let series = self.recorded.into_iter().flat_map(|family| &family.series);
        series.filter_map(|entry| Some((self.rule.group(&entry.labels)?, entry)))
    }
}

impl Split {
    pub(super) fn new(engine: &EngineHandle, worst: &Arc<Worst>) -> Split {
        Split {
            engine: engine.clone(),
            worst: worst.clone(),
            bundles: Vec::new(),
            ranking: Ranking::new(engine),
            accounts: HashMap::new(),
            layout: Arc::default(),
            layout_key: Default::default(),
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
        if let Some(registry) = self.engine.registry() {
            self.bundles = registry.bundles();
        }
        self.ranking.update(&self.worst, rules, &self.engine, &self.bundles, snapshot);
        let recorded_layout = &snapshot.columns().layout;
        let summed = columns.layout.clone();
        let mut old_accounts = std::mem::take(&mut self.accounts);
        let (mut families, mut layout_key) = (Vec::new(), (summed.id, Vec::new()));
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
            let metric = Metric { definition, rule, snapshot, recorded, sums };
            let mut series = if is_cumulative(definition.kind) {
                self.split_totals(&metric, &mut old_accounts, columns)
            } else {
                self.split_gauges(&metric, plan, columns)
            };
            layout_key.1.extend(series.iter().map(|entry| (entry.identity(), entry.value_index)));
            series.extend(ungrouped.into_iter().cloned());
            series.sort_by(|a, b| a.labels.cmp(&b.labels));
            // Avoid a duplicate if the application itself uses the labels of a remainder.
            series.dedup_by(|a, b| a.labels == b.labels);
            if !series.is_empty() {
                let (definition, bounds) = (definition.clone(), bounds.clone());
                families.push(FamilyLayout { definition, bounds, series: series.into() });
            }
        }
        if layout_key != self.layout_key {
            let scalars = columns.scalars.len();
            let histograms = columns.histograms.len();
            self.layout = Arc::new(Layout { families, scalars, histograms, ..Layout::unique() });
            self.layout_key = layout_key;
        }
        columns.layout = self.layout.clone();
    }

    /// Returns the series that replace the sums of a gauge: those of the selected groups, and
    /// remainders that combine the values of the other groups.
    fn split_gauges(
        &self,
        metric: &Metric<'_>,
        plan: &Plan,
        columns: &mut Columns,
    ) -> Vec<SeriesLayout> {
        let definition = metric.definition;
        let values = &metric.snapshot.columns().scalars;
        // If this gauge is the `_min` or `_max` of another gauge, `stem` is that gauge.
        let stem = definition.name.strip_suffix("_min").or(definition.name.strip_suffix("_max"));
        let stem = stem.and_then(|name| metric.snapshot.columns().layout.family(name));
        let stem = stem
            .map(|family| &*family.definition)
            .filter(|definition| definition.kind == Kind::Gauge);
        let how = self.worst.combination(definition, stem, &self.bundles);
        // `combined` maps the index of each sum to the combined value of the unselected groups.
        let mut combined = BTreeMap::new();
        let mut series = Vec::new();
        for (group, entry) in metric.grouped() {
            let bits = values[entry.value_index];
            if self.ranking.is_selected(group) {
                series.push(SeriesLayout { value_index: columns.scalars.len(), ..entry.clone() });
                columns.scalars.push(bits);
            } else if how != Combine::Omit {
                let current = combined.entry(plan.scalars[entry.value_index]);
                current
                    .and_modify(|current| *current = combine(how, definition.kind, *current, bits))
                    .or_insert(bits);
            }
        }
        for sum in &metric.sums {
            if let Some(&bits) = combined.get(&sum.value_index) {
                columns.scalars[sum.value_index] = bits;
                let entry = derived_series(definition, sum.labels.clone(), sum.created());
                series.push(SeriesLayout { value_index: sum.value_index, ..entry });
            }
        }
        series
    }

    /// Returns the series that replace the sums of a counter or histogram. Moves the account of
    /// each sum from `old_accounts` to `self.accounts`, and updates it.
    fn split_totals(
        &mut self,
        metric: &Metric<'_>,
        old_accounts: &mut HashMap<(String, Labels), Account>,
        columns: &mut Columns,
    ) -> Vec<SeriesLayout> {
        let definition = metric.definition;
        let now = metric.snapshot.moment();
        let mut readings = self.readings(metric);
        let mut series = Vec::new();
        for sum in &metric.sums {
            let key = (definition.name.clone(), sum.labels.clone());
            let account = old_accounts.remove(&key).and_then(|old| old.converted(definition));
            let mut account = account.unwrap_or_else(|| Account::new(definition, sum.created()));
            let readings = readings.remove(&sum.labels).unwrap_or_default();
            let total = Amount::read(definition, columns, sum.value_index);
            account.update(total, readings, now, self.worst.handover);

            let entry = derived_series(definition, sum.labels.clone(), account.created);
            let exemplars = exemplars_of(definition, columns, sum);
            series.push(append(columns, entry, &account.remainder, exemplars));
            for (labels, share) in &account.shares {
                let entry = derived_series(definition, labels.clone(), share.selected_at.unix);
                let exemplars = share.last.as_ref().and_then(|last| last.exemplars.clone());
                series.push(append(columns, entry, &share.exported, exemplars));
            }
            if !account.departed.amount.is_zero() {
                let entry = departed_series(definition, &sum.labels, &account);
                series.push(append(columns, entry, &account.departed.amount, None));
            }
            self.accounts.insert(key, account);
        }
        series
    }

    /// Reads the series of the selected groups, keyed by the labels of their sum, then by their own
    /// labels.
    fn readings(&self, metric: &Metric<'_>) -> HashMap<Labels, BTreeMap<Labels, Reading>> {
        let definition = metric.definition;
        let columns = metric.snapshot.columns();
        let mut readings: HashMap<Labels, BTreeMap<Labels, Reading>> = HashMap::new();
        for (_, entry) in metric.grouped().filter(|(group, _)| self.ranking.is_selected(group)) {
            let sum = metric.rule.sum_labels(&entry.labels).into_iter().cloned().collect();
            let own = metric.rule.own_labels(&entry.labels).into_iter().cloned().collect();
            let reading = readings.entry(sum).or_default().entry(own).or_insert_with(|| Reading {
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

/// Combines two values of a gauge of `kind`, given as their bits.
fn combine(how: Combine, kind: Kind, left: u64, right: u64) -> u64 {
    if kind == Kind::UpDownCounter {
        return match how {
            Combine::Sum => left.wrapping_add(right),
            Combine::Min => (left as i64).min(right as i64) as u64,
            Combine::Max | Combine::Omit => (left as i64).max(right as i64) as u64,
        };
    }
    let (left, right) = (f64::from_bits(left), f64::from_bits(right));
    let value = match how {
        Combine::Sum if !left.is_nan() && !right.is_nan() => left + right,
        Combine::Min => left.min(right),
        // `max` returns the other value if one is NaN.
        _ => left.max(right),
    };
    value.to_bits()
}

fn exemplars_of(
    definition: &Definition,
    columns: &Columns,
    entry: &SeriesLayout,
) -> Option<Arc<[Exemplar]>> {
    is_histogram(definition.kind).then(|| columns.exemplars[entry.value_index].clone()).flatten()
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
/// from its *baseline*, so the baseline is set to the series' value to avoid counting it again.
fn departed_series(
    definition: &Definition,
    sum: &Labels,
    Account { departed, .. }: &Account,
) -> SeriesLayout {
    let mut labels = sum.to_vec();
    for (_, value) in labels.iter_mut().filter(|label| label.0 == REMAINDER_LABEL) {
        *value = format!("until {}", departed.stamp);
    }
    let series = derived_series(definition, labels.into(), departed.changed_at);
    let mut predecessor = series.to_predecessor();
    predecessor.baseline = Some(departed.amount.to_baseline());
    let source = ValueSource::Resumed(Arc::new((ValueSource::One, predecessor)));
    SeriesLayout { source, ..series }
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
