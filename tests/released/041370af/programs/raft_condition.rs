//! The adapter for tikv's `raft` exports a node's ID, whether it serves, and its writes.

use raft::storage::MemStorage;
use raft::{Config, RawNode};
use std::error::Error;
use tachometer::facade::raft::{Probe, ProbedNode};
use tachometer::{Engine, Registry};

type Result = std::result::Result<(), Box<dyn Error>>;

fn handle_ready(node: &mut ProbedNode<MemStorage>) -> Result {
    while node.has_ready() {
        let (storage, ready) = (node.store().clone(), node.ready());
        storage.wl().append(ready.entries())?;
        if let Some(state) = ready.hs() {
            storage.wl().set_hardstate(state.clone());
        }
        node.advance_append(ready);
        node.advance_apply();
    }
    Ok(())
}

fn main() -> Result {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).start()?;
    let storage = MemStorage::new_with_conf_state(([7], []));
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let probe = Probe::register(&registry)?;
    let mut node = probe.follow(RawNode::new(&Config::new(7), storage, &logger)?);
    node.campaign()?;
    handle_ready(&mut node)?;
    for number in 0..10 {
        node.propose(Vec::new(), vec![number])?;
        handle_ready(&mut node)?;
    }
    released::server::wait_until("a serving leader", || {
        node.tick();
        engine.refresh().gauge("raft_serving").ok() == Some(1.0)
    });

    let now = engine.refresh();
    assert_eq!(now.gauge_with("raft_node_info", &[("node", "7")])?, 1.0);
    assert_eq!(now.gauge("raft_member")?, 1.0);
    assert_eq!(now.gauge("raft_quorum_absent_seconds")?, 0.0);
    assert_eq!(now.counter_with("raft_proposals_total", &[("result", "ok")])?, 10);
    assert_eq!(now.histogram("raft_write_duration_seconds")?.count(), 10);
    probe.unregister();
    Ok(())
}
