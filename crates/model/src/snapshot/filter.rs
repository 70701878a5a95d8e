//! Filters the series of a snapshot.

use super::slow::SlowOperationParts;
use super::{Columns, Snapshot};
use crate::definition::is_histogram;
use crate::layout::{FamilyLayout, Layout, SeriesLayout};
use std::sync::Arc;

impl Snapshot {
    /// Returns a snapshot with only the series for which `keep(name, labels)` returns `true`. The
    /// generation, time and completeness are unchanged. To decide whether
    /// [`Snapshot::rejected_records`] are included, `keep` is called once with
    /// `tachometer_rejected_records_total` and no labels.
    ///
    /// This calls `keep` for each series and copies those that it selects. Histograms are shared,
    /// not copied. An encoder caches the names and labels of the last snapshot that it encoded, so
    /// use separate encoders for filtered and unfiltered snapshots.
    ///
    /// ```
    /// use tachometer::{Engine, Registry};
    /// let registry = Registry::new();
    /// registry.counter("requests_total", "Requests.")?.add(3);
    /// registry.counter("errors_total", "Errors.")?;
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// let errors = engine.refresh().filtered(|name, _labels| name.starts_with("errors"));
    /// assert_eq!(errors.counter("errors_total")?, 0);
    /// assert!(errors.counter("requests_total").is_err());
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn filtered(&self, mut keep: impl FnMut(&str, &[(String, String)]) -> bool) -> Snapshot {
        let unfiltered = &self.columns;
        let mut layout = Layout::unique();
        let mut subset = Columns::default();
        let mut buffer = Vec::new();
        for FamilyLayout { definition, bounds, series } in &unfiltered.layout.families {
            let mut selected = Vec::new();
            for candidate in series {
                if !keep(&definition.name, candidate.labels.in_buffer(&mut buffer)) {
                    continue;
                }
                let value_index = if is_histogram(definition.kind) {
                    subset.push(unfiltered.histogram_row(candidate.value_index));
                    subset.histograms.len() - 1
                } else {
                    subset.scalars.push(unfiltered.scalars[candidate.value_index]);
                    subset.scalars.len() - 1
                };
                selected.push(SeriesLayout { value_index, ..candidate.clone() });
            }
            if !selected.is_empty() {
                let (definition, bounds) = (definition.clone(), bounds.clone());
                layout.families.push(FamilyLayout { definition, bounds, series: selected.into() });
            }
        }

        layout.scalars = subset.scalars.len();
        layout.histograms = subset.histograms.len();
        subset.layout = Arc::new(layout);

        let mut header = self.header.clone();
        if !keep(super::REJECTED_RECORDS, &[]) {
            header.rejected.clear();
        }
        header.slowest.retain(|operation| {
            let labels = &SlowOperationParts::of(operation).labels;
            let family = subset.layout.family(operation.metric());
            family.is_some_and(|family| family.find(labels).is_some())
        });
        Snapshot { header, columns: subset }
    }
}
