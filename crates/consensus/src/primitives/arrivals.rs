//! Estimates how many requests have arrived at one of many groups, which has no series to count
//! them in.

use super::sync::light_barrier;
use super::tally::Tally;
use std::cell::Cell;

/// The count of arrivals is exact up to twice this number. Beyond that, only some requests add to
/// it, each in a step of the count so far divided by this number.
const RESOLUTION: u64 = if cfg!(tachometer_loom) { 1 } else { 1_024 };

/// The number of requests that have arrived since the last scan. An estimate is enough, because it
/// is only the divisor of a group's share of bad requests.
///
/// If each request added to one word, the threads of a busy group would take its cache line from
/// each other. So once the count is large, only one request in `step` adds, and it adds `step`. The
/// others only read the word.
///
/// # Correctness
///
/// **Each open request is visible after some take that returns more than zero.** The scan relies on
/// this, because it looks for open requests only after such a take. For a request that adds to the
/// count, it is a property of a [`Tally`]. A request that does not add has seen a large count, and
/// the take that removes that count leaves one arrival for the next take. A cut lies between the
/// two takes. Its heavy barrier pairs with the request's light one, so the request is visible by
/// then.
#[derive(Debug, Default)]
pub(crate) struct Arrivals(Tally);

impl Arrivals {
    /// Counts a request that is already open.
    #[inline]
    pub fn add_one(&self) {
        self.add_one_if(is_one_in);
    }

    /// Counts a request. Once the count is large, `is_chosen` decides whether this request adds a
    /// whole step of the given size, or nothing.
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

    /// Returns the arrivals since the last call. Of a large count, it leaves one for the next call.
    /// Some requests did not add to such a count, and that one makes the next scan look for them
    /// too.
    pub fn take(&self) -> u64 {
        let count = self.0.take();
        if count / RESOLUTION <= 1 {
            return count;
        }
        self.0.add(1);
        count - 1
    }
}

/// Returns `true` in one of `n` calls on average. That also holds for every second or every tenth
/// call, so groups that a thread serves in turn are sampled equally.
#[inline]
fn is_one_in(n: u64) -> bool {
    thread_local!(static PHASE: Cell<u32> = const { Cell::new(0) });
    // Step by 2³² divided by the golden ratio. The multiples of that are spread evenly, also if
    // only every k-th is taken.
    PHASE.set(PHASE.get().wrapping_add(0x9E37_79B9));
    u64::from(PHASE.get()).saturating_mul(n) < 1 << 32
}
