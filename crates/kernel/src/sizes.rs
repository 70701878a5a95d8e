//! How much address space is reserved for each thread's storage (its shard) and for the storage
//! that all threads share.

use crate::limits::{ARENA_BYTES, MAX_SHARDS, SHARED_ARENA_BYTES};
#[cfg(not(tachometer_portable))]
use crate::platform::memory::address_space_limit;
use crate::shard::Shard;
use crate::shared::Shared;
use crate::storage::arena::Plan;
use crate::storage::layout::{POOL_UNIT, SlotCounts};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The smallest shard size that can be configured, in bytes. Such a shard has no space for
/// histogram values.
///
/// The address space that a shard reserves is still at least 8.4 MiB, because the parts of its
/// buffers are at fixed offsets.
pub const MIN_ARENA_BYTES: usize = 5_760 << 10;

/// The smallest shard that has space for [`SlotCounts::LARGE`].
const LARGE_BYTES: usize = 128 << 20;
/// The smallest shard that has space for [`SlotCounts::MEDIUM`]. It is also the maximum size once
/// [`LARGE_SHARDS`] shards exist.
const MEDIUM_BYTES: usize = 32 << 20;
/// The number of shards that may be larger than [`MEDIUM_BYTES`].
const LARGE_SHARDS: usize = 64;
/// The smallest shard that is chosen automatically. It is also the maximum size once
/// [`MEDIUM_SHARDS`] shards exist.
const SMALL_BYTES: usize = 8 << 20;
/// The number of shards that may be larger than [`SMALL_BYTES`].
///
/// The memory of these shards is made writable piece by piece, on demand, so each takes about
/// twenty of the process's limited number of memory mappings. Later shards are made writable all at
/// once, and take only one mapping each.
pub(crate) const MEDIUM_SHARDS: usize = 1_024;

// Relaxed: settings are made before other threads use them, and a shard's size never changes.
/// The shard size that was passed to [`configure`], or zero if none was.
static CONFIGURED_BYTES: AtomicUsize = AtomicUsize::new(0);
static SHARD_LIMIT: AtomicUsize = AtomicUsize::new(MAX_SHARDS);

/// The portable back end reserves no address space.
#[cfg(tachometer_portable)]
fn address_space_limit() -> Option<usize> {
    None
}

/// The address space of the largest shard, in bytes. Unless it was configured, this is
/// [`ARENA_BYTES`], reduced to about a thousandth of the process's limit if there is one.
pub fn arena_bytes() -> usize {
    match CONFIGURED_BYTES.load(Ordering::Relaxed) {
        0 => address_space_limit()
            .map_or(ARENA_BYTES, |limit| (limit >> 10).clamp(SMALL_BYTES, ARENA_BYTES)),
        bytes => bytes,
    }
}

/// The maximum number of shards.
pub fn max_shards() -> usize {
    SHARD_LIMIT.load(Ordering::Relaxed)
}

/// Sets the size in bytes of the shards that are created from now on, and the maximum number of
/// shards. If `bytes` is `None`, the size is unchanged.
pub fn configure(bytes: Option<usize>, shards: usize) {
    if let Some(bytes) = bytes {
        CONFIGURED_BYTES.store(bytes.clamp(MIN_ARENA_BYTES, ARENA_BYTES), Ordering::Relaxed);
    }
    SHARD_LIMIT.store(shards.min(MAX_SHARDS), Ordering::Relaxed);
}

/// The number of slots that a shard of `arena_bytes` has space for.
fn capacity(arena_bytes: usize) -> SlotCounts {
    match arena_bytes {
        LARGE_BYTES.. => SlotCounts::LARGE,
        MEDIUM_BYTES.. => SlotCounts::MEDIUM,
        _ => SlotCounts::SMALL,
    }
}

/// Calls `create` with the number of shards that other threads are creating. Those shards may not
/// be in the list of shards yet.
///
/// `create` must count them as existing. Otherwise, threads that start together would all reserve a
/// shard of the largest size.
pub(crate) fn while_creating<T>(create: impl FnOnce(usize) -> T) -> T {
    static CREATING: AtomicUsize = AtomicUsize::new(0);
    // Acquire, with the release below: a shard that is no longer counted here is in the list.
    let result = create(CREATING.fetch_add(1, Ordering::Acquire));
    CREATING.fetch_sub(1, Ordering::Release);
    result
}

/// Returns the memory layout of a new shard, given the number of `existing` shards. Later shards
/// are smaller, so that all shards and the shared storage fit in half of a 39-bit address space.
pub(crate) fn shard_plan(existing: usize) -> Plan {
    let bytes = arena_bytes().min(match existing {
        0..LARGE_SHARDS => ARENA_BYTES,
        LARGE_SHARDS..MEDIUM_SHARDS => MEDIUM_BYTES,
        _ => SMALL_BYTES,
    });
    let plan = Plan::within(bytes, capacity(bytes), Shard::COLUMNS);
    // A small shard may have no space left for the pools of histogram buckets. Each of its two
    // buffers can then keep its pool in the unused space before the journal (see
    // `Plan::gap_bytes`). The two pools share a budget of `bytes - MIN_ARENA_BYTES`.
    let pool_in_gap = plan.gap_bytes().min((bytes - MIN_ARENA_BYTES) / 2 / POOL_UNIT * POOL_UNIT);
    Plan {
        pool_bytes: plan.pool_bytes.max(pool_in_gap),
        has_journal: bytes > MIN_ARENA_BYTES,
        ..plan
    }
}

/// The plans to try for the shared storage, largest first. The capacity of the chosen plan limits
/// the slots of the whole process.
pub(crate) fn shared_plans() -> impl Iterator<Item = Plan> {
    // Take an eighth of the process's address space, but at least 64 MiB.
    let share_of = |limit: usize| (limit / 8).clamp(8 * SMALL_BYTES, SHARED_ARENA_BYTES);
    let largest = address_space_limit().map_or(SHARED_ARENA_BYTES, share_of);
    let largest_shard = arena_bytes();
    // The shared storage has more than twice as many arrays as a shard, so it gets the capacity of
    // a shard of half its size.
    let capacity = move |bytes: usize| capacity(largest_shard.min(bytes / 2));
    let sizes = std::iter::successors(Some(largest), |bytes| Some(bytes / 4));
    let plans = sizes.map(move |bytes| Plan::within(bytes, capacity(bytes), Shared::COLUMNS));
    plans.take_while(|plan| plan.bytes() >= MEDIUM_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_that_is_being_created_is_counted() {
        // Other tests can only raise the count.
        assert!(while_creating(|_| while_creating(|concurrent| concurrent)) >= 1);
    }
}
