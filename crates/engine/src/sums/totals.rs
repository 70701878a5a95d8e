//! Replaces each histogram whose buckets a [`Filter`] drops by the counters `_count` and `_sum`.
//!
//! Metrics of those names already exist if a source has dropped the same buckets. Their series must
//! have other labels than the histogram's, or the export would have one sample twice.

use super::filter::{Filter, Totals};
use super::members::histogram_beside;
use crate::logging::{Level, log_message};
use crate::{Definition, Kind, Snapshot, Unit};
use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use tachometer_model::definition::{DefinitionExt as _, is_histogram};
use tachometer_model::external::{Baseline, ExternalSeries, Role, StoreIndex, ValueStore};
use tachometer_model::layout::{
    FamilyLayout, Layout, SeriesLayout, SeriesList, Start, ValueSource,
};
use tachometer_model::snapshot::{Columns, SnapshotExt as _};

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
enum Total {
    Count,
    Sum,
}

/// Removes buckets for one reader, and caches the resulting layout.
#[derive(Debug, Default)]
pub(super) struct BucketRemover {
    /// The ID of the layout that `layout` was derived from.
    source_layout_id: u64,
    /// `None` if nothing has to change.
    layout: Option<Arc<Layout>>,
    /// The content and the kind of each added counter, and the index of its histogram.
    counters: Vec<(Total, Kind, usize)>,
    /// The metrics for which omitted series have been logged.
    logged: HashSet<String>,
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
        columns.scalars.extend(self.counters.iter().map(|&(total, kind, index)| match total {
            Total::Count if kind == Kind::Counter => source.histograms[index].count(),
            Total::Count => (source.histograms[index].count() as f64).to_bits(),
            Total::Sum => source.histograms[index].sum_exported().to_bits(),
        }));
        Arc::new(snapshot.with_columns(columns))
    }

    fn plan(&mut self, filter: &Filter, source: &Layout) {
        let logged = std::mem::take(&mut self.logged);
        *self = BucketRemover { source_layout_id: source.id, logged, ..BucketRemover::default() };
        let totals = source.families.iter().map(|family| {
            is_histogram(family.definition.kind).then(|| filter.selection(source, family).totals)?
        });
        let totals: Vec<Option<Totals>> = totals.collect();
        let is_beside = |family| histogram_beside(source, family).is_some();
        if totals.iter().all(Option::is_none) && !source.families.iter().any(is_beside) {
            return;
        }

        let mut layout = Layout { histograms: source.histograms, ..Layout::unique() };
        let mut added = Vec::new();
        for (family, totals) in source.families.iter().zip(totals) {
            let Some(Totals { has_count, has_sum }) = totals else {
                let series = self.without_duplicates(filter, source, family);
                if !series.is_empty() {
                    layout.families.push(FamilyLayout { series, ..family.clone() });
                }
                continue;
            };
            let parts = [
                (has_count, Total::Count, "_count", Kind::Counter),
                (has_sum, Total::Sum, "_sum", Kind::FloatCounter),
            ];
            for (is_exported, total, suffix, kind) in parts {
                let name = format!("{}{suffix}", family.definition.name);
                let scraped = source.family(&name).map(|scraped| scraped.definition.clone());
                if is_exported && scraped.as_ref().is_none_or(|other| !is_histogram(other.kind)) {
                    let help = &family.definition.help;
                    let counter = || Arc::new(Definition::new(&name, help, kind, Unit::None));
                    let definition = scraped.unwrap_or_else(counter);
                    let series = self.add_counters(total, definition.kind, family, source.scalars);
                    added.push((definition, series));
                }
            }
        }
        for (definition, mut series) in added {
            let has_name = |family: &FamilyLayout| family.definition.name == definition.name;
            if source.family(&definition.name).is_some()
                && let Some(index) = layout.families.iter().position(has_name)
            {
                series.extend(layout.families.swap_remove(index).series.iter().cloned());
                series.sort_by(|a, b| a.labels.cmp(&b.labels));
            }
            layout.push_family(definition, series.into());
        }
        layout.families.sort_by(|a, b| a.definition.name.cmp(&b.definition.name));
        layout.scalars = source.scalars + self.counters.len();
        self.layout = Some(Arc::new(layout));
    }

    /// Returns the series of `family`, except those whose samples a histogram has too.
    fn without_duplicates(
        &mut self,
        filter: &Filter,
        layout: &Layout,
        family: &FamilyLayout,
    ) -> SeriesList {
        let Some(histogram) = histogram_beside(layout, family) else {
            return family.series.clone();
        };
        let series = family.series.iter().filter(|series| histogram.find(&series.labels).is_none());
        let series = Vec::from_iter(series.cloned());
        let name = &family.definition.name;
        if series.len() < family.series.len() && self.logged.insert(name.clone()) {
            let message = format!(
                "{}: a sum of the histogram `{}` omits the sources that export `{name}` without \
                 buckets; keep the label that distinguishes them, or give them the same filter",
                filter.export, histogram.definition.name
            );
            log_message(Level::Warn, message);
        }
        series.into()
    }

    /// Adds a counter for each series of `histograms`. The scalars from `first_index` on are free.
    fn add_counters(
        &mut self,
        total: Total,
        kind: Kind,
        histograms: &FamilyLayout,
        first_index: usize,
    ) -> Vec<SeriesLayout> {
        let source = if total == Total::Sum { sum_source() } else { ValueSource::One };
        let mut series = Vec::new();
        for histogram in &histograms.series {
            let value_index = first_index + self.counters.len();
            self.counters.push((total, kind, histogram.value_index));
            series
                .push(SeriesLayout { value_index, ..counter_of(total, histogram, source.clone()) });
        }
        series
    }
}

/// Returns a source that marks a counter as a sum of values, so that encoders of deltas do not take
/// a negative value for a reset. Its store is never read.
fn sum_source() -> ValueSource {
    let is_scraped = false;
    let store = Arc::new(ValueStore::new(is_scraped));
    let sum = ExternalSeries::new(store, StoreIndex::Scalar(0), Role::SummarySum, Start::ZERO);
    ValueSource::External(Arc::new(sum))
}

/// Returns the count or the sum of `histogram`, as a series that starts and ends with it.
fn counter_of(total: Total, histogram: &SeriesLayout, source: ValueSource) -> SeriesLayout {
    let mut hasher = DefaultHasher::new();
    (total, histogram.first_identity()).hash(&mut hasher);
    // The highest bit avoids the IDs of real registrations, which count up from one.
    let id = hasher.finish() | (1 << 63);
    let series = SeriesLayout::new(histogram.labels.clone(), source, id, histogram.created());
    let convert = |baseline: &Baseline| {
        baseline.histogram().map(|histogram| match total {
            Total::Count => Baseline::Integer(histogram.count()),
            Total::Sum => Baseline::Float(histogram.sum_exported()),
        })
    };
    match histogram.start().converted(convert) {
        Some(start) if !(start.has_time() && start.is_zero()) => series.with_start(start),
        _ => series,
    }
}
