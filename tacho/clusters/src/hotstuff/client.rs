//! A client that submits its transaction to every running replica, and waits until two replicas
//! confirm the commit.
//!
//! Without a confirmation, the client retries until a deadline. Retries are safe, because each
//! transaction has a *nonce* (a sequence number per account), and replicas ignore a repeated nonce.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::config::{REPLICAS, ReplicaId};
use super::mempool::Confirmations;
use super::network::Switch;
use super::replica::ReplicaState;
use super::transaction::{Transaction, Value};
use crate::load::TimedOut;

/// A transaction fails if it is not confirmed within this time.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(15);

/// The timeout of one attempt. It allows for the two seconds that the cluster loses each time it
/// waits for a replica that is down.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before a retry if no replica accepts the transaction.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// A committed transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt {
    pub nonce: u64,
    /// The number of failed attempts.
    pub retries: u64,
}

/// The client of one account, with at most one transaction in flight.
#[derive(Debug)]
pub struct Client {
    /// The state of each replica, indexed by its ID minus one.
    replicas: Arc<[ReplicaState]>,
    /// The network that connects the replicas.
    switch: Arc<Switch>,
    /// Notifies the client when its transaction is confirmed.
    confirmations: Arc<Confirmations>,
    last_nonce: u64,
}

impl Client {
    pub(crate) fn new(
        replicas: Arc<[ReplicaState]>,
        switch: Arc<Switch>,
        confirmations: Arc<Confirmations>,
    ) -> Self {
        Self { replicas, switch, confirmations, last_nonce: 0 }
    }

    /// Returns the replica that serves the account's queries and records its latency.
    fn home_replica(account: u64) -> ReplicaId {
        account % REPLICAS + 1
    }

    /// Sets `account` to `value`, and waits for the commit. No other client may use the account.
    pub async fn put(&mut self, account: u64, value: Value) -> Result<Receipt, TimedOut> {
        self.last_nonce += 1;
        let nonce = self.last_nonce;
        let home = &self.replicas[Self::home_replica(account) as usize - 1];
        let submitted_at = home.probe().stamp();
        let transaction = Transaction { account, nonce, value };
        let deadline = Instant::now() + TRANSACTION_TIMEOUT;
        let mut retries = 0;
        loop {
            let confirmation = self.confirmations.add_waiter(account, nonce);
            let is_retry = retries > 0;
            if self.offer(transaction, is_retry) {
                if let Ok(Ok(())) = tokio::time::timeout(ATTEMPT_TIMEOUT, confirmation).await {
                    home.probe().transaction_confirmed(submitted_at);
                    return Ok(Receipt { nonce, retries });
                }
            } else {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            if Instant::now() >= deadline {
                self.confirmations.remove_waiter(account);
                return Err(TimedOut { timeout: TRANSACTION_TIMEOUT, retries });
            }
            retries += 1;
        }
    }

    /// Returns the last nonce and the value of `account` on its home replica.
    pub fn get(&self, account: u64) -> Option<(u64, Value)> {
        self.replicas[Self::home_replica(account) as usize - 1].account(account)
    }

    /// Submits `transaction` to all running replicas, and returns whether any accepted it. On a
    /// retry, some replicas may already have the transaction.
    fn offer(&self, transaction: Transaction, is_retry: bool) -> bool {
        let mut is_accepted = false;
        // The replicas receive it at the same time, so one reading of the clock serves them all.
        let home = &self.replicas[Self::home_replica(transaction.account) as usize - 1];
        let arrived_at = home.probe().system_time();
        for id in self.switch.running() {
            let mempool = self.replicas[id as usize - 1].ledger().mempool();
            is_accepted |= if is_retry {
                mempool.offer_retry(transaction, arrived_at)
            } else {
                mempool.offer(transaction, arrived_at)
            };
        }
        is_accepted
    }
}
