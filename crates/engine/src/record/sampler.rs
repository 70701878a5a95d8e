//! `Sampler`: selects one in N events on average.

use super::sampled::first_gap;
use crate::time::timer_clock::sampler_seed;
use std::num::NonZeroU32;

/// Selects one in N events on average. Each selected event then represents N events.
///
/// Use a sampler for events that are too frequent to measure individually. Unlike
/// [`Histogram::start_sampled`](crate::Histogram::start_sampled), it also works for an event that
/// starts on one thread and ends on another, or that is recorded in several metrics.
///
/// The gaps between selected events are uniformly random from 1 to 2N − 1, and the first gap is
/// drawn as if sampling had already been running for a long time. Sampling therefore does not
/// synchronize with a periodic workload, and weighted counts and sums are unbiased estimates of the
/// totals.
///
/// Keep one sampler per task, connection or thread. A sampler is 16 bytes and does not lock or
/// allocate.
///
/// ```
/// use std::num::NonZeroU32;
/// use tachometer::{Registry, Sampler};
/// let sizes = Registry::new().histogram("request_size", "Size of requests.")?;
/// let mut sampler = Sampler::one_in(NonZeroU32::new(8).expect("not zero"));
/// for size in 0..1_000 {
///     if let Some(weight) = sampler.draw() {
///         sizes.record_n(size, weight.get().into());
///     }
/// }
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Sampler {
    /// The number of events up to and including the next selected one.
    remaining: u32,
    one_in: NonZeroU32,
    /// The state of the random number generator, which is never zero.
    random: u64,
}

impl Sampler {
    /// Creates a sampler that selects one in `n` events, or every event if `n` is 1. `n` is capped
    /// at [`MAX_SAMPLE_EVERY`](crate::limits::MAX_SAMPLE_EVERY).
    pub fn one_in(n: NonZeroU32) -> Self {
        let max = const { NonZeroU32::new(crate::limits::MAX_SAMPLE_EVERY).unwrap() };
        let mut sampler = Sampler { remaining: 0, one_in: n.min(max), random: sampler_seed() | 1 };
        let n = u64::from(sampler.one_in.get());
        // The gap is at most 2N − 1, which fits in a `u32`.
        sampler.remaining = first_gap(sampler.next_random(), n) as u32;
        sampler
    }

    /// Decides whether to sample the current event. Returns the number of events that it represents
    /// if it is selected, and `None` otherwise.
    #[inline]
    pub fn draw(&mut self) -> Option<NonZeroU32> {
        self.remaining -= 1;
        if self.remaining == 0 { Some(self.start_next_gap()) } else { None }
    }

    /// Draws the gap to the next selected event, and returns the weight of the current event.
    #[cold]
    fn start_next_gap(&mut self) -> NonZeroU32 {
        self.remaining = 1 + (self.next_random() >> 32) as u32 % (2 * self.one_in.get() - 1);
        self.one_in
    }

    /// Returns the next number from an xorshift64 generator (Marsaglia 2003).
    fn next_random(&mut self) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random
    }
}
