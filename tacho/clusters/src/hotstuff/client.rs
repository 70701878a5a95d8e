//! A client that submits its transaction to every running replica, and waits until two replicas
//! confirm the commit.
//!
//! Without a confirmation, the client retries until a deadline. Retries are safe, because each
//! transaction has a *nonce* (a sequence number per account), and replicas ignore a repeated nonce.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tachometer::facade::consensus::Reply;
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
        self.put_overdue(account, value, Duration::ZERO).await
    }

    /// Like [`Client::put`], for a transaction whose latency began `overdue` ago. Without that time,
    /// a halt would seem to delay only one transaction of each client.
    pub(super) async fn put_overdue(
        &mut self,
        account: u64,
        value: Value,
        overdue: Duration,
    ) -> Result<Receipt, TimedOut> {
        // One replica reports the request: the home replica, or the next one that runs.
        let (before, from_home) = self.replicas.split_at(Self::home_replica(account) as usize - 1);
        let request = from_home.iter().chain(before).find_map(|it| it.probe().start_request());
        let result = self.submit(account, value, overdue).await;
        if let Some(request) = request {
            request.reply(Reply::of(&result));
        }
        result
    }

    /// Submits a transaction until it is confirmed, or its time is up.
    async fn submit(
        &mut self,
        account: u64,
        value: Value,
        overdue: Duration,
    ) -> Result<Receipt, TimedOut> {
        self.last_nonce += 1;
        let nonce = self.last_nonce;
        let home = &self.replicas[Self::home_replica(account) as usize - 1];
        let submitted_at = home.probe().stamp().earlier_by(overdue);
        // The replicas receive it at the same time, so one reading of the clock serves them all.
        let arrived_at = home.probe().system_time().map(|now| now - overdue);
        let transaction = Transaction { account, nonce, value };
        let deadline = Instant::now() + TRANSACTION_TIMEOUT;
        let mut retries = 0;
        loop {
            let confirmation = self.confirmations.add_waiter(account, nonce);
            let is_retry = retries > 0;
            if self.offer(transaction, arrived_at, is_retry) {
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
    fn offer(
        &self,
        transaction: Transaction,
        arrived_at: Option<SystemTime>,
        is_retry: bool,
    ) -> bool {
        let mut is_accepted = false;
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

#[cfg(test)]
mod tests {
    use tachometer::Registry;

    use super::*;
    use crate::hotstuff::config::Members;
    use crate::hotstuff::probe::Probe;

    #[tokio::test(start_paused = true)]
    async fn a_running_replica_reports_a_timeout_as_failed_and_an_abort_as_cancelled() {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let register = |id| Probe::register(&registry, id).expect("the metrics register");
        let probes = Vec::from_iter((1..=REPLICAS).map(register));
        probes[0].set_running(false).expect("a replica can stop");
        // No replica is connected, so none accepts the transaction.
        let (switch, confirmations) = (Switch::new(Members::new(), &probes), Arc::default());
        let replica =
            |(id, probe)| ReplicaState::new(id, switch.clone(), Arc::clone(&confirmations), probe);
        let replicas = (1..).zip(probes).map(replica).collect();
        let mut client = Client::new(replicas, switch, confirmations);

        assert!(client.put(0, [1; 16]).await.is_err());
        assert!(tokio::time::timeout(RETRY_DELAY, client.put(0, [2; 16])).await.is_err());
        let snapshot = engine.refresh();
        for (result, expected) in [("ok", 0), ("error", 1), ("cancelled", 1)] {
            let labels = [("replica", "2"), ("result", result)];
            assert_eq!(snapshot.counter_with("raft_requests_total", &labels), Ok(expected));
        }
    }
}
