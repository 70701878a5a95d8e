//! The roster: the clusters, groups and nodes that are expected to exist. The alert rules, the
//! fleet and the diagnosis all use it.
//!
//! [`roles`] says which labels tell clusters, groups and nodes apart. The operator can configure
//! the roles, and [`inference`] finds the others. [`absent`] expects a node until there is evidence
//! of its removal.

pub(crate) mod absent;
mod inference;
pub(crate) mod naming;
pub(crate) mod roles;

pub(crate) use roles::{id_of, is_identity};

use crate::{Run, Samples};
use inference::Inference;
use naming::Naming;
use roles::Roles;
use std::collections::{BTreeSet, HashSet};
use tachometer_catalogue::labels::{GROUP_LABELS, REPLICA_LABELS};
use tachometer_query::{Labels, QueryError, is_label_name};

/// A query for the scrape targets that relay other processes' series (see [`Relays`]). It reads
/// series that only a relay has about other processes. The label `exported_instance` alone proves
/// nothing, because it also appears when a process sets its own `instance` label.
pub(crate) const RELAYS: &str = "group by (instance) (up{exported_instance!=\"\"} \
                                 or fleet_target_age_seconds{exported_instance!=\"\"})";

#[derive(Debug, Default)]
pub(crate) struct Roster {
    pub roles: Roles,
    /// A sentence for the operator, if it cannot be inferred what some labels separate. It names
    /// those labels, and the setting that decides it.
    pub ambiguity: Option<String>,
    /// Whether `roles` could change with the groups' lists of members, so that the roster must be
    /// recomputed regularly even if the replicas stay the same.
    pub needs_memberships: bool,
    /// The names of the labels that identify a cluster.
    pub cluster_labels: Vec<String>,
    /// The labels of each replica's `raft_node_info`.
    pub identities: Vec<Labels>,
    /// One of the `identities` for each process and Raft ID.
    pub processes: Vec<Labels>,
    /// The last labels of `raft_node_info` of each replica that is expected, but has no series now.
    pub absent: Vec<Labels>,
    /// The values of `cluster_labels` in each cluster.
    clusters: HashSet<Vec<String>>,
    /// The names of the labels that all series of a replica share.
    pub replica_labels: BTreeSet<String>,
    /// The names of the labels that identify a group.
    pub group_labels: Vec<String>,
    /// The processes that have several replicas of one group.
    shared_processes: HashSet<String>,
    /// The name of the group label with the most distinct values, and their number. All series of a
    /// group have the same value, so a query can use the label to select only some groups.
    pub dividing_label: Option<(String, usize)>,
}

/// Returns the values of the labels `names`. A missing label has the empty value.
pub(crate) fn values<'a, T: From<&'a str>>(
    labels: &'a Labels,
    names: impl IntoIterator<Item = impl AsRef<str>>,
) -> Vec<T> {
    names.into_iter().map(|name| labels.get(name.as_ref()).unwrap_or_default().into()).collect()
}

impl Roster {
    /// Returns an updated roster, which keeps what `self` has inferred about labels. `given` has
    /// the operator's settings. `identities` has the labels of each current `raft_node_info`, and
    /// `absent` those of the replicas that are expected but have no series.
    pub fn next(
        &self,
        given: &Roles,
        identities: Vec<Labels>,
        absent: &[Labels],
        run: Run<'_>,
    ) -> Result<Roster, QueryError> {
        let inference = Inference { replicas: identities.iter().chain(absent).collect(), given };
        let states = if inference.needs_memberships(given, &Vec::new()) {
            run("raft_node_state")?
        } else {
            Vec::new()
        };
        let (roles, mut ambiguity) = inference.roles(&self.roles, &states);
        if ambiguity.is_none() {
            ambiguity = inference.divided_chain(&roles, run)?;
        }
        let needs_memberships = inference.needs_memberships(&roles, &states);
        let absent = absent.to_vec();
        Ok(Roster { ambiguity, needs_memberships, absent, ..Roster::of(identities, roles) })
    }

    /// Returns the values of the labels that identify the cluster of a series or an alert.
    pub fn cluster_of(&self, labels: &Labels) -> Vec<String> {
        values(labels, &self.cluster_labels)
    }

    /// Whether the groups of some node share their series.
    pub fn has_remainder(&self) -> bool {
        self.replica_labels.contains("remainder")
    }

    /// Returns the labels in which the replicas differ.
    pub fn varying_labels(&self) -> BTreeSet<String> {
        let varies = |name: &&String| {
            self.identities.windows(2).any(|pair| pair[0].get(name) != pair[1].get(name))
        };
        let names = self.replica_labels.iter().filter(|name| is_label_name(name));
        names.filter(varies).cloned().collect()
    }

    pub fn naming(&self) -> Naming {
        Naming::new(self, self.varying_labels())
    }

    /// Whether some visible replica may belong to the cluster whose label values are `cluster`. If
    /// all of those values are empty, any cluster matches.
    pub fn may_have_replicas(&self, cluster: &[String]) -> bool {
        let is_unlabelled = cluster.iter().all(String::is_empty);
        self.clusters.contains(cluster) || (is_unlabelled && !self.clusters.is_empty())
    }

    /// Returns a key that is the same for a node in all of its groups: its cluster and `instance`.
    /// The Raft `id` is added if `instance` is empty, or runs several replicas of one group.
    pub fn node_key(&self, cluster: &[String], id: &str, instance: &str) -> Vec<String> {
        let needs_id = instance.is_empty() || self.shared_processes.contains(instance);
        let own = [instance].into_iter().chain(needs_id.then_some(id));
        cluster.iter().cloned().chain(own.map(str::to_owned)).collect()
    }

    pub fn of(identities: Vec<Labels>, roles: Roles) -> Roster {
        let cluster_labels = roles.clusters();
        let names = identities.iter().flat_map(|labels| labels.iter().map(|(name, _)| name));
        let mut replica_labels = BTreeSet::new();
        replica_labels.extend(names.filter(|name| !is_identity(name)));
        // Identify a group by the labels that do not separate nodes. If an ID would then occur
        // twice in a group, include the labels of processes, so that each process has groups of its
        // own.
        let local: Vec<&str> =
            replica_labels.iter().copied().filter(|name| !REPLICA_LABELS.contains(name)).collect();
        let own = local.iter().copied().filter(|name| !roles.is_node(name)).collect();
        let has_unique_ids = |names: &Vec<&str>| {
            let mut seen = HashSet::new();
            identities
                .iter()
                .all(|labels| seen.insert((values::<&str>(labels, names), id_of(labels))))
        };
        let mut group_labels = Some(own).filter(has_unique_ids).unwrap_or(local);
        // Also add the standard labels of clusters and groups that no visible replica has, because
        // a replica that is down may have them.
        let usual = cluster_labels.iter().map(String::as_str).chain(GROUP_LABELS);
        group_labels.extend(usual.filter(|name| !replica_labels.contains(name)));

        let (mut seen, mut shared_processes) = (HashSet::new(), HashSet::new());
        for labels in &identities {
            let instance = labels.get("instance").unwrap_or_default();
            if !seen.insert((values::<&str>(labels, &group_labels), instance)) {
                shared_processes.insert(instance.to_owned());
            }
        }

        let candidates = group_labels
            .iter()
            .filter(|name| replica_labels.contains(*name) && !roles.is_node(name));
        let with_count = |name: &&str| {
            let values: HashSet<_> = identities.iter().map(|labels| labels.get(name)).collect();
            ((*name).to_owned(), values.len())
        };
        let mut seen = HashSet::new();
        let processes = identities.iter().filter(|labels| {
            let names = ["instance", "exported_instance"]
                .into_iter()
                .chain(cluster_labels.iter().map(String::as_str));
            seen.insert((values::<&str>(labels, names), id_of(labels)))
        });
        Roster {
            processes: processes.cloned().collect(),
            clusters: identities.iter().map(|labels| values(labels, &cluster_labels)).collect(),
            dividing_label: candidates.map(with_count).max_by_key(|(_, count)| *count),
            replica_labels: replica_labels.into_iter().map(str::to_owned).collect(),
            group_labels: group_labels.into_iter().map(str::to_owned).collect(),
            shared_processes,
            identities,
            cluster_labels,
            roles,
            ..Roster::default()
        }
    }
}

/// The `instance` labels of the targets that relay other processes' series, such as Prometheus's
/// `/federate` or a fleet. Those processes have their own name in `exported_instance`.
#[derive(Debug, Default)]
pub(crate) struct Relays(HashSet<String>);

impl Relays {
    /// Reads the result of [`RELAYS`].
    pub fn new(samples: &Samples) -> Relays {
        let names = samples.iter().map(|(labels, _)| labels.get("instance").unwrap_or_default());
        Relays(names.map(str::to_owned).collect())
    }

    /// Returns the name of the process that a series or an alert comes from, if it has one.
    pub fn process<'a>(&self, labels: &'a Labels) -> Option<&'a str> {
        let instance = labels.get("instance")?;
        labels.get("exported_instance").filter(|_| self.0.contains(instance)).or(Some(instance))
    }
}
