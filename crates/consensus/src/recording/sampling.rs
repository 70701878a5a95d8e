//! Sampled timing: a busy node follows ordinary operations only in short windows, and counts the
//! others.
//!
//! Reading the clock costs much less than recording, so every operation is still timed. If its
//! duration is below the *limit* of its kind, it is only tallied in [`Skipped`], and the collector
//! records it before the next snapshot. So the count of a histogram is exact, and so are all values
//! from the limit on. The operations in the windows determine the limit, and how the skipped time
//! is divided into stages.
//!
//! The windows are a function of the time alone (see [`Windows`]), and need no thread. The first
//! hook after a window notes when the next one begins, so a skipped operation costs two comparisons
//! and an addition.
//!
//! # Correctness
//!
//! **Each operation counts once, and never before the counters and indexes that precede it.** It is
//! either recorded or added to a [tally](crate::primitives::tally), whichever settings it has read.
//! The settings publish nothing, so they are relaxed. A stale setting, or a sample that is read
//! while it changes, only alters the estimate. The tallies are taken before the cut, so there is no
//! order between the counts of two histograms.

mod buckets;
mod sample;
mod skipped;
mod windows;

use super::symptoms::Symptoms;
use crate::series::{KINDS, Kind};
use crate::time::{Instant, MS, STALL_NS, now};
use sample::{Sample, Target};
use skipped::Skipped;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use tachometer_catalogue::thresholds::Latencies;
use tachometer_engine::adapter::HistogramOutlet;
use tachometer_engine::{Counter, Histogram};
use tachometer_support::sync::Mutex;
use windows::Windows;

/// The shortest time for which operations are observed before the sampling is adapted to their rate
/// and their durations.
const MIN_INTERVAL_NS: u64 = 500 * MS;

/// The histograms of one node, and their sampling.
#[derive(Debug)]
#[repr(C, align(64))]
pub(crate) struct Sampling {
    // The fields are ordered so that the first cache line changes only once per window.
    /// No window begins before this instant.
    next_window: AtomicU64,
    /// For each kind of operation, the value at or above which it is always recorded. Smaller
    /// values may be skipped and estimated. The limit is 0 while nothing is skipped.
    limits: [AtomicU32; KINDS],
    /// Values below this go straight into their histogram: they are not sampled, and too small to
    /// show that a group is slow. It is zero if sampling is enabled.
    plain_below: AtomicU32,
    /// The tallies of the skipped operations. The collector allocates them once the rate is high.
    skipped: OnceLock<Box<[Skipped; KINDS]>>,
    histograms: [HistogramOutlet; KINDS],
    /// Where late and failed operations are counted for this group alone. It is set only if the
    /// replica is in `Groups`, whose shared histograms mix all groups.
    pub(crate) symptoms: Option<Arc<Symptoms>>,
    enabled: OnceLock<Box<Enabled>>,
}

#[derive(Debug)]
struct Enabled {
    windows: Windows,
    /// Whether anything has stalled or failed in this interval.
    is_troubled: AtomicBool,
    samples: [Sample; KINDS],
    estimated: Counter,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    interval_start: Instant,
    targets: [Option<Target>; KINDS],
}

impl Sampling {
    pub(crate) fn new(symptoms: Option<Arc<Symptoms>>) -> Sampling {
        Sampling {
            next_window: AtomicU64::new(0),
            limits: Default::default(),
            plain_below: AtomicU32::new(u32::MAX),
            skipped: OnceLock::new(),
            histograms: Default::default(),
            symptoms,
            enabled: OnceLock::new(),
        }
    }

    /// Sets the durations beyond which an operation counts as late, for a replica in `Groups`.
    pub fn expect(&self, limits: &Latencies) {
        let Some(symptoms) = &self.symptoms else { return };
        symptoms.expect(limits);
        let least_ns = ((limits.append * 1e9) as u32).max(1);
        let update = |old| (old != 0 && old != least_ns).then_some(least_ns);
        _ = self.plain_below.fetch_update(Relaxed, Relaxed, update);
    }

    /// For a replica in `Groups`, counts a client's request that has just arrived.
    #[inline]
    pub fn note_arrival(&self, kind: Kind) {
        if let Some(symptoms) = &self.symptoms {
            symptoms.on_arrived(kind);
        }
    }

    /// For a replica in `Groups`, makes the next scan of the groups run its collectors. Call it
    /// after a change that neither the indexes nor the operations show.
    pub fn note_change(&self) {
        if let Some(symptoms) = &self.symptoms {
            symptoms.changes.add(1);
        }
    }

    /// For a replica in `Groups`, notes that a client has its answer, which ends a run of
    /// cancellations.
    #[inline]
    pub fn note_answer(&self, kind: Kind) {
        if let Some(symptoms) = &self.symptoms {
            symptoms.on_answered(kind);
        }
    }

    /// For a replica in `Groups`, counts a request whose client has given up.
    #[cold]
    pub fn note_cancellation(&self, kind: Kind) {
        if let Some(symptoms) = &self.symptoms {
            symptoms.on_cancelled(kind);
        }
    }

    /// For a replica in `Groups`, counts these operations as late if `duration_ns` exceeds their
    /// limit.
    #[cold]
    pub fn note(&self, kind: Kind, duration_ns: u64, count: u64) {
        if let Some(symptoms) = &self.symptoms {
            symptoms.on_ended(kind, duration_ns, count);
        }
    }

    /// For a replica in `Groups`, counts operations that have failed.
    pub fn note_failure(&self, kind: Kind, count: u64) {
        if let Some(symptoms) = &self.symptoms {
            symptoms.on_failed(kind, count);
        }
    }

    /// Enables sampling, or returns `false` if it already was enabled. `estimated` counts the
    /// skipped operations.
    pub fn enable(&self, estimated: Counter) -> bool {
        let (is_troubled, samples, targets) = Default::default();
        let state = Mutex::new(State { interval_start: now(), targets });
        let windows = Windows::default();
        windows.set_spacing(None);
        self.plain_below.store(0, Relaxed);
        self.enabled
            .set(Box::new(Enabled { windows, is_troubled, samples, estimated, state }))
            .is_ok()
    }

    /// Records `kind` in `histogram` from now on, and lets it be sampled if sampling is enabled.
    pub fn connect(&self, kind: Kind, histogram: &Histogram, stages: &[Counter]) {
        self.histogram(kind).connect(histogram);
        let Some(enabled) = self.enabled.get() else { return };
        let target = &mut enabled.state.lock().targets[kind as usize];
        let earlier = target.take().map(|target| target.earlier).unwrap_or_default();
        *target = Some(Target { histogram: histogram.clone(), stages: stages.to_vec(), earlier });
    }

    #[inline(always)]
    fn limit(&self, kind: Kind) -> u64 {
        self.limits[kind as usize].load(Relaxed).into()
    }

    #[inline(always)]
    pub fn is_enabled(&self) -> bool {
        self.plain_below.load(Relaxed) == 0
    }

    /// Returns `true` if `value` can go straight into its histogram: sampling is off, and the value
    /// is too small to show that a group is slow.
    #[inline(always)]
    pub fn is_plain(&self, value: u64) -> bool {
        value < u64::from(self.plain_below.load(Relaxed))
    }

    #[inline(always)]
    pub fn histogram(&self, kind: Kind) -> &HistogramOutlet {
        &self.histograms[kind as usize]
    }

    /// Returns `true` while operations of any kind may be skipped.
    pub fn is_skipping(&self) -> bool {
        self.limits.iter().any(|limit| limit.load(Relaxed) > 0)
    }

    /// Returns `true` while operations of this kind may be skipped.
    #[inline(always)]
    pub fn is_active(&self, kind: Kind) -> bool {
        self.limit(kind) > 0
    }

    /// Records or skips `count` operations that end `now`.
    #[inline(always)]
    pub fn record(&self, kind: Kind, value: u64, count: u64, now: Instant) {
        if self.is_plain(value) {
            self.histogram(kind).record(value, count);
        } else {
            self.record_or_skip(kind, value, count, now);
        }
    }

    /// Records or skips `count` operations, like [`Sampling::record`], but does not inline the
    /// shortcut for values that go straight into the histogram. The code is smaller, but slower
    /// unless it skips.
    #[inline(always)]
    pub fn record_or_skip(&self, kind: Kind, value: u64, count: u64, now: Instant) {
        if !self.skip(kind, value, count, now) {
            self.record_unskipped(kind, value, count, now);
        }
    }

    #[cold]
    #[inline(never)]
    fn record_unskipped(&self, kind: Kind, value: u64, count: u64, now: Instant) {
        if self.must_record(kind, value, &[], count, now) {
            self.histogram(kind).record(value, count);
        }
    }

    /// If `value` is ordinary and no sampling window is open, only tallies these `count`
    /// operations, and returns `true`. Otherwise it does nothing, and the caller must ask
    /// [`Sampling::must_record`].
    #[inline(always)]
    pub fn skip(&self, kind: Kind, value: u64, count: u64, now: Instant) -> bool {
        value < self.limit(kind) && self.window(now).is_none() && self.tally(kind, value, count)
    }

    #[inline(always)]
    fn tally(&self, kind: Kind, value: u64, count: u64) -> bool {
        self.skipped.get().inspect(|all| all[kind as usize].add(value, count)).is_some()
    }

    /// Returns the start of the sampling window that is open at `now`, if any. Operations are
    /// followed in full only within such a window.
    #[inline(always)]
    fn window(&self, now: Instant) -> Option<Instant> {
        if now.0 < self.next_window.load(Relaxed) { None } else { self.find_window(now) }
    }

    #[cold]
    #[inline(never)]
    fn find_window(&self, now: Instant) -> Option<Instant> {
        let start = self.enabled.get()?.windows.next(now);
        if start > now {
            self.next_window.store(start.0, Relaxed);
        }
        (start <= now).then_some(start)
    }

    /// Adds operations that [`Sampling::skip`] did not skip to the sample, with the `stages` of
    /// their `value`. Returns `true` if the caller must record them in the histogram. Those of
    /// ordinary duration are tallied for the collector instead, which avoids the cache misses of
    /// the histograms.
    #[cold]
    #[inline(never)]
    pub fn must_record(
        &self,
        kind: Kind,
        value: u64,
        stages: &[u64],
        count: u64,
        now: Instant,
    ) -> bool {
        self.note(kind, value, count);
        let limit = self.limit(kind);
        if value >= STALL_NS {
            self.on_trouble();
        } else if let (Some(window), Some(enabled)) = (self.window(now), self.enabled.get()) {
            let sample = &enabled.samples[kind as usize];
            sample.add(window.0, value, count);
            // Sample the stages only of ordinary operations. Those of a slow one say nothing about
            // the skipped ones.
            if !stages.is_empty() && (value < limit || limit == 0) {
                sample.add_stages(value, stages, count);
            }
        }
        !(value < limit && self.tally(kind, value, count))
    }

    /// Called when something has stalled or failed. Every operation is then recorded exactly, until
    /// a whole interval between snapshots has been calm.
    #[cold]
    pub fn on_trouble(&self) {
        let Some(enabled) = self.enabled.get() else { return };
        if !enabled.is_troubled.load(Relaxed) {
            enabled.is_troubled.store(true, Relaxed);
            self.limits.iter().for_each(|limit| limit.store(0, Relaxed));
        }
    }

    /// Records the skipped operations, and adapts the settings. Called before each metrics
    /// snapshot.
    pub fn collect(&self) {
        let Some(enabled) = self.enabled.get() else { return };
        let (State { interval_start, targets }, now) = (&mut *enabled.state.lock(), now());
        let interval_ns = now.abs_diff(*interval_start).ns();
        let is_over = interval_ns >= MIN_INTERVAL_NS;
        let is_troubled = is_over && enabled.is_troubled.swap(false, Relaxed);
        let mut spacing = None;
        for (kind, (sample, target)) in enabled.samples.iter().zip(targets).enumerate() {
            let Some(target) = target else { continue };
            let seen = sample.read();
            if let Some(skipped) = self.skipped.get() {
                let group = tachometer_engine::group();
                if let (count @ 1.., sum) = skipped[kind].record(&target.histogram, &group) {
                    seen.divide(sum, target, &group);
                    group.add(&enabled.estimated, count);
                }
            }
            if is_over {
                let current = self.limits[kind].load(Relaxed).into();
                let one_in = enabled.windows.spacing_for(sample.restart(), interval_ns);
                if one_in.is_some() {
                    sample.keep_values();
                }
                // Set the limit below which operations may be skipped. After a stall or a failure,
                // set none, so that everything is recorded until an interval has been calm.
                let limit = seen.limit(current).filter(|_| one_in.is_some() && !is_troubled);
                if limit.is_some() {
                    self.skipped.get_or_init(Box::default);
                    target.earlier = seen;
                    spacing = spacing.into_iter().chain(one_in).min();
                }
                self.limits[kind].store(limit.unwrap_or(0) as u32, Relaxed);
            }
        }
        if is_over {
            *interval_start = now;
            enabled.windows.set_spacing(spacing);
            self.next_window.store(0, Relaxed);
        }
    }

    /// Records the skipped operations, and unregisters the count of estimates. Call this before the
    /// histograms are unregistered.
    pub fn unregister(&self) {
        self.collect();
        // Keep the counter if the node is one of many groups, which all share it.
        if let (Some(enabled), None) = (self.enabled.get(), &self.symptoms) {
            enabled.estimated.unregister();
        }
    }
}

impl Drop for Sampling {
    fn drop(&mut self) {
        self.collect();
    }
}
