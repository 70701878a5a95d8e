//! Parses the selectors that choose the series of a scrape or a push target.

use crate::ast::{Boundary, Node};
use crate::syntax::Inspect as _;
use crate::{MatchOp, Matcher, Query, QueryError};
use std::sync::Arc;
use tachometer_engine::columns::LabelTest;

/// Parses a series selector for a [`Filter`](tachometer_engine::columns::Filter).
///
/// # Errors
/// Returns the reason if `text` is anything else, such as a function call or a range.
pub fn parse_export_selector(text: &str) -> Result<Vec<Vec<LabelTest>>, String> {
    let query = Query::parse(text).map_err(|error| match error {
        QueryError::Invalid { reason } => reason,
        other => other.to_string(),
    })?;
    let to_test = |matcher: &Matcher| -> LabelTest {
        let matcher = matcher.clone();
        LabelTest {
            label: matcher.name().to_owned(),
            is_negative: matches!(matcher.op(), MatchOp::NotEqual | MatchOp::NotRegex),
            passes: Arc::new(move |value: &str| matcher.matches_value(value)),
        }
    };
    match query.root() {
        Node::Selector(selector)
            if selector.time_modifiers.is_none() && selector.boundary == Boundary::Samples =>
        {
            Ok(selector.alternatives().map(|all| all.iter().map(to_test).collect()).collect())
        }
        _ => Err("functions, operators, ranges and modifiers are not allowed here".to_owned()),
    }
}
