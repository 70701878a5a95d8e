//! The load on a Raft cluster: each client writes to keys of its own, one after the other.

use super::client::Client;
use super::cluster::Cluster;
use super::groups::{Groups, Members};
use super::types::Value;
pub use crate::load::{Load, Totals};
use crate::load::{Target, Work, Worker};

/// Clients write to this many keys in turn; the state and its snapshots stay this small.
const KEYS: u64 = 16_384;

impl Target for Cluster {
    fn work(&self, worker: Worker) -> Work {
        Box::pin(write_until_over(self.client(), worker))
    }
}

async fn write_until_over(mut client: Client, mut worker: Worker) {
    let (own, clients) = (worker.number(), worker.clients());
    let mut writes = 0;
    while !worker.is_over() {
        worker.turn().await;
        let result = client.put((own + writes * clients) % KEYS, value(own, writes)).await;
        worker.count(result.map(|written| written.retries));
        writes += 1;
    }
}

impl Target for Groups {
    fn work(&self, worker: Worker) -> Work {
        Box::pin(write_to_each_group(self.members(), worker))
    }
}

/// Writes to the groups in turn. Together they hold about as many keys as a single group does.
async fn write_to_each_group(members: Members, mut worker: Worker) {
    let (own, clients) = (worker.number(), worker.clients());
    let mut client = members.nth(0).client();
    let keys = KEYS.div_ceil(members.count() as u64);
    let mut writes = 0;
    while !worker.is_over() {
        worker.turn().await;
        // Holding the group delays its removal until the write is answered.
        let group = members.nth(own * members.count() as u64 / clients + writes);
        client.switch_to(group.router());
        let result = client.put((own + writes * clients) % keys, value(own, writes)).await;
        worker.count(result.map(|written| written.retries));
        writes += 1;
    }
}

/// Tells in every value who wrote it and when.
fn value(client: u64, write: u64) -> Value {
    (u128::from(client) << 64 | u128::from(write)).to_le_bytes()
}
