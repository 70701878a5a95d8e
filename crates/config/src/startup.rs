//! The checks that precede startup. `tacho config check` and `tachometer::start` share them, so
//! they accept the same files.

use super::error::KeyError;
use super::tables::Table as _;
use super::{Config, ConfigError, LoadedConfig, SharedConfig};
use std::path::Path;
use tachometer_engine::Kind;
use tachometer_engine::naming::checked_labels;

impl Config {
    /// Loads and fully checks the configuration file at `path`, including overrides from the
    /// environment. Returns the configuration and a description of what it would do.
    ///
    /// Use this to check a configuration before starting a process with it. Secrets are resolved
    /// and referenced files are read, but the description includes the contents of neither.
    ///
    /// # Errors
    /// See [`Config::load_checked`].
    pub fn check_file(path: impl AsRef<Path>) -> Result<(Config, String), ConfigError> {
        let (config, shared, variables) = Config::load_for_startup(Some(path.as_ref()), None)?;
        let description = config.describe(&shared, &variables);
        #[cfg(all(feature = "history", feature = "rules"))]
        let description = description + &config.retention_warnings();
        Ok((config, description))
    }

    /// Like [`Config::load_all`], but also runs the checks of [`Config::check_for_startup`].
    ///
    /// `address` is used for the listener if neither the file nor the environment sets one.
    ///
    /// # Errors
    /// Returns the errors of [`Config::load_all`] and [`Config::check_for_startup`], with line
    /// numbers.
    pub fn load_checked(
        path: Option<&Path>,
        address: Option<&str>,
    ) -> Result<(Config, SharedConfig), ConfigError> {
        Config::load_for_startup(path, address).map(|(config, shared, _)| (config, shared))
    }

    /// Like [`Config::check`], but also resolves secrets, reads the referenced files, and checks
    /// that every section can take effect. This starts nothing and writes nothing.
    ///
    /// # Errors
    /// Returns an error if a value is invalid, a secret or a referenced file is missing or invalid,
    /// or a section needs the history while that is disabled.
    pub fn check_for_startup(&self, shared: &SharedConfig) -> Result<(), ConfigError> {
        self.check()?;
        self.check_startup(shared).map_err(|key_error| key_error.without_position())
    }

    fn load_for_startup(
        path: Option<&Path>,
        address: Option<&str>,
    ) -> Result<LoadedConfig, ConfigError> {
        let (text, (config, shared, variables)) = Config::load_with(path, address)?;
        config.check_startup(&shared).map_err(|key_error| match path {
            Some(path) => key_error.in_text(&text).in_file(path),
            None => key_error.without_position(),
        })?;
        Ok((config, shared, variables))
    }

    /// Runs the checks that [`Config::check_for_startup`] adds to those of [`Config::check`].
    fn check_startup(&self, shared: &SharedConfig) -> Result<(), KeyError> {
        shared.budget.check()?;
        shared.scrape.check()?;
        shared.worst.check()?;
        shared.peaks.check()?;
        let labels = shared.external_labels.clone().into_iter().collect();
        checked_labels(labels, Kind::Gauge)
            .map_err(|error| KeyError::at_key(&["rules", "external_labels"], error))?;
        self.check_history()?;
        #[cfg(feature = "http")]
        self.listener.check_secrets_and_files()?;
        #[cfg(feature = "backend")]
        self.history.check_secrets_and_files()?;
        #[cfg(all(feature = "history", feature = "rules"))]
        self.rules.check_secrets_and_files()?;
        #[cfg(feature = "notify")]
        for (name, handler) in &self.notify {
            handler.check_secrets_and_files(name)?;
        }
        #[cfg(feature = "source")]
        for (name, source) in &self.sources {
            source.check_secrets_and_files(name)?;
        }
        #[cfg(feature = "push")]
        for (name, target) in &self.targets {
            target.check_secrets_and_files(name)?;
        }
        Ok(())
    }

    /// If the history is enabled, checks that its directory is not a file. Otherwise, checks that
    /// no section needs the history.
    fn check_history(&self) -> Result<(), KeyError> {
        if self.history.enabled {
            let file = self.history.directory.as_ref().filter(|path| path.is_file());
            return file.map_or(Ok(()), |file| {
                let reason = format!("{} is a file; expected a directory", file.display());
                Err(KeyError::at(&["history", "directory"], reason))
            });
        }
        let dependents = [
            ("rules", !self.rules.non_default_keys().is_empty()),
            ("alerts", self.alerts.thresholds().next().is_some()),
            ("notify", !self.notify.is_empty()),
        ];
        let reason = "rules are evaluated over the history, but `history.enabled` is false; enable the history or remove \
                      this section";
        let dependent = dependents.into_iter().find(|(_, is_set)| *is_set);
        dependent.map_or(Ok(()), |(section, _)| Err(KeyError::at(&[section], reason)))
    }
}
