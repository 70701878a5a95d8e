//! Pending transactions, and the clients that wait for their confirmation.

use std::collections::VecDeque;
use std::time::{Instant, SystemTime};

use hashbrown::HashMap;
use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

use super::config::{MAX_FAULTY, MEMPOOL_CAPACITY, ReplicaId};
use super::transaction::Transaction;

/// One replica's pending transactions, oldest first. Each account has at most one, because a client
/// waits for each confirmation.
#[derive(Debug, Default)]
pub struct Mempool {
    /// Each transaction, and when it arrived if it is timed.
    queue: Mutex<VecDeque<(Transaction, Option<SystemTime>)>>,
    not_empty: Condvar,
}

impl Mempool {
    /// Adds `transaction`. Returns `false` if the pool is full.
    pub fn offer(&self, transaction: Transaction, arrived_at: Option<SystemTime>) -> bool {
        let mut queue = self.queue.lock();
        if queue.len() >= MEMPOOL_CAPACITY {
            return false;
        }
        queue.push_back((transaction, arrived_at));
        drop(queue);
        self.not_empty.notify_one();
        true
    }

    /// Like [`Mempool::offer`], but does not add a transaction that is already pending.
    pub fn offer_retry(&self, transaction: Transaction, arrived_at: Option<SystemTime>) -> bool {
        let is_same = |(other, _): &(Transaction, _)| {
            (other.account, other.nonce) == (transaction.account, transaction.nonce)
        };
        let is_pending = self.queue.lock().iter().any(is_same);
        is_pending || self.offer(transaction, arrived_at)
    }

    /// Waits until the pool is not empty, or until `deadline`.
    pub fn wait_for_transaction(&self, deadline: Instant) {
        let mut queue = self.queue.lock();
        self.not_empty.wait_while_until(&mut queue, |queue| queue.is_empty(), deadline);
    }

    /// Returns up to `limit` transactions that `predicate` accepts, oldest first. The transactions
    /// stay in the pool until they commit, so they are proposed again if their block is abandoned.
    pub fn choose(
        &self,
        limit: usize,
        mut predicate: impl FnMut(&Transaction) -> bool,
    ) -> Vec<Transaction> {
        let queue = self.queue.lock();
        let transactions = queue.iter().map(|(transaction, _)| *transaction);
        transactions.filter(|transaction| predicate(transaction)).take(limit).collect()
    }

    /// Removes the `committed` transactions, and earlier ones of the same accounts. Returns the
    /// arrival times of the committed transactions that were pending and timed.
    pub fn remove(&self, committed: &[Transaction]) -> Vec<SystemTime> {
        let nonces: HashMap<u64, u64> =
            committed.iter().map(|transaction| (transaction.account, transaction.nonce)).collect();
        let mut arrivals = Vec::new();
        self.queue.lock().retain(|(pending, arrived_at)| {
            let Some(nonce) = nonces.get(&pending.account) else { return true };
            arrivals.extend(arrived_at.filter(|_| pending.nonce == *nonce));
            pending.nonce > *nonce
        });
        arrivals
    }

    /// Discards all transactions, as a replica does when it stops.
    pub fn clear(&self) {
        self.queue.lock().clear();
    }

    pub fn len(&self) -> usize {
        self.queue.lock().len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The clients that wait for a confirmation, by account. Up to [`MAX_FAULTY`] replicas may be
/// Byzantine, so a transaction is confirmed only when `MAX_FAULTY + 1` replicas have committed it.
#[derive(Debug, Default)]
pub struct Confirmations(Mutex<HashMap<u64, Waiter>>);

#[derive(Debug)]
struct Waiter {
    nonce: u64,
    /// One bit for each replica that has reported the commit.
    confirmed_by: u64,
    confirmation: oneshot::Sender<()>,
}

impl Confirmations {
    /// Returns a receiver that is notified when transaction `nonce` of `account` is confirmed. This
    /// replaces any earlier waiter for the account.
    pub fn add_waiter(&self, account: u64, nonce: u64) -> oneshot::Receiver<()> {
        let (confirmation, receiver) = oneshot::channel();
        self.0.lock().insert(account, Waiter { nonce, confirmed_by: 0, confirmation });
        receiver
    }

    /// Removes the waiter for `account`.
    pub fn remove_waiter(&self, account: u64) {
        self.0.lock().remove(&account);
    }

    /// Records that `replica` has committed `transactions`, and notifies the clients whose
    /// transactions are now confirmed. Returns those transactions.
    pub fn report_commit(
        &self,
        replica: ReplicaId,
        transactions: &[Transaction],
    ) -> Vec<Transaction> {
        let mut confirmed = Vec::new();
        let mut waiters = self.0.lock();
        for transaction in transactions {
            let Some(client) = waiters.get_mut(&transaction.account) else { continue };
            if client.nonce != transaction.nonce {
                continue;
            }
            client.confirmed_by |= 1 << replica;
            if client.confirmed_by.count_ones() as usize > MAX_FAULTY
                && let Some(client) = waiters.remove(&transaction.account)
            {
                // The client may have timed out.
                let _ = client.confirmation.send(());
                confirmed.push(*transaction);
            }
        }
        confirmed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transaction(account: u64, nonce: u64) -> Transaction {
        Transaction { account, nonce, value: [0; 16] }
    }

    #[test]
    fn chosen_transactions_stay_until_committed() {
        let pool = Mempool::default();
        for account in 0..5 {
            assert!(pool.offer(transaction(account, 2), None));
        }
        let chosen = pool.choose(2, |transaction| transaction.account % 2 == 0);
        assert_eq!(chosen, [transaction(0, 2), transaction(2, 2)]);
        assert_eq!(pool.len(), 5);
        // Committing an account's earlier transaction does not remove the pending one.
        pool.remove(&[transaction(0, 2), transaction(1, 1)]);
        assert_eq!(pool.choose(9, |_| true).len(), 4);
        pool.clear();
        assert!(pool.is_empty());
    }

    #[test]
    fn retries_are_deduplicated() {
        let pool = Mempool::default();
        for nonce in [1, 1, 2, 2] {
            assert!(pool.offer_retry(transaction(7, nonce), None));
        }
        assert_eq!(pool.choose(9, |_| true), [transaction(7, 1), transaction(7, 2)]);
    }

    #[test]
    fn a_full_pool_rejects_transactions() {
        let pool = Mempool::default();
        assert!(
            (0..MEMPOOL_CAPACITY as u64).all(|account| pool.offer(transaction(account, 1), None))
        );
        assert!(!pool.offer(transaction(0, 2), None));
        assert_eq!(pool.len(), MEMPOOL_CAPACITY);
    }

    #[test]
    fn confirmation_needs_two_distinct_replicas() {
        let confirmations = Confirmations::default();
        let mut confirmation = confirmations.add_waiter(7, 3);
        confirmations.report_commit(1, &[transaction(7, 3)]);
        confirmations.report_commit(1, &[transaction(7, 3)]);
        confirmations.report_commit(2, &[transaction(7, 2), transaction(8, 3)]);
        assert!(confirmation.try_recv().is_err());
        confirmations.report_commit(2, &[transaction(7, 3)]);
        assert!(confirmation.try_recv().is_ok());
    }
}
