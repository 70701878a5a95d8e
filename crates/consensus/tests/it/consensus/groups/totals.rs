//! Totals stay exact while groups are promoted and demoted under load.

use super::Leader;
use crate::ready_loop::writer;
use raft::RawNode;
use raft::storage::MemStorage;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tachometer::catalogue::raft::{Rpc, RpcError};
use tachometer::facade::consensus::{Groups, Reply};
use tachometer::{Engine, ManualClock, Registry, Value};
use test_support::manual_engine_with_clock;

/// The name, the labels and the creation time of a series.
type Identity = (String, Vec<(String, String)>, Duration);

/// The last count of each series that any snapshot has had.
struct Totals {
    engine: Engine,
    clock: ManualClock,
    counts: BTreeMap<Identity, u64>,
}

impl Totals {
    fn of(registry: &Registry) -> Totals {
        let clock = ManualClock::at(Duration::from_secs(1_000));
        Totals {
            engine: manual_engine_with_clock(registry, &clock),
            clock,
            counts: BTreeMap::new(),
        }
    }

    fn refresh(&mut self) {
        self.clock.advance(Duration::from_secs(1));
        for series in self.engine.refresh().series() {
            let count = match series.value {
                Value::Counter(count) => count,
                Value::Histogram(histogram) => histogram.count(),
                _ => continue,
            };
            let name = series.definition.name.clone();
            self.counts.insert((name, series.labels.to_vec(), series.created), count);
        }
    }

    fn counts(&self, name: &str) -> impl Iterator<Item = u64> {
        self.counts.iter().filter(move |(series, _)| series.0 == name).map(|(_, count)| *count)
    }

    fn assert(&mut self, expected: &[(&str, u64)]) {
        // A series waits for the final value of its predecessor.
        for _ in 0..3 {
            self.refresh();
        }
        for (name, total) in expected {
            assert_eq!(self.counts(name).sum::<u64>(), *total, "{name}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_update_is_in_one_series_while_threads_record() {
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let mut totals = Totals::of(&registry);
        let groups = Groups::register(&registry).unwrap();
        let names = ["a", "b", "sampled"];
        let mut leaders = names.map(|name| Leader::start(&groups.group(name)));
        drop(leaders[2].probe.clone().sampled_timing());
        let is_done = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            for leader in &mut leaders {
                scope.spawn(move || {
                    let reads = leader.probe.reads();
                    while !is_done.load(Relaxed) {
                        leader.write(Reply::Served);
                        reads.start().succeeded();
                        leader.node.failed(2, Rpc::AppendEntries, RpcError::Timeout);
                    }
                });
            }
            for round in 0..100 {
                groups.pin(names[round % 3]);
                groups.unpin(names[(round + 2) % 3]);
                totals.refresh();
            }
            is_done.store(true, Relaxed);
        });
        let writes = leaders.iter().map(|leader| leader.index).sum();
        totals.assert(&[
            ("raft_proposals_total", writes),
            ("raft_requests_total", writes),
            ("raft_reads_total", writes),
            ("raft_entries_committed_total", writes),
            ("raft_rpc_errors_total", writes),
            ("raft_write_duration_seconds", writes),
            ("raft_request_duration_seconds", writes),
            ("raft_read_duration_seconds", writes),
            ("raft_commit_latency_seconds", writes),
            ("raft_log_append_duration_seconds", writes),
            ("raft_apply_duration_seconds", writes),
            ("raft_rpc_duration_seconds", 2 * writes),
            ("raft_append_entries_sent_total", 2 * writes),
            ("raft_follower_entries_replicated_total", 2 * writes),
            ("raft_rpc_requests_total", 3 * writes),
        ]);
        assert!(totals.counts("raft_entries_committed_total").count() > names.len());
    });
}

#[test]
fn heartbeats_are_in_the_next_snapshot() {
    super::Host::with(40, |host| {
        let sent = host.engine.snapshot().counter("raft_append_entries_sent_total").unwrap();
        assert_eq!(sent, 40 * 25 * 2);
    });
}

#[test]
fn nodes_of_the_raft_crate_are_counted_once() {
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let mut totals = Totals::of(&registry);
        let groups_of = |id: u64| {
            Groups::register(&registry.scope([("replica", id.to_string())]).unwrap()).unwrap()
        };
        let mut write = writer!(|node: RawNode<MemStorage>| {
            let scope = groups_of(node.raft.id).group("orders/7");
            tachometer::facade::raft::Probe::register(&scope).unwrap().follow(node)
        });
        for round in 0..30 {
            groups_of(1 + round % 3).pin("orders/7");
            groups_of(1 + (round + 2) % 3).unpin("orders/7");
            write();
            totals.refresh();
        }
        // The leader has also appended an empty entry.
        totals.assert(&[
            ("raft_proposals_total", 30),
            ("raft_write_duration_seconds", 30),
            ("raft_entries_committed_total", 3 * 31),
            ("raft_elections_total", 1),
        ]);
    });
}
