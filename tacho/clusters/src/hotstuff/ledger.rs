//! Caches a replica's uncommitted blocks, and processes their commits.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::SystemTime;

use hashbrown::HashMap;
use hotstuff_rs::block_tree::pluggables::KVGet;
use hotstuff_rs::types::block::Block;
use hotstuff_rs::types::data_types::CryptoHash;
use parking_lot::Mutex;
use tachometer::catalogue::hotstuff2::SafetyViolation;

use super::config::ReplicaId;
use super::mempool::{Confirmations, Mempool};
use super::probe::{BlockProgress, Commit, Probe};
use super::store::Store;
use super::transaction::{TRANSACTION_BYTES, Transaction};

/// The capacity of the cache of uncommitted blocks. Evicted blocks are read from the store.
const MAX_CACHED_BLOCKS: usize = 256;

/// The number of this replica's proposals whose time to commit is tracked.
const MAX_TRACKED_PROPOSALS: usize = 64;

#[derive(Debug)]
struct CachedBlock {
    height: u64,
    parent: CryptoHash,
    /// `None` if the block was read from the store.
    progress: Option<BlockProgress>,
    transactions: Vec<Transaction>,
}

impl CachedBlock {
    fn new(block: &Block, progress: Option<BlockProgress>) -> Self {
        // No transaction is dropped here: validation rejects a block that cannot be decoded.
        let transactions =
            block.data.iter().filter_map(|datum| Transaction::decode(datum.bytes())).collect();
        Self { height: block.height.int(), parent: block.justify.block, progress, transactions }
    }
}

#[derive(Debug, Default)]
struct BlockCache {
    by_hash: HashMap<[u8; 32], CachedBlock>,
    /// The hashes of the inserted blocks, oldest first, which is the order of eviction.
    order: VecDeque<[u8; 32]>,
    /// This replica's latest proposals and when it made them, newest first.
    proposals: VecDeque<(CryptoHash, SystemTime)>,
    /// The number of transactions in all cached blocks.
    transaction_count: usize,
    /// The height and hash of the block that this replica committed last.
    last_committed: Option<(u64, CryptoHash)>,
}

/// One replica's mempool (its pending transactions) and block cache.
#[derive(Debug)]
pub struct Ledger {
    replica: ReplicaId,
    mempool: Mempool,
    /// Notifies clients when their transactions are confirmed.
    confirmations: Arc<Confirmations>,
    blocks: Mutex<BlockCache>,
    store: Store,
    probe: Probe,
}

impl Ledger {
    pub fn new(
        replica: ReplicaId,
        confirmations: Arc<Confirmations>,
        store: Store,
        probe: Probe,
    ) -> Self {
        let (mempool, blocks) = (Mempool::default(), Mutex::default());
        Self { replica, mempool, confirmations, blocks, store, probe }
    }

    pub fn mempool(&self) -> &Mempool {
        &self.mempool
    }

    /// Returns the size of the block cache in bytes.
    pub fn cache_bytes(&self) -> usize {
        let blocks = self.blocks.lock();
        blocks.transaction_count * TRANSACTION_BYTES
            + blocks.by_hash.len() * size_of::<([u8; 32], CachedBlock)>()
    }

    /// Records when this replica proposed `block`, so that the time to its commit can be measured.
    pub fn on_proposed(&self, block: CryptoHash, timestamp: SystemTime) {
        let mut blocks = self.blocks.lock();
        blocks.proposals.truncate(MAX_TRACKED_PROPOSALS - 1);
        blocks.proposals.push_front((block, timestamp));
    }

    /// Caches `block`, which hotstuff_rs has just inserted into its block tree.
    pub fn on_inserted(&self, block: &Block, timestamp: SystemTime) {
        let progress =
            BlockProgress { inserted_at: timestamp, certified_at: None, locked_at: None };
        let cached_block = CachedBlock::new(block, Some(progress));
        let mut blocks = self.blocks.lock();
        let hash = block.hash.bytes();
        blocks.transaction_count += cached_block.transactions.len();
        blocks.order.push_back(hash);
        if let Some(replaced) = blocks.by_hash.insert(hash, cached_block) {
            blocks.transaction_count -= replaced.transactions.len();
        }
        while blocks.order.len() > MAX_CACHED_BLOCKS {
            let oldest = blocks.order.pop_front();
            if let Some(removed) = oldest.and_then(|hash| blocks.by_hash.remove(&hash)) {
                blocks.transaction_count -= removed.transactions.len();
            }
        }
    }

    /// Records when this replica first had a certificate for `block`.
    pub fn on_certified(&self, block: CryptoHash, timestamp: SystemTime) {
        self.update_progress(block, |progress| _ = progress.certified_at.get_or_insert(timestamp));
    }

    /// Records when this replica locked the certificate of `block`.
    pub fn on_locked(&self, block: CryptoHash, timestamp: SystemTime) {
        self.update_progress(block, |progress| _ = progress.locked_at.get_or_insert(timestamp));
    }

    fn update_progress(&self, block: CryptoHash, update: impl FnOnce(&mut BlockProgress)) {
        let mut blocks = self.blocks.lock();
        let cached_block = blocks.by_hash.get_mut(&block.bytes());
        if let Some(progress) = cached_block.and_then(|block| block.progress.as_mut()) {
            update(progress);
        }
    }

    /// Processes the commit of `block`: reports its transactions to the waiting clients, removes
    /// them from the mempool, and records its metrics.
    pub fn on_committed(&self, block: CryptoHash, timestamp: SystemTime) {
        let mut blocks = self.blocks.lock();
        let cached_block = blocks.by_hash.remove(&block.bytes());
        blocks.transaction_count -=
            cached_block.as_ref().map_or(0, |cached_block| cached_block.transactions.len());
        let proposal = blocks.proposals.iter().find(|(hash, _)| *hash == block);
        let proposed_at = proposal.map(|(_, proposed_at)| *proposed_at);
        drop(blocks);

        let read_from_store = || Some(CachedBlock::new(&self.store.block(&block).ok()??, None));
        let Some(CachedBlock { height, parent, progress, transactions }) =
            cached_block.or_else(read_from_store)
        else {
            return;
        };

        // Each committed block must extend the previous one.
        let previous = self.blocks.lock().last_committed.replace((height, block));
        if previous.is_some_and(|(last_height, last)| {
            (height == last_height + 1 && parent != last)
                || (height == last_height && block != last)
        }) {
            self.probe.report(|it| it.safety_violated(SafetyViolation::ConflictingCommit));
        }
        let arrivals = self.confirm(&transactions);
        self.probe.block_committed(&Commit {
            height,
            transactions: transactions.len(),
            committed_at: timestamp,
            progress,
            proposed_at,
            arrivals: &arrivals,
        });
    }

    /// Reports the `committed` transactions to their clients, and removes them from the mempool.
    /// Returns the arrival times of those whose wait this ends. No client waits for a replica that
    /// commits later, such as one that catches up, so its latency must not count.
    fn confirm(&self, committed: &[Transaction]) -> Vec<SystemTime> {
        if committed.is_empty() {
            return Vec::new();
        }
        let confirmed = self.confirmations.report_commit(self.replica, committed);
        let arrivals = self.mempool.remove(&confirmed);
        self.mempool.remove(committed);
        arrivals
    }

    /// Discards the volatile state, as a replica does when it stops.
    pub fn clear(&self) {
        self.mempool.clear();
        *self.blocks.lock() = BlockCache::default();
    }
}

#[cfg(test)]
mod tests {
    use hotstuff_rs::hotstuff::types::PhaseCertificate;
    use hotstuff_rs::types::data_types::BlockHeight;
    use tachometer::Registry;

    use super::*;
    use crate::hotstuff::transaction::block_data;

    fn block(height: u64, account: u64, parent: Option<&Block>) -> Block {
        let (data, hash) = block_data(&[Transaction { account, nonce: 1, value: [0; 16] }]);
        let mut justify = PhaseCertificate::genesis_pc();
        justify.block = parent.map_or(justify.block, |parent| parent.hash);
        Block::new(BlockHeight::new(height), justify, hash, data)
    }

    #[test]
    fn a_commit_that_does_not_extend_the_last_one_is_a_safety_violation() {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let probe = Probe::register(&registry, 1).expect("the metrics register");
        let ledger = Ledger::new(1, Arc::default(), Store::new(probe.clone()), probe);
        let violations_after = |block: &Block| {
            ledger.on_inserted(block, SystemTime::now());
            ledger.on_committed(block.hash, SystemTime::now());
            let labels = [("kind", "conflicting_commit")];
            let snapshot = engine.refresh();
            snapshot.counter_with("hotstuff_safety_violations_total", &labels).expect("a counter")
        };
        let first = block(0, 7, None);
        let (second, sibling) = (block(1, 7, Some(&first)), block(1, 8, Some(&first)));
        assert_eq!((violations_after(&first), violations_after(&second)), (0, 0));
        assert_eq!(violations_after(&block(2, 7, Some(&sibling))), 1);
        assert_eq!(violations_after(&block(2, 7, Some(&second))), 2);
        // The events of the last commits before a restart may be lost.
        ledger.clear();
        assert_eq!(violations_after(&block(3, 7, Some(&first))), 2);
    }

    #[test]
    fn only_the_commit_that_ends_the_wait_of_a_client_is_timed() {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let confirmations = Arc::<Confirmations>::default();
        let _confirmation = confirmations.add_waiter(7, 1);
        let block = block(0, 7, None);
        for (replica, timed) in [(1, 0), (2, 1), (3, 1)] {
            let probe = Probe::register(&registry, replica).expect("the metrics register");
            let store = Store::new(probe.clone());
            let ledger = Ledger::new(replica, confirmations.clone(), store, probe);
            let transaction = Transaction { account: 7, nonce: 1, value: [0; 16] };
            assert!(ledger.mempool().offer(transaction, Some(SystemTime::now())));
            ledger.on_inserted(&block, SystemTime::now());
            ledger.on_committed(block.hash, SystemTime::now());
            assert!(ledger.mempool().is_empty());
            let name = "hotstuff_transaction_confirmation_duration_seconds";
            assert_eq!(engine.refresh().histogram(name).expect("a series").count(), timed);
        }
    }

    #[test]
    fn the_block_cache_is_bounded() {
        let store = Store::new(Probe::default());
        let ledger = Ledger::new(1, Arc::default(), store, Probe::default());
        for height in 0..2 * MAX_CACHED_BLOCKS as u64 {
            ledger.on_inserted(&block(height, height, None), SystemTime::now());
        }
        let blocks = ledger.blocks.lock();
        assert_eq!(
            (blocks.by_hash.len(), blocks.transaction_count),
            (MAX_CACHED_BLOCKS, MAX_CACHED_BLOCKS)
        );
    }
}
