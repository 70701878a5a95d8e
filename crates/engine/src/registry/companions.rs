//! Keeps gauges such as `NAME_max` beside each series of the histograms that have
//! [peaks](crate::peaks).
//!
//! The engine adds and removes these gauges between its cut and its layout, so a snapshot has the
//! gauge of every histogram that has values in it. Their source is a placeholder, because the
//! engine writes their values into the snapshot itself. Like other imported metrics, they give way
//! to a metric of the application.

use super::series_labels::Labelled as _;
use super::{Registration, RegistryInner, Tables};
use crate::{Definition, Error, Kind, Unit};
use tachometer_kernel::cut::Cutter;
use tachometer_model::definition::{DefinitionExt as _, is_histogram};
use tachometer_model::layout::ValueSource;

/// A gauge that describes the recent values of a histogram.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Companion {
    suffix: &'static str,
    /// `None` for the maximum.
    pub(crate) quantile: Option<f64>,
}

impl Companion {
    pub(crate) const ALL: [Companion; 5] = [
        Companion { suffix: "max", quantile: None },
        Companion { suffix: "p50", quantile: Some(0.5) },
        Companion { suffix: "p90", quantile: Some(0.9) },
        Companion { suffix: "p99", quantile: Some(0.99) },
        Companion { suffix: "p999", quantile: Some(0.999) },
    ];

    /// Returns the companion whose name ends in `_` and `suffix`.
    pub(crate) fn with_suffix(suffix: &str) -> Option<Companion> {
        Companion::ALL.into_iter().find(|companion| companion.suffix == suffix)
    }

    /// Returns the definition of its gauges for the histogram with this name.
    pub(crate) fn of(self, histogram: &str) -> Definition {
        let help = peak_help(histogram, self.suffix);
        Definition::new(&format!("{histogram}_{}", self.suffix), &help, Kind::Gauge, Unit::None)
    }
}

/// Returns the help text of the `min` or of a [`Companion`] of `metric`. Exports recognize a peak by
/// it, also after another process has scraped it.
pub(crate) fn peak_help(metric: &str, suffix: &str) -> String {
    if let Some(quantile) = Companion::with_suffix(suffix).and_then(|it| it.quantile) {
        return format!("The {quantile} quantile of the recent values of {metric}.");
    }
    let adjective = if suffix == "min" { "smallest" } else { "largest" };
    format!("The {adjective} recent value of {metric}.")
}

impl RegistryInner {
    /// Whether series were added or removed since the layout with this ID was built.
    pub(crate) fn has_changed_since(&self, layout_id: u64, _locked: &Cutter) -> bool {
        !self.lock().edits.is_empty_since(layout_id)
    }

    /// Gives each series of a histogram the companions that `is_selected`, and removes those of series
    /// that are gone. Returns the name and the error of a gauge that could not be registered.
    pub(crate) fn update_companions(
        &self,
        is_selected: impl Fn(&str, Companion) -> bool,
        _locked: &Cutter,
    ) -> Option<(String, Error)> {
        let companions = |name: &str| {
            Companion::ALL.map(|it| is_selected(name, it).then_some(it)).into_iter().flatten()
        };
        let mut tables = self.lock();
        let mut names = std::mem::take(&mut tables.histograms_with_companions);
        let selected = tables.families.iter();
        let selected = selected.filter(|(name, family)| {
            is_histogram(family.definition.kind)
                && !family.is_summary()
                && companions(name).next().is_some()
        });
        names.extend(selected.map(|(name, _)| name.clone()));
        drop(tables);

        let mut refusal = None;
        for name in names {
            for gauge in companions(&name).map(|companion| companion.of(&name)) {
                let mut tables = self.lock();
                tables.remove_gauges(&gauge, Some(&name));
                if let Err(error) = tables.add_gauges(&gauge, name.clone()) {
                    refusal = Some((gauge.name, error));
                }
            }
        }
        refusal
    }
}

impl Tables {
    /// Removes the companions of all histograms.
    pub(super) fn remove_companions(&mut self) {
        for name in std::mem::take(&mut self.histograms_with_companions) {
            for companion in Companion::ALL {
                self.remove_gauges(&companion.of(&name), None);
            }
        }
    }

    /// Adds a series to `gauge` for each series of `histogram` that has none.
    fn add_gauges(&mut self, gauge: &Definition, histogram: String) -> Result<(), Error> {
        let family = self.families.get(&histogram);
        if !family.is_some_and(|it| is_histogram(it.definition.kind) && !it.is_summary()) {
            return Ok(());
        }
        gauge.check()?;
        self.displace_placeholders(gauge, None);
        self.check_identical(gauge)?;
        let family = &self.families[&histogram];
        let gauges = self.families.get(&gauge.name);
        let missing = family.series.iter().map(|series| series.labels());
        let missing =
            missing.filter(|labels| gauges.is_none_or(|all| all.series.get(*labels).is_none()));
        let missing: Vec<_> = missing.map(|labels| labels.to_labels()).collect();
        if gauges.is_none() && !missing.is_empty() {
            self.family_unchecked(gauge).is_imported = true;
            self.had_imported_series = true;
        }
        for labels in missing {
            let definition = self.families[&gauge.name].definition.clone();
            self.insert(&Registration::without_slot(definition, ValueSource::One, None, labels));
        }
        self.histograms_with_companions.insert(histogram);
        Ok(())
    }

    /// Removes the series that `add_gauges` gave to `gauge`, except those that `histogram` has.
    fn remove_gauges(&mut self, gauge: &Definition, histogram: Option<&str>) {
        let gauges = self.families.get(&gauge.name);
        let Some(gauges) = gauges.filter(|family| *family.definition == *gauge) else { return };
        let histogram = histogram.and_then(|name| self.families.get(name));
        let histogram = histogram.filter(|family| is_histogram(family.definition.kind));
        let unused = gauges.series.iter().filter(|series| {
            matches!(series.source(), ValueSource::One)
                && histogram.is_none_or(|family| family.series.get(series.labels()).is_none())
        });
        for registration in Vec::from_iter(unused.map(|series| series.registration.clone())) {
            self.remove(&registration, registration.labels_at(0));
        }
        self.remove_family_if_unused(&gauge.name);
    }
}
