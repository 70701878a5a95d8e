//! Gives each node a process with its own registry and engine, and injects the faults of a plan.

use super::plan::{Fault, Kind, Plan, Target};
use super::samples::{Exports, Scrape};
use crate::cluster::Cluster;
use crate::environment::{Environment, Id, NodeFault};
use crate::run::EPOCH;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::catalogue::process::{ProcessMetrics, StarvationMetrics};
use tachometer::facade::consensus::Requests;
use tachometer::{Clock as _, Engine, ManualClock, Registry};
use test_support::manual_engine_with_clock;

pub struct Process {
    pub started_at: Duration,
    pub paused_at: Option<Duration>,
    /// `None` until the process has a node and listens for clients.
    pub requests: Option<Requests>,
    engine: Engine,
    starvation: StarvationMetrics,
    _metrics: ProcessMetrics,
}

impl Process {
    /// Starts the process in which the node `id` will next start.
    fn new(id: Id, environment: &mut Environment) -> Process {
        let (registry, started_at) = (Registry::new(), environment.now());
        let metrics = ProcessMetrics::register(&registry).unwrap();
        metrics.start_time.set((EPOCH + started_at).as_secs_f64());
        environment.new_processes.insert(id, registry.clone());
        Process {
            started_at,
            paused_at: None,
            requests: None,
            engine: manual_engine_with_clock(&registry, &environment.clock),
            starvation: StarvationMetrics::register(&registry).unwrap(),
            _metrics: metrics,
        }
    }
}

/// A fault, whether it is present, and the nodes that it last hit.
struct Injection {
    fault: Fault,
    is_present: bool,
    nodes: Vec<Id>,
}

pub struct Processes<C> {
    pub cluster: C,
    pub voters: u64,
    pub running: BTreeMap<Id, Process>,
    injections: Vec<Injection>,
}

impl<C: Cluster> Processes<C> {
    pub fn start(plan: &Plan, clock: &ManualClock) -> Self {
        let (mut environment, voters) = (Environment::new(plan.setup, clock), plan.setup.voters);
        let mut running =
            BTreeMap::from_iter((1..=voters).map(|id| (id, Process::new(id, &mut environment))));
        let cluster = C::new(plan.setup, &Registry::new(), environment);
        for (id, process) in &mut running {
            process.requests = Some(cluster.requests(*id));
        }
        let injections = plan.faults.iter().map(|&fault| Injection {
            fault,
            is_present: false,
            nodes: Vec::new(),
        });
        let mut processes =
            Processes { cluster, voters, running, injections: injections.collect() };
        processes.inject(clock.elapsed());
        processes
    }

    /// Returns the faults that a node has now.
    pub fn faults(&self, id: Id) -> Vec<Kind> {
        let present = self.injections.iter().filter(|it| it.is_present && it.nodes.contains(&id));
        present.map(|it| it.fault.kind).collect()
    }

    /// Whether a request to the node `id` would now be in a handler that runs.
    pub fn handles_requests(&self, id: Id) -> bool {
        let Some(process) = self.running.get(&id) else { return false };
        process.requests.is_some()
            && process.paused_at.is_none()
            && !self.faults(id).contains(&Kind::Deaf)
    }

    /// Whether a majority runs, is connected, can write its log, and knows a leader that hears it.
    pub fn has_quorum(&self) -> bool {
        use NodeFault::*;
        let disables = |kind: &Kind| {
            matches!(
                kind,
                Kind::Paused
                    | Kind::Node(
                        Isolated
                            | CannotReceive
                            | Lossy(1_000)
                            | HungDisk
                            | StoppedLoop
                            | BrokenDisk
                            | BrokenApply
                    )
            )
        };
        let hears = |id| !self.faults(id).contains(&Kind::Node(CannotReceive));
        let votes = |id: &Id| {
            !self.faults(*id).iter().any(disables)
                && self.cluster.leader_known_to(*id).is_some_and(hears)
        };
        2 * (1..=self.voters).filter(votes).count() as u64 > self.voters
    }

    /// Begins and ends the faults that are due.
    pub fn inject(&mut self, now: Duration) {
        if self.injections.iter().all(|it| it.is_present == it.fault.is_present(now)) {
            return;
        }
        let (leader, voters) = (self.cluster.leader().map_or(1, |(id, ..)| id), self.voters);
        let after_leader = |count| (0..count).map(|nth| (leader + nth) % voters + 1).collect();
        for Injection { fault, is_present, nodes } in &mut self.injections {
            if std::mem::replace(is_present, fault.is_present(now)) == *is_present {
                continue;
            }
            if *is_present {
                *nodes = match fault.target {
                    Target::Node(id) => vec![id],
                    Target::FirstLeader => vec![nodes.first().copied().unwrap_or(leader)],
                    Target::Leader => vec![leader],
                    Target::Follower => after_leader(1),
                    Target::Majority => after_leader(voters / 2 + 1),
                    Target::All => after_leader(voters),
                };
            }
            match (fault.kind, *is_present) {
                (Kind::Promoted, true) => self.cluster.transfer_leadership(nodes[0]),
                (Kind::HandsOver, true) if nodes[0] == leader => {
                    self.cluster.transfer_leadership(leader % voters + 1);
                }
                (Kind::Killed | Kind::HangsAtStart, true)
                | (Kind::Node(NodeFault::BrokenDisk | NodeFault::BrokenApply), false) => {
                    for id in nodes {
                        self.running.remove(id);
                        self.cluster.stop(*id);
                    }
                }
                _ => {}
            }
        }
        self.cluster.environment(|environment| environment.faults.clear());
        (1..=voters).for_each(|id| self.apply_faults(id, now));
    }

    fn apply_faults(&mut self, id: Id, now: Duration) {
        let faults = self.faults(id);
        let of_node = faults.iter().filter_map(|kind| match kind {
            Kind::Node(fault) => Some((id, *fault)),
            Kind::Paused => Some((id, NodeFault::StoppedLoop)),
            _ => None,
        });
        self.cluster.environment(|environment| environment.faults.extend(of_node));
        if faults.contains(&Kind::Killed) {
            return;
        }
        let start = || self.cluster.environment(|environment| Process::new(id, environment));
        let process = self.running.entry(id).or_insert_with(start);
        if faults.contains(&Kind::Paused) {
            process.paused_at.get_or_insert(now);
            return;
        }
        if let Some(paused_at) = process.paused_at.take() {
            process.starvation.pauses.inc();
            process.starvation.paused.add((now - paused_at).as_nanos() as u64);
        }
        if process.requests.is_none() && !faults.contains(&Kind::HangsAtStart) {
            self.cluster.start(id);
            process.requests = Some(self.cluster.requests(id));
        }
    }

    /// Takes the snapshot of this `second` in each process that runs and has not taken it.
    pub fn export(&self, second: usize, exports: &mut [Exports]) {
        for (id, exports) in
            (1..).zip(exports).filter(|(_, it)| it.scrapes[second] == Scrape::Silent)
        {
            match self.running.get(&id) {
                None => exports.scrapes[second] = Scrape::Refused,
                Some(Process { paused_at: None, engine, .. }) => {
                    exports.add(second, &engine.refresh())
                }
                Some(_) => {}
            }
        }
    }
}
