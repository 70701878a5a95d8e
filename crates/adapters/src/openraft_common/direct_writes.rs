//! Tells the writes that bypass the wrapper of `Raft` from those that pass through it.

use crate::consensus::sync::AtomicU64;
use crate::consensus::tally::Tally;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

/// The value of `DirectWrites::first_index` while the node does not append as the leader.
const NOT_LEADING: u64 = u64::MAX;
/// The value of `DirectWrites::blank_index` between an election and the leader's first entry.
const ELECTED: u64 = u64::MAX - 1;

/// Finds the direct writes of a node.
///
/// # Correctness
///
/// Whoever asks about an entry has received it through one of openraft's channels, after the stores that
/// concern that entry. So only `wrapped_commands` is contested.
///
/// - **A wrapped command is not also counted as direct.** It is in that [`Tally`] before it is proposed.
/// - **It leaves the tally once:** with its batch, or else when its write ends. A response that overtakes
///   the end of its batch finds `own_batch_end` at `u64::MAX` or at that end, and takes nothing.
///
/// The tally does not say whose commands it holds. A direct command that is applied while a wrapped one
/// waits is counted only when that one is applied or answered, and not at all if that one is cancelled and
/// then lost in an election.
#[derive(Debug)]
pub(crate) struct DirectWrites {
    /// The index from which on the entries are this node's writes. Relaxed: only the log's task
    /// writes it, and the entries reach the state machine through a channel.
    first_index: AtomicU64,
    /// The index of the blank entry that began the node's last term as the leader. Relaxed, like
    /// `first_index`.
    blank_index: AtomicU64,
    /// The commands that the wrapper has proposed, and that this node may still apply as the
    /// leader.
    wrapped_commands: Tally,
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
            wrapped_commands: Tally::default(),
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
    /// Returns how many of them are direct, and passes that to `count` unless the application counts them.
    #[inline]
    pub fn on_applied(&self, last_index: u64, commands: u64, count: impl FnOnce(u64)) -> u64 {
        if commands == 0 {
            return 0;
        }
        self.own_batch_end.store(last_index, Ordering::Relaxed);
        self.take(commands, count)
    }

    /// Takes `commands` from the tally. Those that it lacks are direct.
    #[inline]
    fn take(&self, commands: u64, count: impl FnOnce(u64)) -> u64 {
        let direct = commands - self.wrapped_commands.take_up_to(commands);
        if direct > 0 && !self.is_counted_by_application.load(Ordering::Relaxed) {
            count(direct);
        }
        direct
    }

    /// Called before the wrapper proposes `commands`.
    #[inline]
    pub fn on_proposed(&self, commands: u64) {
        self.wrapped_commands.add(commands);
    }

    /// Called when openraft answers the wrapper, with the write's `index` unless it was refused. Passes the
    /// direct commands that were taken for this write's to `count`.
    #[inline]
    pub fn on_answered(&self, index: Option<u64>, commands: u64, count: impl FnOnce(u64)) {
        // The hooks do not count what is applied under another leader or during a pause.
        if index.is_none_or(|index| index > self.own_batch_end.load(Ordering::Relaxed)) {
            self.take(commands, count);
        }
    }
}
