//! The indexes and the counts of a node keep their order in a snapshot, whatever the node does meanwhile.

use crate::ready_loop::writer;
use raft::RawNode;
use raft::storage::MemStorage;
use std::sync::mpsc::{TryRecvError, channel};
use std::sync::{Arc, Mutex};
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Node, Probe, Role, Writes};
use tachometer::{Registry, Snapshot};
use test_support::manual_engine;

/// Series without their prefix, each with any labels after a space. None may exceed the next.
pub type Chain<'a> = &'a [&'a str];

pub const OF_ANY_NODE: &[Chain] = &[
    &["last_applied", "commit_index", "last_log_index"],
    &[
        "write_duration_seconds",
        "proposals_total result=ok",
        "entries_committed_total",
        "commit_index",
    ],
    &["commit_latency_seconds", "entries_committed_total"],
    &["last_quorum_acked_index", "last_log_index"],
];

const OF_A_LEADER: &[Chain] = &[
    &[
        "write_duration_seconds",
        "last_applied",
        "commit_index",
        "follower_matched_index",
        "last_log_index",
    ],
    &["apply_duration_seconds", "last_applied", "last_quorum_acked_index"],
    &["log_append_duration_seconds", "log_entries", "last_log_index"],
    &[
        "rpc_duration_seconds rpc=append_entries",
        "rpc_requests_total rpc=append_entries result=ok",
        "append_entries_sent_total",
    ],
];

/// Returns the values of the series of `replica`. That of a histogram is its count.
fn values(snapshot: &Snapshot, replica: &str, chain: Chain) -> Vec<u64> {
    Vec::from_iter(chain.iter().map(|series| {
        let mut words = series.split(' ');
        let name = &format!("raft_{}", words.next().unwrap());
        let labels = words.map(|label| label.split_once('=').unwrap());
        let labels = &Vec::from_iter(labels.chain([("replica", replica)]))[..];
        match name.rsplit('_').next() {
            Some("total") => snapshot.counter_with(name, labels).unwrap(),
            Some("seconds") => snapshot.histogram_with(name, labels).unwrap().count(),
            _ => snapshot.gauge_with(name, labels).unwrap() as u64,
        }
    }))
}

/// Checks a sole voter of the version of openraft whose `Probe` and `Types` are in scope.
macro_rules! assert_openraft_in_order {
    (|$probe:ident| $start:expr) => {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let registry = tachometer::Registry::new();
        let scope = registry.scope([("replica", "1")]).unwrap();
        let $probe = Probe::<Types>::register(&scope, 1).unwrap();
        let raft = runtime.block_on(async {
            let raft = $start;
            raft.initialize(std::collections::BTreeMap::from([(1, ())])).await.unwrap();
            raft.wait(None).applied_index_at_least(Some(1), "the election").await.unwrap();
            raft
        });
        let write = || _ = runtime.block_on(raft.client_write(1)).unwrap();
        crate::orders::assert_in_order(&registry, &["1"], crate::orders::OF_ANY_NODE, write);
    };
}
pub(crate) use assert_openraft_in_order;

/// Checks snapshots while another thread keeps calling `write`, until 100 of them have had new commits.
pub fn assert_in_order(
    registry: &Registry,
    replicas: &[&str],
    chains: &[Chain],
    mut write: impl FnMut() + Send,
) {
    let engine = manual_engine(registry);
    std::thread::scope(|scope| {
        let (_running, stop) = channel::<()>();
        let writer = scope.spawn(move || {
            while stop.try_recv() == Err(TryRecvError::Empty) {
                write();
            }
        });
        let (mut advances, mut last) = (0, 0);
        while advances < 100 && !writer.is_finished() {
            let snapshot = engine.refresh();
            let commits = values(&snapshot, "1", &["entries_committed_total"])[0];
            assert!(commits >= last, "a counter fell");
            advances += u32::from(commits > std::mem::replace(&mut last, commits));
            for replica in replicas.iter().filter(|_| snapshot.is_complete()) {
                for chain in chains {
                    let values = values(&snapshot, replica, chain);
                    assert!(values.is_sorted(), "node {replica} has {values:?} for {chain:?}");
                }
            }
        }
    });
}

struct Leader {
    node: Node,
    writes: Writes,
    index: u64,
}

impl Leader {
    fn start(registry: &Registry) -> Leader {
        let probe = Probe::register(&registry.scope([("replica", "1")]).unwrap()).unwrap();
        let mut node = probe.start(1);
        node.set_members(&[&[1, 2]], &[]);
        node.set_role(1, Role::Leader);
        node.committed(0);
        Leader { node, writes: probe.writes(), index: 0 }
    }

    fn write(&mut self) {
        self.index += 1;
        let (node, index, write) = (&mut self.node, self.index, self.writes.start());
        node.append_began(index..index + 1, 1);
        node.append_ended();
        let request = node.sent(2, Rpc::AppendEntries, 1);
        node.accepted(2, Some(request), index);
        node.committed(index);
        node.apply_began(index..index + 1);
        node.apply_ended(index);
        write.succeeded(index);
    }
}

#[test]
fn beside_a_busy_loop() {
    let registry = Registry::new();
    let mut leader = Leader::start(&registry);
    assert_in_order(&registry, &["1"], &[OF_ANY_NODE, OF_A_LEADER].concat(), || leader.write());
}

#[test]
fn beside_a_busy_raft_cluster() {
    let registry = Registry::new();
    let write = writer!(|node: RawNode<MemStorage>| {
        let scope = registry.scope([("replica", &*node.raft.id.to_string())]).unwrap();
        tachometer::facade::raft::Probe::register(&scope).unwrap().follow(node)
    });
    assert_in_order(&registry, &["1", "2", "3"], OF_ANY_NODE, write);
}

#[test]
fn a_write_between_the_collector_and_the_cut_is_in_all_series() {
    let registry = Registry::new();
    let (engine, leader) = (manual_engine(&registry), Mutex::new(Leader::start(&registry)));
    registry.before_snapshots(move || leader.lock().unwrap().write());
    let all = [OF_ANY_NODE, OF_A_LEADER].concat().concat();
    for writes in 1..=4 {
        assert_eq!(values(&engine.refresh(), "1", &all), vec![writes; all.len()], "{all:?}");
    }
}

#[test]
fn a_lag_that_no_cut_has_seen_does_not_return_in_later_snapshots() {
    let registry = Registry::new();
    let (engine, leader) =
        (manual_engine(&registry), Arc::new(Mutex::new(Leader::start(&registry))));
    let lag = |()| values(&engine.refresh(), "1", &["follower_lag_entries"])[0];
    leader.lock().unwrap().write();
    assert_eq!([(); 4].map(lag), [0; 4]);
    let shared = leader.clone();
    let append = registry.add_collector(move || shared.lock().unwrap().node.append_began(2..5, 1));
    assert_eq!(lag(()), 3);
    append.unregister();
    leader.lock().unwrap().node.matched(2, 4);
    assert_eq!([(); 4].map(lag), [0; 4]);
}

#[test]
fn a_raft_follower_has_the_entries_that_it_commits_before_its_next_ready() {
    use raft::eraftpb::{Entry, Message, MessageType};
    let (registry, logger) = (Registry::new(), slog::Logger::root(slog::Discard, slog::o!()));
    let storage = MemStorage::new_with_conf_state(([1, 2], []));
    let probe =
        tachometer::facade::raft::Probe::register(&registry.scope([("replica", "1")]).unwrap());
    let mut node =
        probe.unwrap().follow(RawNode::new(&raft::Config::new(1), storage, &logger).unwrap());
    for index in 0..2 {
        let entries = vec![Entry { index: index + 1, term: 1, ..Entry::default() }].into();
        let mut append = Message { from: 2, to: 1, term: 1, index, entries, ..Message::default() };
        append.set_msg_type(MessageType::MsgAppend);
        node.step(Message { log_term: index, commit: index + 1, ..append }).unwrap();
    }
    assert_eq!(values(&manual_engine(&registry).refresh(), "1", OF_ANY_NODE[0]), [0, 2, 2]);
}
