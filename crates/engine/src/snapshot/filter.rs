//! A snapshot of some of a snapshot's series.

use super::{Columns, Snapshot};
use crate::Kind;
use crate::registry::layout::{FamilyLayout, Layout, SeriesLayout};
use std::sync::Arc;

impl Snapshot {
    /// This snapshot with only the series that `keep` wants, of which it is told the name and the labels. The generation,
    /// the time and what is known about completeness stay. What refused handles recorded
    /// ([`Snapshot::rejected_records`]) is asked for once, without labels, as `tachometer_rejected_records_total`.
    ///
    /// Cost: a call of `keep` for each series and a copy of what it wants. Histograms are shared, not copied. An encoder
    /// that is given the result renders its identities anew, so give it one of its own.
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
        let all = &self.columns;
        let mut layout = Layout::unique();
        let mut some = Columns::default();
        for FamilyLayout { definition, bounds, series } in &all.layout.families {
            let wanted = series.iter().filter(|one| keep(&definition.name, &one.labels));
            let series: Vec<SeriesLayout> = wanted
                .map(|one| {
                    let value = if definition.kind == Kind::Histogram {
                        some.push(all.histogram(one.value));
                        some.histograms.len() - 1
                    } else {
                        some.scalars.push(all.scalars[one.value]);
                        some.scalars.len() - 1
                    };
                    SeriesLayout { value, ..one.clone() }
                })
                .collect();
            if !series.is_empty() {
                let (definition, bounds) = (definition.clone(), bounds.clone());
                layout.families.push(FamilyLayout { definition, bounds, series });
            }
        }
        (layout.scalars, layout.histograms) = (some.scalars.len(), some.histograms.len());
        some.layout = Arc::new(layout);
        let rejected = keep(super::REJECTED_RECORDS, &[]).then(|| self.rejected.clone());
        Snapshot {
            columns: some,
            rejected: rejected.unwrap_or_default(),
            reasons: self.reasons.clone(),
            stragglers: self.stragglers.clone(),
            ..*self
        }
    }
}
