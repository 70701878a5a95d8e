//! Judges the measurements of a soak test. It reads no clock and no metrics.

use super::limits::{Limits, no_progress};
use super::report::SoakReport;
use super::thinned::Thinned;
use super::trend::{MIN_POINTS, Trend};
use super::window::SoakWindow;
use std::time::Duration;
use tachometer_support::limits::MAX_SOAK_WINDOWS;

/// The measurements of a run so far, and the first failure of each kind.
#[derive(Clone, Debug)]
pub(super) struct Judge {
    limits: Limits,
    windows: Thinned<SoakWindow>,
    memory: Trend,
    /// When an operation was last seen to have succeeded.
    progress_at: Option<Duration>,
    stall: Option<String>,
    errors: Option<String>,
    latency: Option<String>,
}

impl Judge {
    pub(super) fn new(limits: Limits) -> Judge {
        Judge {
            limits,
            windows: Thinned::new(MAX_SOAK_WINDOWS, SoakWindow::merge),
            memory: Trend::new(),
            progress_at: None,
            stall: None,
            errors: None,
            latency: None,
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
        }
    }

    pub(super) fn add_window(&mut self, window: SoakWindow) {
        self.check(&window);
        self.windows.push(window);
    }

    fn check(&mut self, window: &SoakWindow) {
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

        let mut failures: Vec<String> =
            [self.stall, self.errors, self.latency].into_iter().flatten().collect();
        let mut unchecked = Vec::new();
        if let Some((baseline, growth)) = self.memory.baseline_and_growth() {
            failures.extend(self.limits.check_growth(baseline, growth));
        } else if self.limits.memory_growth.is_some() {
            unchecked.push(format!(
                "memory growth was not checked: it needs {MIN_POINTS} readings of memory after \
                 the warm-up of {:?}",
                self.limits.warm_up
            ));
        }
        SoakReport { failures, unchecked, windows: self.windows.items().to_vec() }
    }
}

#[cfg(test)]
mod tests;
