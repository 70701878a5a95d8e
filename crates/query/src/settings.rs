//! The settings and limits of queries.

use super::language::Language;
use crate::limits::{
    DEFAULT_QUERY_BYTES, DEFAULT_QUERY_POINTS, DEFAULT_QUERY_SAMPLES, DEFAULT_QUERY_TIME_LIMIT,
};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Clock;
use tachometer_engine::runtime::SystemClock;
use tachometer_support::sync::Mutex;

/// The default of [`Settings::lookback`], as in Prometheus.
pub const DEFAULT_LOOKBACK: Duration = tachometer_support::late::LOOKBACK;

/// Evaluation settings and limits for a query.
///
/// The defaults come from Prometheus and from the process-wide [`Bounds`] and [`Language`].
#[derive(Clone, Debug)]
pub struct Settings {
    /// The lookback period. A selector returns a series only if its last sample is no older than
    /// this at the evaluation time. Defaults to 5 minutes.
    pub lookback: Duration,
    /// The step of subqueries that do not specify one. Defaults to one minute, like the Prometheus
    /// evaluation interval.
    pub subquery_step: Duration,
    /// Whether to follow Prometheus 3 (`true`) or Prometheus 2 (`false`) where they differ.
    /// Defaults to `true`, unless [`Language`] selects Prometheus 2.
    ///
    /// In Prometheus 3:
    ///
    /// - Ranges and the lookback period exclude their start. With one sample per second, `[5m]`
    ///   contains 300 samples rather than 301.
    /// - A series that began within a range is not extrapolated past its beginning, even if it is a
    ///   histogram.
    /// - Values within an exponential bucket are interpolated logarithmically.
    /// - A pair of series that a comparison filters out still counts as a match, so it can cause a
    ///   "multiple matches" error.
    pub left_open: bool,
    /// The timeout for an evaluation; see [`DEFAULT_QUERY_TIME_LIMIT`].
    pub time_limit: Duration,
    /// The maximum number of samples that an evaluation can read; see [`DEFAULT_QUERY_SAMPLES`].
    pub max_samples: u64,
    /// The maximum number of points in the result and in each intermediate result; see
    /// [`DEFAULT_QUERY_POINTS`].
    pub max_points: u64,
    /// The clock that measures the timeout.
    pub clock: Arc<dyn Clock>,
}

/// Process-wide limits for each query request. An HTTP listener or a request's
/// [`Context`](crate::Context) can override them.
///
/// ```
/// use tachometer::query::{Bounds, Settings};
/// Bounds { samples: 1_000_000, ..Bounds::default() }.apply();
/// assert_eq!(Settings::default().max_samples, 1_000_000);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The memory limit in bytes, covering all parts of the request; see [`DEFAULT_QUERY_BYTES`].
    pub bytes: usize,
    /// The default for [`Settings::max_samples`].
    pub samples: u64,
    /// The default for [`Settings::time_limit`].
    pub time: Duration,
}

const DEFAULT_BOUNDS: Bounds = Bounds {
    bytes: DEFAULT_QUERY_BYTES,
    samples: DEFAULT_QUERY_SAMPLES,
    time: DEFAULT_QUERY_TIME_LIMIT,
};

static BOUNDS: Mutex<Bounds> = Mutex::new(DEFAULT_BOUNDS);

impl Default for Bounds {
    fn default() -> Self {
        DEFAULT_BOUNDS
    }
}

impl Bounds {
    /// Makes these the process-wide limits. They apply to listeners and [`Settings`] that are
    /// created afterwards.
    pub fn apply(self) {
        *BOUNDS.lock() = self;
    }

    /// Returns the current process-wide limits.
    pub fn now() -> Bounds {
        *BOUNDS.lock()
    }
}

impl Default for Settings {
    fn default() -> Self {
        let Bounds { samples: max_samples, time: time_limit, .. } = Bounds::now();
        Settings {
            lookback: DEFAULT_LOOKBACK,
            subquery_step: Duration::from_secs(60),
            left_open: !Language::now().prometheus_2,
            time_limit,
            max_samples,
            max_points: DEFAULT_QUERY_POINTS,
            clock: Arc::new(SystemClock::new()),
        }
    }
}

impl Settings {
    pub(crate) fn is_prometheus_2(&self) -> bool {
        !self.left_open
    }

    pub(crate) fn lookback_ms(&self) -> i64 {
        i64::try_from(self.lookback.as_millis()).unwrap_or(i64::MAX)
    }

    pub(crate) fn default_step_ms(&self) -> i64 {
        i64::try_from(self.subquery_step.as_millis()).unwrap_or(i64::MAX)
    }

    /// Returns the oldest time in a window of `length_ms` that ends at `to_ms`.
    pub(crate) fn oldest_ms(&self, to_ms: i64, length_ms: i64) -> i64 {
        to_ms.saturating_sub(length_ms).saturating_add(i64::from(self.left_open))
    }
}
