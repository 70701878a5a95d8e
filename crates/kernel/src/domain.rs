//! The state that all registries and engines of a process share.
//!
//! Each thread records in its own [`Shard`]. The shards and the shared storage each reserve a range
//! of address space, and *commit* it (make it writable) as series are added.

use crate::buffer::buckets::Scheme;
use crate::epoch::EpochCell;
use crate::histogram::{Shape, Splits};
use crate::limits::{MANY_HISTOGRAMS, MAX_HISTOGRAMS};
use crate::ref_table::RefTable;
use crate::roster::Roster;
use crate::shard::{Shard, Shards};
use crate::shared::{ShardlessWriters, Shared, Statistic};
use crate::sizes;
use crate::storage::layout::SlotCounts;
use crate::sync::{AtomicPtr, AtomicU64, AtomicUsize, Ordering, fence};
use crossbeam_utils::CachePadded;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, AtomicPtr as PlainAtomicPtr, AtomicU8};

/// The initially committed size of a shard's pools, from which histogram buckets are allocated. If
/// a pool runs out, the next snapshot grows it.
const INITIAL_POOL_BYTES: usize = 256 << 10;
/// The amount that is added to [`INITIAL_POOL_BYTES`] for each histogram of the process.
const POOL_BYTES_PER_HISTOGRAM: usize = 512;
/// The pool memory, in bytes, of a histogram whose values span five orders of magnitude, at the
/// default precision.
const BUSY_HISTOGRAM_BYTES: usize = 10 << 10;
/// The maximum size to which a shared pool is committed in advance, unless `Slots::prepare_thread`
/// was called. The size is limited because a later `mlockall` makes all committed memory resident.
///
/// On the portable back end, committed memory is always resident. The limit is lower there, and
/// also applies after `Slots::prepare_thread`.
const MAX_PRECOMMITTED_POOL_BYTES: usize =
    if cfg!(tachometer_portable) { 1 << 20 } else { 16 << 20 };

/// The recording state of the process: its epoch, its shards and its shared storage.
#[derive(Debug)]
pub(crate) struct Domain {
    pub(crate) epoch: CachePadded<EpochCell>,
    pub(crate) shards: Shards,
    /// The shards that may hold updates.
    pub(crate) used_shards: Roster<Shard>,
    /// The tables that may have references.
    pub(crate) ref_tables: Roster<RefTable>,
    /// See [`last_freed_batch`](crate::retired::last_freed_batch).
    pub(crate) freed_batch: AtomicU64,
    pub(crate) shardless: CachePadded<ShardlessWriters>,
    shared: AtomicPtr<Shared>,
    /// The number of counter and gauge slots to commit in each shard and in the shared storage.
    scalars: AtomicUsize,
    /// The number of histogram slots to commit in each shard and in the shared storage.
    histograms: AtomicUsize,
    /// Whether the shared pools must have space for every bucket of every histogram.
    pub(crate) commits_worst_case: AtomicBool,
    /// Whether any thread has made an update.
    pub(crate) has_recorded: AtomicBool,
    /// The significant figures of each histogram.
    figures: [AtomicU8; MAX_HISTOGRAMS],
    /// The splits of each histogram, or null.
    splits: [PlainAtomicPtr<Splits>; MAX_HISTOGRAMS],
}

macro_rules! empty_domain {
    () => {
        Domain {
            epoch: CachePadded::new(EpochCell(AtomicU64::new(0))),
            shards: Shards(AtomicPtr::new(null_mut())),
            used_shards: Roster::new(),
            ref_tables: Roster::new(),
            freed_batch: AtomicU64::new(0),
            shardless: CachePadded::new(ShardlessWriters([AtomicU64::new(0), AtomicU64::new(0)])),
            shared: AtomicPtr::new(null_mut()),
            scalars: AtomicUsize::new(0),
            histograms: AtomicUsize::new(0),
            commits_worst_case: AtomicBool::new(false),
            has_recorded: AtomicBool::new(false),
            figures: [const { AtomicU8::new(0) }; MAX_HISTOGRAMS],
            splits: [const { PlainAtomicPtr::new(null_mut()) }; MAX_HISTOGRAMS],
        }
    };
}

#[cfg(not(tachometer_loom))]
#[inline(always)]
pub(crate) fn domain() -> &'static Domain {
    static DOMAIN: Domain = empty_domain!();
    &DOMAIN
}

#[cfg(tachometer_loom)]
thread_local!(static DOMAIN: std::cell::Cell<Option<&'static Domain>> = const { std::cell::Cell::new(None) });

#[cfg(tachometer_loom)]
pub(crate) fn domain() -> &'static Domain {
    DOMAIN.get().expect("the execution has begun")
}

/// Installs an empty domain for one execution of a loom model.
#[cfg(tachometer_loom)]
pub(crate) fn begin_execution() {
    DOMAIN.set(Some(crate::storage::modelled::keep_for_execution(empty_domain!())));
}

impl Domain {
    /// The shared storage, which the first registration creates.
    #[inline]
    pub(crate) fn shared(&self) -> Option<&'static Shared> {
        // SAFETY: the pointer is null, or `create_shared` has stored it with release ordering. Its
        // target is never freed.
        unsafe { self.shared.load(Ordering::Acquire).as_ref() }
    }

    /// The shared storage, if its first `count` scalar slots are committed.
    #[inline]
    pub(crate) fn shared_with_scalars(&self, count: usize) -> Option<&'static Shared> {
        self.shared().filter(|shared| count <= shared.arena.committed_scalars())
    }

    /// The shared storage, created now if necessary. Calls must not be concurrent.
    pub(crate) fn create_shared(&self) -> Option<&'static Shared> {
        self.shared().or_else(|| {
            let shared = sizes::shared_plans().find_map(Shared::create)?;
            self.shared.store(shared, Ordering::Release);
            Some(shared)
        })
    }

    /// Assigns an unowned shard to `thread`, or creates a new shard. Returns `None` if the
    /// limit on shards is reached, or if there is no memory.
    pub(crate) fn take_shard(&self, thread: u32) -> Option<&'static Shard> {
        let shard = self.shards.iter().find(|shard| shard.claim(thread)).or_else(|| {
            let (shard, existing) = sizes::while_creating(|concurrent| {
                let existing = self.shards.len() + concurrent;
                let plan = sizes::shard_plan(existing);
                Some((self.shards.add(thread, plan, sizes::max_shards())?, existing))
            })?;
            // Once there are many shards, commit each new one all at once. It then takes only one
            // of the process's limited number of memory mappings.
            if existing >= sizes::MEDIUM_SHARDS {
                shard.arena.commit_all();
            }
            Some(shard)
        })?;
        self.used_shards.add(shard.index, shard);
        // Pairs with the fence in `commit_slots`: either `commit_slots` finds this shard in the
        // list, or this thread sees the new slot counts.
        fence(Ordering::SeqCst);
        commit_shard(shard, self.committed_slots());
        Some(shard)
    }

    /// Returns the numbers of scalar and histogram slots that are committed.
    pub(crate) fn committed_slots(&self) -> SlotCounts {
        let scalars = self.scalars.load(Ordering::Acquire);
        let histograms = self.histograms.load(Ordering::Acquire);
        SlotCounts { scalars, histograms }
    }

    /// Commits the `needed` slots in the shared storage and in every shard, and commits the shared
    /// pools. `worst_case_bytes` is the most that all histograms together can need in one pool.
    ///
    /// Returns `false` if the shared storage cannot be committed. If a shard cannot be committed,
    /// its thread uses the shared buffers instead. Calls must not be concurrent.
    pub(crate) fn commit_slots(
        &self,
        shared: &Shared,
        needed: SlotCounts,
        worst_case_bytes: usize,
    ) -> bool {
        // Sizes grow by a quarter, so that a million series do not need a million system calls.
        let grow = |current: usize, needed: usize, step: usize| {
            if needed <= current { current } else { (needed + needed / 4).next_multiple_of(step) }
        };

        let committed_bytes = shared.arena.committed_pool_bytes();
        // The extra quarter of `worst_case_bytes` covers the memory that is wasted when threads
        // race to allocate the same block of buckets. Pools grow in steps of 64 KiB.
        let is_unlimited =
            self.commits_worst_case.load(Ordering::Relaxed) && !cfg!(tachometer_portable);
        let pool_bytes = if is_unlimited {
            grow(committed_bytes, worst_case_bytes + worst_case_bytes / 4, 1 << 16)
        } else {
            grow(committed_bytes, worst_case_bytes, 1 << 16).min(MAX_PRECOMMITTED_POOL_BYTES)
        };

        let current = self.committed_slots();
        let capacity = shared.arena.plan.capacity;
        // The step of 512 scalars is one 4 KiB page of 8-byte words.
        let target = SlotCounts {
            scalars: grow(current.scalars, needed.scalars, 512).min(capacity.scalars),
            histograms: grow(current.histograms, needed.histograms, 64).min(capacity.histograms),
        };
        if !(shared.arena.commit_pool(pool_bytes) && shared.arena.commit_slots(target)) {
            return false;
        }
        if target != current {
            shared.gauges.prefault(8 * current.scalars..8 * target.scalars);
            // Release: a thread that commits these slots in its shard may also use them in the
            // shared storage.
            self.scalars.store(target.scalars, Ordering::Release);
            self.histograms.store(target.histograms, Ordering::Release);
            // Pairs with the fence in `take_shard`.
            fence(Ordering::SeqCst);
            for shard in self.shards.iter() {
                commit_shard(shard, target);
            }
        }
        true
    }

    /// Returns the buckets of a histogram whose slot is committed. A relaxed load suffices, because
    /// publishing the slot to a handle also publishes its entry in `figures`.
    pub(crate) fn scheme(&self, slot: usize) -> Scheme {
        let shape = Shape::new(self.figures[slot].load(Ordering::Relaxed).max(1));
        Scheme { shape, splits: self.splits(slot) }
    }

    #[inline]
    pub(crate) fn splits(&self, slot: usize) -> Option<&'static Splits> {
        // SAFETY: the pointer is null, or `set_scheme` has stored a `&'static Splits` with release
        // ordering.
        unsafe { self.splits[slot].load(Ordering::Acquire).as_ref() }
    }

    /// Sets the buckets of a histogram that is being allocated. No pool has blocks for its slot,
    /// because the cut that freed the slot has [discarded](crate::buffer::Pool::discard) them.
    pub(crate) fn set_scheme(&self, slot: usize, figures: u8, splits: Option<&'static Splits>) {
        self.figures[slot].store(figures, Ordering::Relaxed);
        let splits = splits.map_or(null_mut(), |splits| std::ptr::from_ref(splits).cast_mut());
        self.splits[slot].store(splits, Ordering::Release);
    }
}

/// Commits `slots` in a shard, and as much of its pools as the histograms should need.
fn commit_shard(shard: &Shard, slots: SlotCounts) {
    shard.arena.commit_slots(slots);
    if slots.histograms > 0 {
        let bytes = INITIAL_POOL_BYTES + POOL_BYTES_PER_HISTOGRAM * slots.histograms;
        shard.arena.commit_pool(bytes + busy_pool_bytes(slots.histograms));
    }
}

/// Estimates the pool size that a thread needs once its journal of histogram values is
/// full, given the number of histograms in the process.
pub(crate) fn busy_pool_bytes(histograms: usize) -> usize {
    BUSY_HISTOGRAM_BYTES * histograms.min(MANY_HISTOGRAMS)
}

/// Increments a statistic.
pub fn count(statistic: Statistic) {
    if let Some(shared) = domain().shared() {
        shared.count(statistic, 1);
    }
}

/// The current value of a statistic.
pub fn statistic(statistic: Statistic) -> u64 {
    domain().shared().map_or(0, |shared| shared.statistic(statistic))
}

/// Whether any thread has made an update. After that, the process's settings are final.
pub fn has_recorded() -> bool {
    domain().has_recorded.load(Ordering::Relaxed)
}

/// Returns the most threads that have recorded at once.
pub fn shard_count() -> usize {
    domain().shards.len()
}

/// Statistics about the shards of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The number of shards.
    pub shards: usize,
    /// The number of shards that currently have an owner.
    pub owned: usize,
    /// The address space of all shards. The portable back end reserves none, so it reports the
    /// shards' capacity, which can saturate on a 32-bit target.
    pub reserved_bytes: usize,
}

impl Usage {
    /// Measures the current usage.
    pub fn now() -> Usage {
        domain().shards.iter().fold(Usage::default(), |usage, shard| Usage {
            shards: usage.shards + 1,
            owned: usage.owned + usize::from(shard.is_owned()),
            reserved_bytes: usage.reserved_bytes.saturating_add(shard.arena.plan.bytes()),
        })
    }
}
