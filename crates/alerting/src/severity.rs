//! The values of an alert's `severity` label.

use tachometer_engine::declare::Severity;

/// Each severity, most severe first, with its usual name and a synonym.
const NAMES: [(Severity, &str, &str); 4] = [
    (Severity::Page, "page", "failing"),
    (Severity::Critical, "critical", "error"),
    (Severity::Warning, "warning", "warn"),
    (Severity::None, "info", "none"),
];

/// Returns the severity that `label` stands for, by either name and in any letter case.
pub fn parse(label: &str) -> Option<Severity> {
    let is_label = |name: &str| name.eq_ignore_ascii_case(label);
    NAMES.iter().find(|(_, name, synonym)| is_label(name) || is_label(synonym)).map(|row| row.0)
}

/// Returns a sort key, in which 0 is `page` and 1 is `critical`. Any label other than a usual name
/// comes last.
pub fn rank(label: &str) -> usize {
    NAMES.iter().position(|(_, name, _)| *name == label).unwrap_or(NAMES.len())
}
