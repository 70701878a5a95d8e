//! Applies [settings](super::settings) to a registry, and reads them.

use super::Registry;
use super::settings::{RegistrySettings, check_settings, narrowest_match};
use crate::{Buckets, Error, Kind, Precision};
use tachometer_kernel::locks;

impl Registry {
    /// Applies settings to the whole registry, including its views.
    ///
    /// Call this before registering any histogram or family with run-time labels, and before
    /// starting the registry's engine. For [`Registry::global`], call it at the start of `main`.
    /// Applying the same settings again has no effect. Settings add no cost to recording.
    ///
    /// # Errors
    /// Returns an error if a `Histogram` or a family with run-time labels is already registered, as
    /// is the case once an engine has started. Also returns an error if a pattern is invalid, or the
    /// series limit is out of range.
    pub fn configure(&self, settings: RegistrySettings) -> Result<(), Error> {
        check_settings(&settings)?;
        let _setup = locks::setup();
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
        let finalize =
            || self.inner.with_tables(|tables| Box::new(tables.settings.finalize(name).clone()));
        self.inner.final_settings.get_or_init(finalize).precision_for(name, explicit)
    }
}

/// Returns the configured [family limit](RegistrySettings::family_limit). The settings can still
/// be changed after this call.
pub fn configured_family_limit(registry: &Registry) -> usize {
    registry.inner.with_tables(|tables| tables.settings.configured.family_limit)
}

/// Returns the bounds that are configured for the histogram `name`, if any.
pub fn configured_buckets(registry: &Registry, name: &str) -> Option<Buckets> {
    registry.inner.with_tables(|tables| narrowest_match(&tables.settings.configured.buckets, name))
}
