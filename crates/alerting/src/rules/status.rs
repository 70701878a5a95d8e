//! The state of running rules, for the crates that display it.

pub use crate::rules::evaluate::PARTIAL_RESULT;
#[cfg(feature = "history")]
pub use crate::rules::manager::{
    EvaluationEvent, EvaluationSubscriber, Evaluator, self_monitoring_declarations,
};
pub use crate::rules::max_age::beyond_retention;
pub use crate::rules::rule_state::{GroupState, RuleState};
pub use crate::rules::stored_alerts::{StoredAlert, file_of_stored_alerts, stored_alerts};

use super::{Evaluation, Rule, RuleFile, Rules};
use std::time::Duration;
use tachometer_query::Source;

/// Returns the groups with their current state, for tests.
pub fn groups(rules: &Rules) -> &[GroupState] {
    &rules.groups
}

/// Like [`Rules::evaluate`], but with the bindings that a manager keeps, for tests. Each call needs the same `source`.
pub fn evaluate_bound(rules: &mut Rules, now_ms: i64, source: &dyn Source) -> Evaluation {
    let bind = source.as_bind();
    rules.evaluate_due(Duration::ZERO, now_ms, source, bind, /* is_fresh */ true, None)
}

/// Returns the rule's expression as the Prometheus API formats it.
pub fn formatted(rule: &Rule) -> &str {
    &rule.formatted
}

/// Estimates the memory of a file's rules after YAML aliases are expanded.
pub fn expanded_bytes(file: &RuleFile) -> usize {
    file.expanded_bytes
}

/// Returns the evaluator that the manager shares with its thread.
#[cfg(feature = "history")]
pub fn evaluator(manager: &crate::rules::RuleManager) -> &std::sync::Arc<Evaluator> {
    &manager.evaluator
}

/// Whether the diagnosis, a built-in rule or a rule that pages failed in its last evaluation.
pub fn is_blind(rules: &Rules) -> bool {
    let mut failing = rules.iter().filter(|(_, _, state)| state.status.last_error.is_some());
    rules.diagnoser.error().is_some()
        || failing.any(|(group, rule, _)| group.is_from_bundle || rule.pages())
}
