//! References that each thread counts for itself, for timers and requests that outlive a borrow.
//!
//! A clone of an `Arc` writes a cache line that all threads share. A reference of this module
//! writes its thread's [table](crate::ref_table) instead, and adding the tables up is left to the
//! rare question of whether something is still in use. A [census] answers many such
//! questions at once.
//!
//! - A [`SlotRef`] keeps a series' slot from being reused. A [cut](crate::cut) leaves a retired
//!   slot alone for as long as it has such a reference.
//! - A [`Ref`] keeps the value of an [`Owner`] alive. If the owner goes first, the value becomes an
//!   *orphan*, which [`drop_orphans`] drops after its last reference.
//!
//! A thread without a shard, or without a free entry, falls back to a shared count.
//!
//! # Correctness
//!
//! **Nothing is freed while it has a reference.** A reference can be taken only while the owner or a
//! handle is borrowed, and cannot be cloned. So every reference was taken before the owner was
//! dropped or the slot was retired, and each later [count](crate::ref_table) includes it until it
//! is dropped. There is no race between taking and counting, and so no need for a fence.
//!
//! A signal handler that interrupts a change of its thread's table does not use that table. A
//! forked child inherits the tables, and never frees what the parent's other threads referred to.

use crate::census::{self, Census};
use crate::domain::domain;
use crate::record::{list_ref_table, with_ref_table};
use crate::ref_table::Entry;
use crate::retired::drop_later;
use crate::slots::{Class, SlotRange};
use crate::sync::fork_lock::ForkLock;
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{Ordering, fence};
use std::any::Any;
use std::fmt;
use std::mem::ManuallyDrop;
use std::ops::Deref;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// See [`has_overflowed`]. Relaxed: it publishes no other data.
static HAS_OVERFLOWED: AtomicBool = AtomicBool::new(false);

/// Whether a thread has ever found no free entry in its table.
pub fn has_overflowed() -> bool {
    HAS_OVERFLOWED.load(Ordering::Relaxed)
}

/// One reference in the table of the thread that took it.
#[derive(Debug)]
struct Counted(Entry);

impl Counted {
    #[inline(always)]
    fn new(key: u64) -> Option<Counted> {
        Counted::in_listed_table(key).or_else(|| Counted::new_slowly(key))
    }

    #[inline(always)]
    fn in_listed_table(key: u64) -> Option<Counted> {
        with_ref_table(|table| table.take(key)).map(Counted)
    }

    #[cold]
    #[inline(never)]
    fn new_slowly(key: u64) -> Option<Counted> {
        if with_ref_table(Some).is_none() {
            list_ref_table()?;
            return Counted::in_listed_table(key);
        }
        // Load first, so that the threads keep sharing the cache line.
        if !has_overflowed() {
            HAS_OVERFLOWED.store(true, Ordering::Relaxed);
        }
        None
    }
}

impl Drop for Counted {
    #[inline(always)]
    fn drop(&mut self) {
        if with_ref_table(|table| table.drop_here(self.0).then_some(())).is_none() {
            self.0.drop_elsewhere();
        }
    }
}

/// A slot among the scalars or among the histograms.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum Slot {
    Scalar(u32),
    Histogram(u32),
}

impl Slot {
    /// Returns the slot with the index `slot` among those of `class`.
    pub fn of(class: Class, slot: usize) -> Slot {
        match class {
            Class::Scalar => Slot::Scalar(slot as u32),
            Class::Histogram(_) => Slot::Histogram(slot as u32),
        }
    }

    /// The key is odd, and so differs from the address of any `Arc`'s value.
    #[inline(always)]
    fn key(self) -> u64 {
        match self {
            Slot::Scalar(slot) => 4 * u64::from(slot) + 3,
            Slot::Histogram(slot) => 4 * u64::from(slot) + 1,
        }
    }
}

/// Keeps a slot from being reused, even after it is [retired](crate::retire).
#[derive(Debug)]
pub struct SlotRef {
    _counted: Counted,
}

impl SlotRef {
    /// Refers to `slot`, which must not be retired before this returns. Returns `None` if the thread
    /// cannot count the reference.
    #[inline(always)]
    pub fn new(slot: Slot) -> Option<SlotRef> {
        Some(SlotRef { _counted: Counted::new(slot.key())? })
    }

    /// Like [`SlotRef::new`], but also returns `None` if the thread has no table yet. It can
    /// therefore be called inside an update.
    #[inline(always)]
    pub fn try_new(slot: Slot) -> Option<SlotRef> {
        Some(SlotRef { _counted: Counted::in_listed_table(slot.key())? })
    }

    /// Whether `slot` has a reference. This includes each one that was taken through a handle whose
    /// drop the caller has seen, even by a relaxed load. While the thread [shares](census::share) a
    /// census, the reference must also be older than that.
    pub fn exists(slot: Slot) -> bool {
        // Acquire: pairs with the release by which an `Arc` is dropped.
        fence(Ordering::Acquire);
        census::with_shared(|census| census.count(slot.key()) > 0)
    }

    /// Whether any slot of a retired range has a reference. `census` must have begun after the
    /// range was retired.
    pub(crate) fn exists_in(range: SlotRange, census: &mut Census) -> bool {
        (range.slot..range.slot + range.len)
            .any(|slot| census.count(Slot::of(range.class, slot).key()) > 0)
            && !is_weakened(Site::RefKeepsSlot)
    }
}

/// Drops `owner`, which retires its slots, once the updates that are in progress have ended. Call
/// this after removing those slots from a [table](crate::table).
///
/// An update that has found the slots in the table may then [take references](SlotRef::try_new) to
/// them. The cut that drops `owner` has waited for that update, so the references are taken before
/// the slots are retired.
pub fn drop_after_lookups(owner: Box<dyn Any + Send>) {
    if !is_weakened(Site::RefAfterLookup) {
        drop_later(owner);
    }
}

/// Owns a value to which threads take references without writing shared memory.
#[derive(Debug)]
pub struct Owner<T: Send + Sync + 'static>(Arc<T>);

impl<T: Send + Sync> Owner<T> {
    /// Moves `value` to the heap.
    pub fn new(value: T) -> Owner<T> {
        Owner(Arc::new(value))
    }

    /// Like [`Owner::new`], but first passes the `Arc` to `register`, which may keep a `Weak`.
    pub fn registered(value: T, register: impl FnOnce(&Arc<T>)) -> Owner<T> {
        let owner = Owner::new(value);
        register(&owner.0);
        owner
    }

    #[inline(always)]
    fn key(&self) -> u64 {
        Arc::as_ptr(&self.0).addr() as u64
    }

    /// Returns a reference that may outlive the owner. This neither locks nor allocates.
    #[inline(always)]
    pub fn take_ref(&self) -> Ref<T> {
        let counted = Counted::new(self.key());
        let value = match counted {
            Some(_) => Arc::as_ptr(&self.0),
            None => Arc::into_raw(self.0.clone()),
        };
        // SAFETY: the value of an `Arc` is not at the null address.
        Ref { value: unsafe { NonNull::new_unchecked(value.cast_mut()) }, counted }
    }

    /// Returns the number of references. One that is taken or dropped meanwhile may be missing.
    pub fn ref_count(&self) -> usize {
        self.shared_count() + domain().ref_tables.count(self.key()) as usize
    }

    /// Like [`Owner::ref_count`], but may miss the references that are newer than `census`.
    pub(crate) fn ref_count_in(&self, census: &mut Census) -> usize {
        self.shared_count() + census.count(self.key()) as usize
    }

    fn shared_count(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }

    /// Drops the owner without counting again.
    ///
    /// # Safety
    /// A count that covered all references ever taken must have been zero.
    pub(crate) unsafe fn drop_unreferenced(self) {
        // SAFETY: the owner's only field is read once, and the owner is not dropped.
        drop(unsafe { std::ptr::read(&ManuallyDrop::new(self).0) });
    }
}

impl<T: Send + Sync> Deref for Owner<T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Send + Sync> Drop for Owner<T> {
    fn drop(&mut self) {
        if domain().ref_tables.count(self.key()) == 0 || is_weakened(Site::RefKeepsValue) {
            return;
        }
        let mut orphans = orphans().lock();
        orphans.push(Orphan { key: self.key(), _value: self.0.clone() });
        // Snapshots drop the orphans, but there may be no engine. Searching the list whenever it
        // has doubled takes constant time on average.
        let is_due = orphans.len().is_power_of_two();
        drop(orphans);
        if is_due {
            drop_orphans();
        }
    }
}

/// A reference to the value of an [`Owner`]. Any thread can drop it.
pub struct Ref<T> {
    value: NonNull<T>,
    /// If this is `None`, `value` comes from `Arc::into_raw`, and owns a strong count.
    counted: Option<Counted>,
}

// SAFETY: a `Ref` gives access to a `&T`, and may drop the `T`, exactly as an `Arc` does.
unsafe impl<T: Send + Sync> Send for Ref<T> {}
// SAFETY: as above.
unsafe impl<T: Send + Sync> Sync for Ref<T> {}

impl<T> Deref for Ref<T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        // SAFETY: this reference owns a strong count, or else it is in a table. In that case the
        // owner keeps a strong count, and after it an `Orphan` does.
        unsafe { self.value.as_ref() }
    }
}

impl<T> Drop for Ref<T> {
    #[inline(always)]
    fn drop(&mut self) {
        if self.counted.is_none() {
            // SAFETY: `value` owns a strong count, and is not used again.
            drop(unsafe { Arc::from_raw(self.value.as_ptr()) });
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Ref<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

/// A value that had references when its owner was dropped.
struct Orphan {
    key: u64,
    _value: Arc<dyn Send + Sync>,
}

fn orphans() -> &'static ForkLock<Vec<Orphan>> {
    #[cfg(not(tachometer_loom))]
    static ORPHANS: ForkLock<Vec<Orphan>> = ForkLock::new(Vec::new());
    #[cfg(tachometer_loom)]
    loom::lazy_static!(static ref ORPHANS: ForkLock<Vec<Orphan>> = ForkLock::new(Vec::new()););
    &ORPHANS
}

/// Drops the values that have lost both their owner and their last reference.
pub fn drop_orphans() {
    // Destructors run outside the lock, because they may drop further owners.
    let mut remaining = std::mem::take(&mut *orphans().lock());
    if remaining.is_empty() {
        return;
    }
    let mut census = Census::begin();
    let is_unused = |orphan: &mut Orphan| census.count(orphan.key) == 0;
    let unused = Vec::from_iter(remaining.extract_if(.., is_unused));
    // Put the others back first. A destructor that panics would otherwise free them.
    orphans().lock().append(&mut remaining);
    drop(unused);
}
