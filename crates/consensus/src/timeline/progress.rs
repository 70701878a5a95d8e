//! The indexes and the counts that a [`Node`](crate::consensus::Node) publishes, and how they keep
//! their order.
//!
//! An entry is appended, sent, acknowledged, committed and applied. The loop publishes each step in
//! a [`Published`] word, before it records anything about that step in a counter or a histogram.
//!
//! - [`Progress::refresh`] loads the words in the opposite order, so that no step appears ahead of
//!   one that it depends on.
//! - The words are read again after the cut, and [amend](tachometer_engine::adapter::Amendments)
//!   the snapshot if they have changed. So no counter or histogram is ahead of them either.
//!
//! Both arguments need the log's end not to fall below an index that was already read. A log is
//! never truncated below its commit index. It is truncated below an acknowledged index only once
//! its node has ceased to lead. That cannot happen during a reading, because a change of role, like
//! a restart, takes the lock that the reader holds.

use crate::recording::member::Member;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use tachometer_engine::adapter::probe::Published;

/// The value of `Words::committed` until a commit index is reported.
pub(crate) const UNKNOWN: u64 = u64::MAX;

/// The indexes and flags that a node's loop publishes for its collector, each with a plain store.
/// The flags are relaxed, because none of them publishes other data.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct Words {
    /// The index after the last entry of the log.
    pub log_end: Published,
    pub durable: Published,
    pub committed: Published,
    pub applied: Published,
    /// Whether the loop is in an append or an apply.
    pub is_blocked: AtomicBool,
    pub knows_progress: AtomicBool,
    /// Whether the application has declared the group idle.
    pub is_idle: AtomicBool,
    /// The index after the entries that were already in the log when the role last changed. A
    /// leader that appends no entry of its own need not commit those.
    pub inherited_end: Published,
    /// The number of nodes that have started. A node may start before its predecessor is dropped,
    /// so this tells it whether it is still the newest. Relaxed: it changes under the probe's lock.
    pub starts: AtomicU64,
}

impl Words {
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.is_idle.load(Relaxed)
    }

    /// Returns a number that changes with the indexes, and when the group becomes idle or wakes up.
    #[inline]
    pub fn digest(&self) -> u64 {
        const ODD_FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
        let mut digest = u64::from(self.is_idle()) << 63;
        for index in [&self.applied, &self.committed, &self.durable, &self.log_end] {
            digest = digest.wrapping_add(index.get()).wrapping_mul(ODD_FACTOR);
        }
        digest
    }
}

/// One reading of the indexes and the counts that a node's loop has published.
#[derive(Default)]
pub(crate) struct Progress {
    pub applied: u64,
    pub committed: Option<u64>,
    pub peers: Vec<PeerProgress>,
    pub durable: u64,
    pub log_end: u64,
}

#[derive(Clone, Default)]
pub(crate) struct PeerProgress {
    pub id: u64,
    pub matched: u64,
    /// The total of each kind of [`Traffic`](crate::recording::link::Traffic).
    pub traffic: [u64; 4],
}

/// What differs between two readings.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Change {
    Nothing,
    Traffic,
    Indexes,
}

/// Stores `value`, and returns `true` if it differs from the old one.
fn replace<T: PartialEq + Copy>(place: &mut T, value: T) -> bool {
    std::mem::replace(place, value) != value
}

impl Progress {
    /// Reads the node's indexes and its peers' counts again, and returns what has changed. This
    /// allocates only for a new member.
    pub fn refresh(&mut self, words: &Words, members: &[(u64, Arc<Member>)]) -> Change {
        // Allocate before the first load, because any time between two loads would show as lag.
        let peers_before = self.peers.len();
        self.peers.resize(members.len(), PeerProgress::default());
        let mut has_moved = replace(&mut self.applied, words.applied.get());
        has_moved |= replace(
            &mut self.committed,
            Some(words.committed.get()).filter(|index| *index != UNKNOWN),
        );
        let links = members.iter().filter_map(|(id, member)| Some((*id, &member.peer.get()?.link)));
        let (mut peers, mut has_traffic) = (0, false);
        for (peer, (id, link)) in self.peers.iter_mut().zip(links) {
            has_moved |=
                replace(&mut peer.id, id) | replace(&mut peer.matched, link.acknowledged());
            has_traffic |= replace(&mut peer.traffic, link.traffic());
            peers += 1;
        }
        has_moved |= replace(&mut self.durable, words.durable.get());
        has_moved |= replace(&mut self.log_end, words.log_end.get());
        self.peers.truncate(peers);
        match () {
            _ if has_moved || peers != peers_before => Change::Indexes,
            _ if has_traffic => Change::Traffic,
            _ => Change::Nothing,
        }
    }

    pub fn peer(&self, id: u64) -> Option<&PeerProgress> {
        self.peers.iter().find(|peer| peer.id == id)
    }
}
