//! Nodes of tikv's `raft` with in-memory storage, connected by a queue.

use raft::eraftpb::{ConfChange, Entry, EntryType, Message, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode, SnapshotStatus, StateRole};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::error::Error;
use tachometer::Registry;
use tachometer::facade::raft::{Probe, ProbedNode};

pub type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// The shortest election timeout, in ticks.
pub const ELECTION_TICKS: usize = 10;

#[derive(Default)]
pub struct Cluster {
    /// The running nodes.
    pub nodes: BTreeMap<u64, ProbedNode<MemStorage>>,
    /// The nodes whose messages are lost, in both directions.
    pub isolated: BTreeSet<u64>,
    /// The probe (which records the metrics) and the storage of each node. Both survive a restart.
    pub persistent: BTreeMap<u64, (Probe, MemStorage)>,
}

impl Cluster {
    /// Starts the nodes 1, 2 and 3.
    pub fn of_three(registry: &Registry) -> Result<Cluster> {
        let mut cluster = Cluster::default();
        for id in 1..=3 {
            let scope = registry.scope([("replica", id.to_string())])?;
            let probe = Probe::register(&scope)?;
            cluster.persistent.insert(id, (probe, MemStorage::new_with_conf_state((1..=3, []))));
            cluster.start(id)?;
        }
        Ok(cluster)
    }

    /// Starts a node, or restarts it with its log.
    pub fn start(&mut self, id: u64) -> Result {
        let (probe, storage) = self.persistent[&id].clone();
        // Each node has its own timeout instead of a random one, so that every run is the same.
        let timeout = ELECTION_TICKS + 3 * (id as usize - 1);
        let config = Config {
            election_tick: ELECTION_TICKS,
            min_election_tick: timeout,
            max_election_tick: timeout + 1,
            heartbeat_tick: 1,
            ..Config::new(id)
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = probe.follow(RawNode::new(&config, storage, &logger)?);
        self.nodes.insert(id, node);
        Ok(())
    }

    /// The leader that is not isolated, if there is one.
    pub fn leader(&mut self) -> Option<&mut ProbedNode<MemStorage>> {
        let mut reachable =
            self.nodes.values_mut().filter(|node| !self.isolated.contains(&node.raft.id));
        reachable.find(|node| node.raft.state == StateRole::Leader)
    }

    /// Ticks every node `ticks` times, and delivers all messages after each tick.
    pub fn run(&mut self, ticks: usize) -> Result {
        for _ in 0..ticks {
            let mut queue = VecDeque::new();
            for node in self.nodes.values_mut() {
                node.tick();
                handle_ready(node, &mut queue)?;
            }
            while let Some(message) = queue.pop_front() {
                self.deliver(message, &mut queue)?;
            }
        }
        Ok(())
    }

    /// Passes `message` to its recipient, and adds the resulting messages to `queue`. If the
    /// message carries a snapshot, also reports to the sender whether the snapshot arrived.
    fn deliver(&mut self, message: Message, queue: &mut VecDeque<Message>) -> Result {
        let (from, to, kind) = (message.from, message.to, message.get_msg_type());
        let is_lost = self.isolated.contains(&from) || self.isolated.contains(&to);
        let mut status = SnapshotStatus::Failure;
        match self.nodes.get_mut(&to) {
            _ if is_lost => {}
            Some(node) => {
                // Errors are expected, so ignore them: a node rejects responses from a former
                // member, and rejects proposals while it has no leader.
                let _ = node.step(message);
                handle_ready(node, queue)?;
                status = SnapshotStatus::Finish;
            }
            None => {
                if let Some(sender) = self.nodes.get_mut(&from) {
                    sender.report_unreachable(to);
                }
            }
        }
        if let Some(sender) = self.nodes.get_mut(&from).filter(|_| kind == MessageType::MsgSnapshot)
        {
            sender.report_snapshot(to, status);
        }
        Ok(())
    }
}

/// The usual `Ready` loop. The only change for metrics is the type of `node`.
fn handle_ready(node: &mut ProbedNode<MemStorage>, queue: &mut VecDeque<Message>) -> Result {
    while node.has_ready() {
        let storage = node.store().clone();
        let mut ready = node.ready();
        queue.extend(ready.take_messages());
        if !ready.snapshot().is_empty() {
            storage.wl().apply_snapshot(ready.snapshot().clone())?;
        }
        storage.wl().append(ready.entries())?;
        if let Some(state) = ready.hs() {
            storage.wl().set_hardstate(state.clone());
        }
        queue.extend(ready.take_persisted_messages());
        let mut committed = ready.take_committed_entries();
        let mut light_ready = node.advance_append(ready);
        if let Some(commit) = light_ready.commit_index() {
            storage.wl().mut_hard_state().set_commit(commit);
        }
        queue.extend(light_ready.take_messages());
        committed.extend(light_ready.take_committed_entries());
        committed.iter().try_for_each(|entry| apply(node, entry))?;
        node.advance_apply();
    }
    Ok(())
}

/// Applies changes of the membership. An application would apply its own entries here.
fn apply(node: &mut ProbedNode<MemStorage>, entry: &Entry) -> Result {
    if entry.get_entry_type() == EntryType::EntryConfChange {
        let change: ConfChange = protobuf::Message::parse_from_bytes(&entry.data)?;
        let state = node.apply_conf_change(&change)?;
        node.store().wl().set_conf_state(state);
    }
    Ok(())
}
