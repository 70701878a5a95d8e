//! Works out which labels tell the visible replicas and their groups apart. That needs the
//! identities of all replicas, so the result is kept until one of them changes.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use tachometer_query::{Labels, METRIC_NAME};
use tachometer_support::labels::{CLUSTER_LABELS, GROUP_LABELS, PROCESS_LABELS, REPLICA_LABELS};

#[derive(Debug, Default)]
pub(super) struct Topology {
    /// The labels of each replica's `raft_node_info`.
    pub identities: Vec<Labels>,
    /// One of those for each process and Raft ID.
    pub processes: Vec<Labels>,
    /// The values of [`CLUSTER_LABELS`] in each cluster.
    clusters: HashSet<Vec<String>>,
    /// The names of the labels that all series of a replica share.
    pub replica_labels: BTreeSet<String>,
    /// The names of the labels that identify a group.
    pub group_labels: Vec<String>,
    /// The processes that have several replicas of one group.
    shared_processes: HashSet<String>,
    /// The label that divides the groups most finely, and its number of values. All series of a
    /// group have the same value.
    pub dividing_label: Option<(String, usize)>,
}

/// Whether the replicas of one group can differ in the label `name`.
pub(super) fn is_node_label(name: &str) -> bool {
    REPLICA_LABELS.contains(&name) || PROCESS_LABELS.contains(&name)
}

/// Returns the Raft ID in the label `node`, which a scraper renames if its target has such a label too,
/// as is common in Kubernetes.
pub(super) fn id_of(labels: &Labels) -> &str {
    labels.get("exported_node").or(labels.get("node")).unwrap_or_default()
}

/// Returns the values of the labels `names`. A missing label has the empty value.
pub(super) fn values<'a, T: From<&'a str>>(
    labels: &'a Labels,
    names: impl IntoIterator<Item = impl AsRef<str>>,
) -> Vec<T> {
    names.into_iter().map(|name| labels.get(name.as_ref()).unwrap_or_default().into()).collect()
}

impl Topology {
    /// Brings the topology up to date with the samples of `raft_node_info`.
    pub fn update(self: &mut Arc<Self>, samples: Vec<(Labels, f64)>) {
        if !samples.iter().map(|(labels, _)| labels).eq(&self.identities) {
            *self = Arc::new(Topology::of(samples.into_iter().map(|(labels, _)| labels).collect()));
        }
    }

    /// Whether a visible replica may be in `cluster`. Without any labels, that may be any cluster.
    pub fn may_have_replicas(&self, cluster: &[String]) -> bool {
        let is_unlabelled = cluster.iter().all(String::is_empty);
        self.clusters.contains(cluster) || (is_unlabelled && !self.clusters.is_empty())
    }

    /// Identifies a node across groups: by its cluster and process, and its ID if those do not suffice.
    pub fn node_key(&self, cluster: &[String], id: &str, instance: &str) -> Vec<String> {
        let needs_id = instance.is_empty() || self.shared_processes.contains(instance);
        let own = [instance].into_iter().chain(needs_id.then_some(id));
        cluster.iter().cloned().chain(own.map(str::to_owned)).collect()
    }

    fn of(identities: Vec<Labels>) -> Topology {
        let names = identities.iter().flat_map(|labels| labels.iter().map(|(name, _)| name));
        let mut replica_labels = BTreeSet::new();
        replica_labels
            .extend(names.filter(|name| ![METRIC_NAME, "node", "exported_node"].contains(name)));
        // A group is identified by the usual labels if no ID then occurs twice in a group. Otherwise
        // it is identified by the application's own labels, or also by its process.
        let usual: Vec<&str> = CLUSTER_LABELS.into_iter().chain(GROUP_LABELS).collect();
        let local: Vec<&str> =
            replica_labels.iter().copied().filter(|name| !REPLICA_LABELS.contains(name)).collect();
        let own = local.iter().copied().filter(|name| !PROCESS_LABELS.contains(name)).collect();
        let has_unique_ids = |names: &Vec<&str>| {
            let mut seen = HashSet::new();
            identities
                .iter()
                .all(|labels| seen.insert((values::<&str>(labels, names), id_of(labels))))
        };
        let group_labels = [usual, own].into_iter().find(has_unique_ids).unwrap_or(local);

        let (mut seen, mut shared_processes) = (HashSet::new(), HashSet::new());
        for labels in &identities {
            let instance = labels.get("instance").unwrap_or_default();
            if !seen.insert((values::<&str>(labels, &group_labels), instance)) {
                shared_processes.insert(instance.to_owned());
            }
        }

        let candidates = group_labels
            .iter()
            .filter(|name| replica_labels.contains(*name) && !is_node_label(name));
        let with_count = |name: &&str| {
            let values: HashSet<_> = identities.iter().map(|labels| labels.get(name)).collect();
            ((*name).to_owned(), values.len())
        };
        let mut seen = HashSet::new();
        let processes = identities.iter().filter(|labels| {
            let names = ["instance", "exported_instance"].into_iter().chain(CLUSTER_LABELS);
            seen.insert((values::<&str>(labels, names), id_of(labels)))
        });
        Topology {
            processes: processes.cloned().collect(),
            clusters: identities.iter().map(|labels| values(labels, CLUSTER_LABELS)).collect(),
            dividing_label: candidates.map(with_count).max_by_key(|(_, count)| *count),
            replica_labels: replica_labels.into_iter().map(str::to_owned).collect(),
            group_labels: group_labels.into_iter().map(str::to_owned).collect(),
            shared_processes,
            identities,
        }
    }
}
