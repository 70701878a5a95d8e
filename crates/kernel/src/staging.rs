//! The updates that a staged group holds back until it closes.
//!
//! A group is *staged* if it opens during a cut; see the [crate documentation](crate).
//!
//! Each shard has a small [`Log`]. A group that outgrows the small log moves to a large log. An
//! update must not allocate memory, so the cut allocates the large log on request. The first of a
//! thread's groups to outgrow the small log therefore cannot be staged. That group requests the
//! large log and writes directly to the thread's buffer, which can make the cut switch epochs once
//! more. The cut frees a large log that has not been used for [`MAX_IDLE_CUTS`] cuts.

mod log;
#[cfg(all(test, not(tachometer_loom)))]
mod tests;

use crate::limits::MAX_STAGED_UPDATES;
use crate::storage::ArenaPtr;
use crate::storage::arena::Arena;
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicU64, Ordering};
use crate::update::{GaugeChange, Update};
use log::{Log, MAX_ENTRY_WORDS};
use std::cell::Cell;

/// Loom models use tiny logs, so that they can fill them.
const IS_LOOM: bool = cfg!(tachometer_loom);

// The sizes of the two logs in words. `*_INDEX` is the size of a log's hash index, and `*_WORDS` is
// its total size, including the index. The small log takes up all of `Arena::scratch`.
const SMALL_INDEX: usize = if IS_LOOM { 1 } else { 512 };
const SMALL_WORDS: usize = SMALL_INDEX + if IS_LOOM { 4 } else { 3_520 };
const LARGE_INDEX: usize = MAX_STAGED_UPDATES / 2;
const LARGE_WORDS: usize = LARGE_INDEX + MAX_ENTRY_WORDS * MAX_STAGED_UPDATES;

// The states of `Staging::large_state`. The large log is `ABSENT`, `REQUESTED` by the owner, or
// `IN_USE`. A value from 1 to `MAX_IDLE_CUTS` means that the large log is allocated but empty, and
// is freed after that many more cuts.
const ABSENT: u64 = 0;
pub(crate) const MAX_IDLE_CUTS: u64 = if IS_LOOM { 2 } else { 16 };
const REQUESTED: u64 = u64::MAX - 1;
const IN_USE: u64 = u64::MAX;

/// The staging area of a shard. Unless documented otherwise, only the shard's owner calls these
/// methods, and only inside an update.
#[derive(Debug)]
pub(crate) struct Staging {
    small: Log,
    /// The reserved memory of the large log, and the log itself. The owner may access this field
    /// while `large_state` is [`IN_USE`]. The cut may access it while `large_state` is [`ABSENT`]
    /// or [`REQUESTED`].
    large: Cell<Option<(ArenaPtr, Log)>>,
    /// The state of the large log.
    large_state: AtomicU64,
    /// The log that holds the updates.
    current: Cell<Log>,
}

impl Staging {
    pub(crate) fn new(arena: &Arena) -> Staging {
        let small = Log::new(arena.scratch::<SMALL_WORDS>(), SMALL_INDEX);
        let large_state = AtomicU64::new(ABSENT);
        Staging { small, large: Cell::new(None), large_state, current: Cell::new(small) }
    }

    /// Stages an update, in amortized constant time. Returns `false` if the log is full.
    pub(crate) fn push(&self, update: Update) -> bool {
        let mut log = self.current.get();
        let is_pushed = log.push(update) || self.move_to_large_log(&mut log) && log.push(update);
        self.current.set(log);
        is_pushed
    }

    /// Moves the updates from the small log to the large one. If the large log is not available,
    /// requests it and returns `false`.
    #[cold]
    fn move_to_large_log(&self, log: &mut Log) -> bool {
        let claim_or_request = |large_state| match large_state {
            ABSENT => Some(REQUESTED),
            1..=MAX_IDLE_CUTS => Some(IN_USE),
            _ => None,
        };
        // Acquire: pairs with the release in `allocate_if_requested`.
        let large_state =
            self.large_state.fetch_update(Ordering::Acquire, Ordering::Relaxed, claim_or_request);
        let Ok(1..=MAX_IDLE_CUTS) = large_state else { return false };
        let Some((_, mut large)) = self.large.get() else { return false };
        log.drain(|update| {
            let is_pushed = large.push(update);
            debug_assert!(is_pushed);
        });
        *log = large;
        true
    }

    /// Passes each update to `each`, and clears the log.
    pub(crate) fn drain(&self, each: impl FnMut(Update)) {
        let mut log = self.current.replace(self.small);
        log.drain(each);
        if !log.shares_memory_with(self.small) {
            // Release: pairs with the acquire in `trim`.
            self.large_state.store(MAX_IDLE_CUTS, Ordering::Release);
        }
    }

    /// The combined change that is held back for a gauge.
    pub(crate) fn gauge_change(&self, slot: u32) -> Option<GaugeChange> {
        self.current.get().gauge_change(slot)
    }

    /// The sum of the additions that are held back for a counter or float cell.
    pub(crate) fn addition(&self, slot: u32) -> u64 {
        self.current.get().addition(slot)
    }

    #[cfg(any(test, tachometer_loom))]
    pub(crate) fn is_empty(&self) -> bool {
        self.current.get().is_empty()
    }

    /// Provides the large log if a group has requested it and the system has the memory. Only the
    /// cut calls this.
    pub(crate) fn allocate_if_requested(&self) {
        // Relaxed: the owner has not accessed the large log since a cut last freed it, so there
        // are no writes to acquire.
        if self.large_state.load(Ordering::Relaxed) != REQUESTED || is_weakened(Site::LargeStaging)
        {
            return;
        }
        let Some(memory) = ArenaPtr::reserve(8 * LARGE_WORDS) else { return };
        if !memory.commit(0..8 * LARGE_WORDS) {
            return memory.unreserve(8 * LARGE_WORDS);
        }
        self.large.set(Some((memory, Log::new(memory.scratch(0, LARGE_WORDS), LARGE_INDEX))));
        // Release: pairs with the acquire in `move_to_large_log`.
        self.large_state.store(MAX_IDLE_CUTS, Ordering::Release);
    }

    /// Advances the idle countdown by one cut, and frees the large log if it has been idle for long
    /// enough. Only the cut calls this.
    pub(crate) fn trim(&self) {
        // The portable back end cannot free the log, so the shard keeps it.
        if cfg!(tachometer_portable) {
            return;
        }
        let count_down =
            |large_state| (1..=MAX_IDLE_CUTS).contains(&large_state).then(|| large_state - 1);
        // `Ok(1)` means that the countdown has just reached `ABSENT`.
        // Acquire: pairs with the release in `drain`.
        if self.large_state.fetch_update(Ordering::Acquire, Ordering::Relaxed, count_down) == Ok(1)
            && let Some((memory, _)) = self.large.take()
        {
            memory.unreserve(8 * LARGE_WORDS);
        }
    }

    /// Discards the updates, in a forked child. The owner may have been in the middle of any
    /// method.
    pub(crate) fn wipe(&self) {
        self.current.set(self.small);
        self.small.wipe();
        let large = self.large.get().inspect(|(_, large)| large.wipe());
        // Relaxed: the child has one thread.
        self.large_state.store(large.map_or(ABSENT, |_| MAX_IDLE_CUTS), Ordering::Relaxed);
    }
}
