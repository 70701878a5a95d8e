//! The application, which stores one value per account. Leaders build blocks from pending
//! transactions, and all replicas execute them.
//!
//! Each transaction has a *nonce*, a sequence number per account, by which duplicates are detected.

use std::cell::RefCell;
use std::iter;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use hashbrown::HashMap;
use hotstuff_rs::app::{
    App, ProduceBlockRequest, ProduceBlockResponse, ValidateBlockRequest, ValidateBlockResponse,
};
use hotstuff_rs::block_tree::accessors::app::AppBlockTreeView;
use hotstuff_rs::types::update_sets::AppStateUpdates;
use tachometer::Sampler;
use tachometer::catalogue::hotstuff2::Validity;

use super::config::{IDLE_BLOCK_INTERVAL, MAX_BLOCK_TRANSACTIONS, ReplicaId};
use super::ledger::Ledger;
use super::network::Switch;
use super::probe::Probe;
use super::store::Store;
use super::transaction::{
    Transaction, account_key, account_state, block_data, data_hash, read_account,
};
use crate::profiler::profile_as_hook;

/// One transaction validation in this many is timed.
pub const VALIDATION_SAMPLE_EVERY: NonZeroU32 = NonZeroU32::new(8).unwrap();

thread_local! {
    /// Selects the transaction validations that are timed.
    static VALIDATION_SAMPLER: RefCell<Sampler> = RefCell::new(Sampler::one_in(VALIDATION_SAMPLE_EVERY));
}

/// How many copies of each transaction a Byzantine replica puts in its blocks. That replica
/// proposes only one block in seven, so it takes this many copies for the duplicates to be more
/// than half of all validated transactions.
const BYZANTINE_COPIES: usize = 64;

/// One replica's application.
#[derive(Debug)]
pub struct Accounts {
    replica: ReplicaId,
    /// The network, which also stores whether this replica is Byzantine.
    switch: Arc<Switch>,
    ledger: Arc<Ledger>,
    probe: Probe,
    /// Cleared when hotstuff_rs drops the application. That happens at shutdown, or when the thread
    /// that runs the application panics.
    is_running: Arc<AtomicBool>,
}

impl Accounts {
    pub fn new(
        replica: ReplicaId,
        switch: Arc<Switch>,
        ledger: Arc<Ledger>,
        probe: Probe,
        is_running: Arc<AtomicBool>,
    ) -> Self {
        // Relaxed, here and in `drop`: the flag publishes nothing else.
        is_running.store(true, Ordering::Relaxed);
        Self { replica, switch, ledger, probe, is_running }
    }
}

impl Drop for Accounts {
    fn drop(&mut self) {
        // Relaxed: see `new`.
        self.is_running.store(false, Ordering::Relaxed);
    }
}

/// Returns the last nonce of `account` as of the parent block, or 0 if the account does not exist.
fn last_nonce(state: &AppBlockTreeView<'_, Store>, account: u64) -> u64 {
    let state = state.app_state(&account_key(account));
    state.and_then(|state| read_account(&state)).map_or(0, |(nonce, _)| nonce)
}

impl App<Store> for Accounts {
    fn produce_block(&mut self, request: ProduceBlockRequest<'_, Store>) -> ProduceBlockResponse {
        let mempool = self.ledger.mempool();
        // Wait for a transaction, so that an idle cluster produces few empty blocks.
        //
        // A block commits only once further blocks are built on it, but this wait does not delay
        // any transaction's commit. Transactions stay in the mempool until they commit, so the wait
        // returns at once while an earlier block has uncommitted transactions.
        mempool.wait_for_transaction(Instant::now() + IDLE_BLOCK_INTERVAL);
        // Skip the transactions that an ancestor block already contains.
        let is_new_to_chain = |transaction: &Transaction| {
            transaction.nonce > last_nonce(request.block_tree(), transaction.account)
        };
        let mut transactions = mempool.choose(MAX_BLOCK_TRANSACTIONS, is_new_to_chain);
        if self.switch.is_byzantine(self.replica) {
            let copies = transactions
                .iter()
                .flat_map(|transaction| iter::repeat_n(*transaction, BYZANTINE_COPIES));
            transactions = copies.take(MAX_BLOCK_TRANSACTIONS).collect();
        }
        let (data, data_hash) = block_data(&transactions);
        // The response needs no state updates. hotstuff_rs gets them from `validate_block` when the
        // leader receives its own proposal.
        ProduceBlockResponse {
            data_hash,
            data,
            app_state_updates: None,
            validator_set_updates: None,
        }
    }

    fn validate_block(
        &mut self,
        request: ValidateBlockRequest<'_, '_, Store>,
    ) -> ValidateBlockResponse {
        self.validate_block_for_sync(request)
    }

    fn validate_block_for_sync(
        &mut self,
        request: ValidateBlockRequest<'_, '_, Store>,
    ) -> ValidateBlockResponse {
        let block = request.proposed_block();
        if block.data_hash != data_hash(&block.data) {
            return ValidateBlockResponse::Invalid;
        }
        self.probe.report(|validator| validator.apply_began());
        // The highest nonce so far of each account in the block.
        let mut nonces: HashMap<u64, u64> = HashMap::new();
        let mut updates = AppStateUpdates::new();
        for datum in block.data.iter() {
            let validation_start = profile_as_hook(|| {
                VALIDATION_SAMPLER.with_borrow_mut(|sampler| self.probe.stamp_sampled(sampler))
            });
            let Some(transaction) = Transaction::decode(datum.bytes()) else {
                self.probe.transaction_validated(Validity::Invalid, validation_start);
                self.probe.report(|validator| validator.apply_ended());
                return ValidateBlockResponse::Invalid;
            };
            let Transaction { account, nonce, .. } = transaction;
            let highest_nonce = nonces.entry(account);
            let highest_nonce =
                highest_nonce.or_insert_with(|| last_nonce(request.block_tree(), account));
            // Skip a duplicate instead of rejecting the block, because a client's retry can cause
            // a duplicate.
            let is_new = nonce > *highest_nonce;
            if is_new {
                *highest_nonce = nonce;
                updates.insert(account_key(account).to_vec(), account_state(&transaction));
            }
            let validity = if is_new { Validity::Valid } else { Validity::Invalid };
            self.probe.transaction_validated(validity, validation_start);
        }
        self.probe.report(|validator| validator.apply_ended());
        let app_state_updates = (!nonces.is_empty()).then_some(updates);
        ValidateBlockResponse::Valid { app_state_updates, validator_set_updates: None }
    }
}
