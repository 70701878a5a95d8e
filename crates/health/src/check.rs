//! The checks of the host: how each is asked, what it said last, and which do not answer. The time is an argument.

use super::report::{CheckReport, HealthState, Issue, Threshold, cut};
use std::any::Any;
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
    pub(super) state: HealthState,
    pub(super) what: String,
    pub(super) value: Option<f64>,
    pub(super) threshold: Option<Threshold>,
}

impl CheckOutcome {
    fn new(state: HealthState, what: &str) -> CheckOutcome {
        CheckOutcome { state, what: cut(what), value: None, threshold: None }
    }

    /// Reports that the component is healthy.
    pub fn healthy() -> CheckOutcome {
        CheckOutcome::new(HealthState::Healthy, "")
    }

    /// Reports that the component needs attention, for the reason `what`.
    ///
    /// In this and the other constructors, the text is truncated at
    /// [`MAX_HEALTH_TEXT_BYTES`](tachometer_limits::MAX_HEALTH_TEXT_BYTES).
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

pub(super) type Call = Box<dyn FnMut() -> CheckOutcome + Send>;

/// Runs a check; also whether it panicked. The panic hook has shown the panic.
pub(super) fn ask(call: &mut Call) -> (CheckOutcome, bool) {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(outcome) => (outcome, false),
        Err(panic) => {
            let what = format!("the check panicked: {}", message(&*panic));
            (CheckOutcome::failing(what), true)
        }
    }
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let owned = panic.downcast_ref::<String>().map(String::as_str);
    owned.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no panic message")
}

/// What a check is of.
#[derive(Clone, Debug)]
pub(super) struct CheckSpec {
    pub(super) component: String,
    pub(super) name: String,
    /// From an answer to the next call.
    pub(super) interval: Duration,
    pub(super) time_limit: Duration,
}

#[derive(Debug)]
pub(super) struct Check {
    pub(super) spec: CheckSpec,
    /// When the call began that has not returned, and whether it is over its time limit, which was counted.
    asked: Option<(Moment, bool)>,
    /// What it said last; without a state until it answered or timed out.
    pub(super) report: CheckReport,
}

impl Check {
    pub(super) fn new(spec: CheckSpec) -> Check {
        let report = CheckReport { name: spec.name.clone(), ..CheckReport::default() };
        Check { spec, asked: None, report }
    }

    pub(super) fn begin(&mut self, now: Moment) {
        self.asked = Some((now, false));
        self.report.runs += 1;
    }

    /// It answered. What comes too late does not count as an answer, or a check that is always too slow would be well most
    /// of the time. Returns how long it took, and whether it timed out, if that was not counted.
    pub(super) fn answer(
        &mut self,
        now: Moment,
        outcome: CheckOutcome,
        panicked: bool,
    ) -> (Duration, bool) {
        let (began, known) = self.asked.take().unwrap_or((now, false));
        let (took, limit) = (now.elapsed.saturating_sub(began.elapsed), self.spec.time_limit);
        let late = took > limit;
        let timed_out = late && !known;
        self.report.panics += u64::from(panicked);
        self.report.timeouts += u64::from(timed_out);
        (self.report.answered_at_ms, self.report.took) = (Some(millis(now)), Some(took));
        if late {
            let what = format!("the check took {took:?}, which exceeds its timeout of {limit:?}");
            self.say(CheckOutcome::failing(what), began);
        } else {
            self.say(outcome, now);
        }
        (took, timed_out)
    }

    /// Whether it timed out since the last look.
    pub(super) fn look(&mut self, now: Moment) -> bool {
        let limit = self.spec.time_limit;
        let Some((began, hangs @ false)) = &mut self.asked else { return false };
        if now.elapsed.saturating_sub(began.elapsed) <= limit {
            return false;
        }
        *hangs = true;
        let began = *began;
        self.report.timeouts += 1;
        self.say(
            CheckOutcome::failing(format!("the check has not returned for more than {limit:?}")),
            began,
        );
        true
    }

    /// `since` goes on for as long as the state stays what it is, whatever the texts and values.
    fn say(&mut self, outcome: CheckOutcome, onset: Moment) {
        let CheckOutcome { state, what, value, threshold } = outcome;
        if self.report.state != Some(state) {
            (self.report.state, self.report.since_ms) = (Some(state), Some(millis(onset)));
        }
        (self.report.what, self.report.value, self.report.threshold) = (what, value, threshold);
    }

    pub(super) fn issue(&self) -> Option<Issue> {
        let CheckReport { name, state, what, since_ms, value, threshold, .. } = &self.report;
        let state = state.filter(|state| *state != HealthState::Healthy)?;
        let issue = Issue::new(what, state, since_ms.unwrap_or_default());
        Some(Issue { value: *value, threshold: *threshold, check: Some(name.clone()), ..issue })
    }
}

/// The wall's time in milliseconds.
pub(super) fn millis(at: Moment) -> i64 {
    i64::try_from(at.unix.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check() -> Check {
        let second = Duration::from_secs(1);
        let (component, name) = ("storage".to_owned(), "disk".to_owned());
        Check::new(CheckSpec { component, name, interval: second, time_limit: 2 * second })
    }

    fn at(seconds: u64) -> Moment {
        let elapsed = Duration::from_secs(seconds);
        Moment { unix: Duration::from_secs(1_000) + elapsed, elapsed }
    }

    #[test]
    fn one_that_hangs_is_failing_until_it_answers_in_time() {
        let mut check = check();
        check.begin(at(0));
        check.answer(at(1), CheckOutcome::healthy(), false);
        check.begin(at(10));
        assert!(!check.look(at(12)), "at the limit it may still answer");
        assert!(check.look(at(13)) && !check.look(at(14)), "it is news once");
        let issue = check.issue().unwrap();
        assert_eq!(
            (issue.what.as_str(), issue.since_ms),
            ("the check has not returned for more than 2s", 1_010_000)
        );
        assert_eq!(check.report.answered_at_ms, Some(1_001_000), "the one before");
        let answered = check.answer(at(15), CheckOutcome::healthy(), false);
        assert_eq!(answered, (Duration::from_secs(5), false));
        let issue = check.issue().unwrap();
        assert_eq!(issue.what, "the check took 5s, which exceeds its timeout of 2s");
        assert_eq!((issue.since_ms, check.report.timeouts), (1_010_000, 1), "counted once");
        check.begin(at(20));
        // Nobody looked meanwhile.
        assert!(check.answer(at(23), CheckOutcome::healthy(), false).1);
        check.begin(at(30));
        assert!(!check.answer(at(32), CheckOutcome::healthy(), false).1);
        assert_eq!((check.issue(), check.report.timeouts, check.report.runs), (None, 2, 4));
    }
}
