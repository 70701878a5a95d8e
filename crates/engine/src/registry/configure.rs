//! Applies [settings](super::settings) to a registry, and reads them.

use super::settings::{RegistrySettings, check_settings, narrowest_match};
use super::{Registry, Tables};
use crate::logging::{Level, log_message};
use crate::{Buckets, Error, Kind, Precision, Unit};
use tachometer_kernel::locks;
use tachometer_model::definition::as_exported;

impl Registry {
    /// Applies settings to the whole registry, including its views.
    ///
    /// Call this before registering any histogram or family with run-time labels, and before
    /// starting the registry's engine. For [`Registry::global`], call it at the start of `main`.
    /// Applying the same settings again has no effect. Settings add no cost to recording.
    ///
    /// The structs of `global!` do not count as registered here. If one has been used, its families
    /// take the new limit, but its histograms keep their precision and bounds, which is logged.
    ///
    /// # Errors
    /// Returns an error if a `Histogram` or a family with run-time labels is already registered, as
    /// is the case once an engine has started. Also returns an error if a pattern is invalid, or the
    /// series limit is out of range.
    pub fn configure(&self, settings: RegistrySettings) -> Result<(), Error> {
        check_settings(&settings)?;
        let setup = locks::setup();
        let mut tables = self.inner.lock();
        if tables.settings.configured == settings {
            return Ok(());
        }
        if let Some(name) = &tables.settings.finalized_by {
            let reason = format!(
                "{name} is already registered; configure the registry before registering any \
                 metric in it and before starting its engine"
            );
            return Err(Error::InvalidSetting { setting: "registry settings", reason });
        }
        tables.settings.configured = settings;
        tables.update_early_metrics();
        // A float histogram does not make the settings final, and its bounds cannot change.
        let configured = &tables.settings.configured.buckets;
        let missed = tables.families.keys().find(|name| {
            let bounds = float_buckets(&tables, name).zip(narrowest_match(configured, name));
            // The early metrics have just had a warning of their own.
            let list = |buckets: Buckets| buckets.bounds(Unit::None);
            bounds.is_some_and(|(registered, configured)| list(registered) != list(configured))
                && !tables.early_metrics.iter().any(|metric| metric.name == **name)
        });
        let missed = missed.cloned();
        drop((tables, setup));
        if let Some(name) = missed {
            let message = format!(
                "ignored `buckets_of` for {name:?} and any other histogram that is already \
                 registered; configure the registry before registering any metric in it"
            );
            log_message(Level::Warn, message);
        }
        Ok(())
    }

    /// Returns the precision of the metric `name`. `explicit` is the precision that was set on the
    /// metric itself, if any.
    ///
    /// For a histogram, this call makes the registry's settings final: [`Registry::configure`] can
    /// no longer change them.
    pub(crate) fn precision_of(
        &self,
        kind: Kind,
        name: &str,
        explicit: Option<Precision>,
    ) -> Precision {
        if kind != Kind::Histogram {
            return explicit.unwrap_or(Precision::Two);
        }
        if self.gives_way.is_global() {
            return self
                .inner
                .with_tables(|tables| tables.settings.configured.precision_for(name, explicit));
        }
        let finalize =
            || self.inner.with_tables(|tables| Box::new(tables.settings.finalize(name).clone()));
        self.inner.final_settings.get_or_init(finalize).precision_for(name, explicit)
    }
}

/// Returns the configured [family limit](RegistrySettings::family_limit). The settings can still
/// be changed after this call.
pub fn configured_family_limit(registry: &Registry) -> usize {
    chosen_family_limit(registry).unwrap_or(crate::limits::DEFAULT_FAMILY_LIMIT)
}

/// Like [`configured_family_limit`], but returns `None` instead of the default.
pub fn chosen_family_limit(registry: &Registry) -> Option<usize> {
    registry.inner.with_tables(|tables| tables.settings.configured.family_limit)
}

/// Returns the bounds that are configured for the histogram `name`, if any.
pub fn configured_buckets(registry: &Registry, name: &str) -> Option<Buckets> {
    registry.inner.with_tables(|tables| narrowest_match(&tables.settings.configured.buckets, name))
}

/// Like [`configured_buckets`], for a float histogram. If one was registered before the settings
/// were applied, this returns its bounds, so that it can still be registered again.
pub(super) fn configured_float_buckets(registry: &Registry, name: &str) -> Option<Buckets> {
    registry.inner.with_tables(|tables| {
        let configured = narrowest_match(&tables.settings.configured.buckets, name)?;
        Some(float_buckets(tables, name).unwrap_or(configured))
    })
}

/// Returns the bounds of `name`, if the application has registered it as a float histogram.
fn float_buckets(tables: &Tables, name: &str) -> Option<Buckets> {
    let metric = tables.families.get(name)?;
    if metric.is_imported || tables.is_placeholder(metric) {
        return None;
    }
    let exported = as_exported(&metric.definition);
    (exported.kind == Kind::FloatHistogram).then_some(exported.buckets)
}
