//! Derives a Raft group's display name from its labels, so that all dashboards and commands show
//! the same name.

use super::Roster;
use super::roles::{Roles, USUAL_NODE_LABELS};
use crate::annotate::is_diagnosed;
use crate::checks::symptom::name_of;
use std::collections::BTreeSet;
use tachometer_catalogue::labels::GROUP_LABELS;
use tachometer_catalogue::raft::rows::OTHER_GROUPS;
use tachometer_query::Labels;

/// The labels that a built-in alert has besides those of its replica.
const ALERT_LABELS: [&str; 14] = [
    "__name__",
    "alertgroup",
    "alertname",
    "alertstate",
    "canary",
    "component",
    "condition",
    "exported_node",
    "follower",
    "operation",
    "peer",
    "severity",
    "stage",
    "validator",
];

/// Names the Raft group that a series or an alert belongs to. The name consists of the labels that
/// tell the groups of one cluster apart.
#[derive(Clone, Debug)]
pub struct Naming {
    roles: Roles,
    /// The labels that separate clusters.
    clusters: Vec<String>,
    /// The labels in which replicas differ, or `None` if no `raft_node_info` has been seen.
    varying: Option<BTreeSet<String>>,
}

impl Default for Naming {
    fn default() -> Naming {
        Roster::default().naming()
    }
}

impl Naming {
    /// Creates the naming for the groups of `roster`. `varying` has the names of the labels whose
    /// values differ between its replicas, or did so between earlier ones.
    pub(crate) fn new(roster: &Roster, varying: BTreeSet<String>) -> Naming {
        let is_known = !(roster.identities.is_empty() && varying.is_empty());
        let roles = roster.roles.clone();
        Naming { clusters: roles.clusters(), roles, varying: is_known.then_some(varying) }
    }

    /// Returns the labels in which the groups of a cluster are known to differ.
    pub fn varying_labels(&self) -> Vec<&str> {
        let names = self.varying.iter().flatten().map(String::as_str);
        names.filter(|name| !self.has_other_role(name)).collect()
    }

    /// Returns the labels that tell the groups of these alerts or series apart, in the order in which
    /// a name has them.
    pub fn group_labels<'a>(&self, all: impl IntoIterator<Item = &'a Labels>) -> Vec<&'a str> {
        let mut names = Vec::new();
        for labels in all {
            // `partition=7` alone is ambiguous if each topic has such a partition. Without any
            // `raft_node_info`, the label that completes the name is unknown. For a built-in alert,
            // then use every label that does not describe the alert itself, its node or its cluster.
            let is_part = self.varying.is_none()
                && labels.get("group").is_none()
                && GROUP_LABELS.iter().any(|name| labels.get(name).is_some())
                && is_diagnosed(name_of(labels));
            for (name, _) in labels.iter() {
                let is_inferred = match &self.varying {
                    Some(varying) => varying.contains(name),
                    None => {
                        is_part
                            && !ALERT_LABELS.contains(&name)
                            && !USUAL_NODE_LABELS.contains(&name)
                    }
                };
                if is_inferred && !GROUP_LABELS.contains(&name) && !names.contains(&name) {
                    names.push(name);
                }
            }
        }
        names.extend(GROUP_LABELS);
        names.retain(|name| !self.has_other_role(name));
        names
    }

    /// Returns the name of the group that has these `labels`. That is a value such as `orders/7` if
    /// only `group` tells groups apart, and otherwise a list such as `topic=orders, partition=7`.
    /// Returns `None` without such labels, and for the series that many groups share, `(other)`.
    pub fn group_of(&self, labels: &Labels) -> Option<String> {
        let names = self.group_labels([labels]).into_iter();
        let pairs = Vec::from_iter(names.filter_map(|name| Some((name, labels.get(name)?))));
        match pairs[..] {
            [] => None,
            _ if pairs.iter().any(|(_, value)| *value == OTHER_GROUPS) => None,
            [("group", value)] => Some(value.to_owned()),
            _ => {
                let parts = pairs.iter().map(|(name, value)| format!("{name}={value}"));
                Some(Vec::from_iter(parts).join(", "))
            }
        }
    }

    fn has_other_role(&self, name: &str) -> bool {
        name == "remainder"
            || self.roles.is_node(name)
            || self.clusters.iter().any(|cluster| cluster == name)
    }
}
