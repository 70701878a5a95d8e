//! Decides from the time alone whether an operation is in a window.
//!
//! Time is divided into *slots* of 0.25 to 0.5 ms. Of each 8, 16 or 32 consecutive slots, a hash
//! selects one as the window, so that no periodic load can keep step with the windows.

use crate::consensus::{Instant, MS, Span};
use std::time::Duration;

const LONGEST_SLOT: Duration = Duration::from_micros(500);

/// The number of windows per second that should have operations. Those of one window resemble each other,
/// so this decides the accuracy, rather than the number of operations.
const WINDOWS_PER_SECOND: u64 = 40;

/// Skipping fewer operations does not pay, and skipping more saves little.
const MIN_ONE_IN: u64 = 8;
const MAX_ONE_IN: u64 = 32;

/// The settings of one kind, in one word that is never zero. The low half is the limit. It is followed by a
/// byte with the binary logarithm of a slot's ticks, and by the number of slots for each window.
#[derive(Clone, Copy)]
pub(super) struct Gate(pub u64);

/// Returns 32 bits that each depend on all of `value`.
#[inline(always)]
pub(super) fn mix(value: u64) -> u64 {
    const GOLDEN: u64 = 0x9E37_79B9_7F4A_7C15;
    let product = value.wrapping_mul(GOLDEN);
    (product ^ product >> 32).wrapping_mul(GOLDEN) >> 32
}

impl Gate {
    /// Masks a gate so that it skips nothing, but keeps its windows.
    pub const WITHOUT_LIMIT: u64 = u64::MAX << 32;

    /// A gate without a spacing has the densest windows, which show the rate and the ordinary values.
    pub fn new(one_in: Option<u64>, limit: u64) -> Gate {
        let slot_bits = u64::from(Span::of(LONGEST_SLOT).0.max(1).ilog2());
        Gate(one_in.unwrap_or(MIN_ONE_IN) << 40 | slot_bits << 32 | limit)
    }

    /// Returns the least value that is never skipped.
    #[inline(always)]
    pub fn limit(self) -> u64 {
        self.0 & !Gate::WITHOUT_LIMIT
    }

    #[inline(always)]
    fn one_in(self) -> u64 {
        self.0 >> 40
    }

    /// Returns the number of the window that is open at `now`, if any.
    #[inline(always)]
    pub fn window(self, now: Instant) -> Option<u64> {
        let (slot, mask) = (now.0 >> (self.0 >> 32 & 63), self.one_in().wrapping_sub(1));
        ((slot ^ mix(slot / MAX_ONE_IN)) & mask == 0).then_some(slot)
    }

    /// Returns the spacing of windows that suits an interval in which this many `windows` had operations,
    /// or `None` if the rate is too low.
    pub fn next_one_in(self, windows: u64, interval_ns: u64) -> Option<u64> {
        match windows * self.one_in() / (interval_ns / (1_000 * MS / WINDOWS_PER_SECOND)) {
            ..MIN_ONE_IN => None,
            affordable => Some(1 << affordable.min(MAX_ONE_IN).ilog2()),
        }
    }
}
