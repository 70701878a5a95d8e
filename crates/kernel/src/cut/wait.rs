//! Waits for the updates of the old epoch, and distinguishes a stuck thread from one that was only
//! preempted.
//!
//! The state of a thread's buffer is nonzero during an update or a group of updates. Shardless
//! writers, which record in a shared buffer, have no such state. The cut instead checks how many of
//! them are still writing. See the [crate documentation](crate).

use crate::buffer::Pool;
use crate::domain::domain;
use crate::epoch::parity;
use crate::limits::MAX_PREEMPTION;
use crate::platform::thread::{self, Activity};
use crate::platform::time::{HAS_CLOCK, Instant};
use crate::shard::{FREE, Shard};
use crate::shared::SectionKind;
use crate::storage::ArenaPtr;
use crate::storage::layout::{STATE, UPDATING};
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{Ordering, spin_loop};
use std::collections::BTreeMap;
use std::time::Duration;

/// The number of polls before the cut starts to sleep between them.
const SPINS: u32 = 64;
const SHORTEST_SLEEP: Duration = Duration::from_micros(20);
const LONGEST_SLEEP: Duration = Duration::from_millis(1);
/// A runnable thread must use at least this much CPU time to count as stuck. Less could be
/// scheduling overhead alone.
const MIN_CPU_TIME: Duration = Duration::from_millis(10);

/// A buffer that a thread has stamped with the number of an epoch, and that may hold updates of
/// that epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct StampedBuffer {
    /// The storage of the buffer's thread.
    pub(super) shard: &'static Shard,
    /// Which of the shard's two buffers this is.
    pub(super) index: usize,
}

impl StampedBuffer {
    /// The buffers of all threads, including the free ones.
    pub(super) fn all() -> impl Iterator<Item = StampedBuffer> {
        domain().shards.iter().flat_map(|shard| [0, 1].map(|index| StampedBuffer { shard, index }))
    }

    /// The buffers that are stamped with `epoch` or an earlier epoch.
    pub(super) fn up_to(epoch: u64) -> impl Iterator<Item = StampedBuffer> {
        StampedBuffer::all().filter(move |buffer| buffer.is_up_to(epoch))
    }

    /// Whether the buffer is stamped with `epoch` or an earlier epoch.
    #[inline(always)]
    pub(super) fn is_up_to(self, epoch: u64) -> bool {
        let first_epoch = if is_weakened(Site::EarlierBuffers) { epoch } else { FREE + 1 };
        (first_epoch..=epoch).contains(&self.shard.stamp(self.index))
    }

    pub(super) fn ptr(self) -> ArenaPtr {
        self.shard.arena.buffers[self.index]
    }

    pub(super) fn pool(self) -> Pool<'static> {
        Pool { arena: &self.shard.arena, buffer: self.ptr() }
    }

    /// The shard's other buffer, which may be free.
    pub(super) fn other(self) -> StampedBuffer {
        StampedBuffer { index: 1 - self.index, ..self }
    }

    /// Identifies the buffer by the index of its shard and its own index in the shard.
    pub(super) fn key(self) -> (usize, usize) {
        (self.shard.index, self.index)
    }
}

/// The threads that have not left the old epoch. During a wait, these may only be slow. The threads
/// that remain when [`Waiter::wait`] returns are stuck.
#[derive(Debug, Default)]
pub(super) struct StuckThreads {
    /// Each buffer that its thread has not left, and the buffer's state.
    pub(super) buffers: Vec<(StampedBuffer, u64)>,
    /// `Some` if any shardless writer remains. It holds [`SectionKind::Group`] if a shardless
    /// writer has a group open.
    pub(super) shardless: Option<SectionKind>,
}

impl StuckThreads {
    pub(super) fn len(&self) -> usize {
        self.buffers.len() + usize::from(self.shardless.is_some())
    }

    /// Removes the threads that have left the epoch, and acquires their writes. Returns `true` if
    /// any thread remains.
    fn poll(&mut self, epoch: u64) -> bool {
        self.buffers.retain_mut(|(buffer, state)| {
            *state = buffer.ptr().word(STATE).load(Ordering::Acquire);
            *state != 0
        });
        self.shardless = self.shardless.and_then(|_| domain().shardless.section_in_progress(epoch));
        self.len() > 0
    }
}

/// How long cuts have been waiting for one thread.
#[derive(Debug)]
struct WaitTimer {
    since: Instant,
    /// The thread's CPU time when the timeout was first exceeded.
    cpu_time: Option<Duration>,
}

impl WaitTimer {
    /// Whether the thread counts as stuck.
    ///
    /// Once `timeout` has passed, a blocked thread is stuck. A runnable thread must also use a
    /// further `timeout` of CPU time, and at least [`MIN_CPU_TIME`]. A thread in any state is stuck
    /// if `timeout` is zero or has been exceeded by [`MAX_PREEMPTION`].
    fn has_expired(&mut self, timeout: Duration, activity: impl FnOnce() -> Activity) -> bool {
        let Some(overdue) = self.since.elapsed().checked_sub(timeout) else { return false };
        if timeout.is_zero() || overdue >= MAX_PREEMPTION {
            return true;
        }
        match activity() {
            Activity::Runnable(cpu_time) => {
                let at_timeout = *self.cpu_time.get_or_insert(cpu_time);
                cpu_time.saturating_sub(at_timeout) >= timeout.max(MIN_CPU_TIME)
            }
            Activity::Blocked => true,
            Activity::Unknown => false,
        }
    }
}

/// If the scheduler state is unknown, assumes that a thread in a group is blocked. A group runs
/// the application's code, which may block. A single update never blocks, so the state of a thread
/// that is not in a group stays unknown.
fn guess_if_unknown(activity: Activity, is_group: bool) -> Activity {
    if activity == Activity::Unknown && is_group { Activity::Blocked } else { activity }
}

/// Remembers the threads that cuts have given up on, so that the next cut does not wait for them
/// again.
#[derive(Debug)]
pub(super) struct Waiter {
    /// The timer of each buffer's thread, by [`StampedBuffer::key`].
    buffers: BTreeMap<(usize, usize), WaitTimer>,
    /// One timer for all shardless writers of even epochs, and one for all shardless writers of odd
    /// epochs.
    shardless: [Option<WaitTimer>; 2],
}

impl Waiter {
    pub(super) const fn new() -> Self {
        Waiter { buffers: BTreeMap::new(), shardless: [None, None] }
    }

    /// Waits until the owners of `buffers` and the shardless writers of `epoch` have each either
    /// left that epoch or become stuck.
    ///
    /// Calls `on_long_wait` before each sleep once the sleeps have grown to [`LONGEST_SLEEP`].
    pub(super) fn wait(
        &mut self,
        buffers: &[StampedBuffer],
        epoch: u64,
        timeout: Duration,
        on_long_wait: impl Fn(),
    ) -> StuckThreads {
        // Assume that every thread is inside an update. Each poll removes the threads that are not.
        let buffers = buffers.iter().map(|&buffer| (buffer, UPDATING)).collect();
        let mut stuck = StuckThreads { buffers, shardless: Some(SectionKind::Update) };
        let began = Instant::now();
        let mut spins = 0;
        let mut sleep = SHORTEST_SLEEP;
        // Under the simulator madsim, the clock does not advance during a cut, so the wait is
        // measured by adding up the sleeps.
        let mut sleep_left = timeout.saturating_add(MAX_PREEMPTION);
        while stuck.poll(epoch) {
            if cfg!(tachometer_loom) && timeout.is_zero() {
                break;
            }
            // A loom model has no clock. The model waits forever or not at all, and a wait counts
            // as long from its third poll.
            if sleep == LONGEST_SLEEP || cfg!(tachometer_loom) && spins == 2 {
                on_long_wait();
            }
            if spins < SPINS || cfg!(tachometer_loom) {
                spins += 1;
                spin_loop();
            } else if !HAS_CLOCK
                || self.are_all_stuck(&stuck, epoch, began, timeout)
                || cfg!(madsim) && sleep_left.is_zero()
            {
                // Poll once more: a thread that now looks blocked may have left the epoch before it
                // blocked.
                stuck.poll(epoch);
                break;
            } else {
                std::thread::sleep(sleep);
                sleep_left = sleep_left.saturating_sub(sleep);
                sleep = (2 * sleep).min(LONGEST_SLEEP);
            }
        }
        self.buffers.retain(|key, _| stuck.buffers.iter().any(|(buffer, _)| buffer.key() == *key));
        if stuck.shardless.is_none() {
            self.shardless[parity(epoch)] = None;
        }
        stuck
    }

    /// Whether the cut should give up on every thread in `stuck`. A thread that has no timer yet
    /// gets one that starts at `since`.
    fn are_all_stuck(
        &mut self,
        stuck: &StuckThreads,
        epoch: u64,
        since: Instant,
        timeout: Duration,
    ) -> bool {
        let new_timer = || WaitTimer { since, cpu_time: None };
        let are_buffers_stuck = stuck.buffers.iter().all(|&(buffer, state)| {
            let owner = buffer.shard.owner();
            // The calling thread is stuck at once, because it cannot close its own group while it
            // waits.
            if thread::HAS_IDS && owner == thread::id() {
                return true;
            }
            let activity = || guess_if_unknown(thread::activity(owner), state != UPDATING);
            let timer = self.buffers.entry(buffer.key()).or_insert_with(new_timer);
            timer.has_expired(timeout, activity)
        });
        if !are_buffers_stuck {
            return false;
        }
        let Some(section) = stuck.shardless else { return true };
        let activity = || guess_if_unknown(Activity::Unknown, section == SectionKind::Group);
        self.shardless[parity(epoch)].get_or_insert_with(new_timer).has_expired(timeout, activity)
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests;
