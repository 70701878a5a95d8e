//! Polling settings and limits.

use crate::limits::{
    DEFAULT_SOURCE_BYTES, DEFAULT_SOURCE_INTERVAL, DEFAULT_SOURCE_SERIES,
    DEFAULT_SOURCE_TIME_LIMIT, MAX_SOURCE_TIME, MIN_SOURCE_TIME, SOURCE_STALE_INTERVALS,
};
use std::time::Duration;
use tachometer_engine::naming::checked_labels;
use tachometer_engine::{Error, Kind};

/// The limits that apply to one poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PollLimits {
    /// The timeout. A poll fails as soon as the timeout expires, but the source is not polled again
    /// until its `poll` method returns.
    pub time: Duration,
    /// The maximum number of bytes to read, after decompression.
    pub bytes: usize,
    /// The maximum number of series. Each bucket and quantile counts as one.
    pub series: usize,
}

impl Default for PollLimits {
    fn default() -> Self {
        let (time, bytes) = (DEFAULT_SOURCE_TIME_LIMIT, DEFAULT_SOURCE_BYTES);
        PollLimits { time, bytes, series: DEFAULT_SOURCE_SERIES }
    }
}

/// A source's polling interval and limits, and how its series appear in the engine.
///
/// ```
/// use std::time::Duration;
/// use tachometer::source::PollSettings;
/// let settings = PollSettings::new()
///     .interval(Duration::from_secs(5))
///     .time_limit(Duration::from_secs(2))
///     .label("zone", "b");
/// ```
#[derive(Clone, Debug, PartialEq)]
#[must_use = "pass the settings to `SourcesBuilder::source` or `Sources::add`"]
pub struct PollSettings {
    pub(super) interval: Duration,
    pub(super) limits: PollLimits,
    pub(super) stale_after: Option<Duration>,
    pub(super) labels: Vec<(String, String)>,
    pub(super) source_label: Option<bool>,
    pub(super) publishes_series: bool,
    pub(super) up_metric: bool,
}

impl Default for PollSettings {
    fn default() -> Self {
        Self::new()
    }
}

impl PollSettings {
    /// Creates settings with the default [limits](crate::limits).
    pub fn new() -> PollSettings {
        PollSettings {
            interval: DEFAULT_SOURCE_INTERVAL,
            limits: PollLimits::default(),
            stale_after: None,
            labels: Vec::new(),
            source_label: None,
            publishes_series: true,
            up_metric: false,
        }
    }

    tachometer_engine::setters! {
        /// Sets the time from the start of one poll to the start of the next. The default is
        /// [`DEFAULT_SOURCE_INTERVAL`].
        ///
        /// If a poll takes longer than the interval, the next one starts immediately.
        interval(interval: Duration) => interval;
        /// Sets the timeout for one poll. The default is [`DEFAULT_SOURCE_TIME_LIMIT`].
        time_limit(limit: Duration) => limits.time;
        /// Sets the maximum number of bytes that a poll may read, after decompression. The default
        /// is [`DEFAULT_SOURCE_BYTES`].
        max_bytes(bytes: usize) => limits.bytes;
        /// Sets the maximum number of series that a poll may return. Each bucket and quantile
        /// counts as one. The default is [`DEFAULT_SOURCE_SERIES`].
        max_series(series: usize) => limits.series;
        /// Keeps the source's series through failed polls, until this long after the last
        /// successful one.
        ///
        /// By default, the series end at the first failed poll, as in Prometheus, or after
        /// [`SOURCE_STALE_INTERVALS`] intervals in which no poll has completed.
        stale_after(duration: Duration) => stale_after;
    }

    /// Adds a label to each of the source's series in the engine.
    ///
    /// If a series already has a label of that name, the original is renamed to `exported_NAME`, as
    /// in Prometheus.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.push((name.into(), value.into()));
        self
    }

    tachometer_engine::setters! {
        /// Sets whether the series in the engine get a `source` label with the source's name. By
        /// default they do, unless the source's series already
        /// [identify their origin](super::Source::is_distinct).
        source_label(enabled: bool) => source_label;
        /// Sets whether the samples become series in the engine, and so appear in scrape responses,
        /// history and pushes. The default is `true`. [Receivers](super::Receiver) get the samples
        /// either way.
        shown(shown: bool) => publishes_series;
        /// Sets whether to add Prometheus's `up` series, which has the source's labels and is 1 if
        /// the last poll succeeded and 0 if it failed. The default is `false`.
        up_metric(enabled: bool) => up_metric;
    }

    /// Returns how long the series last without a successful poll.
    pub(super) fn stale_timeout(&self) -> Duration {
        let default = self.interval.saturating_mul(SOURCE_STALE_INTERVALS).min(MAX_SOURCE_TIME);
        self.stale_after.unwrap_or(default)
    }
}

/// Returns an error if one of the `settings` of the source `name` is invalid.
pub fn check_settings(settings: &PollSettings, name: &str) -> Result<(), Error> {
    let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
    let durations = [
        ("interval", settings.interval),
        ("time_limit", settings.limits.time),
        ("stale_after", settings.stale_timeout()),
    ];
    for (setting, duration) in durations {
        let violation = match duration {
            _ if duration < MIN_SOURCE_TIME => format!("below {MIN_SOURCE_TIME:?}"),
            _ if duration > MAX_SOURCE_TIME => format!("above {MAX_SOURCE_TIME:?}"),
            _ => continue,
        };
        return invalid(setting, format!("{duration:?} for source {name:?} is {violation}"));
    }
    for (setting, limit) in
        [("max_bytes", settings.limits.bytes), ("max_series", settings.limits.series)]
    {
        if limit == 0 {
            let reason = format!("the limit for source {name:?} must be greater than 0");
            return invalid(setting, reason);
        }
    }
    // Any polled series may be a histogram, so apply the rules for histograms, which reserve `le`.
    checked_labels(settings.labels.clone(), Kind::Histogram).map(drop)
}
