//! Compares every duration that comes from events with the times of a scripted run.

use std::time::{Duration, SystemTime};

use hotstuff_rs::hotstuff::types::PhaseCertificate;
use hotstuff_rs::types::block::Block;
use hotstuff_rs::types::data_types::BlockHeight;
use tachometer::{Engine, Registry};

use super::*;
use crate::hotstuff::mempool::Confirmations;
use crate::hotstuff::transaction::{Transaction, block_data};

/// Replica 1. Its events are a minute old when they are handled, which must affect only the wait
/// of its clients. The methods take times in milliseconds since the start of the script.
struct Script {
    engine: Engine,
    observer: Arc<Observer>,
    confirmations: Arc<Confirmations>,
    start: SystemTime,
}

fn transaction(account: u64) -> Transaction {
    Transaction { account, nonce: 1, value: [0; 16] }
}

fn block(accounts: &[u64]) -> Block {
    let transactions: Vec<_> = accounts.iter().copied().map(transaction).collect();
    let (data, hash) = block_data(&transactions);
    Block::new(BlockHeight::new(9), PhaseCertificate::genesis_pc(), hash, data)
}

impl Script {
    fn new() -> Self {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let probe = Probe::register(&registry, 1).expect("the metrics register");
        let confirmations = Arc::<Confirmations>::default();
        let ledger =
            Ledger::new(1, confirmations.clone(), Store::new(probe.clone()), probe.clone());
        let start = SystemTime::now() - Duration::from_secs(60);
        Self { engine, observer: Observer::new(1, Arc::new(ledger), probe), confirmations, start }
    }

    fn at(&self, ms: u64) -> SystemTime {
        self.start + Duration::from_millis(ms)
    }

    /// Returns a histogram's count, and its sum rounded to microseconds, in milliseconds.
    fn recorded(&self, name: &str, labels: &[(&str, &str)]) -> (u64, f64) {
        let name = format!("hotstuff_{name}_duration_seconds");
        let snapshot = self.engine.refresh();
        let histogram = snapshot.histogram_with(&name, labels).expect("a histogram");
        (histogram.count(), (histogram.sum() as f64 / 1e3).round() / 1e3)
    }
}

#[test]
fn the_durations_and_stages_of_a_commit_are_exact() {
    let script = Script::new();
    let ledger = &script.observer.ledger;
    // Transaction 1 is in the block twice, 3 arrived during a pause, 4 never reached this replica,
    // and 5 is not in the block.
    let block = block(&[1, 1, 2, 3, 4]);
    for (account, arrived_at) in [(1, Some(10)), (2, Some(40)), (3, None), (5, Some(0))] {
        assert!(ledger.mempool().offer(transaction(account), arrived_at.map(|ms| script.at(ms))));
    }
    // Another replica has committed them, so this one ends the wait of their clients.
    let _waiters = [1, 2, 3, 4].map(|account| script.confirmations.add_waiter(account, 1));
    script.confirmations.report_commit(2, &[1, 2, 3, 4].map(transaction));
    ledger.on_proposed(block.hash, script.at(95));
    ledger.on_inserted(&block, script.at(100));
    ledger.on_certified(block.hash, script.at(120));
    ledger.on_locked(block.hash, script.at(1_150));
    ledger.on_committed(block.hash, script.at(1_200));

    let snapshot = script.engine.refresh();
    let [slowest] = snapshot.slowest() else { panic!("{:?}", snapshot.slowest()) };
    assert_eq!((slowest.metric(), slowest.id()), ("hotstuff_block_commit_duration_seconds", 9));
    let in_ms = |(stage, time): (_, Duration)| (stage, (time.as_secs_f64() * 1e6).round() / 1e3);
    let stages: Vec<_> = slowest.stages().map(in_ms).collect();
    assert_eq!(stages, [("certify", 20.0), ("lock", 1_030.0), ("commit", 50.0)]);
    assert_eq!(script.recorded("block_commit", &[]), (1, 1_100.0));
    assert_eq!(script.recorded("block_finalization", &[]), (1, 1_105.0));
    let (count, waited_ms) = script.recorded("transaction_confirmation", &[]);
    let now_ms = script.start.elapsed().expect("the clock advances").as_secs_f64() * 1e3;
    let expected_ms = 2.0 * 60_000.0 - 10.0 - 40.0..=2.0 * now_ms - 10.0 - 40.0;
    assert!(count == 2 && expected_ms.contains(&waited_ms), "{count} in {waited_ms} ms");
}
