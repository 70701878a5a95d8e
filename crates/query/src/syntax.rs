//! The syntax tree of a query.

pub use crate::plan::{At, Binary, Ends, Grouping, ManySide, Node, Op, Selector, Shift, Type};

use crate::{Matcher, Query};

/// Reads the structure of a parsed [`Query`].
pub trait Inspect {
    /// Returns the root of the syntax tree. Its `Display` form is that of the Prometheus API.
    fn root(&self) -> &Node;

    /// Estimates the size of the compiled regular expressions in the selectors.
    fn regex_bytes(&self) -> usize {
        let mut bytes = 0;
        self.any_selector(|matchers, _| {
            bytes += matchers.iter().map(Matcher::regex_bytes).sum::<usize>();
            false
        });
        bytes
    }

    /// Returns `true` if the result is an instant vector.
    fn is_vector(&self) -> bool {
        self.root().returns() == Type::Vector
    }

    /// Returns `true` if the query can be an operand without parentheses.
    fn is_operand(&self) -> bool {
        match self.root().bare() {
            Node::Selector(selector) => selector.shift.is_none(),
            Node::Call(..) | Node::Aggregate(_) => true,
            _ => false,
        }
    }

    /// Returns the matchers if the query is a single selector. If the selector has alternatives, as
    /// in `{a="1" or b="2"}`, these are only the matchers of the first one.
    fn matchers(&self) -> Option<&[Matcher]> {
        match self.root().bare() {
            Node::Selector(selector) if self.is_operand() => Some(&selector.matchers),
            _ => None,
        }
    }

    /// Returns `true` if `predicate` returns `true` for any selector. `predicate` receives the
    /// selector's matchers and how far back it reads, in milliseconds.
    fn any_selector(&self, mut predicate: impl FnMut(&[Matcher], i64) -> bool) -> bool {
        self.root().any_selector(0, &mut predicate)
    }

    /// Returns the operator and the number that the query's values are compared with. For `5 < a`,
    /// and for `a > 5 and b`, this is `> 5`. Returns `None` for a comparison with `bool`.
    fn threshold(&self) -> Option<(&'static str, f64)> {
        self.root().threshold()
    }
}

impl Inspect for Query {
    fn root(&self) -> &Node {
        &self.root
    }
}
