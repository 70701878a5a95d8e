//! The sections of [`SharedConfig`]. They are not fields of [`Config`], because new fields would
//! break programs that build a `Config` with a struct literal.

use super::canary::CanaryConfig;
use super::error::KeyError;
use super::filter::FilterKeys;
use super::schema::{Table, set_if_some, settings};
use super::{Config, ConfigError, Schema, Span, WorstConfig};
use std::collections::BTreeMap;
use std::path::Path;
use tachometer_alerting::{check_expected_latency, check_label_role};
use tachometer_catalogue::raft::rows::{OTHER_GROUPS, is_group_name};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::naming::{check_peaks, checked_labels};
use tachometer_engine::runtime::configure_peaks;
use tachometer_engine::{Budget, Error, Kind, Peaks};
#[cfg(feature = "http")]
use tachometer_serve::{ListenerBuilder, configure};
use tachometer_support::limits::{
    DEFAULT_QUERY_BYTES, DEFAULT_QUERY_SAMPLES, DEFAULT_QUERY_TIME_LIMIT,
};

/// The process-wide sections that are not fields of [`Config`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SharedConfig {
    /// Query limits and language options.
    pub queries: QueriesConfig,
    /// The total memory and CPU budget.
    pub budget: BudgetConfig,
    /// Optional parts of the exposition formats.
    pub formats: FormatsConfig,
    /// What `/metrics` returns.
    pub scrape: ScrapeConfig,
    /// Exporting separate series only for the label values that rank worst by a metric.
    pub worst: WorstConfig,
    /// Recent extremes of histograms and gauges.
    pub peaks: PeaksConfig,
    /// `[rules.external_labels]`: labels to add to the alerts that are sent. `tachometer::start`
    /// passes them to `NotifierBuilder::external_label` and `RuleSettings::external_labels`.
    pub external_labels: BTreeMap<String, String>,
    /// `rules.keep_built_in`: whether a `Monitor` evaluates its default rules in addition to the
    /// configured rule files. The default is `true`.
    pub keep_built_in: bool,
    /// `rules.expected_latency`: the time within which the clients of a Raft group expect a
    /// response. A `Monitor` derives the latency limits of the Raft alerts from it.
    pub expected_latency: Option<Span>,
    /// `[rules.label_roles]`: whether a label separates clusters (`cluster`) or the nodes of one (`node`).
    pub label_roles: BTreeMap<String, String>,
    /// `groups.pinned`: the Raft groups that a `Monitor` pins in every `Groups` of its registry.
    pub pinned_groups: Vec<String>,
    /// The top-level key `enabled`: whether a `Monitor` starts anything. The default is `true`.
    pub enabled: bool,
    /// `[canary.NAME]`, which a `Monitor` starts.
    pub(super) canaries: BTreeMap<String, CanaryConfig>,
}

impl Default for SharedConfig {
    fn default() -> SharedConfig {
        Schema::default().split().1
    }
}

impl SharedConfig {
    /// Applies all of these sections to the process. Call this before starting the engine.
    ///
    /// # Errors
    /// Returns an error if a budget limit is below its minimum, or if a section is invalid.
    pub fn apply(&self) -> Result<(), Error> {
        self.apply_sections(|_| true)
    }

    /// Like [`apply`](Self::apply), but skips each section that has only default values. Whatever
    /// the application has set in code for a skipped section stays in effect.
    ///
    /// # Errors
    /// See [`apply`](Self::apply).
    pub fn apply_changes(&self) -> Result<(), Error> {
        self.apply_sections(|section| !section.non_default_keys().is_empty())
    }

    fn apply_sections(&self, is_selected: fn(&dyn Table) -> bool) -> Result<(), Error> {
        #[cfg(feature = "promql")]
        if is_selected(&self.queries) {
            self.queries.apply();
        }
        if is_selected(&self.formats) {
            self.formats.apply();
        }
        #[cfg(feature = "http")]
        if is_selected(&self.scrape) {
            self.scrape.apply()?;
        }
        if is_selected(&self.worst) {
            self.worst.apply()?;
        }
        if is_selected(&self.peaks) {
            self.peaks.apply()?;
        }
        if is_selected(&self.budget) {
            self.budget.apply()?;
        }
        Ok(())
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        let in_section = |section| move |error| KeyError::for_setting(&[section], error, &[]);
        self.budget.to_budget().check().map_err(in_section("budget"))?;
        self.scrape.filter().check(&["scrape"])?;
        #[cfg(feature = "http")]
        configure::check_settings(&self.scrape.builder()).map_err(in_section("scrape"))?;
        self.worst.to_worst().map_err(in_section("worst"))?;
        self.peaks.check().map_err(in_section("peaks"))?;
        checked_labels(self.external_labels.clone().into_iter().collect(), Kind::Gauge)
            .map_err(|error| KeyError::from_error(&["rules", "external_labels"], error))?;
        self.check_groups()?;
        self.check_rules()
    }

    pub(super) fn check_groups(&self) -> Result<(), KeyError> {
        if !self.pinned_groups.iter().all(|name| is_group_name(name)) {
            let reason = format!(
                r#"no group is called "" or "{OTHER_GROUPS}"; expected names like "orders/7""#
            );
            return Err(KeyError::at(&["groups", "pinned"], reason));
        }
        Ok(())
    }

    pub(super) fn check_rules(&self) -> Result<(), KeyError> {
        for (name, role) in &self.label_roles {
            check_label_role(name, role)
                .map_err(|reason| KeyError::at(&["rules", "label_roles", name], reason))?;
        }
        let result = self.expected_latency.map_or(Ok(()), check_expected_latency);
        result.map_err(|reason| KeyError::at(&["rules", "expected_latency"], reason))
    }
}

/// Returns only `config`, and logs a warning if a key of `shared` differs from its default.
pub(super) fn discard_shared((config, shared): (Config, SharedConfig)) -> Config {
    let sections: [(&str, &dyn Table); 6] = [
        ("budget", &shared.budget),
        ("queries", &shared.queries),
        ("formats", &shared.formats),
        ("scrape", &shared.scrape),
        ("worst", &shared.worst),
        ("peaks", &shared.peaks),
    ];
    let mut keys = Vec::new();
    for (name, section) in sections {
        keys.extend(section.non_default_keys().iter().map(|key| format!("`{name}.{key}`")));
    }

    for (key, is_set) in [
        ("external_labels", !shared.external_labels.is_empty()),
        ("label_roles", !shared.label_roles.is_empty()),
        ("keep_built_in", !shared.keep_built_in),
        ("expected_latency", shared.expected_latency.is_some()),
    ] {
        keys.extend(is_set.then(|| format!("`rules.{key}`")));
    }
    if !shared.enabled {
        keys.push("`enabled`".to_owned());
    }
    if !shared.pinned_groups.is_empty() {
        keys.push("`groups.pinned`".to_owned());
    }
    keys.extend(shared.canaries.keys().map(|name| format!("`canary.{name}`")));
    if !keys.is_empty() {
        let message = format!(
            "the configuration sets {}, which a `Config` cannot hold; unless the application \
             applies these separately, load the file with `tachometer::start_from_file` or \
             `Config::load_all`",
            keys.join(", ")
        );
        log_message(Level::Warn, message);
    }
    config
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
    /// Loads this section from the file at `path`, or uses the defaults if `path` is `None`, and
    /// applies overrides from the environment.
    ///
    /// # Errors
    /// See [`Config::load_all`].
    pub fn load(path: Option<&Path>) -> Result<BudgetConfig, ConfigError> {
        Config::load_all(path).map(|(_, shared)| shared.budget)
    }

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
    }
}

impl FormatsConfig {
    /// Loads this section from the file at `path`, or uses the defaults if `path` is `None`, and
    /// applies overrides from the environment.
    ///
    /// # Errors
    /// See [`Config::load_all`].
    pub fn load(path: Option<&Path>) -> Result<FormatsConfig, ConfigError> {
        Config::load_all(path).map(|(_, shared)| shared.formats)
    }

    /// Applies these settings to all listeners and push targets that this process creates
    /// afterwards.
    ///
    /// ```
    /// use tachometer::config::FormatsConfig;
    /// use tachometer::{Encoder, Engine, OpenMetricsEncoder, Registry};
    /// FormatsConfig { created: true }.apply();
    /// let registry = Registry::new();
    /// registry.counter("requests_total", "Requests.")?;
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// let response = OpenMetricsEncoder::new().to_vec(&engine.refresh());
    /// assert!(String::from_utf8_lossy(&response).contains("_created"));
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn apply(&self) {
        tachometer_export::set_created_by_default(self.created);
    }
}

settings! {
    /// The `[scrape]` section: what `/metrics` returns.
    #[non_exhaustive]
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
    #[non_exhaustive]
    pub struct PeaksConfig {
        /// How long an extreme value is exported after it occurred. Use at least the scrape
        /// interval. The history extends it to two steps of its coarsest tier. If unset, the
        /// application's window applies, which is one minute by default.
        pub window: Option<Span>,
        /// The histograms that export their recent maximum as `NAME_max`, as names or prefixes
        /// followed by `*`.
        pub histograms: Vec<String>,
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
        configure_peaks(self.window.map(|span| span.0), self.histograms.clone());
        Ok(())
    }

    fn check(&self) -> Result<(), Error> {
        let mut peaks = Peaks::new().histograms(&self.histograms);
        set_if_some!(peaks: window(self.window.map(|span| span.0)));
        check_peaks(&peaks)
    }
}
