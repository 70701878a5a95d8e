//! The simulated process in which a loom model runs: its settings, and the state that a real build
//! keeps in statics.
//!
//! Loom runs all threads of a model on one operating system thread, so a thread-local of the
//! standard library belongs to one model.

use crate::cut::Cutter;
use crate::slots::Slots;
use crate::sync::barrier::{self, Mode};
use std::cell::Cell;

/// The settings that a real process derives from its configuration and the operating system. Keep
/// pools small: each word slows down every execution of the model.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Whether updates and cuts synchronize through `membarrier` or through fences.
    pub mode: Mode,
    /// Whether a shard (the storage of one thread) has a journal, which buffers histogram values.
    pub has_journal: bool,
    /// The size in bytes of each of a shard's pools, from which histogram buckets are allocated.
    pub pool: usize,
    /// The size in bytes of each pool that all threads share.
    pub shared_pool: usize,
}

thread_local!(static SETTINGS: Cell<Option<Settings>> = const { Cell::new(None) });

pub(crate) fn settings() -> Settings {
    SETTINGS.get().expect("the execution has begun")
}

/// Resets all process state for the next execution of a model.
pub fn begin_execution(settings: Settings) -> (Cutter, Slots) {
    SETTINGS.set(Some(settings));
    crate::storage::modelled::begin_execution();
    crate::domain::begin_execution();
    crate::retired::RETIRED.begin_execution();
    barrier::modelled::begin_execution();
    (Cutter::new(0), Slots::new())
}

/// Runs `body` as if a cut had just started a new epoch and not yet finished. A group that `body`
/// opens is therefore *staged*: its updates are held back until it closes. The simulated cut waits
/// for no thread and reads nothing.
pub fn during_empty_cut<T>(body: impl FnOnce() -> T) -> T {
    let epoch = &crate::domain::domain().epoch;
    epoch.store(epoch.load().flipped());
    let result = body();
    epoch.store(epoch.load().after_cut());
    result
}

/// Makes the slots that cuts have freed available again.
pub fn recycle(cutter: &mut Cutter, slots: &mut Slots) {
    for range in cutter.recycled.drain(..) {
        slots.recycle(range);
    }
}

/// Replaces the module `sizes`, which decides how much address space a real process reserves.
pub(crate) mod sizes {
    use super::{Settings, settings};
    use crate::limits::MAX_SHARDS;
    use crate::shard::Shard;
    use crate::shared::Shared;
    use crate::storage::arena::Plan;
    use crate::storage::layout::SlotCounts;

    pub(crate) const MEDIUM_SHARDS: usize = MAX_SHARDS;

    pub(crate) fn max_shards() -> usize {
        MAX_SHARDS
    }

    pub(crate) fn while_creating<T>(create: impl FnOnce(usize) -> T) -> T {
        create(0)
    }

    pub(crate) fn shard_plan(_existing: usize) -> Plan {
        let Settings { pool: pool_bytes, has_journal, .. } = settings();
        Plan { capacity: SlotCounts::LARGE, columns: Shard::COLUMNS, pool_bytes, has_journal }
    }

    pub(crate) fn shared_plans() -> impl Iterator<Item = Plan> {
        let columns = Shared::COLUMNS;
        let pool_bytes = settings().shared_pool;
        let capacity = SlotCounts::LARGE;
        std::iter::once(Plan { capacity, columns, pool_bytes, has_journal: false })
    }
}
