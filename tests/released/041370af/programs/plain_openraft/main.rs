//! Three nodes of openraft 0.10 that keep openraft's own `Raft` type, have a log that times itself,
//! and give the sizes of their entries.

mod network;
mod store;

use network::{Network, Node};
use openraft::type_config::alias::EntryOf;
use openraft::{Config, Raft};
use openraft_0_10 as openraft;
use released::server::wait_until;
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use store::{Log, Machine, Types};
use tachometer::facade::openraft_0_10::{Contents, Probe};
use tachometer::{Engine, Registry, Snapshot};

const WRITES: u64 = 100;

pub struct Sizes;

impl Contents<Types> for Sizes {
    fn bytes(&self, _: &EntryOf<Types>) -> u64 {
        8
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (registry, network) = (Registry::new(), Network::default());
    let engine = Engine::builder().registry(&registry).start()?;
    // Node 1 leads throughout, and keeps its lease even if the machine stalls.
    let config = Config {
        election_timeout_min: 600_000,
        election_timeout_max: 601_000,
        ..Config::default()
    };
    let config = Arc::new(config.validate()?);
    let mut wrappers = Vec::new();
    for id in 1..=3 {
        let scope = registry.scope([("replica", id.to_string())])?;
        let probe = Probe::<Types, _>::with_contents(&scope, id, Sizes)?;
        let log = probe.log(Log::new(probe.append_timer())).times_itself();
        let machine = probe.state_machine(Machine::default());
        let raft: Node =
            Raft::new(id, config.clone(), probe.network(network.clone()), log, machine).await?;
        wrappers.push(probe.follow(raft.clone()));
        network.nodes().insert(id, raft);
    }
    let leader = network.nodes()[&1].clone();
    leader.initialize(BTreeMap::from([(1, ())])).await?;
    let timeout = Some(Duration::from_secs(60));
    leader.wait(timeout).applied_index_at_least(Some(1), "the first term").await?;
    for id in [2, 3] {
        leader.add_learner(id, (), true).await?;
    }
    leader.change_membership([1, 2, 3], false).await?;
    for number in 0..WRITES {
        leader.client_write(number).await?;
    }

    let gauge = |now: &Snapshot, name, replica| now.gauge_with(name, &[("replica", replica)]).ok();
    let successes = [("replica", "1"), ("result", "ok")];
    wait_until("a serving leader that has counted its writes", || {
        let now = engine.refresh();
        now.counter_with("raft_proposals_total", &successes).ok() == Some(WRITES)
            && gauge(&now, "raft_serving", "1") == Some(1.0)
            && gauge(&now, "raft_member", "2") == Some(1.0)
            && gauge(&now, "raft_log_bytes", "1") >= Some(8.0 * WRITES as f64)
    });
    let now = engine.refresh();
    assert_eq!(gauge(&now, "raft_serving", "2"), Some(0.0));
    assert_eq!(now.gauge_with("raft_node_info", &[("replica", "2"), ("node", "2")])?, 1.0);
    let count = |name| now.histogram_with(name, &[("replica", "1")]).map(|times| times.count());
    assert!(count("raft_log_append_duration_seconds")? >= WRITES);
    assert!(count("raft_write_duration_seconds")? > 0);
    assert!(now.counter_with("raft_append_entries_sent_bytes_total", &[("peer", "2")])? > 0);
    for node in &wrappers {
        node.shutdown().await?;
    }
    Ok(())
}
