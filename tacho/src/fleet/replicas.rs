//! Remembers which Raft node each target is. A dead process exports nothing, so only the fleet can
//! still link its scrape failures to what the other nodes report about its Raft ID.

use std::collections::{BTreeMap, BTreeSet};

use tachometer::catalogue::raft::NodeState;
use tachometer::limits::MAX_FAMILY_LIMIT;
use tachometer::source::SourceError;
use tachometer::{Family, Gauge, Registry, Snapshot, Value};

/// The labels that identify a cluster. Nodes of different clusters are unrelated.
const CLUSTER_LABELS: [&str; 4] = ["cluster", "job", "namespace", "region"];

type Cluster = [String; CLUSTER_LABELS.len()];

/// The targets that are Raft nodes.
#[derive(Debug)]
pub struct Replicas {
    node: Family<Gauge, 2>,
    redundant: Family<Gauge, 1>,
    failure: Family<Gauge, 1>,
    targets: BTreeMap<String, RaftTarget>,
}

#[derive(Debug)]
struct RaftTarget {
    cluster: Cluster,
    /// The series of each Raft ID that the target last exported.
    ids: BTreeMap<String, Gauge>,
    redundant: Gauge,
}

/// What one target exports in a snapshot.
#[derive(Default)]
struct Exported<'a> {
    cluster: Cluster,
    ids: BTreeSet<&'a str>,
    /// The IDs that it considers voters.
    voters: BTreeSet<&'a str>,
    /// Whether it is a member of at least one group, or `None` if it does not say.
    is_member: Option<bool>,
}

impl Exported<'_> {
    fn is_voter(&self) -> bool {
        self.is_member != Some(false) && !self.ids.is_disjoint(&self.voters)
    }
}

impl Replicas {
    pub fn register(registry: &Registry) -> Result<Replicas, tachometer::Error> {
        let metric = |name, help| registry.metric(name, help).limit(MAX_FAMILY_LIMIT);
        Ok(Replicas {
            node: metric("fleet_target_node", "1 for each Raft ID that a target had at its last successful scrape.")
                .family(["instance", "node"])?,
            redundant: metric(
                "fleet_target_redundant",
                "Whether a target is a Raft node, and another voter of its cluster can be scraped: 1 or 0.",
            )
            .family(["instance"])?,
            failure: metric(
                "fleet_target_failure",
                "Why the last scrape failed: 0 it did not, 1 connection refused or closed, 2 no response, 3 otherwise.",
            )
            .family(["instance"])?,
            targets: BTreeMap::new(),
        })
    }

    /// Returns the gauge for [`failure_value`] of the target `name`.
    pub fn failure_gauge(&self, name: &str) -> Gauge {
        self.failure.member([name])
    }

    /// Updates the series from `snapshot`. `is_target` tells whether an instance is still configured.
    pub fn record(&mut self, snapshot: &Snapshot, is_target: impl Fn(&str) -> bool) {
        let exported = read(snapshot);
        for (instance, exported) in exported.iter().filter(|(_, exported)| !exported.ids.is_empty())
        {
            let target = self.targets.entry((*instance).to_owned()).or_insert_with(|| RaftTarget {
                cluster: Cluster::default(),
                ids: BTreeMap::new(),
                redundant: self.redundant.member([instance]),
            });
            target.cluster.clone_from(&exported.cluster);
            target.ids.retain(|id, _| exported.ids.contains(id.as_str()));
            for id in &exported.ids {
                if !target.ids.contains_key(*id) {
                    let gauge = self.node.member([instance, id]);
                    gauge.set(1.0);
                    target.ids.insert((*id).to_owned(), gauge);
                }
            }
        }
        self.targets.retain(|instance, _| is_target(instance));
        let mut voters: BTreeMap<&Cluster, BTreeSet<&str>> = BTreeMap::new();
        for (instance, exported) in exported.iter().filter(|(_, exported)| exported.is_voter()) {
            voters.entry(&exported.cluster).or_default().insert(instance);
        }
        for (instance, target) in &self.targets {
            let mut voters = voters.get(&target.cluster).into_iter().flatten();
            target.redundant.set(voters.any(|voter| voter != instance).into());
        }
    }
}

fn read(snapshot: &Snapshot) -> BTreeMap<&str, Exported<'_>> {
    let voter_states =
        [NodeState::Leader, NodeState::Candidate, NodeState::Follower].map(NodeState::value);
    let mut targets: BTreeMap<&str, Exported<'_>> = BTreeMap::new();
    for series in snapshot.series() {
        let name = series.definition.name.as_str();
        if !["raft_node_info", "raft_node_state", "raft_member"].contains(&name) {
            continue;
        }
        let labels = series.labels;
        let label =
            |name: &str| labels.iter().find(|(key, _)| key == name).map(|(_, text)| &**text);
        let (Some(instance), Value::Gauge(value)) = (label("instance"), series.value) else {
            continue;
        };
        let target = targets.entry(instance).or_default();
        match name {
            "raft_node_info" => {
                target.ids.extend(label("node"));
                target.cluster =
                    CLUSTER_LABELS.map(|name| label(name).unwrap_or_default().to_owned());
            }
            "raft_member" => *target.is_member.get_or_insert(false) |= value == 1.0,
            _ => target.voters.extend(label("node").filter(|_| voter_states.contains(&value))),
        }
    }
    targets
}

/// Returns the value of `fleet_target_failure` after a scrape that failed with `error`, if any.
///
/// A machine refuses connections to a process that has ended, and a proxy closes them. It accepts
/// them for a process that is paused. If the machine itself is lost, connecting times out.
pub fn failure_value(error: Option<&SourceError>) -> f64 {
    let is_refused =
        |reason: &str| ["refused", "closed", "reset"].iter().any(|word| reason.contains(word));
    match error {
        None => 0.0,
        Some(SourceError::Unreachable { reason }) if is_refused(reason) => 1.0,
        Some(SourceError::TimedOut { .. }) => 2.0,
        Some(_) => 3.0,
    }
}
