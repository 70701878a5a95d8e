//! Which labels separate clusters, and which separate the nodes of a group.
//!
//! A label without a role is taken to separate groups. That is the safer mistake: at worst, a
//! single lost node pages. Wrongly merging groups would let a healthy cluster hide a dead one.

use std::collections::BTreeSet;
use tachometer_catalogue::labels::{
    CLUSTER_LABELS, GROUP_LABELS, PROCESS_LABELS, REPLICA_LABELS, SPANNED_LABELS,
};
use tachometer_query::syntax::Grouping;
use tachometer_query::{Labels, METRIC_NAME};

/// The series that records which labels the operator has declared to separate nodes or clusters.
/// Its label `label` has the name, and `role` has `node` or `cluster`.
pub const ROLE_SERIES: &str = "raft:label_role:info";

/// Further labels that Kubernetes and people usually give to each node, or change in a rolling
/// update.
pub(super) const USUAL_NODE_LABELS: [&str; 13] = [
    "app_kubernetes_io_version",
    "apps_kubernetes_io_pod_index",
    "availability_zone",
    "az",
    "controller_revision_hash",
    "helm_sh_chart",
    "hostname",
    "kubernetes_node",
    "kubernetes_pod_name",
    "node_name",
    "pod_name",
    "pod_template_hash",
    "statefulset_kubernetes_io_pod_name",
];

/// Which labels separate the nodes of a group, and which separate clusters. It holds only the
/// differences from what the built-in alerts assume. No label is in both sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roles {
    pub(super) node: BTreeSet<String>,
    pub(super) cluster: BTreeSet<String>,
}

impl Roles {
    /// Returns roles in which the usual labels of pods and hosts separate nodes. They are for rules
    /// that are written before any series is seen, when nothing can be inferred.
    pub fn usual() -> Roles {
        Roles::default().with(USUAL_NODE_LABELS.map(|name| (name, "node")))
    }

    /// Gives each label the role `node` or `cluster`.
    pub fn with<'a>(mut self, roles: impl IntoIterator<Item = (&'a str, &'a str)>) -> Roles {
        for (name, role) in roles {
            let (to, from) = match role {
                "node" => (&mut self.node, &mut self.cluster),
                _ => (&mut self.cluster, &mut self.node),
            };
            from.remove(name);
            to.insert(name.to_owned());
        }
        self
    }

    /// Whether the replicas of one group can differ in the label `name`.
    pub fn is_node(&self, name: &str) -> bool {
        self.node_labels().any(|it| it == name)
    }

    /// Whether the role of the label `name`, which is to separate nodes or clusters, is left to
    /// inference. It is not if the label has a fixed meaning, or already has a role.
    pub(super) fn leaves_open(&self, name: &str) -> bool {
        let is_fixed = GROUP_LABELS.contains(&name)
            || name == "remainder"
            || CLUSTER_LABELS.contains(&name) && !SPANNED_LABELS.contains(&name);
        !(is_fixed || self.node.contains(name) || self.cluster.contains(name))
    }

    pub(crate) fn node_labels(&self) -> impl Iterator<Item = &str> {
        let usual = PROCESS_LABELS.into_iter().chain(REPLICA_LABELS).chain(["node"]);
        usual.filter(|it| !self.cluster.contains(*it)).chain(self.node.iter().map(String::as_str))
    }

    /// Returns the labels that separate nodes, for a query.
    pub fn nodes(&self) -> String {
        Vec::from_iter(self.node_labels()).join(", ")
    }

    /// Returns the labels that separate clusters.
    pub fn clusters(&self) -> Vec<String> {
        let mut names = CLUSTER_LABELS.map(str::to_owned).to_vec();
        exchange(&mut names, &self.node, &self.cluster);
        names
    }

    /// Applies the roles to a list of labels in a built-in rule, such as `without (…)`. The list is
    /// changed only if it has all default labels of nodes, or all of clusters.
    ///
    /// The list's contents are the only way to tell what it is for. A bundle's rule arrives as the
    /// text of `declare::Alert::expression`, which programs may pass to Prometheus, so it can hold
    /// no placeholder.
    pub fn apply(&self, grouping: &mut Grouping) {
        let has = |names: &[String], label: &str| names.iter().any(|name| name == label);
        // Do not require `region`. The list for a chain lacks it, because a chain may have a
        // validator in each region.
        let cluster = CLUSTER_LABELS.iter().filter(|it| **it != "region");
        match grouping {
            Grouping::Without(names) if PROCESS_LABELS.iter().all(|it| has(names, it)) => {
                exchange(names, &self.cluster, &self.node);
            }
            Grouping::Only(names) if cluster.clone().all(|it| has(names, it)) => {
                // A list that has `instance` identifies a process rather than a cluster. It needs
                // the labels that separate nodes too, so remove none from it.
                let removed = if has(names, "instance") { &BTreeSet::new() } else { &self.node };
                exchange(names, removed, &self.cluster);
            }
            _ => {}
        }
    }
}

fn exchange(names: &mut Vec<String>, removed: &BTreeSet<String>, added: &BTreeSet<String>) {
    names.retain(|name| !removed.contains(name) && !added.contains(name));
    names.extend(added.iter().cloned());
}

/// Whether the label `name` is on `raft_node_info`, but not on all other series of a replica.
pub(crate) fn is_identity(name: &str) -> bool {
    [METRIC_NAME, "node", "exported_node"].contains(&name)
}

/// Returns the Raft ID in the label `node`, which a scraper renames if its target has such a label
/// too, as is common in Kubernetes.
pub(crate) fn id_of(labels: &Labels) -> &str {
    labels.get("exported_node").or(labels.get("node")).unwrap_or_default()
}
