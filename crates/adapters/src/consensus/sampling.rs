//! Sampled timing: a busy node records ordinary durations only in short windows, and counts the others.
//!
//! Reading the clock costs much less than recording, so every operation still has its duration. It is
//! *skipped* if it ends between two windows and is below the *limit* of its kind. Before each snapshot,
//! the collector records the skipped operations with the values that the windows have had below the
//! limit. So the count of a histogram is exact, as is everything from the limit on.
//!
//! The windows are a function of the time alone (see [`Gate`]). They need no thread, are the same for all
//! tasks, and do not depend on the load.
//!
//! # Concurrency
//!
//! This is no protocol: all accesses are relaxed, and no word publishes another. An operation is either
//! recorded or added to `skipped`, which the collector swaps, so it counts once whichever gate it has
//! read. A stale gate, or a sample that is read while it changes, only alters the estimate.

mod gate;
mod sample;

use super::{Instant, MS, STALL_NS, now};
use gate::Gate;
use sample::{Distribution, Sample};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use tachometer_engine::{Counter, Group, Histogram};
use tachometer_support::sync::Mutex;

/// The shortest time from which a rate and a limit are derived.
const MIN_INTERVAL_NS: u64 = 500 * MS;

/// A histogram that can be sampled. Those that followers use come first, and share a cache line.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Append,
    Apply,
    RoundTrip,
    Commit,
    Batch,
    Write,
    WriteRequest,
    ReadRequest,
    Read,
}

const KINDS: usize = Kind::Read as usize + 1;

/// The sampling of one node. It records everything until a kind is [attached](Sampling::attach).
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct Sampling {
    tallies: [Tally; KINDS],
    enabled: OnceLock<Box<Enabled>>,
}

/// All that a skipped operation touches.
#[derive(Debug, Default)]
struct Tally {
    /// The bits of a [`Gate`], or 0 if the kind is not attached.
    gate: AtomicU64,
    skipped: AtomicU64,
}

#[derive(Debug)]
struct Enabled {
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

/// The series of a kind, and what the collector remembers about it.
#[derive(Debug)]
struct Target {
    histogram: Histogram,
    /// The counters whose sum is that of the histogram.
    stages: Vec<Counter>,
    /// The last limit below which operations were skipped.
    limit: u64,
    /// The sample from which that limit was derived. It stands in if the windows catch nothing.
    earlier: Distribution,
}

impl Sampling {
    /// Returns `false` if sampling was enabled before. `estimated` counts the skipped operations.
    pub fn enable(&self, estimated: Counter) -> bool {
        let (is_troubled, samples, targets) = Default::default();
        let state = Mutex::new(State { interval_start: now(), targets });
        self.enabled.set(Box::new(Enabled { is_troubled, samples, estimated, state })).is_ok()
    }

    /// Lets `kind` be sampled, if sampling is enabled.
    pub fn attach(&self, kind: Kind, histogram: &Histogram, stages: &[Counter]) {
        let Some(enabled) = self.enabled.get() else { return };
        enabled.state.lock().targets[kind as usize].get_or_insert_with(|| {
            self.tallies[kind as usize].gate.store(Gate::new(None, 0).0, Relaxed);
            Target {
                histogram: histogram.clone(),
                stages: stages.to_vec(),
                limit: 0,
                earlier: Distribution::default(),
            }
        });
    }

    #[inline(always)]
    fn gate(&self, kind: Kind) -> Gate {
        Gate(self.tallies[kind as usize].gate.load(Relaxed))
    }

    #[inline(always)]
    pub fn is_attached(&self, kind: Kind) -> bool {
        self.gate(kind).0 != 0
    }

    /// Returns `true` while operations of this kind may be skipped.
    #[inline(always)]
    pub fn is_active(&self, kind: Kind) -> bool {
        self.gate(kind).limit() > 0
    }

    /// Records or skips `count` operations that end `now`.
    #[inline(always)]
    pub fn record(&self, kind: Kind, histogram: &Histogram, value: u64, count: u64, now: Instant) {
        if !self.is_attached(kind) || self.admit(kind, value, count, now) {
            histogram.record_n(value, count);
        }
    }

    /// Like [`Sampling::record`], but faster while a `group` is open.
    #[inline(always)]
    pub fn record_in(
        &self,
        group: &Group,
        kind: Kind,
        histogram: &Histogram,
        value: u64,
        count: u64,
        now: Instant,
    ) {
        if !self.is_attached(kind) || self.admit(kind, value, count, now) {
            group.record_n(histogram, value, count);
        }
    }

    /// Returns `true` if the caller has to record the operations. This is inline, because a call would miss the
    /// instruction cache.
    #[inline(always)]
    fn admit(&self, kind: Kind, value: u64, count: u64, now: Instant) -> bool {
        let is_recorded = !self.skip(kind, value, count, now);
        if is_recorded {
            self.on_recorded(kind, value, &[], count, now);
        }
        is_recorded
    }

    /// Skips `count` operations that end `now`, if it may. Otherwise, it does nothing and returns `false`.
    /// The caller then records them, and calls [`Sampling::on_recorded`].
    #[inline(always)]
    pub fn skip(&self, kind: Kind, value: u64, count: u64, now: Instant) -> bool {
        let gate = self.gate(kind);
        let is_skipped = value < gate.limit() && gate.window(now).is_none();
        if is_skipped {
            self.tallies[kind as usize].skipped.fetch_add(count, Relaxed);
        }
        is_skipped
    }

    /// Takes note of recorded operations, whose `value` may be divided into `stages`.
    #[inline(always)]
    pub fn on_recorded(&self, kind: Kind, value: u64, stages: &[u64], count: u64, now: Instant) {
        if value >= STALL_NS || self.gate(kind).window(now).is_some() {
            self.add_to_sample(kind, value, stages, count, now);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_to_sample(&self, kind: Kind, value: u64, stages: &[u64], count: u64, now: Instant) {
        let gate = self.gate(kind);
        if value >= STALL_NS {
            self.on_trouble();
        } else if let (Some(window), Some(enabled)) = (gate.window(now), self.enabled.get()) {
            let sample = &enabled.samples[kind as usize];
            sample.add(window, value, count);
            // The stages of a slow operation say nothing about those of the skipped ones.
            if !stages.is_empty() && (value < gate.limit() || gate.limit() == 0) {
                sample.add_stages(value, stages, count);
            }
        }
    }

    /// Called when something has stalled or failed. Nothing is skipped until an interval has been calm.
    #[cold]
    pub fn on_trouble(&self) {
        let Some(enabled) = self.enabled.get() else { return };
        if !enabled.is_troubled.load(Relaxed) {
            enabled.is_troubled.store(true, Relaxed);
            for tally in &self.tallies {
                tally.gate.fetch_and(Gate::WITHOUT_LIMIT, Relaxed);
            }
        }
    }

    /// Records the skipped operations, and adapts the gates. Called before each metrics snapshot.
    pub fn collect(&self) {
        let Some(enabled) = self.enabled.get() else { return };
        let (State { interval_start, targets }, now) = (&mut *enabled.state.lock(), now());
        let interval_ns = now.abs_diff(*interval_start).ns();
        let is_over = interval_ns >= MIN_INTERVAL_NS;
        let is_troubled = is_over && enabled.is_troubled.swap(false, Relaxed);
        for ((tally, sample), target) in self.tallies.iter().zip(&enabled.samples).zip(targets) {
            let Some(target) = target else { continue };
            let (skipped, seen) = (tally.skipped.swap(0, Relaxed), sample.read());
            if skipped > 0 {
                let known =
                    if seen.count_below(target.limit) > 0 { &seen } else { &target.earlier };
                known.record(skipped, target, gate::mix(now.0));
                enabled.estimated.add(skipped);
            }
            if is_over {
                let gate = Gate(tally.gate.load(Relaxed));
                let one_in = gate.next_one_in(sample.restart(), interval_ns);
                if one_in.is_some() {
                    sample.keep_values();
                }
                // The interval after a troubled one has to be calm.
                let limit = seen.limit(gate.limit()).filter(|_| one_in.is_some() && !is_troubled);
                if let Some(limit) = limit {
                    target.limit = limit;
                    target.earlier = seen;
                }
                tally.gate.store(
                    Gate::new(one_in.filter(|_| limit.is_some()), limit.unwrap_or(0)).0,
                    Relaxed,
                );
            }
        }
        if is_over {
            *interval_start = now;
        }
    }

    /// Must be called before the histograms are unregistered.
    pub fn unregister(&self) {
        self.collect();
        if let Some(enabled) = self.enabled.get() {
            enabled.estimated.unregister();
        }
    }
}

impl Drop for Sampling {
    fn drop(&mut self) {
        self.collect();
    }
}
