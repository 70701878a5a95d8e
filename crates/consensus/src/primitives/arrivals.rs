//! Estimates how many requests have arrived at one of many groups, which has no series to count them in.

use super::sync::light_barrier;
use super::tally::Tally;
use std::cell::Cell;

/// An addition stands for at most this share of the arrivals so far. So the count is exact up to twice this number.
const RESOLUTION: u64 = if cfg!(tachometer_loom) { 1 } else { 1_024 };

/// The arrivals since the last scan. They are only the divisor of a group's share of bad requests.
///
/// If each request added to one word, the threads of a busy group would take its cache line from each other. So once
/// the count is large, only one request in `step` adds, and it adds `step`. The others only read the word.
///
/// # Correctness
///
/// **Each open request is seen after some take that returns more than zero.** For one that adds, that is a property
/// of a [`Tally`]. One that does not has seen a large count, and the take that removes that count leaves one arrival for
/// the next. A cut lies between the two takes. Its heavy barrier pairs with the request's light one, so the request is
/// visible by then.
#[derive(Debug, Default)]
pub(crate) struct Arrivals(Tally);

impl Arrivals {
    /// Counts a request that is already open.
    #[inline]
    pub fn add_one(&self) {
        self.add_one_if(is_one_in);
    }

    /// `is_chosen` decides whether this is the request that adds a step of the given size.
    #[inline]
    pub fn add_one_if(&self, is_chosen: impl FnOnce(u64) -> bool) {
        light_barrier();
        let step = self.0.peek() / RESOLUTION;
        if step <= 1 {
            self.0.add(1);
        } else if is_chosen(step) {
            self.0.add(step);
        }
    }

    /// Called before each metrics snapshot.
    pub fn take(&self) -> u64 {
        let count = self.0.take();
        if count / RESOLUTION <= 1 {
            return count;
        }
        self.0.add(1);
        count - 1
    }
}

/// Returns `true` in one of `n` calls on average, also among each second or each tenth call.
#[inline]
fn is_one_in(n: u64) -> bool {
    thread_local!(static PHASE: Cell<u32> = const { Cell::new(0) });
    // The multiples of 2³² divided by the golden ratio are spread evenly, as are those of each multiple of it.
    PHASE.set(PHASE.get().wrapping_add(0x9E37_79B9));
    u64::from(PHASE.get()).saturating_mul(n) < 1 << 32
}
