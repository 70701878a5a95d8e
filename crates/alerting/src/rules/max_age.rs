//! Finds rules that read older samples than the history retains.

use super::evaluate::duration_to_ms;
use super::{Group, Rule};
use crate::Span;
use std::time::Duration;
use tachometer_query::Query;
use tachometer_query::syntax::Inspect;

/// The problem of a rule that reads samples which a full history has dropped.
pub(crate) const DROPPED_SAMPLES: &str = "the history is full, and has dropped samples that the \
    rule reads; raise the history's limits, or shorten the rule's ranges and offsets";

/// Returns the largest sum of range and offset among the selectors of `query`.
pub(crate) fn max_age_ms(query: &Query) -> i64 {
    query.selectors().into_iter().map(|(_, max_age_ms)| max_age_ms).fold(0, i64::max)
}

/// Describes the problem if `rule` of `group` reads further back than `retention`.
pub fn beyond_retention(group: &Group, rule: &Rule, retention: Duration) -> Option<String> {
    let max_age_ms = max_age_ms(&rule.query).saturating_add(duration_to_ms(group.query_offset()));
    if max_age_ms <= duration_to_ms(retention) {
        return None;
    }
    let (age, retention) = (Span::from_millis(max_age_ms.unsigned_abs()), Span(retention));
    Some(format!(
        "it reads {age} back, but the history keeps only {retention}; \
         shorten its ranges and offsets, or add a longer tier to the history"
    ))
}
