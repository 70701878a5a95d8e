//! Groups: several updates that are in a snapshot together or not at all.
//!
//! A group is normally one long update of the thread's current buffer. If the group is still open
//! when a cut flips (switches to the next epoch), it may have observed the effects of updates in
//! the new epoch. So the group reports its buffer as *torn*, and the cut flips again to include
//! those updates. The [crate documentation](crate) defines the other terms.
//!
//! If threads are nearly always inside groups, every flip could tear another group, and the cut
//! would never end. So a group that opens during a cut is *staged*: its updates are held back until
//! it closes, and are then written as one update to the current epoch.

use super::access::{Access, Exit, Target};
use super::fast;
use super::local::{ActiveBuffer, LOCAL, Local, Ownership, ShardlessGroups, current_buffer, leave};
use crate::buffer::scalars;
use crate::domain::domain;
use crate::lease::Lease;
use crate::shared::SectionKind;
use crate::storage::ArenaPtr;
use crate::storage::layout::{
    DEFERRED, GAUGE_GATE, GROUPED, HISTOGRAM_GATE, SCALAR_GATE, STAGED, STATE, TORN, UPDATING,
};
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{Ordering, barrier, fence};
use std::marker::PhantomData;
use std::sync::atomic::compiler_fence;

/// An open group. Any update that the thread makes by the slow path joins it.
#[derive(Debug)]
#[repr(transparent)]
pub struct Group {
    /// The buffer that the group may write directly while the gates are open. For nested, staged
    /// and shardless groups, this is [`ArenaPtr::placeholder`].
    buffer: ArenaPtr,
    not_send: PhantomData<*const ()>,
}

impl Group {
    /// Opens a group on the calling thread.
    #[inline(always)]
    pub fn open() -> Group {
        let buffer = current_buffer();
        if buffer.is_idle() {
            // Until the gate has been checked, the cut may be draining this buffer. So the state is
            // `UPDATING` at first: with `GROUPED`, a signal handler would join the group and write
            // to the buffer.
            buffer.store(STATE, UPDATING);
            barrier::light();
            // The gauge gate also controls the fast path of groups.
            if buffer.is_gate_open::<GAUGE_GATE>() {
                compiler_fence(Ordering::SeqCst);
                leave(buffer, GROUPED);
                return Group { buffer, not_send: PhantomData };
            }
            leave(buffer, 0);
        }
        open_slow()
    }

    /// Adds to a counter. Returns `false` without an effect if the update must take the slow path.
    #[inline(always)]
    pub fn try_add(&self, slot: u32, n: u64) -> bool {
        let is_admitted = self.buffer.gate_admits::<SCALAR_GATE>(slot.into());
        if is_admitted {
            self.add(slot as usize, n);
        }
        is_admitted
    }

    /// Like [`Group::try_add`], for a leased counter.
    #[inline(always)]
    pub fn try_add_leased(&self, lease: &Lease, n: u64) -> bool {
        let Some(slot) = self.try_enter_leased::<SCALAR_GATE>(lease) else { return false };
        scalars::add(self.buffer, slot, n);
        leave(self.buffer, GROUPED);
        true
    }

    /// Like [`Group::try_record`], for a leased histogram.
    #[inline(always)]
    pub fn try_record_leased(&self, lease: &Lease, value: u64, n: u64) -> bool {
        let Some(slot) = self.try_enter_leased::<HISTOGRAM_GATE>(lease) else { return false };
        fast::record(self.buffer, slot, value, n, GROUPED);
        true
    }

    /// Begins an update within the group, and returns the slot of `lease`. The caller must then set the state
    /// back to `GROUPED`.
    ///
    /// A cut that gives up on a group is still settled if the group is between two updates. So the lease is read
    /// again once the state shows an update. Only a buffer whose gate is open may be written at all.
    #[inline(always)]
    fn try_enter_leased<const GATE: usize>(&self, lease: &Lease) -> Option<usize> {
        let slot = lease.word();
        if !self.buffer.gate_admits::<GATE>(slot.into()) {
            return None;
        }
        self.buffer.store(STATE, UPDATING);
        barrier::light();
        if lease.word() != slot && !is_weakened(Site::Lease) {
            leave(self.buffer, GROUPED);
            return None;
        }
        Some(slot as usize)
    }

    /// Adds to a counter. A signal handler joins the group and may add to the same counter, so the
    /// handler must not run between the load and the store.
    #[inline(always)]
    fn add(&self, slot: usize, n: u64) {
        #[cfg(all(target_arch = "x86_64", not(any(tachometer_portable, tachometer_loom))))]
        scalars::add_in_one_instruction(self.buffer, slot, n);
        #[cfg(not(all(target_arch = "x86_64", not(any(tachometer_portable, tachometer_loom)))))]
        {
            self.buffer.store(STATE, UPDATING);
            compiler_fence(Ordering::SeqCst);
            scalars::add(self.buffer, slot, n);
            leave(self.buffer, GROUPED);
        }
    }

    /// Records a value `n` times in a histogram. Returns `false` without an effect if the update
    /// must take the slow path.
    #[inline(always)]
    pub fn try_record(&self, slot: u32, value: u64, n: u64) -> bool {
        let is_admitted = self.try_enter_histogram(slot);
        if is_admitted {
            fast::record(self.buffer, slot as usize, value, n, GROUPED);
        }
        is_admitted
    }

    /// Records each of `values` once in a histogram. Returns `false` without an effect if the
    /// update must take the slow path.
    pub fn try_record_all(&self, slot: u32, values: &[u64]) -> bool {
        let is_admitted = self.try_enter_histogram(slot);
        if is_admitted {
            fast::record_batch(self.buffer, slot as usize, values);
            leave(self.buffer, GROUPED);
        }
        is_admitted
    }

    /// Begins a histogram update within the group, if the gate admits `slot`. The caller must then
    /// set the state back to `GROUPED`.
    #[inline(always)]
    fn try_enter_histogram(&self, slot: u32) -> bool {
        let is_admitted = self.buffer.gate_admits::<HISTOGRAM_GATE>(slot.into());
        if is_admitted {
            // Keeps a signal handler from writing to the buffer's journal of histogram values.
            self.buffer.store(STATE, UPDATING);
            compiler_fence(Ordering::SeqCst);
        }
        is_admitted
    }

    /// Closes the group. Nested groups can be closed in any order. They all end together, when the
    /// last of them is closed.
    ///
    /// # Safety
    /// This must be called exactly once for each group, and not while the thread has an [`Access`].
    #[inline(always)]
    pub unsafe fn close(&self) {
        // If the gate is still open, the group is not torn: nothing that it has observed comes
        // after the flip, and any thread that observes the flip also observes the group's changes
        // to gauges. Clearing the state is then enough.
        barrier::light();
        if self.buffer.is_gate_open::<GAUGE_GATE>() { leave(self.buffer, 0) } else { close_slow() }
    }
}

// `open_slow` and `close_slow` are `extern "C"` so that they cannot unwind, which lets a caller
// keep its group in registers.

#[cold]
#[inline(never)]
extern "C" fn open_slow() -> Group {
    // `access.exit` is what happens when `access` is dropped. The match below changes it so that
    // the thread stays in the epoch after this function returns.
    let access = Access::enter_for(SectionKind::Group);
    let Target { active, epoch } = access.target;
    let mut buffer = ArenaPtr::placeholder();
    LOCAL.with(|local| match (access.exit.get(), active) {
        // An outermost group that opens during a cut is staged.
        (Exit::State(0), Some(_)) if access.is_cutting && !is_weakened(Site::Stage) => {
            access.exit.set(Exit::State(STAGED));
        }
        // Any other outermost group writes its buffer directly.
        (Exit::State(0), Some(active)) => {
            access.exit.set(Exit::State(GROUPED));
            buffer = active.buffer;
        }
        // The thread already has a group open.
        (_, Some(active)) => {
            local.nested_groups.set(local.nested_groups.get() + 1);
            // Closing the gauge gate makes the outermost group close by the slow path, which tracks
            // the nesting depth.
            active.buffer.store(GAUGE_GATE, 0);
        }
        // The thread has no buffer of its own to write.
        (_, None) => {
            access.exit.set(Exit::Nothing);
            let depth = local.shardless_groups.get().depth + 1;
            local.shardless_groups.set(ShardlessGroups { depth, epoch });
        }
    });
    Group { buffer, not_send: PhantomData }
}

#[cold]
#[inline(never)]
extern "C" fn close_slow() {
    LOCAL.with(|local| {
        let ShardlessGroups { depth, epoch } = local.shardless_groups.get();
        if depth > 0 {
            local.shardless_groups.set(ShardlessGroups { depth: depth - 1, epoch });
            if depth == 1 {
                report_if_torn(Target { active: None, epoch });
                domain().shardless.leave(epoch, SectionKind::Group);
            }
        } else if let Some(remaining) = local.nested_groups.get().checked_sub(1) {
            local.nested_groups.set(remaining);
        } else if let Some(active) = local.active() {
            close_outermost(local, active);
        }
    });
}

/// Ends the thread's outermost group. A staged group writes its updates now, to the current epoch.
fn close_outermost(local: &Local, active: ActiveBuffer) {
    let state = active.buffer.load(STATE);
    let target = Target { active: Some(active), epoch: active.epoch() };
    active.buffer.store(STATE, UPDATING);
    if state == GROUPED {
        report_if_torn(target);
    } else {
        let ends_staged_group = true;
        if has_flipped(target) {
            // The staged group was open across a flip, so its updates go to the new epoch.
            target.report(DEFERRED);
            Access::enter_epoch(SectionKind::Update).target.write_staged(active, ends_staged_group);
        } else {
            target.write_staged(active, ends_staged_group);
        }
    }
    leave(active.buffer, 0);
    if let Ownership::Orphaned(shard) = local.ownership.get() {
        local.release_shard(shard);
    }
}

fn report_if_torn(target: Target) {
    if has_flipped(target) && !is_weakened(Site::ReportTorn) {
        target.report(TORN);
    }
}

/// Whether the cut has flipped past the epoch of `target`. If not, any thread that observes the
/// flip also observes all of this thread's writes so far.
fn has_flipped(target: Target) -> bool {
    fence(Ordering::SeqCst);
    domain().epoch.load().number() != target.epoch
}
