//! Counts and times client writes. The [`Timeline`] divides each write into stages.
//!
//! A write that does not pass through the wrapper of `Raft` is called direct. A leader counts the
//! commands that it applies beyond those that the wrapper has proposed. It also times them, from their
//! append until they are applied. If the application reports its writes
//! itself, neither kind is counted or timed.

use super::state::ProbeState;
use crate::consensus::now;
use crate::consensus::stages::{Moment, WriteRecorder};
use crate::consensus::timeline::Timeline;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tachometer_catalogue::raft::Outcome;

/// The value of `DirectWrites::first_index` while the node does not append as the leader.
const NOT_LEADING: u64 = u64::MAX;
/// The value of `DirectWrites::blank_index` between an election and the leader's first entry.
const ELECTED: u64 = u64::MAX - 1;

/// Finds the direct writes of a node.
///
/// This is no protocol of its own. Whoever asks about an entry has received it through one of openraft's
/// channels, after the stores that concern that entry. No word publishes another. Only
/// `wrapped_commands` has competing writers, and each of them changes it in one atomic operation.
#[derive(Debug)]
pub(crate) struct DirectWrites {
    /// The index from which on the entries are this node's writes. Relaxed: only the log's task
    /// writes it, and the entries reach the state machine through a channel.
    first_index: AtomicU64,
    /// The index of the blank entry that began the node's last term as the leader. Relaxed, like
    /// `first_index`.
    blank_index: AtomicU64,
    /// The commands that the wrapper has proposed, and that this node may still apply as the
    /// leader. Relaxed: a write reaches the hooks through openraft's channel.
    wrapped_commands: AtomicU64,
    /// The end of the last batch in which this node applied its clients' commands as the leader, or
    /// `u64::MAX` during such a batch. Relaxed: a response reaches the wrapper through a channel.
    own_batch_end: AtomicU64,
    /// Whether the application may count direct writes itself. Relaxed: it is set at startup.
    is_counted_by_application: AtomicBool,
}

impl Default for DirectWrites {
    fn default() -> DirectWrites {
        DirectWrites {
            first_index: AtomicU64::new(NOT_LEADING),
            blank_index: AtomicU64::new(NOT_LEADING),
            wrapped_commands: AtomicU64::new(0),
            own_batch_end: AtomicU64::new(0),
            is_counted_by_application: AtomicBool::new(false),
        }
    }
}

impl DirectWrites {
    pub fn leave_counting_to_the_application(&self) {
        self.is_counted_by_application.store(true, Ordering::Relaxed);
    }

    /// Returns `true` if this node appended the entry at `index` for a client.
    #[inline]
    pub fn contains(&self, index: u64) -> bool {
        index >= self.first_index.load(Ordering::Relaxed)
            && index != self.blank_index.load(Ordering::Relaxed)
    }

    /// Called when the node has won an election. Its next entry is blank, which `Contents` cannot
    /// tell if the application has its own entry type.
    pub fn on_elected(&self) {
        self.blank_index.store(ELECTED, Ordering::Relaxed);
    }

    /// Called when the node has appended entries from `first_index` on.
    #[inline]
    pub fn on_appended(&self, first_index: u64, is_leader: bool) {
        if self.blank_index.load(Ordering::Relaxed) == ELECTED {
            self.blank_index.store(first_index, Ordering::Relaxed);
        }
        if is_leader == (self.first_index.load(Ordering::Relaxed) == NOT_LEADING) {
            let first_index = if is_leader { first_index } else { NOT_LEADING };
            self.first_index.store(first_index, Ordering::Relaxed);
        }
    }

    /// Called for an append during a pause. Its entries may be blank, or another leader's.
    #[inline]
    pub fn on_unseen_append(&self) {
        self.on_appended(NOT_LEADING, false);
    }

    /// Returns how many of the entries at `indexes` this node appended for clients.
    pub fn count_in(&self, indexes: Range<u64>) -> u64 {
        let own = indexes.start.max(self.first_index.load(Ordering::Relaxed))..indexes.end;
        let has_blank = own.contains(&self.blank_index.load(Ordering::Relaxed));
        own.end.saturating_sub(own.start) - u64::from(has_blank)
    }

    /// Called before the first command of a batch that this node has appended for a client is
    /// applied. openraft 0.10 responds to the client before the batch ends.
    #[inline]
    pub fn on_applying(&self) {
        self.own_batch_end.store(u64::MAX, Ordering::Relaxed);
    }

    /// Called when a batch is applied, with its `commands` that this node has appended for clients.
    /// Returns how many of them are direct.
    #[inline]
    pub fn on_applied(&self, last_index: u64, commands: u64, recorder: &WriteRecorder) -> u64 {
        if commands == 0 {
            return 0;
        }
        self.own_batch_end.store(last_index, Ordering::Relaxed);
        let direct = commands - self.take_wrapped(commands);
        if direct > 0 && !self.is_counted_by_application.load(Ordering::Relaxed) {
            recorder.count(Outcome::Ok, direct);
        }
        direct
    }

    /// Subtracts up to `commands` from `wrapped_commands`, and returns how many.
    #[inline]
    fn take_wrapped(&self, commands: u64) -> u64 {
        let take = |wrapped: u64| (wrapped > 0).then(|| wrapped.saturating_sub(commands));
        let before = self.wrapped_commands.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take);
        before.map_or(0, |wrapped| wrapped.min(commands))
    }
}

/// A client's write in progress. It is counted when it is dropped, so that a cancelled write counts
/// as an error.
pub(crate) struct ClientWrite<'a> {
    timeline: &'a Timeline,
    direct_writes: &'a DirectWrites,
    /// The number of application commands in the write.
    commands: u64,
    proposed: Moment,
    /// The log index of the write, set when it succeeds.
    index: Option<u64>,
}

impl<'a> ClientWrite<'a> {
    #[inline]
    pub fn start<Id, K>(state: &'a ProbeState<Id, K>, commands: u64) -> Self {
        let direct_writes = &state.direct_writes;
        direct_writes.wrapped_commands.fetch_add(commands, Ordering::Relaxed);
        let timeline = &*state.replica.timeline;
        if !timeline.has_clients() {
            timeline.expect_clients();
        }
        Self { timeline, direct_writes, commands, proposed: timeline.moment(now()), index: None }
    }

    #[inline]
    pub fn succeeded(mut self, index: u64) {
        self.index = Some(index);
        // The hooks do not count what is applied under another leader or during a pause.
        if index > self.direct_writes.own_batch_end.load(Ordering::Relaxed) {
            self.direct_writes.take_wrapped(self.commands);
        }
    }

    /// Ends a write for which openraft has returned an error. Unlike a cancelled write, it is not
    /// going to be applied under this leader.
    pub fn refused(self) {
        self.direct_writes.take_wrapped(self.commands);
    }
}

impl Drop for ClientWrite<'_> {
    #[inline]
    fn drop(&mut self) {
        let ClientWrite { timeline, proposed, commands, index, .. } = *self;
        let (arrived, proposed) = (proposed.at, Some(proposed));
        match index {
            Some(index) => {
                timeline.on_write_succeeded(index, proposed, arrived, [(arrived, commands)], None)
            }
            None => timeline.on_write_failed(proposed, arrived, commands),
        }
    }
}
