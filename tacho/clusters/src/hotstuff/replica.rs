//! One replica's persistent state, and the starting and stopping of its threads.

use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, bail};
use hotstuff_rs::block_tree::accessors::public::BlockTreeCamera;
use hotstuff_rs::replica::Replica;

use super::app::Accounts;
use super::config::{ReplicaId, STORAGE_BYTES};
use super::events::Observer;
use super::ledger::Ledger;
use super::mempool::Confirmations;
use super::network::Switch;
use super::probe::Probe;
use super::store::Store;
use super::transaction::{Value, account_key, read_account};

/// The parts of a replica that survive a restart.
#[derive(Debug)]
pub struct ReplicaState {
    id: ReplicaId,
    /// The network that connects the replicas.
    switch: Arc<Switch>,
    store: Store,
    /// The replica's pending transactions and uncommitted blocks. Cleared when the replica stops.
    ledger: Arc<Ledger>,
    /// Records the replica's metrics.
    probe: Probe,
    is_running: Arc<AtomicBool>,
    is_storage_full: AtomicBool,
}

/// A replica's progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The highest view (round of the protocol) that the replica has entered.
    pub view: u64,
    /// The height of the last committed block, or `None` before the first commit.
    pub committed_height: Option<u64>,
    /// The highest view in which the replica has seen a block receive a quorum of votes.
    pub certified_view: u64,
}

impl ReplicaState {
    /// Creates a stopped replica with the genesis state.
    pub fn new(
        id: ReplicaId,
        switch: Arc<Switch>,
        confirmations: Arc<Confirmations>,
        probe: Probe,
    ) -> Self {
        let store = Store::new(probe.clone());
        let (state, validators) = switch.members().genesis();
        Replica::initialize(store.clone(), state, validators);
        let ledger = Ledger::new(id, confirmations, store.clone(), probe.clone());
        Self {
            id,
            switch,
            store,
            ledger: Arc::new(ledger),
            probe,
            is_running: Arc::default(),
            is_storage_full: AtomicBool::new(false),
        }
    }

    pub fn probe(&self) -> &Probe {
        &self.probe
    }

    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Starts the replica's threads.
    pub fn start(&self) -> Replica<Store> {
        let endpoint = self.switch.connect(self.id);
        let app = Accounts::new(
            self.id,
            self.switch.clone(),
            self.ledger.clone(),
            self.probe.clone(),
            self.is_running.clone(),
        );
        let observer = Observer::new(self.id, self.ledger.clone(), self.probe.clone());
        let configuration = self.switch.members().configuration(self.id);
        observer.start(app, endpoint, self.store.clone(), configuration)
    }

    /// Stops the replica's threads and keeps its store. Blocks until the replica's current view
    /// ends or the replica receives a message.
    pub fn stop(&self, replica: Replica<Store>) -> anyhow::Result<()> {
        // Dropping a replica joins its threads, and panics if one of them has panicked.
        let result = panic::catch_unwind(AssertUnwindSafe(|| drop(replica)));
        self.ledger.clear();
        if result.is_err() {
            bail!("replica {} had stopped unexpectedly", self.id);
        }
        Ok(())
    }

    /// Returns whether the protocol thread is alive.
    pub fn is_running(&self) -> bool {
        // Relaxed: see `Accounts::new`.
        self.is_running.load(Ordering::Relaxed)
    }

    /// Reads the progress from the store, even if the replica is stopped.
    pub fn progress(&self) -> anyhow::Result<Progress> {
        let tree = BlockTreeCamera::new(self.store.clone());
        let tree = tree.snapshot();
        let read_error = |error| anyhow::anyhow!("the block tree cannot be read: {error:?}");
        let highest = tree.highest_committed_block().map_err(read_error)?;
        let height =
            highest.map(|block| tree.block_height(&block).map_err(read_error)).transpose()?;
        Ok(Progress {
            view: tree.highest_view_entered().map_err(read_error)?.int(),
            committed_height: height.flatten().map(|height| height.int()),
            certified_view: tree.highest_pc().map_err(read_error)?.view.int(),
        })
    }

    /// Returns the hash of the committed block at `height`, if there is one.
    pub fn block_at(&self, height: u64) -> Option<[u8; 32]> {
        use hotstuff_rs::block_tree::pluggables::KVGet;
        use hotstuff_rs::types::data_types::BlockHeight;
        Some(self.store.block_at_height(BlockHeight::new(height)).ok()??.bytes())
    }

    /// Returns an account's last committed nonce and value.
    pub fn account(&self, account: u64) -> Option<(u64, Value)> {
        let tree = BlockTreeCamera::new(self.store.clone());
        let state = tree.snapshot().committed_app_state(&account_key(account));
        read_account(&state?)
    }

    /// Keeps the reported capacity 5 % above the store's size, which grows, or restores it.
    pub fn set_storage_full(&self, is_full: bool) {
        // Relaxed, here and in `update_gauges`: the flag publishes nothing else.
        self.is_storage_full.store(is_full, Ordering::Relaxed);
    }

    /// Updates the gauges from the replica's current state.
    pub fn update_gauges(&self) {
        // The loop of hotstuff_rs has no hook for a tick.
        self.probe.report(|validator| validator.tick());
        self.probe.record(|it| {
            let size = self.store.size();
            let is_full = self.is_storage_full.load(Ordering::Relaxed);
            let capacity = if is_full { size.bytes + size.bytes / 20 } else { STORAGE_BYTES };
            let group = tachometer::group();
            it.storage.storage_capacity.set(capacity as f64);
            it.storage.storage_size.set(size.bytes as f64);
            drop(group);
            it.storage.cache_size.set(self.ledger.cache_bytes() as f64);
            it.state.state_size.set(size.state_bytes as f64);
            it.state.accounts.set(size.accounts as f64);
            it.network.message_queue_length.set(self.switch.inbox_len(self.id) as f64);
        });
    }
}

/// Runs `work`, which may join threads, outside the runtime's worker threads.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await.context("a replica could not be started or stopped")
}
