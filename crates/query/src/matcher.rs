//! [`Matcher`]: a selector's condition on one label.

use super::error::QueryError;
use super::labels::{Labels, METRIC_NAME};
use super::pattern::{REGEX_PARTS, anchored_regex};
use regex::Regex;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// The comparison operator of a label matcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchOp {
    /// `=`
    Equal,
    /// `!=`
    NotEqual,
    /// `=~`: the whole value matches a regular expression.
    Regex,
    /// `!~`
    NotRegex,
}

impl MatchOp {
    /// Returns the operator as it is written in a selector.
    pub fn as_str(self) -> &'static str {
        match self {
            MatchOp::Equal => "=",
            MatchOp::NotEqual => "!=",
            MatchOp::Regex => "=~",
            MatchOp::NotRegex => "!~",
        }
    }
}

/// A selector's condition on one label. A missing label is treated as having an empty value.
///
/// `=` and `!=` compare the labels `le` and `quantile` as numbers, because Prometheus 2 has `"1"` where
/// Prometheus 3 has `"1.0"`, and a rule may come from either.
///
/// ```
/// use tachometer::query::{Labels, MatchOp, Matcher};
/// let matcher = Matcher::new("path", MatchOp::Regex, "/api/.*")?;
/// assert!(matcher.matches(&Labels::new([("path", "/api/query")])));
/// assert!(!matcher.matches(&Labels::new([("path", "/old/api/query")])), "patterns are anchored");
/// # Ok::<(), tachometer::query::QueryError>(())
/// ```
#[derive(Clone)]
pub struct Matcher {
    name: String,
    op: MatchOp,
    value: String,
    /// `value` as a number, if the label holds numbers.
    number: Option<f64>,
    regex: Option<Arc<Regex>>,
    /// The sorted values that match, in place of `regex`. See [`any_of`].
    alternatives: Option<Arc<[String]>>,
    /// The size limit within which `regex` was compiled, or 0 if there is no `regex`.
    pub(crate) regex_bytes: usize,
}

impl Matcher {
    /// Creates a matcher. Regular expressions use the syntax of the `regex` crate and are anchored
    /// at both ends.
    ///
    /// # Errors
    ///
    /// Returns an error if the regular expression is invalid or too large.
    pub fn new(name: &str, op: MatchOp, value: &str) -> Result<Matcher, QueryError> {
        let (regex, regex_bytes) = match op {
            MatchOp::Equal | MatchOp::NotEqual => (None, 0),
            MatchOp::Regex | MatchOp::NotRegex => {
                let (regex, bytes) = anchored_regex(value)?;
                (Some(regex), bytes / REGEX_PARTS)
            }
        };
        Ok(Matcher {
            name: name.to_owned(),
            op,
            value: value.to_owned(),
            number: value.parse().ok().filter(|_| ["le", "quantile"].contains(&name)),
            regex,
            alternatives: None,
            regex_bytes,
        })
    }

    /// Returns the label name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the comparison operator.
    pub fn op(&self) -> MatchOp {
        self.op
    }

    /// Returns the value or regular expression that the label is compared with.
    pub fn value(&self) -> &str {
        &self.value
    }

    /// Returns the metric name if this is an equality matcher on the metric name.
    pub fn metric(&self) -> Option<&str> {
        (self.op == MatchOp::Equal && self.name == METRIC_NAME).then_some(&self.value)
    }

    /// Returns `true` if the label value matches. Pass an empty string for a missing label.
    pub fn matches_value(&self, value: &str) -> bool {
        let is_equal =
            || value == self.value || self.number.is_some_and(|number| value.parse() == Ok(number));
        match self.op {
            MatchOp::Equal => is_equal(),
            MatchOp::NotEqual => !is_equal(),
            MatchOp::Regex => match &self.alternatives {
                Some(all) => all.binary_search_by(|other| other.as_str().cmp(value)).is_ok(),
                None => self.regex.as_ref().is_some_and(|regex| regex.is_match(value)),
            },
            MatchOp::NotRegex => self.regex.as_ref().is_some_and(|regex| !regex.is_match(value)),
        }
    }

    /// Returns `true` if a series with these labels matches.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.matches_value(labels.get(&self.name).unwrap_or_default())
    }
}

/// Returns a matcher like `name=~"a|b"` for any number of `values`, which must not be empty. It
/// compiles no regular expression.
pub fn any_of(name: &str, values: BTreeSet<String>) -> Matcher {
    let value = Vec::from_iter(values.iter().map(|value| regex::escape(value))).join("|");
    let (op, alternatives) = (MatchOp::Regex, Some(values.into_iter().collect()));
    Matcher {
        name: name.to_owned(),
        op,
        value,
        number: None,
        regex: None,
        alternatives,
        regex_bytes: 0,
    }
}

/// Returns all values that satisfy `matcher`, in ascending order, if it lists them.
pub fn listed_values(matcher: &Matcher) -> Option<&[String]> {
    match matcher.op {
        MatchOp::Equal if matcher.number.is_none() => Some(std::slice::from_ref(&matcher.value)),
        _ => matcher.alternatives.as_deref(),
    }
}

impl fmt::Debug for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{:?}", self.name, self.op.as_str(), self.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bounds_and_quantiles_are_compared_as_numbers() {
        for (name, wanted, found, is_equal) in [
            ("le", "1", "1.0", true),
            ("le", "1e+06", "1000000", true),
            ("le", "+Inf", "+Inf", true),
            ("le", "1", "10.0", false),
            ("le", "0", "", false),
            ("quantile", "1.0", "1", true),
            ("version", "1.0", "1", false),
        ] {
            let matches = |op| Matcher::new(name, op, wanted).unwrap().matches_value(found);
            let results = [MatchOp::Equal, MatchOp::NotEqual].map(matches);
            assert_eq!(results, [is_equal, !is_equal], "{name}: {wanted} and {found}");
        }
    }
}
