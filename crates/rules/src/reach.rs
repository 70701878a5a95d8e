//! Finds rules that read older samples than the history retains.

use crate::evaluate::duration_to_ms;
use crate::{Group, Rule, Span};
use std::time::Duration;
use tachometer_query::Query;
use tachometer_query::syntax::Inspect;

/// Returns how far before the evaluation time the selectors of `query` read, in milliseconds.
pub(crate) fn reach_ms(query: &Query) -> i64 {
    query.selectors().into_iter().map(|(_, back_ms)| back_ms).fold(0, i64::max)
}

/// Describes the problem if `rule` of `group` reads further back than `retention`.
pub fn beyond_retention(group: &Group, rule: &Rule, retention: Duration) -> Option<String> {
    let back_ms = reach_ms(&rule.query).saturating_add(duration_to_ms(group.query_offset()));
    (back_ms > duration_to_ms(retention)).then(|| {
        let (back, retention) = (Span::from_millis(back_ms.unsigned_abs()), Span(retention));
        format!(
            "it reads {back} back, but the history keeps only {retention}; \
             shorten its ranges and offsets, or add a longer tier to the history"
        )
    })
}
