//! One node of a key-value service on `openraft` 0.10. See README.md.
//!
//! The probe and the canary are set up in `main`, and `server` tells the probe about requests. The other
//! modules are what any openraft application has.

mod canary;
mod journal;
mod log;
mod machine;
mod network;
mod protocol;
mod server;

use clap::Parser;
use log::Log;
use machine::Machine;
use network::Network;
use openraft::{Config, Raft, SnapshotPolicy};
use protocol::Types;
use server::Server;
use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tachometer::Registry;
use tachometer::facade::canary::Canary;
use tachometer::facade::openraft_0_10::Probe;
use tokio::net::TcpListener;

/// One node of a replicated key-value service.
#[derive(Debug, Parser)]
struct Args {
    /// This node's Raft ID.
    #[arg(long)]
    id: u64,
    /// Directory for the log, the state machine and the snapshot.
    #[arg(long)]
    data: PathBuf,
    /// Address for clients and peers.
    #[arg(long)]
    listen: SocketAddr,
    /// Address for metrics, health and the dashboard.
    #[arg(long)]
    metrics: String,
    /// Address of another node. Can be repeated.
    #[arg(long = "peer", value_name = "ID=ADDRESS", value_parser = parse_peer)]
    peers: Vec<(u64, SocketAddr)>,
    /// Form a cluster of these voters, unless this node is already in one.
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    bootstrap: Vec<u64>,
    /// Write the key `canary` twice a second, as a client of this node and its peers.
    #[arg(long)]
    canary: bool,
    /// Time between heartbeats.
    #[arg(long, default_value_t = 100)]
    heartbeat_ms: u64,
    /// Shortest election timeout. The longest is twice as long.
    #[arg(long, default_value_t = 1_000)]
    election_ms: u64,
    /// Time that a peer has to respond.
    #[arg(long, default_value_t = 2_000)]
    rpc_timeout_ms: u64,
    /// Ask for pre-votes before an election.
    #[arg(long)]
    pre_vote: bool,
    /// Estimate ordinary latencies from a sample while the node is busy.
    #[arg(long)]
    sampled_timing: bool,
    /// Number of entries that a snapshot leaves in the log.
    #[arg(long, default_value_t = 1_000)]
    keep_entries: u64,
    /// Serve requests with openraft's own `Raft` instead of tachometer's wrapper, like an
    /// application that passes its `Raft` to other crates, and make none of the probe's optional calls.
    #[arg(long)]
    plain_raft: bool,
    /// Stop the monitor and switch the probe off, to measure what they cost.
    #[arg(long)]
    unmonitored: bool,
}

fn parse_peer(text: &str) -> Result<(u64, SocketAddr), Box<dyn Error + Send + Sync>> {
    let (id, address) = text.split_once('=').ok_or("write it as ID=ADDRESS")?;
    Ok((id.parse()?, address.parse()?))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args = Args::parse();
    let _metrics = tachometer::start(&args.metrics)?;

    let id = args.id;
    let config = Config {
        heartbeat_interval: args.heartbeat_ms,
        election_timeout_min: args.election_ms,
        election_timeout_max: 2 * args.election_ms,
        enable_pre_vote: Some(args.pre_vote),
        install_snapshot_timeout: 60_000,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(500),
        max_in_snapshot_log_to_keep: args.keep_entries,
        ..Config::default()
    };
    let config = Arc::new(config.validate()?);
    std::fs::create_dir_all(&args.data)?;
    let (log, machine) = (Log::open(&args.data)?, Machine::open(&args.data)?);
    let network = Network {
        id,
        peers: args.peers.iter().copied().collect(),
        timeout: Duration::from_millis(args.rpc_timeout_ms),
    };
    let values = machine.clone();

    let probe = Probe::<Types>::register(Registry::global(), id)?;
    let (probe, _metrics) = if args.unmonitored {
        _metrics.stop();
        drop((probe, _metrics));
        (Probe::off(), None)
    } else {
        (probe, Some(_metrics))
    };
    let probe = if args.sampled_timing { probe.sampled_timing() } else { probe };
    let (network, log) = (probe.network(network), probe.log(log));
    let raft = Raft::new(id, config, network, log, probe.state_machine(machine)).await?;
    let probed = probe.follow(raft.clone());
    let requests = probe.requests();
    let (writes, reads) = (!args.plain_raft).then(|| (probe.writes(), probe.reads())).unzip();

    let listener = TcpListener::bind(args.listen).await?;
    if !args.bootstrap.is_empty() && !raft.is_initialized().await? {
        let voters: BTreeMap<u64, ()> = args.bootstrap.iter().map(|id| (*id, ())).collect();
        raft.initialize(voters).await?;
    }
    let _canary = if args.canary {
        let mut nodes = VecDeque::from([args.listen]);
        nodes.extend(args.peers.iter().filter(|(peer, _)| *peer != id).map(|(_, address)| address));
        let write = move || canary::write(&mut nodes);
        Some(Canary::builder("write").start(Registry::global(), write)?)
    } else {
        None
    };
    let plain = args.plain_raft.then_some(raft);
    Ok(Server { raft: probed, plain, requests, writes, reads, values }.serve(listener).await?)
}
