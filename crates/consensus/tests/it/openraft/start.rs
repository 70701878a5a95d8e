//! Tests that recording a node's metrics with a `Probe` does not make the node read its log at
//! startup.

use crate::openraft::TIMEOUT;
use crate::openraft::network::Switchboard;
use crate::openraft::store::{Log, Machine, Types};
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _, RaftStateMachine as _};
use openraft::{CommittedLeaderId, Config, Entry, EntryPayload, LogId, Membership, Raft, Vote};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tachometer::Registry;
use tachometer::facade::openraft::Probe;
use test_support::text_format::{parse, value};
use test_support::{manual_engine, render_text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_probe_reports_the_log_size_without_reading_the_log_at_startup() {
    const ENTRIES: u64 = 20_000;
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let mut entries_read = Vec::new();
    for probe in [Probe::off(), Probe::<Types>::register(&registry, 1).expect("a node")] {
        let (mut log, mut machine) = (Log::default(), Machine::default());
        let entry = |index| {
            let payload = match index {
                0 => EntryPayload::Membership(Membership::new(vec![[1, 2, 3].into()], ())),
                _ => EntryPayload::Normal(index),
            };
            Entry { log_id: LogId::new(CommittedLeaderId::new(1, 1), index), payload }
        };
        let entries: Vec<Entry<Types>> = (0..ENTRIES).map(entry).collect();
        log.blocking_append(entries.clone()).await.expect("a log in memory");
        log.save_vote(&Vote::new_committed(1, 1)).await.expect("a log in memory");
        machine.apply(entries).await.expect("the entries are applied");
        let read_count = log.entries_read.clone();
        let network = probe.network(Switchboard::default().of(1));
        let log = probe.log(log);
        let config = Arc::new(Config::default());
        let raft = Raft::new(1, config, network, log, probe.state_machine(machine)).await;
        entries_read.push(read_count.load(Ordering::SeqCst));
        let node = probe.follow(raft.expect("a node"));
        if probe.is_on() {
            let started_at = Instant::now();
            let sample =
                |name: &str| value(&parse(&render_text(&engine)), name, &[]).map(str::to_owned);
            while sample("raft_log_entries") != Some(ENTRIES.to_string()) {
                assert!(started_at.elapsed() < TIMEOUT, "{:?}", sample("raft_log_entries"));
                tokio::time::sleep(Duration::from_millis(20)).await;
                engine.refresh();
            }
        }
        node.shutdown().await.expect("the node shuts down");
    }
    // Allow reads of up to a tenth of the log, because the node itself may read entries for
    // replication at any time.
    assert!(
        entries_read.iter().all(|entries_read| *entries_read < ENTRIES as usize / 10),
        "without and with the probe: {entries_read:?}"
    );
}
