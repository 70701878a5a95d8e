//! The settings that choose the series and labels of `/metrics`.

use super::ListenerBuilder;
use tachometer_engine::columns::SelectorParser;

#[cfg(feature = "promql")]
const PARSER: Option<SelectorParser> = Some(tachometer_query::parse_export_selector);
#[cfg(not(feature = "promql"))]
const PARSER: Option<SelectorParser> = None;

impl ListenerBuilder {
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
