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
    pub fn drop_label(
        mut self,
        label: &str,
        metrics: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Self {
        let result = self.config.filter.drop_label(label, metrics, PARSER);
        self.keep_first_error(result)
    }
}
