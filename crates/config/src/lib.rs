//! Everything that an operator sets, as one structure, readable from TOML. Feature `config`.
//!
//! ```
//! use tachometer::config::Config;
//! let config = Config::parse(
//!     r#"
//!     [engine]
//!     interval = "500ms"
//!     labels = { node = "n1" }
//!     "#,
//! )?;
//! let engine = config.engine.builder().start()?;
//! assert_eq!(engine.interval(), std::time::Duration::from_millis(500));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A key that there is not, or a value that cannot be, is an error that names the key, the line, and what was expected. What
//! is left out has its default: an empty file is a valid one. [`EXAMPLE`] shows every key.
//!
//! | section | what it sets | applied by |
//! |---|---|---|
//! | `[process]` | shards, address space, barrier | [`ProcessConfig::apply`], before the first record |
//! | `[recording]` | precision of histograms, limit of families, sampling | [`RecordingConfig::apply`], before the engine starts |
//! | `[budget]` | what all parts together may keep, and take of a processor | [`BudgetConfig::apply`] |
//! | `[engine]` | interval, labels, own metrics | [`EngineConfig::builder`] |
//! | `[history]` | tiers, bounds, directory, backend | `HistoryConfig::start`, with feature `history`; `HistoryConfig::backend`, with feature `backend` |
//! | `[queries]` | what a request may take of memory, samples and time, and what it can say | `QueriesConfig::apply`, with feature `promql`, before listener and rules |
//! | `[formats]` | what pages have beside the values | `FormatsConfig::apply`, before listener and targets |
//! | `[listener]` | address, TLS, credentials, networks, limits | `ListenerConfig::bind`, with feature `http` |
//! | `[rules]`, `[alerts]` | rule files, thresholds of alerts | `Config::rule_manager`, with features `history` and `rules` |
//! | `[notify.NAME]` | who is told of alerts | `Config::notifier`, with feature `notify` |
//! | `[health]` | what the answers about health mean | `HealthConfig::builder`, with feature `health` |
//! | `[sources.NAME]` | what is read from elsewhere | `Config::sources`, with feature `source` |
//! | `[push]`, `[targets.NAME]` | push targets | `Config::pusher`, with feature `push` |
//!
//! [`Config::load_all`] reads all of them at once; [`SharedConfig::apply`] applies `[budget]`, `[queries]` and `[formats]`.
//!
//! Environment variables override single keys ([`Config::parse_with`]): `TACHOMETER_ENGINE_INTERVAL=250ms` sets
//! `interval` in `[engine]`.
//!
//! Secrets ([`Secret`]) stand in the text, in a file or in a variable, and are looked up when listener or pusher are made.
//! They are in no error, no `Debug` output, nothing that is written out again, and nothing that listener or pusher show of
//! themselves.

#![forbid(unsafe_code)]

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
#[cfg(feature = "push")]
mod push;
mod queries;
mod recording;
mod rules;
mod secret;
mod shared;
mod size;
mod sources;
mod tables;
mod target;
#[cfg(test)]
mod tests;
mod url;

pub use budget::BudgetConfig;
pub use engine::{Barrier, EngineConfig, ProcessConfig};
pub use error::ConfigError;
pub use formats::FormatsConfig;
pub use health::{HealthConfig, HealthLevel};
pub use history::{HistoryConfig, HistoryTier};
pub use listener::{ListenerConfig, ListenerTls};
pub use notify::{NotifyConfig, NotifyType};
pub use overrides::service_variables;
pub use queries::QueriesConfig;
pub use recording::{Figures, RecordingConfig};
pub use rules::RulesConfig;
pub use secret::Secret;
pub use shared::SharedConfig;
pub use size::parse_size;
pub use sources::{SourceConfig, SourceMetric, SourceMetricType, SourceType};
pub use tachometer_rules::inside::Span;
pub use tachometer_rules::inside::{AlertConfig, ConsensusKind};
pub use target::{
    PushConfig, TargetConfig, TargetFormat, TargetTemporality, TargetType, TargetVersion,
};
pub use url::TargetUrl;

use error::Problem;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use tachometer_input::{read_at_most, text::decoded};
use tachometer_limits::{MAX_CONFIG_BYTES, MAX_NOTIFY_ENDPOINTS, MAX_PUSH_TARGETS, MAX_SOURCES};

/// A configuration with every key, its default and what it means.
pub const EXAMPLE: &str = include_str!("example.toml");

/// Everything that an operator sets, but for what is in [`SharedConfig`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Written")]
pub struct Config {
    /// Settings of the whole process.
    pub process: ProcessConfig,
    /// The aggregator.
    pub engine: EngineConfig,
    /// What is recorded, and how finely.
    pub recording: RecordingConfig,
    /// What the engine remembers of its generations.
    pub history: HistoryConfig,
    /// The HTTP listener.
    pub listener: ListenerConfig,
    /// Rules that the process evaluates.
    pub rules: RulesConfig,
    /// Thresholds of alerts.
    pub alerts: AlertConfig,
    /// Who is told of alerts, by name.
    pub notify: BTreeMap<String, NotifyConfig>,
    /// What the answers about health mean.
    pub health: HealthConfig,
    /// What is read from elsewhere, by name.
    pub sources: BTreeMap<String, SourceConfig>,
    /// What all push targets have in common.
    pub push: PushConfig,
    /// Push targets, by name.
    pub targets: BTreeMap<String, TargetConfig>,
}

/// A configuration as it is written.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table of settings")]
struct Written {
    process: ProcessConfig,
    engine: EngineConfig,
    recording: RecordingConfig,
    history: HistoryConfig,
    queries: QueriesConfig,
    budget: BudgetConfig,
    formats: FormatsConfig,
    listener: ListenerConfig,
    rules: RulesConfig,
    alerts: AlertConfig,
    notify: BTreeMap<String, NotifyConfig>,
    health: HealthConfig,
    sources: BTreeMap<String, SourceConfig>,
    push: PushConfig,
    targets: BTreeMap<String, TargetConfig>,
}

/// A configuration, and the names of the variables that overrode what its text says.
type Loaded = (Config, SharedConfig, Vec<String>);

impl From<Written> for Config {
    fn from(all: Written) -> Config {
        Config {
            process: all.process,
            engine: all.engine,
            recording: all.recording,
            history: all.history,
            listener: all.listener,
            rules: all.rules,
            alerts: all.alerts,
            notify: all.notify,
            health: all.health,
            sources: all.sources,
            push: all.push,
            targets: all.targets,
        }
    }
}

impl Config {
    /// The configuration in `text`.
    ///
    /// # Errors
    /// It is not TOML, has a key that there is not, or a value that cannot be: the error has the line.
    pub fn parse(text: &str) -> Result<Config, ConfigError> {
        let config = Config::typed(text)?;
        config.check_all().map_err(|problem| problem.in_text(text))?;
        Ok(config)
    }

    /// The configuration in `text`, whose values have the right types, and are not looked at any closer.
    fn typed(text: &str) -> Result<Config, ConfigError> {
        toml::from_str(text).map_err(|error| ConfigError::at(text, &error))
    }

    /// Checks what a program has put together by itself as [`Config::parse`] does: every value by itself, without a look at
    /// files or secrets.
    ///
    /// # Errors
    /// The key whose value cannot be, and what was expected.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.check_all().map_err(|problem| problem.anywhere())
    }

    fn check_all(&self) -> Result<(), Problem> {
        self.process.check()?;
        self.engine.check()?;
        self.recording.check()?;
        self.history.check()?;
        self.listener.check()?;
        self.rules.check()?;
        let alerts = self.alerts.check();
        alerts.map_err(|(key, reason)| Problem::at(&["alerts", key], reason))?;
        for (section, count, limit) in [
            ("notify", self.notify.len(), MAX_NOTIFY_ENDPOINTS),
            ("sources", self.sources.len(), MAX_SOURCES),
            ("targets", self.targets.len(), MAX_PUSH_TARGETS),
        ] {
            if count > limit {
                let reason = format!("there are {count}, the limit is {limit}");
                return Err(Problem::at(&[section], reason));
            }
        }
        self.notify.iter().try_for_each(|(name, handler)| handler.check(name))?;
        self.sources.iter().try_for_each(|(name, source)| source.check(name))?;
        self.targets.iter().try_for_each(|(name, target)| target.check(name))
    }

    /// Whether secrets and files that it names are where they should be.
    fn check_outside(&self) -> Result<(), Problem> {
        #[cfg(feature = "http")]
        self.listener.check_outside()?;
        #[cfg(feature = "backend")]
        self.history.check_outside()?;
        #[cfg(all(feature = "history", feature = "rules"))]
        self.rules.check_outside()?;
        #[cfg(feature = "notify")]
        self.notify.iter().try_for_each(|(name, handler)| handler.check_outside(name))?;
        #[cfg(feature = "source")]
        self.sources.iter().try_for_each(|(name, source)| source.check_outside(name))?;
        #[cfg(feature = "push")]
        self.targets.iter().try_for_each(|(name, target)| target.check_outside(name))?;
        Ok(())
    }

    /// The configuration in the file at `path`, with what the environment overrides. Files that it names are looked for beside it,
    /// and then from the working directory on.
    ///
    /// # Errors
    /// The file cannot be read, is longer than [`MAX_CONFIG_BYTES`], or is wrong: see [`Config::parse_with`].
    pub fn load(path: impl AsRef<Path>) -> Result<Config, ConfigError> {
        Config::load_all(Some(path.as_ref())).map(|(config, _)| config)
    }

    /// The configuration in the file at `path` as this process would run with it, environment included, and what it would
    /// do, in words: for an operator who asks before starting it. Secrets are looked up, and files are read, but nothing
    /// is shown of either.
    ///
    /// # Errors
    /// As [`Config::load`]; or a secret or a file is not where it should be, or is not what it should be.
    pub fn check_file(path: impl AsRef<Path>) -> Result<(Config, String), ConfigError> {
        let path = path.as_ref();
        let (text, (config, _, variables)) = Config::load_with(Some(path))?;
        let missing = |problem: Problem| problem.in_text(&text).in_file(path);
        config.check_outside().map_err(missing)?;
        let description = config.describe(&variables);
        Ok((config, description))
    }

    /// The text of the file at `path`, or of none, and the configuration in it.
    fn load_with(path: Option<&Path>) -> Result<(String, Loaded), ConfigError> {
        let in_file = |error: ConfigError| match path {
            Some(path) => error.in_file(path),
            None => error,
        };
        let text = path.map(read).transpose().map_err(in_file)?.unwrap_or_default();
        let folder = path.and_then(Path::parent);
        let loaded =
            Config::typed(&text).and_then(|_| overrides::apply(&text, folder, std::env::vars_os()));
        // An error without a place is one of a variable.
        let loaded = loaded.map_err(|error| match error.place {
            Some(_) => in_file(error),
            None => error,
        })?;
        Ok((text, loaded))
    }

    /// The configuration in `text` with what `environment` overrides, and the names of the variables that did.
    ///
    /// `TACHOMETER_SECTION_KEY` sets `key` in `[section]`; upper case. The value is a TOML value, or a plain text where that
    /// makes none; an empty one is as good as unset. Variables that begin otherwise are not looked at, nor are those that
    /// Kubernetes sets for a service named `tachometer` ([`service_variables`]).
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
    /// As [`Config::parse`]; or a variable names no key, or has a value that cannot be: the error names the variable.
    pub fn parse_with<K: Into<OsString>, V: Into<OsString>>(
        text: &str,
        environment: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(Config, Vec<String>), ConfigError> {
        // By itself first: an error of the text should have its line.
        Config::typed(text)?;
        let environment = environment.into_iter().map(|(key, value)| (key.into(), value.into()));
        overrides::apply(text, None, environment).map(|(config, _, names)| (config, names))
    }
}

fn read(path: &Path) -> Result<String, ConfigError> {
    let file = std::fs::File::open(path).map_err(|error| {
        ConfigError::new(format!(
            "it cannot be opened: {error}; `tacho config example` prints one to begin with"
        ))
    })?;
    let text = read_at_most(file, MAX_CONFIG_BYTES)
        .map_err(|error| ConfigError::new(format!("it cannot be read: {error}")))?
        .ok_or_else(|| ConfigError::new(format!("it is longer than {MAX_CONFIG_BYTES} bytes")))?;
    decoded(&text).map_err(ConfigError::new)
}
