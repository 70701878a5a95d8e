//! Counts the references to many keys, with one pass over the threads' [tables](crate::ref_table)
//! instead of one visit to each table for each key.
//!
//! The pass notes which entries have references, by key. A count then reads only the entries that
//! were noted for its key.
//!
//! # Correctness
//!
//! - **A reference that was taken before the census began, and outlives a count, is counted.** Its
//!   table is listed and its entry is busy throughout, so the pass notes the entry. A reference
//!   that is taken later may be missing.
//! - **Whatever was done through such a reference that is not counted happens before the count
//!   returns.** The pass or the count has found it dropped, on the same thread.
//! - **A count is never stale**, even if a key has passed to another value since the pass, because
//!   it reads its entries again.

use crate::domain::domain;
use crate::ref_table::{Entry, hash};
use crate::retired::{Batch, last_freed_batch};
use std::cell::Cell;
use std::marker::PhantomData;
use std::mem::ManuallyDrop;

/// The number of keys that a census counts one by one, which together cost about as much as a pass.
const COUNTS_BEFORE_PASS: usize = if cfg!(tachometer_loom) { 0 } else { 32 };

/// Counts the references that were taken before it was created.
#[derive(Debug)]
pub(crate) struct Census {
    /// The [last freed batch](last_freed_batch) when the census began.
    pub(crate) freed_batch: Batch,
    direct_counts: usize,
    busy: Option<BusyEntries>,
}

impl Census {
    pub(crate) fn begin() -> Census {
        Census { freed_batch: last_freed_batch(), direct_counts: 0, busy: None }
    }

    /// Returns the number of references to `key`.
    pub(crate) fn count(&mut self, key: u64) -> u64 {
        if self.direct_counts != COUNTS_BEFORE_PASS {
            self.direct_counts += 1;
            return domain().ref_tables.count(key);
        }
        self.busy.get_or_insert_with(BusyEntries::find).count(key)
    }
}

/// The entries that had references during a pass: a hash table with chains, in which a key can
/// occur many times. A `HashMap` of vectors would allocate for each key.
#[derive(Debug)]
struct BusyEntries {
    /// For each bucket, the position of its first entry, or [`END`].
    buckets: Vec<u32>,
    entries: Vec<BusyEntry>,
}

#[derive(Debug)]
struct BusyEntry {
    key: u64,
    entry: Entry,
    /// The position of the next entry in the same bucket, or [`END`].
    next: u32,
}

/// A position beyond the entries of all tables together.
const END: u32 = u32::MAX;

impl BusyEntries {
    fn find() -> BusyEntries {
        let mut entries = Vec::new();
        domain().ref_tables.for_each(|_, table| {
            for (key, entry) in table.busy_entries() {
                entries.push(BusyEntry { key, entry, next: END });
            }
        });
        let mut buckets = vec![END; 2 * entries.len()];
        for (position, busy) in entries.iter_mut().enumerate() {
            let bucket = hash(busy.key, buckets.len());
            busy.next = std::mem::replace(&mut buckets[bucket], position as u32);
        }
        BusyEntries { buckets, entries }
    }

    fn count(&self, key: u64) -> u64 {
        let mut position = self.buckets.get(hash(key, self.buckets.len())).map_or(END, |&it| it);
        let mut count = 0;
        while let Some(busy) = self.entries.get(position as usize) {
            if busy.key == key {
                count += busy.entry.count(key);
            }
            position = busy.next;
        }
        count
    }
}

thread_local! {
    /// The census of [`share`]. It has no destructor, so that an exiting thread can take a
    /// snapshot. The threads of a loom model have only one, so only one of them may review cohorts.
    static SHARED: Cell<ManuallyDrop<Option<Census>>> = const { Cell::new(ManuallyDrop::new(None)) };
}

fn replace_shared(census: Option<Census>) -> Option<Census> {
    ManuallyDrop::into_inner(SHARED.replace(ManuallyDrop::new(census)))
}

/// Ends the census of [`share`] when it is dropped.
#[derive(Debug)]
#[must_use = "the census ends when this is dropped"]
pub struct SharedCensus {
    /// A collector can take a snapshot of another engine.
    outer: Option<Census>,
    not_send: PhantomData<*const ()>,
}

/// Makes the calling thread's [reviews of cohorts](crate::cohorts) and its
/// [searches for references](crate::refs::SlotRef::exists) share one census. They may miss what
/// begins after this call, so a caller that learns of that must look again in the next snapshot.
pub fn share() -> SharedCensus {
    SharedCensus { outer: replace_shared(Some(Census::begin())), not_send: PhantomData }
}

impl Drop for SharedCensus {
    fn drop(&mut self) {
        replace_shared(self.outer.take());
    }
}

/// Calls `count` with the thread's shared census, or else with a new one.
#[inline]
pub(crate) fn with_shared<T>(count: impl FnOnce(&mut Census) -> T) -> T {
    let shared = replace_shared(None);
    let is_shared = shared.is_some();
    let mut census = shared.unwrap_or_else(Census::begin);
    let result = count(&mut census);
    if is_shared {
        replace_shared(Some(census));
    }
    result
}
