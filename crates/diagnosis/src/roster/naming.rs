//! The name of a group, as every screen shows it.

use super::Roster;
use super::roles::Roles;
use crate::annotate::is_diagnosed;
use crate::checks::symptom::name_of;
use std::collections::BTreeSet;
use tachometer_catalogue::labels::GROUP_LABELS;
use tachometer_catalogue::raft::rows::OTHER_GROUPS;
use tachometer_query::Labels;

/// The labels that a built-in alert has besides those of its replica.
const ALERT_LABELS: [&str; 12] = [
    "__name__",
    "alertgroup",
    "alertname",
    "canary",
    "component",
    "condition",
    "follower",
    "operation",
    "peer",
    "severity",
    "stage",
    "validator",
];

/// Names the group of a series or an alert, by the labels whose role is a group.
#[derive(Clone, Debug)]
pub struct Naming {
    roles: Roles,
    /// The labels that separate clusters.
    clusters: Vec<String>,
    /// The labels in which replicas differ, or `None` if no replica has reported its identity.
    varying: Option<BTreeSet<String>>,
}

impl Default for Naming {
    fn default() -> Naming {
        Roster::default().naming()
    }
}

impl Naming {
    /// `varying` has the labels in which the replicas of `roster`, or earlier ones, differ.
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

    /// Returns a name such as `orders/7`, if the only such label is `group`, or else one such as
    /// `topic=orders, partition=7`. A remainder is no group, and has no name.
    pub fn group_of(&self, labels: &Labels) -> Option<String> {
        // A shard or a partition is usually a part of something. Without identities, only the other
        // labels of a built-in alert say of what.
        let is_part = self.varying.is_none()
            && labels.get("group").is_none()
            && GROUP_LABELS.iter().any(|name| labels.get(name).is_some())
            && is_diagnosed(name_of(labels));
        let is_inferred = |name: &str| match &self.varying {
            Some(varying) => varying.contains(name),
            None => is_part && !ALERT_LABELS.contains(&name),
        };
        let mut pairs = Vec::from_iter(labels.iter().filter(|(name, _)| {
            !GROUP_LABELS.contains(name) && is_inferred(name) && !self.has_other_role(name)
        }));
        let usual = GROUP_LABELS.into_iter().filter(|name| !self.has_other_role(name));
        pairs.extend(usual.filter_map(|name| Some((name, labels.get(name)?))));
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
