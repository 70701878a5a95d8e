//! The settings that choose the series and labels of `/metrics`.

use super::ListenerBuilder;
use super::configure::check_settings;
use crate::config::Config;
use tachometer_engine::columns::{Filter, LabelSums, SelectorParser, SumOver};
use tachometer_engine::naming::{check_label_name, check_pattern};
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{Error, Kind};
use tachometer_support::sync::Mutex;

#[cfg(feature = "promql")]
const PARSER: Option<SelectorParser> = Some(tachometer_query::parse_export_selector);
#[cfg(not(feature = "promql"))]
const PARSER: Option<SelectorParser> = None;

/// These settings require the `sums` feature.
impl ListenerBuilder {
    /// Sums the counters and histograms of `metrics` over `label` in `/metrics`, like PromQL's
    /// `sum without (label)`. Each entry is a metric name, or a prefix followed by `*`. Can be
    /// called multiple times.
    ///
    /// Gauges, up-down counters, summaries and scraped `le` buckets keep the label. A sum includes
    /// the final values of series that have ended, so it does not fall when a scope is
    /// unregistered. A scrape's filters, such as `name[]`, select among the summed series. The
    /// history, rules, queries and push targets still see the individual series.
    ///
    /// ```
    /// use tachometer::{Engine, Listener, Registry};
    /// let registry = Registry::new();
    /// for group in ["a", "b"] {
    ///     registry.scope([("group", group)])?.counter("raft_commits_total", "Commits.")?.add(2);
    /// }
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// let responder = Listener::builder().sum_over("group", ["raft_*"]).responder(&engine)?;
    /// let response = responder.respond("GET", "/metrics?name[]=raft_commits_total", []);
    /// assert!(response.body().ends_with(b"\nraft_commits_total 4\n"));
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn sum_over(
        mut self,
        label: &str,
        metrics: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Self {
        // Check the label by the rules for histograms, which also reserve `le`.
        let mut problem =
            check_label_name(label, Kind::Histogram).err().map(|reason| reason.to_string());
        let mut is_empty = true;
        for pattern in metrics {
            let pattern = pattern.as_ref();
            if check_pattern(pattern).is_err() {
                problem.get_or_insert(format!(
                    "{pattern:?} is neither a metric name nor a prefix followed by '*', such as \
                     raft_*"
                ));
            }
            self.config.sum_over.add(label, pattern);
            is_empty = false;
        }

        if is_empty {
            problem.get_or_insert(format!("no metrics are given for {label:?}; use \"*\" for all"));
        }
        let Some(reason) = problem else { return self };
        self.keep_first_error(Err(Error::InvalidSetting { setting: "sum_over", reason }))
    }

    /// Serves only the series that match one of `selectors` in `/metrics`. Further calls add
    /// selectors. The history, rules, queries and push targets still see every series.
    ///
    /// A selector is a metric name, a prefix followed by `*`, or a PromQL series selector, which
    /// requires the `promql` feature. Starting the listener fails if one is invalid. A selector
    /// that has matched no series after 30 seconds is logged.
    ///
    /// These rules hold for all selectors, also those of push targets:
    ///
    /// - A selector uses the names of the Prometheus text format, so the label `"http.route"` means
    ///   `http_route`.
    /// - It sees every label of a recorded series, including the engine's labels, a target's labels
    ///   and the labels that are dropped. It applies before the worst groups are selected.
    /// - A metric's name also selects its peaks, `NAME_min` and `NAME_max`. On `__name__`, `!=` and
    ///   `!~` exclude whatever `=` and `=~` would select.
    /// - Keeping only `NAME_count` or `NAME_sum` exports a histogram's count and sum as counters.
    ///   Buckets always come with both, and cannot be selected by `le`.
    /// - A metric has one type, so either all exported series of a histogram have buckets, or none
    ///   has. If the buckets of some series are kept, and only the count or sum of others, all get
    ///   buckets, and a warning is logged.
    /// - A selector that tests a label that none of its metrics has is logged once. So is one that
    ///   has matched nothing when the export stops.
    ///
    /// ```
    /// use tachometer::{Engine, Listener, Registry};
    /// let registry = Registry::new();
    /// for peer in ["a", "b"] {
    ///     let scope = registry.scope([("peer", peer)])?;
    ///     scope.counter("sent_total", "Messages sent.")?.add(2);
    ///     scope.counter("sent_bytes_total", "Bytes sent.")?.add(100);
    /// }
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// let responder = Listener::builder()
    ///     .keep_series(["sent_*"])
    ///     .drop_series(["sent_bytes_total"])
    ///     .drop_label("peer", ["*"])
    ///     .responder(&engine)?;
    /// let response = responder.respond("GET", "/metrics", []);
    /// assert!(response.body().ends_with(b"counter\nsent_total 4\n"));
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn keep_series(mut self, selectors: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let result = self.config.filter.keep_series(selectors, PARSER);
        self.keep_first_error(result)
    }

    /// Omits the series that match one of `selectors` from `/metrics`, even if they are
    /// [kept](Self::keep_series). Dropping `NAME_bucket` leaves the count and sum of a histogram.
    ///
    /// That count and sum are exported as counters, although negative values lower the sum.
    /// Prometheus then sees a reset. In a push target, StatsD sends a negative increase, and OTLP
    /// marks the sum as not monotonic.
    ///
    /// A selector that has labels drops a matching histogram whole, even if it names `NAME_bucket`.
    pub fn drop_series(mut self, selectors: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let result = self.config.filter.drop_series(selectors, PARSER);
        self.keep_first_error(result)
    }

    /// Removes `label` from `metrics` in `/metrics`, by summing the [kept](Self::keep_series)
    /// series over it. `metrics` are selectors of metric names, and `"*"` selects all.
    ///
    /// Unlike [`sum_over`](Self::sum_over), this applies to every kind of metric. The quantiles of
    /// a summary and the peak of a histogram cannot be summed, so their maximum is served.
    /// Some gauges are [not summed](tachometer_engine::Combine) either.
    ///
    /// `label` cannot be `le` or `quantile`. Any name of a histogram or summary, such as
    /// `NAME_count`, drops the label from the whole metric.
    ///
    /// A sum of histograms that were scraped from other processes has only the bounds that all of
    /// them share, including those that have ended. It also leaves out the sources that export no
    /// buckets, if others do. Both cases log a warning. For example, if node A exports
    /// `wait_seconds` with buckets, and node B exports only its `_count` and `_sum`, the sum over
    /// `instance` has only the values of A. Keep the label, or give both nodes the same filter.
    pub fn drop_label(
        mut self,
        label: &str,
        metrics: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Self {
        let result = self.config.filter.drop_label(label, metrics, PARSER);
        self.keep_first_error(result)
    }
}

impl Config {
    /// Returns what omits and sums the series of a scrape.
    pub(crate) fn label_sums(&self, engine: &EngineHandle) -> LabelSums {
        let filter = self.filter.clone().for_export(format!("{}/metrics", self.prefix), Vec::new());
        LabelSums::with_filter(engine, &self.sum_over, filter)
    }
}

/// Applies the [`sum_over`](ListenerBuilder::sum_over) and [filter](ListenerBuilder::keep_series)
/// settings of `builder` to all listeners that this process creates afterwards. If a setting of
/// `builder` is invalid, returns the error and changes nothing.
pub fn apply_to_all_scrapes(builder: ListenerBuilder) -> Result<(), Error> {
    check_settings(&builder)?;
    *PROCESS_SETTINGS.lock() = (builder.config.sum_over, builder.config.filter);
    Ok(())
}

/// Adds the settings of [`apply_to_all_scrapes`] to those of a new listener.
pub(crate) fn add_process_settings(config: &mut Config) {
    let (sum_over, filter) = &*PROCESS_SETTINGS.lock();
    config.sum_over.extend(sum_over);
    config.filter.override_with(filter);
}

static PROCESS_SETTINGS: Mutex<(SumOver, Filter)> = Mutex::new((SumOver::new(), Filter::new()));
