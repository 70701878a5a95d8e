//! The openraft 0.9 adapter on three real nodes and a fourth that joins and leaves. The exported series must match the nodes'
//! own metrics.

mod failure;
mod follow;
#[path = "../../../../../examples/openraft/network.rs"]
mod network;
mod start;
mod storage;
#[path = "../../../../../examples/openraft/store.rs"]
mod store;
mod writes;

use network::{Node, Switchboard};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::storage::RaftLogStorage as _;
use openraft::{Config, Raft, RaftMetrics as Seen, SnapshotPolicy, Vote};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use store::{Log, Machine, Types};
use tachometer::catalogue::raft::{NodeState, RaftMetrics, SnapshotTrigger};
use tachometer::facade::openraft::Probe;
use tachometer::{Engine, Registry};
use test_support::page::{Samples, parse, value};
use test_support::{by_hand, page_of};

/// A timeout that is long enough for a loaded machine.
const LIMIT: Duration = Duration::from_secs(60);

/// The state of a node that outlives a restart.
struct Place {
    probe: Probe<Types>,
    log: Log,
    machine: Machine,
}

struct Cluster {
    engine: Engine,
    registry: Registry,
    switchboard: Switchboard,
    places: BTreeMap<u64, Place>,
    nodes: BTreeMap<u64, Node>,
}

impl Cluster {
    async fn of_three() -> Cluster {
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

    async fn start(&mut self, id: u64) {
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

    async fn stop(&mut self, id: u64) {
        self.switchboard.ports().nodes.remove(&id);
        let node = self.nodes.remove(&id).expect("it runs");
        node.shutdown().await.expect("it stops");
    }

    fn isolate(&self, id: u64, is_isolated: bool) {
        let mut ports = self.switchboard.ports();
        if is_isolated {
            ports.isolated.insert(id)
        } else {
            ports.isolated.remove(&id)
        };
    }

    fn seen(&self, id: u64) -> Seen<u64, ()> {
        self.nodes[&id].metrics().borrow().clone()
    }

    /// Returns the node that considers itself the leader and is not isolated.
    async fn leader(&self) -> u64 {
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

    async fn until<T>(&self, what: &str, mut look: impl FnMut() -> Option<T>) -> T {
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
    async fn has_done(&self, what: &str, act: impl AsyncFn(&Node) -> bool) {
        let began = Instant::now();
        while !act(&self.nodes[&self.leader().await]).await {
            assert!(began.elapsed() < LIMIT, "tried in vain: {what}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Writes each of `numbers` through the current leader, and retries until it succeeds.
    async fn write(&self, numbers: std::ops::Range<u64>) {
        for number in numbers {
            self.has_done("a write", async |node| node.client_write(number).await.is_ok()).await;
        }
    }

    fn page(&self) -> Samples {
        self.engine.refresh();
        parse(&page_of(&self.engine))
    }

    /// Waits until a sample of node `id` has the expected value.
    async fn shows(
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
fn of(page: &Samples, id: u64, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
    let replica = id.to_string();
    let labels = [&[("group", "sums/0"), ("replica", replica.as_str())], labels].concat();
    value(page, &format!("raft_{name}"), &labels)?.parse().ok()
}

fn is(wanted: u64) -> impl Fn(f64) -> bool {
    move |value| value == wanted as f64
}

fn at_least(wanted: u64) -> impl Fn(f64) -> bool {
    move |value| value >= wanted as f64
}

fn state(state: NodeState) -> impl Fn(f64) -> bool {
    move |value| value == state.value()
}

/// Waits until the gauges of `id` match the node's own metrics.
async fn fits(cluster: &Cluster, id: u64) {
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_follow_three_nodes_through_failures() {
    let mut cluster = Cluster::of_three().await;
    let mut missing: BTreeSet<&str> = RaftMetrics::NAMES.iter().copied().collect();

    // A leader, and writes.
    let leader = cluster.leader().await;
    cluster.write(0..50).await;
    for id in 1..=3 {
        cluster.shows(id, "last_applied", &[], at_least(50)).await;
        fits(&cluster, id).await;
        cluster.shows(id, "config_changes_total", &[("change", "add_node")], is(3)).await;
    }
    let page = cluster.page();
    let sum = |name: &str, labels: &[(&str, &str)]| -> f64 {
        (1..=3).filter_map(|id| of(&page, id, name, labels)).sum()
    };
    let won = sum("elections_total", &[("result", "won")]);
    assert!(won >= 1.0);
    let stood = won + sum("elections_total", &[("result", "lost")]);
    assert_eq!(sum("election_duration_seconds_count", &[]), stood);
    assert!(of(&page, leader, "votes_received", &[]) >= Some(2.0));
    assert_eq!(sum("proposals_total", &[("result", "ok")]), 50.0);
    // Each write is counted once, on the node that proposed it. Timed entries represent the others.
    assert!(sum("commit_batch_entries_sum", &[]) >= 50.0);
    assert!(sum("commit_latency_seconds_count", &[]) >= 40.0);
    cluster.shows(leader, "isr_size", &[], is(3)).await;
    let mut calls = 0.0;
    for follower in (1..=3).filter(|id| *id != leader) {
        let (name, seen) = (follower.to_string(), cluster.seen(leader));
        let last = seen.last_log_index.expect("a log");
        cluster.shows(leader, "follower_matched_index", &[("follower", &name)], is(last)).await;
        cluster.shows(leader, "follower_lag_entries", &[("follower", &name)], is(0)).await;
        cluster.shows(leader, "node_state", &[("node", &name)], state(NodeState::Follower)).await;
        let requests = [("peer", name.as_str()), ("result", "ok"), ("rpc", "append_entries")];
        let answered = of(&cluster.page(), leader, "rpc_requests_total", &requests);
        let sent = of(&cluster.page(), leader, "append_entries_sent_total", &[("peer", &name)]);
        assert!(answered >= Some(1.0) && sent >= answered, "{answered:?} of {sent:?}");
        calls += answered.unwrap_or_default();
        let leader = leader.to_string();
        let from = [("peer", leader.as_str())];
        let received = of(&cluster.page(), follower, "append_entries_received_total", &from);
        assert!(received >= answered, "{received:?} of {answered:?}");
    }
    // Each proposal needed one of the two followers. The other may have received several at once.
    assert!(calls >= 50.0, "{calls}");
    fill(&mut missing, &cluster);

    // A follower is isolated until the log is purged, and catches up from a snapshot.
    let isolated = leader % 3 + 1;
    let name = isolated.to_string();
    cluster.isolate(isolated, true);
    cluster.write(0..1).await;
    let lacks_since = Instant::now();
    let leading = cluster.leader().await;
    let follower = [("follower", name.as_str())];
    cluster.shows(leading, "follower_lag_seconds", &follower, |lag| lag > 1.0).await;
    cluster.write(0..250).await;
    let leading = cluster.leader().await;
    cluster.shows(leading, "follower_lag_entries", &follower, at_least(250)).await;
    cluster.shows(leading, "max_follower_lag_entries", &[], at_least(250)).await;
    cluster.shows(leading, "purged_index", &[], at_least(100)).await;
    // Purging the entries that it is missing does not change their age.
    let is_whole = |lag| lag + 0.7 >= lacks_since.elapsed().as_secs_f64();
    cluster.shows(leading, "follower_lag_seconds", &follower, is_whole).await;
    cluster.shows(leading, "node_state", &[("node", &name)], state(NodeState::None)).await;
    let refused = [("error", "connection_refused"), ("peer", &name), ("rpc", "append_entries")];
    cluster.shows(leading, "rpc_errors_total", &refused, at_least(1)).await;
    fill(&mut missing, &cluster);
    cluster.isolate(isolated, false);
    let received = [("direction", "receive"), ("result", "ok")];
    cluster.shows(isolated, "snapshot_transfers_total", &received, at_least(1)).await;
    cluster.shows(isolated, "snapshot_apply_duration_seconds_count", &[], at_least(1)).await;
    let leading = cluster.leader().await;
    cluster.shows(leading, "follower_lag_entries", &follower, is(0)).await;
    fits(&cluster, isolated).await;

    // A snapshot on request.
    cluster.write(0..10).await;
    let leading = cluster.leader().await;
    let manual = SnapshotTrigger::Manual;
    cluster.nodes[&leading].take_snapshot(manual).await.expect("the node runs");
    let asked = [("trigger", "manual")];
    cluster.shows(leading, "snapshots_created_total", &asked, is(1)).await;
    cluster.shows(leading, "snapshots_created_total", &[("trigger", "size")], at_least(1)).await;
    let page = cluster.page();
    let count = of(&page, leading, "snapshot_size_bytes_count", &[]);
    assert_eq!(of(&page, leading, "snapshot_size_bytes_sum", &[]), count.map(|count| 8.0 * count));
    fits(&cluster, leading).await;

    // A request from a deposed leader.
    send_stale_entries(&cluster, leading, isolated).await;
    let stale = [("reason", "stale_term")];
    cluster.shows(isolated, "append_entries_rejected_total", &stale, at_least(1)).await;

    // The leader crashes and restarts.
    let changes = |page: &Samples, id| of(page, id, "leader_changes_total", &[]).expect("it runs");
    let others: Vec<u64> = (1..=3).filter(|id| *id != leading).collect();
    let before: Vec<f64> = others.iter().map(|id| changes(&cluster.page(), *id)).collect();
    cluster.stop(leading).await;
    let page = cluster.page();
    assert_eq!(of(&page, leading, "running", &[]), Some(0.0));
    assert_eq!(of(&page, leading, "current_leader", &[]), Some(-1.0));
    let next = cluster.leader().await;
    cluster
        .shows(next, "node_state", &[("node", &next.to_string())], state(NodeState::Leader))
        .await;
    cluster
        .shows(next, "node_state", &[("node", &leading.to_string())], state(NodeState::None))
        .await;
    for (id, before) in others.iter().zip(before) {
        cluster.shows(*id, "leader_changes_total", &[], |now| now > before).await;
    }
    cluster.start(leading).await;
    cluster.write(0..10).await;
    cluster.shows(leading, "running", &[], is(1)).await;
    let (name, next) = (leading.to_string(), cluster.leader().await);
    if leading != next {
        cluster.shows(next, "follower_lag_entries", &[("follower", &name)], is(0)).await;
    }
    fits(&cluster, next).await;
    fits(&cluster, leading).await;

    fill(&mut missing, &cluster);
    assert!(missing.is_empty(), "never filled: {missing:?}");
    knows_who_answered(&cluster).await;
    counts_what_is_new(&mut cluster, leading).await;
}

/// A process that starts with a log shows its index at once, and only counts later commits.
async fn counts_what_is_new(cluster: &mut Cluster, id: u64) {
    cluster.stop(id).await;
    cluster.write(0..10).await;
    let labels = [("group", "sums/0"), ("replica", "9")];
    let registry = cluster.registry.scope(labels).expect("labels");
    let held = cluster.places[&id].log.clone().get_log_state().await.expect("a log").last_log_id;
    let held = held.expect("entries").index;
    let place = cluster.places.get_mut(&id).expect("its place");
    place.probe = Probe::register(&registry, id).expect("a node that was not there");
    cluster.start(id).await;
    cluster.write(0..10).await;
    let last = cluster.seen(cluster.leader().await).last_log_index.expect("a log");
    cluster.shows(9, "commit_index", &[], at_least(last)).await;
    cluster.shows(9, "entries_committed_total", &[], |count| count >= (last - held) as f64).await;
    let page = cluster.page();
    let [index, count] = ["commit_index", "entries_committed_total"]
        .map(|name| of(&page, 9, name, &[]).expect("it runs"));
    assert_eq!(count, index - held as f64, "of {index}, {held} were there");
}

/// Only the leader has the time of each follower's last response.
async fn knows_who_answered(cluster: &Cluster) {
    let answered = "follower_last_heartbeat_timestamp_seconds";
    cluster
        .until("who leads, and nobody else, knows who answered", || {
            let leader = (1..=3).find(|id| cluster.seen(*id).state.is_leader())?;
            let page = cluster.page();
            let at = |id: u64, follower: u64| {
                of(&page, id, answered, &[("follower", &follower.to_string())])
            };
            let mut others = (1..=3).filter(|id| *id != leader);
            others.all(|id| at(leader, id) > Some(1.0) && at(id, leader) == Some(0.0)).then_some(())
        })
        .await;
}

/// Removes the series that have a meaningful value from the missing ones.
fn fill(missing: &mut BTreeSet<&str>, cluster: &Cluster) {
    let page = cluster.page();
    let tells = |name: &str| {
        let is = |sample: &str| sample == name || sample == format!("{name}_count");
        let mut of =
            page.iter().filter(|((sample, _), _)| sample.strip_prefix("raft_").is_some_and(is));
        of.any(|(_, value)| value.parse() != Ok(0.0))
    };
    missing.retain(|name| !tells(name));
}

async fn send_stale_entries(cluster: &Cluster, from: u64, to: u64) {
    let mut link = cluster.switchboard.of(from).new_client(to, &()).await;
    let vote = Vote::new_committed(0, from);
    let (prev_log_id, leader_commit) = (None, None);
    let request = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit };
    let answer = link.append_entries(request, RPCOption::new(LIMIT)).await;
    assert!(matches!(answer, Ok(AppendEntriesResponse::HigherVote(_))), "{answer:?}");
}

/// A fourth node joins as a learner, becomes a voter, and leaves again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_joins_and_leaves() {
    let mut cluster = Cluster::of_three().await;
    cluster.write(0..10).await;
    cluster.start(4).await;
    cluster.has_done("a learner", async |node| node.add_learner(4, (), true).await.is_ok()).await;
    let leader = cluster.leader().await;
    cluster.shows(leader, "node_state", &[("node", "4")], state(NodeState::Learner)).await;
    cluster.shows(leader, "cluster_size", &[], is(3)).await;
    // A late member learns of all four.
    cluster.shows(4, "config_changes_total", &[("change", "add_node")], is(4)).await;

    let members = |of: &[u64]| -> BTreeSet<u64> { of.iter().copied().collect() };
    let to = |of: &'static [u64]| {
        async move |node: &Node| node.change_membership(members(of), false).await.is_ok()
    };
    cluster.has_done("a voter", to(&[1, 2, 3, 4])).await;
    cluster.write(0..10).await;
    let leader = cluster.leader().await;
    cluster.shows(leader, "cluster_size", &[], is(4)).await;
    cluster.shows(leader, "isr_size", &[], is(4)).await;
    let last = cluster.seen(leader).last_log_index.expect("a log");
    if leader != 4 {
        cluster.shows(leader, "node_state", &[("node", "4")], state(NodeState::Follower)).await;
        cluster.shows(leader, "follower_matched_index", &[("follower", "4")], is(last)).await;
    }
    cluster.shows(leader, "last_quorum_acked_index", &[], is(last)).await;

    cluster.has_done("it leaves", to(&[1, 2, 3])).await;
    cluster.write(0..10).await;
    let leader = cluster.leader().await;
    cluster.shows(leader, "cluster_size", &[], is(3)).await;
    cluster.shows(leader, "config_changes_total", &[("change", "remove_node")], at_least(1)).await;
    for id in 1..=3 {
        fits(&cluster, id).await;
        // Its series are removed on every node.
        cluster
            .until("what belongs to node 4 is gone", || {
                tells_of(&cluster.page(), id, "4").is_empty().then_some(())
            })
            .await;
        let other = if id == 1 { "2" } else { "1" };
        assert!(!tells_of(&cluster.page(), id, other).is_empty(), "the others stay");
    }

    // They return when it rejoins.
    cluster.has_done("a learner", async |node| node.add_learner(4, (), true).await.is_ok()).await;
    let leader = cluster.leader().await;
    cluster.shows(leader, "node_state", &[("node", "4")], state(NodeState::Learner)).await;
    let sent = [("peer", "4")];
    cluster.shows(leader, "append_entries_sent_total", &sent, at_least(1)).await;
}

/// The series of `id` that belong to the member `other`.
fn tells_of(page: &Samples, id: u64, other: &str) -> Vec<String> {
    let (replica, mine) =
        (id.to_string(), |labels: &[(String, String)], key: &str, value: &str| {
            labels.iter().any(|(k, v)| k == key && v == value)
        });
    let keys = ["node", "peer", "follower"];
    let of = page.keys().filter(|(_, labels)| {
        mine(labels, "replica", &replica) && keys.iter().any(|key| mine(labels, key, other))
    });
    of.map(|(name, _)| name.clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_records_nothing_and_leaves_no_trace() {
    let cluster = Cluster::of_three().await;
    let pause = |is_paused| cluster.places.values().for_each(|at| at.probe.pause(is_paused));
    let sum = |page: &Samples, name: &str, labels: &[(&str, &str)]| -> f64 {
        (1..=3).filter_map(|id| of(page, id, name, labels)).sum()
    };
    let proposals = |page: &Samples| sum(page, "proposals_total", &[("result", "ok")]);
    let commits = |page: &Samples| sum(page, "commit_latency_seconds_count", &[]);
    cluster.write(0..5).await;
    pause(true);
    assert!(cluster.places.values().all(|at| !at.probe.is_on()));
    let before = cluster.page();
    cluster.write(5..15).await;
    // Longer than a peer may be silent.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let after = cluster.page();
    assert_eq!((proposals(&before), proposals(&after)), (5.0, 5.0));
    assert_eq!(commits(&after), commits(&before));

    pause(false);
    cluster.write(15..20).await;
    assert_eq!(proposals(&cluster.page()), 10.0);
    // Commits during the pause are not recorded afterwards, and no peer counts as down.
    assert!(commits(&cluster.page()) <= commits(&before) + 6.0);
    let leader = cluster.leader().await;
    for _ in 0..20 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        for follower in (1..=3).filter(|id| *id != leader) {
            let name = follower.to_string();
            let seen = of(&cluster.page(), leader, "node_state", &[("node", &name)]);
            assert!(seen.is_some_and(state(NodeState::Follower)), "{follower}: {seen:?}");
        }
    }
}

/// A probe that is off changes nothing and registers nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_probe_that_is_off_records_nothing() {
    let registry = Registry::new();
    let (engine, probe) = (by_hand(&registry), Probe::<Types>::off());
    let network = probe.network(Switchboard::default().of(1));
    let (log, machine) = (probe.log(Log::default()), probe.state_machine(Machine::default()));
    let config = Arc::new(Config::default());
    let raft = Raft::new(1, config, network, log, machine).await.expect("a node");
    let node = probe.follow(raft);
    node.initialize(BTreeMap::from([(1, ())])).await.expect("a new cluster");
    let limit = Some(LIMIT);
    node.wait(limit)
        .metrics(|seen| seen.current_leader == Some(1), "it leads")
        .await
        .expect("alone");
    assert_eq!(node.client_write(7).await.expect("it leads").data, 7);
    node.shutdown().await.expect("it stops");
    assert!(!probe.is_on() && probe.metrics().is_none());
    assert!(!page_of(&engine).contains("raft_"));
}
