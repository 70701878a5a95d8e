//! The `[queries]` section. It is not a field of [`Config`], because a new field would break
//! programs that build a `Config` with a struct literal.

use super::tables::settings;
use super::{Config, ConfigError, Span};
use std::path::Path;
use tachometer_support::limits::{
    DEFAULT_QUERY_BYTES, DEFAULT_QUERY_SAMPLES, DEFAULT_QUERY_TIME_LIMIT,
};

settings! {
    /// The `[queries]` section: limits and language options for queries that this process
    /// evaluates, including rules. The application can override them.
    pub struct QueriesConfig {
        /// The maximum memory for one request, in bytes, across all of its parts.
        #[serde(deserialize_with = "crate::size::bytes")]
        pub max_bytes: usize = DEFAULT_QUERY_BYTES,
        /// The maximum number of samples that a request reads.
        pub max_samples: u64 = DEFAULT_QUERY_SAMPLES,
        /// The evaluation timeout.
        pub time_limit: Span = Span(DEFAULT_QUERY_TIME_LIMIT),
        /// Whether to follow Prometheus 2 instead of Prometheus 3 where their results differ.
        pub prometheus_2: bool = false,
        /// Whether to enable the PromQL features that Prometheus hides behind a feature flag.
        pub experimental: bool = false,
    }
}

impl QueriesConfig {
    /// Loads this section from the file at `path`, or uses the defaults if `path` is `None`, and
    /// applies overrides from the environment.
    ///
    /// # Errors
    /// See [`Config::load_all`].
    pub fn load(path: Option<&Path>) -> Result<QueriesConfig, ConfigError> {
        Config::load_all(path).map(|(_, shared)| shared.queries)
    }

    /// Sets the process-wide query limits and language options. They apply to listeners and query
    /// settings that are created afterwards. Requires the `promql` feature.
    ///
    /// ```
    /// use tachometer::{config::QueriesConfig, query::Settings};
    /// QueriesConfig { max_samples: 1_000_000, ..QueriesConfig::default() }.apply();
    /// assert_eq!(Settings::default().max_samples, 1_000_000);
    /// ```
    #[cfg(feature = "promql")]
    pub fn apply(&self) {
        let (bytes, samples, time) = (self.max_bytes, self.max_samples, self.time_limit.0);
        tachometer_query::Bounds { bytes, samples, time }.apply();
        let QueriesConfig { prometheus_2, experimental, .. } = *self;
        tachometer_query::Language { prometheus_2, experimental }.apply();
    }
}
