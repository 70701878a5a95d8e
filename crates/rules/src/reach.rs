//! Finds rules that read further back than a history reaches.

use crate::evaluate::millis;
use crate::{Group, Rule, Span};
use std::time::Duration;
use tachometer_query::syntax::Inspect;

/// Describes the problem if `rule` of `group` reads further back than `retention`.
pub fn beyond_retention(group: &Group, rule: &Rule, retention: Duration) -> Option<String> {
    let mut back_ms = 0;
    rule.query.any_selector(|_, selector_ms| {
        back_ms = selector_ms.max(back_ms);
        false
    });
    let back_ms = back_ms.saturating_add(millis(group.query_offset()));
    (back_ms > millis(retention)).then(|| {
        let (back, retention) = (Span::from_millis(back_ms.unsigned_abs()), Span(retention));
        format!(
            "it reads {back} back, but the history keeps only {retention}; \
             shorten its ranges and offsets, or add a longer tier to the history"
        )
    })
}
