//! Operator settings, loaded from TOML and environment variables. Requires the `config` feature.
//!
//! ```
//! use tachometer::config::Config;
//! let (config, shared) = Config::parse_all(
//!     r#"
//!     [engine]
//!     interval = "500ms"
//!     labels = { node = "n1" }
//!     "#,
//! )?;
//! shared.apply()?;
//! let engine = config.engine.builder().start()?;
//! assert_eq!(engine.interval(), std::time::Duration::from_millis(500));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! An unknown key or an invalid value is an error that names the key, the line and what was
//! expected. Omitted keys have their default values, so an empty file is valid. [`EXAMPLE`] shows
//! every key.
//!
//! `tachometer::start_from_file` (feature `start`) applies every section. An application that
//! starts the components itself must apply each section that it supports, with the function that
//! the following table lists.
//!
//! | Section | Configures | Applied by |
//! |---|---|---|
//! | `[process]` | Shards, address space and the barrier mode | [`ProcessConfig::apply`], before the first metric is registered |
//! | `[recording]` | Histogram precision, the family limit and sampling | [`RecordingConfig::apply`], before the engine starts |
//! | `[budget]` | The total memory and CPU budget | [`BudgetConfig::apply`] |
//! | `[engine]` | The snapshot interval, labels and the engine's own metrics | [`EngineConfig::builder`] |
//! | `[history]` | Tiers, size limits, the directory and the query backend | `HistoryConfig::start` (feature `history`) and `HistoryConfig::backend` (feature `backend`) |
//! | `[queries]` | Memory, sample and time limits per request, and the PromQL dialect | `QueriesConfig::apply` (feature `promql`), before the listener and rules are created |
//! | `[scrape]` | Sums over a label in `/metrics` | `ScrapeConfig::apply`, before the listener is created |
//! | `[worst]` | Exporting only the worst values of a label | [`WorstConfig::apply`], before the engine starts |
//! | `[peaks]` | Recent maxima of histograms, and the window of all peaks | [`PeaksConfig::apply`], before the engine starts |
//! | `[formats]` | Optional parts of the exposition formats | `FormatsConfig::apply`, before the listener and targets are created |
//! | `[listener]` | The address, TLS, credentials, allowed networks and limits | `ListenerConfig::bind` (feature `http`) |
//! | `[rules]`, `[alerts]` | Rule files and alert thresholds | `Config::rule_manager` (features `history` and `rules`) |
//! | `[notify.NAME]` | Alert notification handlers | `Config::notifier` (feature `notify`) |
//! | `[health]` | Which states count as unhealthy or not ready | `HealthConfig::builder` (feature `health`) |
//! | `[sources.NAME]` | External sources to poll | `Config::sources` (feature `source`) |
//! | `[push]`, `[targets.NAME]` | Push targets | `Config::pusher` (feature `push`) |
//!
//! [`Config::load_all`] loads all sections from a file, and [`Config::parse_all`] from a string.
//! [`SharedConfig::apply`] applies `[budget]`, `[queries]`, `[formats]`, `[scrape]`, `[worst]` and
//! `[peaks]`.
//!
//! Environment variables override single keys ([`Config::parse_with`]):
//! `TACHOMETER_ENGINE_INTERVAL=250ms` sets `interval` in `[engine]`.
//!
//! A [`Secret`] can be written inline or read from a file or an environment variable. It is
//! resolved when the component that uses it is created, and a file is read again when it changes.
//! Secrets do not appear in errors, `Debug` output, serialized configurations, or the status that
//! the listener and pusher report.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod budget;
mod describe;
mod engine;
mod error;
mod files;
mod formats;
mod health;
mod history;
mod http;
mod keys;
mod listener;
mod notify;
mod overrides;
mod peaks;
#[cfg(feature = "push")]
mod push;
mod queries;
mod recording;
mod rules;
mod scrape;
mod secret;
mod shared;
mod size;
mod sources;
mod startup;
mod tables;
mod target;
#[cfg(test)]
mod tests;
mod url;
mod worst;

pub use budget::BudgetConfig;
pub use engine::{Barrier, EngineConfig, ProcessConfig};
pub use error::ConfigError;
pub use formats::FormatsConfig;
pub use health::{HealthConfig, HealthLevel};
pub use history::{HistoryConfig, HistoryTier};
pub use listener::{ListenerConfig, ListenerTls};
pub use notify::{NotifyConfig, NotifyType};
pub use overrides::service_variables;
pub use peaks::PeaksConfig;
pub use queries::QueriesConfig;
pub use recording::{Figures, RecordingConfig};
pub use rules::RulesConfig;
pub use scrape::ScrapeConfig;
pub use secret::Secret;
pub use shared::SharedConfig;
pub use size::parse_size;
pub use sources::{SourceConfig, SourceMetric, SourceMetricType, SourceType};
pub use tachometer_rules::Span;
pub use tachometer_rules::{AlertConfig, ConsensusKind};
pub use target::{
    PushConfig, TargetConfig, TargetFormat, TargetTemporality, TargetType, TargetVersion,
};
pub use url::TargetUrl;
pub use worst::WorstConfig;

use error::KeyError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use tachometer_support::input::{read_at_most, text::decoded};
use tachometer_support::limits::{
    MAX_CONFIG_BYTES, MAX_NOTIFY_ENDPOINTS, MAX_PUSH_TARGETS, MAX_SOURCES,
};

/// An example configuration that documents every key and its default.
pub const EXAMPLE: &str = include_str!("example.toml");

/// All operator settings except those in [`SharedConfig`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "ConfigFile")]
pub struct Config {
    /// Process-wide settings.
    pub process: ProcessConfig,
    /// Settings of the engine that takes snapshots.
    pub engine: EngineConfig,
    /// Histogram precision, the family limit and sampling.
    pub recording: RecordingConfig,
    /// The in-process time series store.
    pub history: HistoryConfig,
    /// The HTTP listener.
    pub listener: ListenerConfig,
    /// Rules that the process evaluates.
    pub rules: RulesConfig,
    /// Alert thresholds.
    pub alerts: AlertConfig,
    /// Alert notification handlers, by name.
    pub notify: BTreeMap<String, NotifyConfig>,
    /// Which health states count as unhealthy or not ready.
    pub health: HealthConfig,
    /// External sources to poll, by name.
    pub sources: BTreeMap<String, SourceConfig>,
    /// Settings shared by all push targets.
    pub push: PushConfig,
    /// Push targets, by name.
    pub targets: BTreeMap<String, TargetConfig>,
}

/// All sections of a configuration file, as they are deserialized.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table of settings")]
struct ConfigFile {
    process: ProcessConfig,
    engine: EngineConfig,
    recording: RecordingConfig,
    history: HistoryConfig,
    queries: QueriesConfig,
    budget: BudgetConfig,
    formats: FormatsConfig,
    scrape: ScrapeConfig,
    worst: WorstConfig,
    peaks: PeaksConfig,
    listener: ListenerConfig,
    rules: rules::AllRulesKeys,
    alerts: AlertConfig,
    notify: BTreeMap<String, NotifyConfig>,
    health: HealthConfig,
    sources: BTreeMap<String, SourceConfig>,
    push: PushConfig,
    targets: BTreeMap<String, TargetConfig>,
}

/// A configuration, and the names of the environment variables that overrode its keys.
type LoadedConfig = (Config, SharedConfig, Vec<String>);

impl ConfigFile {
    /// Reads `text` and checks the types of its values, but not their ranges.
    fn parse(text: &str) -> Result<ConfigFile, ConfigError> {
        toml::from_str(text).map_err(|error| ConfigError::from_toml_error(text, &error))
    }

    fn split(self) -> (Config, SharedConfig) {
        let (rules, (external_labels,)) = self.rules.split();
        let config = Config {
            process: self.process,
            engine: self.engine,
            recording: self.recording,
            history: self.history,
            listener: self.listener,
            rules,
            alerts: self.alerts,
            notify: self.notify,
            health: self.health,
            sources: self.sources,
            push: self.push,
            targets: self.targets,
        };
        (
            config,
            SharedConfig {
                queries: self.queries,
                budget: self.budget,
                formats: self.formats,
                scrape: self.scrape,
                worst: self.worst,
                peaks: self.peaks,
                external_labels,
            },
        )
    }
}

impl From<ConfigFile> for Config {
    fn from(file: ConfigFile) -> Config {
        let (config, shared) = file.split();
        shared.discard();
        config
    }
}

impl Config {
    /// Parses and validates a TOML configuration.
    ///
    /// A `Config` cannot hold `[budget]`, `[queries]`, `[formats]`, `[scrape]`, `[worst]`,
    /// `[peaks]` or `[rules.external_labels]`, so this discards those sections, and logs a warning
    /// if `text` changes one of them.
    ///
    /// # Errors
    /// See [`Config::parse_all`].
    #[deprecated(note = "discards sections such as `[budget]`; use `Config::parse_all`")]
    pub fn parse(text: &str) -> Result<Config, ConfigError> {
        let (config, shared) = Config::parse_all(text)?;
        shared.discard();
        Ok(config)
    }

    /// Parses and validates all sections of a TOML configuration. Unlike [`Config::load_all`], this
    /// does not read the environment.
    ///
    /// # Errors
    /// Returns an error, with the line number, if `text` is not valid TOML or has an unknown key or
    /// an invalid value.
    pub fn parse_all(text: &str) -> Result<(Config, SharedConfig), ConfigError> {
        let (config, shared) = ConfigFile::parse(text)?.split();
        config.check_all().map_err(|key_error| key_error.in_text(text))?;
        Ok((config, shared))
    }

    /// Validates a configuration that was built in code, in the same way as [`Config::parse_all`].
    /// This does not read files or secrets.
    ///
    /// # Errors
    /// Returns an error that names the key with an invalid value and what was expected.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.check_all().map_err(|key_error| key_error.without_position())
    }

    fn check_all(&self) -> Result<(), KeyError> {
        self.process.check()?;
        self.engine.check()?;
        self.recording.check()?;
        self.history.check()?;
        self.listener.check()?;
        self.rules.check()?;
        let alerts = self.alerts.check();
        alerts.map_err(|(key, reason)| KeyError::at(&["alerts", key], reason))?;
        for (section, count, limit) in [
            ("notify", self.notify.len(), MAX_NOTIFY_ENDPOINTS),
            ("sources", self.sources.len(), MAX_SOURCES),
            ("targets", self.targets.len(), MAX_PUSH_TARGETS),
        ] {
            if count > limit {
                let reason =
                    format!("there are {count} of these sections, but the limit is {limit}");
                return Err(KeyError::at(&[section], reason));
            }
        }
        for (name, handler) in &self.notify {
            handler.check(name)?;
        }
        for (name, source) in &self.sources {
            source.check(name)?;
        }
        for (name, target) in &self.targets {
            target.check(name)?;
        }
        Ok(())
    }

    /// Loads the configuration file at `path` and applies overrides from the environment.
    ///
    /// This discards the sections of [`SharedConfig`], and logs a warning if the file changes one
    /// of them.
    ///
    /// # Errors
    /// See [`Config::load_all`].
    #[deprecated(note = "discards sections such as `[budget]`; use `Config::load_all`")]
    pub fn load(path: impl AsRef<Path>) -> Result<Config, ConfigError> {
        let (config, shared) = Config::load_all(Some(path.as_ref()))?;
        shared.discard();
        Ok(config)
    }

    /// Returns the text of the file at `path` (empty if there is no path), and the resulting
    /// configuration. `address` replaces the listener's default address.
    fn load_with(
        path: Option<&Path>,
        address: Option<&str>,
    ) -> Result<(String, LoadedConfig), ConfigError> {
        let in_file = |error: ConfigError| match path {
            Some(path) => error.in_file(path),
            None => error,
        };
        let text = path.map(read).transpose().map_err(in_file)?.unwrap_or_default();
        let directory = path.and_then(Path::parent);
        let loaded = overrides::apply(&text, directory, address, std::env::vars_os());
        // An error without a position comes from an environment variable, not from the file.
        let loaded = loaded.map_err(|error| match error.place {
            Some(_) => in_file(error),
            None => error,
        })?;
        Ok((text, loaded))
    }

    /// Parses `text` and applies overrides from `environment`. Returns the configuration and the
    /// names of the variables that were applied.
    ///
    /// The upper-case variable `TACHOMETER_SECTION_KEY` sets `key` in `[section]`. Its value is
    /// parsed as TOML, or used as a plain string if that fails. An empty variable is treated as
    /// unset. Variables with another prefix are ignored, as are those that Kubernetes sets for a
    /// service named `tachometer` (see [`service_variables`]).
    ///
    /// This discards the sections of [`SharedConfig`], and logs a warning if one of them is
    /// changed. [`Config::load_all`] returns them.
    ///
    /// ```
    /// use tachometer::config::Config;
    /// let environment = [("TACHOMETER_ENGINE_INTERVAL", "250ms"), ("PATH", "/bin")];
    /// let (config, names) = Config::parse_with("", environment)?;
    /// assert_eq!(config.engine.interval.to_string(), "250ms");
    /// assert_eq!(names, ["TACHOMETER_ENGINE_INTERVAL"]);
    /// # Ok::<(), tachometer::config::ConfigError>(())
    /// ```
    ///
    /// # Errors
    /// Returns the errors of [`Config::parse_all`], or an error that names the variable if it
    /// matches no key or has an invalid value.
    pub fn parse_with<K: Into<OsString>, V: Into<OsString>>(
        text: &str,
        environment: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(Config, Vec<String>), ConfigError> {
        let environment = environment.into_iter().map(|(key, value)| (key.into(), value.into()));
        let (config, shared, names) = overrides::apply(text, None, None, environment)?;
        shared.discard();
        Ok((config, names))
    }
}

fn read(path: &Path) -> Result<String, ConfigError> {
    let file = std::fs::File::open(path).map_err(|error| {
        ConfigError::new(format!(
            "the file cannot be opened: {error}; `tacho config example` prints one to start from"
        ))
    })?;
    let text = read_at_most(file, MAX_CONFIG_BYTES)
        .map_err(|error| ConfigError::new(format!("the file cannot be read: {error}")))?
        .ok_or_else(|| {
            ConfigError::new(format!("the file is longer than {MAX_CONFIG_BYTES} bytes"))
        })?;
    decoded(&text).map_err(ConfigError::new)
}
