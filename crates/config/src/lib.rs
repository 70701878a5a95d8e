//! Operator settings, loaded from TOML and environment variables. Requires the `config` feature.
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
//! config.apply_process_wide()?;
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
//! | `[groups]` | The Raft groups that always have their own series | Passing each of [`GroupsConfig::pinned`] to `Groups::pin` |
//! | `[push]`, `[targets.NAME]` | Push targets | `Config::pusher` (feature `push`) |
//!
//! Only a `Monitor` applies the top-level key `enabled`, and `keep_built_in`, `expected_latency` and `label_roles` under `[rules]`.
//! To attach queries, rules and health to the listener, add them to `config.listener.builder()`, and
//! pass that to `bind_builder`.
//!
//! [`Config::load`] reads a file, and [`Config::parse`] a string. [`Config::apply_process_wide`]
//! applies `[process]`, `[budget]`, `[queries]`, `[formats]`, `[scrape]`, `[worst]` and `[peaks]`.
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
// Applications find these in `tachometer::limits`.
#[doc(hidden)]
pub mod limits;
mod listener;
mod load;
mod notify;
mod overrides;
mod process_wide;
#[cfg(feature = "push")]
mod push;
mod recording;
#[cfg(all(feature = "history", feature = "rules"))]
mod rule_files;
mod rules;
mod schema;
mod secret;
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
pub use canary::CanaryConfig;
pub use engine::{Barrier, EngineConfig, ProcessConfig};
pub use error::ConfigError;
pub use groups::GroupsConfig;
pub use health::{HealthConfig, HealthLevel};
pub use history::{HistoryConfig, HistoryTier};
pub use listener::{ListenerConfig, ListenerTls};
pub use notify::{NotifyConfig, NotifyType};
pub use overrides::service_variables;
pub use process_wide::{BudgetConfig, FormatsConfig, PeaksConfig, QueriesConfig, ScrapeConfig};
pub use recording::{Figures, RecordingConfig};
pub use rules::RulesConfig;
pub use secret::Secret;
pub use size::parse_size;
pub use sources::{SourceConfig, SourceMetric, SourceMetricType, SourceType};
pub use tachometer_alerting::{AlertConfig, ConsensusKind, Span};
pub use target::{
    PushConfig, TargetConfig, TargetFormat, TargetTemporality, TargetType, TargetVersion,
};
pub use url::TargetUrl;
pub use worst::WorstConfig;

use schema::settings;
use std::collections::BTreeMap;

/// An example configuration that documents every key and its default.
pub const EXAMPLE: &str = include_str!("example.toml");

settings! {
    /// The operator's settings, with a field for each section of the configuration file.
    ///
    /// To build or change settings in code, start from the defaults or from a file, and assign to
    /// the fields. Every section has a `Default` too.
    ///
    /// ```
    /// use tachometer::config::{Config, Span, TargetConfig, TargetType, TargetUrl};
    /// let mut config = Config::default();
    /// config.engine.interval = Span::from_secs(5);
    /// let mut target = TargetConfig::default();
    /// target.kind = Some(TargetType::VictoriaMetrics);
    /// target.url = Some(TargetUrl::new("http://127.0.0.1:8428"));
    /// config.targets.insert("store".to_owned(), target);
    /// config.check()?;
    /// # Ok::<(), tachometer::config::ConfigError>(())
    /// ```
    pub struct Config {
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
        pub groups: GroupsConfig,
        /// The HTTP listener (feature `http`).
        pub listener: ListenerConfig,
        /// Rules that the process evaluates itself (features `history` and `rules`).
        pub rules: RulesConfig,
        /// Alert thresholds. Each one that is set creates an alert, and none has a default.
        pub alerts: AlertConfig,
        /// A notification handler (feature `notify`).
        pub notify: BTreeMap<String, NotifyConfig>,
        /// The health endpoints (feature `health`). Each key is `warning`, `critical` or `failing`.
        pub health: HealthConfig,
        /// A source that is polled for series (feature `source`).
        pub sources: BTreeMap<String, SourceConfig>,
        /// A request that is made as a client would make it, and pages if it is not served (feature `start`).
        pub canary: BTreeMap<String, CanaryConfig>,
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
