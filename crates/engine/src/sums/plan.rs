//! Sums the series of a snapshot over labels.
//!
//! Each sum adds up its parts, which are live series, and the final values of the series that have
//! expired or were unregistered. A series that no rule combines is treated as a sum of one part.
//!
//! A sum is first exported with the whole value of its parts, and has their baselines as its own.
//! A part that joins it later adds only its increases.

use super::amount::{Amount, combine, merge};
use super::bounds::SharedBounds;
use super::gauges::{Gauges, Over};
use super::members::is_quantile;
use super::rules::{Rule, Rules};
use super::tracker::{EndedMetric, SumState, add_start_time};
use crate::registry::combinations::Combinations;
use crate::{Combine, Definition, Exemplar, HistogramSnapshot, Kind};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tachometer_kernel::cut::magnitude;
use tachometer_kernel::histogram::Extremes;
use tachometer_model::definition::is_histogram;
use tachometer_model::layout::{FamilyLayout, Labels, Layout, SeriesLayout, SeriesList, Start};
use tachometer_model::snapshot::columns::HistogramRow;
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_model::snapshot::{Columns, SnapshotExt as _};

/// A float sum that cannot really fall, but does so by less than this fraction, has only been rounded
/// differently.
const MAX_ROUNDING_ERROR: f64 = 1e-9;

/// The index of a value that does not exist.
const NONE: usize = usize::MAX;

/// Maps each series in a snapshot's layout (its list of recorded series) to a position in the
/// layout of the sums.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The ID of the recorded layout that the plan was made for.
    source_layout_id: u64,
    /// The declarations that the plan was made for. They can arrive later than the series.
    pub(super) declared: Arc<Combinations>,
    /// The summed layout.
    layout: Arc<Layout>,
    /// For each recorded scalar, the index of its sum, or [`NONE`] if the filter omits it.
    pub(super) scalars: Vec<usize>,
    /// For each recorded histogram, whether it passes the filter.
    has_histogram: Vec<bool>,
    /// For each summed scalar, the index of its first part, or [`NONE`] if all parts have ended.
    first_parts: Vec<usize>,
    /// The indices of the other parts of summed scalars, and how they are combined.
    further_parts: Vec<(usize, Kind, Combine)>,
    /// For each summed histogram, the indices of its parts.
    histograms: Vec<Vec<usize>>,
    /// The last value of each sum of floats that accumulate, by metric.
    float_sums: HashMap<String, HashMap<Labels, LastSum>>,
    /// The baselines of the parts that joined a sum after its first export, by the index of the sum
    /// among the scalars and among the histograms.
    later_baselines: [HashMap<usize, Amount>; 2],
    /// The scalars of the last result.
    last_scalars: Vec<u64>,
    shared_bounds: SharedBounds,
}

impl Plan {
    /// Whether the plan applies to the recorded `layout`.
    pub(super) fn is_current(&self, rules: &Rules, layout: &Layout) -> bool {
        self.source_layout_id == layout.id && Arc::ptr_eq(&self.declared, &rules.declared.current())
    }

    pub(super) fn new(rules: &Rules, state: &SumState, mut previous: Plan) -> Plan {
        let source = &state.latest.columns().layout;
        let declared = rules.declared.current();
        let gauges = Gauges { layout: source, declared: &declared, worst: rules.worst.as_deref() };
        let mut plan = Plan {
            declared: declared.clone(),
            source_layout_id: source.id,
            scalars: vec![NONE; source.scalars],
            has_histogram: vec![false; source.histograms],
            shared_bounds: std::mem::take(&mut previous.shared_bounds),
            ..Plan::default()
        };
        let mut layout = Layout::unique();

        // A metric whose series have all ended is missing from the layout, but its sums are still
        // exported.
        let ended_families = state.ended.iter().filter(|(name, _)| source.family(name).is_none());
        let ended_families: Vec<_> = ended_families
            .map(|(_, EndedMetric { definition, bounds, .. })| FamilyLayout {
                definition: definition.clone(),
                bounds: bounds.clone(),
                series: SeriesList::default(),
            })
            .collect();
        let mut families: Vec<_> = source.families.iter().chain(&ended_families).collect();
        families.sort_by_key(|family| &family.definition.name);

        for family in families {
            let mut definition = family.definition.clone();
            let kind = definition.kind;
            let rule = rules.for_family(source, family);
            let selection = rules.filter.selection(source, family);
            let exported = family.series.iter().filter(|series| selection.contains(&series.labels));
            let mut series = Vec::new();

            let ended = state.ended_metric(&definition);
            if ended.is_none() && !rule.affects(family) {
                for recorded in exported {
                    let value_index = plan.add_sum(kind, Combine::Sum, &[recorded.value_index]);
                    series.push(SeriesLayout { value_index, ..recorded.clone() });
                }
            } else {
                let accumulates = state.accumulates(family);
                let mut sums = group_parts(&rule, exported, ended);
                let last = previous.layout.family(&definition.name);
                plan.shared_bounds.retain(&mut sums, family, &rule, ended, last);
                let method = gauges.combination(family, Over::DroppedLabels);
                for (mut sum, parts) in sums {
                    // The `Splitter` omits a remainder, after it has taken the selected groups.
                    if method == Combine::Omit && parts.len() > 1 && !rule.is_remainder(&sum.labels)
                    {
                        continue;
                    }
                    // The maximum is an upper bound of the true quantile.
                    let method = if is_quantile(kind, &sum.labels) { Combine::Max } else { method };
                    let value_index = plan.add_sum(kind, method, &parts);
                    let ended = ended.and_then(|ended| ended.sums.get(&sum.labels));
                    let baseline = ended.map(|ended| &ended.baseline);
                    if rule.has_summed_labels() || rule.is_remainder(&sum.labels) || ended.is_some()
                    {
                        sum =
                            previous.continued(&definition, started_at(sum, baseline), accumulates);
                    }
                    if let Some(later) =
                        baseline.and_then(|all| later_baselines(&definition, &sum, all))
                    {
                        plan.later_baselines[usize::from(is_histogram(kind))]
                            .insert(value_index, later);
                    }
                    series.push(SeriesLayout { value_index, ..sum });
                }
                if accumulates && !matches!(kind, Kind::Counter | Kind::Histogram) {
                    let last = previous.float_sums.remove(&definition.name).unwrap_or_default();
                    let sums = series.iter().map(|sum| {
                        (sum.labels.clone(), last.get(&sum.labels).copied().unwrap_or_default())
                    });
                    plan.float_sums.insert(definition.name.clone(), sums.collect());
                }
                // These kinds allow only the values 0 and 1.
                if rule.has_summed_labels() && matches!(kind, Kind::Info | Kind::StateSet) {
                    definition =
                        Arc::new(Definition { kind: Kind::Gauge, ..(*definition).clone() });
                }
            }
            if !series.is_empty() {
                let bounds = family.bounds.clone();
                layout.families.push(FamilyLayout { definition, bounds, series: series.into() });
            }
        }
        layout.scalars = plan.first_parts.len();
        layout.histograms = plan.histograms.len();
        Plan { layout: Arc::new(layout), ..plan }
    }

    /// Adds a sum of the recorded values at the indices `parts`, and returns its index.
    fn add_sum(&mut self, kind: Kind, method: Combine, parts: &[usize]) -> usize {
        if is_histogram(kind) {
            for &part in parts {
                self.has_histogram[part] = true;
            }
            self.histograms.push(parts.to_vec());
            return self.histograms.len() - 1;
        }
        for &part in parts {
            self.scalars[part] = self.first_parts.len();
        }
        self.further_parts.extend(parts.iter().skip(1).map(|&part| (part, kind, method)));
        self.first_parts.push(parts.first().copied().unwrap_or(NONE));
        self.first_parts.len() - 1
    }

    /// Returns `sum` with the identity that it had in this plan, if it continues that series.
    /// Otherwise a reader of deltas would count the whole sum again whenever its parts change.
    fn continued(
        &self,
        definition: &Definition,
        sum: SeriesLayout,
        accumulates: bool,
    ) -> SeriesLayout {
        let Some(family) = self.layout.family(&definition.name) else { return sum };
        // A sum that accumulates keeps the creation time of its first part, so a later time means
        // that it has started again from zero.
        let earlier = family.find(&sum.labels);
        let earlier =
            earlier.filter(|earlier| !accumulates || sum.created_ns <= earlier.created_ns);
        let Some(mut earlier) = earlier.cloned() else { return sum };
        add_start_time(&mut earlier, &sum);
        if (family.definition.kind, definition.kind) == (Kind::Counter, Kind::FloatCounter) {
            // Readers see a new series when the type changes, so give it a baseline.
            let mut last = Amount::Integer(self.last_scalars[earlier.value_index]);
            last.convert(&family.definition, definition);
            let start = earlier.start().clone().without_time().resumed(last.to_baseline());
            return earlier.with_start(start);
        }
        earlier
    }

    /// Whether the recorded `series` of `kind` passes the filter.
    pub(super) fn includes(&self, kind: Kind, series: &SeriesLayout) -> bool {
        if is_histogram(kind) {
            self.has_histogram[series.value_index]
        } else {
            self.scalars[series.value_index] != NONE
        }
    }

    /// Returns the fraction by which rounding may have changed the last sum of float histograms
    /// that has these `labels`, or 0 for another kind of metric.
    pub(super) fn max_error(&self, definition: &Definition, labels: &Labels) -> f64 {
        let last = self.float_sums.get(&definition.name).and_then(|sums| sums.get(labels));
        last.map_or(0.0, |last| last.max_error)
    }

    /// Returns the sums. A [`Splitter`](super::split::Splitter) replaces the sums over groups.
    /// `previous` is the reader's last result.
    pub(super) fn columns(&mut self, state: &SumState, previous: Option<&Columns>) -> Columns {
        let source = &state.latest.columns();
        let mut columns = Columns::with_capacity_for(self.layout.clone());
        let first_value = |&part: &usize| if part == NONE { 0 } else { source.scalars[part] };
        columns.scalars = self.first_parts.iter().map(first_value).collect();
        for &(part, kind, method) in &self.further_parts {
            let sum = &mut columns.scalars[self.scalars[part]];
            *sum = combine(method, kind, *sum, source.scalars[part]);
        }

        for family in &self.layout.families {
            let ended = state.ended_metric(&family.definition);
            let definition = &*family.definition;
            let mut float_sums = self.float_sums.get_mut(&definition.name);
            for series in &family.series {
                let ended =
                    ended.and_then(|ended| ended.sums.get(&series.labels)).map(|sum| &sum.total);
                let last = float_sums.as_mut().and_then(|sums| sums.get_mut(&series.labels));
                let later_baselines =
                    &self.later_baselines[usize::from(is_histogram(definition.kind))];
                let later_baseline = later_baselines.get(&series.value_index);
                if is_histogram(definition.kind) {
                    let parts = &self.histograms[series.value_index];
                    let exported = || exemplars_in(previous?, family, &series.labels);
                    let mut row = sum_histograms(family, source, parts, ended, exported);
                    if let Some(later) = later_baseline.and_then(Amount::histogram)
                        && let Ok(rest) = row.histogram.since(later)
                    {
                        row.histogram = Arc::new(rest);
                    }
                    if let (Some(last), Some(explicit)) = (last, row.histogram.explicit())
                        && let max_error = last.update_max_error(&row.histogram, parts.len())
                        && last.hides_rounding(explicit.sum(), max_error, later_baseline)
                    {
                        let (counts, count) = (explicit.cumulative().into(), explicit.count());
                        let hdr = row.histogram.hdr_only();
                        row.histogram =
                            Arc::new(hdr.with_explicit(definition, counts, count, last.value));
                    }
                    columns.push(row);
                    continue;
                }
                let sum = &mut columns.scalars[series.value_index];
                if is_quantile(definition.kind, &series.labels) {
                    // Without a live part, a quantile is that of an empty window.
                    if self.first_parts[series.value_index] == NONE {
                        *sum = f64::NAN.to_bits();
                    }
                    continue;
                }
                if let Some(bits) = ended.and_then(Amount::bits) {
                    *sum = combine(Combine::Sum, definition.kind, *sum, bits);
                }
                *sum = match later_baseline {
                    Some(Amount::Integer(later)) => sum.wrapping_sub(*later),
                    Some(Amount::Float(later)) => (f64::from_bits(*sum) - later).to_bits(),
                    _ => *sum,
                };
                if let Some(last) = last
                    && last.hides_rounding(f64::from_bits(*sum), MAX_ROUNDING_ERROR, later_baseline)
                {
                    *sum = last.value.to_bits();
                }
            }
        }
        self.last_scalars.clone_from(&columns.scalars);
        columns
    }
}

/// Returns `sum` as a new series that begins with `baseline`, the baselines of its parts.
fn started_at(sum: SeriesLayout, baseline: Option<&Amount>) -> SeriesLayout {
    match baseline.filter(|baseline| !baseline.is_zero()) {
        Some(baseline) => sum.with_start(Start::at(baseline.to_baseline())),
        None if sum.start_time().is_none() => sum.with_start(Start::RESET),
        // The part that stands for the sum has resumed, but the sum has not.
        None if !sum.start().is_zero() => sum.with_start(Start::ZERO),
        None => sum,
    }
}

/// Returns how much of `all` baselines of its parts `sum` did not begin with, unless that is zero.
fn later_baselines(definition: &Definition, sum: &SeriesLayout, all: &Amount) -> Option<Amount> {
    let mut later = all.clone();
    if let Some(first) = sum.start().first_reading() {
        later.subtract(&Amount::of_baseline(definition, first)?);
    }
    (!later.is_zero()).then_some(later)
}

/// Returns the sums of a metric in the order of their labels, each with the indices of its parts
/// among the `live` series.
fn group_parts<'a>(
    rule: &Rule<'a>,
    live: impl Iterator<Item = &'a SeriesLayout>,
    ended: Option<&'a EndedMetric>,
) -> Vec<(SeriesLayout, Vec<usize>)> {
    // The oldest part of each sum stands for it.
    let mut sums = BTreeMap::new();
    for (labels, sum) in ended.into_iter().flat_map(|ended| ended.sums.iter()) {
        sums.insert(labels.iter().collect::<Vec<_>>(), (sum.series.clone(), Vec::new()));
    }
    for recorded in live {
        let entry = sums.entry(rule.sum_labels(&recorded.labels));
        let (oldest, parts) = entry.or_insert_with(|| (recorded.clone(), Vec::new()));
        if recorded.created_ns < oldest.created_ns {
            let newer = std::mem::replace(oldest, recorded.clone());
            add_start_time(oldest, &newer);
        } else {
            add_start_time(oldest, recorded);
        }
        parts.push(recorded.value_index);
    }
    let sums = sums.into_iter().map(|(labels, (oldest, parts))| {
        (SeriesLayout { labels: labels.into_iter().cloned().collect(), ..oldest }, parts)
    });
    sums.collect()
}

/// The last exported value of a sum of floats.
#[derive(Clone, Copy, Debug, Default)]
struct LastSum {
    value: f64,
    /// The most live parts that a sum of histograms has had.
    most_parts: usize,
    /// The last result of [`LastSum::update_max_error`].
    max_error: f64,
}

impl LastSum {
    /// Returns the fraction by which rounding can lower the sum of `histogram`, which has `parts`.
    fn update_max_error(&mut self, histogram: &HistogramSnapshot, parts: usize) -> f64 {
        self.most_parts = self.most_parts.max(parts);
        self.max_error = if histogram.is_hdr_complete() {
            MAX_ROUNDING_ERROR
        } else {
            // The omitted values may be negative, so a fall may be real. Each part is rounded once,
            // and the ended parts and the baselines add a few more roundings.
            f64::EPSILON * (self.most_parts + 64) as f64
        };
        self.max_error
    }

    /// Returns `true` if the last value must be exported again, because `sum` is below it by less
    /// than the fraction `max_error`. Otherwise `sum` becomes the last value.
    ///
    /// The order of the additions changes when a series ends or resumes. A scraper would take the
    /// slightly lower result for a reset. The error also depends on the baseline that was
    /// `subtracted`.
    fn hides_rounding(&mut self, sum: f64, max_error: f64, subtracted: Option<&Amount>) -> bool {
        let subtracted = match subtracted {
            Some(Amount::Float(total)) => *total,
            Some(Amount::Histogram(histogram)) => histogram.sum_exported(),
            _ => 0.0,
        };
        let max_error = max_error * (self.value.abs() + subtracted.abs());
        let is_rounding = sum < self.value && self.value - sum < max_error;
        if !is_rounding {
            self.value = sum;
        }
        is_rounding
    }
}

/// Adds up the histograms at the indices `parts`, plus the total of the `ended` series. `exported`
/// returns the exemplars that the sum had last.
fn sum_histograms<'a>(
    family: &FamilyLayout,
    source: &Columns,
    parts: &[usize],
    ended: Option<&Amount>,
    exported: impl FnOnce() -> Option<&'a Arc<[Exemplar]>>,
) -> HistogramRow {
    if let ([only], None) = (parts, ended) {
        return source.histogram_row(*only);
    }
    let mut sum = HistogramSnapshot::empty_of(&family.definition);
    let live = parts.iter().map(|part| &*source.histograms[*part]);
    for part in live.chain(ended.and_then(Amount::histogram)).filter(|part| !part.is_empty()) {
        merge(&mut sum, part, &family.definition);
    }
    let of_parts = parts.iter().filter_map(|part| source.exemplars[*part].as_deref()).flatten();
    HistogramRow {
        histogram: Arc::new(sum),
        // The version can ignore `ended`, which changes only when the layout does.
        version: parts.iter().fold(0, |sum: u64, part| sum.wrapping_add(source.versions[*part])),
        extremes: Extremes::default(),
        exemplars: merge_exemplars(family, of_parts, exported()),
    }
}

/// Returns the exemplars of a series in `columns`, unless its metric had another definition there.
fn exemplars_in<'a>(
    columns: &'a Columns,
    family: &FamilyLayout,
    labels: &Labels,
) -> Option<&'a Arc<[Exemplar]>> {
    let same = columns.layout.family(&family.definition.name)?;
    let exemplars = columns.exemplars[same.find(labels)?.value_index].as_ref()?;
    (same.definition == family.definition).then_some(exemplars)
}

/// Returns the newest exemplar of each exported bucket and power-of-two range, in ascending order.
///
/// The `exported` exemplars remain candidates after their part has replaced them. Otherwise a
/// bucket could return to an older exemplar of another part, which Prometheus rejects.
fn merge_exemplars<'a>(
    family: &FamilyLayout,
    of_parts: impl Iterator<Item = &'a Exemplar>,
    exported: Option<&'a Arc<[Exemplar]>>,
) -> Option<Arc<[Exemplar]>> {
    let mut newest = BTreeMap::new();
    for &exemplar in exported.into_iter().flat_map(|list| list.iter()).chain(of_parts) {
        let range = (family.bucket_of(exemplar.value), magnitude(exemplar.value));
        let kept = newest.entry(range).or_insert(exemplar);
        let order = |exemplar: &Exemplar| (exemplar.unix_time.as_millis(), exemplar.value);
        if order(&exemplar) > order(kept) {
            *kept = exemplar;
        }
    }
    // Encoders recognize an unchanged list by its address.
    let unchanged = exported.filter(|list| list.iter().eq(newest.values())).cloned();
    unchanged.or_else(|| (!newest.is_empty()).then(|| newest.into_values().collect()))
}
