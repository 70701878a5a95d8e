//! Timers, which record the duration of every call, or of one call in N, in a histogram.

use super::histogram::HistogramRef;
use crate::limits::MAX_SAMPLE_EVERY;
use crate::time::{clock, timer_clock};
use std::cell::Cell;
use std::mem;
use std::num::NonZeroU32;
use std::time::Duration;
use tachometer_kernel::record::sampling_word;
use tachometer_kernel::sync::Ordering;

/// A running timer. Records its [duration](crate::Histogram::record_duration) when it is stopped or
/// dropped.
///
/// A timer costs two reads of the time-stamp counter and one histogram update.
///
/// ```
/// use tachometer::{Histogram, Unit};
/// static APPLY: Histogram =
///     Histogram::new("apply_duration_seconds", "Applying a batch.").unit(Unit::Nanoseconds);
/// let timer = APPLY.start();
/// // … the work …
/// let took = timer.stop();
/// ```
#[derive(Debug)]
#[must_use = "a timer that is dropped immediately measures nothing"]
pub struct Timer<'a> {
    histogram: HistogramRef<'a>,
    /// The start time, in clock ticks.
    start: u64,
}

impl<'a> Timer<'a> {
    #[inline(always)]
    pub(crate) fn start(histogram: HistogramRef<'a>) -> Self {
        Timer { histogram, start: clock::ticks() }
    }

    /// Returns the time since the timer started, without recording it.
    #[inline(always)]
    pub fn elapsed(&self) -> Duration {
        Duration::from_nanos(clock::elapsed_ns(self.start))
    }

    /// Stops the timer, records the elapsed time and returns it.
    #[inline(always)]
    pub fn stop(self) -> Duration {
        let ns = clock::elapsed_ns(self.start);
        self.histogram.record_nanos(ns, 1);
        mem::forget(self);
        Duration::from_nanos(ns)
    }

    /// Stops this timer, records its duration and starts the next timer at the same instant.
    ///
    /// Consecutive phases then need one clock read each instead of two, and have no gap between
    /// them.
    ///
    /// ```
    /// # let registry = tachometer::Registry::new();
    /// # let histogram = |name| {
    /// #     registry.metric(name, "A step.").unit(tachometer::Unit::Nanoseconds).histogram()
    /// # };
    /// let (append, apply) = (histogram("append_duration_seconds")?, histogram("apply_duration_seconds")?);
    /// let timer = append.start();
    /// // … append …
    /// let timer = timer.lap(&apply);
    /// // … apply …
    /// timer.stop();
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    #[inline(always)]
    pub fn lap<'b>(self, next: impl Into<HistogramRef<'b>>) -> Timer<'b> {
        let histogram = next.into();
        let now = clock::ticks();
        self.histogram.record_nanos(clock::ns_between(self.start, now), 1);
        mem::forget(self);
        Timer { histogram, start: now }
    }

    /// Like [`Timer::stop`], but also attaches the trace and span IDs as an
    /// [exemplar](crate::Exemplar), which takes a few more nanoseconds. See
    /// [`Histogram::record_with_exemplar`](crate::Histogram::record_with_exemplar).
    ///
    /// ```
    /// # let registry = tachometer::Registry::new();
    /// # let metric = registry.metric("apply_duration_seconds", "Applying a batch.");
    /// let apply = metric.unit(tachometer::Unit::Nanoseconds).histogram()?;
    /// let timer = apply.start();
    /// // … the work …
    /// let took = timer.stop_with_exemplar(*b"a trace, 16 byte", *b"8 a span");
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn stop_with_exemplar(self, trace_id: [u8; 16], span_id: [u8; 8]) -> Duration {
        let elapsed = self.elapsed();
        let (target, value) = self.histogram.slot_and_value_for(elapsed);
        target.record_with_exemplar(value, trace_id, span_id);
        mem::forget(self);
        elapsed
    }

    /// Stops the timer without recording, for example because the operation failed.
    pub fn discard(self) {
        mem::forget(self);
    }
}

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        self.histogram.record_nanos(clock::elapsed_ns(self.start), 1);
    }
}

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
pub struct SampledTimer<'a> {
    histogram: HistogramRef<'a>,
    /// The start time, in clock ticks.
    start: u64,
    /// The number of calls that this sample represents, or zero if the call is not sampled.
    weight: u32,
}

impl<'a> SampledTimer<'a> {
    #[inline(always)]
    pub(crate) fn start(histogram: HistogramRef<'a>, one_in: NonZeroU32) -> Self {
        let weight = draw(histogram.slot, one_in.get());
        let start = if weight == 0 { 0 } else { clock::ticks() };
        SampledTimer { histogram, start, weight }
    }

    /// Stops the timer and records its duration if this call was sampled.
    #[inline(always)]
    pub fn stop(self) {
        self.finish();
        mem::forget(self);
    }

    /// Stops the timer without recording.
    pub fn discard(self) {
        mem::forget(self);
    }

    #[inline(always)]
    fn finish(&self) {
        if self.weight != 0 {
            self.histogram.record_nanos(clock::elapsed_ns(self.start), self.weight.into());
        }
    }
}

impl Drop for SampledTimer<'_> {
    #[inline(always)]
    fn drop(&mut self) {
        self.finish();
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
