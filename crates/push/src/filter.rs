//! The settings that choose the series and labels of a target.

use super::target::{Settings, Target, invalid};
use tachometer_engine::Error;
use tachometer_engine::columns::SelectorParser;

#[cfg(feature = "promql")]
const PARSER: Option<SelectorParser> = Some(tachometer_query::parse_export_selector);
#[cfg(not(feature = "promql"))]
const PARSER: Option<SelectorParser> = None;

impl Target {
    /// Sends only the series that match one of `selectors`. Further calls add selectors. Other
    /// targets, the listener, the history and the rules still see every series.
    ///
    /// A selector is a metric name, a prefix followed by `*`, or a PromQL series selector, which
    /// requires the `promql` feature. It uses the names of the Prometheus text format, whatever the
    /// target's format is. Starting the pusher fails if a selector is invalid. One that has matched
    /// no series after 30 seconds, or when the pusher stops, is logged.
    ///
    /// ```
    /// let target = tachometer::Target::statsd("127.0.0.1:8125")
    ///     .keep_series(["raft_*", "http_requests_total"])
    ///     .drop_series(["raft_commit_latency_seconds_bucket"])
    ///     .drop_label("peer", ["*"]);
    /// ```
    pub fn keep_series(mut self, selectors: impl IntoIterator<Item = impl AsRef<str>>) -> Target {
        let result = self.settings.filter.keep_series(selectors, PARSER);
        self.keep_first_error(result)
    }

    /// Omits the series that match one of `selectors`, even if they are
    /// [kept](Target::keep_series). Dropping `NAME_bucket` leaves the count and sum of a histogram.
    pub fn drop_series(mut self, selectors: impl IntoIterator<Item = impl AsRef<str>>) -> Target {
        let result = self.settings.filter.drop_series(selectors, PARSER);
        self.keep_first_error(result)
    }

    /// Removes `label` from `metrics`, by summing the [kept](Target::keep_series) series over it.
    /// `metrics` are selectors of metric names, and `"*"` selects all.
    ///
    /// A sum of counters or histograms includes the final values of series that have ended, so it
    /// does not fall. The quantiles of a summary and the peak of a histogram cannot be summed, so
    /// their maximum is sent. Some gauges are [not summed](tachometer_engine::Combine) either.
    pub fn drop_label(
        mut self,
        label: &str,
        metrics: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Target {
        let result = self.settings.filter.drop_label(label, metrics, PARSER);
        self.keep_first_error(result)
    }
}

impl Settings {
    /// Whether the filter drops `label` from all metrics, so that the target must not add it.
    pub(super) fn drops_from_all(&self, label: &str) -> bool {
        self.filter.metrics_without(label).contains(&"*")
    }

    /// Fails if the target would add a label again that the filter drops from some metrics.
    pub(super) fn check_dropped_labels(&self) -> Result<(), Error> {
        let has_instance = self.labels.iter().any(|(name, _)| name == "instance");
        let default = (self.adds_instance && !has_instance).then_some("instance");
        let added = self.labels.iter().filter(|(_, value)| !value.is_empty());
        for name in added.map(|(name, _)| name.as_str()).chain(default) {
            if !self.filter.metrics_without(name).is_empty() && !self.drops_from_all(name) {
                let reason = format!(
                    "the target adds {name:?} to every series; drop it from \"*\", or give it an \
                     empty value in `grouping`"
                );
                return Err(invalid("drop_labels", reason));
            }
        }
        Ok(())
    }
}
