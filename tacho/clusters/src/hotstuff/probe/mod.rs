//! The instrumentation hooks. [`Probe::report`] lends out tachometer's [`Validator`], for views, votes,
//! commits, writes and executions. [`Probe::record`] lends out the bundles, for clients and the network.
//!
//! A probe can be paused, so that one cluster can be measured with and without metrics. A paused or disabled
//! one reads no clock. The [profiler](crate::profiler) attributes the time in hooks to instrumentation.

mod consensus;
mod request;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use tachometer::catalogue::hotstuff2::{HotStuffMetrics, PeerMetrics, Validity};
use tachometer::facade::consensus::Validator;
use tachometer::{Registry, Sampler};

pub use self::consensus::{BlockProgress, Commit};
use super::app::VALIDATION_SAMPLE_EVERY;
use super::config::ReplicaId;
use super::handles::Handles;
use crate::clock::Stamp;
use crate::profiler::enter_hook;

/// One replica's hooks. Clones share their state, and the default records nothing.
#[derive(Clone, Debug, Default)]
pub struct Probe {
    handles: Option<Arc<Handles>>,
}

/// Returns the nanoseconds since `started_at`, or `None` if the operation is not timed.
#[inline]
pub(super) fn elapsed_ns(started_at: Stamp) -> Option<u64> {
    (started_at != Stamp::NONE).then(|| Stamp::now().ns_since(started_at))
}

fn to_ns(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

impl Probe {
    /// Creates a probe that records into `registry`.
    pub fn register(registry: &Registry, replica: ReplicaId) -> Result<Self, tachometer::Error> {
        Ok(Self { handles: Some(Arc::new(Handles::register(registry, replica)?)) })
    }

    /// Pauses or resumes recording. An operation that starts during a pause is not timed. If one
    /// hook records both its count and its duration, the operation is not counted either.
    pub fn set_paused(&self, is_paused: bool) {
        if let Some(handles) = &self.handles {
            // Relaxed, here and in `active_handles`: threads need not see the change at once.
            handles.is_paused.store(is_paused, Ordering::Relaxed);
            if is_paused && let Some(validator) = &mut *handles.validator.lock() {
                validator.append_ended();
                validator.apply_ended();
                validator.idle();
            }
        }
    }

    /// Makes calls on the replica's validator, if the probe is recording and the replica runs.
    #[inline]
    pub fn report(&self, calls: impl FnOnce(&mut Validator)) {
        let _section = enter_hook();
        // The second check keeps a call from following those of `set_paused`.
        if let Some(handles) = self.active_handles()
            && let Some(validator) = &mut *handles.validator.lock()
            && self.is_recording()
        {
            calls(validator);
        }
    }

    /// Reports that the replica has stopped, or is about to start.
    pub fn set_running(&self, is_running: bool) -> Result<(), tachometer::Error> {
        self.handles.as_ref().map_or(Ok(()), |handles| handles.set_running(is_running))
    }

    /// Updates the replica's bundles, if the probe is recording.
    #[inline]
    pub fn record(&self, updates: impl FnOnce(&HotStuffMetrics)) {
        let _section = enter_hook();
        self.active_handles().map(|handles| &handles.metrics).map(updates);
    }

    /// The same for its series about the replica `id`, unless that is itself.
    #[inline]
    pub fn record_peer(&self, id: ReplicaId, updates: impl FnOnce(&PeerMetrics)) {
        let _section = enter_hook();
        self.active_handles().and_then(|handles| handles.peer(id)).map(updates);
    }

    /// Returns the series about the replica `id`, even during a pause.
    pub(super) fn peer(&self, id: ReplicaId) -> Option<&PeerMetrics> {
        self.handles.as_ref()?.peer(id)
    }

    pub(super) fn registry(&self) -> Option<&Registry> {
        self.handles.as_ref().map(|handles| &handles.registry)
    }

    /// A transaction was validated. One in [`VALIDATION_SAMPLE_EVERY`] is timed.
    pub fn transaction_validated(&self, validity: Validity, started_at: Stamp) {
        self.record(|HotStuffMetrics { state, .. }| {
            state.transaction_validations.at(validity).inc();
            if let Some(duration_ns) = elapsed_ns(started_at) {
                let weight = VALIDATION_SAMPLE_EVERY.get().into();
                state.transaction_validation_duration.record_n(duration_ns, weight);
            }
        });
    }

    /// Returns whether the probe is enabled, even if it is paused.
    pub fn is_enabled(&self) -> bool {
        self.handles.is_some()
    }

    /// Returns the handles, unless the probe is disabled or paused.
    #[inline]
    fn active_handles(&self) -> Option<&Handles> {
        // Relaxed: see `set_paused`.
        self.handles.as_deref().filter(|handles| !handles.is_paused.load(Ordering::Relaxed))
    }

    /// Returns whether the probe is enabled and not paused.
    #[inline]
    pub fn is_recording(&self) -> bool {
        self.active_handles().is_some()
    }

    /// Returns the current time, or [`Stamp::NONE`] if the probe is not recording.
    #[inline]
    pub fn stamp(&self) -> Stamp {
        let _section = enter_hook();
        if self.is_recording() { Stamp::now() } else { Stamp::NONE }
    }

    /// Returns the time on the clock of hotstuff_rs's events, if the probe is recording.
    pub fn system_time(&self) -> Option<SystemTime> {
        let _section = enter_hook();
        self.is_recording().then(SystemTime::now)
    }

    /// Like [`Probe::stamp`], but only for the events that `sampler` selects.
    #[inline]
    pub fn stamp_sampled(&self, sampler: &mut Sampler) -> Stamp {
        if self.is_recording() && sampler.draw().is_some() { Stamp::now() } else { Stamp::NONE }
    }
}

#[cfg(test)]
mod tests {
    use tachometer::ManualClock;

    use super::*;

    #[test]
    fn each_timed_hook_records_its_own_duration_and_nothing_from_a_pause() {
        /// A histogram, the number of operations that one timed call stands for, and its hook.
        type Case = (&'static str, u32, fn(&Probe, Stamp));
        let cases: [Case; 2] = [
            ("end_to_end", 1, Probe::transaction_confirmed),
            ("transaction_validation", VALIDATION_SAMPLE_EVERY.get(), |probe, start| {
                probe.transaction_validated(Validity::Valid, start);
            }),
        ];
        test_support::run_isolated(|| {
            let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
            let engine = test_support::manual_engine_with_clock(&registry, &clock);
            let probe = Probe::register(&registry, 1).expect("the metrics register");
            for (ms, (name, weight, hook)) in (1..).zip(cases) {
                for (starts_paused, ends_paused) in [(false, false), (true, false), (false, true)] {
                    clock.drive_timers(|| {
                        probe.set_paused(starts_paused);
                        let started_at = probe.stamp();
                        clock.advance(Duration::from_millis(ms));
                        probe.set_paused(ends_paused);
                        hook(&probe, started_at);
                    });
                }
                let snapshot = engine.refresh();
                let found = snapshot.histogram(&format!("hotstuff_{name}_duration_seconds"));
                let found = found.map(|found| (found.count(), found.sum())).expect(name);
                let weight = u64::from(weight);
                assert_eq!(found, (weight, u128::from(weight * ms * 1_000_000)), "{name}");
            }
        });
    }

    #[test]
    fn a_paused_probe_records_nothing_and_reads_no_clock() {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let probe = Probe::register(&registry, 1).expect("the metrics register");
        for (view, is_paused, expected) in [(1, false, 1), (2, true, 1), (3, false, 2)] {
            probe.set_paused(is_paused);
            assert_eq!(probe.stamp() == Stamp::NONE, is_paused);
            // Record through a clone, to check that it shares the probe's state.
            probe.clone().report(|validator| validator.certified(view, []));
            assert_eq!(
                engine.refresh().counter("hotstuff_quorum_certificates_total"),
                Ok(expected)
            );
        }
    }
}
