//! Runs three nodes of tikv's `raft`, stops the leader, and prints the Raft series of all nodes.
//!
//! `cargo run --example raft --features raft`

mod cluster;

use cluster::{Cluster, ELECTION_TICKS, Result};
use tachometer::facade::consensus::Reply;
use tachometer::{Engine, Registry, TextEncoder};

fn main() -> Result {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).own_metrics(false).start()?;
    let mut cluster = Cluster::of_three(&registry)?;
    let first_leader = elect_and_commit(&mut cluster, 100)?;
    cluster.nodes.remove(&first_leader);
    elect_and_commit(&mut cluster, 100)?;
    cluster.start(first_leader)?;
    cluster.run(ELECTION_TICKS)?;

    let snapshot = engine.refresh();
    assert_eq!(snapshot.counter_with("raft_proposals_total", &[("result", "ok")])?, 200);
    assert_eq!(snapshot.counter_with("raft_elections_total", &[("result", "won")])?, 2);
    let served = [("operation", "write"), ("result", "ok")];
    assert_eq!(snapshot.counter_with("raft_requests_total", &served)?, 200);
    let mut output = Vec::new();
    TextEncoder::new().encode(&snapshot, &mut output);
    print!("{}", String::from_utf8(output)?);
    Ok(())
}

/// Waits for an election, commits `entries` entries, and returns the leader's id.
fn elect_and_commit(cluster: &mut Cluster, entries: u64) -> Result<u64> {
    cluster.run(2 * ELECTION_TICKS)?;
    let leader = cluster.leader().ok_or("no leader")?.raft.id;
    let (probe, _) = &cluster.persistent[&leader];
    let requests = probe.requests();
    for number in 0..entries {
        // This handler redirects no client, so each of its errors is a failure.
        requests.write(|| write(cluster, number), Reply::of)?;
    }
    Ok(leader)
}

/// Handles a client's write, and returns when it has been applied.
fn write(cluster: &mut Cluster, number: u64) -> Result {
    let leader = cluster.leader().ok_or("no leader")?;
    leader.propose(Vec::new(), number.to_le_bytes().to_vec())?;
    let index = leader.raft.raft_log.last_index();
    cluster.run(1)?;
    let applied = cluster.leader().ok_or("no leader")?.raft.raft_log.applied;
    if applied >= index { Ok(()) } else { Err("the write has timed out".into()) }
}
