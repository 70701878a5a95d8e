//! *Retired* slots and memory: no new update can reach them, but updates in progress may still use
//! them. A [cut](crate::cut) frees them after those updates have ended.
//!
//! What is retired between the starts of two cuts is a *batch*. A caller that keeps its memory
//! itself can note the [`current_batch`], and wait until [`last_freed_batch`] has reached it.

use crate::domain::domain;
use crate::slots::SlotRange;
use crate::sync::Ordering;
use crate::sync::fork_lock::ForkLock;
use crate::sync::weaken::{Site, order};
use std::any::Any;

/// The number of a batch. The first has the number 1.
pub(crate) type Batch = u64;

/// A retired range of slots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetiredRange {
    pub(crate) range: SlotRange,
    /// The slots whose references keep `range` from being reused. They are usually the same.
    pub(crate) keeper: SlotRange,
}

#[derive(Debug, Default)]
pub(crate) struct Retired {
    /// The last batch that a cut has collected.
    pub(crate) collected: Batch,
    pub(crate) slots: Vec<RetiredRange>,
    pub(crate) memory: Vec<Box<dyn Any + Send>>,
}

impl Retired {
    pub(crate) const fn new() -> Retired {
        Retired { collected: 0, slots: Vec::new(), memory: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.slots.is_empty() && self.memory.is_empty()
    }

    /// Ends the current batch, and returns it.
    pub(crate) fn collect(&mut self) -> Retired {
        self.collected += 1;
        std::mem::replace(self, Retired { collected: self.collected, ..Retired::new() })
    }

    /// Frees the memory of the collected batches, once no update can still use it.
    pub(crate) fn free_memory(&mut self) {
        self.memory.clear();
        // Release: passes the ends of those updates on to `last_freed_batch`.
        domain().freed_batch.store(self.collected, order(Site::BatchFreed, Ordering::Release));
    }
}

#[cfg(not(tachometer_loom))]
pub(crate) static RETIRED: ForkLock<Retired> = ForkLock::new(Retired::new());
#[cfg(tachometer_loom)]
pub(crate) static RETIRED: PerModel = PerModel;

/// Gives each loom model its own [`Retired`] list. The list's lock is not a loom type, so a model
/// must retire slots and memory only on the thread that cuts.
#[cfg(tachometer_loom)]
pub(crate) struct PerModel;

#[cfg(tachometer_loom)]
impl PerModel {
    /// Empties the list for a new execution of the model.
    pub(crate) fn begin_execution(&self) {
        *self.lock() = Retired::new();
    }

    pub(crate) fn lock(&self) -> crate::sync::reentrancy::BusyMutexGuard<'static, Retired> {
        thread_local! {
            static LIST: &'static ForkLock<Retired> = Box::leak(Box::new(ForkLock::new(Retired::new())));
        }
        LIST.with(|list| *list).lock()
    }
}

/// Retires a range of slots. An update that begins after this call may use them only while its
/// thread holds a [`SlotRef`](crate::refs::SlotRef).
pub fn retire(range: SlotRange) {
    retire_with_keeper(range, range);
}

/// Like [`retire`], for slots that are used with a reference to one of the slots of `keeper`. A series
/// that has slots of two classes then needs only one reference.
pub fn retire_with_keeper(range: SlotRange, keeper: SlotRange) {
    RETIRED.lock().slots.push(RetiredRange { range, keeper });
}

/// Drops `memory` once the updates that are in progress have ended.
pub(crate) fn drop_later(memory: Box<dyn Any + Send>) {
    RETIRED.lock().memory.push(memory);
}

/// Returns the batch of what is retired now.
pub(crate) fn current_batch() -> Batch {
    RETIRED.lock().collected + 1
}

/// Returns a batch whose memory is freed, as is that of all earlier ones. The updates that were in
/// progress when it was current happen before this returns.
pub(crate) fn last_freed_batch() -> Batch {
    // Acquire: pairs with `Retired::free_memory`.
    domain().freed_batch.load(Ordering::Acquire)
}
