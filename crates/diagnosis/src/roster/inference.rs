//! Infers the role of each label, which is whether it separates clusters or the nodes of one group,
//! from the IDs and the memberships of the replicas.
//!
//! Suppose that a replica lists a member that its group lacks, and that a replica in another group
//! has that member's ID and lacks the first replica. The two then belong to one group, and the
//! labels in which they differ separate nodes. A role is rejected if it gives a group one ID twice.

use super::roles::{Roles, USUAL_NODE_LABELS, id_of, is_identity};
use crate::{Run, Samples};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use tachometer_catalogue::labels::GROUP_LABELS;
use tachometer_query::{Labels, QueryError, is_label_name};

/// The most missing members that are looked for. Each search reads all replicas.
const MAX_SEARCHES: usize = 32;

/// The labels that name a place. They usually separate nodes, but a place can also hold a whole
/// cluster.
const FAILURE_DOMAINS: [&str; 4] = ["zone", "az", "availability_zone", "rack"];

type Key<'a> = Vec<(&'a str, &'a str)>;

fn replica_key(labels: &Labels) -> Key<'_> {
    labels.iter().filter(|(name, _)| !is_identity(name)).collect()
}

fn group_key<'a>(labels: &'a Labels, roles: &Roles) -> Key<'a> {
    labels.iter().filter(|(name, _)| !is_identity(name) && !roles.is_node(name)).collect()
}

/// Returns the IDs that each replica lists.
fn members(states: &Samples) -> HashMap<Key<'_>, BTreeSet<&str>> {
    let mut members: HashMap<_, BTreeSet<_>> = HashMap::new();
    for (labels, _) in states {
        members.entry(replica_key(labels)).or_default().insert(id_of(labels));
    }
    members
}

/// The replicas, with or without current series, and the roles that the operator has given.
pub(super) struct Inference<'a> {
    pub replicas: Vec<&'a Labels>,
    pub given: &'a Roles,
}

impl<'a> Inference<'a> {
    /// Returns the IDs in each group.
    fn groups(&self, roles: &Roles) -> HashMap<Key<'a>, HashSet<&'a str>> {
        let mut groups: HashMap<_, HashSet<_>> = HashMap::new();
        for labels in &self.replicas {
            groups.entry(group_key(labels, roles)).or_default().insert(id_of(labels));
        }
        groups
    }

    fn repeated_ids(&self, roles: &Roles) -> usize {
        self.replicas.len() - self.groups(roles).values().map(HashSet::len).sum::<usize>()
    }

    /// Returns the labels that may be given a role, and in which the replicas differ.
    fn varying(&self) -> BTreeSet<&'a str> {
        let others = self.replicas.iter().flat_map(|it| differences(self.replicas[0], it));
        others.filter(|name| self.given.leaves_open(name)).collect()
    }

    /// Whether reading more memberships (`raft_node_state`) than those in `states` could change
    /// which labels are taken to separate nodes.
    pub fn needs_memberships(&self, roles: &Roles, states: &Samples) -> bool {
        let may_divide = |name| {
            FAILURE_DOMAINS.contains(&name) && Self::are_disjoint(roles, name, states).is_none()
        };
        // Memberships cannot matter if all replicas have the same ID, because two such replicas are
        // never put into one group.
        let has_several_ids = self.replicas.iter().any(|it| id_of(it) != id_of(self.replicas[0]));
        let is_open = |name| !roles.is_node(name) || may_divide(name);
        has_several_ids && self.varying().into_iter().any(is_open)
    }

    /// Whether a group's replicas under different values of the label `place` list no ID in common.
    /// Returns `None` if no group has memberships under two values.
    fn are_disjoint(roles: &Roles, place: &str, states: &Samples) -> Option<bool> {
        let mut groups: HashMap<Key<'_>, BTreeMap<_, BTreeSet<_>>> = HashMap::new();
        for (mut labels, ids) in members(states).into_iter().filter(|(_, ids)| ids.len() > 1) {
            let place = labels.iter().copied().find(|(name, _)| *name == place);
            labels.retain(|(name, _)| !roles.is_node(name));
            groups.entry(labels).or_default().entry(place).or_default().extend(ids);
        }
        let spread = groups.values().filter(|places| places.len() > 1);
        spread
            .map(|places| {
                let mut seen = HashSet::new();
                places.values().flatten().all(|id| seen.insert(id))
            })
            .min()
    }

    /// Infers which labels separate clusters and which separate nodes. Returns those roles, and a
    /// sentence about any labels that remain undecided. `states` are the samples of
    /// `raft_node_state`. The `earlier` roles are kept, because the replicas that revealed them may
    /// have gone.
    pub fn roles(&self, earlier: &Roles, states: &Samples) -> (Roles, Option<String>) {
        let is_present = |name: &&str| self.replicas.iter().any(|it| it.get(name).is_some());
        let usual =
            USUAL_NODE_LABELS.into_iter().filter(|it| is_present(it) || earlier.is_node(it));
        let usual = usual.filter(|name| self.given.leaves_open(name));
        let mut roles = self.given.clone().with(usual.map(|name| (name, "node")));
        let varying = self.varying();
        for place in FAILURE_DOMAINS.into_iter().filter(|name| self.given.leaves_open(name)) {
            let divided = roles.clone().with([(place, "cluster")]);
            let holds_clusters = || {
                self.repeated_ids(&roles) > 1
                    && self.repeated_ids(&divided) == 0
                    && self.groups(&divided).values().all(|ids| ids.len() > 1)
            };
            let varies = varying.contains(place);
            let is_divided =
                match varies.then(|| Self::are_disjoint(&roles, place, states)).flatten() {
                    Some(are_disjoint) if self.repeated_ids(&roles) == 0 => are_disjoint,
                    _ => earlier.cluster.contains(place) || varies && holds_clusters(),
                };
            if is_divided {
                roles = divided;
            }
        }
        let kept = earlier.node.iter().map(String::as_str);
        let kept = kept.filter(|name| roles.leaves_open(name)).collect();
        // Try both with and without the earlier roles, and keep the result with fewer groups. The
        // earlier roles may be wrong, if only some of the replicas were visible then.
        let starts = [self.joined(&roles, &kept), Some(roles)].into_iter().flatten();
        let completed = starts.map(|roles| self.completed(roles, states));
        let (roles, undecided) =
            completed
                .reduce(|old, new| {
                    if self.groups(&new.0).len() < self.groups(&old.0).len() { new } else { old }
                })
                .expect("there is a start");
        let new = varying.into_iter().filter(|name| is_of_process(&self.replicas, name));
        let default = Roles::default().clusters();
        let clusters = earlier.cluster.iter().map(String::as_str).chain(new);
        let clusters =
            clusters.filter(|it| !roles.is_node(it) && !default.iter().any(|name| name == it));
        let clusters: Vec<_> = clusters.map(|name| (name, "cluster")).collect();
        (roles.with(clusters), undecided.map(|names| {
            format!(
                "A group lacks a member, and the IDs do not show whether {} separates clusters or nodes. \
                 Set rules.label_roles, or pass --label-role.",
                Vec::from_iter(names).join(" or ")
            )
        }))
    }

    /// Returns a sentence about a label with which the `roles` may split one BFT chain into
    /// several.
    pub fn divided_chain(&self, roles: &Roles, run: Run<'_>) -> Result<Option<String>, QueryError> {
        for name in self.varying() {
            if !roles.is_node(name) && may_divide_a_chain(name, run)? {
                return Ok(Some(format!(
                    "Nodes that differ in {name} have the same validators, and are counted as different chains. \
                     Set rules.label_roles, or pass --label-role."
                )));
            }
        }
        Ok(None)
    }

    /// Gives more labels the role `node` until no further replica can be put into one group with a
    /// member that it lacks. Returns the roles, and any labels that still keep such a pair apart.
    /// Two clusters can have the same IDs, so of several choices the one that leaves the fewest
    /// groups wins.
    fn completed(&self, mut roles: Roles, states: &Samples) -> (Roles, Option<BTreeSet<&'a str>>) {
        loop {
            let found = self.separators(&roles, states);
            let choices = found.iter().filter_map(|names| self.joined(&roles, names));
            match choices.min_by_key(|joined| self.groups(joined).len()) {
                Some(joined) => roles = joined,
                None => return (roles, found.into_iter().next()),
            }
        }
    }

    /// Returns `roles` with the labels `names` taken to separate nodes, which merges groups.
    /// Returns `None` if that changes nothing, or puts the same ID into a group twice.
    fn joined(&self, roles: &Roles, names: &BTreeSet<&str>) -> Option<Roles> {
        let joined = roles.clone().with(names.iter().map(|name| (*name, "node")));
        (joined != *roles && self.repeated_ids(&joined) == self.repeated_ids(roles))
            .then_some(joined)
    }

    /// Finds pairs of replicas that are in different groups under `roles`, although one lists the
    /// other as a member. Returns the labels in which each pair differs, the smallest set first.
    fn separators(&self, roles: &Roles, states: &Samples) -> Vec<BTreeSet<&'a str>> {
        let members = members(states);
        if members.is_empty() {
            return Vec::new();
        }
        let groups = self.groups(roles);
        let lacks =
            |replica: &'a Labels, id: &str| !groups[&group_key(replica, roles)].contains(id);
        let missing = self.replicas.iter().flat_map(|&replica| {
            let ids = members.get(&replica_key(replica)).into_iter().flatten();
            ids.filter(move |id| lacks(replica, id)).map(move |id| (replica, *id))
        });
        let mut found = BTreeMap::new();
        for (replica, id) in missing.take(MAX_SEARCHES) {
            let own_id = id_of(replica);
            for &other in self.replicas.iter().filter(|it| id_of(it) == id && lacks(it, own_id)) {
                let names: BTreeSet<_> =
                    differences(replica, other).filter(|it| !roles.is_node(it)).collect();
                // Accept `other` if it lists this replica, or if it is dead and its membership is
                // unknown.
                let agrees =
                    members.get(&replica_key(other)).is_none_or(|ids| ids.contains(own_id));
                if agrees && names.iter().all(|name| roles.leaves_open(name)) {
                    found.insert((names.len(), names), ());
                }
            }
        }
        found.into_iter().map(|((_, names), ())| names).collect()
    }
}

/// Whether a validator is reported under several values of the label `name`, while no node runs
/// under several. Few of a chain's nodes are visible, so this cannot tell one chain from two with
/// the same validators.
fn may_divide_a_chain(name: &str, run: Run<'_>) -> Result<bool, QueryError> {
    let mut repeats = |id: &str, series: &str| {
        let query = format!("count(count by ({id}) (group by ({id}, {name}) ({series})) > 1)");
        run(&query).map(|found| !found.is_empty())
    };
    let nodes = r#"label_replace(raft_node_info, "node", "$1", "exported_node", "(.+)")"#;
    Ok(repeats("validator", "hotstuff_validator_state")? && !repeats("node", nodes)?)
}

/// Returns the labels in which two replicas differ, some of them twice.
fn differences<'a>(a: &'a Labels, b: &'a Labels) -> impl Iterator<Item = &'a str> {
    let names = a.iter().chain(b.iter()).map(|(name, _)| name);
    // Skip a name that a query would have to quote. Such a label gets no role.
    names.filter(|name| !is_identity(name) && a.get(name) != b.get(name) && is_label_name(name))
}

/// Whether `name` is a label of scraped processes, rather than of the groups in them.
fn is_of_process(replicas: &[&Labels], name: &str) -> bool {
    let mut values = HashMap::new();
    !GROUP_LABELS.contains(&name)
        && replicas.iter().all(|labels| {
            let process = ["instance", "exported_instance", "job"].map(|name| labels.get(name));
            process[0].is_some()
                && *values.entry(process).or_insert(labels.get(name)) == labels.get(name)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_hold_clusters_if_their_memberships_are_disjoint() {
        let all = ["1", "2", "3", "4"].map(|id| {
            Labels::new([
                ("zone", if id < "3" { "a" } else { "b" }),
                ("instance", id),
                ("node", id),
            ])
        });
        let mut roles = Roles::default();
        for (lists, is_node) in [
            ("12 12 3 4", true), // Two nodes wait to be added.
            ("12 12 345 345", false),
            ("1234 1234 1234 1234", true),
            ("34 34 34 34", true),     // The group has moved.
            ("1234 1234 34 34", true), // A zone has seceded.
        ] {
            let states = all.iter().zip(lists.split(' ')).flat_map(|(it, ids)| {
                ids.chars().map(|id| (it.with("node", &id.to_string()), 1.0))
            });
            let given = &Roles::default();
            let inference = Inference { replicas: all.iter().collect(), given };
            assert!(inference.needs_memberships(given, &Vec::new()));
            roles = inference.roles(&roles, &states.collect()).0;
            assert_eq!(roles.is_node("zone"), is_node, "{lists}");
        }
    }

    #[test]
    fn an_id_in_two_zones_need_not_make_them_clusters() {
        // A replica is written as its group, its zone and its ID.
        for (case, replicas, members, is_node) in [
            ("two clusters", "xa1 xa2 xb1 xb2", "12", false),
            ("a node has moved", "xa1 xa2 xb2 xb3", "123", true),
            ("two groups", "xa1 xb2 yb1 ya2", "12", true),
        ] {
            let (mut all, mut states) = (Vec::new(), Vec::new());
            for replica in replicas.split(' ') {
                let (group, instance) = replica.split_at(1);
                let (zone, id) = instance.split_at(1);
                let labels =
                    Labels::new([("group", group), ("zone", zone), ("instance", instance)]);
                states
                    .extend(members.chars().map(|id| (labels.with("node", &id.to_string()), 1.0)));
                all.push(labels.with("node", id));
            }
            let given = &Roles::default();
            let inference = Inference { replicas: all.iter().collect(), given };
            let (roles, ambiguity) = inference.roles(given, &states);
            assert_eq!((roles.is_node("zone"), ambiguity), (is_node, None), "{case}");
        }
    }

    /// The two clusters have different IDs in each site, so there they look like parts of one
    /// cluster.
    #[test]
    fn clusters_that_share_their_sites_stay_apart_whichever_nodes_are_seen_first() {
        let all = Vec::from_iter((0..6).map(|n| {
            let values = [n / 3, n % 3, n, n, (n + n / 3) % 3].map(|it| it.to_string());
            let names = ["colour", "site", "serial", "instance", "node"];
            Labels::new(names.into_iter().zip(values.iter().map(String::as_str)))
        }));
        for first in 1..64 {
            let mut roles = Roles::default();
            for visible in [first, 63] {
                let replicas =
                    Vec::from_iter((0..6).filter(|n| visible >> n & 1 == 1).map(|n| &all[n]));
                let states = replicas
                    .iter()
                    .flat_map(|it| ["0", "1", "2"].map(|id| (it.with("node", id), 1.0)));
                let states = states.collect();
                roles = Inference { replicas, given: &Roles::default() }.roles(&roles, &states).0;
            }
            let expected = [("colour", "cluster"), ("site", "node"), ("serial", "node")];
            assert_eq!(roles, Roles::default().with(expected), "{first:06b}");
        }
    }
}
