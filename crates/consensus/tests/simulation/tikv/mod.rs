//! A cluster of tikv's `raft` as a discrete-event simulation.

mod node;
mod record;
mod requests;
mod storage;
mod waiting;

use crate::cluster::{Cluster, Operation, Outcome};
use crate::environment::{Environment, Id, Load, SECOND, Setup, ms};
use crate::truth::{Check, Membership};
use node::{Input, Node};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode, SnapshotStatus, StateRole};
use requests::Envelope;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::Disk;
use tachometer::Registry;
use tachometer::facade::consensus::Requests;
use tachometer::facade::raft::{Probe, ProbedNode};
use tokio::sync::oneshot;

const TICK: Duration = ms(100);
const ELECTION_TICKS: u64 = 10;
/// How long a snapshot takes to reach a follower.
const SNAPSHOT_TRANSFER: Duration = ms(3_000);

/// Starts the only voter of another group, whose series differ only in their `instance` label. It
/// serves for as long as it ticks.
pub fn start_sole_voter(registry: &Registry) -> (Probe, ProbedNode<MemStorage>) {
    let probe = Probe::register(&registry.scope([("instance", "other")]).unwrap()).unwrap();
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let storage = MemStorage::new_with_conf_state(([9], []));
    let mut node = probe.follow(RawNode::new(&Config::new(9), storage, &logger).unwrap());
    node.campaign().unwrap();
    let ready = node.ready();
    node.store().wl().append(ready.entries()).unwrap();
    let _ = node.advance_append(ready);
    node.advance_apply();
    node.tick();
    (probe, node)
}

impl Setup {
    /// Whether the application says that its loop ticks, and when its group is idle.
    fn declares_ticks(&self) -> bool {
        self.seed % 2 == 1
    }

    fn probe(&self, registry: &Registry) -> Probe {
        let probe = Probe::register(registry).unwrap();
        let probe = crate::served::sampled::timing(probe, Probe::sampled_timing);
        if self.declares_ticks() { probe.always_ticks() } else { probe }
    }
}

pub struct Nodes {
    setup: Setup,
    registry: Registry,
    environment: Environment,
    nodes: BTreeMap<Id, Node>,
    /// The messages in transit, by time of arrival and order of sending.
    network: BTreeMap<(Duration, u64), Envelope>,
    /// The number of messages sent so far, which orders the messages that arrive at the same time.
    sent: u64,
    /// The last arrival time for each sender and receiver. A later message never arrives earlier,
    /// unless it overtakes a snapshot.
    last_arrivals: BTreeMap<(Id, Id), Duration>,
    /// Whether ticks are suspended.
    is_idle: bool,
}

impl Nodes {
    /// Adds a stopped node, and registers its metrics.
    fn add(&mut self, id: Id, disk: Disk) {
        let probe = self.setup.probe(&self.registry.scope([("replica", id.to_string())]).unwrap());
        self.nodes.insert(id, Node::new(id, self.setup, probe, disk));
    }

    fn enqueue(&mut self, id: Id, input: Input) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.truth.writes.is_wanted |= matches!(input, Input::Write);
            node.inbox.push_back(input);
        }
    }

    /// Handles everything that happens before `end`, and advances the clock to `end`.
    fn run_until(&mut self, end: Duration) {
        for round in 0.. {
            let now = self.environment.now();
            while let Some(entry) = self.network.first_entry().filter(|entry| entry.key().0 <= now)
            {
                let message = entry.remove();
                self.deliver(message);
            }
            let mut outbox = Vec::new();
            for node in self.nodes.values_mut() {
                // Ticks and changes of the faults come only between calls.
                if round == 0 || node.next_work(&self.environment).is_some_and(|due| due <= now) {
                    node.work(&mut self.environment, &mut outbox);
                }
            }
            for message in outbox {
                self.send(message);
            }
            // Jump to the next event: a node's work, a message's arrival, or `end`.
            let work = self.nodes.values().filter_map(|node| node.next_work(&self.environment));
            let next_arrival = self.network.keys().next().map(|key| key.0);
            let next = work.chain(next_arrival).fold(end, Duration::min);
            self.environment.clock.advance(next.saturating_sub(now));
            if next == end {
                return;
            }
        }
    }

    /// Schedules the arrival of a message, unless it is lost. Only the loss of a snapshot is
    /// reported to the sender.
    fn send(&mut self, envelope: Envelope) {
        let message = &envelope.message;
        let (from, to, now) = (message.from, message.to, self.environment.now());
        let is_snapshot = message.get_msg_type() == MessageType::MsgSnapshot;
        let arrival = match self.environment.transit(from, to) {
            None if is_snapshot => {
                return self.report_snapshot(&envelope, SnapshotStatus::Failure);
            }
            None => return,
            Some(_) if is_snapshot => now + SNAPSHOT_TRANSFER,
            Some(delay) => {
                let last = self.last_arrivals.entry((from, to)).or_default();
                *last = (now + delay).max(*last);
                *last
            }
        };
        self.sent += 1;
        self.network.insert((arrival, self.sent), envelope);
    }

    /// Puts a message in its receiver's inbox, or tells the sender that the receiver is down.
    fn deliver(&mut self, envelope: Envelope) {
        let message = &envelope.message;
        let (from, to) = (message.from, message.to);
        let is_up = self.nodes.get(&to).is_some_and(|node| node.raw().is_some());
        if message.get_msg_type() == MessageType::MsgSnapshot {
            let status = if is_up { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
            self.report_snapshot(&envelope, status);
        }
        if is_up {
            return self.enqueue(to, Input::Message(Box::new(envelope)));
        }
        self.environment.disturb();
        self.enqueue(from, Input::Unreachable(to));
    }

    fn report_snapshot(
        &mut self,
        Envelope { message, request }: &Envelope,
        status: SnapshotStatus,
    ) {
        self.enqueue(
            message.from,
            Input::SnapshotSent(message.to, status, request.unwrap().sent_at),
        );
    }

    fn enqueue_at_leader(&mut self, input: Input) {
        if let Some((leader, ..)) = self.leader() {
            self.enqueue(leader, input);
        }
    }
}

impl Cluster for Nodes {
    fn new(setup: Setup, registry: &Registry, environment: Environment) -> Nodes {
        let mut cluster = Nodes {
            setup,
            registry: registry.clone(),
            environment,
            nodes: BTreeMap::new(),
            network: BTreeMap::new(),
            sent: 0,
            last_arrivals: BTreeMap::new(),
            is_idle: false,
        };
        for id in 1..=setup.voters {
            cluster.add(id, Disk::founding(ConfState::from((1..=setup.voters, []))));
            cluster.start(id);
        }
        cluster
    }

    fn environment<T>(&mut self, change: impl FnOnce(&mut Environment) -> T) -> T {
        change(&mut self.environment)
    }

    /// The second ends with a tick, because the adapter updates most gauges on ticks. The nodes
    /// handle that tick's `Ready` only in the next second, so the gauges are current when checked.
    fn run_second(&mut self) {
        let start = self.environment.now();
        for number in 1..=SECOND.div_duration_f64(TICK).round() as u32 {
            // The offset of this tick into the second. The clients' requests before it run first.
            let tick = TICK * number;
            for time in
                Load::TIMES.into_iter().filter(|time| (tick - TICK..tick).contains(&ms(*time)))
            {
                self.run_until(start + ms(time));
                let (writes, reads) = self.environment.load.at(time);
                for _ in 0..writes {
                    self.enqueue_at_leader(Input::Write);
                }
                for _ in 0..reads {
                    self.enqueue_at_leader(Input::Read);
                }
            }
            self.step_to(start + tick);
        }
    }

    fn step_to(&mut self, end: Duration) {
        self.run_until(end);
        if !self.is_idle && end.as_nanos().is_multiple_of(TICK.as_nanos()) {
            for node in self.nodes.values_mut() {
                node.tick(&mut self.environment);
            }
        }
    }

    fn submit(&mut self, id: Id, operation: Operation) -> Outcome {
        let (sender, outcome) = oneshot::channel();
        self.enqueue(id, Input::Awaited(operation, sender));
        outcome
    }

    fn requests(&self, id: Id) -> Requests {
        self.nodes[&id].probe.requests()
    }

    fn leader_known_to(&self, id: Id) -> Option<Id> {
        Some(self.nodes[&id].raw()?.raft.leader_id).filter(|leader| *leader != 0)
    }

    fn check(&mut self, check: &mut Check<'_>) {
        if let Some(node) = self.nodes.get_mut(&check.id) {
            node.check(&self.environment, check);
        }
    }

    fn leader(&self) -> Option<(Id, u64, Membership)> {
        let running = self.nodes.values().filter_map(|node| Some(&node.raw()?.raft));
        let leader =
            running.filter(|raft| raft.state == StateRole::Leader).max_by_key(|raft| raft.term)?;
        Some((leader.id, leader.term, record::members_of(leader)))
    }

    fn start(&mut self, id: Id) {
        if !self.nodes.contains_key(&id) {
            self.add(id, Disk::default());
        }
        let node = self.nodes.get_mut(&id).unwrap();
        if let Some(registry) = self.environment.new_processes.remove(&id) {
            node.probe = self.setup.probe(&registry);
        }
        node.start(&mut self.environment);
    }

    fn stop(&mut self, id: Id) {
        self.nodes.get_mut(&id).unwrap().stop(&mut self.environment);
    }

    fn retire(&mut self, id: Id) {
        self.environment.disturb();
        self.nodes.remove(&id).unwrap().probe.unregister();
    }

    fn propose_membership(&mut self, target_members: &Membership) {
        let Some((leader, _, members)) = self.leader() else { return };
        let mut change = ConfChangeV2::default();
        let added = target_members.keys().filter(|id| !members.contains_key(id));
        for id in members.keys().chain(added).filter(|id| members.get(id) != target_members.get(id))
        {
            let mut single = ConfChangeSingle { node_id: *id, ..ConfChangeSingle::default() };
            single.set_change_type(match target_members.get(id) {
                Some(true) => ConfChangeType::AddNode,
                Some(false) => ConfChangeType::AddLearnerNode,
                None => ConfChangeType::RemoveNode,
            });
            change.mut_changes().push(single);
        }
        self.enqueue(leader, Input::Reconfigure(change));
    }

    fn transfer_leadership(&mut self, to: Id) {
        self.enqueue_at_leader(Input::Transfer(to));
    }

    fn request_snapshot(&mut self, id: Id) {
        self.enqueue(id, Input::RequestSnapshot);
    }

    fn set_idle(&mut self, is_idle: bool) {
        self.is_idle = is_idle;
        if is_idle && self.setup.declares_ticks() {
            self.nodes.values_mut().for_each(Node::declare_idle);
        }
    }
}
