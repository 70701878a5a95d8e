//! A cluster of openraft nodes on the simulated runtime. This code is generic over the openraft
//! [`Version`]. Only the modules `v0_9`, `v0_10` and `runtime` use openraft's own types.

#![allow(clippy::result_large_err, reason = "the errors are openraft's own")]

mod network;
mod node_truth;
mod runtime;
mod storage;
mod v0_10;
mod v0_9;

pub use v0_9::V0_9;
pub use v0_10::V0_10;

use crate::cluster::{Cluster, Operation, Outcome};
use crate::environment::{Environment, Id, Load, NodeFault, SECOND, Setup, ms};
use crate::truth::{Check, Membership};
use node_truth::{NodeTruth, Status};
use runtime::{sleep, spawn_on, timeout};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use storage::Disk;
use tachometer::Registry;
use tachometer::facade::consensus::Requests;

const HEARTBEAT_MS: u64 = 400;
const ELECTION_TIMEOUT_MS: Range<u64> = 800..1_200;
const SNAPSHOT_TIMEOUT_MS: u64 = 5_000;
/// The number of entries after which a node takes a snapshot.
const SNAPSHOT_EVERY: u64 = 300;
/// How many of a snapshot's entries remain in the log after a purge.
const RETAINED_ENTRIES: u64 = 100;

/// A version of openraft with its adapter.
pub trait Version: Copy + Send + Sync + 'static {
    const CAN_TRANSFER_LEADERSHIP: bool;
    /// Whether a node carries on while its log makes entries durable in the background.
    const WORKS_DURING_FLUSH: bool;
    /// The adapter's object that records one node's metrics. It survives restarts of the node.
    type Probe: Clone + Send;
    /// A running Raft node, wrapped by the adapter.
    type RaftNode: Clone + Send + Sync;
    type Entry: Clone + Send;
    type LogId: Copy + Send;
    type Vote: Copy + Send;
    type Membership: Clone + Default + Send;

    /// Registers the metrics of node `id` in `scope`.
    fn register(scope: &Registry, id: Id) -> Self::Probe;
    fn unregister(probe: &Self::Probe);
    fn requests(probe: &Self::Probe) -> Requests;
    fn start(handle: Handle<Self>, setup: Setup) -> impl Future<Output = Self::RaftNode> + Send;
    /// Returns `true` if the command succeeds.
    fn execute(node: Self::RaftNode, command: Command) -> impl Future<Output = bool> + Send;
    /// Returns the index of the written entry, or `None` if the write fails.
    fn write(node: Self::RaftNode) -> impl Future<Output = Option<u64>> + Send;
    /// Returns the term of the node if it is the leader.
    fn leading_term(node: &Self::RaftNode) -> Option<u64>;
    fn known_leader(node: &Self::RaftNode) -> Option<Id>;
    fn status(node: &Self::RaftNode) -> Status;
    fn index(id: Self::LogId) -> u64;
    fn log_id(entry: &Self::Entry) -> Self::LogId;
    /// Converts openraft's membership to the simulation's.
    fn members(membership: &Self::Membership) -> Membership;
}

/// A request of a client or an operator to a node.
pub enum Command {
    Initialize(BTreeSet<Id>),
    Read,
    AddLearners(BTreeMap<Id, ()>),
    RemoveLearners(BTreeSet<Id>),
    /// Replaces the voters. If the flag is `true`, the former voters remain as learners.
    ReplaceVoters(BTreeSet<Id>, bool),
    /// Tries to make the given node the leader. In openraft 0.10, the current leader executes this
    /// as a transfer. In 0.9, the given node executes it by starting an election.
    Lead(Id),
    TakeSnapshot,
    EnableHeartbeats(bool),
    EnableElections(bool),
}

struct Node<V: Version> {
    probe: V::Probe,
    /// `None` while the node is stopped.
    running: Option<V::RaftNode>,
    disk: Disk<V>,
    /// What really happened to the node, for comparison with its metrics.
    truth: NodeTruth,
}

/// The state of the whole simulation.
struct World<V: Version> {
    environment: Environment,
    nodes: BTreeMap<Id, Node<V>>,
}

/// One node's access to the shared [`World`].
#[derive(Clone)]
pub struct Handle<V: Version> {
    id: Id,
    world: Arc<Mutex<World<V>>>,
}

impl<V: Version> Handle<V> {
    fn world(&self) -> MutexGuard<'_, World<V>> {
        self.world.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Locks the world, and calls `action` with this handle's node.
    fn with<T>(&self, action: impl FnOnce(&mut Node<V>) -> T) -> T {
        action(self.world().nodes.get_mut(&self.id).unwrap())
    }

    fn for_node(&self, id: Id) -> Self {
        Handle { id, ..self.clone() }
    }

    fn running(&self) -> Option<V::RaftNode> {
        self.world().nodes.get(&self.id)?.running.clone()
    }

    /// Runs `action` as a task of the node, if the node is running.
    fn spawn<F: Future<Output: Send> + Send + 'static>(
        &self,
        action: impl FnOnce(V::RaftNode) -> F,
    ) {
        if let Some(running) = self.running() {
            drop(spawn_on(self.id, action(running)));
        }
    }

    fn execute(&self, command: Command) {
        self.spawn(|node| V::execute(node, command));
    }

    fn read(&self) {
        let handle = self.clone();
        self.spawn(|node| async move {
            let started_at = runtime::now();
            handle.with(|node| node.truth.open_reads.push_back(started_at));
            let is_ok = V::execute(node, Command::Read).await;
            handle.with(|node| node.truth.read_ended(started_at, is_ok));
        });
    }

    /// Starts a client's write, which is abandoned after five seconds.
    fn write(&self) {
        let handle = self.clone();
        self.spawn(|node| async move {
            let started_at = runtime::now();
            handle.with(|node| {
                node.truth.open_writes.push_back(started_at);
                node.truth.writes.is_wanted = true;
            });
            let index = timeout(5 * SECOND, V::write(node)).await.ok().flatten();
            handle.with(|node| node.truth.write_ended(started_at, index));
        });
    }
}

pub struct Nodes<V: Version> {
    setup: Setup,
    registry: Registry,
    /// A handle that belongs to no node (its ID is 0), for access to the world.
    world_handle: Handle<V>,
}

impl<V: Version> Nodes<V> {
    fn ids(&self) -> Vec<Id> {
        self.world_handle.world().nodes.keys().copied().collect()
    }
}

impl<V: Version> Drop for Nodes<V> {
    /// Stops the nodes, because their tasks and the world form a reference cycle.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            for id in self.ids() {
                self.stop(id);
            }
        }
    }
}

impl<V: Version> Cluster for Nodes<V> {
    fn new(setup: Setup, registry: &Registry, environment: Environment) -> Self {
        runtime::start(&environment.clock, setup.seed);
        let world = Arc::new(Mutex::new(World { environment, nodes: BTreeMap::new() }));
        let mut cluster =
            Nodes { setup, registry: registry.clone(), world_handle: Handle { id: 0, world } };
        for id in 1..=setup.voters {
            cluster.start(id);
        }
        let voters: BTreeSet<Id> = (1..=setup.voters).collect();
        cluster.world_handle.for_node(1).execute(Command::Initialize(voters));
        cluster
    }

    fn environment<T>(&mut self, change: impl FnOnce(&mut Environment) -> T) -> T {
        change(&mut self.world_handle.world().environment)
    }

    fn run_second(&mut self) {
        let start = runtime::now();
        for time in Load::TIMES {
            runtime::run_until(start + ms(time));
            let Some((leader, ..)) = self.leader() else { continue };
            let leader = self.world_handle.for_node(leader);
            let (writes, reads) = self.environment(|environment| environment.load.at(time));
            for _ in 0..writes {
                leader.write();
            }
            for _ in 0..reads {
                leader.read();
            }
        }
        runtime::run_until(start + SECOND);
    }

    fn step_to(&mut self, end: Duration) {
        for id in 1..=self.setup.voters {
            runtime::hold(id, self.environment(|it| it.has(id, NodeFault::StoppedLoop)));
        }
        runtime::run_until(end);
    }

    fn submit(&mut self, id: Id, operation: Operation) -> Outcome {
        let node = self.world_handle.for_node(id).running();
        spawn_on(id, async move {
            match (node, operation) {
                (Some(node), Operation::Write) => V::write(node).await.is_some(),
                (Some(node), Operation::Read) => V::execute(node, Command::Read).await,
                (None, _) => false,
            }
        })
    }

    fn requests(&self, id: Id) -> Requests {
        V::requests(&self.world_handle.world().nodes[&id].probe)
    }

    fn leader_known_to(&self, id: Id) -> Option<Id> {
        V::known_leader(self.world_handle.world().nodes[&id].running.as_ref()?)
    }

    fn check(&mut self, check: &mut Check<'_>) {
        if let Some(node) = self.world_handle.world().nodes.get_mut(&check.id) {
            node.truth.check(node.running.as_ref().map(V::status), &node.disk, self.setup, check);
        }
    }

    fn leader(&self) -> Option<(Id, u64, Membership)> {
        let world = self.world_handle.world();
        let leaders = world.nodes.iter().filter_map(|(id, node)| {
            Some((*id, V::leading_term(node.running.as_ref()?)?, node.disk.members.clone()))
        });
        leaders.max_by_key(|(_, term, _)| *term)
    }

    fn start(&mut self, id: Id) {
        self.world_handle.world().nodes.entry(id).or_insert_with(|| {
            let scope = self.registry.scope([("replica", id.to_string())]).unwrap();
            let probe = V::register(&scope, id);
            Node { probe, running: None, disk: Disk::new(), truth: NodeTruth::default() }
        });
        self.stop(id);
        let (handle, setup) = (self.world_handle.for_node(id), self.setup);
        if let Some(registry) = self.environment(|it| it.new_processes.remove(&id)) {
            handle.with(|node| node.probe = V::register(&registry, id));
        }
        drop(spawn_on(id, async move {
            let running = V::start(handle.clone(), setup).await;
            handle.with(|node| node.running = Some(running));
        }));
        // Run the startup task, without advancing the clock.
        runtime::run_until(runtime::now());
    }

    fn stop(&mut self, id: Id) {
        runtime::crash(id);
        let running = self.world_handle.for_node(id).with(|node| {
            node.truth.stopped();
            node.running.take()
        });
        // Drop the node here, after the world has been unlocked.
        drop(running);
    }

    fn retire(&mut self, id: Id) {
        self.stop(id);
        let node = self.world_handle.world().nodes.remove(&id).unwrap();
        V::unregister(&node.probe);
    }

    fn propose_membership(&mut self, target_members: &Membership) {
        let Some((leader, _, members)) = self.leader() else { return };
        let ids = |members: &Membership, select: &dyn Fn(&Id, bool) -> bool| -> BTreeSet<Id> {
            members
                .iter()
                .filter(|(id, is_voter)| select(id, **is_voter))
                .map(|(id, _)| *id)
                .collect()
        };
        let added = ids(target_members, &|id, _| !members.contains_key(id));
        let removed_learners =
            ids(&members, &|id, is_voter| !is_voter && !target_members.contains_key(id));
        // One command makes one kind of change. The caller repeats this call until the membership
        // equals `target_members`.
        let keeps_old_voters = members.len() == target_members.len();
        self.world_handle.for_node(leader).execute(if !added.is_empty() {
            Command::AddLearners(added.into_iter().map(|id| (id, ())).collect())
        } else if !removed_learners.is_empty() {
            Command::RemoveLearners(removed_learners)
        } else {
            Command::ReplaceVoters(ids(target_members, &|_, is_voter| is_voter), keeps_old_voters)
        });
    }

    /// If this version cannot transfer leadership, `to` starts an election instead. That deposes
    /// the leader, but another node may win.
    fn transfer_leadership(&mut self, to: Id) {
        let leader = self.leader().filter(|_| V::CAN_TRANSFER_LEADERSHIP);
        self.world_handle.for_node(leader.map_or(to, |(id, ..)| id)).execute(Command::Lead(to));
    }

    /// A follower cannot request a snapshot from its leader, so it takes one itself.
    fn request_snapshot(&mut self, id: Id) {
        let handle = self.world_handle.for_node(id);
        handle.with(|node| node.truth.is_snapshot_requested = true);
        handle.execute(Command::TakeSnapshot);
    }

    fn set_idle(&mut self, is_idle: bool) {
        for id in self.ids() {
            self.world_handle.for_node(id).spawn(|node| async move {
                V::execute(node.clone(), Command::EnableHeartbeats(!is_idle)).await;
                // Followers must hear from the leader again before they may start elections.
                sleep(if is_idle { ms(0) } else { SECOND }).await;
                V::execute(node, Command::EnableElections(!is_idle)).await;
            });
        }
    }
}
