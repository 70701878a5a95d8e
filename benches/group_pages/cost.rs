//! What monitoring with the defaults of `tachometer::start` costs a real node, in health and while a peer is dead.
//!
//! The CPU time is that of all threads but the Raft loop, and includes the scrapes. The memory includes what `raft`
//! itself allocates after its nodes are made.

use crate::process::{Process, start_three};
use crate::{BUSY_GROUPS, Result, node};
use std::time::{Duration, Instant};
use test_support::http::client::Client;

const SCRAPE_INTERVAL: Duration = Duration::from_secs(15);

/// Returns the size of a scrape with gzip.
fn scrape(node: &Process) -> Result<usize> {
    let mut client = Client::connect(node.listener);
    client.send("GET /metrics HTTP/1.1\r\nHost: bench\r\nAccept-Encoding: gzip\r\n\r\n");
    match client.read_binary_response() {
        (response, body) if response.status == 200 => Ok(body.len()),
        (response, _) => Err(format!("a scrape got the status {}", response.status).into()),
    }
}

fn served_groups(nodes: &[Process]) -> Result<usize> {
    let mut served = 0;
    for node in nodes {
        let text = Client::connect(node.listener).get_until_close("/metrics").body;
        let line = text.lines().find(|line| {
            line.starts_with("raft_groups{") && line.contains(r#"condition="serving""#)
        });
        served += line
            .and_then(|line| line.rsplit(' ').next())
            .ok_or("no groups are counted")?
            .parse::<usize>()?;
    }
    Ok(served)
}

/// Scrapes the first node this many times, and prints its costs. Fails unless all `groups` are then served.
fn run_phase(nodes: &mut [Process], name: &str, scrapes: u32, groups: usize) -> Result {
    let (began, before) = (Instant::now(), nodes[0].usage()?);
    let mut largest = 0;
    for _ in 0..scrapes {
        std::thread::sleep(SCRAPE_INTERVAL);
        largest = largest.max(scrape(&nodes[0])?);
    }
    let (after, seconds) = (nodes[0].usage()?, began.elapsed().as_secs_f64());
    println!(
        "{name} ({seconds:.0} s): {:.2} % of a core, {:.1} KB per group, scrapes of up to {:.0} KB with gzip",
        100.0 * (after.cpu_seconds - before.cpu_seconds) / seconds,
        after.resident_bytes / 1e3 / groups as f64,
        largest as f64 / 1e3,
    );
    let served = served_groups(nodes)?;
    if served != groups {
        return Err(
            format!("after the phase {name:?}, {served} of {groups} groups are served").into()
        );
    }
    Ok(())
}

pub fn measure(groups: usize) -> Result {
    println!("node 1 of three, each with {groups} groups of which {BUSY_GROUPS} are busy");
    let mut nodes = start_three(node::ELECTION_TICKS, groups, "")?;
    run_phase(&mut nodes, "start", 6, groups)?;
    run_phase(&mut nodes, "health", 3, groups)?;
    // Dropping a process kills it.
    nodes.truncate(2);
    run_phase(&mut nodes, "a dead node", 6, groups)
}
