//! The calls of the probe for any consensus loop, and the series that they feed.

use std::time::Duration;
use tachometer::Stamp;
use tachometer::catalogue::raft::{Rpc, RpcError};
use tachometer::facade::consensus::{Node, Probe, Request, Role};
use tachometer::testing::Collector;

const MS: u64 = 1_000_000;
const OK: &[(&str, &str)] = &[("result", "ok")];
const ERROR: &[(&str, &str)] = &[("result", "error")];

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn win_election(test: &Collector, node: &mut Node) {
    node.set_role(1, Role::PreCandidate);
    node.set_role(2, Role::Candidate);
    for peer in [2, 3] {
        let vote = node.sent(peer, Rpc::Vote, 0);
        test.advance(ms(1));
        node.answered(peer, Some(vote));
    }
    node.set_role(2, Role::Leader);
    node.tick();
}

/// Takes 2 ms to append the entry at `index`, 3 ms to replicate it, and 4 ms to apply it.
fn commit(test: &Collector, node: &mut Node, index: u64) {
    node.tick();
    node.append_began(index..index + 1, 100);
    test.advance(ms(2));
    node.append_ended();
    let request = node.sent(2, Rpc::AppendEntries, 100);
    test.advance(ms(3));
    node.accepted(2, Some(request), index);
    node.committed(index);
    node.apply_began(index..index + 1);
    test.advance(ms(4));
    node.apply_ended(index);
}

fn leader(test: &Collector, _: &Probe, mut node: Node) {
    node.set_peer_timeout(10);
    win_election(test, &mut node);
    for index in 1..=3 {
        node.proposed(index..index + 1, ms(1));
        commit(test, &mut node, index);
    }
    node.sent(3, Rpc::AppendEntries, 100);
    node.answered(3, Some(Request::untimed(Rpc::AppendEntries)));
    node.matched(3, 1);
    node.sent(3, Rpc::AppendEntries, 200);
    node.failed(3, Rpc::AppendEntries, RpcError::Timeout);

    let now = test.total();
    now.assert_gauge("raft_node_info", &[("node", "1")], 1.0);
    now.assert_gauge("raft_current_term", &[], 2.0);
    now.assert_gauge("raft_serving", &[], 1.0);
    now.assert_gauge("raft_follower_lag_entries", &[("follower", "3")], 2.0);
    now.assert_counter("raft_elections_total", &[("result", "won")], 1);
    now.assert_counter("raft_entries_committed_total", &[], 3);
    now.assert_counter("raft_append_entries_sent_bytes_total", &[("peer", "2")], 300);
    now.assert_counter("raft_rpc_errors_total", &[("peer", "3"), ("error", "timeout")], 1);
    now.assert_histogram("raft_log_append_duration_seconds", &[]).count(3).max(2 * MS);
    now.assert_histogram("raft_rpc_duration_seconds", &[("rpc", "append_entries")])
        .count(3)
        .max(3 * MS);
    now.assert_histogram("raft_apply_duration_seconds", &[]).count(3).max(4 * MS);
    now.assert_histogram("raft_write_duration_seconds", &[]).count(3).max(10 * MS);

    node.set_members(&[&[1, 2, 3]], &[4]);
    node.set_accepting(false);
    let now = test.total();
    now.assert_counter("raft_config_changes_total", &[("change", "add_node")], 1);
    now.assert_gauge("raft_serving", &[], 0.0);
}

fn writes(test: &Collector, probe: &Probe, mut node: Node) {
    let writes = probe.writes();
    win_election(test, &mut node);
    let write = writes.start().waited(ms(1));
    commit(test, &mut node, 1);
    test.advance(ms(5));
    write.succeeded(1);
    let cut = test.cut();
    cut.assert_counter("raft_proposals_total", OK, 1);
    cut.assert_histogram("raft_write_duration_seconds", &[]).count(1).max(15 * MS);
    for (stage, millis) in
        ["waiting", "log_write", "replication", "apply", "response"].into_iter().zip(1..)
    {
        cut.assert_counter("raft_write_stage_seconds_total", &[("stage", stage)], millis * MS);
    }

    let first = Stamp::now();
    test.advance(ms(1));
    let (arrivals, batch) = ([(first, 1), (Stamp::now(), 2)], writes.start());
    commit(test, &mut node, 2);
    batch.succeeded_each(2, arrivals);
    drop(writes.start().commands(4));
    let cut = test.cut();
    cut.assert_counter("raft_proposals_total", OK, 3);
    cut.assert_counter("raft_proposals_total", ERROR, 4);
    cut.assert_histogram("raft_write_duration_seconds", &[]).count(3).sum((28 * MS).into());
}

fn reads(test: &Collector, probe: &Probe, mut node: Node) {
    let reads = probe.reads();
    win_election(test, &mut node);
    let mut read = reads.start().waited(ms(1));
    test.advance(ms(2));
    read.confirmed();
    test.advance(ms(4));
    read.succeeded();
    drop(reads.start());
    let now = test.total();
    now.assert_counter("raft_reads_total", OK, 1);
    now.assert_counter("raft_reads_total", ERROR, 1);
    now.assert_counter("raft_read_stage_seconds_total", &[("stage", "apply")], 4 * MS);
    now.assert_histogram("raft_read_duration_seconds", OK).count(1).max(7 * MS);
}

fn follower(test: &Collector, _: &Probe, mut node: Node) {
    node.set_role(2, Role::Follower(3));
    node.install_began(11..11, 0);
    node.append_ended();
    node.committed(10);
    node.set_applied(10);

    node.turn_began();
    drop(node.call(false));
    let mut together = node.together();
    together.received(3);
    together.append_began(11..13, 200);
    drop(together);
    node.append_continues(1);
    node.turn_ended();
    test.advance(ms(6));
    node.appends_ended(1);

    node.committed(12);
    node.append_and_apply_began(13..14, 100, 11..13);
    test.advance(ms(80));
    node.append_ended();
    node.apply_ended(12);

    let now = test.total();
    now.assert_gauge("raft_current_leader", &[], 3.0);
    now.assert_gauge("raft_purged_index", &[], 10.0);
    now.assert_gauge("raft_last_applied", &[], 12.0);
    now.assert_gauge("raft_commit_index", &[], 12.0);
    now.assert_gauge("raft_last_log_index", &[], 13.0);
    now.assert_counter("raft_append_entries_received_total", &[("peer", "3")], 1);
    now.assert_counter("raft_snapshot_transfers_total", &[("direction", "receive"), OK[0]], 1);
    now.assert_counter("raft_append_or_apply_seconds_total", &[], 80 * MS);
    now.assert_histogram("raft_log_append_duration_seconds", &[]).count(1).max(6 * MS);
}

fn idle_stuck_and_stopped(test: &Collector, probe: &Probe, mut node: Node) {
    let gauge_after_10s = |name| {
        for _ in 0..10 {
            test.advance(ms(1_000));
            test.cut();
        }
        test.engine().snapshot().gauge(name).ok()
    };
    node.set_role(2, Role::Follower(3));
    node.idle();
    assert_eq!(gauge_after_10s("raft_loop_stalled_seconds"), Some(0.0));
    node.tick();
    assert!(gauge_after_10s("raft_loop_stalled_seconds") > Some(3.0));
    assert_eq!(probe.metrics().running.value(), 1.0);
    drop(node);
    assert_eq!(gauge_after_10s("raft_running"), Some(0.0));
    probe.unregister();
    assert_eq!(gauge_after_10s("raft_commit_index"), None);
}

fn main() -> Result<(), tachometer::Error> {
    for scenario in [leader, writes, reads, follower, idle_stuck_and_stopped] {
        let test = Collector::new();
        test.advance(ms(1_000));
        test.clock().drive_timers(|| {
            let probe = Probe::register(test.registry())?.always_ticks();
            let mut node = probe.start(1);
            node.restore_members(&[&[1, 2, 3]], &[]);
            node.set_log(1..1, 0);
            node.set_role(1, Role::Leaderless);
            node.tick();
            Ok::<_, tachometer::Error>(scenario(&test, &probe, node))
        })?;
    }
    Ok(())
}
