//! The fast paths, which are inlined into the application.
//!
//! Each fast path compares its slot with a *gate*, a limit stored in the thread's current buffer.
//! If the slot is below the gate, the update proceeds. Otherwise the function does nothing and
//! returns `false`. This one comparison rules out a handle that is not registered, a thread without
//! a buffer, an open group, an interrupted update, and a cut in progress.
//!
//! A buffer's *state* is nonzero while its thread is writing it, so `leave(buffer, 0)` ends an
//! update. The [crate documentation](crate) describes the protocol.

use super::access::{Access, Target};
use super::local::{LOCAL, current_buffer, leave};
use crate::buffer::{buckets, journal, scalars};
use crate::domain::domain;
use crate::lease::Lease;
use crate::limits::BATCH_VALUES;
use crate::shared::change_gauge;
use crate::storage::ArenaPtr;
use crate::storage::layout::{
    GAUGE_GATE, HISTOGRAM_GATE, NEWEST_DESCRIPTOR, SCALAR_GATE, STATE, UPDATING,
};
use crate::sync::barrier;
use crate::update::{GaugeChange, Update};
use std::marker::PhantomData;

/// Sets the buffer's state and checks the gate. Returns the buffer and the slot if the update may
/// proceed, and otherwise restores the state.
#[inline(always)]
fn enter<const GATE: usize>(slot: u32) -> Option<(ArenaPtr, usize)> {
    enter_with::<GATE>(|| slot)
}

/// Like [`enter`], for a slot that may be read only after the state is set.
#[inline(always)]
fn enter_with<const GATE: usize>(slot: impl FnOnce() -> u32) -> Option<(ArenaPtr, usize)> {
    let buffer = current_buffer();
    let state = buffer.load(STATE);
    buffer.store(STATE, UPDATING);
    barrier::light();
    // Every nonzero state is greater than every gate, so comparing `slot + state` with the gate
    // also checks that the state was zero.
    let slot = u64::from(slot());
    if buffer.gate_admits::<GATE>(slot + state) {
        // Return `slot`, not `slot + state`. They are equal here, but the sum would make the
        // update's addresses depend on the previous update's store to the state.
        return Some((buffer, slot as usize));
    }
    leave(buffer, state);
    None
}

/// Adds to a counter.
#[inline(always)]
pub fn try_add(slot: u32, n: u64) -> bool {
    let Some((buffer, slot)) = enter::<SCALAR_GATE>(slot) else { return false };
    scalars::add(buffer, slot, n);
    leave(buffer, 0);
    true
}

/// Adds to a leased counter. Also returns `false` if the lease is not live.
#[inline(always)]
pub fn try_add_leased(lease: &Lease, n: u64) -> bool {
    let Some((buffer, slot)) = enter_with::<SCALAR_GATE>(|| lease.word()) else { return false };
    scalars::add(buffer, slot, n);
    leave(buffer, 0);
    true
}

/// Adds to a float cell, which is a counter that holds an `f64`.
#[inline(always)]
pub fn try_add_float(slot: u32, value: f64) -> bool {
    let Some((buffer, slot)) = enter::<SCALAR_GATE>(slot) else { return false };
    scalars::add_float(buffer, slot, value);
    leave(buffer, 0);
    true
}

/// Records `value` in the cells of a float histogram. As one update, this adds `value` to the sum in `slot` and
/// increments the bucket's counter in `slot + offset`.
#[inline(always)]
pub fn try_observe(slot: u32, offset: u32, value: f64) -> bool {
    // Only the counter is checked against the gate, because it has the higher of the two slots.
    let counter = slot.saturating_add(offset);
    let Some((buffer, counter)) = enter::<SCALAR_GATE>(counter) else { return false };
    scalars::add(buffer, counter, 1);
    scalars::add_float(buffer, slot as usize, value);
    leave(buffer, 0);
    true
}

/// Changes a gauge.
#[inline(always)]
pub fn try_change_gauge(slot: u32, change: GaugeChange) -> bool {
    let Some((buffer, slot)) = enter::<GAUGE_GATE>(slot) else { return false };
    change_gauge(buffer.gauges(), slot, change);
    scalars::set_mark(buffer, slot);
    leave(buffer, 0);
    true
}

/// Records a value `n` times in a histogram.
#[inline(always)]
pub fn try_record(slot: u32, value: u64, n: u64) -> bool {
    let Some((buffer, slot)) = enter::<HISTOGRAM_GATE>(slot) else { return false };
    record(buffer, slot, value, n, 0);
    true
}

/// Records in a leased histogram. Also returns `false` if the lease is not live.
#[inline(always)]
pub fn try_record_leased(lease: &Lease, value: u64, n: u64) -> bool {
    let Some((buffer, slot)) = enter_with::<HISTOGRAM_GATE>(|| lease.word()) else { return false };
    record(buffer, slot, value, n, 0);
    true
}

/// Records in the current buffer, which the thread has entered through its histogram gate, and then
/// sets the buffer's state to `state`.
#[inline(always)]
pub(super) fn record(buffer: ArenaPtr, slot: usize, value: u64, n: u64, state: u64) {
    if try_record_fast(buffer, slot, value, n) {
        return leave(buffer, state);
    }
    // This is a tail call, so the caller's fast path need not save registers.
    record_slow(slot, value, n, state);
}

/// Records in buckets that are already allocated, or else appends to the buffer's journal of
/// values. Returns `false` if neither is possible.
#[inline(always)]
fn try_record_fast(buffer: ArenaPtr, slot: usize, value: u64, n: u64) -> bool {
    // `NEWEST_DESCRIPTOR` is zero if the buffer has no buckets for any histogram.
    buffer.load_unsync(NEWEST_DESCRIPTOR) != 0
        && buckets::try_record(buffer, buckets::local_descriptor(buffer, slot), value, n)
        || n == 1 && journal::try_append(buffer, slot, value)
}

/// The slow path of [`record`]. It is `extern "C"` so that it cannot unwind. A caller then needs
/// no cleanup code for its open `Group`, and can keep the group in registers.
#[cold]
#[inline(never)]
extern "C" fn record_slow(slot: usize, value: u64, n: u64, state: u64) {
    let buffer = current_buffer();
    // All values of a histogram can be near one bound, as timeouts are, so they get a short cut.
    let descriptor = buckets::local_descriptor(buffer, slot);
    if !buckets::try_record_slowly(buffer, descriptor, || domain().splits(slot), value, n) {
        write(Update::Record { slot: slot as u32, value, n });
    }
    leave(buffer, state);
}

/// Applies an update of any kind to the current buffer, which the thread has entered.
fn write(update: Update) {
    if let Some(active) = LOCAL.with(|local| local.active()) {
        let ends_staged_group = false;
        Target { active: Some(active), epoch: active.epoch() }.write(update, ends_staged_group);
    }
}

/// Records each of `values` once. Each chunk of [`BATCH_VALUES`] values is one update.
pub fn record_all(slot: u32, values: &[u64]) {
    for values in values.chunks(BATCH_VALUES) {
        let Some((buffer, index)) = enter::<HISTOGRAM_GATE>(slot) else {
            let access = Access::enter();
            for &value in values.iter() {
                access.apply(Update::Record { slot, value, n: 1 });
            }
            continue;
        };
        record_batch(buffer, index, values);
        leave(buffer, 0);
    }
}

/// Records each of `values` once in `buffer`, which the thread has entered.
pub(super) fn record_batch(buffer: ArenaPtr, slot: usize, values: &[u64]) {
    let mut descriptor = buckets::local_descriptor(buffer, slot);
    // The compiler does not unroll this loop by itself.
    let (fours, rest) = values.as_chunks::<4>();
    for &[a, b, c, d] in fours {
        record_in_batch(buffer, slot, &mut descriptor, a);
        record_in_batch(buffer, slot, &mut descriptor, b);
        record_in_batch(buffer, slot, &mut descriptor, c);
        record_in_batch(buffer, slot, &mut descriptor, d);
    }
    for &value in rest {
        record_in_batch(buffer, slot, &mut descriptor, value);
    }
}

/// Records one value of a batch. `descriptor` caches the location of the histogram's buckets. The
/// slow path may allocate the buckets, so `descriptor` is reloaded afterwards.
#[inline(always)]
fn record_in_batch(buffer: ArenaPtr, slot: usize, descriptor: &mut ArenaPtr, value: u64) {
    if !(buckets::try_record(buffer, *descriptor, value, 1)
        || journal::try_append(buffer, slot, value))
    {
        write(Update::Record { slot: slot as u32, value, n: 1 });
        *descriptor = buckets::local_descriptor(buffer, slot);
    }
}

/// An update in progress on the fast path, for callers that look up the slot inside the update. The
/// cut waits until the `FastAccess` is dropped.
#[derive(Debug)]
pub struct FastAccess {
    buffer: ArenaPtr,
    not_send: PhantomData<*const ()>,
}

impl FastAccess {
    /// Begins an update. Returns `None` if the thread must use an [`Access`].
    #[inline(always)]
    pub fn try_enter() -> Option<FastAccess> {
        // Slot zero passes any open gate. `try_apply` checks the real slot.
        enter::<SCALAR_GATE>(0).map(|(buffer, _)| FastAccess { buffer, not_send: PhantomData })
    }

    /// Makes an update of any kind, more slowly than [`FastAccess::try_apply`].
    pub fn apply(&self, update: Update) {
        write(update);
    }

    /// Whether the counter in `slot` and all lower ones can be updated.
    #[inline(always)]
    pub fn admits_scalar(&self, slot: u32) -> bool {
        self.buffer.gate_admits::<SCALAR_GATE>(slot.into())
    }

    /// Makes an update. Returns `false` without an effect if the thread must use an [`Access`].
    #[inline(always)]
    pub fn try_apply(&self, update: Update) -> bool {
        let buffer = self.buffer;
        match update {
            Update::Add { slot, n } if buffer.gate_admits::<SCALAR_GATE>(slot.into()) => {
                scalars::add(buffer, slot as usize, n);
            }
            Update::AddFloat { slot, value } if buffer.gate_admits::<SCALAR_GATE>(slot.into()) => {
                scalars::add_float(buffer, slot as usize, value);
            }
            Update::Gauge { slot, change } if buffer.gate_admits::<GAUGE_GATE>(slot.into()) => {
                change_gauge(buffer.gauges(), slot as usize, change);
                scalars::set_mark(buffer, slot as usize);
            }
            Update::Record { slot, value, n }
                if buffer.gate_admits::<HISTOGRAM_GATE>(slot.into()) =>
            {
                if !try_record_fast(buffer, slot as usize, value, n) {
                    record_slow(slot as usize, value, n, UPDATING);
                }
            }
            Update::Traced { slot, .. } if buffer.gate_admits::<HISTOGRAM_GATE>(slot.into()) => {
                write(update)
            }
            _ => return false,
        }
        true
    }
}

impl Drop for FastAccess {
    #[inline(always)]
    fn drop(&mut self) {
        leave(self.buffer, 0);
    }
}
