//! The load on a Raft cluster. Each client writes to its own keys in sequence.

use super::client::Client;
use super::cluster::Cluster;
use super::groups::{ActiveGroups, Groups};
use super::types::Value;
use crate::load::{ClientTask, Target, Worker};
pub use crate::load::{Load, Totals};

/// The number of distinct keys, which bounds the size of the state and its snapshots.
const KEYS: u64 = 16_384;

impl Target for Cluster {
    fn client_task(&self, worker: Worker) -> ClientTask {
        Box::pin(write_until_stopped(self.client(), worker))
    }
}

async fn write_until_stopped(mut client: Client, mut worker: Worker) {
    let (index, clients) = (worker.number(), worker.client_count());
    let mut writes = 0;
    while !worker.is_stopped() {
        let overdue = worker.wait_until_due().await;
        let key = (index + writes * clients) % KEYS;
        let result = client.put_overdue(key, value(index, writes), overdue).await;
        worker.count_outcome(result.map(|ack| ack.retries));
        writes += 1;
    }
}

impl Target for Groups {
    fn client_task(&self, worker: Worker) -> ClientTask {
        Box::pin(write_to_each_group(self.active_groups(), worker))
    }
}

/// Writes to the groups in turn. The keys are divided among the groups, so that the total stays
/// near `KEYS`.
async fn write_to_each_group(active_groups: ActiveGroups, mut worker: Worker) {
    let (index, clients) = (worker.number(), worker.client_count());
    let mut client = active_groups.nth(0).client();
    let key_count = KEYS.div_ceil(active_groups.count() as u64);
    let mut writes = 0;
    while !worker.is_stopped() {
        // The time by which a write is overdue is left out, because another group has caused it.
        worker.wait_until_due_and_forget_delay().await;
        // The clients start at evenly spaced groups, and move on by one group per write. Holding
        // `group` delays its removal until the write completes.
        let group = active_groups.nth(index * active_groups.count() as u64 / clients + writes);
        client.switch_to(group.router());
        let result = client.put((index + writes * clients) % key_count, value(index, writes)).await;
        worker.count_outcome(result.map(|ack| ack.retries));
        writes += 1;
    }
}

/// Returns a value that identifies its client and its write.
fn value(client: u64, write: u64) -> Value {
    (u128::from(client) << 64 | u128::from(write)).to_le_bytes()
}
