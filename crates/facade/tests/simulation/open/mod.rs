//! A cluster of openraft nodes on the simulated runtime.

#![allow(clippy::result_large_err, reason = "the errors are openraft's own")]

mod network;
mod record;
mod runtime;
mod storage;

use crate::environment::{Environment, Id, Load, SECOND, Setup, ms};
use crate::scenario::Cluster;
use crate::truth::{Check, Membership};
use network::Link;
use openraft::{AsyncRuntime as _, ChangeMembers, Config, Raft, SnapshotPolicy};
use record::{Record, members_of};
use runtime::{Simulated, spawn_on};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Cursor;
use std::sync::{Arc, Mutex, MutexGuard};
use storage::{Disk, Log, Machine};
use tachometer::Registry;
use tachometer::catalogue::raft::SnapshotTrigger;
use tachometer::facade::openraft::{Plain, Probe, ProbedRaft};

openraft::declare_raft_types!(pub Types: D = (), R = (), Node = (), AsyncRuntime = Simulated);

const HEARTBEAT_MS: u64 = 400;

type Running = ProbedRaft<Types, Plain>;

struct Node {
    probe: Probe<Types>,
    running: Option<Running>,
    disk: Disk,
    record: Record,
}

struct World {
    environment: Environment,
    nodes: BTreeMap<Id, Node>,
}

/// One node's handle to the world.
#[derive(Clone)]
struct Place {
    id: Id,
    world: Arc<Mutex<World>>,
}

impl Place {
    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn with<T>(&self, act: impl FnOnce(&mut Node) -> T) -> T {
        act(self.world().nodes.get_mut(&self.id).unwrap())
    }

    fn of(&self, id: Id) -> Place {
        Place { id, ..self.clone() }
    }

    fn running(&self) -> Option<Running> {
        self.world().nodes.get(&self.id)?.running.clone()
    }

    /// Runs `act` as a task of the node, if the node is running.
    fn spawn<F: Future<Output: Send> + Send + 'static>(&self, act: impl FnOnce(Running) -> F) {
        if let Some(running) = self.running() {
            drop(spawn_on(self.id, act(running)));
        }
    }

    /// A client's write, which it abandons after five seconds.
    fn write(&self) {
        let place = self.clone();
        self.spawn(|node| async move {
            place.with(|node| node.record.open_writes += 1);
            let written = Simulated::timeout(5 * SECOND, node.client_write(())).await;
            let outcome = if matches!(written, Ok(Ok(_))) { "ok" } else { "error" };
            place.with(|node| {
                node.record.open_writes -= 1;
                node.record.tally.add("proposals_total", outcome, 1);
            });
        });
    }
}

pub struct Nodes {
    setup: Setup,
    registry: Registry,
    /// The place of no node.
    outside: Place,
}

impl Nodes {
    fn ids(&self) -> Vec<Id> {
        self.outside.world().nodes.keys().copied().collect()
    }
}

impl Drop for Nodes {
    /// The nodes' tasks and the world refer to each other.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.ids().into_iter().for_each(|id| self.stop(id));
        }
    }
}

impl Cluster for Nodes {
    fn new(setup: Setup, registry: &Registry, environment: Environment) -> Nodes {
        runtime::start(&environment.clock, setup.seed);
        let world = Arc::new(Mutex::new(World { environment, nodes: BTreeMap::new() }));
        let mut cluster =
            Nodes { setup, registry: registry.clone(), outside: Place { id: 0, world } };
        (1..=setup.voters).for_each(|id| cluster.start(id));
        let voters: BTreeSet<Id> = (1..=setup.voters).collect();
        cluster.outside.of(1).spawn(|node| async move { node.initialize(voters).await.unwrap() });
        cluster
    }

    fn environment<T>(&mut self, change: impl FnOnce(&mut Environment) -> T) -> T {
        change(&mut self.outside.world().environment)
    }

    fn run_second(&mut self) {
        let start = runtime::now();
        for time in Load::TIMES {
            runtime::run_until(start + ms(time));
            let Some((leader, ..)) = self.leader() else { continue };
            let (leader, (writes, reads)) =
                (self.outside.of(leader), self.environment(|it| it.load.at(time)));
            (0..writes).for_each(|_| leader.write());
            for _ in 0..reads {
                leader.spawn(|node| async move { node.ensure_linearizable().await });
            }
        }
        runtime::run_until(start + SECOND);
    }

    fn check(&self, check: &mut Check<'_>) {
        if let Some(node) = self.outside.world().nodes.get(&check.id) {
            let seen = node.running.as_ref().map(|node| node.metrics().borrow().clone());
            node.record.check(seen.as_ref(), &node.disk, self.setup, check);
        }
    }

    fn leader(&self) -> Option<(Id, u64, Membership)> {
        let world = self.outside.world();
        let leaders = world.nodes.iter().filter_map(|(id, node)| {
            let metrics = node.running.as_ref()?.metrics();
            let seen = metrics.borrow();
            let members = members_of(node.disk.membership.membership());
            (seen.state.is_leader() && seen.current_leader == Some(*id)).then_some((
                *id,
                seen.current_term,
                members,
            ))
        });
        leaders.max_by_key(|(_, term, _)| *term)
    }

    fn start(&mut self, id: Id) {
        self.outside.world().nodes.entry(id).or_insert_with(|| {
            let scope = self.registry.scope([("replica", id.to_string())]).unwrap();
            let probe = Probe::register(&scope, id).unwrap();
            Node { probe, running: None, disk: Disk::default(), record: Record::default() }
        });
        self.stop(id);
        let config = Config {
            heartbeat_interval: HEARTBEAT_MS,
            election_timeout_min: 800,
            election_timeout_max: 1_200,
            install_snapshot_timeout: 5_000,
            snapshot_policy: if self.setup.compacts {
                SnapshotPolicy::LogsSinceLast(300)
            } else {
                SnapshotPolicy::Never
            },
            max_in_snapshot_log_to_keep: 100,
            ..Config::default()
        };
        let (place, in_background) = (self.outside.of(id), self.setup.writes_in_background);
        drop(spawn_on(id, async move {
            let probe = place.with(|node| node.probe.clone());
            let log = probe.log(Log {
                place: place.clone(),
                timer: in_background.then(|| probe.append_timer()),
            });
            let log = if in_background { log.times_itself() } else { log };
            let network = probe.network(Link { place: place.clone(), target: 0 });
            let machine = probe.state_machine(Machine(place.clone()));
            let raft =
                Raft::new(id, Arc::new(config.validate().unwrap()), network, log, machine).await;
            let running = probe.follow(raft.unwrap());
            place.with(|node| node.running = Some(running));
        }));
        runtime::run_until(runtime::now());
    }

    fn stop(&mut self, id: Id) {
        runtime::crash(id);
        let running = self.outside.of(id).with(|node| {
            node.record.stopped();
            node.running.take()
        });
        drop(running);
    }

    fn retire(&mut self, id: Id) {
        self.stop(id);
        let node = self.outside.world().nodes.remove(&id).unwrap();
        node.probe.unregister();
    }

    fn propose_membership(&mut self, wanted: &Membership) {
        let Some((leader, _, members)) = self.leader() else { return };
        let ids = |of: &Membership, is: &dyn Fn(&Id, bool) -> bool| -> BTreeSet<Id> {
            of.iter().filter(|(id, votes)| is(id, **votes)).map(|(id, _)| *id).collect()
        };
        let added = ids(wanted, &|id, _| !members.contains_key(id));
        let removed_learners = ids(&members, &|id, votes| !votes && !wanted.contains_key(id));
        let retains = members.len() == wanted.len();
        let change = if !added.is_empty() {
            ChangeMembers::AddNodes(added.into_iter().map(|id| (id, ())).collect())
        } else if !removed_learners.is_empty() {
            ChangeMembers::RemoveNodes(removed_learners)
        } else {
            ChangeMembers::ReplaceAllVoters(ids(wanted, &|_, votes| votes))
        };
        self.outside
            .of(leader)
            .spawn(|node| async move { node.change_membership(change, retains).await });
    }

    /// openraft 0.9 has no transfer. A campaign deposes the leader, but any node can succeed it.
    fn transfer_leadership(&mut self, to: Id) {
        self.outside.of(to).spawn(|node| async move { node.trigger().elect().await });
    }

    /// A follower cannot request a snapshot from its leader, so it takes one itself.
    fn request_snapshot(&mut self, id: Id) {
        let place = self.outside.of(id);
        place.with(|node| node.record.is_snapshot_requested = true);
        place.spawn(|node| async move { node.take_snapshot(SnapshotTrigger::Manual).await });
    }

    fn set_idle(&mut self, is_idle: bool) {
        for id in self.ids() {
            self.outside.of(id).spawn(|node| async move {
                node.runtime_config().heartbeat(!is_idle);
                // Followers must hear from the leader again before they may suspect it.
                runtime::sleep(if is_idle { ms(0) } else { SECOND }).await;
                node.runtime_config().elect(!is_idle);
            });
        }
    }
}
