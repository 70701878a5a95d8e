//! Finds the nodes and groups that should be there, and are not.

use super::roles::Roles;
use crate::Run;
use tachometer_catalogue::continuity;
use tachometer_catalogue::labels::GROUP_LABELS;
use tachometer_catalogue::unbundled::roster::KNOWN_NODES;
use tachometer_query::{Labels, QueryError};
use tachometer_support::late::MEMORY_HOURS;

/// Returns the last `raft_node_info` labels of the replicas whose targets are down or no longer
/// export that series, unless the replicas were removed. This works without the rules.
pub(crate) fn replicas(run: Run<'_>) -> Result<Vec<Labels>, QueryError> {
    let earlier = format!("last_over_time(raft_node_info[{MEMORY_HOURS}h])");
    let mut absent = Vec::new();
    for (up, target) in [("up", "on (instance, job)"), ("fleet_target_up", "on (instance)")] {
        let bare = format!("({up} == 0 or {up} unless {target} raft_node_info)");
        if !run(&format!("count({bare})"))?.is_empty() {
            let removed = format!(
                "max by (instance, job) (last_over_time({KNOWN_NODES}[{MEMORY_HOURS}h])) == 0"
            );
            absent
                .extend(run(&format!("{earlier} and {target} {bare} unless {target} {removed}"))?);
        }
    }
    Ok(absent.into_iter().map(|(labels, _)| labels).collect())
}

/// Returns the clusters that have left service discovery, and the groups that have left their
/// processes, without evidence of their removal.
pub(crate) fn vanished(roles: &Roles, run: Run<'_>) -> Result<Vec<Labels>, QueryError> {
    let (nodes, cluster, groups) =
        (roles.nodes(), roles.clusters().join(", "), GROUP_LABELS.join(", "));
    let grouped =
        GROUP_LABELS.map(|name| format!("{KNOWN_NODES}{{{name}!=\"\"}} > 0")).join(" or ");
    let mut vanished = run(&format!(
        "group by ({cluster}, {groups}) ({grouped}) unless on ({cluster}, {groups}) raft_commit_index"
    ))?;
    if !run("count(up)")?.is_empty() {
        // Remember a node by the series that its groups share (`remainder`), if it has them. A
        // group's own series are temporary there, and their end does not mean that the group is
        // gone.
        let remainder =
            format!("last_over_time(raft_node_info{{remainder!=\"\"}}[{MEMORY_HOURS}h])");
        vanished.extend(run(&format!(
            "group without (exported_node, {nodes}) \
             (({remainder} or on (instance, job) last_over_time(raft_node_info[{MEMORY_HOURS}h])) \
             unless on (instance) up unless on ({cluster}, pod) raft_node_info{{pod!=\"\"}}) \
             unless group without (exported_node, {nodes}) (raft_node_info)"
        ))?);
    }
    Ok(vanished.into_iter().map(|(labels, _)| labels).collect())
}

/// Returns a sentence for each group that has fallen apart, or has lost entries that it had
/// committed.
pub(crate) fn discontinuities(roles: &Roles, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let [divided, behind] = continuity::without_rules(&roles.nodes());
    let mut sentences = Vec::new();
    for (group, leaders) in run(&divided)? {
        sentences.push(format!(
            "The group {group} has a split brain: {leaders} of its nodes lead separate memberships."
        ));
    }
    for (leader, index) in run(&behind)? {
        sentences.push(format!(
            "The leader {leader} has lost data: its group had committed the entries up to {index}, and it has fewer."
        ));
    }
    Ok(sentences)
}
