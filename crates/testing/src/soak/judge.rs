//! Judges the measurements of a soak test. It reads no clock and no metrics.

use super::limits::{Growth, Limits, mebibytes, no_progress, percent};
use super::report::SoakReport;
use super::thinned::Thinned;
use super::trend::{Estimate, MIN_READINGS, Trend};
use super::window::SoakWindow;
use crate::limits::MAX_SOAK_WINDOWS;
use std::time::Duration;

/// The measurements of a run so far, and the first failure of each kind.
#[derive(Clone, Debug)]
pub(super) struct Judge {
    limits: Limits,
    windows: Thinned<SoakWindow>,
    memory: Trend,
    /// The time of the last reading of memory, or the end of the warm-up if that is later.
    memory_at: Duration,
    longest_memory_gap: Duration,
    highest_p99: Option<Duration>,
    highest_error_rate: f64,
    /// When an operation was last seen to have succeeded.
    progress_at: Option<Duration>,
    stall: Option<String>,
    errors: Option<String>,
    latency: Option<String>,
    /// The first window whose latency was outside the range of the histogram.
    range: Option<String>,
}

impl Judge {
    pub(super) fn new(limits: Limits) -> Judge {
        Judge {
            limits,
            windows: Thinned::new(MAX_SOAK_WINDOWS, SoakWindow::merge),
            memory: Trend::new(),
            memory_at: limits.warm_up,
            longest_memory_gap: Duration::ZERO,
            highest_p99: None,
            highest_error_rate: 0.0,
            progress_at: None,
            stall: None,
            errors: None,
            latency: None,
            range: None,
        }
    }

    /// Notes whether an operation has succeeded since the previous call. A stall is measured from
    /// the last success, so it also counts if it straddles two windows.
    pub(super) fn add_progress(&mut self, at: Duration, has_progressed: bool) {
        if has_progressed {
            self.progress_at = Some(at);
        } else if self.stall.is_none() {
            self.stall = self.limits.check_idle(self.progress_at.unwrap_or_default(), at);
        }
    }

    pub(super) fn add_memory(&mut self, at: Duration, resident_bytes: u64) {
        if at >= self.limits.warm_up {
            self.memory.push(resident_bytes);
            self.longest_memory_gap =
                self.longest_memory_gap.max(at.saturating_sub(self.memory_at));
            self.memory_at = at;
        }
    }

    pub(super) fn add_window(&mut self, window: SoakWindow) {
        self.check(&window);
        self.windows.push(window);
    }

    /// Notes the longest that the 99th percentile of `window` may be, whatever the histogram shows.
    pub(super) fn add_p99_bound(&mut self, window: &SoakWindow, at_most: Option<Duration>) {
        if self.range.is_none() {
            self.range = at_most.and_then(|at_most| self.limits.check_range(window, at_most));
        }
    }

    fn check(&mut self, window: &SoakWindow) {
        self.highest_p99 = self.highest_p99.max(window.p99);
        self.highest_error_rate = self.highest_error_rate.max(window.error_rate());
        if self.errors.is_none() {
            self.errors = self.limits.check_error_rate(window);
        }
        if self.latency.is_none() {
            self.latency = self.limits.check_p99(window);
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.stall.is_some() || self.errors.is_some() || self.latency.is_some()
    }

    /// Ends the run. `rest` is the time after the last full window. It may have too few operations
    /// to be judged alone, so the limits apply to `ending`, which also includes that window.
    pub(super) fn finish(mut self, rest: SoakWindow, ending: &SoakWindow) -> SoakReport {
        self.check(ending);
        if rest.end > rest.start || rest.succeeded > 0 || rest.failed > 0 {
            self.windows.push(rest);
        }
        if self.progress_at.is_none() {
            self.stall = Some(no_progress(Duration::ZERO, rest.end));
        }

        let memory = self.memory.estimate();
        let growth = memory.and_then(|it| self.limits.check_growth(it.baseline, it.growth));
        let readings = self.check_readings(memory, rest.end);
        SoakReport {
            figures: self.figures(memory),
            failures: [self.stall, self.errors, self.latency, growth]
                .into_iter()
                .flatten()
                .collect(),
            unchecked: [self.range, readings].into_iter().flatten().collect(),
            memory_growth_bytes: memory.map(|estimate| estimate.growth),
            windows: self.windows.items().to_vec(),
        }
    }

    /// Returns a message if memory has a limit, and its readings do not cover the run up to `end`.
    fn check_readings(&self, memory: Option<Estimate>, end: Duration) -> Option<String> {
        self.limits.memory_growth?;
        let warm_up = self.limits.warm_up;
        let gap = self.longest_memory_gap.max(end.saturating_sub(self.memory_at));
        let reason = if memory.is_none() {
            format!("it needs {MIN_READINGS} readings of memory after the warm-up of {warm_up:?}")
        } else if gap > end.saturating_sub(warm_up) / 4 {
            format!(
                "there was no reading for {gap:.1?}, over a quarter of the time after the warm-up"
            )
        } else {
            return None;
        };
        Some(format!("memory growth was not checked: {reason}"))
    }

    /// Lists what was measured, each followed by its limit if it has one.
    fn figures(&self, memory: Option<Estimate>) -> Vec<(&'static str, String)> {
        let Limits { window, warm_up, p99, error_rate, memory_growth } = self.limits;
        let growth_limit = memory_growth.map(|limit| match (limit, memory) {
            (Growth::Share(share), None) => percent(share),
            _ => mebibytes(limit.bytes(memory.map_or(0, |estimate| estimate.baseline))),
        });
        let figures = [
            ("window", Some(format!("{window:?}"))),
            ("highest p99", self.highest_p99.map(|p99| format!("{p99:.2?}"))),
            ("p99 limit", p99.map(|limit| format!("{limit:?}"))),
            ("highest error rate", error_rate.map(|_| percent(self.highest_error_rate))),
            ("error rate limit", error_rate.map(percent)),
            ("warm-up", Some(format!("{warm_up:?}"))),
            ("memory after warm-up", memory.map(|estimate| mebibytes(estimate.baseline))),
            ("memory growth", memory.map(|estimate| mebibytes(estimate.growth))),
            ("memory growth limit", growth_limit),
        ];
        figures.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}

#[cfg(test)]
mod tests;
