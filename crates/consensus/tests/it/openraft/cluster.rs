//! A cluster of real openraft 0.9 nodes, and helpers that wait for its exported series.

use super::TIMEOUT;
use super::network::{Node, Switchboard};
use super::store::{Log, Machine, Types};
use openraft::{Config, Raft, RaftMetrics as NodeMetrics, SnapshotPolicy};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer::catalogue::raft::NodeState;
use tachometer::facade::consensus::Groups;
use tachometer::facade::openraft::Probe;
use tachometer::{Engine, Registry};
use test_support::text_format::{Samples, parse, value};
use test_support::{manual_engine, render_text};

/// The parts of a node that are kept when the node restarts.
pub struct DurableState {
    /// Records the node's metrics.
    pub probe: Probe<Types>,
    pub log: Log,
    machine: Machine,
}

pub struct Cluster {
    engine: Engine,
    has_groups: bool,
    pub registry: Registry,
    /// The in-memory network that connects the nodes.
    pub switchboard: Switchboard,
    pub durable_states: BTreeMap<u64, DurableState>,
    pub nodes: BTreeMap<u64, Node>,
}

impl Cluster {
    pub async fn with_three_nodes() -> Cluster {
        Cluster::new(false).await
    }

    pub async fn with_three_nodes_in_groups() -> Cluster {
        Cluster::new(true).await
    }

    async fn new(has_groups: bool) -> Cluster {
        let registry = Registry::new();
        let (engine, switchboard) = (manual_engine(&registry), Switchboard::default());
        let (durable_states, nodes) = (BTreeMap::new(), BTreeMap::new());
        let mut cluster =
            Cluster { engine, has_groups, registry, switchboard, durable_states, nodes };
        for id in 1..=3 {
            cluster.start(id).await;
        }
        let members = BTreeMap::from([(1, ()), (2, ()), (3, ())]);
        cluster.nodes[&1].initialize(members).await.expect("a new cluster");
        cluster
    }

    pub async fn start(&mut self, id: u64) {
        let node = self.registry.scope([("replica", id.to_string())]).expect("labels");
        let registry = if self.has_groups {
            Groups::register(&node).expect("groups").group("sums/0")
        } else {
            node.scope([("group", "sums/0")]).expect("labels")
        };
        let durable = self.durable_states.entry(id).or_insert_with(|| DurableState {
            probe: Probe::register(&registry, id).expect("a new node"),
            log: Log::default(),
            machine: Machine::default(),
        });
        let config = Config {
            snapshot_policy: SnapshotPolicy::LogsSinceLast(100),
            max_in_snapshot_log_to_keep: 20,
            heartbeat_interval: 150,
            election_timeout_min: 1_000,
            election_timeout_max: 2_000,
            install_snapshot_timeout: 5_000,
            ..Config::default()
        };
        let config = Arc::new(config.validate().expect("a configuration"));
        let probe = &durable.probe;
        let network = probe.network(self.switchboard.of(id));
        let log = probe.log(durable.log.clone());
        let machine = probe.state_machine(durable.machine.clone());
        let raft = Raft::new(id, config, network, log, machine).await.expect("a node");
        let node = probe.follow(raft);
        self.switchboard.ports().nodes.insert(id, node.clone());
        self.nodes.insert(id, node);
    }

    pub async fn stop(&mut self, id: u64) {
        self.switchboard.ports().nodes.remove(&id);
        let node = self.nodes.remove(&id).expect("the node is running");
        node.shutdown().await.expect("the node shuts down");
    }

    /// Disconnects node `id` from the network, or reconnects it if `is_isolated` is `false`.
    pub fn isolate(&self, id: u64, is_isolated: bool) {
        let mut ports = self.switchboard.ports();
        if is_isolated {
            ports.isolated.insert(id)
        } else {
            ports.isolated.remove(&id)
        };
    }

    pub fn node_metrics(&self, id: u64) -> NodeMetrics<u64, ()> {
        self.nodes[&id].metrics().borrow().clone()
    }

    /// Returns the node that considers itself the leader and is not isolated.
    pub async fn leader(&self) -> u64 {
        let isolated = self.switchboard.ports().isolated.clone();
        self.wait_until("a node leads", || {
            let leads = |id: &&u64| {
                let node_metrics = self.node_metrics(**id);
                !isolated.contains(*id)
                    && node_metrics.state.is_leader()
                    && node_metrics.current_leader == Some(**id)
            };
            self.nodes.keys().find(leads).copied()
        })
        .await
    }

    /// Polls `check` until it returns a value. `what` describes the condition if it times out.
    pub async fn wait_until<T>(&self, what: &str, mut check: impl FnMut() -> Option<T>) -> T {
        let started_at = Instant::now();
        loop {
            if let Some(found) = check() {
                return found;
            }
            if started_at.elapsed() > TIMEOUT {
                panic!("timed out waiting until {what}\n{}", render_text(&self.engine));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Retries an action on the current leader until it succeeds.
    pub async fn retry_on_leader(&self, what: &str, action: impl AsyncFn(&Node) -> bool) {
        let started_at = Instant::now();
        while !action(&self.nodes[&self.leader().await]).await {
            assert!(started_at.elapsed() < TIMEOUT, "timed out retrying {what}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Writes each of `numbers` through the current leader. Retries each write until it succeeds.
    pub async fn write(&self, numbers: std::ops::Range<u64>) {
        for number in numbers {
            self.retry_on_leader("a write", async |node| node.client_write(number).await.is_ok())
                .await;
        }
    }

    /// Returns the samples of a fresh scrape.
    pub fn scrape(&self) -> Samples {
        self.engine.refresh();
        parse(&render_text(&self.engine))
    }

    /// Waits until a sample of node `id` has the expected value.
    pub async fn wait_for_sample(
        &self,
        id: u64,
        name: &str,
        labels: &[(&str, &str)],
        is_expected: impl Fn(f64) -> bool,
    ) {
        let what = format!("{name} {labels:?} of {id}");
        self.wait_until(&what, || {
            sample_value(&self.scrape(), id, name, labels).filter(|value| is_expected(*value))
        })
        .await;
    }
}

/// Returns the value of the series `raft_{name}` of node `id`, if that series is exported.
pub fn sample_value(
    samples: &Samples,
    id: u64,
    name: &str,
    labels: &[(&str, &str)],
) -> Option<f64> {
    let replica = id.to_string();
    let labels = [&[("group", "sums/0"), ("replica", replica.as_str())], labels].concat();
    value(samples, &format!("raft_{name}"), &labels)?.parse().ok()
}

pub fn equals(expected_value: u64) -> impl Fn(f64) -> bool {
    move |value| value == expected_value as f64
}

pub fn at_least(expected_value: u64) -> impl Fn(f64) -> bool {
    move |value| value >= expected_value as f64
}

pub fn is_state(state: NodeState) -> impl Fn(f64) -> bool {
    move |value| value == state.value()
}

/// Waits until the gauges of `id` match the node's own metrics.
pub async fn wait_for_matching_gauges(cluster: &Cluster, id: u64) {
    let index = |id: Option<openraft::LogId<u64>>| id.map_or(0, |id| id.index);
    cluster
        .wait_until(&format!("the gauges of {id} match"), || {
            let samples = cluster.scrape();
            let node_metrics = cluster.node_metrics(id);
            let last = node_metrics.last_log_index.unwrap_or(0);
            // The log starts at index 0, so it has `last + 1` entries until the first purge.
            let entries =
                last + u64::from(node_metrics.purged.is_none()) - index(node_metrics.purged);
            let expected = [
                ("running", 1),
                ("current_term", node_metrics.current_term),
                ("current_leader", node_metrics.current_leader?),
                ("last_log_index", last),
                ("commit_index", last),
                // Each entry is counted once, even after restarts.
                ("entries_committed_total", last),
                ("last_applied", index(node_metrics.last_applied)),
                ("snapshot_index", index(node_metrics.snapshot)),
                ("purged_index", index(node_metrics.purged)),
                ("log_entries", entries),
                (
                    "cluster_size",
                    node_metrics.membership_config.membership().voter_ids().count() as u64,
                ),
            ];
            let is_exported = |(name, expected_value): (&str, u64)| {
                sample_value(&samples, id, name, &[]) == Some(expected_value as f64)
            };
            expected.into_iter().all(is_exported).then_some(())
        })
        .await;
}
