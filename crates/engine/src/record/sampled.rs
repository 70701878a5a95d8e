//! A timer that records the duration of one call in N.

use super::timer::{Running, Timed, record_on_drop};
use crate::limits::MAX_SAMPLE_EVERY;
use crate::time::{clock, timer_clock};
use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::num::NonZeroU32;
use tachometer_kernel::record::sampling_word;
use tachometer_kernel::sync::Ordering;

/// A timer that samples one in N calls on average, and records each sample with weight N. Use it
/// where timing every call costs too much.
///
/// Calls are sampled at random, independently for each histogram and thread, so sampling does not
/// synchronize with a periodic workload. The gaps between samples are uniform from 1 to 2N − 1, and
/// the first call is as likely to be sampled as any other. The count and sum are therefore unbiased
/// estimates, even for a timer that is rarely started.
///
/// N is capped at [`MAX_SAMPLE_EVERY`]. A thread that has no recording storage of its own cannot
/// sample, so it times every call. Every call is also timed in a simulation, whether under madsim
/// or with a [`TimerClock`](crate::TimerClock).
#[derive(Debug)]
#[must_use = "a timer that is dropped immediately measures nothing"]
pub struct SampledTimer<T: Timed>(Running<T>);

record_on_drop! { [T: Timed] SampledTimer<T>; }

impl<T: Timed> SampledTimer<T> {
    #[inline(always)]
    pub(crate) fn start(series: T, one_in: NonZeroU32) -> Self {
        let weight = draw(series.sampling_slot(), one_in.get());
        SampledTimer(Running::with_weight(series, weight))
    }

    /// Stops the timer and records its duration if this call was sampled.
    #[inline(always)]
    pub fn stop(self) {
        ManuallyDrop::new(self).0.finish();
    }

    /// Stops the timer without recording.
    #[inline(always)]
    pub fn discard(self) {
        ManuallyDrop::new(self).0.discard();
    }
}

/// Returns this call's weight, or zero if it is not sampled.
///
/// Each thread has one word of sampling state for each histogram. Its low 32 bits count down to the
/// next sample. The high bits hold the N with which the current gap was drawn. The next sample uses
/// that N as its weight, not the N of its own call site. The estimates then stay unbiased even if
/// call sites with different N share a histogram.
#[inline(always)]
fn draw(slot: u32, one_in: u32) -> u32 {
    let Some(word) = sampling_word(slot) else { return 1 };
    // Relaxed, here and below: the word belongs to this thread, and snapshots do not read it.
    let countdown = word.load(Ordering::Relaxed);
    if countdown as u32 > 1 {
        word.store(countdown - 1, Ordering::Relaxed);
        return 0;
    }
    start_next_gap(slot, one_in, countdown)
}

/// The slow path of [`draw`]: draws the gap to the next sample, and returns this call's weight.
#[cold]
#[inline(never)]
fn start_next_gap(slot: u32, one_in: u32, countdown: u64) -> u32 {
    // A simulation must be reproducible, so it times every call. Sampling could differ between two
    // runs, because a sampling word keeps its countdown when another thread reuses it.
    if cfg!(madsim) || timer_clock::is_installed() {
        return 1;
    }
    let Some(word) = sampling_word(slot) else { return 1 };
    // The gap must fit in the low 32 bits.
    let one_in = one_in.min(MAX_SAMPLE_EVERY);
    let n = u64::from(one_in);
    let weight = match countdown as u32 {
        // A countdown of zero means that no gap has been drawn yet. Draw the first gap, and sample
        // this call only if that gap is 1.
        0 => match first_gap(random(), n) {
            1 => one_in,
            gap => {
                word.store(n << 32 | (gap - 1), Ordering::Relaxed);
                return 0;
            }
        },
        _ => (countdown >> 32) as u32,
    };
    let gap = 1 + (random() >> 32) % (2 * n - 1);
    word.store(n << 32 | gap, Ordering::Relaxed);
    weight
}

/// Draws the first gap so that the first call is as likely to be sampled as any other.
///
/// With gaps uniform from 1 to 2N - 1, an arbitrary call is k calls from the next sample with
/// probability `(2N - k) / (N * (2N - 1))`. The smaller of two distinct random numbers from 1 to 2N
/// has the same distribution, so this function draws two such numbers and returns the smaller.
pub(super) fn first_gap(random: u64, n: u64) -> u64 {
    let first = (random >> 32) % (2 * n);
    let second = u64::from(random as u32) % (2 * n - 1);
    // Make `second` skip over the value of `first`, so that the two numbers are distinct.
    1 + first.min(if second < first { second } else { second + 1 })
}

/// Returns the next number from a thread-local xorshift64 generator (Marsaglia 2003).
fn random() -> u64 {
    thread_local!(static STATE: Cell<u64> = const { Cell::new(0) });
    let mut x = match STATE.get() {
        // Zero means unseeded. Seed from the address of this thread's `STATE` and the clock, and
        // avoid zero.
        0 => {
            (STATE.with(|state| state.as_ptr().addr()) as u64 ^ clock::ticks().rotate_left(32)) | 1
        }
        seeded => seeded,
    };
    x ^= x << 13;
    x ^= x >> 7;
    x ^= x << 17;
    STATE.set(x);
    x
}
