//! One thread's reference counts. The module [`refs`](crate::refs) is their interface.
//!
//! A *key* identifies what is referred to. It hashes to a set of [`WAYS`] entries, each of three
//! words:
//!
//! - `key`: what the entry counts. Only the table's thread writes it.
//! - `taken`: the references that the table's thread has taken, less those that it has dropped
//!   itself. Only that thread writes it, so it needs no atomic read-modify-write.
//! - `dropped`: the references that other threads have dropped. It only grows. It is in another
//!   cache line, which the table's thread reads only when it needs an entry for another key.
//!
//! An entry is *idle* if the two counts are equal, and only an idle entry gets another key. A table
//! belongs to a [shard](crate::shard), and passes to the next thread with it.
//!
//! # Correctness
//!
//! [`RefTable::count`] loads `dropped`, then `taken`, then `key`.
//!
//! - **A reference that was taken before the call, and outlives it, is counted.** Its entry is not
//!   idle, so it keeps its key. A reference is taken before it is dropped, so the load of `taken`
//!   includes each reference that the load of `dropped` has included. The difference is therefore
//!   at least one. In the other order, a new reference's drop could cancel out the old reference.
//! - **Whatever was done through a reference that is not counted happens before the call returns.**
//!   Each drop releases its count, which the call acquires. If the entry has another key by then,
//!   the table's thread has acquired those drops and released the key.
//! - **References to other keys are not counted**, unless `key` is stored again during the call. A
//!   load of `taken` that includes them also makes their key visible.

use crate::limits::MAX_THREAD_REFS;
use crate::storage::ArenaPtr;
use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicPtr, AtomicU64, Ordering};
use std::sync::atomic::AtomicBool;

/// The entries that one key can use. Their keys and the counts `taken` fill one cache line.
const WAYS: usize = if cfg!(tachometer_loom) { 1 } else { 4 };
const SETS: u64 = (MAX_THREAD_REFS / WAYS) as u64;
/// The offset of the counts `dropped`.
const DROPPED: usize = 16 * MAX_THREAD_REFS;
/// The size of a table's words.
pub(crate) const TABLE_BYTES: usize = DROPPED + 8 * MAX_THREAD_REFS;

/// The reference counts of one thread.
#[derive(Debug)]
pub(crate) struct RefTable {
    /// Accessed only once the table is in [`RefTables`], which is after they are committed.
    words: ArenaPtr,
    /// Whether the table is in [`RefTables`]. Relaxed: only the table's thread uses it.
    is_listed: AtomicBool,
    /// The table that was listed before this one. Relaxed: listing this one publishes it.
    next: AtomicPtr<RefTable>,
}

/// Returns the indexes of the entries that `key` can use.
#[inline(always)]
fn entries_of(key: u64) -> std::ops::Range<usize> {
    // Fibonacci hashing: the multiplier is 2⁶⁴ divided by the golden ratio, and the high bits of
    // the product are the best mixed.
    let hash = key.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
    let first = ((hash * SETS) >> 32) as usize * WAYS;
    first..first + WAYS
}

impl RefTable {
    pub(crate) fn new(words: ArenaPtr) -> RefTable {
        RefTable {
            words,
            is_listed: AtomicBool::new(false),
            next: AtomicPtr::new(std::ptr::null_mut()),
        }
    }

    #[inline(always)]
    fn key(&self, entry: usize) -> &AtomicU64 {
        self.words.word(16 * entry)
    }

    #[inline(always)]
    fn taken(&self, entry: usize) -> &AtomicU64 {
        self.words.word(16 * entry + 8)
    }

    #[inline(always)]
    fn dropped(&self, entry: usize) -> &AtomicU64 {
        self.words.word(DROPPED + 8 * entry)
    }

    /// Whether the table can be used.
    #[inline(always)]
    pub(crate) fn is_listed(&self) -> bool {
        self.is_listed.load(Ordering::Relaxed)
    }

    /// Makes the words of a listed table resident.
    pub(crate) fn prefault(&self) {
        self.words.prefault(0..TABLE_BYTES);
    }

    /// Counts a reference, on the thread of a listed table. Returns its entry, or `None` if each
    /// entry that `key` can use has references to another key.
    #[inline(always)]
    pub(crate) fn take(&self, key: u64) -> Option<usize> {
        // Relaxed: only this thread writes the keys.
        let existing =
            entries_of(key).find(|&entry| self.key(entry).load(Ordering::Relaxed) == key);
        let entry = existing.or_else(|| self.assign(key))?;
        self.add(entry, 1);
        Some(entry)
    }

    /// Gives `key` an idle entry.
    #[inline(never)]
    fn assign(&self, key: u64) -> Option<usize> {
        for entry in entries_of(key) {
            // Acquire: pairs with `drop_elsewhere`. Relaxed: only this thread writes `taken`.
            let dropped = self.dropped(entry).load(Ordering::Acquire);
            if self.taken(entry).load(Ordering::Relaxed) == dropped || is_weakened(Site::RefIdle) {
                // Release: passes the drops of the old key on to `count`.
                self.key(entry).store(key, order(Site::RefKey, Ordering::Release));
                return Some(entry);
            }
        }
        None
    }

    /// Drops a reference, on the table's thread.
    #[inline(always)]
    pub(crate) fn drop_here(&self, entry: usize) {
        self.add(entry, -1);
    }

    #[inline(always)]
    fn add(&self, entry: usize, change: i64) {
        let taken = self.taken(entry);
        // Relaxed: only this thread writes the word. Release: pairs with `count`.
        let sum = taken.load(Ordering::Relaxed).wrapping_add_signed(change);
        taken.store(sum, order(Site::RefDropHere, Ordering::Release));
    }

    /// Drops a reference, on any thread.
    pub(crate) fn drop_elsewhere(&self, entry: usize) {
        // Release: pairs with `count` and `assign`.
        self.dropped(entry).fetch_add(1, order(Site::RefDropElsewhere, Ordering::Release));
    }

    /// Returns the number of references to `key` that were taken through this table.
    fn count(&self, key: u64) -> u64 {
        let mut count = 0;
        for entry in entries_of(key) {
            // Acquire, in all four loads: see the module's documentation.
            if self.key(entry).load(Ordering::Acquire) != key {
                continue;
            }
            let load_taken = || self.taken(entry).load(Ordering::Acquire);
            let taken_too_early = is_weakened(Site::RefOrder).then(load_taken);
            let dropped = self.dropped(entry).load(Ordering::Acquire);
            let taken = taken_too_early.unwrap_or_else(load_taken);
            if self.key(entry).load(Ordering::Acquire) == key || is_weakened(Site::RefRecheck) {
                count += taken.wrapping_sub(dropped);
            }
        }
        count
    }
}

/// The tables that threads have used, newest first. Most shards never need theirs, so this list is
/// quicker to search than that of the shards.
#[derive(Debug)]
pub(crate) struct RefTables(pub(crate) AtomicPtr<RefTable>);

impl RefTables {
    /// Lists the calling thread's table, whose words must be committed.
    pub(crate) fn add(&self, table: &'static RefTable) {
        // In a forked child, a thread of the parent may have been just before the last step.
        if !self.iter().any(|listed| std::ptr::eq(listed, table)) {
            let link = |newest| {
                table.next.store(newest, Ordering::Relaxed);
                Some(std::ptr::from_ref(table).cast_mut())
            };
            // Release: pairs with `iter`. Later additions continue the release sequence.
            let _ = self.0.fetch_update(Ordering::Release, Ordering::Relaxed, link);
        }
        table.is_listed.store(true, Ordering::Relaxed);
    }

    fn iter(&self) -> impl Iterator<Item = &'static RefTable> + use<> {
        // SAFETY: each pointer is null, or comes from a `&'static RefTable` that `add` has
        // published with release ordering.
        let follow = |link: &AtomicPtr<RefTable>, order| unsafe { link.load(order).as_ref() };
        let newest = follow(&self.0, Ordering::Acquire);
        std::iter::successors(newest, move |table| follow(&table.next, Ordering::Relaxed))
    }

    /// Returns the number of references to `key`, in time proportional to the number of tables.
    pub(crate) fn count(&self, key: u64) -> u64 {
        self.iter().map(|table| table.count(key)).sum()
    }
}
