//! What the shards of a process share: the epoch, the list, the shared arena and its guests.
//!
//! One [`Domain`] serves every registry and engine of a process; a model has one of its own.

use super::arena::{Arena, SHARED_UNIT};
use super::entry::Bank;
use super::guests::Guests;
use super::layout::{Extent, OVERFLOW_SERIES, SINKS, bank, blocks};
use super::list::{List, Node};
use super::regions::Regions;
use super::sizes::{capacity, max_shards, shared_bytes};
use crate::sync::weaken::{Site, is_weak};
use crate::sync::{AtomicPtr, AtomicU64, AtomicUsize, Ordering, barrier, fence};
use crossbeam_utils::CachePadded;
use std::sync::atomic::AtomicBool;

/// See the module.
#[derive(Debug)]
pub struct Domain {
    /// The bank that is being written. On a line of its own: every record loads it, only a cut stores it.
    pub epoch: CachePadded<AtomicUsize>,
    pub shards: List,
    pub guests: Guests,
    /// Histograms' places in the shared arena.
    pub regions: Regions,
    shared: AtomicPtr<Arena>,
    /// Slots that are open in every arena, as a word.
    open: AtomicU64,
    /// There was an arena in which they could not be opened.
    short: AtomicBool,
}

/// The domain of this process.
#[cfg(not(tachometer_loom))]
pub static DOMAIN: Domain = Domain {
    epoch: CachePadded::new(AtomicUsize::new(0)),
    shards: List::new(),
    guests: Guests::new(),
    regions: Regions::new(),
    shared: AtomicPtr::new(std::ptr::null_mut()),
    open: AtomicU64::new(SINKS.word()),
    short: AtomicBool::new(false),
};

impl Domain {
    #[cfg(tachometer_loom)]
    pub fn new() -> Self {
        Domain {
            epoch: CachePadded::new(AtomicUsize::new(0)),
            shards: List::new(),
            guests: Guests::new(),
            regions: Regions::new(),
            shared: AtomicPtr::new(std::ptr::null_mut()),
            open: AtomicU64::new(SINKS.word()),
            short: AtomicBool::new(false),
        }
    }

    /// Sends records to the other bank and returns the one that was left, and whether the barrier held.
    ///
    /// Only under the cutter's lock.
    pub fn flip(&self) -> (Bank, bool) {
        // Relaxed: the cutter alone stores the epoch.
        let old = self.epoch.load(Ordering::Relaxed);
        // Release, partner `entry::enter` (acquire): hands the bank that stood still, and what the cutter wrote there,
        // back to the writers.
        self.epoch.store(if old == 0 { bank() } else { 0 }, Ordering::Release);
        (old, barrier::heavy())
    }

    /// A shard for the calling thread, with the cells of all slots open; `None` at the limit or without memory.
    pub fn take_shard(&self) -> Option<&'static Node> {
        let node = self.shards.take(max_shards())?;
        if !is_weak(Site::OpenSlots) {
            // SeqCst, partner: the fence in `open_slots`. That one misses this shard in the list, or this one sees its slots.
            fence(Ordering::SeqCst);
        }
        if node.arena.open(self.open()) {
            return Some(node);
        }
        node.release();
        None
    }

    fn open(&self) -> Extent {
        // Relaxed: ordered by the fences in `take_shard` and `open_slots`.
        Extent::from_word(self.open.load(Ordering::Relaxed))
    }

    /// Opens the cells of the first slots of each class in every arena, before the last of them is given out; `false` if the
    /// system has no memory for them. Under the set-up lock.
    pub fn open_slots(&self, needed: Extent) -> bool {
        let (open, room) = (self.open(), capacity());
        // In steps that grow, so that a million series do not take a million calls of the kernel.
        let grow = |open: usize, needed: usize, room: usize, step: usize| match needed <= open {
            true => open,
            false => (needed + needed / 4).next_multiple_of(step).min(room),
        };
        let to = Extent {
            scalars: grow(open.scalars, needed.scalars, room.scalars, 512),
            heads: grow(open.heads, needed.heads, room.heads, 8),
        };
        // Relaxed, both: under the lock.
        if to == open && !self.short.load(Ordering::Relaxed) {
            return true;
        }
        // Relaxed: as in `open`.
        self.open.store(to.word(), Ordering::Relaxed);
        // SeqCst, partner: the fence in `take_shard`.
        fence(Ordering::SeqCst);
        let mut arenas = self.shards.iter().map(|node| &node.arena).chain(self.shared());
        let is_open = arenas.all(|arena| arena.open(to));
        self.short.store(!is_open, Ordering::Relaxed);
        is_open
    }

    /// The shared arena, once [`Domain::open_shared`] made it.
    #[inline(always)]
    pub fn shared(&self) -> Option<&'static Arena> {
        // Acquire, partner `open_shared`. SAFETY: null, or leaked by `open_shared`.
        unsafe { self.shared.load(Ordering::Acquire).as_ref() }
    }

    /// Counts a record that went to the overflow series of a family.
    pub fn count_overflow_series(&self) {
        if let Some(shared) = self.shared() {
            // Relaxed: a statistic.
            shared.cells.cell(OVERFLOW_SERIES).fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Reserves the shared arena if that was not done: as large as the address space allows, from
    /// [`SHARED_ARENA_BYTES`](crate::limits::SHARED_ARENA_BYTES) down. Called by each registration, so that no record finds it missing.
    pub fn open_shared(&self) -> Option<&'static Arena> {
        if let Some(arena) = self.shared() {
            return Some(arena);
        }
        let smallest = blocks() + (1 << 20);
        let sizes =
            std::iter::successors(Some(shared_bytes()), |&b| (b / 4 > smallest).then_some(b / 4));
        let arena = sizes.into_iter().find_map(|bytes| Arena::reserve(bytes, SHARED_UNIT))?;
        if !arena.open(self.open()) {
            return None;
        }
        let fresh = Box::into_raw(Box::new(arena));
        let null = std::ptr::null_mut();
        // Release: publishes the arena. Acquire on failure: takes over another thread's.
        match self.shared.compare_exchange(null, fresh, Ordering::Release, Ordering::Acquire) {
            // SAFETY: leaked just now.
            Ok(_) => Some(unsafe { &*fresh }),
            // The loser's reservation stays, untouched: address space, no memory; at most once a racing thread.
            // SAFETY: leaked by the winner.
            Err(first) => Some(unsafe { &*first }),
        }
    }
}
