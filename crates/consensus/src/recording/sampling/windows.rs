//! The times at which a node samples its ordinary operations.
//!
//! Time is divided into *slots* of 0.5 to 1 ms. Of each 8 to 32 consecutive slots, a hash selects
//! one as the window, so that no periodic load can keep step with the windows.

use crate::primitives::sync::Published;
use crate::time::{Instant, MS, Span};

use std::time::Duration;

const LONGEST_SLOT: Duration = Duration::from_millis(1);

/// The sampling windows are spaced so that about this many in each second contain operations. The
/// operations in one window resemble each other, so the accuracy depends on the number of windows,
/// and not of operations.
const WINDOWS_PER_SECOND: u64 = 32;

/// The bounds on how rare sampling windows are: one time slot in 8 to 32 is a window. Skipping
/// fewer slots does not pay, and skipping more saves little.
const MIN_ONE_IN: u64 = 8;
const MAX_ONE_IN: u64 = 32;

/// Returns 32 bits that each depend on all of `value`.
fn mix(value: u64) -> u64 {
    const GOLDEN: u64 = 0x9E37_79B9_7F4A_7C15;
    let product = value.wrapping_mul(GOLDEN);
    (product ^ product >> 32).wrapping_mul(GOLDEN) >> 32
}

#[derive(Debug, Default)]
pub(super) struct Windows {
    /// The length of a time slot, as the binary logarithm of its clock ticks.
    slot_bits: Published,
    one_in: Published,
}

impl Windows {
    /// Makes one slot in `one_in` a window. With `None`, the windows are as dense as possible, to
    /// measure the rate and the ordinary values.
    pub fn set_spacing(&self, one_in: Option<u64>) {
        self.slot_bits.set(Span::of(LONGEST_SLOT).0.max(1).ilog2().into());
        self.one_in.set(one_in.unwrap_or(MIN_ONE_IN));
    }

    /// Returns the start of the window that is open at `now`, or else of the next one.
    pub fn next(&self, now: Instant) -> Instant {
        let (bits, one_in) = (self.slot_bits.get(), self.one_in.get());
        let (slot, window) =
            (now.0 >> bits, |period| period * one_in + ((mix(period) * one_in) >> 32));
        let first = window(slot / one_in);
        let next = if first >= slot { first } else { window(slot / one_in + 1) };
        Instant(next << bits)
    }

    /// Returns N such that one time slot in N should be a sampling window, given that this many
    /// `windows` had operations in `interval_ns`. Returns `None` if operations are too rare to
    /// sample.
    pub fn spacing_for(&self, windows: u64, interval_ns: u64) -> Option<u64> {
        let one_in =
            windows * self.one_in.get() / (interval_ns / (1_000 * MS / WINDOWS_PER_SECOND));
        (one_in >= MIN_ONE_IN).then_some(one_in.min(MAX_ONE_IN))
    }
}
