//! Waits for the updates of the old epoch, and distinguishes a stuck thread from one that was only
//! preempted.
//!
//! A thread records in a *bank*, whose state is nonzero during an update or a group of updates. A
//! *guest* is a thread that records in a shared bank instead. See the [crate documentation](crate).

use crate::domain::domain;
use crate::epoch::parity;
use crate::limits::MAX_PREEMPTION;
use crate::platform::thread::{self, Activity};
use crate::platform::time::{HAS_CLOCK, Instant};
use crate::shard::{FREE, Shard};
use crate::shared::SectionKind;
use crate::storage::Cells;
use crate::storage::layout::{STATE, UPDATING};
use crate::sync::weaken::{Site, is_weak};
use crate::sync::{Ordering, relax};
use std::collections::BTreeMap;
use std::time::Duration;

/// The number of polls before the cut starts to sleep between them.
const SPINS: u32 = 64;
const SHORTEST_SLEEP: Duration = Duration::from_micros(20);
const LONGEST_SLEEP: Duration = Duration::from_millis(1);
/// A runnable thread must use at least this much CPU time to count as stuck. Less could be
/// scheduling overhead alone.
const MIN_CPU_TIME: Duration = Duration::from_millis(10);

/// A bank that a thread has *stamped* with the number of an epoch, and that may hold updates of
/// that epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct StampedBank {
    /// The storage of the bank's thread.
    pub(super) shard: &'static Shard,
    /// Which of the shard's two banks this is.
    pub(super) index: usize,
}

impl StampedBank {
    /// The banks that are stamped with `epoch` or an earlier epoch.
    pub(super) fn up_to(epoch: u64) -> impl Iterator<Item = StampedBank> {
        let all = domain()
            .shards
            .iter()
            .flat_map(|shard| [0, 1].map(|index| StampedBank { shard, index }));
        let first_epoch = if is_weak(Site::EarlierBanks) { epoch } else { FREE + 1 };
        all.filter(move |bank| (first_epoch..=epoch).contains(&bank.shard.stamp(bank.index)))
    }

    pub(super) fn cells(self) -> Cells {
        self.shard.arena.banks[self.index]
    }

    /// Identifies the bank by the index of its shard and its own index in the shard.
    pub(super) fn key(self) -> (usize, usize) {
        (self.shard.index, self.index)
    }
}

/// The threads that have not left the old epoch. During a wait, these may only be slow. The threads
/// that remain when [`Waiter::wait`] returns are stuck.
#[derive(Debug, Default)]
pub(super) struct Stuck {
    /// Each bank that its thread has not left, and the bank's state.
    pub(super) banks: Vec<(StampedBank, u64)>,
    /// `Some` if any guest remains. It holds [`SectionKind::Group`] if a guest has a group open.
    pub(super) guests: Option<SectionKind>,
}

impl Stuck {
    pub(super) fn len(&self) -> usize {
        self.banks.len() + usize::from(self.guests.is_some())
    }

    /// Removes the threads that have left the epoch, and acquires their writes. Returns `true` if
    /// any thread remains.
    fn poll(&mut self, epoch: u64) -> bool {
        self.banks.retain_mut(|(bank, state)| {
            *state = bank.cells().word(STATE).load(Ordering::Acquire);
            *state != 0
        });
        self.guests = self.guests.and_then(|_| domain().guests.section_in_progress(epoch));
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
    /// When `timeout` has passed, a blocked thread is stuck at once. A runnable thread is stuck
    /// when it has used a further `timeout` of CPU time, and at least [`MIN_CPU_TIME`]. Any thread
    /// is stuck [`MAX_PREEMPTION`] after the timeout, or at once if `timeout` is zero.
    fn has_expired(&mut self, timeout: Duration, activity: impl FnOnce() -> Activity) -> bool {
        let Some(overdue) = self.since.elapsed().checked_sub(timeout) else { return false };
        timeout.is_zero()
            || overdue >= MAX_PREEMPTION
            || match activity() {
                Activity::Runnable(now) => {
                    now.saturating_sub(*self.cpu_time.get_or_insert(now))
                        >= timeout.max(MIN_CPU_TIME)
                }
                Activity::Blocked => true,
                Activity::Unknown => false,
            }
    }
}

/// If the scheduler state is unknown, assumes that a thread in a group is blocked. Only a group
/// runs the application's code, so a single update is not assumed to be stuck.
fn guess_if_unknown(activity: Activity, is_group: bool) -> Activity {
    if activity == Activity::Unknown && is_group { Activity::Blocked } else { activity }
}

/// Remembers the threads that cuts have given up on, so that the next cut does not wait for them
/// again.
#[derive(Debug)]
pub(super) struct Waiter {
    /// The timer of each bank's thread, by [`StampedBank::key`].
    banks: BTreeMap<(usize, usize), WaitTimer>,
    /// One timer for all guests of even epochs, and one for all guests of odd epochs.
    guests: [Option<WaitTimer>; 2],
}

impl Waiter {
    pub(super) const fn new() -> Self {
        Waiter { banks: BTreeMap::new(), guests: [None, None] }
    }

    /// Waits until the owners of `banks` and the guests of `epoch` have each either left that epoch
    /// or become stuck.
    ///
    /// Calls `on_long_wait` before each sleep once the sleeps have grown to [`LONGEST_SLEEP`].
    pub(super) fn wait(
        &mut self,
        banks: &[StampedBank],
        epoch: u64,
        timeout: Duration,
        on_long_wait: impl Fn(),
    ) -> Stuck {
        // Assume that every thread is inside an update. Each poll removes the threads that are not.
        let banks = banks.iter().map(|&bank| (bank, UPDATING)).collect();
        let mut stuck = Stuck { banks, guests: Some(SectionKind::Update) };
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
                relax();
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
        self.banks.retain(|key, _| stuck.banks.iter().any(|(bank, _)| bank.key() == *key));
        if stuck.guests.is_none() {
            self.guests[parity(epoch)] = None;
        }
        stuck
    }

    /// Whether the cut should give up on every thread in `stuck`. A thread that has no timer yet
    /// gets one that starts at `since`.
    fn are_all_stuck(
        &mut self,
        stuck: &Stuck,
        epoch: u64,
        since: Instant,
        timeout: Duration,
    ) -> bool {
        let new_timer = || WaitTimer { since, cpu_time: None };
        let are_banks_stuck = stuck.banks.iter().all(|&(bank, state)| {
            let owner = bank.shard.owner();
            // The calling thread is stuck at once, because it cannot close its own group while it
            // waits.
            (thread::HAS_IDS && owner == thread::id())
                || (self.banks.entry(bank.key()).or_insert_with(new_timer))
                    .has_expired(timeout, || {
                        guess_if_unknown(thread::activity(owner), state != UPDATING)
                    })
        });
        are_banks_stuck
            && stuck.guests.is_none_or(|section| {
                let timer = self.guests[parity(epoch)].get_or_insert_with(new_timer);
                timer.has_expired(timeout, || {
                    guess_if_unknown(Activity::Unknown, section == SectionKind::Group)
                })
            })
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests;
