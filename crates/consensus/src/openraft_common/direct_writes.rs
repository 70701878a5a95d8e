//! Tells *direct* writes, which bypass the wrapper of `Raft`, from *wrapped* ones, which pass
//! through it.

use crate::primitives::sync::AtomicU64;
use std::sync::atomic::{AtomicBool, Ordering};

/// The amount that adds one waiting command to `DirectWrites::wrapped_commands`, which counts those
/// in its upper 32 bits.
const WAITING: u64 = 1 << 32;

/// Counts the direct writes of a node: the commands that it applies beyond a *tally* of those that
/// the wrapper has proposed.
///
/// # Correctness
///
/// Each change of `wrapped_commands` is one read-modify-write.
///
/// - **A wrapped command is not also counted as direct.** It enters the tally before it is
///   proposed, and a follower drops from the tally only the commands for which nobody waits. This
///   assumes that a follower refuses its queued commands before it wins an election. A candidate
///   may win first, so it drops none.
/// - **A wrapped command leaves the tally once:** when its batch is applied, when it is answered,
///   or else when the node becomes a follower. If its answer overtakes the end of its batch, it
///   finds `own_batch_end` at `u64::MAX` or at that end, and takes nothing from the tally.
///
/// The tally is only a number, and does not identify commands. If a direct command is applied while
/// a wrapped one waits, it is therefore counted only when the wrapped one is applied or answered.
/// If the wrapped one is cancelled, nothing shows which of the two was applied, and the cancelled
/// one is assumed.
#[derive(Debug, Default)]
pub(crate) struct DirectWrites {
    /// The lower 32 bits are the tally: the commands that the wrapper has proposed, and that this
    /// node may still apply as its own. The upper 32 bits count the commands whose callers still
    /// wait. Relaxed: it publishes nothing.
    wrapped_commands: AtomicU64,
    /// The end of the last batch in which this node applied its clients' commands, or
    /// `u64::MAX` during such a batch. Relaxed: a response reaches the wrapper through a channel.
    own_batch_end: AtomicU64,
    /// Whether the application reports its writes through `Probe::writes`, so that the probe
    /// must not count them. Relaxed: it is set at startup.
    is_counted_by_application: AtomicBool,
    /// Whether a write through the wrapper of `Raft` was ever cancelled. Relaxed: it only decides
    /// whether a warning is logged.
    has_cancelled: AtomicBool,
}

impl DirectWrites {
    pub fn leave_counting_to_the_application(&self) {
        self.is_counted_by_application.store(true, Ordering::Relaxed);
    }

    pub fn on_cancelled(&self) {
        self.has_cancelled.store(true, Ordering::Relaxed);
    }

    /// Returns `true` if a write through the wrapper of `Raft` was ever cancelled. A command that
    /// bypassed the wrapper may then be mistaken for the cancelled one.
    #[inline]
    pub fn is_ambiguous(&self) -> bool {
        self.has_cancelled.load(Ordering::Relaxed)
    }

    /// Called before the first command of a batch that this node has appended for a client is
    /// applied. openraft 0.10 responds to the client before the batch ends.
    #[inline]
    pub fn on_applying(&self) {
        self.own_batch_end.store(u64::MAX, Ordering::Relaxed);
    }

    /// Called when a batch is applied, with the number of its `commands` that this node appended
    /// for clients. Returns how many of them bypassed the wrapper of `Raft`, and passes that number
    /// to `count` unless the application counts them.
    #[inline]
    pub fn on_applied(&self, last_index: u64, commands: u64, count: impl FnOnce(u64)) -> u64 {
        if commands == 0 {
            return 0;
        }
        self.own_batch_end.store(last_index, Ordering::Relaxed);
        self.take(commands, count)
    }

    /// Takes `commands` from the tally of those that the wrapper of `Raft` has proposed. Any that
    /// the tally lacks must have bypassed the wrapper. Returns their number, and passes it to
    /// `count` unless the application counts them.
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

    /// Drops the cancelled commands from the tally of those that the wrapper of `Raft` has
    /// proposed. Call it only once the node can no longer apply them as its own.
    #[inline]
    pub fn forget_cancelled(&self) {
        self.subtract(|word| (word % WAITING).saturating_sub(word / WAITING));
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

    /// Called when openraft answers a write that passed through the wrapper of `Raft`. `index` is
    /// `None` if the write was refused. While the write waited, commands that bypassed the wrapper
    /// may have been mistaken for its own, and so left uncounted. Their number is passed to `count`
    /// now.
    #[inline]
    pub fn on_answered(&self, index: Option<u64>, commands: u64, count: impl FnOnce(u64)) {
        // Take the write from the tally of proposed commands, unless `on_applied` already has. It
        // has not if the write was refused, if the probe has forgotten its entry, or if it was
        // applied while the probe was paused.
        if index.is_none_or(|index| index > self.own_batch_end.load(Ordering::Relaxed)) {
            self.take(commands, count);
        }
    }
}
