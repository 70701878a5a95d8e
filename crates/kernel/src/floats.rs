//! Tracks the scalar slots that are float cells.
//!
//! A float cell is a counter whose deltas and total are the bits of an `f64`. It is written, marked
//! and drained like any other counter, so the claims in the crate documentation hold for it, with
//! one exception: an incomplete cut leaves out the deltas in banks that it cannot drain.

use crate::slot_set::SlotSet;

static FLOATS: SlotSet = SlotSet::new();

#[inline]
pub(crate) fn is_float(slot: usize) -> bool {
    FLOATS.contains(slot)
}

/// Makes an unused slot a float cell, or an integer cell if `float` is `false`.
pub(crate) fn set(slot: usize, float: bool) {
    FLOATS.set(slot, float);
}

/// Adds `value` to the `f64` whose bits are `bits`.
#[inline(always)]
pub(crate) fn add(bits: u64, value: f64) -> u64 {
    (f64::from_bits(bits) + value).to_bits()
}
