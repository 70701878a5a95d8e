//! Remembers which entries a node has appended for its clients, until it has applied them.

use crate::primitives::sync::{ArcSwap, AtomicU64};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

/// The value of `OwnEntries::end` while the node appends as the leader.
const LEADING: u64 = u64::MAX;

/// The ranges of entries that this node appended for clients while it led. The log's task writes
/// them, and the state machine's task reads them.
///
/// # Correctness
///
/// Whoever asks about an entry has received it through one of openraft's channels, after the stores
/// that concern that entry. So only the start of a later term can race with the reader. It releases
/// `earlier`, `first` and `end` in this order, and a reader acquires them in the reverse order:
///
/// - **Another leader's entry is not counted.** The node's entries end before its first append as a
///   follower, and a new `end` is not seen with an older `first`.
/// - **An own entry is counted once.** A new `first` is seen with the ranges before it, and
///   `earlier` is only asked about the indexes before the `first` that was seen.
#[derive(Debug)]
pub(crate) struct OwnEntries {
    /// The first entry of the node's last term as the leader, after the blank one.
    first: AtomicU64,
    /// The index after the node's last own entry, or [`LEADING`]. It is kept after the node has
    /// ceased to lead, because the next leader may still commit those entries.
    end: AtomicU64,
    /// The index after the last applied entry. It is released after the entries have been counted.
    applied_end: AtomicU64,
    /// Whether the next entry is blank. Relaxed: only the log's task uses it.
    is_elected: AtomicBool,
    /// The node's own entries from earlier terms that were still unapplied when its last term
    /// began.
    earlier: ArcSwap<Vec<Range<u64>>>,
}

impl Default for OwnEntries {
    fn default() -> OwnEntries {
        OwnEntries {
            first: AtomicU64::new(0),
            end: AtomicU64::new(0),
            applied_end: AtomicU64::new(0),
            is_elected: AtomicBool::new(false),
            earlier: ArcSwap::from_pointee(Vec::new()),
        }
    }
}

impl OwnEntries {
    /// Returns how many of the entries at `indexes` this node appended for clients.
    #[inline]
    pub fn count_in(&self, indexes: Range<u64>) -> u64 {
        let (start, end) = (indexes.start, indexes.end.min(self.end.load(Acquire)));
        if start >= end {
            return 0;
        }
        let first = self.first.load(Acquire);
        if start >= first {
            return end - start;
        }
        self.count_earlier(start..end.min(first)) + end.saturating_sub(first)
    }

    #[cold]
    fn count_earlier(&self, Range { start, end }: Range<u64>) -> u64 {
        let overlap = |own: &Range<u64>| own.end.min(end).saturating_sub(own.start.max(start));
        self.earlier.load_full().iter().map(overlap).sum()
    }

    /// Returns `true` if the node has stopped appending as the leader, and has applied all of its
    /// entries.
    #[inline]
    pub fn are_applied(&self) -> bool {
        self.end.load(Relaxed) <= self.applied_end.load(Acquire)
    }

    /// Called when the node has won an election. Its next entry is a blank one, and no client's
    /// write. The entry itself does not show that if the application has its own entry type.
    pub fn on_elected(&self) {
        self.is_elected.store(true, Relaxed);
    }

    /// Called when the node has appended entries from `index` on.
    #[inline]
    pub fn on_appended(&self, index: u64, is_leader: bool) {
        let (end, is_blank) = (self.end.load(Relaxed), self.is_elected.load(Relaxed));
        if is_blank {
            self.is_elected.store(false, Relaxed);
        }
        // A leader that is elected again may have appended nothing as a follower in between. Only
        // the blank entry then shows its new term.
        let is_first_as_leader = is_leader && (is_blank || end != LEADING);
        if is_first_as_leader {
            self.begin_term(end.min(index), index + u64::from(is_blank));
        } else if !is_leader && index < end {
            self.end.fetch_min(index, Relaxed);
        }
    }

    #[cold]
    fn begin_term(&self, earlier_end: u64, first: u64) {
        let applied_end = self.applied_end.load(Acquire);
        let mut earlier = Vec::clone(&self.earlier.load_full());
        earlier.push(self.first.load(Relaxed)..earlier_end);
        earlier.retain_mut(|own| {
            own.end = own.end.min(earlier_end);
            own.end > own.start.max(applied_end)
        });
        self.earlier.swap(Arc::new(earlier));
        self.first.swap(first, Release);
        self.end.swap(LEADING, Release);
    }

    /// Forgets which entries the node has appended for clients. Called when it starts, and when it
    /// appends while the probe is paused, because those unseen entries may be blank or another
    /// leader's.
    #[inline]
    pub fn on_unseen_append(&self) {
        self.on_appended(0, false);
    }

    /// Called when nobody will ask about the entries before `end` again.
    #[inline]
    pub fn on_applied(&self, end: u64) {
        self.applied_end.store(end, Release);
    }

    /// Called before a snapshot replaces the log.
    pub fn forget(&self) {
        self.end.store(0, Relaxed);
    }
}
