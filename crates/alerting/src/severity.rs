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
    NAMES.get(rank(label)).map(|row| row.0)
}

/// Whether `label` stands for `critical` or a higher severity.
#[cfg(feature = "rules")]
pub(crate) fn pages(label: &str) -> bool {
    parse(label) >= Some(Severity::Critical)
}

/// Returns the usual name of the severity that `label` stands for, or else `label`.
pub fn usual_name(label: &str) -> &str {
    NAMES.get(rank(label)).map_or(label, |row| row.1)
}

/// Returns a sort key, in which 0 is `page` and 1 is `critical`. An unknown label comes last.
pub fn rank(label: &str) -> usize {
    let is_label = |name: &str| name.eq_ignore_ascii_case(label);
    let row = NAMES.iter().position(|(_, name, synonym)| is_label(name) || is_label(synonym));
    row.unwrap_or(NAMES.len())
}
