//! The writes and the reads whose outcome the application on a node waits for.

use super::node::PAYLOAD_BYTES;
use super::storage::Store;
use crate::cluster::Operation;
use raft::{Raft, ReadState, StateRole};
use tachometer::facade::raft::ProbedNode;
use tokio::sync::oneshot::Sender;

struct Waiter {
    context: [u8; 8],
    term: u64,
    /// The index that must be applied. A read has none until the quorum confirms it.
    index: Option<u64>,
    sender: Sender<bool>,
}

#[derive(Default)]
pub struct Waiting {
    waiters: Vec<Waiter>,
    submitted: u64,
}

impl Waiting {
    pub fn submit(
        &mut self,
        raw: &mut ProbedNode<Store>,
        operation: Operation,
        sender: Sender<bool>,
    ) {
        if raw.raft.state != StateRole::Leader {
            return;
        }
        self.submitted += 1;
        let context = self.submitted.to_le_bytes();
        let index = match operation {
            Operation::Write if raw.propose(Vec::new(), vec![0; PAYLOAD_BYTES]).is_err() => return,
            Operation::Write => Some(raw.raft.raft_log.last_index()),
            Operation::Read => {
                raw.read_index(context.into());
                None
            }
        };
        self.waiters.push(Waiter { context, term: raw.raft.term, index, sender });
    }

    pub fn confirm(&mut self, reads: &[ReadState]) {
        for read in reads {
            if let Some(waiter) = self.waiters.iter_mut().find(|it| read.request_ctx == it.context)
            {
                waiter.index = Some(read.index);
            }
        }
    }

    /// Ends the operations that are applied, and fails those of a leadership that has ended.
    pub fn answer(&mut self, raft: &Raft<Store>) {
        if self.waiters.is_empty() {
            return;
        }
        let leads = |waiter: &Waiter| raft.state == StateRole::Leader && waiter.term == raft.term;
        self.waiters.retain(|waiter| leads(waiter) && !waiter.sender.is_closed());
        let is_applied =
            |it: &mut Waiter| it.index.is_some_and(|index| index <= raft.raft_log.applied);
        for waiter in self.waiters.extract_if(.., is_applied) {
            let _ = waiter.sender.send(true);
        }
    }
}
