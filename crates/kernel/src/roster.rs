//! A list of the shards, or of their parts, that are in use. Readers visit only those, so they do
//! not slow down with the threads that have ended.
//!
//! A thread *opens* a part and lists it before it first uses it, and *closes* it when it gives up
//! the shard. What the thread has left in the part, such as references or updates, can outlive the
//! thread. So a closed part stays listed until a cut finds it empty.
//!
//! Each part has two bits in one word: [`LISTED`] and [`CHECKING`]. Every write to such a word is
//! a read-modify-write.
//!
//! - **Listing:** open the part · set `LISTED` and clear `CHECKING` (release) · use the part.
//! - **Removal:** set `CHECKING` (acquire) · see the part closed (acquire) · see it empty ·
//!   clear both bits, if `CHECKING` is still set (release). One cut runs at a time.
//!
//! # Correctness
//!
//! - **A part that is not empty is listed.** Compare the listing before a use with a removal. If
//!   the listing precedes the first step, the cut sees the part open, or else closed again and with
//!   what that use has left. If it comes before the last step, it clears `CHECKING`. If it comes
//!   later, it lists the part again.
//! - **Whatever has emptied a removed part happens before a visit that skips it.** The cut has
//!   emptied it or has acquired that, and has released the bit that the visit acquires.

use crate::limits::MAX_SHARDS;
use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicPtr, AtomicU64, AtomicUsize, Ordering};
use std::ptr::null_mut;

/// Loom creates each word anew for each execution, and a model has few threads.
const MAX_PARTS: usize = if cfg!(tachometer_loom) { 4 } else { MAX_SHARDS };
const PARTS_PER_WORD: usize = 32;
const WORDS: usize = MAX_PARTS.div_ceil(PARTS_PER_WORD);

/// Set while the first part of a word may be in use. The next bits are for the next parts.
const LISTED: u64 = 1;
/// Like [`LISTED`], but set while no thread has listed the part since a cut began to check it.
const CHECKING: u64 = LISTED << PARTS_PER_WORD;

/// What a [`Roster`] lists.
pub(crate) trait Part: 'static {
    /// Whether no thread uses the part. This acquires what the last thread has left in it.
    fn is_closed(&self) -> bool;

    /// Whether a closed part has nothing that a visit needs.
    fn is_empty(&self) -> bool;
}

/// One part of each shard, by the index of the shard.
#[derive(Debug)]
pub(crate) struct Roster<T> {
    /// Null until the part is first listed. Relaxed: [`LISTED`] publishes it.
    parts: [AtomicPtr<T>; MAX_PARTS],
    words: [AtomicU64; WORDS],
    /// The number of words that have ever been used. Relaxed: a visit is only about the uses that
    /// happen before it, and so after this grew.
    used_words: AtomicUsize,
}

impl<T: Part> Roster<T> {
    #[cfg(not(tachometer_loom))]
    pub(crate) const fn new() -> Self {
        Roster {
            parts: [const { AtomicPtr::new(null_mut()) }; MAX_PARTS],
            words: [const { AtomicU64::new(0) }; WORDS],
            used_words: AtomicUsize::new(0),
        }
    }

    #[cfg(tachometer_loom)]
    pub(crate) fn new() -> Self {
        Roster {
            parts: std::array::from_fn(|_| AtomicPtr::new(null_mut())),
            words: std::array::from_fn(|_| AtomicU64::new(0)),
            used_words: AtomicUsize::new(0),
        }
    }

    /// Returns the part of the shard with `index`, if it has ever been listed.
    #[inline(always)]
    pub(crate) fn get(&self, index: usize) -> Option<&'static T> {
        // SAFETY: the pointer is null, or comes from a `&'static T`. The caller has acquired the
        // part, as the owner of its shard or through `LISTED`.
        unsafe { self.parts[index].load(Ordering::Relaxed).as_ref() }
    }

    /// Lists a part of the calling thread's shard, which has `index`. The part must be open.
    pub(crate) fn add(&self, index: usize, part: &'static T) {
        let (word, shift) = (index / PARTS_PER_WORD, index % PARTS_PER_WORD);
        self.parts[index].store(std::ptr::from_ref(part).cast_mut(), Ordering::Relaxed);
        self.used_words.fetch_max(word + 1, Ordering::Relaxed);
        let list = |bits| Some(bits & !(CHECKING << shift) | LISTED << shift);
        // Release: pairs with `for_each`, and with the first step of `remove_unused`.
        let release = order(Site::RosterListing, Ordering::Release);
        let _ = self.words[word].fetch_update(release, Ordering::Relaxed, list);
    }

    /// Calls `visit` with the index of each listed part, and the part.
    #[inline(always)]
    pub(crate) fn for_each(&self, mut visit: impl FnMut(usize, &'static T)) {
        for word in 0..self.used_words.load(Ordering::Relaxed) {
            // Acquire: pairs with `add`, and with the last step of `remove_unused`.
            let mut listed = self.words[word].load(Ordering::Acquire) & (CHECKING - 1);
            while listed != 0 {
                let index = word * PARTS_PER_WORD + listed.trailing_zeros() as usize;
                listed &= listed - 1;
                if let Some(part) = self.get(index) {
                    visit(index, part);
                }
            }
        }
    }

    /// Removes the parts that are closed and empty. Calls must not be concurrent.
    pub(crate) fn remove_unused(&self) {
        self.for_each(|index, part| {
            // This first look only saves the write for a thread that is alive.
            if !part.is_closed() {
                return;
            }
            let (word, shift) = (&self.words[index / PARTS_PER_WORD], index % PARTS_PER_WORD);
            let (listed, checking) = (LISTED << shift, CHECKING << shift);
            // Acquire: pairs with `add`.
            word.fetch_or(checking, Ordering::Acquire);
            if part.is_closed() && part.is_empty() {
                let is_unused = |bits| bits & checking != 0 || is_weakened(Site::RosterChecking);
                let remove = |bits| is_unused(bits).then_some(bits & !(listed | checking));
                // Release: passes on to `for_each` what has emptied the part.
                let release = order(Site::RosterRemoval, Ordering::Release);
                let _ = word.fetch_update(release, Ordering::Relaxed, remove);
            }
        });
    }
}
