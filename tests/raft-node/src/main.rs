//! One node of a key-value service on tikv's `raft` 0.7. See README.md.

mod journal;
mod network;
mod node;
mod protocol;
mod server;
mod store;

use clap::{Parser, ValueEnum};
use network::Network;
use node::{Node, Settings};
use raft::{Config, RawNode};
use server::Server;
use std::error::Error;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use store::Store;
use tachometer::Registry;
use tachometer::facade::raft::Probe;
use tokio::net::TcpListener;
use tokio::sync::watch;

/// The most events that wait for the loop. Beyond that, requests fail and messages are lost.
const MAX_EVENTS: usize = 1 << 14;
/// The most commands that a leader has proposed and not applied.
const MAX_WINDOW: u64 = 256;
/// With `--work-us`, the window holds about this much work.
const WINDOW_WORK_US: u64 = 10_000;
/// An entry with a command has at least this many bytes.
const MIN_ENTRY_BYTES: u64 = 25;

/// One node of a replicated key-value service.
#[derive(Debug, Parser)]
struct Args {
    /// This node's Raft ID, which cannot be 0.
    #[arg(long)]
    id: NonZeroU64,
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
    bootstrap: Vec<NonZeroU64>,
    /// Time between heartbeats.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    heartbeat_ms: u32,
    /// Shortest election timeout.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    election_ms: u32,
    /// Time that a peer has to accept a connection or a message.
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
    /// Ignored. It is a flag of cluster-node.
    #[arg(long = "plain-raft")]
    _plain_raft: bool,
    /// How much the application tells the probe.
    #[arg(long, value_enum, default_value_t = Calls::Full)]
    probe: Calls,
    /// Time that the state machine sleeps for each command.
    #[arg(long, default_value_t = 0)]
    work_us: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Calls {
    /// Only wrap the node and the handler of requests.
    Basic,
    /// Also make all optional calls.
    Full,
}

fn parse_peer(text: &str) -> Result<(u64, SocketAddr), Box<dyn Error + Send + Sync>> {
    let (id, address) = text.split_once('=').ok_or("write it as ID=ADDRESS")?;
    Ok((id.parse()?, address.parse()?))
}

/// Sets the timeouts in `config`, and returns the length of a leader's tick and of a follower's.
fn set_timeouts(config: &mut Config, heartbeat_ms: u32, election_ms: u32) -> (Duration, Duration) {
    let part = |ms: u32, ticks: u32| Duration::from_millis(ms.into()) / ticks;
    if election_ms / 2 >= heartbeat_ms {
        let ticks = heartbeat_ms.div_ceil(100);
        config.heartbeat_tick = ticks as usize;
        config.election_tick = (election_ms as usize * ticks as usize) / heartbeat_ms as usize;
        return (part(heartbeat_ms, ticks), part(heartbeat_ms, ticks));
    }
    // `raft` requires more ticks for an election than for a heartbeat, so a leader's are longer. With
    // the usual range, elections would end as soon as each follower had drawn a long timeout.
    (config.heartbeat_tick, config.election_tick, config.max_election_tick) = (5, 10, 13);
    (part(heartbeat_ms, 5), part(election_ms, 10))
}

fn main() -> Result<(), Box<dyn Error>> {
    let args = Args::parse();
    let _metrics = tachometer::start(&args.metrics)?;

    std::fs::create_dir_all(&args.data)?;
    let mut store = Store::open(&args.data)?;
    let is_founder = !args.bootstrap.is_empty() && store.is_empty();
    if is_founder {
        store.bootstrap(args.bootstrap.iter().map(|id| id.get()).collect())?;
    }
    let window = (WINDOW_WORK_US / args.work_us.max(1)).clamp(1, MAX_WINDOW);
    let mut config = Config {
        applied: store.applied(),
        check_quorum: true,
        pre_vote: args.pre_vote,
        max_size_per_msg: 1 << 16,
        ..Config::new(args.id.get())
    };
    if args.work_us > 0 {
        config.max_committed_size_per_ready = window * MIN_ENTRY_BYTES;
    }
    let (leader_tick, follower_tick) =
        set_timeouts(&mut config, args.heartbeat_ms, args.election_ms);
    let state = store.state();
    let logger = slog::Logger::root(slog::Discard, slog::o!());

    let is_full = args.probe == Calls::Full;
    let probe = Probe::register(Registry::global())?;
    let probe = if args.sampled_timing { probe.sampled_timing() } else { probe };
    let probe = if is_full { probe.always_ticks() } else { probe };
    let mut raft = probe.follow(RawNode::new(&config, store, &logger)?);
    let (writes, reads) = is_full.then(|| (probe.writes(), probe.reads())).unzip();
    if is_founder {
        raft.campaign()?;
    }

    // The sockets have their own thread, so they work while the loop is blocked.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listener = runtime.block_on(TcpListener::bind(args.listen))?;
    let (events, inbox) = mpsc::sync_channel(MAX_EVENTS);
    let timeout = Duration::from_millis(args.rpc_timeout_ms);
    let network = Network::start(runtime.handle(), &args.peers, timeout, &events);
    let (publisher, status) = watch::channel(node::status_of(&raft));
    let (requests, data) = (probe.requests(), args.data);
    let server = Arc::new(Server { events, status, state, data, requests, writes, reads });
    std::thread::Builder::new()
        .name("network".to_owned())
        .spawn(move || runtime.block_on(server.serve(listener)))?;

    let settings = Settings {
        leader_tick,
        follower_tick,
        window,
        work: Duration::from_micros(args.work_us),
        keep_entries: args.keep_entries,
        is_full,
    };
    Node::new(raft, network, publisher, settings).run(&inbox)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_timeouts_are_accepted_and_kept_to_within_a_tick() {
        let values = [1, 2, 7, 99, 100, 101, 150, 199, 200, 250, 1_000, 1_300, 5_000];
        for (heartbeat_ms, election_ms) in values.iter().flat_map(|a| values.map(|b| (*a, b))) {
            let mut config = Config::new(1);
            let (leader, follower) = set_timeouts(&mut config, heartbeat_ms, election_ms);
            config.validate().unwrap();
            let error = |tick: Duration, ticks: usize, ms: u32| {
                (tick * ticks as u32).abs_diff(Duration::from_millis(ms.into()))
            };
            assert!(error(leader, config.heartbeat_tick, heartbeat_ms).as_micros() == 0);
            assert!(error(follower, config.election_tick, election_ms) < follower);
        }
    }
}
