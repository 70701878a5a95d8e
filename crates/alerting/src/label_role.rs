//! Checks the setting that says which labels separate clusters, and which separate nodes.

use tachometer_catalogue::labels::GROUP_LABELS;

/// Whether a query can have the label `name` without quotes.
pub(crate) fn is_plain_label(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Checks that the label `name` can be given `role`.
pub fn check_label_role(name: &str, role: &str) -> Result<(), String> {
    let fixed = [
        "__name__",
        "instance",
        "node",
        "exported_node",
        "follower",
        "peer",
        "le",
        "operation",
        "result",
        "stage",
    ];
    if !["node", "cluster"].contains(&role) {
        Err(format!("the role of the label {name:?} must be \"node\" or \"cluster\", not {role:?}"))
    } else if !is_plain_label(name) {
        Err(format!("{name:?} is not a label name; use letters, digits and underscores"))
    } else if fixed.contains(&name) || role == "node" && GROUP_LABELS.contains(&name) {
        Err(format!("the label {name:?} has a fixed meaning; give the targets another label"))
    } else {
        Ok(())
    }
}
