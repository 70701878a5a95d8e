//! Remembers which Raft node each target is. A dead process exports nothing, so only the fleet can
//! still link its scrape failures to what the other nodes report about its Raft ID.
//!
//! A fleet that starts while a node is down has never seen that node. If as many targets have never
//! been scraped as there are members without a target, those targets are taken to be those members.
//! With only one of each, that also gives the target's ID.

use std::collections::{BTreeMap, BTreeSet};

use tachometer::catalogue::raft::NodeState;
use tachometer::limits::MAX_FAMILY_LIMIT;
use tachometer::query::InstantSample;
use tachometer::source::{SourceError, SourceStatus};
use tachometer::{Combine, FamilyOf, Gauge, Registry, Snapshot, Value};
use tachometer_engine::adapter::declare_combination;

use super::relayed::AGE;

/// The labels that identify a cluster, with their values.
type Cluster = Vec<(String, String)>;

/// The metrics that show which Raft node a target is.
pub const METRICS: [&str; 4] =
    ["raft_node_info", "raft_node_state", "raft_member", "hotstuff_own_state"];

/// The targets that are Raft nodes.
#[derive(Debug)]
pub struct Replicas {
    node: FamilyOf<Gauge, [String; 2]>,
    redundant: FamilyOf<Gauge, [String; 1]>,
    failure: FamilyOf<Gauge, [String; 1]>,
    failed_scrapes: FamilyOf<Gauge, [String; 1]>,
    targets: BTreeMap<String, RaftTarget>,
}

#[derive(Debug)]
struct RaftTarget {
    cluster: Cluster,
    /// The series of each Raft ID that the target last exported.
    ids: BTreeMap<String, Gauge>,
    /// The IDs of the members that it last knew, or `None` if it was in no group.
    members: Option<BTreeSet<String>>,
    redundant: Gauge,
    /// Whether the target has never been scraped, so that its ID was inferred.
    is_inferred: bool,
}

/// What one target exports in a snapshot.
#[derive(Default)]
struct Exported<'a> {
    cluster: Cluster,
    ids: BTreeSet<&'a str>,
    /// The IDs of all members that it knows.
    members: BTreeSet<&'a str>,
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
        declare_combination(registry, "fleet_target_redundant", Combine::Min);
        declare_combination(registry, "fleet_target_failure", Combine::Max);
        declare_combination(registry, "fleet_target_failed_scrapes", Combine::Max);
        let metric = |name, help| registry.metric(name, help).limit(MAX_FAMILY_LIMIT);
        Ok(Replicas {
            node: metric("fleet_target_node", "1 for each Raft ID that a target had at its last successful scrape.")
                .keys(["instance", "node"]).family_of()?,
            redundant: metric(
                "fleet_target_redundant",
                "Whether a target is a Raft node whose loss another voter would report: 1 or 0.",
            )
            .keys(["instance"]).family_of()?,
            failure: metric(
                "fleet_target_failure",
                "Why the last scrape failed: 0 it did not, 1 connection refused or closed, 2 no response, 3 otherwise.",
            )
            .keys(["instance"]).family_of()?,
            failed_scrapes: metric("fleet_target_failed_scrapes", "Scrapes that have failed in a row.")
                .keys(["instance"]).family_of()?,
            targets: BTreeMap::new(),
        })
    }

    /// Whether the target `name` is a Raft node.
    pub fn contains(&self, name: &str) -> bool {
        self.targets.contains_key(name)
    }

    /// Returns the gauges for the failed scrapes of the target `name`.
    pub fn failures(&self, name: &str) -> Failures {
        Failures {
            reason: self.failure.member([name]),
            in_a_row: self.failed_scrapes.member([name]),
        }
    }

    /// Updates the series from `snapshot`, from the [`METRICS`] that rules have `recorded`, and from
    /// the `status` of all targets.
    pub fn record(
        &mut self,
        snapshot: &Snapshot,
        recorded: &[InstantSample],
        status: &[SourceStatus],
        cluster_labels: &[String],
    ) {
        let exported = read(snapshot, recorded, cluster_labels);
        for target in self.targets.values_mut() {
            target.cluster.retain(|(name, _)| cluster_labels.contains(name));
        }
        for (name, exported) in exported.iter().filter(|(_, exported)| !exported.ids.is_empty()) {
            self.remember(name, &exported.ids, exported, false);
        }
        let was_scraped: BTreeMap<&str, bool> =
            status.iter().map(|target| (&*target.name, target.last_good.is_some())).collect();
        self.targets.retain(|name, target| {
            was_scraped
                .get(&**name)
                .is_some_and(|was_scraped| !(target.is_inferred && *was_scraped))
        });

        let unseen: Vec<_> = status.iter().filter(|target| target.last_good.is_none()).collect();
        let missing = self.members_without_target(&exported);
        if unseen.len() == missing.len() && unseen.iter().all(|target| target.polls > 0) {
            for (target, ((_, id), peer)) in unseen.iter().zip(&missing) {
                let ids = if missing.len() == 1 { BTreeSet::from([*id]) } else { BTreeSet::new() };
                self.remember(&target.name, &ids, peer, true);
            }
        }

        for (name, target) in &self.targets {
            let others = exported
                .iter()
                .filter(|(other, view)| **other != name && view.cluster == target.cluster);
            // An ID that occurs twice shows that the targets belong to several clusters.
            let is_ambiguous = others
                .clone()
                .any(|(_, view)| view.ids.iter().any(|id| target.ids.contains_key(*id)));
            let is_redundant = target.members.as_ref().is_none_or(|members| {
                let mut voters = others.clone().filter(|(_, view)| view.is_voter());
                !is_ambiguous
                    && voters.any(|(_, view)| view.ids.iter().any(|id| members.contains(*id)))
            });
            target.redundant.set(is_redundant.into());
        }
    }

    /// Notes that the target `name` has `ids`, and the cluster and the members of `view`.
    fn remember(
        &mut self,
        name: &str,
        ids: &BTreeSet<&str>,
        view: &Exported<'_>,
        is_inferred: bool,
    ) {
        let target = self.targets.entry(name.to_owned()).or_insert_with(|| RaftTarget {
            cluster: Cluster::default(),
            ids: BTreeMap::new(),
            members: None,
            redundant: self.redundant.member([name]),
            is_inferred,
        });
        target.is_inferred = is_inferred;
        target.cluster.clone_from(&view.cluster);
        let members = || view.members.iter().map(|id| (*id).to_owned()).collect();
        target.members = (view.is_member != Some(false)).then(members);
        target.ids.retain(|id, _| ids.contains(id.as_str()));
        for id in ids {
            if !target.ids.contains_key(*id) {
                let gauge = self.node.member([name, id]);
                gauge.set(1.0);
                target.ids.insert((*id).to_owned(), gauge);
            }
        }
    }

    /// Returns the cluster and the ID of each member that no scraped target has had, with a voter
    /// that knows that member.
    fn members_without_target<'a>(
        &self,
        exported: &'a BTreeMap<&str, Exported<'a>>,
    ) -> BTreeMap<(&'a Cluster, &'a str), &'a Exported<'a>> {
        let has_target = |cluster: &Cluster, id: &str| {
            let mut scraped = self.targets.values().filter(|target| !target.is_inferred);
            scraped.any(|target| target.cluster == *cluster && target.ids.contains_key(id))
        };
        let voters = exported.values().filter(|exported| exported.is_voter());
        let members = voters
            .flat_map(|voter| voter.members.iter().map(move |id| ((&voter.cluster, *id), voter)));
        members.filter(|((cluster, id), _)| !has_target(cluster, id)).collect()
    }
}

fn read<'a>(
    snapshot: &'a Snapshot,
    recorded: &'a [InstantSample],
    cluster_labels: &[String],
) -> BTreeMap<&'a str, Exported<'a>> {
    let voter_states =
        [NodeState::Leader, NodeState::Candidate, NodeState::Follower].map(NodeState::value);
    let scraped = snapshot.series().filter_map(|series| {
        let name = METRICS.into_iter().chain([AGE]).find(|name| series.definition.name == *name)?;
        let Value::Gauge(value) = series.value else { return None };
        let labels = series.labels.iter().map(|(key, text)| (&**key, &**text));
        Some((name, Vec::from_iter(labels), value))
    });
    let recorded = recorded.iter().filter_map(|InstantSample { labels, value, .. }| {
        Some((labels.metric()?, Vec::from_iter(labels.iter()), value.as_float()?))
    });
    let mut targets: BTreeMap<&str, Exported<'_>> = BTreeMap::new();
    let mut relays = BTreeSet::new();
    for (name, labels, value) in scraped.chain(recorded) {
        let label = |name: &str| labels.iter().find(|(key, _)| *key == name).map(|(_, text)| *text);
        let Some(instance) = label("instance") else { continue };
        if name == AGE {
            relays.extend(label("exported_instance").map(|_| instance));
            continue;
        }
        let target = targets.entry(instance).or_default();
        // A target's own label `node` displaces that of its series.
        let id = label("exported_node").or(label("node"));
        match name {
            "raft_node_info" => {
                target.ids.extend(id);
                target.cluster = cluster_labels
                    .iter()
                    .filter_map(|name| Some((name.clone(), label(name)?.to_owned())))
                    .collect();
            }
            // A validator has no Raft voters beside it, so it is never redundant.
            "hotstuff_own_state" => target.is_member = Some(true),
            "raft_member" => *target.is_member.get_or_insert(false) |= value == 1.0,
            _ => {
                target.members.extend(id);
                target.voters.extend(id.filter(|_| voter_states.contains(&value)));
            }
        }
    }
    // A target that relays the series of nodes is not one of them.
    targets.retain(|name, _| !relays.contains(name));
    targets
}

/// The gauges for the failed scrapes of one target.
#[derive(Debug)]
pub struct Failures {
    reason: Gauge,
    in_a_row: Gauge,
}

impl Failures {
    /// Records a scrape, which failed if there is an `error`.
    pub fn record(&self, error: Option<&SourceError>) {
        self.reason.set(failure_value(error));
        self.in_a_row.set(if error.is_some() { self.in_a_row.value() + 1.0 } else { 0.0 });
    }
}

/// Returns the value of `fleet_target_failure` after a scrape that failed with `error`, if any.
///
/// A machine refuses connections to a process that has ended, and a proxy closes them. It accepts
/// them for a process that is paused. If the machine itself is lost, connecting times out.
fn failure_value(error: Option<&SourceError>) -> f64 {
    let is_refused =
        |reason: &str| ["refused", "closed", "reset"].iter().any(|word| reason.contains(word));
    match error {
        None => 0.0,
        Some(SourceError::Unreachable { reason }) if is_refused(reason) => 1.0,
        Some(SourceError::TimedOut { .. }) => 2.0,
        Some(_) => 3.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tachometer::Unregister as _;
    use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics};

    #[test]
    fn the_label_node_of_a_target_is_not_its_id() {
        let registry = Registry::new();
        let scope = registry
            .scope([("instance", "a"), ("node", "worker"), ("exported_node", "1")])
            .unwrap();
        let _gauges = ["raft_node_info", "raft_node_state"]
            .map(|name| scope.gauge(name, "Help.").inspect(|gauge| gauge.set(1.0)).unwrap());
        let snapshot = test_support::manual_engine(&registry).refresh();
        let target = &read(&snapshot, &[], &[])["a"];
        assert_eq!([&target.ids, &target.voters], [&BTreeSet::from(["1"]); 2]);
    }

    #[test]
    fn a_target_is_redundant_while_another_voter_can_be_scraped() {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let mut replicas = Replicas::register(&registry).unwrap();
        let start = |(name, id): (&'static str, &'static str)| {
            let scope = registry.scope([("instance", name)]).unwrap();
            let raft = RaftMetrics::register(&scope).unwrap();
            for member in if id < "7" { ["1", "2", "3"] } else { ["7", "8", "9"] } {
                raft.node_state.at([member]).set(NodeState::Follower.value());
            }
            let condition = RaftConditionMetrics::register(&scope).unwrap();
            condition.node_info.at([id]).set(1.0);
            condition.member.set(1.0);
            condition
        };
        // Node 3 has been down since before the fleet started.
        let nodes = [("a", "1"), ("b", "2")].map(start);
        let mut status = ["a", "b", "c"].map(|name| {
            let mut status = SourceStatus::default();
            (status.name, status.polls) = (name.to_owned(), 1);
            status.last_good = (name != "c").then_some(Duration::ZERO);
            status
        });
        let mut record = |status: &[SourceStatus]| {
            // A series ends after several snapshots.
            let settled = || (0..4).map(|_| engine.refresh()).last().unwrap();
            replicas.record(&settled(), &[], status, &[]);
            let snapshot = settled();
            [("a", "1"), ("b", "2"), ("c", "3")].map(|(name, id)| {
                let node =
                    snapshot.gauge_with("fleet_target_node", &[("instance", name), ("node", id)]);
                let redundant =
                    snapshot.gauge_with("fleet_target_redundant", &[("instance", name)]);
                node.and(redundant).ok()
            })
        };
        assert_eq!(record(&status), [Some(1.0); 3]);
        nodes[1].unregister();
        assert_eq!(record(&status), [Some(0.0), Some(1.0), Some(1.0)]);
        // The remaining node has left the group, and the third target turns out to be no Raft node.
        nodes[0].member.set(0.0);
        status[2].last_good = Some(Duration::ZERO);
        assert_eq!(record(&status), [Some(1.0), Some(0.0), None]);
        assert_eq!(record(&status[1..]), [None, Some(0.0), None]);

        // The voters of another cluster would not report the loss, whichever IDs they have.
        let _unrelated = [("x", "7"), ("y", "8")].map(start);
        assert_eq!(record(&status[1..]), [None, Some(0.0), None]);
        let _same_ids = [("v", "2"), ("w", "3")].map(start);
        assert_eq!(record(&status[1..]), [None, Some(0.0), None]);
    }
}
