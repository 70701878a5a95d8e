//! The syntax tree of a query.

pub use crate::ast::{
    At, Binary, Boundary, Grouping, ManySide, Node, Op, Selector, TimeModifiers, Type,
};

use crate::{Matcher, Query};

/// Reads the structure of a parsed [`Query`].
pub trait Inspect {
    /// Returns the root of the syntax tree. Its `Display` implementation formats the query as the
    /// Prometheus API does.
    fn root(&self) -> &Node;

    /// Estimates the size of the compiled regular expressions in the selectors.
    fn regex_bytes(&self) -> usize {
        self.selectors().iter().flat_map(|(matchers, _)| *matchers).map(|m| m.regex_bytes).sum()
    }

    /// Returns `true` if the result is an instant vector.
    fn is_vector(&self) -> bool {
        self.root().value_type() == Type::Vector
    }

    /// Returns `true` if the query's text can be embedded in a larger expression without
    /// parentheses. That holds for a call, an aggregation, and an instant selector that has no
    /// `offset` or `@`.
    fn needs_no_parens(&self) -> bool {
        match self.root().unwrap_parens() {
            Node::Selector(selector) => selector.time_modifiers.is_none(),
            Node::Call(..) | Node::Aggregate(_) => true,
            _ => false,
        }
    }

    /// Returns the matchers if the query is a single instant selector without `offset` or `@`. If
    /// the selector has alternatives, as in `{a="1" or b="2"}`, returns only the matchers of the
    /// first alternative.
    fn matchers(&self) -> Option<&[Matcher]> {
        match self.root().unwrap_parens() {
            Node::Selector(selector) if self.needs_no_parens() => Some(&selector.matchers),
            _ => None,
        }
    }

    /// Returns the matchers of each selector, and how far back it reads in milliseconds: its offset
    /// and range, plus those of enclosing subqueries. Each alternative of `{a="1" or b="2"}` counts
    /// as a separate selector.
    fn selectors(&self) -> Vec<(&[Matcher], i64)> {
        self.root().selectors()
    }

    /// Returns `true` if `predicate` returns `true` for any of the [`Inspect::selectors`].
    fn any_selector(&self, mut predicate: impl FnMut(&[Matcher], i64) -> bool) -> bool {
        self.selectors().into_iter().any(|(matchers, max_age_ms)| predicate(matchers, max_age_ms))
    }

    /// Returns the operator and the number that the query's values are compared with. For example,
    /// `5 < a` gives `> 5`, as does `a > 5 and b`. Returns `None` if the comparison has the `bool`
    /// modifier.
    fn threshold(&self) -> Option<(&'static str, f64)> {
        self.root().threshold()
    }
}

impl Inspect for Query {
    fn root(&self) -> &Node {
        &self.root
    }
}
