//! Instruments three `openraft` nodes: `cargo run --example openraft --features openraft`.
//!
//! `store` and `network` contain what any openraft application has. The function
//! `start_node` registers a `Probe`, which holds one node's metrics, and uses the probe to
//! wrap the node's network, log and state machine, and then the node itself. `Server::write` reports
//! how each client is answered.

mod network;
mod store;

use network::{Node, Switchboard};
use openraft::error::{ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::{Config, Raft, SnapshotPolicy};
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};
use store::{Log, Machine, Types};
use tachometer::catalogue::raft::SnapshotTrigger;
use tachometer::facade::consensus::{Reply, Requests};
use tachometer::facade::openraft::Probe;
use tachometer::{Engine, Registry, TextEncoder};

type Response = Result<ClientWriteResponse<Types>, RaftError<u64, ClientWriteError<u64, ()>>>;

struct Server {
    raft: Node,
    requests: Requests,
}

impl Server {
    /// Handles a client's write.
    async fn write(&self, number: u64) -> Response {
        self.requests.write_async(self.raft.client_write(number), reply).await
    }
}

/// Returns what a response means for its client. Being sent to the leader is not a failure.
fn reply(response: &Response) -> Reply {
    match response {
        Err(error) if error.forward_to_leader().is_some() => Reply::Redirected,
        response => Reply::of(response),
    }
}

async fn start_node(
    id: u64,
    registry: &Registry,
    switchboard: &Switchboard,
) -> Result<Server, Box<dyn Error>> {
    let config =
        Config { snapshot_policy: SnapshotPolicy::LogsSinceLast(500), ..Config::default() };
    let config = Arc::new(config.validate()?);
    let (network, log, machine) = (switchboard.of(id), Log::default(), Machine::default());

    // This process has three nodes, so each node's metrics get labels. A single node needs none.
    let registry = registry.scope([("group", "sums/0"), ("replica", &id.to_string())])?;
    // openraft: elections, lag, commits, RPCs and snapshots
    let probe = Probe::<Types>::register(&registry, id)?;
    let (network, log) = (probe.network(network), probe.log(log));
    let raft = Raft::new(id, config, network, log, probe.state_machine(machine)).await?;
    let raft = probe.follow(raft);

    switchboard.ports().nodes.insert(id, raft.clone());
    Ok(Server { raft, requests: probe.requests() })
}

/// Writes `number` through `node`, or through the leader if that is another node. Returns the node
/// that accepted the write.
async fn write<'a>(
    nodes: &'a [Server],
    mut node: &'a Server,
    number: u64,
) -> Result<&'a Server, Box<dyn Error>> {
    let deadline = Instant::now() + Duration::from_secs(30);
    // There is no leader at first, and leadership can change at any time.
    while let Err(error) = node.write(number).await {
        if error.forward_to_leader().is_none() || Instant::now() > deadline {
            return Err(error.into());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
        let is_leader = |node: &&Server| node.raft.metrics().borrow().state.is_leader();
        node = nodes.iter().find(is_leader).unwrap_or(node);
    }
    Ok(node)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (registry, switchboard) = (Registry::new(), Switchboard::default());
    let engine = Engine::builder().registry(&registry).start()?;
    let mut nodes = Vec::new();
    for id in 1..=3 {
        nodes.push(start_node(id, &registry, &switchboard).await?);
    }
    nodes[0].raft.initialize(BTreeMap::from([(1, ()), (2, ()), (3, ())])).await?;
    let mut leader = &nodes[0];
    for number in 0..1_000 {
        leader = write(&nodes, leader, number).await?;
    }
    let leader = &leader.raft;
    let timeout = Some(Duration::from_secs(30));
    leader.take_snapshot(SnapshotTrigger::Manual).await?;
    leader.wait(timeout).metrics(|metrics| metrics.snapshot.is_some(), "a snapshot").await?;

    // Print the Raft metrics, without comments, histogram buckets or tachometer's own metrics.
    let mut text = Vec::new();
    TextEncoder::new().encode(&engine.refresh(), &mut text);
    for line in String::from_utf8_lossy(&text).lines() {
        if !line.starts_with('#') && !line.contains("_bucket{") && !line.starts_with("tachometer_")
        {
            println!("{line}");
        }
    }
    for node in &nodes {
        node.raft.shutdown().await?;
    }
    Ok(())
}
