//! How large this process's arenas are, and how many slots they have: chosen once, by what the process may have.
//!
//! Where address space is not limited, [`ARENA_BYTES`] are reserved for each recording thread. Under a limit (`ulimit -v`) it is
//! a thousandth of it, so that hundreds of threads can record and most of it is left to the host.

use super::layout::{Extent, ROOMY, SNUG, Shape};
use crate::limits::{ARENA_BYTES, MAX_SHARDS, SHARED_ARENA_BYTES};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Zero until it is chosen.
static ARENA: AtomicUsize = AtomicUsize::new(0);
/// Set in [`ARENA`] once a shard has been reserved with that size.
const SEALED: usize = 1 << 63;
static SHARDS: AtomicUsize = AtomicUsize::new(MAX_SHARDS);

/// The smallest arena that is chosen without being asked for.
const LEAST_BYTES: usize = 8 << 20;
const _: () = assert!(SNUG.blocks() < LEAST_BYTES && ROOMY.blocks() < ARENA_BYTES);

/// Bytes of each shard's arena.
#[inline]
pub fn arena_bytes() -> usize {
    // Relaxed: whoever chooses gets the same, see `choose`.
    match ARENA.load(Ordering::Relaxed) {
        0 => choose(),
        bytes => bytes & !SEALED,
    }
}

/// As [`arena_bytes`], for reserving a shard. The size cannot change afterwards, so no block is allocated beyond a shard's end.
pub(crate) fn seal_arena_bytes() -> usize {
    arena_bytes();
    // Relaxed: this and `configure` modify the same word, so one of them comes first.
    ARENA.fetch_or(SEALED, Ordering::Relaxed) & !SEALED
}

#[cold]
fn choose() -> usize {
    let bytes =
        address_space().map_or(ARENA_BYTES, |limit| (limit >> 10).clamp(LEAST_BYTES, ARENA_BYTES));
    // Relaxed: the first choice holds, whoever makes it.
    match ARENA.compare_exchange(0, bytes, Ordering::Relaxed, Ordering::Relaxed) {
        Ok(_) => bytes,
        Err(first) => first & !SEALED,
    }
}

/// The slots that each arena has room for.
#[inline]
pub fn capacity() -> Extent {
    if arena_bytes() > ROOMY.blocks() { ROOMY } else { SNUG }
}

/// Bytes that the shared arena should have.
pub(crate) fn shared_bytes() -> usize {
    if cfg!(tachometer_loom) {
        // A model has one histogram, or, without room for blocks, none.
        let room = if arena_bytes() == SNUG.blocks() { 0 } else { Shape::new(2).worst_bytes() };
        return SNUG.blocks() + room;
    }
    let part = |limit: usize| (limit / 8).clamp(8 * LEAST_BYTES, SHARED_ARENA_BYTES);
    address_space().map_or(SHARED_ARENA_BYTES, part)
}

/// The largest number of shards.
pub fn max_shards() -> usize {
    // Relaxed: set before the first shard exists (`configure`).
    SHARDS.load(Ordering::Relaxed)
}

/// Sets the limits of shards, which the caller has checked. Returns `false`, and changes nothing, if a shard exists.
#[must_use]
pub fn configure(bytes: Option<usize>, shards: usize) -> bool {
    // Once slots exist their layout stays, and the blocks get the room that was asked for.
    let fit = |known: usize| match bytes {
        // Models run one after the other in the same process.
        _ if cfg!(tachometer_loom) => bytes,
        _ if known & SEALED != 0 => None,
        None => Some(known),
        Some(bytes) if known == 0 => Some(bytes),
        Some(bytes) if known <= ROOMY.blocks() => Some(bytes.min(ROOMY.blocks())),
        Some(bytes) if bytes > ROOMY.blocks() => Some(bytes),
        Some(bytes) => Some(ROOMY.blocks() + 8 + bytes.saturating_sub(SNUG.blocks())),
    };
    // Relaxed, both: read by threads that register later; see also `seal_arena_bytes`.
    let is_set = ARENA.fetch_update(Ordering::Relaxed, Ordering::Relaxed, fit).is_ok();
    if is_set {
        SHARDS.store(shards, Ordering::Relaxed);
    }
    is_set
}

/// The limit of the process's address space, if it has one.
fn address_space() -> Option<usize> {
    #[cfg(all(unix, not(tachometer_loom)))]
    {
        let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        // SAFETY: a valid structure to write to.
        let known = unsafe { libc::getrlimit(libc::RLIMIT_AS, &mut limit) } == 0;
        (known && limit.rlim_cur != libc::RLIM_INFINITY).then_some(limit.rlim_cur as usize)
    }
    // Where memory cannot be reserved without being counted, little is.
    #[cfg(any(not(unix), tachometer_loom))]
    Some(0)
}
