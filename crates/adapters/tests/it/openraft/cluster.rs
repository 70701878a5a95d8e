//! A cluster of real openraft 0.9 nodes, and helpers that wait for its exported series.

use super::LIMIT;
use super::network::{Node, Switchboard};
use super::store::{Log, Machine, Types};
use openraft::{Config, Raft, RaftMetrics as Seen, SnapshotPolicy};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer::catalogue::raft::NodeState;
use tachometer::facade::openraft::Probe;
use tachometer::{Engine, Registry};
use test_support::page::{Samples, parse, value};
use test_support::{by_hand, page_of};

/// The state of a node that outlives a restart.
pub struct Place {
    pub probe: Probe<Types>,
    pub log: Log,
    machine: Machine,
}

pub struct Cluster {
    engine: Engine,
    pub registry: Registry,
    pub switchboard: Switchboard,
    pub places: BTreeMap<u64, Place>,
    pub nodes: BTreeMap<u64, Node>,
}

impl Cluster {
    pub async fn of_three() -> Cluster {
        let registry = Registry::new();
        let (engine, switchboard) = (by_hand(&registry), Switchboard::default());
        let (places, nodes) = (BTreeMap::new(), BTreeMap::new());
        let mut cluster = Cluster { engine, registry, switchboard, places, nodes };
        for id in 1..=3 {
            cluster.start(id).await;
        }
        let members = BTreeMap::from([(1, ()), (2, ()), (3, ())]);
        cluster.nodes[&1].initialize(members).await.expect("a new cluster");
        cluster
    }

    pub async fn start(&mut self, id: u64) {
        let replica = id.to_string();
        let labels = [("group", "sums/0"), ("replica", replica.as_str())];
        let registry = self.registry.scope(labels).expect("labels");
        let place = self.places.entry(id).or_insert_with(|| Place {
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
        let probe = &place.probe;
        let network = probe.network(self.switchboard.of(id));
        let (log, machine) =
            (probe.log(place.log.clone()), probe.state_machine(place.machine.clone()));
        let raft = Raft::new(id, config, network, log, machine).await.expect("a node");
        let node = probe.follow(raft);
        self.switchboard.ports().nodes.insert(id, node.clone());
        self.nodes.insert(id, node);
    }

    pub async fn stop(&mut self, id: u64) {
        self.switchboard.ports().nodes.remove(&id);
        let node = self.nodes.remove(&id).expect("it runs");
        node.shutdown().await.expect("it stops");
    }

    pub fn isolate(&self, id: u64, is_isolated: bool) {
        let mut ports = self.switchboard.ports();
        if is_isolated {
            ports.isolated.insert(id)
        } else {
            ports.isolated.remove(&id)
        };
    }

    pub fn seen(&self, id: u64) -> Seen<u64, ()> {
        self.nodes[&id].metrics().borrow().clone()
    }

    /// Returns the node that considers itself the leader and is not isolated.
    pub async fn leader(&self) -> u64 {
        let isolated = self.switchboard.ports().isolated.clone();
        self.until("a node leads", || {
            let leads = |id: &&u64| {
                let seen = self.seen(**id);
                !isolated.contains(*id)
                    && seen.state.is_leader()
                    && seen.current_leader == Some(**id)
            };
            self.nodes.keys().find(leads).copied()
        })
        .await
    }

    pub async fn until<T>(&self, what: &str, mut look: impl FnMut() -> Option<T>) -> T {
        let began = Instant::now();
        loop {
            if let Some(found) = look() {
                return found;
            }
            if began.elapsed() > LIMIT {
                panic!("waited in vain: {what}\n{}", page_of(&self.engine));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Retries an action on the current leader until it succeeds.
    pub async fn has_done(&self, what: &str, act: impl AsyncFn(&Node) -> bool) {
        let began = Instant::now();
        while !act(&self.nodes[&self.leader().await]).await {
            assert!(began.elapsed() < LIMIT, "tried in vain: {what}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Writes each of `numbers` through the current leader, and retries until it succeeds.
    pub async fn write(&self, numbers: std::ops::Range<u64>) {
        for number in numbers {
            self.has_done("a write", async |node| node.client_write(number).await.is_ok()).await;
        }
    }

    pub fn page(&self) -> Samples {
        self.engine.refresh();
        parse(&page_of(&self.engine))
    }

    /// Waits until a sample of node `id` has the expected value.
    pub async fn shows(
        &self,
        id: u64,
        name: &str,
        labels: &[(&str, &str)],
        is_right: impl Fn(f64) -> bool,
    ) {
        let what = format!("{name} {labels:?} of {id}");
        self.until(&what, || of(&self.page(), id, name, labels).filter(|value| is_right(*value)))
            .await;
    }
}

/// Returns the value of a series of node `id`, if it is exported.
pub fn of(page: &Samples, id: u64, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
    let replica = id.to_string();
    let labels = [&[("group", "sums/0"), ("replica", replica.as_str())], labels].concat();
    value(page, &format!("raft_{name}"), &labels)?.parse().ok()
}

pub fn is(wanted: u64) -> impl Fn(f64) -> bool {
    move |value| value == wanted as f64
}

pub fn at_least(wanted: u64) -> impl Fn(f64) -> bool {
    move |value| value >= wanted as f64
}

pub fn state(state: NodeState) -> impl Fn(f64) -> bool {
    move |value| value == state.value()
}

/// Waits until the gauges of `id` match the node's own metrics.
pub async fn fits(cluster: &Cluster, id: u64) {
    let index = |id: Option<openraft::LogId<u64>>| id.map_or(0, |id| id.index);
    // Without `Contents`, an entry has the size of its type.
    let entry = size_of::<openraft::Entry<Types>>() as f64;
    cluster
        .until(&format!("the gauges of {id} fit"), || {
            let (page, seen) = (cluster.page(), cluster.seen(id));
            let last = seen.last_log_index.unwrap_or(0);
            let entries = last + u64::from(seen.purged.is_none()) - index(seen.purged);
            let fit = [
                ("running", 1),
                ("current_term", seen.current_term),
                ("current_leader", seen.current_leader?),
                ("last_log_index", last),
                ("commit_index", last),
                // Each entry is counted once, even after restarts.
                ("entries_committed_total", last),
                ("last_applied", index(seen.last_applied)),
                ("snapshot_index", index(seen.snapshot)),
                ("purged_index", index(seen.purged)),
                ("log_entries", entries),
                ("cluster_size", seen.membership_config.membership().voter_ids().count() as u64),
            ];
            let is_so =
                |(name, wanted): (&str, u64)| of(&page, id, name, &[]) == Some(wanted as f64);
            let bytes = of(&page, id, "log_bytes", &[])?;
            let weighs = (bytes - entries as f64 * entry).abs() <= entry;
            (fit.into_iter().all(is_so) && weighs).then_some(())
        })
        .await;
}
