//! Tracks which counter slots are float cells.
//!
//! A *float cell* is a counter whose deltas and total are the bits of an `f64`. It is written and
//! read like any other counter, so the claims in the [crate documentation](crate) hold for it.
//!
//! Float addition rounds, so a total depends on the order in which cuts read the buffers. A cut
//! never lowers a total for that reason alone.

use crate::slot_set::SlotSet;

static FLOATS: SlotSet = SlotSet::new();

#[inline]
pub(crate) fn is_float(slot: usize) -> bool {
    FLOATS.contains(slot)
}

/// Makes an unused slot a float cell, or an integer cell if `is_float` is `false`.
pub(crate) fn set(slot: usize, is_float: bool) {
    FLOATS.set(slot, is_float);
}

/// Adds `value` to the `f64` whose bits are `bits`, and returns the bits of the sum.
#[inline(always)]
pub(crate) fn add(bits: u64, value: f64) -> u64 {
    (f64::from_bits(bits) + value).to_bits()
}
