//! The load on a HotStuff cluster. Each client repeatedly writes its own account, and occasionally
//! reads it.

use super::client::Client;
use super::cluster::Cluster;
use crate::load::{ClientTask, Target, Worker};

/// A client reads its account after its first transaction, and then once per this many
/// transactions.
const QUERY_EVERY: u64 = 16;

impl Target for Cluster {
    fn client_task(&self, worker: Worker) -> ClientTask {
        Box::pin(put_until_stopped(self.client(), worker))
    }
}

async fn put_until_stopped(mut client: Client, mut worker: Worker) {
    let account = worker.number();
    let mut completed = 0;
    while !worker.is_stopped() {
        let overdue = worker.wait_until_due().await;
        // Make each value unique by combining the account with the number of earlier transactions.
        let value = (u128::from(account) << 64 | u128::from(completed)).to_le_bytes();
        let result = client.put_overdue(account, value, overdue).await;
        worker.count_outcome(result.map(|receipt| receipt.retries));
        completed += 1;
        if completed % QUERY_EVERY == 1 {
            client.get(account);
        }
    }
}
