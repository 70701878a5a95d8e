//! Many Raft groups in one process, with default settings, a history and the built-in rules.
//!
//! Usage: `cargo bench --bench groups -- ARGUMENTS`, with one of these:
//!
//! - `watch GROUPS [BUSY] [idle] [peer|quorum|slow|hung] [one] [requests] [churn] [real] [rows] [5s]`: the CPU time,
//!   the memory and the scrape of monitoring, in health and with that fault in all groups, or in `one`. Only `BUSY` groups
//!   have writes. The others tick, unless they are `idle`. With `requests`, the groups report the requests of
//!   their clients. `churn` replaces a group every two seconds, and `real` uses the system's clock. With `rows`, the
//!   groups share their series through `Groups`. `5s` sets `engine.interval`.
//! - `scrape GROUPS`: the size of `/metrics` in full, summed over all groups, and limited to the
//!   ten worst groups.
//!
//! With a manual clock, snapshots, the history and the rules all run inside `Engine::refresh`. The
//! CPU time of that call therefore corresponds to that of the monitoring threads in a real process.
//!
//! Each group has a real probe. A busy one replicates to two followers and commits ten entries per
//! second. For `scrape`, one group in a hundred has no quorum.

#[path = "groups/host.rs"]
mod host;
#[path = "groups/watch.rs"]
mod watch;

use bench_harness::Result;
use host::{Fault, Host, Load, Setup};
use std::time::Duration;
use tachometer::{Engine, EngineBuilder, Listener, ManualClock, Registry, Worst};

const START_UNIX_TIME: Duration = Duration::from_secs(1_800_000_000);
/// One group in this many has no quorum.
const FAULTY_EVERY: usize = 100;
const USAGE: &str = "usage: groups watch GROUPS [BUSY] [idle] [peer|quorum|slow|hung] [one] \
                     [requests] [churn] [real] [rows] [5s] | scrape GROUPS";
const SCRAPE_INTERVAL: Duration = Duration::from_secs(15);

fn main() -> Result {
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    match &args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["watch", groups, words @ ..] => watch::measure(groups.parse()?, words),
        ["scrape", groups] => {
            measure_scrape_size(groups.parse()?)?;
            measure_worst_groups_size(groups.parse()?)
        }
        _ => Err(USAGE.into()),
    }
}

/// A host of busy groups, and its engine.
struct Node {
    host: Host,
    engine: Engine,
}

impl Node {
    fn start(group_count: usize, engine: EngineBuilder) -> Result<Node> {
        let registry = Registry::new();
        let clock = ManualClock::at(START_UNIX_TIME);
        let mut host = Host::start(
            Setup::full_series(&registry),
            Some(clock.clone()),
            std::iter::repeat_n(Load::Busy, group_count),
        )?;
        host.groups
            .iter_mut()
            .step_by(FAULTY_EVERY)
            .for_each(|group| group.fault = Some(Fault::Quorum));
        let engine = engine.registry(&registry).own_metrics(true).manual(&clock);
        let engine = engine.label("service", "broker").start()?;
        Ok(Node { host, engine })
    }
}

/// Prints the size of `/metrics` with all series, and with the Raft series summed over groups.
fn measure_scrape_size(groups: usize) -> Result {
    let mut node = Node::start(groups, Engine::builder())?;
    for _ in 0..60 {
        node.host.run_one_second();
        node.host.timed(|| node.engine.refresh());
    }
    let summed = Listener::builder().sum_over("group", ["raft_*"]);
    for (name, builder) in [("all series", Listener::builder()), ("with sum_over", summed)] {
        let response = builder.responder(&node.engine)?.respond("GET", "/metrics?refresh=0", []);
        let status = response.status();
        let megabytes = response.body().len() as f64 / 1e6;
        println!("/metrics for {groups} groups, {name}: status {status}, {megabytes:.1} MB");
    }
    Ok(())
}

/// Scrapes every 15 s, and prints the size of `/metrics` when only the ten worst groups are
/// exported.
///
/// After the second scrape, ten different groups become the slowest. Later responses therefore
/// contain both the old and the new worst groups, and then the final values of the old groups.
fn measure_worst_groups_size(groups: usize) -> Result {
    const COUNT: usize = 10;
    let engine =
        Engine::builder().export_worst(Worst::new("group", COUNT).handover(SCRAPE_INTERVAL));
    let mut node = Node::start(groups, engine)?;
    let responder = Listener::builder().responder(&node.engine)?;
    for second in 1..=5 * SCRAPE_INTERVAL.as_secs() {
        let slow_group_count = if second > 2 * SCRAPE_INTERVAL.as_secs() { COUNT } else { 0 };
        for group in node.host.groups.iter_mut().rev().take(slow_group_count) {
            group.fault = Some(Fault::Slow);
        }
        node.host.run_one_second();
        if second % SCRAPE_INTERVAL.as_secs() != 0 {
            continue;
        }
        node.host.timed(|| node.engine.refresh());
        let kilobytes = |format: &str, encoding: &str| {
            let headers = [("accept", format.as_bytes()), ("accept-encoding", encoding.as_bytes())];
            let response = responder.respond("GET", "/metrics?refresh=0", headers);
            match response.status() {
                200 => Ok(response.body().len() as f64 / 1e3),
                status => Err(format!("/metrics has status {status}")),
            }
        };
        println!(
            "/metrics for {groups} groups, the worst {COUNT}, after {second} s: {:.0} KB as text, \
             {:.1} KB with gzip, {:.1} KB as OpenMetrics with gzip",
            kilobytes("text/plain", "identity")?,
            kilobytes("text/plain", "gzip")?,
            kilobytes("application/openmetrics-text", "gzip")?
        );
    }
    Ok(())
}
