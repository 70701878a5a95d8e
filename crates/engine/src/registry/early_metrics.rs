//! Metrics that are registered without making the registry's [settings](super::settings) final.
//!
//! The first use of a global struct registers all of its fields, and can come before the program
//! has read its configuration. Such a family follows a later limit. A histogram keeps its precision
//! and bounds, because its handles hold them, so a later setting that differs is logged.

#[cfg(feature = "derive")]
use super::Registry;
use super::Tables;
use super::settings::narrowest_match;
use crate::Precision;
use crate::logging::{Level, log_message};
use tachometer_model::definition::{DefinitionExt as _, is_histogram};

/// What a metric has taken from the settings.
#[derive(Debug)]
pub(crate) struct EarlyMetric {
    pub(crate) name: String,
    /// The precision that it has, unless the settings have no effect on that.
    pub(crate) precision: Option<Precision>,
    /// The precision that its declaration states.
    pub(crate) stated_precision: Option<Precision>,
    pub(crate) has_default_limit: bool,
}

#[cfg(feature = "derive")]
impl Registry {
    /// Keeps `metric`, which has just been registered, up to date with the settings.
    pub(crate) fn follow_settings(&self, metric: EarlyMetric) {
        self.inner.with_tables(|tables| {
            // Another thread may have changed the settings during the registration.
            tables.update_limit(&metric);
            if tables.settings.finalized_by.is_none() {
                tables.early_metrics.push(metric);
            }
        });
    }
}

impl Tables {
    /// Applies the settings, which have just changed, to the early metrics.
    pub(super) fn update_early_metrics(&mut self) {
        self.giving_way.disown_placeholders();
        let mut unchanged = Vec::new();
        for metric in &self.early_metrics {
            self.update_limit(metric);
            if self.differs_from_settings(metric) {
                unchanged.push(metric.name.as_str());
            }
        }
        if !unchanged.is_empty() {
            let message = format!(
                "the histograms {unchanged:?} keep their precision and bounds, because their \
                 `global!` struct was used before the registry was configured; configure it earlier"
            );
            log_message(Level::Warn, message);
        }
    }

    fn update_limit(&self, metric: &EarlyMetric) {
        let Some(family) = self.families.get(&metric.name) else { return };
        for entry in family.dynamic_families.iter() {
            if metric.has_default_limit && entry.family.constant_labels().len() == 0 {
                entry.family.set_limit(self.settings.configured.family_limit);
            }
        }
    }

    fn differs_from_settings(&self, metric: &EarlyMetric) -> bool {
        let settings = &self.settings.configured;
        let wanted = settings.precision_for(&metric.name, metric.stated_precision);
        if metric.precision.is_some_and(|precision| precision != wanted) {
            return true;
        }
        let Some(family) = self.families.get(&metric.name) else { return false };
        let definition = &family.definition;
        is_histogram(definition.kind)
            && narrowest_match(&settings.buckets, &metric.name)
                .is_some_and(|buckets| buckets.bounds(definition.unit) != definition.bounds())
    }
}
