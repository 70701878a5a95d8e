//! The optional calls of the adapter for tikv's `raft`.

use raft::storage::MemStorage;
use raft::{Config, RawNode};
use std::error::Error;
use std::time::Duration;
use tachometer::facade::raft::{Probe, ProbedNode};
use tachometer::testing::Collector;

type Result = std::result::Result<(), Box<dyn Error>>;

const MS: Duration = Duration::from_millis(1);

/// Takes 2 ms for an append, and 4 ms for an apply. Before each, other work takes 1 ms.
fn handle_ready(test: &Collector, node: &mut ProbedNode<MemStorage>) -> Result {
    node.tick();
    while node.has_ready() {
        let (storage, ready) = (node.store().clone(), node.ready());
        if !ready.entries().is_empty() {
            test.advance(MS);
            node.appending();
            storage.wl().append(ready.entries())?;
            test.advance(2 * MS);
        }
        if !node.advance(ready).committed_entries().is_empty() {
            test.advance(MS);
            node.applying();
            test.advance(4 * MS);
        }
        node.advance_apply();
    }
    Ok(())
}

/// Whether the application `reports` its requests or the adapter infers them, each counts once.
fn serve(test: &Collector, reports: bool) -> Result {
    let probe = Probe::register(test.registry())?.always_ticks();
    let (writes, reads) = reports.then(|| (probe.writes(), probe.reads())).unzip();
    let storage = MemStorage::new_with_conf_state(([7], []));
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let mut node = probe.follow(RawNode::new(&Config::new(7), storage, &logger)?);
    node.campaign()?;
    handle_ready(test, &mut node)?;
    test.cut();

    if let (Some(writes), Some(reads)) = (writes, reads) {
        let write = writes.start();
        test.advance(3 * MS);
        node.propose(Vec::new(), vec![1])?;
        handle_ready(test, &mut node)?;
        write.succeeded(2);
        let read = reads.start();
        node.read_index(vec![1]);
        handle_ready(test, &mut node)?;
        read.succeeded();
    } else {
        test.advance(3 * MS);
        node.propose_after(3 * MS, Vec::new(), vec![1])?;
        handle_ready(test, &mut node)?;
        node.read_index(vec![1]);
        handle_ready(test, &mut node)?;
    }
    node.idle();
    test.advance(10_000 * MS);

    let cut = test.cut();
    cut.assert_counter("raft_proposals_total", &[("result", "ok")], 1);
    cut.assert_counter("raft_reads_total", &[("result", "ok")], 1);
    cut.assert_histogram("raft_log_append_duration_seconds", &[]).count(1).sum(2_000_000);
    cut.assert_histogram("raft_apply_duration_seconds", &[]).count(1).sum(4_000_000);
    cut.assert_histogram("raft_write_duration_seconds", &[]).count(1).sum(11_000_000);
    cut.assert_gauge("raft_loop_stalled_seconds", &[], 0.0);
    Ok(())
}

fn main() -> Result {
    for reports in [false, true] {
        let test = Collector::new();
        test.advance(1_000 * MS);
        test.clock().drive_timers(|| serve(&test, reports))?;
    }
    Ok(())
}
