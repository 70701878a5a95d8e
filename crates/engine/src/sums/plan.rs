//! Sums the series of a snapshot over labels.
//!
//! Each sum adds up its parts, which are live series, and the final values of the series that have
//! expired or were unregistered. A series that no rule combines is treated as a sum of one part.

use super::amount::{Amount, merge};
use super::rules::Rules;
use super::tracker::{EndedMetric, SumState, add_start_time};
use crate::{Exemplar, HistogramSnapshot, Kind};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tachometer_kernel::histogram::Extremes;
use tachometer_model::definition::{add_scalars, is_histogram};
use tachometer_model::layout::{FamilyLayout, Labels, Layout, SeriesLayout, SeriesList};
use tachometer_model::snapshot::columns::HistogramRow;
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_model::snapshot::{Columns, SnapshotExt as _};

/// A float sum that falls by less than this fraction has only been rounded differently.
const MAX_ROUNDING_ERROR: f64 = 1e-9;

/// Maps each series in a snapshot's layout (its list of recorded series) to a position in the
/// layout of the sums.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The ID of the recorded layout that the plan was made for.
    pub(super) source_layout_id: u64,
    /// The summed layout.
    layout: Arc<Layout>,
    /// For each recorded scalar, the index of its sum.
    pub(super) scalars: Vec<usize>,
    /// For each summed histogram, the indices of its parts.
    histograms: Vec<Vec<usize>>,
    /// The last value of each sum of float counters or float histograms, by metric.
    float_sums: HashMap<String, HashMap<Labels, f64>>,
}

impl Plan {
    pub(super) fn new(rules: &Rules, state: &SumState, mut previous: Plan) -> Plan {
        let source = &state.latest.columns().layout;
        let scalars = vec![0; source.scalars];
        let mut plan = Plan { source_layout_id: source.id, scalars, ..Plan::default() };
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
            let definition = &family.definition;
            let rule = rules.for_family(source, family);
            let mut series = Vec::new();
            let mut add_sum = |mut sum: SeriesLayout, parts: &[usize]| {
                if is_histogram(definition.kind) {
                    sum.value_index = plan.histograms.len();
                    plan.histograms.push(parts.to_vec());
                } else {
                    sum.value_index = layout.scalars;
                    layout.scalars += 1;
                    for part in parts.iter() {
                        plan.scalars[*part] = sum.value_index;
                    }
                }
                series.push(sum);
            };

            let ended = state.ended_metric(definition);
            if ended.is_none() && !rule.affects(family) {
                for recorded in &family.series {
                    add_sum(recorded.clone(), &[recorded.value_index]);
                }
            } else {
                // Maps the labels of each sum to a series that stands for it, and to the indices of
                // its parts.
                let mut sums = BTreeMap::new();
                for (labels, sum) in ended.into_iter().flat_map(|ended| &ended.sums) {
                    sums.insert(labels.iter().collect(), (sum.series.clone(), Vec::new()));
                }
                for recorded in &family.series {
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
                for (labels, (oldest, parts)) in sums {
                    let labels = labels.into_iter().cloned().collect();
                    add_sum(SeriesLayout { labels, ..oldest }, &parts);
                }
                if matches!(definition.kind, Kind::FloatCounter | Kind::FloatHistogram) {
                    let last = previous.float_sums.remove(&definition.name).unwrap_or_default();
                    let sums = series.iter().map(|sum| {
                        (sum.labels.clone(), last.get(&sum.labels).copied().unwrap_or(0.0))
                    });
                    plan.float_sums.insert(definition.name.clone(), sums.collect());
                }
            }
            let definition = definition.clone();
            let bounds = family.bounds.clone();
            layout.families.push(FamilyLayout { definition, bounds, series: series.into() });
        }
        layout.histograms = plan.histograms.len();
        Plan { layout: Arc::new(layout), ..plan }
    }

    /// Returns the sums. For gauges, the result is only a placeholder, which a
    /// [`Splitter`](super::split::Splitter) replaces.
    pub(super) fn columns(&mut self, state: &SumState) -> Columns {
        let source = &state.latest.columns();
        let mut columns = Columns::with_capacity_for(self.layout.clone());
        columns.scalars = vec![0; self.layout.scalars];
        // This also copies each scalar that is the only part of its sum, because adding it to zero
        // leaves its bits unchanged.
        for (definition, series) in source.layout.series() {
            if !is_histogram(definition.kind) {
                let sum = &mut columns.scalars[self.scalars[series.value_index]];
                *sum = add_scalars(definition.kind, *sum, source.scalars[series.value_index]);
            }
        }

        for family in &self.layout.families {
            let ended = state.ended_metric(&family.definition);
            let definition = &*family.definition;
            let mut float_sums = self.float_sums.get_mut(&definition.name);
            for series in &family.series {
                let ended =
                    ended.and_then(|ended| ended.sums.get(&series.labels)).map(|sum| &sum.total);
                let last = float_sums.as_mut().and_then(|sums| sums.get_mut(&series.labels));
                if is_histogram(definition.kind) {
                    let parts = &self.histograms[series.value_index];
                    let mut row = sum_histograms(family, source, parts, ended);
                    if let (Some(last), Some(explicit)) = (last, row.histogram.explicit())
                        && hides_rounding(last, explicit.sum())
                    {
                        let (counts, count) = (explicit.cumulative().into(), explicit.count());
                        let hdr = row.histogram.hdr_only();
                        row.histogram =
                            Arc::new(hdr.with_explicit(definition, counts, count, *last));
                    }
                    columns.push(row);
                    continue;
                }
                let sum = &mut columns.scalars[series.value_index];
                if let Some(bits) = ended.and_then(Amount::bits) {
                    *sum = add_scalars(definition.kind, *sum, bits);
                }
                if let Some(last) = last
                    && hides_rounding(last, f64::from_bits(*sum))
                {
                    *sum = last.to_bits();
                }
            }
        }
        columns
    }
}

/// Returns `true` if `last` must be exported again, because `sum` is below it by a rounding error.
/// Otherwise sets `last` to `sum`.
///
/// The order of the additions changes when a series ends or resumes. A scraper would take the
/// slightly lower result for a reset.
fn hides_rounding(last: &mut f64, sum: f64) -> bool {
    let is_rounding = sum < *last && *last - sum < MAX_ROUNDING_ERROR * last.abs();
    if !is_rounding {
        *last = sum;
    }
    is_rounding
}

/// Adds up the histograms at the indices `parts`, plus the total of the `ended` series. The result
/// has the exemplars of the part with the newest exemplar.
fn sum_histograms(
    family: &FamilyLayout,
    source: &Columns,
    parts: &[usize],
    ended: Option<&Amount>,
) -> HistogramRow {
    if let ([only], None) = (parts, ended) {
        return source.histogram_row(*only);
    }
    let mut sum = HistogramSnapshot::empty_of(&family.definition);
    let live = parts.iter().map(|part| &*source.histograms[*part]);
    for part in live.chain(ended.and_then(Amount::histogram)).filter(|part| !part.is_empty()) {
        merge(&mut sum, part, &family.definition);
    }
    let newest_time =
        |exemplars: &&Arc<[Exemplar]>| exemplars.iter().map(|exemplar| exemplar.unix_time).max();
    let exemplars =
        parts.iter().filter_map(|part| source.exemplars[*part].as_ref()).max_by_key(newest_time);
    HistogramRow {
        histogram: Arc::new(sum),
        // The version can ignore `ended`, which changes only when the layout does.
        version: parts.iter().fold(0, |sum: u64, part| sum.wrapping_add(source.versions[*part])),
        extremes: Extremes::default(),
        exemplars: exemplars.cloned(),
    }
}
