//! Runs the application's health checks, records their results and detects timeouts. This module
//! reads no clock: the caller passes in the current time.

use super::metrics::CheckMetrics;
use super::report::{CheckReport, HealthState, Issue, Threshold, truncate_text};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use tachometer_engine::Moment;

/// The result of a health check.
///
/// ```
/// use tachometer::health::{CheckOutcome, HealthState};
/// let used = 0.97;
/// let outcome = match used {
///     0.95.. => CheckOutcome::critical("the disk is almost full").value(used).threshold(">=", 0.95),
///     _ => CheckOutcome::healthy().value(used),
/// };
/// assert_eq!(outcome.state(), HealthState::Critical);
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct CheckOutcome {
    state: HealthState,
    what: String,
    value: Option<f64>,
    threshold: Option<Threshold>,
}

impl CheckOutcome {
    fn new(state: HealthState, what: &str) -> CheckOutcome {
        CheckOutcome { state, what: truncate_text(what), value: None, threshold: None }
    }

    /// Reports that the component is healthy.
    pub fn healthy() -> CheckOutcome {
        CheckOutcome::new(HealthState::Healthy, "")
    }

    /// Reports that the component needs attention, for the reason `what`.
    ///
    /// In this and the other constructors, the text is truncated at
    /// [`MAX_HEALTH_TEXT_BYTES`](crate::health::limits::MAX_HEALTH_TEXT_BYTES).
    pub fn warning(what: impl AsRef<str>) -> CheckOutcome {
        CheckOutcome::new(HealthState::Warning, what.as_ref())
    }

    /// Reports that the component is only partly working, for the reason `what`.
    pub fn critical(what: impl AsRef<str>) -> CheckOutcome {
        CheckOutcome::new(HealthState::Critical, what.as_ref())
    }

    /// Reports that the component does not work, for the reason `what`.
    pub fn failing(what: impl AsRef<str>) -> CheckOutcome {
        CheckOutcome::new(HealthState::Failing, what.as_ref())
    }

    /// Attaches the measured value, in any unit that suits the check.
    pub fn value(mut self, value: f64) -> CheckOutcome {
        self.value = Some(value);
        self
    }

    /// Attaches the threshold that the value was compared with, and the comparison operator, such
    /// as `">"`.
    pub fn threshold(mut self, operator: &'static str, value: f64) -> CheckOutcome {
        self.threshold = Some(Threshold { operator, value });
        self
    }

    /// Returns the state that this result contributes to the component.
    pub fn state(&self) -> HealthState {
        self.state
    }
}

pub(super) type CheckFn = Box<dyn FnMut() -> CheckOutcome + Send>;

/// Runs a check, and returns its outcome and whether it panicked. The panic hook has already
/// reported any panic.
pub(super) fn call_check(call: &mut CheckFn) -> (CheckOutcome, bool) {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(outcome) => (outcome, false),
        Err(_) => (CheckOutcome::failing("the check panicked; see the panic message"), true),
    }
}

/// A call that has not returned yet.
#[derive(Debug)]
struct RunningCall {
    started_at: Moment,
    /// Whether the call has already been counted as a timeout.
    has_timed_out: bool,
}

/// The state of a check, without its function.
#[derive(Debug)]
pub(super) struct Check {
    pub(super) component: String,
    /// The delay between a result and the next call.
    pub(super) interval: Duration,
    pub(super) timeout: Duration,
    /// The call in progress, if any.
    running_call: Option<RunningCall>,
    /// The latest result. It has no state until the check first returns or times out.
    pub(super) report: CheckReport,
    /// `None` if self-monitoring is disabled.
    pub(super) metrics: Option<CheckMetrics>,
}

impl Check {
    pub(super) fn new(
        component: String,
        name: String,
        interval: Duration,
        timeout: Duration,
    ) -> Check {
        let report = CheckReport { name, ..CheckReport::default() };
        Check { component, interval, timeout, running_call: None, report, metrics: None }
    }

    /// Records that a call of the check starts.
    pub(super) fn begin(&mut self, now: Moment) {
        self.running_call = Some(RunningCall { started_at: now, has_timed_out: false });
        self.report.runs += 1;
    }

    /// Records that the check returned. A late result is discarded; otherwise a check that is
    /// always too slow would appear healthy most of the time.
    pub(super) fn finish(&mut self, now: Moment, outcome: CheckOutcome, panicked: bool) {
        self.poll_timeout(now);
        let Some(call) = self.running_call.take() else { return };
        let duration = now.elapsed.saturating_sub(call.started_at.elapsed);
        self.report.panics += u64::from(panicked);
        self.report.answered_at_ms = Some(unix_ms(now));
        self.report.took = Some(duration);
        if let Some(metrics) = &self.metrics {
            metrics.duration.record_duration(duration);
            metrics.panics.add(u8::from(panicked));
        }

        let timeout = self.timeout;
        if duration > timeout {
            let what =
                format!("the check took {duration:?}, which exceeds its timeout of {timeout:?}");
            self.record(CheckOutcome::failing(what), call.started_at);
        } else {
            self.record(outcome, now);
        }
    }

    /// Marks the check as failing if the running call has exceeded its timeout. Returns `true` if
    /// the timeout is newly detected.
    pub(super) fn poll_timeout(&mut self, now: Moment) -> bool {
        let timeout = self.timeout;
        let Some(call) = &mut self.running_call else { return false };
        if call.has_timed_out || now.elapsed.saturating_sub(call.started_at.elapsed) <= timeout {
            return false;
        }
        call.has_timed_out = true;
        let started_at = call.started_at;
        self.report.timeouts += 1;
        if let Some(metrics) = &self.metrics {
            metrics.timeouts.inc();
        }
        let what = format!("the check has not returned for more than {timeout:?}");
        self.record(CheckOutcome::failing(what), started_at);
        true
    }

    /// Stores an outcome. If the state changes, `changed_at` becomes the time at which the new
    /// state began.
    fn record(&mut self, outcome: CheckOutcome, changed_at: Moment) {
        if self.report.state != Some(outcome.state) {
            self.report.state = Some(outcome.state);
            self.report.since_ms = Some(unix_ms(changed_at));
        }
        self.report.what = outcome.what;
        self.report.value = outcome.value;
        self.report.threshold = outcome.threshold;
    }

    /// Returns the issue that the latest result raises, or `None` if there is no result or it is
    /// healthy.
    pub(super) fn issue(&self) -> Option<Issue> {
        let CheckReport { name, state, what, since_ms, value, threshold, .. } = &self.report;
        let state = state.filter(|state| *state != HealthState::Healthy)?;
        let issue = Issue::new(what, state, since_ms.unwrap_or_default());
        Some(Issue { value: *value, threshold: *threshold, check: Some(name.clone()), ..issue })
    }
}

/// Returns the wall-clock time in Unix milliseconds.
pub(super) fn unix_ms(moment: Moment) -> i64 {
    i64::try_from(moment.unix.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value of the `panicked` argument for a check that returned normally.
    const NO_PANIC: bool = false;

    /// Returns a check with an interval of one second and a timeout of two seconds.
    fn check() -> Check {
        let second = Duration::from_secs(1);
        Check::new("storage".to_owned(), "disk".to_owned(), second, 2 * second)
    }

    /// Returns the moment `seconds` after the test's start, which is at Unix time 1,000 s.
    fn at(seconds: u64) -> Moment {
        let elapsed = Duration::from_secs(seconds);
        Moment { unix: Duration::from_secs(1_000) + elapsed, elapsed }
    }

    #[test]
    fn hung_check_is_failing_until_it_returns_in_time() {
        let mut check = check();
        check.begin(at(0));
        check.finish(at(1), CheckOutcome::healthy(), NO_PANIC);
        check.begin(at(10));
        assert!(!check.poll_timeout(at(12)), "the timeout has not been exceeded yet");
        assert!(
            check.poll_timeout(at(13)) && !check.poll_timeout(at(14)),
            "the timeout is reported once"
        );
        let issue = check.issue().unwrap();
        assert_eq!(
            (issue.what.as_str(), issue.since_ms),
            ("the check has not returned for more than 2s", 1_010_000)
        );
        assert_eq!(check.report.answered_at_ms, Some(1_001_000), "from the previous call");
        check.finish(at(15), CheckOutcome::healthy(), NO_PANIC);
        assert_eq!(check.report.took, Some(Duration::from_secs(5)));
        let issue = check.issue().unwrap();
        assert_eq!(issue.what, "the check took 5s, which exceeds its timeout of 2s");
        assert_eq!((issue.since_ms, check.report.timeouts), (1_010_000, 1), "counted once");
        check.begin(at(20));
        // The timeout is also detected if it was never polled for.
        check.finish(at(23), CheckOutcome::healthy(), NO_PANIC);
        assert_eq!(check.report.timeouts, 2);
        check.begin(at(30));
        check.finish(at(32), CheckOutcome::healthy(), NO_PANIC);
        assert_eq!((check.issue(), check.report.timeouts, check.report.runs), (None, 2, 4));
    }
}
