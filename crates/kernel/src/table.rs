//! A hash table that a recording thread can read without a lock, an allocation or a store. It finds
//! the series of a metric family by their labels.
//!
//! The table uses open addressing and is at most a quarter full, because each further probe costs a
//! mispredicted branch and a cache line.
//!
//! Writers take a mutex, and publish each new entry or array with a release store after
//! initializing it. A reader that takes no lock must be [inside an update](InUpdate). A removed
//! entry or a replaced array is dropped only after a [cut](crate::cut) has waited for all updates
//! in progress, and thus for those readers.

use crate::record::InUpdate;
use crate::retired::drop_later;
use crate::sync::reentrancy::lock;
use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicPtr, Ordering};
use std::marker::PhantomData;
use std::ptr::null_mut;
use std::sync::{Arc, Mutex};

/// An entry of a [`Table`].
pub trait Hashed: Send + Sync + 'static {
    /// Returns the hash of the entry's key.
    fn hash(&self) -> u64;
}

/// The elements of a table. The length is a power of two. Each pointer is null, [`tombstone`], or
/// from `Arc::into_raw`. The table's current array owns those `Arc` references.
type Array<V> = Box<[AtomicPtr<V>]>;

/// The marker that replaces a removed entry, so that searches continue past it.
fn tombstone<V>() -> *mut V {
    std::ptr::without_provenance_mut(1)
}

/// A hash table whose lookups take no lock.
#[derive(Debug)]
pub struct Table<V> {
    array: AtomicPtr<Array<V>>,
    /// The number of non-null pointers in the array, including tombstones. This mutex also
    /// serializes the writers.
    used: Mutex<usize>,
    entries: PhantomData<Arc<V>>,
}

impl<V> Table<V> {
    /// Creates an empty table.
    pub fn new() -> Self {
        Table { array: AtomicPtr::new(null_mut()), used: Mutex::new(0), entries: PhantomData }
    }

    /// Returns the current array. The caller must be inside an update or hold the mutex for as long
    /// as it uses the result.
    #[inline(always)]
    fn array(&self) -> &[AtomicPtr<V>] {
        // SAFETY: the pointer is null, or refers to a box that was published with a release store
        // and is dropped only by `drop_later` or with the table.
        unsafe { self.array.load(Ordering::Acquire).as_ref() }.map_or(&[], |array| array)
    }

    /// Returns the entries. The caller must hold the mutex.
    fn entries(&self) -> impl Iterator<Item = *mut V> {
        let all = self.array().iter().map(|element| element.load(Ordering::Relaxed));
        all.filter(|entry| entry.addr() > tombstone::<V>().addr())
    }
}

impl<V: Hashed> Table<V> {
    /// Finds the entry that has `hash` and satisfies `is_match`. Returns the array element that
    /// holds it, and the entry's pointer. The precondition is the same as for [`Table::array`].
    #[inline(always)]
    fn search(&self, hash: u64, is_match: impl Fn(&V) -> bool) -> Option<(&AtomicPtr<V>, *mut V)> {
        let array = self.array();
        let mut position = hash as usize;
        loop {
            // The mask wraps the position around. `get` fails only if the array is empty.
            let index = position & array.len().wrapping_sub(1);
            let element = array.get(index)?;
            // Advancing here instead of at the end saves a jump into the loop.
            position = index + 1;
            let pointer = element.load(order(Site::TablePublish, Ordering::Acquire));
            if pointer != tombstone() {
                // SAFETY: the pointer is null, or refers to an entry that was published with a
                // release store and is dropped only by `drop_later` or with the table.
                let entry = unsafe { pointer.as_ref() }?;
                if entry.hash() == hash && is_match(entry) {
                    return Some((element, pointer));
                }
            }
        }
    }

    /// Finds an entry without locking. The result is valid until the update ends.
    #[inline(always)]
    pub fn get<'a>(
        &'a self,
        _: &'a impl InUpdate,
        hash: u64,
        is_match: impl Fn(&V) -> bool,
    ) -> Option<&'a V> {
        // SAFETY: as in `search`.
        self.search(hash, is_match).map(|(_, entry)| unsafe { &*entry })
    }

    /// Finds an entry, and returns an `Arc` that can be kept after the update ends.
    #[inline(always)]
    pub fn get_arc(
        &self,
        _: &impl InUpdate,
        hash: u64,
        is_match: impl Fn(&V) -> bool,
    ) -> Option<Arc<V>> {
        let (_, entry) = self.search(hash, is_match)?;
        // SAFETY: the array's reference is not dropped before the caller's update has ended.
        Some(unsafe { clone_arc(entry) })
    }

    /// Finds an entry, under the mutex.
    pub fn find(&self, hash: u64, is_match: impl Fn(&V) -> bool) -> Option<Arc<V>> {
        let _guard = lock(&self.used);
        let (_, entry) = self.search(hash, is_match)?;
        // SAFETY: the array owns a reference, and keeps it while the mutex is held.
        Some(unsafe { clone_arc(entry) })
    }

    /// Returns all entries, in no particular order.
    pub fn to_vec(&self) -> Vec<Arc<V>> {
        let _guard = lock(&self.used);
        // SAFETY: the array owns a reference to each, and keeps it while the mutex is held.
        self.entries().map(|entry| unsafe { clone_arc(entry) }).collect()
    }

    /// Adds an entry. The table must not already have an entry with the same key.
    pub fn insert(&self, entry: Arc<V>) {
        let mut used = lock(&self.used);
        if 4 * (*used + 1) > self.array().len() {
            *used = self.entries().count();
            // Rebuilding drops the tombstones. The new array is at most a fifth full, which leaves
            // space for further insertions.
            self.rebuild((5 * (*used + 1)).next_power_of_two());
        }
        store_entry(self.array(), entry.hash(), Arc::into_raw(entry).cast_mut());
        *used += 1;
    }

    /// Moves the entries to a new array of `len` elements. The caller must hold the mutex.
    fn rebuild(&self, len: usize) {
        let array: Array<V> = (0..len).map(|_| AtomicPtr::new(null_mut())).collect();
        for entry in self.entries() {
            // SAFETY: the current array owns a reference to each entry, and keeps it while the
            // mutex is held.
            store_entry(&array, unsafe { &*entry }.hash(), entry);
        }
        let old = self.array.swap(Box::into_raw(Box::new(array)), Ordering::Release);
        if !old.is_null() {
            drop_later(Box::new(OldArray(old)));
        }
    }

    /// Removes an entry, if the table has it.
    pub fn remove(&self, entry: &V) {
        let _guard = lock(&self.used);
        if let Some((element, pointer)) =
            self.search(entry.hash(), |other| std::ptr::eq(other, entry))
        {
            element.store(tombstone(), Ordering::Relaxed);
            // SAFETY: takes over the array's reference.
            drop_later(Box::new(unsafe { Arc::from_raw(pointer) }));
        }
    }
}

/// Returns a new reference to an entry.
///
/// # Safety
/// `entry` is from `Arc::into_raw`, and that reference outlasts the call.
#[inline(always)]
unsafe fn clone_arc<V>(entry: *mut V) -> Arc<V> {
    // SAFETY: the caller guarantees that `entry` is from `Arc::into_raw` and is still alive. The
    // new `Arc` owns the count that is added here.
    unsafe {
        Arc::increment_strong_count(entry);
        Arc::from_raw(entry)
    }
}

/// Stores an entry in the first empty element at or after its hash's position, wrapping around.
fn store_entry<V>(array: &[AtomicPtr<V>], hash: u64, entry: *mut V) {
    let (front, back) = array.split_at(hash as usize % array.len());
    let empty = back.iter().chain(front).find(|element| element.load(Ordering::Relaxed).is_null());
    let release = order(Site::TablePublish, Ordering::Release);
    empty.expect("the array is at most a quarter full").store(entry, release);
}

/// An array that readers may still be using. It does not own its entries.
struct OldArray<V>(*mut Array<V>);

// SAFETY: an `OldArray` only frees an array of atomic pointers, and never accesses a `V`.
unsafe impl<V> Send for OldArray<V> {}

impl<V> Drop for OldArray<V> {
    fn drop(&mut self) {
        // SAFETY: the pointer is from `Box::into_raw`, and no reader is left.
        drop(unsafe { Box::from_raw(self.0) });
    }
}

impl<V> Drop for Table<V> {
    fn drop(&mut self) {
        for entry in self.entries() {
            // SAFETY: no reader is left, because readers borrow the table. The array owns this
            // reference.
            drop(unsafe { Arc::from_raw(entry) });
        }
        let array = self.array.load(Ordering::Relaxed);
        if !array.is_null() {
            drop(OldArray(array));
        }
    }
}
