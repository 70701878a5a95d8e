//! The series that a node's groups share, and the gauges that count them.

use super::group::LABEL;
use super::nodes::{NodeNumber, Nodes};
use super::totals::{NodeCounts, ScanTotals};
use super::trouble::{self, Condition, Conditions};
use crate::series::Series;
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer_catalogue::raft::rows::OTHER_GROUPS;
use tachometer_catalogue::raft::{NodeState, RaftGroupsMetrics};
use tachometer_catalogue::served::raft_group_bundles;
use tachometer_engine::adapter::{declare_remainder, giving_way};
use tachometer_engine::{Error, Gauge, Kind, Registry, WeakRegistry};
use tachometer_support::sync::Mutex;

/// The only gauges that are exported among the series that a node's groups share. The others
/// describe a single group, and the rules would draw wrong conclusions from any way of combining
/// them.
const NODE_GAUGES: [&str; 6] = [
    "raft_node_info",
    "raft_node_state",
    "raft_running",
    "raft_commit_index",
    "raft_leader_partitions",
    "raft_follower_partitions",
];

/// The only counter that is left out of the series that a node's groups share. The rules would read
/// its sum as the time served by a single group.
const SERVING_TIME: &str = "raft_serving_seconds_total";

pub(super) struct Remainder {
    pub scope: WeakRegistry,
    /// The shared series that the probes record into. The gauges of these handles are not exported.
    pub series: Arc<Series>,
    /// Other handles of the same series, in which the [`NODE_GAUGES`] are exported.
    of_node: Arc<Series>,
    metrics: RaftGroupsMetrics,
    /// The gauges about each node, indexed by its number.
    nodes: Mutex<Vec<NodeGauges>>,
}

/// The series about one node, which end when it is in no group.
#[derive(Default)]
struct NodeGauges {
    of_member: Option<[Gauge; 2]>,
    of_own: Option<[Gauge; 3]>,
    /// Unlike the others, this gauge stays when the node has no groups left. The rules can then
    /// tell a node that has given up its groups from one that is gone.
    expected: Option<[Gauge; 1]>,
    awaiting: Option<[Gauge; 1]>,
}

impl Remainder {
    pub fn register(registry: &Registry) -> Result<Remainder, Error> {
        let scope = registry.scope([(LABEL, OTHER_GROUPS), ("remainder", "true")])?;
        let bundles = raft_group_bundles();
        let mut hidden = vec![SERVING_TIME];
        let mut totals = BTreeSet::new();
        for series in bundles.iter().flat_map(|bundle| bundle.series()) {
            if series.kind() == Kind::Gauge {
                hidden.push(series.full_name());
            } else if series.full_name() != SERVING_TIME {
                totals.insert(series.full_name().to_owned());
            }
        }
        declare_remainder(registry, LABEL, totals);
        let series = Series::register_shared(&scope, &hidden)?;
        hidden.retain(|name| !NODE_GAUGES.contains(name));
        let of_node = Series::register_shared(&scope, &hidden)?;
        of_node.raft.running.set(1.0);
        Ok(Remainder {
            scope: scope.downgrade(),
            series,
            of_node,
            metrics: RaftGroupsMetrics::register(&giving_way(&scope))?,
            nodes: Mutex::default(),
        })
    }

    /// Exports `raft_groups_promoted` for the group `name` until the result is unregistered. That
    /// tells the rules that the node's counts include this group.
    pub fn list(&self, name: &str) -> Gauge {
        let listing = self.metrics.promoted.member([name]);
        listing.set(1.0);
        listing
    }

    /// Returns the nodes that have series.
    pub fn published_nodes(&self) -> Vec<NodeNumber> {
        let mut published = Vec::new();
        for (number, gauges) in (0..).zip(self.nodes.lock().iter()) {
            // A node's other gauges exist only together with one of these two, so they need no
            // test.
            if gauges.of_member.is_some() || gauges.expected.is_some() {
                published.push(number);
            }
        }
        published
    }

    /// Sets the gauges. `names` has the name of each node in the `totals`.
    pub fn publish(&self, totals: &ScanTotals, names: &Nodes) {
        let count = |name, holds: &dyn Fn(Conditions) -> bool| {
            self.metrics.groups.at([name]).set(totals.count(holds).into());
        };
        for (position, name) in trouble::names().enumerate() {
            count(name, &|row| row.has_at(position));
        }
        count("all", &|_| true);
        count("troubled", &|row| row.has_any(Conditions::TROUBLED));
        count("unlisted", &|row| row.has(Condition::Unserved) && !row.has(Condition::Promoted));
        let is_any = |is_stopped| totals.count(|row| row.has(Condition::Stopped) == is_stopped) > 0;
        // The node runs unless all of its replicas have stopped. One without any groups runs too.
        self.of_node.raft.running.set((is_any(false) || !is_any(true)).into());

        let mut shares = 0.0;
        for (voters, groups) in totals.by_voters.iter().enumerate() {
            if voters > 0 && *groups > 0 {
                shares += f64::from(*groups) / voters as f64;
            }
        }
        self.metrics.shares.set(shares);
        self.metrics.fewest_voters.set(totals.fewest_voters.map_or(f64::NAN, f64::from));
        self.of_node.raft.commit_index.set(totals.commit_indexes);

        let mut nodes = self.nodes.lock();
        nodes.resize_with(names.end() as usize, NodeGauges::default);
        for (number, gauges) in (0..).zip(nodes.iter_mut()) {
            let Some(name) = names.name(number) else { continue };
            let counts = totals.nodes.get(number as usize).copied().unwrap_or_default();
            self.publish_node(gauges, &counts, [name]);
        }
    }

    fn publish_node(&self, gauges: &mut NodeGauges, counts: &NodeCounts, name: [&str; 1]) {
        let Series { raft, condition, .. } = &*self.of_node;
        let metrics = &self.metrics;
        // Export each member as a follower, since a node has no single role across its groups. A
        // fleet, which scrapes the nodes, only needs some role to learn that other voters would
        // report the loss of this node.
        let values = [NodeState::Follower.value(), counts.served.into()];
        set(&mut gauges.of_member, counts.own + counts.listed > 0, values, || {
            [&raft.node_state, &metrics.served].map(|family| family.member(name))
        });
        let values = [1, counts.led, counts.followed].map(f64::from);
        set(&mut gauges.of_own, counts.own > 0, values, || {
            [&condition.node_info, &raft.leader_partitions, &raft.follower_partitions]
                .map(|family| family.member(name))
        });
        let is_own = counts.own > 0 || gauges.expected.is_some();
        set(&mut gauges.expected, is_own, [counts.expected.into()], || {
            [metrics.expected.member(name)]
        });
        set(&mut gauges.awaiting, counts.listed > 0, [counts.awaiting.into()], || {
            [metrics.awaiting.member(name)]
        });
    }
}

/// Sets `gauges`, which exist only while they `are_needed`.
fn set<const N: usize>(
    gauges: &mut Option<[Gauge; N]>,
    are_needed: bool,
    values: [f64; N],
    register: impl FnOnce() -> [Gauge; N],
) {
    if !are_needed {
        *gauges = None;
        return;
    }
    for (gauge, value) in gauges.get_or_insert_with(register).iter().zip(values) {
        gauge.set(value);
    }
}
