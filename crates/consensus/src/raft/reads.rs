//! Follows the requests of `read_index` until their entries are applied.

use super::requests::hash_of;
use crate::consensus::PendingRead;
use raft::ReadState;
use std::collections::VecDeque;

/// The maximum number of reads in each queue. At this limit, a new read makes the oldest one fail.
/// Reads normally expire when the node ticks, so this bounds memory if ticks stop.
const MAX_PENDING: usize = 1 << 17;

/// The reads in progress, oldest first. A read that is dropped counts as an error.
#[derive(Default)]
pub(super) struct IndexReads {
    /// The reads that wait for a quorum. The `key` of each is the hash of its context.
    unconfirmed: VecDeque<Read>,
    /// The reads that wait for the state machine. The `key` of each is the index that must be
    /// applied.
    unapplied: VecDeque<Read>,
}

struct Read {
    key: u64,
    /// The node's tick count at the request.
    tick: u64,
    pending: PendingRead,
}

fn push(queue: &mut VecDeque<Read>, read: Read) {
    if queue.len() == MAX_PENDING {
        queue.pop_front();
    }
    queue.push_back(read);
}

impl IndexReads {
    pub fn on_requested(&mut self, context: &[u8], tick: u64, pending: PendingRead) {
        push(&mut self.unconfirmed, Read { key: hash_of(context), tick, pending });
    }

    /// Marks the reads that a quorum has confirmed. `raft` confirms requests with the same context
    /// together, so one of the `states` can stand for several reads.
    pub fn on_confirmed(&mut self, states: &[ReadState]) {
        for state in states {
            let key = hash_of(&state.request_ctx);
            let Some(at) = self.unconfirmed.iter().position(|read| read.key == key) else {
                continue;
            };
            while self.unconfirmed.get(at).is_some_and(|read| read.key == key)
                && let Some(mut read) = self.unconfirmed.remove(at)
            {
                read.pending.confirmed();
                push(&mut self.unapplied, Read { key: state.index, ..read });
            }
        }
    }

    #[inline(always)]
    pub fn on_applied(&mut self, index: u64) {
        if !self.unapplied.is_empty() {
            self.end_applied(index);
        }
    }

    #[inline(never)]
    fn end_applied(&mut self, index: u64) {
        let done = self.unapplied.iter().take_while(|read| read.key <= index).count();
        self.unapplied.drain(..done).for_each(|read| read.pending.succeeded());
    }

    /// Fails the reads that were requested before `tick`.
    #[inline]
    pub fn expire(&mut self, tick: u64) {
        for queue in [&mut self.unconfirmed, &mut self.unapplied] {
            while queue.front().is_some_and(|read| read.tick < tick) {
                queue.pop_front();
            }
        }
    }
}
