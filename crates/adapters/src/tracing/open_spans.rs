//! A table of the state that one layer keeps for each open span.
//!
//! The subscriber's span extensions cannot hold that state. They allocate for each value, and have
//! one value per type, which all layers of that type would share.
//!
//! A span claims a place in the first segment whose bucket for its ID has a free one. Each segment
//! is twice as large as the one before it. Places never move, so a lookup needs no lock, and they
//! keep their memory for the next span. Each place has its own lock, so a thread waits only for
//! users of the same span, also in a forked child.

use crate::cache::HASHER;
use std::hash::BuildHasher as _;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_support::sync::{Busy, Mutex};
use tracing_core::span::Id;

/// The IDs of this many places fill one cache line.
const PLACES_PER_BUCKET: usize = 8;
const FIRST_SEGMENT_BUCKETS: usize = 64;
/// Enough for billions of open spans.
const MAX_SEGMENTS: usize = 24;
/// The ID of a free place. No span has this ID.
const FREE: u64 = 0;
/// The registry of `tracing-subscriber` changes only the other bits of an ID when a thread reuses
/// a closed span's storage. Only speed depends on this.
const STABLE_ID_BITS: u64 = u64::MAX >> 16;

/// A value of `T` for each open span.
pub(super) struct OpenSpans<T> {
    segments: [OnceLock<Box<[Bucket<T>]>>; MAX_SEGMENTS],
}

#[derive(Default)]
#[repr(C, align(64))]
struct Bucket<T> {
    ids: [AtomicU64; PLACES_PER_BUCKET],
    values: [Mutex<Option<Box<T>>>; PLACES_PER_BUCKET],
}

/// The place of one span.
pub(super) struct Place<'a, T> {
    id: &'a AtomicU64,
    value: &'a Mutex<Option<Box<T>>>,
}

impl<T: Default> OpenSpans<T> {
    pub(super) fn new() -> Self {
        OpenSpans { segments: [const { OnceLock::new() }; MAX_SEGMENTS] }
    }

    /// Claims a place for a new span. Its value is as the previous span left it. Returns `None` if
    /// the table is full.
    pub(super) fn claim(&self, id: &Id) -> Option<Place<'_, T>> {
        let id = id.into_u64();
        for (level, segment) in self.segments.iter().enumerate() {
            let buckets = segment.get().unwrap_or_else(|| {
                let _no_fork = Busy::enter();
                let len = FIRST_SEGMENT_BUCKETS << level;
                segment.get_or_init(|| (0..len).map(|_| Bucket::default()).collect())
            });
            for place in places(buckets, level, id) {
                // Relaxed: the load only avoids an exchange that would fail. Acquire: pairs with
                // `Place::release`, so that the previous span has finished with the value.
                if place.id.load(Ordering::Relaxed) == FREE
                    && place
                        .id
                        .compare_exchange(FREE, id, Ordering::Acquire, Ordering::Relaxed)
                        .is_ok()
                {
                    return Some(place);
                }
            }
        }
        None
    }

    /// Returns the place of an open span.
    pub(super) fn find(&self, id: &Id) -> Option<Place<'_, T>> {
        let id = id.into_u64();
        for (level, segment) in self.segments.iter().enumerate() {
            for place in places(segment.get()?, level, id) {
                // Relaxed: whatever passed the span to this thread has ordered `claim` before this.
                if place.id.load(Ordering::Relaxed) == id {
                    return Some(place);
                }
            }
        }
        None
    }
}

/// The places that the span `id` can have in the segment at index `level`.
fn places<T>(buckets: &[Bucket<T>], level: usize, id: u64) -> impl Iterator<Item = Place<'_, T>> {
    // In the first segment, a thread returns to the same few places, which stay in its CPU's cache.
    let key = if level == 0 { id & STABLE_ID_BITS } else { id };
    // The number of buckets is a power of two.
    let bucket = &buckets[HASHER.hash_one(key) as usize & (buckets.len() - 1)];
    bucket.ids.iter().zip(&bucket.values).map(|(id, value)| Place { id, value })
}

impl<T: Default> Place<'_, T> {
    /// Applies `access` to the value, under its lock.
    pub(super) fn with<R>(&self, access: impl FnOnce(&mut T) -> R) -> R {
        access(self.value.lock().get_or_insert_default())
    }

    /// Frees the place of a span that has closed.
    pub(super) fn release(self) {
        // Release: pairs with the exchange in `OpenSpans::claim`.
        self.id.store(FREE, Ordering::Release);
    }
}
