//! The state of running rules, for the crates that display it or react to it.

pub use crate::engine::{GroupState, RuleState};
pub use crate::evaluate::duration_to_ms;
#[cfg(feature = "history")]
pub use crate::manager::{
    EvaluationEvent, EvaluationSubscriber, Evaluator, self_monitoring_declarations,
};
pub use crate::max_age::beyond_retention;
pub use crate::stored_alerts::{StoredAlert, file_of_stored_alerts, stored_alerts};

use crate::{Rule, RuleFile, Rules};
use tachometer_query::syntax::Inspect;

/// Returns the groups with their current state.
pub fn groups(rules: &Rules) -> &[GroupState] {
    &rules.groups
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
pub fn evaluator(manager: &crate::RuleManager) -> &std::sync::Arc<Evaluator> {
    &manager.evaluator
}

/// Returns the operator and the number of a rule that compares its values with a threshold, such as
/// `(">", 5.0)` for `lag > 5`.
pub fn threshold(rule: &Rule) -> Option<(&'static str, f64)> {
    rule.query().threshold()
}
