//! One thread's reference counts. The module [`refs`](crate::refs) is their interface.
//!
//! A *key* identifies what is referred to, and is not zero. It hashes to a set of [`WAYS`] entries,
//! each of three words:
//!
//! - `key`: what the entry counts. Only the table's thread writes it.
//! - `taken`: the references that the table's thread has taken, less those that it has dropped
//!   itself. Only that thread writes it, so it needs no atomic read-modify-write.
//! - `dropped`: the references that other threads have dropped. It only grows. It is in another
//!   cache line, which the table's thread reads only when it needs an entry for another key.
//!
//! An entry is *idle* if the two counts are equal, and otherwise *busy*. Only an idle entry gets
//! another key. A table belongs to a [shard](crate::shard), and passes to the next thread with it.
//!
//! # Correctness
//!
//! [`Entry::count`] loads `dropped`, then `taken`, then `key`.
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
use crate::roster::{Part, Roster};
use crate::storage::ArenaPtr;
use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicU32, AtomicU64, Ordering};

/// The entries that one key can use. Their keys and the counts `taken` fill one cache line.
const WAYS: usize = if cfg!(tachometer_loom) { 1 } else { 4 };
const SETS: usize = MAX_THREAD_REFS / WAYS;
/// The distance between two entries.
const ENTRY_BYTES: usize = 16;
/// The distance from an entry's key to its count `dropped`.
const DROPPED: usize = ENTRY_BYTES * MAX_THREAD_REFS;
/// The size of a table's words.
pub(crate) const TABLE_BYTES: usize = 2 * DROPPED;

#[cfg(test)]
thread_local! {
    /// The number of entries whose counts this thread has asked for.
    pub(crate) static ENTRIES_READ: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Maps `key` to a number below `len`, which must fit in 32 bits, or to zero if that is zero.
#[inline(always)]
pub(crate) fn hash(key: u64, len: usize) -> usize {
    // Fibonacci hashing: the multiplier is 2⁶⁴ divided by the golden ratio, and the high bits of
    // the product are the best mixed.
    let mixed = key.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
    ((mixed * len as u64) >> 32) as usize
}

/// The position of an entry's key, in a table whose words are committed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry(ArenaPtr);

impl Entry {
    #[inline(always)]
    fn key(self) -> &'static AtomicU64 {
        self.0.word(0)
    }

    #[inline(always)]
    fn taken(self) -> &'static AtomicU64 {
        self.0.word(8)
    }

    #[inline(always)]
    fn dropped(self) -> &'static AtomicU64 {
        self.0.word(DROPPED)
    }

    /// Changes `taken`, on the table's thread.
    #[inline(always)]
    fn add(self, change: i64) {
        // Relaxed: only this thread writes the word. Release: pairs with `count`.
        let sum = self.taken().load(Ordering::Relaxed).wrapping_add_signed(change);
        self.taken().store(sum, order(Site::RefDropHere, Ordering::Release));
    }

    /// Drops a reference, on any thread.
    #[inline]
    pub(crate) fn drop_elsewhere(self) {
        // Release: pairs with `count` and `RefTable::assign`.
        self.dropped().fetch_add(1, order(Site::RefDropElsewhere, Ordering::Release));
    }

    /// Returns the number of references to `key` in this entry.
    #[inline]
    pub(crate) fn count(self, key: u64) -> u64 {
        #[cfg(test)]
        ENTRIES_READ.set(ENTRIES_READ.get() + 1);
        // Acquire, in all four loads: see the module's documentation.
        let has_key = || self.key().load(Ordering::Acquire) == key;
        if !has_key() {
            return 0;
        }
        let load_taken = || self.taken().load(Ordering::Acquire);
        let taken_too_early = is_weakened(Site::RefOrder).then(load_taken);
        let dropped = self.dropped().load(Ordering::Acquire);
        let taken = taken_too_early.unwrap_or_else(load_taken);
        if has_key() || is_weakened(Site::RefRecheck) { taken.wrapping_sub(dropped) } else { 0 }
    }
}

/// The reference counts of one thread.
#[derive(Debug)]
pub(crate) struct RefTable {
    /// Accessed only once the table has been opened, which is after they are committed.
    words: ArenaPtr,
    /// One while a thread may take references in the table, and otherwise zero. Only the owner of
    /// the shard writes it. See [`roster`](crate::roster).
    is_open: AtomicU32,
}

impl RefTable {
    pub(crate) fn new(words: ArenaPtr) -> RefTable {
        RefTable { words, is_open: AtomicU32::new(0) }
    }

    /// Whether the table's thread can take and drop references in it. Only that thread may ask.
    #[inline(always)]
    pub(crate) fn is_open(&self) -> bool {
        // Relaxed: only this thread writes the word.
        self.is_open.load(Ordering::Relaxed) != 0
    }

    pub(crate) fn open(&self) {
        // Relaxed: `Roster::add` publishes it.
        self.is_open.store(1, Ordering::Relaxed);
    }

    pub(crate) fn close(&self) {
        // Release: passes the thread's references on to `is_closed`.
        self.is_open.store(0, order(Site::RefClose, Ordering::Release));
    }

    /// Makes the words resident.
    pub(crate) fn prefault(&self) {
        self.words.prefault(0..TABLE_BYTES);
    }

    /// Returns the entries that `key` can use.
    #[inline(always)]
    fn entries_of(&self, key: u64) -> [Entry; WAYS] {
        let set = self.words.byte_add(hash(key, SETS) * WAYS * ENTRY_BYTES);
        std::array::from_fn(|way| Entry(set.byte_add(way * ENTRY_BYTES)))
    }

    /// Counts a reference, on the table's thread. Returns its entry, or `None` if each entry that
    /// `key` can use has references to another key.
    #[inline(always)]
    pub(crate) fn take(&self, key: u64) -> Option<Entry> {
        // Only the first entry is checked inline. It is the usual one, and the code stays small.
        let [first, ..] = self.entries_of(key);
        // Relaxed, here and in `assign`: only this thread writes the keys and `taken`.
        let is_first = first.key().load(Ordering::Relaxed) == key;
        let entry = if is_first { first } else { self.assign(key)? };
        entry.add(1);
        Some(entry)
    }

    /// Returns the entry that has `key`, or else gives it an idle one.
    #[inline(never)]
    fn assign(&self, key: u64) -> Option<Entry> {
        let entries = self.entries_of(key);
        if let Some(&entry) = entries.iter().find(|it| it.key().load(Ordering::Relaxed) == key) {
            return Some(entry);
        }
        for entry in entries {
            // Acquire: pairs with `Entry::drop_elsewhere`.
            let dropped = entry.dropped().load(Ordering::Acquire);
            if entry.taken().load(Ordering::Relaxed) == dropped || is_weakened(Site::RefIdle) {
                // Release: passes the drops of the old key on to `Entry::count`.
                entry.key().store(key, order(Site::RefKey, Ordering::Release));
                return Some(entry);
            }
        }
        None
    }

    /// Drops a reference, on the table's thread. Does nothing and returns `false` if `entry` is in
    /// another table.
    #[inline(always)]
    pub(crate) fn drop_here(&self, entry: Entry) -> bool {
        let address = |word: &AtomicU64| std::ptr::from_ref(word).addr();
        let (start, end) = (address(self.words.word(0)), address(self.words.word(DROPPED)));
        let is_here = address(entry.key()).wrapping_sub(start) < end - start;
        if is_here {
            entry.add(-1);
        }
        is_here
    }

    /// Returns the number of references to `key`, on any thread.
    #[inline]
    pub(crate) fn count(&self, key: u64) -> u64 {
        self.entries_of(key).into_iter().map(|entry| entry.count(key)).sum()
    }

    /// Returns each entry that has references, with its key, on any thread.
    pub(crate) fn busy_entries(&self) -> impl Iterator<Item = (u64, Entry)> {
        (0..MAX_THREAD_REFS).filter_map(|position| {
            let entry = Entry(self.words.byte_add(position * ENTRY_BYTES));
            // Acquire: as in `Entry::count`, for the references to the entry's earlier keys.
            let key = entry.key().load(Ordering::Acquire);
            (key != 0 && entry.count(key) > 0).then_some((key, entry))
        })
    }
}

impl Part for RefTable {
    fn is_closed(&self) -> bool {
        // Acquire: pairs with `close`.
        self.is_open.load(Ordering::Acquire) == 0
    }

    fn is_empty(&self) -> bool {
        self.busy_entries().next().is_none()
    }
}

impl Roster<RefTable> {
    /// Returns the number of references to `key`, in time proportional to the listed tables.
    pub(crate) fn count(&self, key: u64) -> u64 {
        let mut count = 0;
        self.for_each(|_, table| count += table.count(key));
        count
    }
}
