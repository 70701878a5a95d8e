//! Tells the writes that bypass the wrapper of `Raft` from those that pass through it.

use crate::consensus::sync::AtomicU64;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

/// The value of `DirectWrites::end_index` while the node appends as the leader.
const LEADING: u64 = u64::MAX;
/// The value of `DirectWrites::blank_index` between an election and the leader's first entry.
const ELECTED: u64 = u64::MAX - 1;
/// One in the upper half of `DirectWrites::wrapped_commands`.
const WAITING: u64 = 1 << 32;

/// Finds the direct writes of a node.
///
/// # Correctness
///
/// Whoever asks about an entry has received it through one of openraft's channels, after the stores that
/// concern that entry. Each change of `wrapped_commands` is one read-modify-write.
///
/// - **Another leader's entry is not counted.** The node's own entries end before its first append as a
///   follower. A new term releases its end after its first index, so that end is not seen with an older one.
/// - **A wrapped command is not also counted as direct.** It is in the tally before it is proposed, and a
///   follower, which refuses new commands, drops only those for which nobody waits. The exception is a
///   cancelled command that stays in openraft's queue until the node has won an election.
/// - **It leaves the tally once:** with its batch, with its answer, or else when the node follows. A response
///   that overtakes the end of its batch finds `own_batch_end` at `u64::MAX` or at that end, and takes nothing.
///
/// The tally does not say whose commands it holds. A direct command that is applied while a wrapped one
/// waits is counted only when that one is applied or answered, and not at all if that one is cancelled and
/// then lost in an election.
#[derive(Debug)]
pub(crate) struct DirectWrites {
    /// The index from which on the entries are this node's writes.
    first_index: AtomicU64,
    /// The end of those entries, or 0 if none is left to apply. The next leader may still commit them.
    end_index: AtomicU64,
    /// The index of the blank entry that began the node's last term as the leader. Relaxed: only the
    /// log's task writes it.
    blank_index: AtomicU64,
    /// The lower half is the tally: the commands that the wrapper has proposed, and that this node may still
    /// apply as its own. The upper half has those whose callers still wait. Relaxed: it publishes nothing.
    wrapped_commands: AtomicU64,
    /// The end of the last batch in which this node applied its clients' commands, or
    /// `u64::MAX` during such a batch. Relaxed: a response reaches the wrapper through a channel.
    own_batch_end: AtomicU64,
    /// Whether the application may count direct writes itself. Relaxed: it is set at startup.
    is_counted_by_application: AtomicBool,
}

impl Default for DirectWrites {
    fn default() -> DirectWrites {
        DirectWrites {
            first_index: AtomicU64::new(0),
            end_index: AtomicU64::new(0),
            blank_index: AtomicU64::new(u64::MAX),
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
        index < self.end_index.load(Ordering::Acquire)
            && index >= self.first_index.load(Ordering::Relaxed)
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
        let end = self.end_index.load(Ordering::Relaxed);
        if is_leader && end != LEADING {
            self.first_index.store(first_index, Ordering::Relaxed);
            self.end_index.swap(LEADING, Ordering::Release);
        } else if !is_leader && first_index < end {
            self.end_index.fetch_min(first_index, Ordering::Relaxed);
        }
    }

    /// Called at a start, and for an append during a pause, whose entries may be blank or another leader's.
    #[inline]
    pub fn on_unseen_append(&self) {
        self.on_appended(0, false);
    }

    /// Called before a snapshot replaces the log.
    #[inline]
    pub fn forget_entries(&self) {
        self.end_index.store(0, Ordering::Relaxed);
    }

    /// Returns how many of the entries at `indexes` this node appended for clients.
    pub fn count_in(&self, indexes: Range<u64>) -> u64 {
        let end = indexes.end.min(self.end_index.load(Ordering::Acquire));
        let own = indexes.start.max(self.first_index.load(Ordering::Relaxed))..end;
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
        let direct =
            commands.saturating_sub(self.subtract(|word| commands.min(word % WAITING)) % WAITING);
        if direct > 0 && !self.is_counted_by_application.load(Ordering::Relaxed) {
            count(direct);
        }
        direct
    }

    /// Subtracts an `amount` from `wrapped_commands`, and returns its previous value.
    #[inline]
    fn subtract(&self, amount: impl Fn(u64) -> u64) -> u64 {
        let change = |word| Some(word - amount(word)).filter(|new| *new != word);
        self.wrapped_commands
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, change)
            .unwrap_or_else(|word| word)
    }

    /// Called while the node does not lead, and has applied at least the entries before `applied_end`. Once none
    /// of its own is left, this drops the cancelled commands from the tally.
    #[inline]
    pub fn on_following(&self, applied_end: u64) {
        let close = |end| (1..=applied_end).contains(&end).then_some(0);
        if let Ok(_) | Err(0) =
            self.end_index.fetch_update(Ordering::Relaxed, Ordering::Relaxed, close)
        {
            self.subtract(|word| (word % WAITING).saturating_sub(word / WAITING));
        }
    }

    /// Called before the wrapper proposes `commands`.
    #[inline]
    pub fn on_proposed(&self, commands: u64) {
        self.wrapped_commands.fetch_add(commands.wrapping_mul(WAITING + 1), Ordering::Relaxed);
    }

    /// Called last for each proposal, whether it was answered or cancelled.
    #[inline]
    pub fn on_ended(&self, commands: u64) {
        self.wrapped_commands.fetch_sub(commands.wrapping_mul(WAITING), Ordering::Relaxed);
    }

    /// Called when openraft answers the wrapper, with the write's `index` unless it was refused. Passes the
    /// direct commands that were taken for this write's to `count`.
    #[inline]
    pub fn on_answered(&self, index: Option<u64>, commands: u64, count: impl FnOnce(u64)) {
        // The hooks do not count forgotten entries, or what is applied during a pause.
        if index.is_none_or(|index| index > self.own_batch_end.load(Ordering::Relaxed)) {
            self.take(commands, count);
        }
    }
}
