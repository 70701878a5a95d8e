//! Which scalars are float cells.
//!
//! A float cell is a counter whose deltas and total are the bits of an `f64`. It is written, marked and drained like any other counter,
//! so the protocol's claims hold for it, with one exception: an incomplete cut leaves out the deltas in banks that it cannot drain.

use crate::limits::MAX_SCALARS;
use std::sync::atomic::{AtomicU64, Ordering};

/// One bit for each scalar.
///
/// Relaxed: a bit is set before its slot is handed out, so it happens before every update of the slot, and thus before the cut that
/// acquires the update. The cut clears it before the slot can be allocated again.
static IS_FLOAT: [AtomicU64; WORDS] = [const { AtomicU64::new(0) }; WORDS];
const WORDS: usize = MAX_SCALARS.div_ceil(64);

#[inline]
pub(crate) fn is_float(slot: usize) -> bool {
    IS_FLOAT.get(slot / 64).is_some_and(|word| word.load(Ordering::Relaxed) >> (slot % 64) & 1 == 1)
}

/// Changes the type of an unused slot.
pub(crate) fn set(slot: usize, float: bool) {
    if is_float(slot) != float {
        IS_FLOAT[slot / 64].fetch_xor(1 << (slot % 64), Ordering::Relaxed);
    }
}

/// Adds `value` to the `f64` whose bits are `bits`.
#[inline(always)]
pub(crate) fn add(bits: u64, value: f64) -> u64 {
    (f64::from_bits(bits) + value).to_bits()
}
