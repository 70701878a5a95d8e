//! The processes of one run: the nodes and the fleet, with the proxies between them.

use crate::clients::Connection;
use crate::plan::{Fault, Kind, LEADER, Plan};
use crate::process::{Process, wait_until};
use crate::proxy::{self, Acceptor, Flow, Valve};
use crate::{Programs, operator};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// The addresses of one run.
///
/// Each drill process has its own loopback address, and each of its concurrent runs has 100 ports
/// below the ephemeral range. So nothing takes the port of a process that is being restarted.
#[derive(Clone, Copy)]
pub struct Addresses {
    pub slot: u16,
}

impl Addresses {
    pub const SLOTS: u16 = 100;

    fn at(self, offset: usize) -> SocketAddr {
        // A process ID has at most 22 bits.
        let host = Ipv4Addr::from(0x7f40_0000 | std::process::id());
        (host, 21_000 + 100 * self.slot + offset as u16).into()
    }

    pub fn fleet(self) -> SocketAddr {
        self.at(0)
    }

    pub fn webhook(self) -> SocketAddr {
        self.at(1)
    }

    fn scrape_proxy(self) -> SocketAddr {
        self.at(2)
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
    pub fleet: Option<Process>,
    /// The fleet's requests to the plan's subject, in the kinds that disturb them.
    pub scrapes: Arc<Valve>,
    programs: &'a Programs,
    directory: &'a Path,
    _proxies: Vec<Acceptor>,
}

impl<'a> Cluster<'a> {
    /// Starts the nodes, and waits until they have formed a cluster.
    pub fn start(
        plan: &'a Plan,
        programs: &'a Programs,
        addresses: Addresses,
        directory: &'a Path,
    ) -> anyhow::Result<Self> {
        let nodes: Vec<Node> = plan.nodes.iter().map(|_| Node::default()).collect();
        let scrapes = Arc::<Valve>::default();
        let (address, metrics) = (addresses.scrape_proxy(), addresses.metrics(plan.subject));
        let mut proxies = vec![proxy::start(address, metrics, vec![scrapes.clone()], Vec::new())?];
        for (from, to) in (0..nodes.len()).flat_map(|a| (0..nodes.len()).map(move |b| (a, b))) {
            if from != to && (plan.has_proxied_links(from) || plan.has_proxied_links(to)) {
                let path =
                    |a: usize, b: usize| vec![nodes[a].outbound.clone(), nodes[b].inbound.clone()];
                let (address, server) = (addresses.link(from, to), addresses.service(to));
                proxies.push(proxy::start(address, server, path(from, to), path(to, from))?);
            }
        }
        let mut cluster = Self {
            plan,
            addresses,
            nodes,
            fleet: None,
            scrapes,
            programs,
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

    pub fn start_node(&mut self, node: usize) -> anyhow::Result<()> {
        let (plan, addresses) = (self.plan, self.addresses);
        let id = plan.nodes[node].id;
        let mut command = Command::new(&self.programs.node);
        command.env_clear().env("LD_PRELOAD", &self.programs.preload);
        command.arg("--data").arg(self.directory.join(format!("node-{id}")));
        command.args([
            format!("--id={id}"),
            format!("--listen={}", addresses.service(node)),
            format!("--metrics={}", addresses.metrics(node)),
            format!("--heartbeat-ms={}", plan.heartbeat_ms),
            format!("--election-ms={}", plan.election_ms),
            format!("--rpc-timeout-ms={}", plan.rpc_timeout_ms),
        ]);
        command.args(plan.pre_vote.then_some("--pre-vote"));
        command.args(plan.plain_raft.then_some("--plain-raft"));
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
        let log = self.directory.join(format!("node-{id}.log"));
        let is_up = || self.ask(node, &json!("status")).is_ok();
        self.nodes[node].process = Some(start(&mut command, &log, is_up)?);
        Ok(())
    }

    /// Starts a fleet with default settings and a webhook.
    pub fn start_fleet(&mut self) -> anyhow::Result<()> {
        let (config, webhook) = (self.directory.join("fleet.toml"), self.addresses.webhook());
        let text = format!("[notify.pager]\ntype = \"webhook\"\nurls = [\"http://{webhook}/\"]\n");
        fs::write(&config, text + "[notify.log]\ntype = \"log\"\n")?;
        let mut command = Command::new(&self.programs.tacho);
        command.env_clear().arg("fleet").arg("--config").arg(config);
        command.arg(format!("--listen={}", self.addresses.fleet()));
        for (index, node) in self.plan.nodes.iter().enumerate() {
            let name = node.name.as_ref().map(|name| format!("{name}=")).unwrap_or_default();
            command.arg(format!("--target={name}{}", self.scrape_address(index)));
        }
        let is_up = || operator::get(self.addresses.fleet(), "/health").is_ok();
        self.fleet = Some(start(&mut command, &self.directory.join("fleet.log"), is_up)?);
        Ok(())
    }

    fn scrape_address(&self, node: usize) -> SocketAddr {
        let is_proxied = matches!(self.plan.kind, Kind::FailedScrape | Kind::LateSnapshot);
        if is_proxied && node == self.plan.subject {
            self.addresses.scrape_proxy()
        } else {
            self.addresses.metrics(node)
        }
    }

    /// The name that the fleet has for `node`.
    pub fn instance(&self, node: usize) -> String {
        self.plan.nodes[node].name.clone().unwrap_or(self.scrape_address(node).to_string())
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

    pub fn ask_leader(&self, request: &Value) -> anyhow::Result<Value> {
        self.ask(self.leader()?.0, request)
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
        let path = self.directory.join(format!("node-{}/{file}.fault", self.id(node)));
        Ok(fs::write(path, fault)?)
    }

    pub fn inject(&mut self, node: usize, fault: Fault) -> anyhow::Result<()> {
        let Node { process, inbound, outbound } = &mut self.nodes[node];
        match fault {
            Fault::Kill => *process = None,
            Fault::Pause => process.as_ref().context("the node is not running")?.pause(),
            Fault::SlowDisk(delay) => self.set_file_fault(node, "log", &delay.to_string())?,
            Fault::HungDisk => self.set_file_fault(node, "log", "hang")?,
            Fault::FullDisk => self.set_file_fault(node, "log", "full")?,
            Fault::SlowApply(delay) => self.set_file_fault(node, "state", &delay.to_string())?,
            Fault::HungApply => self.set_file_fault(node, "state", "hang")?,
            Fault::HungSnapshot => {
                self.set_file_fault(node, "snapshot", "hang")?;
                self.ask(node, &json!("take_snapshot"))?;
            }
            Fault::SlowLink(delay) => {
                inbound.set(Flow::Delayed(Duration::from_millis(delay / 2)));
                outbound.set(Flow::Delayed(Duration::from_millis(delay / 2)));
            }
            Fault::Partition => {
                inbound.set(Flow::Lost);
                outbound.set(Flow::Lost);
            }
            Fault::CannotSend => outbound.set(Flow::Lost),
            Fault::CannotReceive => inbound.set(Flow::Lost),
        }
        Ok(())
    }

    /// Fails if a process has ended although the drill did not kill it.
    pub fn check_processes(&mut self) -> anyhow::Result<()> {
        let nodes = self.nodes.iter_mut().map(|node| &mut node.process);
        let has_crashed = nodes.chain([&mut self.fleet]).flatten().any(Process::has_exited);
        ensure!(!has_crashed, "a process has exited; run this seed with --verbose for its log");
        Ok(())
    }
}

/// Starts a process, and waits until it `is_up`.
fn start(command: &mut Command, log: &Path, is_up: impl Fn() -> bool) -> anyhow::Result<Process> {
    let mut process = Process::start(command, log)?;
    wait_until("a process has started", || process.has_exited() || is_up())?;
    ensure!(!process.has_exited(), "a process failed: {}", fs::read_to_string(log)?.trim());
    Ok(process)
}
