//! Caches a replica's uncommitted blocks, and processes their commits.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::SystemTime;

use hashbrown::HashMap;
use hotstuff_rs::block_tree::pluggables::KVGet;
use hotstuff_rs::types::block::Block;
use hotstuff_rs::types::data_types::CryptoHash;
use parking_lot::Mutex;

use super::config::{RETAINED_BLOCKS, ReplicaId};
use super::mempool::{Confirmations, Mempool};
use super::probe::{CacheResult, Commit, Probe, SafetyViolation};
use super::store::Store;
use super::transaction::{TRANSACTION_BYTES, Transaction};

/// The capacity of the cache of uncommitted blocks. Evicted blocks are read from the store.
const MAX_CACHED_BLOCKS: usize = 256;

/// The number of this replica's proposals whose time to commit is tracked.
const MAX_TRACKED_PROPOSALS: usize = 64;

/// The committed block at each height, as reported by the first replica to commit it. All replicas
/// share this record, so that conflicting commits are detected.
#[derive(Debug, Default)]
pub struct CommittedBlocks(Mutex<BTreeMap<u64, CryptoHash>>);

impl CommittedBlocks {
    /// Records a commit, and returns whether it matches the other replicas' block at `height`.
    pub fn record_and_compare(&self, height: u64, block: CryptoHash) -> bool {
        let mut blocks = self.0.lock();
        let is_same = *blocks.entry(height).or_insert(block) == block;
        while blocks.len() as u64 > RETAINED_BLOCKS {
            blocks.pop_first();
        }
        is_same
    }
}

#[derive(Debug)]
struct CachedBlock {
    height: u64,
    inserted_at: SystemTime,
    transactions: Arc<[Transaction]>,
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
}

/// One replica's mempool (its pending transactions) and block cache.
#[derive(Debug)]
pub struct Ledger {
    replica: ReplicaId,
    mempool: Mempool,
    /// Notifies clients when their transactions are confirmed.
    confirmations: Arc<Confirmations>,
    committed_blocks: Arc<CommittedBlocks>,
    blocks: Mutex<BlockCache>,
    store: Store,
    probe: Probe,
}

impl Ledger {
    pub fn new(
        replica: ReplicaId,
        confirmations: Arc<Confirmations>,
        committed_blocks: Arc<CommittedBlocks>,
        store: Store,
        probe: Probe,
    ) -> Self {
        let (mempool, blocks) = (Mempool::default(), Mutex::default());
        Self { replica, mempool, confirmations, committed_blocks, blocks, store, probe }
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
        let transactions = transactions(block);
        let mut blocks = self.blocks.lock();
        let hash = block.hash.bytes();
        blocks.transaction_count += transactions.len();
        blocks.order.push_back(hash);
        let cached_block =
            CachedBlock { height: block.height.int(), inserted_at: timestamp, transactions };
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

    /// Processes the commit of `block`: records its metrics, removes its transactions from the
    /// mempool, and reports them to the waiting clients.
    pub fn on_committed(&self, block: CryptoHash, timestamp: SystemTime) {
        let mut blocks = self.blocks.lock();
        let cached_block = blocks.by_hash.remove(&block.bytes());
        blocks.transaction_count -=
            cached_block.as_ref().map_or(0, |cached_block| cached_block.transactions.len());
        let proposal = blocks.proposals.iter().find(|(hash, _)| *hash == block);
        let since = |then: SystemTime| timestamp.duration_since(then).ok();
        let since_proposed = proposal.and_then(|(_, then)| since(*then));
        drop(blocks);

        let cache_result =
            if cached_block.is_some() { CacheResult::Hit } else { CacheResult::Miss };
        self.probe.cache_lookup(cache_result);
        let since_inserted =
            cached_block.as_ref().and_then(|cached_block| since(cached_block.inserted_at));
        let contents =
            cached_block.map(|cached_block| (cached_block.height, cached_block.transactions));
        let Some((height, transactions)) = contents.or_else(|| self.read_from_store(&block)) else {
            return;
        };

        if !self.committed_blocks.record_and_compare(height, block) {
            self.probe.safety_violated(SafetyViolation::ConflictingCommit);
        }
        let transactions = &transactions[..];
        self.probe.block_committed(&Commit {
            height,
            transactions,
            since_inserted,
            since_proposed,
        });
        if !transactions.is_empty() {
            self.mempool.remove(transactions);
            self.confirmations.report_commit(self.replica, transactions);
        }
    }

    /// Reads a block's height and transactions from the store.
    fn read_from_store(&self, block: &CryptoHash) -> Option<(u64, Arc<[Transaction]>)> {
        let block = self.store.block(block).ok()??;
        Some((block.height.int(), transactions(&block)))
    }

    /// Discards the volatile state, as a replica does when it stops.
    pub fn clear(&self) {
        self.mempool.clear();
        *self.blocks.lock() = BlockCache::default();
    }
}

fn transactions(block: &Block) -> Arc<[Transaction]> {
    // No transaction is dropped here, because validation rejects a block that cannot be decoded.
    block.data.iter().filter_map(|datum| Transaction::decode(datum.bytes())).collect()
}

#[cfg(test)]
mod tests {
    use hotstuff_rs::hotstuff::types::PhaseCertificate;
    use hotstuff_rs::types::data_types::BlockHeight;
    use tachometer::Registry;

    use super::*;
    use crate::clock::Stamp;
    use crate::hotstuff::transaction::block_data;

    fn block(height: u64, account: u64) -> Block {
        let transaction =
            Transaction { account, nonce: 1, value: [0; 16], submitted_at: Stamp::from_bits(1) };
        let (data, hash) = block_data(&[transaction]);
        Block::new(BlockHeight::new(height), PhaseCertificate::genesis_pc(), hash, data)
    }

    #[test]
    fn conflicting_commits_count_as_safety_violations() {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let committed_blocks = Arc::new(CommittedBlocks::default());
        let ledger = |replica| {
            let probe = Probe::register(&registry, replica).expect("the metrics register");
            let store = Store::new(probe.clone());
            Ledger::new(replica, Arc::default(), committed_blocks.clone(), store, probe)
        };
        let (one, two) = (ledger(1), ledger(2));
        let now = SystemTime::now();
        let commit = |ledger: &Ledger, block: &Block| {
            ledger.on_inserted(block, now);
            ledger.on_committed(block.hash, now);
        };
        let violations = || {
            let name = "hotstuff_safety_violations_total";
            engine.refresh().counter(name).unwrap_or(0)
        };
        commit(&one, &block(0, 7));
        commit(&two, &block(0, 7));
        assert_eq!(violations(), 0);
        commit(&one, &block(1, 7));
        commit(&two, &block(1, 8));
        assert_eq!(violations(), 1);
        let snapshot = engine.refresh();
        let blocks = |replica| {
            snapshot.counter_with("hotstuff_blocks_committed_total", &[("replica", replica)])
        };
        assert_eq!((blocks("1").ok(), blocks("2").ok()), (Some(2), Some(2)));
    }

    #[test]
    fn the_block_cache_is_bounded() {
        let store = Store::new(Probe::default());
        let ledger = Ledger::new(1, Arc::default(), Arc::default(), store, Probe::default());
        for height in 0..2 * MAX_CACHED_BLOCKS as u64 {
            ledger.on_inserted(&block(height, height), SystemTime::now());
        }
        let blocks = ledger.blocks.lock();
        assert_eq!(
            (blocks.by_hash.len(), blocks.transaction_count),
            (MAX_CACHED_BLOCKS, MAX_CACHED_BLOCKS)
        );
    }
}
