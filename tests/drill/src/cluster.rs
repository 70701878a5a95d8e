//! The processes of one run: the nodes and their monitoring, with the proxies between them.

use crate::clients::Connection;
use crate::fault::Answer;
use crate::plan::{Application, Kind, LEADER, Plan};
use crate::process::{Process, sleep, wait_until};
use crate::proxy::{self, Acceptor, Valve};
use crate::recording::Event;
use crate::run::Recorder;
use crate::{Setup, journal, monitor};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

/// The heartbeat interval and the election timeout of an election storm. Writes must be rare, because
/// they also keep followers from campaigning.
const SHORT_TIMEOUTS_MS: (u64, u64) = (1_000, 300);

/// The addresses of one run.
///
/// Each drill process has its own loopback address, and each of its concurrent runs has 100 ports
/// below the ephemeral range. So nothing takes the port of a process that is being restarted.
#[derive(Clone, Copy)]
pub struct Addresses {
    slot: u16,
    network: u32,
}

impl Addresses {
    pub const SLOTS: u16 = 100;

    pub const fn new(slot: u16) -> Self {
        Self { slot, network: 0x7f40_0000 }
    }

    /// The same ports on another loopback address, for a second cluster.
    pub fn neighbour(self) -> Self {
        Self { network: 0x7f80_0000, ..self }
    }

    fn at(self, offset: usize) -> SocketAddr {
        // A process ID has at most 22 bits.
        let host = Ipv4Addr::from(self.network | std::process::id());
        (host, 21_000 + 100 * self.slot + offset as u16).into()
    }

    /// The fleet, or Prometheus.
    pub fn monitor(self) -> SocketAddr {
        self.at(0)
    }

    pub fn webhook(self) -> SocketAddr {
        self.at(1)
    }

    fn scrape_proxy(self) -> SocketAddr {
        self.at(2)
    }

    pub fn alertmanager(self) -> SocketAddr {
        self.at(3)
    }

    pub fn canary(self) -> SocketAddr {
        self.at(4)
    }

    pub fn service(self, node: usize) -> SocketAddr {
        self.at(10 + node)
    }

    pub fn metrics(self, node: usize) -> SocketAddr {
        self.at(20 + node)
    }

    fn link(self, from: usize, to: usize) -> SocketAddr {
        self.at(30 + 8 * from + to)
    }

    fn client_proxy(self, node: usize) -> SocketAddr {
        self.at(90 + node)
    }
}

#[derive(Default)]
pub struct Node {
    pub process: Option<Process>,
    /// The Raft traffic that the node receives.
    pub inbound: Arc<Valve>,
    /// The Raft traffic that the node sends.
    pub outbound: Arc<Valve>,
}

pub struct Cluster<'a> {
    pub plan: &'a Plan,
    pub addresses: Addresses,
    pub nodes: Vec<Node>,
    pub monitors: Vec<Process>,
    /// A second cluster under the same fleet.
    pub neighbour: Option<Box<Cluster<'a>>>,
    /// With `--record`, the inputs of the fleets that have been killed.
    pub events: Vec<Event>,
    /// The fleet's requests to the plan's subject, in the kinds that disturb them.
    pub scrapes: Arc<Valve>,
    /// The Raft traffic between the plan's subject and the first leader.
    pub link: Arc<Valve>,
    /// The clients' requests to all nodes, in the kind that disturbs them.
    pub listeners: Arc<Valve>,
    /// Whether nodes start with an election timeout that is too short.
    pub has_short_timeouts: bool,
    pub recorder: &'a Arc<Recorder>,
    pub setup: &'a Setup,
    pub directory: &'a Path,
    _proxies: Vec<Acceptor>,
}

impl<'a> Cluster<'a> {
    /// Starts the nodes, and waits until they have formed a cluster.
    pub fn start(
        plan: &'a Plan,
        setup: &'a Setup,
        recorder: &'a Arc<Recorder>,
        addresses: Addresses,
        directory: &'a Path,
    ) -> anyhow::Result<Self> {
        let nodes: Vec<Node> = plan.nodes.iter().map(|_| Node::default()).collect();
        let (scrapes, link) = (Arc::<Valve>::default(), Arc::<Valve>::default());
        let (address, metrics) = (addresses.scrape_proxy(), addresses.metrics(plan.subject));
        let mut proxies = vec![proxy::start(address, metrics, vec![scrapes.clone()], Vec::new())?];
        for (from, to) in (0..nodes.len()).flat_map(|a| (0..nodes.len()).map(move |b| (a, b))) {
            if from != to && (plan.has_proxied_links(from) || plan.has_proxied_links(to)) {
                let path = |a: usize, b: usize| {
                    let mut valves = vec![nodes[a].outbound.clone(), nodes[b].inbound.clone()];
                    let is_link = (a.min(b), a.max(b)) == (LEADER, plan.subject);
                    valves.extend(is_link.then(|| link.clone()));
                    valves
                };
                let (address, server) = (addresses.link(from, to), addresses.service(to));
                proxies.push(proxy::start(address, server, path(from, to), path(to, from))?);
            }
        }
        let listeners = Arc::<Valve>::default();
        if plan.kind == Kind::DeadListeners {
            for node in 0..nodes.len() {
                let (address, server) = (addresses.client_proxy(node), addresses.service(node));
                proxies.push(proxy::start(address, server, vec![listeners.clone()], Vec::new())?);
            }
        }
        let mut cluster = Self {
            plan,
            addresses,
            nodes,
            monitors: Vec::new(),
            neighbour: None,
            events: Vec::new(),
            scrapes,
            link,
            listeners,
            has_short_timeouts: false,
            recorder,
            setup,
            directory,
            _proxies: proxies,
        };
        // The node that bootstraps the cluster starts last, and so wins the first election.
        for node in (0..plan.nodes.len()).rev() {
            cluster.start_node(node)?;
        }
        cluster.make_leader(LEADER)?;
        if let Some(learner) = plan.learner {
            cluster.ask_leader(&json!({ "add_learner": plan.nodes[learner].id }))?;
            cluster.wait_until_caught_up(learner)?;
        }
        Ok(cluster)
    }

    pub fn data(&self, node: usize) -> PathBuf {
        self.directory.join(format!("node-{}", self.id(node)))
    }

    pub fn process(&self, node: usize) -> anyhow::Result<&Process> {
        self.nodes[node].process.as_ref().context("the node is not running")
    }

    pub fn has_exited(&mut self, node: usize) -> bool {
        self.nodes[node].process.as_mut().is_some_and(Process::has_exited)
    }

    pub fn kill(&mut self, node: usize) {
        self.recorder.add_truth("down", vec![node], Answer::Aside);
        self.nodes[node].process = None;
    }

    /// Stops the node's process, or lets it continue.
    pub fn set_paused(&self, node: usize, is_paused: bool) -> anyhow::Result<()> {
        self.process(node)?.signal(if is_paused { libc::SIGSTOP } else { libc::SIGCONT });
        self.recorder.note_stopped(node, is_paused);
        Ok(())
    }

    /// Kills the node, and starts it again after some seconds.
    pub fn restart(&mut self, node: usize, seconds: f64) -> anyhow::Result<()> {
        self.recorder.note(format!("restart {}", self.plan.describe(node)));
        self.kill(node);
        sleep(seconds)?;
        self.start_node(node)
    }

    /// Starts the node, and waits until it answers.
    pub fn start_node(&mut self, node: usize) -> anyhow::Result<()> {
        let log = self.data(node).with_extension("log");
        let is_up = || self.ask(node, &json!("status")).is_ok();
        self.nodes[node].process = Some(start(&mut self.command(node), &log, is_up)?);
        self.recorder.record().note_start(node, self.recorder.now());
        Ok(())
    }

    /// Starts a node that may exit at once.
    pub fn spawn_node(&mut self, node: usize) -> anyhow::Result<()> {
        let log = self.data(node).with_extension("log");
        self.nodes[node].process = Some(Process::start(&mut self.command(node), &log)?);
        self.recorder.record().note_start(node, self.recorder.now());
        Ok(())
    }

    fn command(&self, node: usize) -> Command {
        let (plan, addresses) = (self.plan, self.addresses);
        let (program, probe) = match plan.application {
            Application::Openraft => (&self.setup.node, None),
            Application::RaftBasic => (&self.setup.raft_node, Some("--probe=basic")),
            Application::RaftFull => (&self.setup.raft_node, Some("--probe=full")),
        };
        let mut command = Command::new(program);
        command.env_clear().env("LD_PRELOAD", &self.setup.preload);
        if !plan.watches_nodes() && plan.kind != Kind::Starvation {
            // Only the fleet is judged, so the nodes can save the CPU time of their own rules. A node
            // needs that work in order to starve.
            command.env("TACHOMETER_HISTORY_ENABLED", "false");
        }
        if let Some((_, offset)) = plan.wrong_clock.filter(|(wrong, _)| *wrong == node) {
            command.env("DRILL_CLOCK_OFFSET", offset.to_string());
        }
        let (heartbeat_ms, election_ms) = match self.has_short_timeouts {
            true => SHORT_TIMEOUTS_MS,
            false => (plan.heartbeat_ms, plan.election_ms),
        };
        command.args(probe).arg("--data").arg(self.data(node));
        command.args([
            format!("--id={}", self.id(node)),
            format!("--listen={}", addresses.service(node)),
            format!("--metrics={}", addresses.metrics(node)),
            format!("--heartbeat-ms={heartbeat_ms}"),
            format!("--election-ms={election_ms}"),
            format!("--rpc-timeout-ms={}", plan.rpc_timeout_ms),
        ]);
        command.args((plan.pre_vote && !self.has_short_timeouts).then_some("--pre-vote"));
        command.args(self.setup.sampled_timing.then_some("--sampled-timing"));
        command.args(plan.plain_raft.then_some("--plain-raft"));
        command.args((plan.work_ms > 0).then(|| format!("--work-us={}", 1_000 * plan.work_ms)));
        let keeps_nothing = plan.kind == Kind::SnapshotTransfer;
        command.arg(if keeps_nothing { "--keep-entries=0" } else { "--keep-entries=200" });
        for peer in (0..plan.nodes.len()).filter(|peer| *peer != node) {
            let is_proxied = plan.has_proxied_links(node) || plan.has_proxied_links(peer);
            let address =
                if is_proxied { addresses.link(node, peer) } else { addresses.service(peer) };
            command.arg(format!("--peer={}={address}", plan.nodes[peer].id));
        }
        if node == LEADER {
            let voters = plan.nodes[..plan.voters].iter();
            command.args(voters.map(|voter| format!("--bootstrap={}", voter.id)));
        }
        command
    }

    pub fn start_monitors(&mut self) -> anyhow::Result<()> {
        self.monitors = if self.setup.prometheus {
            monitor::start_prometheus(self)?
        } else {
            vec![monitor::start_fleet(self)?]
        };
        Ok(())
    }

    pub fn kill_monitors(&mut self) -> anyhow::Result<()> {
        self.monitors.clear();
        if self.setup.record.is_some() {
            self.events.extend(journal::read(self.directory, self.recorder.origin)?);
        }
        Ok(())
    }

    pub fn client_address(&self, node: usize) -> SocketAddr {
        if self.plan.kind == Kind::DeadListeners {
            self.addresses.client_proxy(node)
        } else {
            self.addresses.service(node)
        }
    }

    pub fn scrape_address(&self, node: usize) -> SocketAddr {
        let is_proxied = matches!(self.plan.kind, Kind::FailedScrape | Kind::LateSnapshot);
        if is_proxied && node == self.plan.subject {
            self.addresses.scrape_proxy()
        } else {
            self.addresses.metrics(node)
        }
    }

    /// The name that the monitoring has for `node`.
    pub fn instance(&self, node: usize) -> String {
        let name = self.plan.nodes[node].name.clone().filter(|_| !self.setup.prometheus);
        name.unwrap_or(self.scrape_address(node).to_string())
    }

    pub fn ask(&self, node: usize, request: &Value) -> anyhow::Result<Value> {
        Connection::open(self.addresses.service(node))?.call(request)
    }

    /// Returns one field of the node's status, if it is a number.
    pub fn status(&self, node: usize, field: &str) -> Option<u64> {
        self.ask(node, &json!("status")).ok()?[field].as_u64()
    }

    /// Waits for a leader that can commit, and returns it with the index that it committed.
    pub fn leader(&self) -> anyhow::Result<(usize, u64)> {
        let write = json!({ "put": { "key": "drill", "value": "" } });
        let mut leader = None;
        wait_until("there is a leader", || {
            let leads = |node: &usize| self.status(*node, "leader") == Some(self.id(*node));
            let mut leaders = (0..self.nodes.len()).filter(leads);
            leader = leaders.find_map(|node| Some((node, self.ask(node, &write).ok()?.as_u64()?)));
            leader.is_some()
        })?;
        leader.context("there is no leader")
    }

    pub fn id(&self, node: usize) -> u64 {
        self.plan.nodes[node].id
    }

    /// Repeats `request` until a leader accepts it, because an election can interrupt it.
    pub fn ask_leader(&self, request: &Value) -> anyhow::Result<()> {
        let mut answer = Ok(Value::Null);
        let waited = wait_until("the leader accepts a request", || {
            answer = self.leader().and_then(|(leader, _)| self.ask(leader, request));
            answer.is_ok()
        });
        answer.and(waited)
    }

    pub fn make_leader(&self, node: usize) -> anyhow::Result<()> {
        wait_until("the leadership is transferred", || {
            let Ok((leader, _)) = self.leader() else { return false };
            if leader != node {
                // A request that fails is repeated.
                let _ = self.ask(leader, &json!({ "transfer_leader": self.id(node) }));
            }
            leader == node
        })
    }

    pub fn wait_until_caught_up(&self, node: usize) -> anyhow::Result<()> {
        let (_, committed) = self.leader()?;
        wait_until("a node has caught up", || self.status(node, "applied") >= Some(committed))
    }

    /// Sets the fault of one of the node's files. See `preload/disk.rs`.
    pub fn set_file_fault(&self, node: usize, file: &str, fault: &str) -> anyhow::Result<()> {
        Ok(fs::write(self.data(node).join(format!("{file}.fault")), fault)?)
    }

    /// Fails if a process has ended although the drill did not kill it.
    pub fn check_processes(&mut self) -> anyhow::Result<()> {
        let nodes = self.nodes.iter_mut().flat_map(|node| &mut node.process);
        let has_crashed = nodes.chain(&mut self.monitors).any(Process::has_exited);
        ensure!(!has_crashed, "a process has exited; run this seed with --verbose for its log");
        self.neighbour.as_deref_mut().map_or(Ok(()), Self::check_processes)
    }
}

/// Starts a process, and waits until it `is_up`.
pub fn start(
    command: &mut Command,
    log: &Path,
    is_up: impl Fn() -> bool,
) -> anyhow::Result<Process> {
    let mut process = Process::start(command, log)?;
    wait_until("a process has started", || process.has_exited() || is_up())?;
    ensure!(!process.has_exited(), "a process failed: {}", fs::read_to_string(log)?.trim());
    Ok(process)
}
