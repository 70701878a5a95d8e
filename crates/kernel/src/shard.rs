//! A thread's shard, and the list of all shards.
//!
//! A shard outlives its thread and is reused by a later thread, so the list only grows, up to the
//! largest number of threads that were alive at once.
//!
//! A shard has two buffers. Each is stamped with [`FREE`], or with the number of the epoch whose
//! updates it holds. The thread stamps a free buffer before writing to it, and the cut frees the
//! buffer after draining it. The [crate documentation](crate) defines epochs and cuts.

use crate::buffer::scalars;
use crate::ref_table::{RefTable, TABLE_BYTES};
use crate::roster::Part;
use crate::staging::Staging;
use crate::storage::ArenaPtr;
use crate::storage::arena::{Arena, Plan};
use crate::storage::layout::{
    GAUGE_GATE, HISTOGRAM_GATE, JOURNAL, JOURNAL_BYTES, SCALAR_GATE, SlotCounts, cell_offset,
    descriptor_link_offset,
};
use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicPtr, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::ops::Range;
use std::sync::atomic::AtomicBool;

/// The stamp of an empty buffer.
pub(crate) const FREE: u64 = 0;
/// The stamp of an empty buffer whose memory the cut is returning to the system.
pub(crate) const TRIMMING: u64 = u64::MAX;
/// The owner ID of a shard that no thread owns.
const NO_OWNER: u32 = 0;
/// A thread asks the aggregator for resident pages once it has faulted in this much of a journal.
pub(crate) const FAULTED_JOURNAL_BYTES: usize = 8 << 10;

/// The storage in which one thread records.
#[derive(Debug)]
pub(crate) struct Shard {
    pub(crate) arena: Arena,
    /// One word for each histogram, in which its sampled timers keep their state.
    pub(crate) sampling: ArenaPtr,
    /// Whether any word of `sampling` was ever used. Relaxed: a use happens before the histogram's
    /// slot is retired.
    has_sampled: AtomicBool,
    /// The shard's position in the order of creation.
    pub(crate) index: usize,
    /// The next shard in the list, which was created just before this one.
    next: Option<&'static Shard>,
    owner: AtomicU32,
    /// The stamp of each buffer.
    stamps: [AtomicU64; 2],
    /// The bytes of each journal that were made resident for the current owner.
    prefaulted_journal_bytes: AtomicUsize,
    /// Whether the current owner has called `Slots::prepare_thread`, which keeps the shard's memory
    /// resident. Relaxed: a stale value affects only whether idle memory is released.
    is_prepared: AtomicBool,
    // The aggregator's hints to the owner. Relaxed: a stale hint changes only where a value is
    // stored or when the bell rings. The cut reads both the journal and the buckets in any case.
    /// See [`Shard::bucket_allowance`].
    bucket_allowance: std::sync::atomic::AtomicUsize,
    /// See [`Shard::journal_alarm`].
    journal_alarms: [std::sync::atomic::AtomicUsize; 2],
    pub(crate) staging: Staging,
    pub(crate) ref_table: RefTable,
}

// SAFETY: all fields except `staging` are immutable or atomic. The shard's owner uses `staging`.
// The cut touches only the large log of `staging`, and only while `Staging::large_state` allows
// that. The shard and the large log each pass between threads with release and acquire.
unsafe impl Sync for Shard {}

impl Shard {
    /// The number of *columns*, which are arrays with one word for each slot. A shard needs only
    /// one, for [`Shard::sampling`].
    pub(crate) const COLUMNS: SlotCounts = SlotCounts { scalars: 0, histograms: 1 };

    /// The ID of the thread that owns the shard, or zero.
    pub(crate) fn owner(&self) -> u32 {
        self.owner.load(Ordering::Relaxed)
    }

    pub(crate) fn is_owned(&self) -> bool {
        self.owner() != NO_OWNER
    }

    /// Makes `thread` the owner. Returns `false` if the shard already has one.
    pub(crate) fn claim(&self, thread: u32) -> bool {
        let acquire = order(Site::HandOver, Ordering::Acquire);
        !self.is_owned()
            && self.owner.compare_exchange(NO_OWNER, thread, acquire, Ordering::Relaxed).is_ok()
    }

    /// Gives up ownership. The next thread that claims the shard continues in the same buffers.
    pub(crate) fn release(&self) {
        self.prefaulted_journal_bytes.store(0, Ordering::Relaxed);
        self.is_prepared.store(false, Ordering::Relaxed);
        self.set_bucket_allowance(0);
        self.ref_table.close();
        self.owner.store(NO_OWNER, order(Site::HandOver, Ordering::Release));
    }

    pub(crate) fn stamp(&self, buffer: usize) -> u64 {
        self.stamps[buffer].load(Ordering::Relaxed)
    }

    /// Stamps the buffer with index `buffer` if it is free. Returns `false` if it is not free.
    pub(crate) fn take_buffer(&self, buffer: usize, stamp: u64) -> bool {
        let acquire = order(Site::FreeBuffer, Ordering::Acquire);
        self.stamps[buffer].compare_exchange(FREE, stamp, acquire, Ordering::Relaxed).is_ok()
    }

    /// Marks a buffer that the cut has emptied as free.
    pub(crate) fn free_buffer(&self, buffer: usize) {
        self.stamps[buffer].store(FREE, order(Site::FreeBuffer, Ordering::Release));
    }

    /// Returns 1 if `buffer` is this shard's second buffer, and 0 otherwise.
    pub(crate) fn index_of(&self, buffer: ArenaPtr) -> usize {
        usize::from(buffer == self.arena.buffers[1])
    }

    /// Makes memory resident in each buffer, so that the owner's updates cause no page faults: the
    /// slots in `scalars`, and the first `journal_bytes` of the journal of histogram values.
    pub(crate) fn prefault(&self, scalars: Range<usize>, journal_bytes: usize) {
        let Range { start, end } = scalars.start..scalars.end.min(self.arena.committed_scalars());
        let has_journal = self.arena.plan.has_journal && self.arena.committed_histograms() > 0;
        let journal_bytes = if has_journal { journal_bytes.min(JOURNAL_BYTES) } else { 0 };
        let prefaulted = self.prefaulted_journal_bytes.fetch_max(journal_bytes, Ordering::Relaxed);
        for buffer in self.arena.buffers {
            if start < end {
                scalars::prefault_marks(buffer, start..end);
                buffer.prefault(cell_offset(start)..cell_offset(end));
            }
            buffer.prefault(JOURNAL + prefaulted..JOURNAL + journal_bytes);
        }
    }

    /// Makes the histogram storage of each buffer resident: the first `bytes` bytes of the pool
    /// from which buckets are allocated, and the links from the first `histograms` slots into that
    /// pool.
    ///
    /// Also marks the shard as prepared, so its memory is not released while the owner is alive.
    pub(crate) fn prefault_pools(&self, histograms: usize, bytes: usize) {
        self.is_prepared.store(true, Ordering::Relaxed);
        let start = self.arena.plan.pool_start();
        let histograms = histograms.min(self.arena.committed_histograms());
        for buffer in self.arena.buffers {
            buffer.prefault(descriptor_link_offset(0)..descriptor_link_offset(histograms));
            buffer.prefault(start..start + bytes.min(self.arena.committed_pool_bytes()));
        }
    }

    /// Returns the sampling state of the histogram in `slot`, for the shard's owner.
    #[inline]
    pub(crate) fn sampling_word(&self, slot: usize) -> Option<&'static AtomicU64> {
        self.has_sampled.store(true, Ordering::Relaxed);
        (slot < self.arena.committed_histograms()).then(|| self.sampling.word(8 * slot))
    }

    pub(crate) fn has_sampled(&self) -> bool {
        self.has_sampled.load(Ordering::Relaxed)
    }

    /// Clears the sampling state of a histogram that no thread uses any more.
    pub(crate) fn reset_sampling(&self, slot: usize) {
        if slot < self.arena.committed_histograms() {
            self.sampling.take(8 * slot);
        }
    }

    pub(crate) fn is_prepared(&self) -> bool {
        self.is_prepared.load(Ordering::Relaxed)
    }

    /// The bytes at the start of each journal that should stay resident.
    pub(crate) fn prefaulted_journal_bytes(&self) -> usize {
        self.prefaulted_journal_bytes.load(Ordering::Relaxed)
    }

    /// Until its buckets take this many bytes, the owner allocates buckets for a value in
    /// preference to appending the value to its journal.
    pub(crate) fn bucket_allowance(&self) -> usize {
        self.bucket_allowance.load(Ordering::Relaxed)
    }

    pub(crate) fn set_bucket_allowance(&self, bytes: usize) {
        self.bucket_allowance.store(bytes, Ordering::Relaxed);
    }

    /// The position in the journal of a buffer at which the owner rings the [bell](crate::bell).
    pub(crate) fn journal_alarm(&self, buffer: usize) -> usize {
        self.journal_alarms[buffer].load(Ordering::Relaxed)
    }

    /// Tells the owner how many bytes of a buffer's journal are resident. `None` tells it not to
    /// ask for more.
    pub(crate) fn set_resident_journal(&self, buffer: usize, bytes: Option<usize>) {
        let alarm = bytes.map_or(usize::MAX, |bytes| bytes + FAULTED_JOURNAL_BYTES);
        self.journal_alarms[buffer].store(alarm, Ordering::Relaxed);
    }

    /// Empties and releases the shard, in a forked child.
    pub(crate) fn wipe(&self) {
        self.arena.wipe();
        self.staging.wipe();
        for buffer in [0, 1] {
            self.set_resident_journal(buffer, Some(0));
            self.free_buffer(buffer);
        }
        self.release();
    }
}

impl Part for Shard {
    fn is_closed(&self) -> bool {
        // Acquire: pairs with `release`.
        self.owner.load(Ordering::Acquire) == NO_OWNER
    }

    fn is_empty(&self) -> bool {
        self.stamp(0) == FREE && self.stamp(1) == FREE
    }
}

/// Sends all further updates of a buffer to the slow path.
pub(crate) fn close_gates(buffer: ArenaPtr) {
    for gate in [SCALAR_GATE, GAUGE_GATE, HISTOGRAM_GATE] {
        buffer.store(gate, 0);
    }
}

/// All shards, newest first.
#[derive(Debug)]
pub(crate) struct Shards(pub(crate) AtomicPtr<Shard>);

impl Shards {
    /// Creates a shard for `thread`. Returns `None` if `limit` shards already exist, or there is no
    /// memory.
    pub(crate) fn add(&self, thread: u32, plan: Plan, limit: usize) -> Option<&'static Shard> {
        if self.len() >= limit {
            return None;
        }
        let shard = Arena::create(plan, |arena| Shard {
            sampling: arena.column(0),
            has_sampled: AtomicBool::new(false),
            staging: Staging::new(&arena),
            ref_table: RefTable::new(arena.inherited::<TABLE_BYTES>()),
            arena,
            index: 0,
            next: None,
            owner: AtomicU32::new(thread),
            stamps: [FREE; 2].map(AtomicU64::new),
            prefaulted_journal_bytes: AtomicUsize::new(0),
            is_prepared: AtomicBool::new(false),
            bucket_allowance: 0.into(),
            journal_alarms: [FAULTED_JOURNAL_BYTES; 2].map(Into::into),
        })?;
        loop {
            shard.next = self.iter().next();
            shard.index = shard.next.map_or(0, |next| next.index + 1);
            if shard.index >= limit {
                // Other threads reached the limit first. The new shard's address space is leaked,
                // which happens at most once for each thread that raced.
                return None;
            }
            let next = shard.next.map_or(std::ptr::null(), std::ptr::from_ref).cast_mut();
            let release = order(Site::Register, Ordering::Release);
            if self.0.compare_exchange(next, shard, release, Ordering::Relaxed).is_ok() {
                return Some(shard);
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.iter().next().map_or(0, |newest| newest.index + 1)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &'static Shard> + use<> {
        // SAFETY: the pointer is null, or refers to a shard that `add` has published with release
        // ordering and that is never freed.
        let newest = unsafe { self.0.load(Ordering::Acquire).as_ref() };
        std::iter::successors(newest, |shard| shard.next)
    }
}
