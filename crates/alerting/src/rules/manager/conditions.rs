//! Reports problems with rule evaluation to the engine, which logs them and shows them in health
//! reports.

use crate::rules::Rules;
use crate::rules::evaluate::duration_to_ms;
use crate::rules::rule_state::RuleState;
use std::time::Duration;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;
use tachometer_support::sync::Mutex;

/// Rules count as late once snapshots have been skipped for two intervals or for this duration,
/// whichever is longer. Shorter delays are ignored, because even a burst of scrapes can cause a few
/// snapshots to be skipped.
const MIN_LATENESS: Duration = Duration::from_secs(2);
/// The delay before a dropped manager is reported, so that a program which is exiting logs nothing.
const DROP_GRACE: Duration = Duration::from_secs(1);

/// One [`Condition`] for each kind of problem that a rule manager reports.
#[derive(Debug)]
pub(super) struct Conditions {
    /// A rule's last evaluation failed.
    failing: Condition,
    /// The last diagnosis failed.
    undiagnosed: Condition,
    /// A rule reads further back than the history's retention.
    beyond_retention: Condition,
    /// Evaluations cannot keep up with the snapshots.
    late: Condition,
    /// An evaluation or an observer panicked.
    panics: Condition,
    /// Recorded samples were lost because of a limit.
    lost_samples: Condition,
    /// The manager was dropped without being stopped.
    manager_dropped: Condition,
    /// How long a snapshot may wait before rules count as late.
    max_wait_ms: i64,
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The time of the first snapshot that arrived after the latest evaluation began.
    waiting_since_ms: i64,
    /// The number of times that recorded samples were lost to a limit, as of the last evaluation.
    limit_hits: u64,
}

impl Conditions {
    pub(super) fn new(engine: &EngineHandle) -> Conditions {
        let condition = |recovery: &str| engine.condition(Part::Rules, recovery);
        Conditions {
            failing: condition("all rules can be evaluated again"),
            beyond_retention: condition("the history reaches back far enough for all rules again"),
            undiagnosed: condition("alerts are diagnosed again"),
            late: condition("rules are evaluated on time again"),
            panics: condition("rule evaluation no longer panics"),
            lost_samples: condition("rule results fit within their memory limit again"),
            manager_dropped: condition("a new RuleManager evaluates rules"),
            max_wait_ms: duration_to_ms(engine.interval().saturating_mul(2).max(MIN_LATENESS)),
            progress: Mutex::default(),
        }
    }

    /// Records that a snapshot is waiting for evaluation. `has_skipped` is set if the snapshot
    /// replaces one that was still waiting.
    pub(super) fn on_snapshot(&self, now_ms: i64, has_skipped: bool) {
        if !has_skipped {
            self.progress.lock().waiting_since_ms = now_ms;
            return;
        }
        let waited_ms = now_ms.saturating_sub(self.progress.lock().waiting_since_ms);
        if waited_ms >= self.max_wait_ms {
            let message = format!(
                "rules were not evaluated for {} s, so alerts are late; see the duration of each rule at /api/v1/rules",
                waited_ms / 1_000
            );
            self.late.occurred(Level::Warn, message);
        }
    }

    /// Reports the rules that read older samples than the history has.
    pub(super) fn on_retention_checked(&self, rules: &Rules) {
        let effect = "cannot see all of its data";
        raise_or_clear(&self.beyond_retention, rules, effect, RuleState::retention_problem);
    }

    /// Reports failing rules and lost samples after an evaluation.
    pub(super) fn on_evaluation(&self, rules: &Rules) {
        let effect = "cannot be evaluated";
        raise_or_clear(&self.failing, rules, effect, |state| state.status.last_error.as_deref());
        match rules.diagnoser.error() {
            Some(error) => self
                .undiagnosed
                .raise(Level::Warn, format_args!("alerts cannot be diagnosed: {error}")),
            None => self.undiagnosed.clear(),
        }
        let limit_hits = rules.recorded.read().limit_hits;
        if std::mem::replace(&mut self.progress.lock().limit_hits, limit_hits) < limit_hits {
            let message = "the results of rules exceed their limit, so other rules may miss samples; \
                        record fewer series, or raise the memory budget";
            self.lost_samples.occurred(Level::Warn, message);
        }
    }

    pub(super) fn report_panic(&self) {
        let message =
            "a rule evaluation or one of its observers panicked, so alerts may be missing";
        self.panics.occurred(Level::Error, message);
    }

    pub(super) fn report_dropped_manager(&self) {
        let message = "a RuleManager was dropped, so its rules are not evaluated and its alerts cannot fire; \
                    keep it in a variable, or call `stop` to end it deliberately";
        self.manager_dropped.raise_after(DROP_GRACE, message);
        self.manager_dropped.persist();
    }
}

/// Raises `condition` with a message about the first rule that has a `problem`, or clears the
/// condition if no rule has one. `effect` is the part of the message that follows the rule's name.
fn raise_or_clear(
    condition: &Condition,
    rules: &Rules,
    effect: &str,
    problem: impl Fn(&RuleState) -> Option<&str>,
) {
    let mut affected =
        rules.iter().filter_map(|(_, rule, state)| Some((rule.name(), problem(state)?)));
    let Some((name, reason)) = affected.next() else { return condition.clear() };
    let others = match affected.count() {
        0 => String::new(),
        others => format!(" and {others} more"),
    };
    condition.raise(Level::Warn, format_args!("the rule {name}{others} {effect}: {reason}"));
}
