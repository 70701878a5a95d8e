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
//! | `[recording]` | Histogram precision, the family limit and sampling | [`RecordingConfig::apply`], before any metric is registered or the engine starts |
//! | `[budget]` | The total memory and CPU budget | [`BudgetConfig::apply`] |
//! | `[engine]` | The snapshot interval, labels and the engine's own metrics | [`EngineConfig::builder`] |
//! | `[history]` | Tiers, size limits, the directory and the query backend | `HistoryConfig::start` (feature `history`) and `HistoryConfig::backend` (feature `backend`) |
//! | `[queries]` | Memory, sample and time limits per request, and the PromQL dialect | `QueriesConfig::apply` (feature `promql`), before the listener and rules are created |
//! | `[scrape]` | The series and labels of `/metrics` | `ScrapeConfig::apply`, before the listener is created |
//! | `[worst]` | Exporting separate series only for the label values that rank worst by a metric, such as the slowest Raft groups | [`WorstConfig::apply`], before the engine starts |
//! | `[peaks]` | Which histograms export their recent maximum, and how long those maxima and the extremes of peak gauges are exported | [`PeaksConfig::apply`], before the engine starts |
//! | `[formats]` | Optional parts of the exposition formats | `FormatsConfig::apply`, before the listener and targets are created |
//! | `[listener]` | The address, TLS, credentials, allowed networks and limits | `ListenerConfig::bind` (feature `http`) |
//! | `[rules]`, `[alerts]` | Rule files and alert thresholds | `Config::rule_manager` (features `history` and `rules`) |
//! | `[notify.NAME]` | Alert notification handlers | `Config::notifier` (feature `notify`) |
//! | `[health]` | Which states count as unhealthy or not ready | `HealthConfig::builder` (feature `health`) |
//! | `[sources.NAME]` | External sources to poll | `Config::sources` (feature `source`) |
//! | `[canary.NAME]` | Requests that are made as a client would | Only a `Monitor` (feature `start`) |
//! | `[groups]` | The Raft groups that always have their own series | Passing each of [`SharedConfig::pinned_groups`] to `Groups::pin` |
//! | `[push]`, `[targets.NAME]` | Push targets | `Config::pusher` (feature `push`) |
//!
//! Only a `Monitor` applies the top-level key `enabled`, and `keep_built_in` and `expected_latency` under `[rules]`.
//! To apply `[rules.external_labels]`, pass [`SharedConfig::external_labels`] to the notifier's
//! `external_label` and the rule manager's `external_labels`. To attach queries, rules and health
//! to the listener, add them to `config.listener.builder()`, and pass that to `bind_builder`.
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
// The components share helpers. Some helpers are unused in a build that lacks some components.
#![cfg_attr(
    not(all(
        feature = "backend",
        feature = "canary",
        feature = "notify",
        feature = "page",
        feature = "push",
        feature = "source"
    )),
    allow(unused)
)]

mod backend_flags;
mod canary;
mod check;
mod connection;
mod describe;
mod document;
mod engine;
mod error;
mod files;
mod filter;
mod groups;
mod health;
mod history;
mod listener;
mod load;
mod lost_keys;
mod notify;
mod overrides;
#[cfg(feature = "push")]
mod push;
mod recording;
#[cfg(all(feature = "history", feature = "rules"))]
mod rule_files;
mod rules;
mod schema;
mod secret;
mod shared;
mod size;
mod sources;
mod target;
#[cfg(test)]
mod tests;
mod url;
mod worst;

#[doc(hidden)]
pub use backend_flags::BackendFlags;
#[cfg(feature = "canary")]
#[doc(hidden)]
pub use canary::Canaries;
pub use engine::{Barrier, EngineConfig, ProcessConfig};
pub use error::ConfigError;
pub use health::{HealthConfig, HealthLevel};
pub use history::{HistoryConfig, HistoryTier};
pub use listener::{ListenerConfig, ListenerTls};
pub use notify::{NotifyConfig, NotifyType};
pub use overrides::service_variables;
pub use recording::{Figures, RecordingConfig};
pub use rules::RulesConfig;
pub use secret::Secret;
pub use shared::{
    BudgetConfig, FormatsConfig, PeaksConfig, QueriesConfig, ScrapeConfig, SharedConfig,
};
pub use size::parse_size;
pub use sources::{SourceConfig, SourceMetric, SourceMetricType, SourceType};
pub use tachometer_alerting::{AlertConfig, ConsensusKind, Span};
pub use target::{
    PushConfig, TargetConfig, TargetFormat, TargetTemporality, TargetType, TargetVersion,
};
pub use url::TargetUrl;
pub use worst::WorstConfig;

use schema::settings;
use serde::{Deserialize, Serialize};
use shared::discard_shared;
use std::collections::BTreeMap;

/// An example configuration that documents every key and its default.
pub const EXAMPLE: &str = include_str!("example.toml");

/// The operator's settings, with a field for most sections of the configuration file.
///
/// `[budget]`, `[queries]`, `[formats]`, `[scrape]`, `[worst]`, `[peaks]`, `[groups]`, `[canary]` and
/// some keys of `[rules]` are in [`SharedConfig`] instead, because adding fields to this struct
/// would break programs that build it with a struct literal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Schema")]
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

settings! {
    /// The schema of a whole configuration. The file and the environment are read into this struct,
    /// which is then split into a [`Config`] and a [`SharedConfig`].
    struct Schema {
        /// Process-wide settings.
        pub process: ProcessConfig,
        /// Snapshots.
        pub engine: EngineConfig,
        /// Histogram precision, the family limit and sampling.
        pub recording: RecordingConfig,
        /// The time series store that queries and alerts read (feature `history`).
        pub history: HistoryConfig,
        /// Limits and options for each query, including rules (feature `promql`).
        pub queries: QueriesConfig,
        /// Limits on tachometer's total resource use.
        pub budget: BudgetConfig,
        /// Optional parts of the formats, for both scrapes and pushes.
        pub formats: FormatsConfig,
        /// What `/metrics` returns.
        pub scrape: ScrapeConfig,
        /// Exports only the worst values of a label, and combines the others into a remainder.
        pub worst: WorstConfig,
        /// Recent extremes, which show a spike between two scrapes.
        pub peaks: PeaksConfig,
        /// Raft groups that share their series through `consensus::Groups` (feature `start`).
        pub groups: groups::GroupsConfig,
        /// The HTTP listener (feature `http`).
        pub listener: ListenerConfig,
        /// Rules that the process evaluates itself (features `history` and `rules`).
        pub rules: rules::RulesSchema,
        /// Alert thresholds. Each one that is set creates an alert, and none has a default.
        pub alerts: AlertConfig,
        /// A notification handler (feature `notify`).
        pub notify: BTreeMap<String, NotifyConfig>,
        /// The health endpoints (feature `health`). Each key is `warning`, `critical` or `failing`.
        pub health: HealthConfig,
        /// A source that is polled for series (feature `source`).
        pub sources: BTreeMap<String, SourceConfig>,
        /// A request that is made as a client would make it, and pages if it is not served (feature `start`).
        pub canary: BTreeMap<String, canary::CanaryConfig>,
        /// Settings of all push targets.
        pub push: PushConfig,
        /// A push target (feature `push`). OTLP targets take the keys that are omitted or have
        /// their defaults from the standard `OTEL_*` variables.
        pub targets: BTreeMap<String, TargetConfig>,
        /// Whether `tachometer::start` starts anything. If not, there is no thread, listener or file, and
        /// metrics are recorded but never exported (feature `start`).
        pub enabled: bool = true,
    }
}

impl Schema {
    /// Splits the sections between the two public structs.
    fn split(mut self) -> (Config, SharedConfig) {
        let shared = SharedConfig {
            queries: self.queries,
            budget: self.budget,
            formats: self.formats,
            scrape: self.scrape,
            worst: self.worst,
            peaks: self.peaks,
            external_labels: std::mem::take(&mut self.rules.external_labels),
            label_roles: std::mem::take(&mut self.rules.label_roles),
            keep_built_in: self.rules.keep_built_in,
            expected_latency: self.rules.expected_latency,
            pinned_groups: self.groups.pinned,
            canaries: self.canary,
            enabled: self.enabled,
        };

        let config = Config {
            process: self.process,
            engine: self.engine,
            recording: self.recording,
            history: self.history,
            listener: self.listener,
            rules: self.rules.into_public(),
            alerts: self.alerts,
            notify: self.notify,
            health: self.health,
            sources: self.sources,
            push: self.push,
            targets: self.targets,
        };
        (config, shared)
    }
}

impl From<Schema> for Config {
    fn from(schema: Schema) -> Config {
        discard_shared(schema.split())
    }
}
