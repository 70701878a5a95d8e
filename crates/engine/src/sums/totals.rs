//! Replaces each histogram whose buckets a [`Filter`] drops by the counters `_count` and `_sum`.

use super::filter::{Filter, Totals};
use crate::{Definition, HistogramSnapshot, Kind, Snapshot, Unit};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use tachometer_model::definition::{DefinitionExt as _, is_histogram};
use tachometer_model::external::{Baseline, ExternalSeries, Role, StoreIndex, ValueStore};
use tachometer_model::layout::{FamilyLayout, Layout, SeriesLayout, ValueSource};
use tachometer_model::snapshot::{Columns, SnapshotExt as _};

/// Removes buckets for one reader, and caches the resulting layout.
#[derive(Debug, Default)]
pub(super) struct BucketRemover {
    /// The ID of the layout that `layout` was derived from.
    source_layout_id: u64,
    /// `None` if all histograms keep their buckets.
    layout: Option<Arc<Layout>>,
    /// The kind of each added counter, and the index of its histogram.
    counters: Vec<(Kind, usize)>,
}

impl BucketRemover {
    pub(super) fn apply(&mut self, filter: &Filter, snapshot: Arc<Snapshot>) -> Arc<Snapshot> {
        let source = snapshot.columns();
        if self.source_layout_id != source.layout.id {
            self.plan(filter, &source.layout);
        }
        let Some(layout) = &self.layout else { return snapshot };
        // The replaced histograms stay in the columns, at indices that no series has.
        let mut columns = Columns::with_capacity_for(layout.clone());
        for index in 0..source.histograms.len() {
            columns.push(source.histogram_row(index));
        }
        columns.scalars.extend_from_slice(&source.scalars[..source.layout.scalars]);
        columns.scalars.extend(self.counters.iter().map(|&(kind, index)| match kind {
            Kind::Counter => source.histograms[index].count(),
            _ => source.histograms[index].sum_exported().to_bits(),
        }));
        Arc::new(snapshot.with_columns(columns))
    }

    fn plan(&mut self, filter: &Filter, source: &Layout) {
        *self = BucketRemover { source_layout_id: source.id, ..BucketRemover::default() };
        let totals = source.families.iter().map(|family| {
            is_histogram(family.definition.kind).then(|| filter.selection(source, family).totals)?
        });
        let totals: Vec<Option<Totals>> = totals.collect();
        if totals.iter().all(Option::is_none) {
            return;
        }

        let mut layout = Layout { histograms: source.histograms, ..Layout::unique() };
        for (family, totals) in source.families.iter().zip(totals) {
            let Some(Totals { has_count, has_sum }) = totals else {
                layout.families.push(family.clone());
                continue;
            };
            let parts =
                [(has_count, "_count", Kind::Counter), (has_sum, "_sum", Kind::FloatCounter)];
            for (is_exported, suffix, kind) in parts {
                let name = format!("{}{suffix}", family.definition.name);
                if is_exported && source.family(&name).is_none() {
                    let counter = Definition::new(&name, &family.definition.help, kind, Unit::None);
                    let series = self.add_counters(kind, family, source.scalars);
                    layout.push_family(Arc::new(counter), series.into());
                }
            }
        }
        layout.families.sort_by(|a, b| a.definition.name.cmp(&b.definition.name));
        layout.scalars = source.scalars + self.counters.len();
        self.layout = Some(Arc::new(layout));
    }

    /// Adds a counter for each series of `histograms`. The scalars from `first_index` on are free.
    fn add_counters(
        &mut self,
        kind: Kind,
        histograms: &FamilyLayout,
        first_index: usize,
    ) -> Vec<SeriesLayout> {
        let source = if kind == Kind::FloatCounter { sum_source() } else { ValueSource::One };
        let mut series = Vec::new();
        for histogram in &histograms.series {
            let value_index = first_index + self.counters.len();
            self.counters.push((kind, histogram.value_index));
            series
                .push(SeriesLayout { value_index, ..counter_of(kind, histogram, source.clone()) });
        }
        series
    }
}

/// Returns a source that marks a counter as a sum of values, so that encoders of deltas do not take
/// a negative value for a reset. Its store is never read.
fn sum_source() -> ValueSource {
    let is_scraped = false;
    let store = Arc::new(ValueStore::new(is_scraped));
    let mut sum = ExternalSeries::new(store, StoreIndex::Scalar(0), Role::SummarySum);
    (sum.starts_at_zero, sum.has_start_time) = (true, true);
    ValueSource::External(Arc::new(sum))
}

/// Returns the count or the sum of `histogram`, as a series that starts and ends with it.
fn counter_of(kind: Kind, histogram: &SeriesLayout, source: ValueSource) -> SeriesLayout {
    let mut hasher = DefaultHasher::new();
    (kind, histogram.identity()).hash(&mut hasher);
    // The highest bit avoids the IDs of real registrations, which count up from one.
    let id = hasher.finish() | (1 << 63);
    let series = SeriesLayout::new(histogram.labels.clone(), source, id, histogram.created());
    let to_baseline = |earlier: &Arc<HistogramSnapshot>| match kind {
        Kind::Counter => Baseline::Integer(earlier.count()),
        _ => Baseline::Float(earlier.sum_exported()),
    };
    match histogram.baseline_histogram().map(to_baseline) {
        None if histogram.start_time().is_some() => series,
        baseline => series.without_start_time(baseline),
    }
}
