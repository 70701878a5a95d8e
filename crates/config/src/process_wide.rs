//! The sections that apply to the whole process, rather than to one component.

use super::error::KeyError;
use super::filter::FilterKeys;
use super::schema::{Table, set_if_some, settings};
use super::{Config, Span};
use std::collections::BTreeMap;
use tachometer_engine::naming::check_peaks;
use tachometer_engine::runtime::configure_peaks;
use tachometer_engine::{Budget, Error, Peaks};
#[cfg(feature = "http")]
use tachometer_serve::{ListenerBuilder, configure};
use tachometer_support::defaults::{
    DEFAULT_QUERY_BYTES, DEFAULT_QUERY_SAMPLES, DEFAULT_QUERY_TIME_LIMIT,
};

impl Config {
    /// Applies `[process]`, `[budget]`, `[queries]`, `[formats]`, `[scrape]`, `[worst]` and
    /// `[peaks]`. Call this before registering any metric.
    ///
    /// A section that has only default values is skipped, so whatever the application has set for
    /// it in code stays in effect.
    ///
    /// # Errors
    /// Returns an error if a section is invalid, or if `[process]` has a key but a thread has
    /// already recorded.
    pub fn apply_process_wide(&self) -> Result<(), Error> {
        let is_set = |section: &dyn Table| !section.non_default_keys().is_empty();
        self.process.apply()?;
        #[cfg(feature = "promql")]
        if is_set(&self.queries) {
            self.queries.apply();
        }
        if is_set(&self.formats) {
            self.formats.apply();
        }
        #[cfg(feature = "http")]
        if is_set(&self.scrape) {
            self.scrape.apply()?;
        }
        if is_set(&self.worst) {
            self.worst.apply()?;
        }
        if is_set(&self.peaks) {
            self.peaks.apply()?;
        }
        if is_set(&self.budget) {
            self.budget.apply()?;
        }
        Ok(())
    }

    /// Validates the sections that [`Config::apply_process_wide`] applies.
    pub(super) fn check_process_wide(&self) -> Result<(), KeyError> {
        let in_section = |section| move |error| KeyError::for_setting(&[section], error, &[]);
        self.process.check()?;
        self.budget.to_budget().check().map_err(in_section("budget"))?;
        self.scrape.filter().check(&["scrape"])?;
        #[cfg(feature = "http")]
        configure::check_settings(&self.scrape.builder()).map_err(in_section("scrape"))?;
        self.worst.to_worst().map_err(in_section("worst"))?;
        self.peaks.check().map_err(in_section("peaks"))
    }
}

settings! {
    /// The `[budget]` section: limits on tachometer's total resource use in this process.
    pub struct BudgetConfig {
        /// The total memory for histories, queues and requests, in bytes. Each also has its own
        /// limit.
        #[serde(deserialize_with = "crate::size::optional_bytes")]
        pub memory: Option<usize>,
        /// The CPU time that the engine's own threads may use, as a fraction of one CPU. Above it,
        /// queries are delayed, then rules are evaluated less often, and then the history stores
        /// fewer samples. There is no limit by default.
        pub processor: Option<f64>,
    }
}

impl BudgetConfig {
    /// Sets the budget of this process. See [`Budget::apply`].
    ///
    /// # Errors
    /// Returns an error if a limit is below its minimum.
    pub fn apply(&self) -> Result<(), Error> {
        self.to_budget().apply()
    }

    fn to_budget(&self) -> Budget {
        let mut budget = Budget::new();
        set_if_some!(budget: memory(self.memory), processor(self.processor));
        budget
    }
}

settings! {
    /// The `[queries]` section: limits and language options for queries that this process
    /// evaluates, including rules. The application can override them.
    pub struct QueriesConfig {
        /// The maximum memory for one request, in bytes, across all of its parts.
        #[serde(deserialize_with = "crate::size::bytes")]
        pub max_bytes: usize = DEFAULT_QUERY_BYTES,
        /// The maximum number of samples that a request reads. Each bucket of a histogram counts as
        /// one.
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
    /// Sets the process-wide query limits and language options. They apply to listeners and query
    /// settings that are created afterwards. Requires the `promql` feature.
    ///
    /// ```
    /// use tachometer::{config::QueriesConfig, query::Settings};
    /// let mut queries = QueriesConfig::default();
    /// queries.max_samples = 1_000_000;
    /// queries.apply();
    /// assert_eq!(Settings::default().max_samples, 1_000_000);
    /// ```
    #[cfg(feature = "promql")]
    pub fn apply(&self) {
        let time = self.time_limit.0;
        tachometer_query::Bounds { bytes: self.max_bytes, samples: self.max_samples, time }.apply();
        let QueriesConfig { prometheus_2, experimental, .. } = *self;
        tachometer_query::Language { prometheus_2, experimental }.apply();
    }
}

settings! {
    /// The `[formats]` section: optional parts of the exposition formats, for both scrapes and
    /// pushes.
    pub struct FormatsConfig {
        /// Whether OpenMetrics output includes `_created` lines, which give the start time of each
        /// counter and histogram. Prometheus stores each as a separate series, unless it runs with
        /// `--enable-feature=created-timestamp-zero-ingestion`.
        pub created: bool = false,
        /// Whether a protobuf scrape has a native histogram beside the buckets of each float
        /// histogram, such as a `Timing` with buckets or a histogram of the `prometheus` packages.
        pub native_beside_buckets: bool = false,
    }
}

impl FormatsConfig {
    /// Applies these settings to all listeners and push targets that this process creates
    /// afterwards.
    ///
    /// ```
    /// use tachometer::config::FormatsConfig;
    /// use tachometer::{Encoder, Engine, OpenMetricsEncoder, Registry};
    /// let mut formats = FormatsConfig::default();
    /// formats.created = true;
    /// formats.apply();
    /// let registry = Registry::new();
    /// registry.counter("requests_total", "Requests.")?;
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// let response = OpenMetricsEncoder::new().to_vec(&engine.refresh());
    /// assert!(String::from_utf8_lossy(&response).contains("_created"));
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn apply(&self) {
        tachometer_export::set_created_by_default(self.created);
        tachometer_export::set_native_beside_buckets_by_default(self.native_beside_buckets);
    }
}

settings! {
    /// The `[scrape]` section: what `/metrics` returns.
    pub struct ScrapeConfig {
        /// Maps a label to the counters and histograms that are summed over that label. An entry is
        /// a metric name, or a prefix followed by `*`. See `ListenerBuilder::sum_over`.
        pub sum_over: BTreeMap<String, Vec<String>>,
        /// The series to serve, as metric names, prefixes followed by `*`, or PromQL selectors
        /// (feature `promql`). An empty list keeps all series.
        pub keep: Vec<String>,
        /// The series to omit, even if `keep` matches them. The syntax is that of `keep`. Dropping
        /// `NAME_bucket` leaves the count and sum of a histogram.
        pub drop: Vec<String>,
        /// Maps a label to the metrics that lose it, by being combined over it. An entry selects
        /// metrics by name as in `keep`, and `"*"` selects all.
        pub drop_labels: BTreeMap<String, Vec<String>>,
    }
}

impl ScrapeConfig {
    /// Applies these settings to all listeners, responders and routers that this process creates
    /// afterwards. They are added to a listener's own settings, except that `keep` replaces its
    /// `keep_series`. Requires the `http` feature.
    ///
    /// # Errors
    /// Returns an error if a label, a metric pattern or a selector is invalid.
    #[cfg(feature = "http")]
    pub fn apply(&self) -> Result<(), Error> {
        configure::apply_to_all_scrapes(self.builder())
    }

    pub(super) fn filter(&self) -> FilterKeys {
        let ScrapeConfig { keep, drop, drop_labels, .. } = self.clone();
        FilterKeys { keep, drop, drop_labels }
    }

    #[cfg(feature = "http")]
    fn builder(&self) -> ListenerBuilder {
        let mut builder = ListenerBuilder::default();
        for (label, metrics) in &self.sum_over {
            builder = builder.sum_over(label, metrics);
        }
        for (label, metrics) in &self.drop_labels {
            builder = builder.drop_label(label, metrics);
        }
        builder.keep_series(&self.keep).drop_series(&self.drop)
    }
}

settings! {
    /// The `[peaks]` section: recent extremes of histograms and gauges. See [`Peaks`].
    pub struct PeaksConfig {
        /// How long an extreme value is exported after it occurred. Use at least the scrape
        /// interval. The history extends it to two steps of its coarsest tier. If unset, the
        /// application's window applies, which is one minute by default.
        pub window: Option<Span>,
        /// The histograms that export their recent maximum as `NAME_max`, as names or prefixes
        /// followed by `*`.
        pub histograms: Vec<String>,
        /// The histograms that export the quantiles of their recent values, within 1 %, as
        /// `NAME_p50`, `NAME_p90`, `NAME_p99` and `NAME_p999`. They are selected in the same way.
        pub quantiles: Vec<String>,
    }
}

impl PeaksConfig {
    /// Applies these settings to all engines that this process starts afterwards. The histograms
    /// are added to those passed to `EngineBuilder::peaks`. If `window` is set, it overrides the
    /// application's window.
    ///
    /// # Errors
    /// Returns an error if a setting is invalid.
    pub fn apply(&self) -> Result<(), Error> {
        self.check()?;
        configure_peaks(self.window.map(|span| span.0), self.peaks());
        Ok(())
    }

    fn peaks(&self) -> Peaks {
        Peaks::new().histograms(&self.histograms).quantiles(&self.quantiles)
    }

    fn check(&self) -> Result<(), Error> {
        let mut peaks = self.peaks();
        set_if_some!(peaks: window(self.window.map(|span| span.0)));
        check_peaks(&peaks)
    }
}
