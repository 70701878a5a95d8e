//! The labels by which the alerts, the diagnosis and a fleet tell the nodes of a cluster apart.

/// Labels that identify a cluster. Nodes of different clusters are unrelated.
pub const CLUSTER_LABELS: [&str; 6] =
    ["cluster", "job", "namespace", "region", "env", "environment"];

/// Those of the [`CLUSTER_LABELS`] that may differ within one cluster, as when it has a node in
/// each region. The diagnosis infers from the nodes' series whether they do.
pub const SPANNED_LABELS: [&str; 3] = ["job", "namespace", "region"];

/// Labels that identify a consensus group within a cluster.
pub const GROUP_LABELS: [&str; 3] = ["group", "shard", "partition"];

/// Labels in which the replicas of a group can differ because they are in different processes.
pub const PROCESS_LABELS: [&str; 6] =
    ["instance", "exported_instance", "pod", "host", "rack", "zone"];

/// Labels in which the replicas of a group can differ within one process.
pub const REPLICA_LABELS: [&str; 2] = ["replica", "node_id"];

/// The labels that `ALERTS` adds to those of a built-in alert's expression. Only vmalert adds
/// `alertgroup`.
pub(crate) const ALERT_LABELS: &str = "alertgroup, alertname, alertstate, component, severity";

/// Whether a query can have the label `name` without quotes.
#[inline]
fn is_plain_label(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Checks that the label `name` can be given `role`.
#[inline]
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
