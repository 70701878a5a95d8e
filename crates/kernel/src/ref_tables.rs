//! The list of the [tables](crate::ref_table) that may have references. Counting visits only these,
//! so it does not slow down with the threads that have ended.
//!
//! A thread *opens* its shard's table and lists it before its first reference, and closes it when
//! it gives up the shard. References can outlive their thread, so a closed table stays listed until
//! a cut finds that it has none.
//!
//! Each table has two bits in one word: [`LISTED`] and [`CHECKING`]. Every write to such a word is
//! a read-modify-write.
//!
//! - **Listing:** open the table · set `LISTED` and clear `CHECKING` (release) · take references.
//! - **Removal:** set `CHECKING` (acquire) · see the table closed (acquire) · see each entry idle ·
//!   clear both bits, if `CHECKING` is still set (release). One cut runs at a time.
//!
//! # Correctness
//!
//! - **A table with a reference is listed.** Compare the listing before that reference with a
//!   removal. If the listing precedes the first step, the cut sees the table open, or else closed
//!   again and with the reference. If it comes before the last step, it clears `CHECKING`. If it
//!   comes later, it lists the table again.
//! - **Whatever was done through the references of a removed table happens before a count that
//!   skips it.** The cut has acquired their drops, and released the bit that the count acquires.

use crate::limits::MAX_SHARDS;
use crate::ref_table::RefTable;
use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicPtr, AtomicU64, AtomicUsize, Ordering};
use std::ptr::null_mut;

/// Loom creates each word anew for each execution, and a model has few threads.
const MAX_TABLES: usize = if cfg!(tachometer_loom) { 4 } else { MAX_SHARDS };
const TABLES_PER_WORD: usize = 32;
const WORDS: usize = MAX_TABLES.div_ceil(TABLES_PER_WORD);

/// Set while the first table of a word may have references. The next bits are for the next tables.
const LISTED: u64 = 1;
/// Like [`LISTED`], but set while no thread has listed the table since a cut began to check it.
const CHECKING: u64 = LISTED << TABLES_PER_WORD;

/// The tables of the process, by the index of their shard.
#[derive(Debug)]
pub(crate) struct RefTables {
    /// Null until the table is first listed. Relaxed: [`LISTED`] publishes it.
    tables: [AtomicPtr<RefTable>; MAX_TABLES],
    words: [AtomicU64; WORDS],
    /// The number of words that have ever been used. Relaxed: a count is only about the references
    /// that were taken before it, and so after this grew.
    used_words: AtomicUsize,
}

impl RefTables {
    #[cfg(not(tachometer_loom))]
    pub(crate) const fn new() -> RefTables {
        RefTables {
            tables: [const { AtomicPtr::new(null_mut()) }; MAX_TABLES],
            words: [const { AtomicU64::new(0) }; WORDS],
            used_words: AtomicUsize::new(0),
        }
    }

    #[cfg(tachometer_loom)]
    pub(crate) fn new() -> RefTables {
        RefTables {
            tables: std::array::from_fn(|_| AtomicPtr::new(null_mut())),
            words: std::array::from_fn(|_| AtomicU64::new(0)),
            used_words: AtomicUsize::new(0),
        }
    }

    /// Returns the table of the shard with `index`, if it has ever been listed.
    pub(crate) fn table(&self, index: usize) -> Option<&'static RefTable> {
        // SAFETY: the pointer is null, or comes from a `&'static RefTable`. The caller has acquired
        // the table, as the owner of its shard or through `LISTED`.
        unsafe { self.tables[index].load(Ordering::Relaxed).as_ref() }
    }

    /// Opens and lists the table of the calling thread's shard, which has `index`. The table's
    /// words must be committed.
    pub(crate) fn add(&self, index: usize, table: &'static RefTable) {
        let (word, shift) = (index / TABLES_PER_WORD, index % TABLES_PER_WORD);
        self.tables[index].store(std::ptr::from_ref(table).cast_mut(), Ordering::Relaxed);
        self.used_words.fetch_max(word + 1, Ordering::Relaxed);
        table.open();
        let list = |bits| Some(bits & !(CHECKING << shift) | LISTED << shift);
        // Release: pairs with `for_each`, and with the first step of `remove_unused`.
        let release = order(Site::RefListing, Ordering::Release);
        let _ = self.words[word].fetch_update(release, Ordering::Relaxed, list);
    }

    /// Calls `visit` with the index of each listed table, and the table.
    #[inline]
    pub(crate) fn for_each(&self, mut visit: impl FnMut(usize, &'static RefTable)) {
        for word in 0..self.used_words.load(Ordering::Relaxed) {
            // Acquire: pairs with `add`, and with the last step of `remove_unused`.
            let mut listed = self.words[word].load(Ordering::Acquire) & (CHECKING - 1);
            while listed != 0 {
                let index = word * TABLES_PER_WORD + listed.trailing_zeros() as usize;
                listed &= listed - 1;
                if let Some(table) = self.table(index) {
                    visit(index, table);
                }
            }
        }
    }

    /// Returns the number of references to `key`, in time proportional to the listed tables.
    pub(crate) fn count(&self, key: u64) -> u64 {
        let mut count = 0;
        self.for_each(|_, table| count += table.count(key));
        count
    }

    /// Removes the closed tables that have no references. Calls must not be concurrent.
    pub(crate) fn remove_unused(&self) {
        self.for_each(|index, table| {
            // This first look only saves the write for a thread that is alive.
            if !table.is_closed() {
                return;
            }
            let (word, shift) = (&self.words[index / TABLES_PER_WORD], index % TABLES_PER_WORD);
            let (listed, checking) = (LISTED << shift, CHECKING << shift);
            // Acquire: pairs with `add`.
            word.fetch_or(checking, Ordering::Acquire);
            if table.is_closed() && table.busy_entries().next().is_none() {
                let is_unused = |bits| bits & checking != 0 || is_weakened(Site::RefChecking);
                let remove = |bits| is_unused(bits).then_some(bits & !(listed | checking));
                // Release: passes the drops on to `for_each`.
                let release = order(Site::RefRemoval, Ordering::Release);
                let _ = word.fetch_update(release, Ordering::Relaxed, remove);
            }
        });
    }
}
