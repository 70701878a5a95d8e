//! Errors in rule files, with their locations.

use std::fmt;

/// All errors found in a rule file.
#[derive(Clone, PartialEq, Eq)]
pub struct RuleErrors(pub Vec<RuleError>);

/// An error in a rule file.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RuleError {
    /// The file name that the caller provided.
    pub file: String,
    /// The line number, starting at 1.
    pub line: usize,
    /// The name of the group, if it has one.
    pub group: Option<String>,
    /// The rule's position in its group, starting at 1, and its name.
    pub rule: Option<(usize, String)>,
    /// A description of the problem and of what was expected.
    pub reason: String,
}

impl fmt::Display for RuleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: ", self.file, self.line)?;
        if let Some(group) = &self.group {
            write!(f, "group {group:?}, ")?;
        }
        if let Some((number, name)) = &self.rule {
            write!(f, "rule {number}, {name:?}: ")?;
        }
        f.write_str(&self.reason)
    }
}

tachometer_engine::debug! { RuleError as text }

impl std::error::Error for RuleError {}

impl fmt::Display for RuleErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<_> = self.0.iter().map(RuleError::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

tachometer_engine::debug! { RuleErrors as text }

impl std::error::Error for RuleErrors {}
