//! A recipe's rules as text, before they are parsed.

use super::Severity;

/// The unparsed rules of a recipe.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Draft {
    /// The names and expressions of the recording rules, which are evaluated first.
    pub(super) records: Vec<(String, String)>,
    pub(super) alerts: Vec<AlertDraft>,
}

/// An alerting rule with the recipe's defaults.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct AlertDraft {
    pub(super) expr: String,
    pub(super) severity: Severity,
    pub(super) labels: Vec<(&'static str, String)>,
    /// The template of the `summary` annotation.
    pub(super) summary: String,
    /// The template of the `description` annotation.
    pub(super) description: String,
}

impl Draft {
    /// Creates a draft with one alert and no recording rules.
    pub(super) fn alert(
        severity: Severity,
        expr: String,
        summary: String,
        description: String,
    ) -> Draft {
        let alert = AlertDraft { expr, severity, labels: Vec::new(), summary, description };
        Draft { records: Vec::new(), alerts: vec![alert] }
    }
}
