//! The severity and the threshold of an alert. Dashboard panels also draw the threshold.

use std::fmt;

/// The value of an alert's `severity` label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// `none`: the alert does not affect the node's health, as with a dead man's switch.
    None,
    /// `warning`: the problem needs attention but is not urgent.
    Warning,
    /// `critical`: the problem needs attention now.
    Critical,
    /// `page`: the node is failing.
    Page,
}

impl Severity {
    /// Returns the label value.
    pub fn as_str(self) -> &'static str {
        match self {
            Severity::None => "none",
            Severity::Warning => "warning",
            Severity::Critical => "critical",
            Severity::Page => "page",
        }
    }
}

/// The threshold of an alert. The alert's condition is true for values that satisfy the comparison.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Bound {
    /// `>`
    Above(f64),
    /// `>=`
    AtLeast(f64),
    /// `<`
    Below(f64),
    /// `<=`
    AtMost(f64),
}

impl Bound {
    /// Returns the PromQL comparison operator.
    pub fn operator(self) -> &'static str {
        match self {
            Bound::Above(_) => ">",
            Bound::AtLeast(_) => ">=",
            Bound::Below(_) => "<",
            Bound::AtMost(_) => "<=",
        }
    }

    /// Returns the threshold value.
    pub fn value(self) -> f64 {
        let (Bound::Above(bound)
        | Bound::AtLeast(bound)
        | Bound::Below(bound)
        | Bound::AtMost(bound)) = self;
        bound
    }
}

/// Formats the comparison as PromQL, such as `> 0.25`.
impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.operator(), self.value())
    }
}
