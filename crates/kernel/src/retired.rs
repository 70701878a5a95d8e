//! *Retired* slots and memory: no new update can reach them, but updates in progress may still use
//! them. A [cut](crate::cut) frees them after those updates have ended.

use crate::slots::SlotRange;
use crate::sync::fork_lock::ForkLock;
use std::any::Any;

/// A retired range of slots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetiredRange {
    pub(crate) range: SlotRange,
    /// The slots whose references keep `range` from being reused. They are usually the same.
    pub(crate) keeper: SlotRange,
}

#[derive(Debug, Default)]
pub(crate) struct Retired {
    pub(crate) slots: Vec<RetiredRange>,
    pub(crate) memory: Vec<Box<dyn Any + Send>>,
}

impl Retired {
    pub(crate) const fn new() -> Retired {
        Retired { slots: Vec::new(), memory: Vec::new() }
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
