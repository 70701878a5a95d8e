//! The limits of a soak test, and the messages for exceeding them.

use super::window::SoakWindow;
use std::time::Duration;

/// How much memory may grow.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Growth {
    /// A fraction of the size after the warm-up.
    Share(f64),
    Bytes(u64),
}

impl Growth {
    /// Returns the limit in bytes, for memory of the size `baseline`.
    pub(super) fn bytes(self, baseline: u64) -> u64 {
        match self {
            Growth::Share(share) => (baseline as f64 * share) as u64,
            Growth::Bytes(bytes) => bytes,
        }
    }
}

/// The limits of a run. `None` disables a limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) window: Duration,
    pub(super) warm_up: Duration,
    pub(super) p99: Option<Duration>,
    pub(super) error_rate: Option<f64>,
    pub(super) memory_growth: Option<Growth>,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            window: Duration::from_secs(10),
            warm_up: Duration::from_secs(60),
            p99: None,
            error_rate: None,
            memory_growth: None,
        }
    }
}

/// Each check returns a message if its limit is exceeded.
impl Limits {
    /// Checks a stretch of time in which no operation succeeded.
    pub(super) fn check_idle(&self, start: Duration, end: Duration) -> Option<String> {
        let is_stall = end.saturating_sub(start) >= self.window;
        is_stall.then(|| no_progress(start, end))
    }

    pub(super) fn check_p99(&self, window: &SoakWindow) -> Option<String> {
        let (limit, p99) = (self.p99?, window.p99?);
        if p99 <= limit {
            return None;
        }
        let span = span(window.start, window.end);
        Some(format!("the 99th percentile of latency is {p99:.2?} {span}; the limit is {limit:?}"))
    }

    /// Checks that a 99th percentile of up to `at_most` is known well enough to be judged.
    pub(super) fn check_range(&self, window: &SoakWindow, at_most: Duration) -> Option<String> {
        let limit = self.p99?;
        if at_most <= limit || window.p99 > Some(limit) {
            return None;
        }
        let reason = if at_most == Duration::MAX {
            "above the last bound of the histogram; add a bound at or above the limit"
        } else {
            "below one unit of the histogram, which is longer than the limit; record durations"
        };
        let span = span(window.start, window.end);
        Some(format!("latency was not checked {span}: its 99th percentile is {reason}"))
    }

    pub(super) fn check_error_rate(&self, window: &SoakWindow) -> Option<String> {
        let limit = self.error_rate?;
        let total = window.succeeded.saturating_add(window.failed);
        let rate = window.error_rate();
        if rate <= limit {
            return None;
        }
        Some(format!(
            "{} of {total} operations failed {}, {}; the limit is {}",
            window.failed,
            span(window.start, window.end),
            percent(rate),
            percent(limit)
        ))
    }

    pub(super) fn check_growth(&self, baseline: u64, growth: u64) -> Option<String> {
        let limit = self.memory_growth?.bytes(baseline);
        if growth <= limit {
            return None;
        }
        Some(format!(
            "resident memory kept growing after the warm-up, by {} from {}; the limit is {}",
            mebibytes(growth),
            mebibytes(baseline),
            mebibytes(limit)
        ))
    }
}

pub(super) fn no_progress(start: Duration, end: Duration) -> String {
    format!("no operation succeeded {}", span(start, end))
}

pub(super) fn span(start: Duration, end: Duration) -> String {
    format!("from {:.1} s to {:.1} s", start.as_secs_f64(), end.as_secs_f64())
}

pub(super) fn percent(share: f64) -> String {
    format!("{:.4} %", 100.0 * share)
}

pub(super) fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}
