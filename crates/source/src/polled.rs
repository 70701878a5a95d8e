//! One source in a set, with its polls, status and series.
//!
//! A poll has three steps. [`PolledSource::begin_poll`] starts the timeout. The polling thread then
//! calls the source, and holds only the lock that prevents concurrent polls. Finally,
//! [`PolledSource::finish_poll`] publishes the result. If [`PolledSource::check_deadlines`] finds
//! in the meantime that the timeout has expired, the poll fails and its late result is discarded.
//! These three methods hold the state lock, so each poll is reported exactly once.

use super::metrics::{RECEIVER_PANIC_REASON, SourceMetrics, Sources};
use super::series::{LeftOutReason, LeftOutSeries, SourceSeries};
use super::{KillSwitch, PollSettings, Samples, Source, SourceError, SourceStatus};
use std::time::Duration;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{Moment, Registry};
use tachometer_net::delivery::with_jitter;
use tachometer_support::sync::Mutex;

pub(super) struct PolledSource {
    pub(super) name: String,
    pub(super) settings: PollSettings,
    /// Locked for the duration of a poll.
    pub(super) source: Mutex<Box<dyn Source>>,
    /// Controls the commands that the source runs. It is tripped once polling has stopped.
    pub(super) kill_switch: KillSwitch,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Whether the last poll's result has yet to appear in a snapshot. A repeated failure need not.
    awaits_snapshot: bool,
    /// When the poll in progress started.
    started_at: Option<Moment>,
    /// Whether the poll in progress has already been reported as timed out.
    has_timed_out: bool,
    /// Whether the source was removed or its engine was shut down. Later results are discarded.
    is_removed: bool,
    /// When the last successful poll started.
    last_success: Option<Moment>,
    /// The status after the last poll. [`PolledSource::status`] fills in the fields that change
    /// between polls.
    status: SourceStatus,
    /// When the next poll is due, on the engine's monotonic clock.
    next_poll_at: Duration,
    /// When the last poll returned, on the engine's monotonic clock.
    returned_at: Duration,
    /// The source's series in the engine. `None` if [`PollSettings::shown`] is off, in which case
    /// only receivers get the samples.
    series: Option<SourceSeries>,
    /// The `up` metric. It is kept separately from `series`, so that a failed poll can change `up`
    /// and keep the other series. `None` unless both `up_metric` and `stale_after` are set.
    separate_up: Option<SourceSeries>,
    /// Reports the source's problems in the log and in health reports. `None` after the source is
    /// removed, or if the application reports the problems itself.
    condition: Option<Condition>,
    /// `None` if self-monitoring is disabled.
    metrics: Option<SourceMetrics>,
}

/// The result of [`PolledSource::check_deadlines`].
#[derive(Debug, Default)]
pub(super) struct CheckResult {
    /// If a poll has just timed out, the time at which it started.
    pub(super) timed_out_poll_start: Option<Moment>,
    /// Whether the source's series have just ended.
    pub(super) series_ended: bool,
    /// When to check again, on the engine's monotonic clock.
    pub(super) next_check: Option<Duration>,
}

/// The result of [`PolledSource::finish_poll`].
pub(super) struct CompletedPoll {
    pub(super) started_at: Moment,
    pub(super) took: Duration,
    pub(super) result: Result<Samples, SourceError>,
    /// Whether this poll ended the source's series.
    pub(super) series_ended: bool,
}

impl PolledSource {
    pub(super) fn new(
        source: Box<dyn Source>,
        settings: PollSettings,
        registry: &Registry,
        metrics: Option<&Sources>,
        engine: &EngineHandle,
        reports_degradation: bool,
    ) -> PolledSource {
        let name = source.name().to_owned();
        let series = settings
            .publishes_series
            .then(|| SourceSeries::new(registry, &name, &settings, source.is_distinct()));
        let needs_separate_up = settings.up_metric && settings.stale_after.is_some();
        let separate_up =
            if needs_separate_up { series.as_ref().map(SourceSeries::new_for_up) } else { None };
        let metrics = metrics.map(|metrics| SourceMetrics::new(metrics, &name));
        // A caller that reports problems itself does not need a series of zeros for each reason.
        if reports_degradation && let Some(metrics) = &metrics {
            metrics.export_all_reasons();
        }
        let state = State {
            metrics,
            status: SourceStatus { name: name.clone(), stale: true, ..SourceStatus::default() },
            next_poll_at: engine.now().elapsed,
            separate_up,
            series,
            condition: reports_degradation
                .then(|| engine.condition(Part::Source, format!("source {name:?} has recovered"))),
            ..State::default()
        };
        PolledSource {
            name,
            settings,
            source: Mutex::new(source),
            kill_switch: KillSwitch::default(),
            state: Mutex::new(state),
        }
    }

    /// When the next poll is due, on the engine's monotonic clock.
    pub(super) fn next_poll_at(&self) -> Duration {
        self.state.lock().next_poll_at
    }

    pub(super) fn is_polling(&self) -> bool {
        self.state.lock().started_at.is_some()
    }

    /// Returns `true` if no snapshot has included the last poll's result yet.
    pub(super) fn awaits_snapshot(&self) -> bool {
        self.state.lock().awaits_snapshot
    }

    /// Marks the start of a poll. Returns `false` if the source was removed.
    pub(super) fn begin_poll(&self, now: Moment) -> bool {
        let mut state = self.state.lock();
        if !state.is_removed {
            state.status.delay = state.overdue(now.elapsed);
            state.started_at = Some(now);
            state.has_timed_out = false;
        }
        !state.is_removed
    }

    /// Publishes the result of the poll in progress, and schedules the next poll. Returns `None` if
    /// the poll was already reported as timed out, or if the source was removed.
    ///
    /// If `is_manual_clock` is set, the schedule has no random offset.
    pub(super) fn finish_poll(
        &self,
        now: Moment,
        result: Result<Samples, SourceError>,
        is_manual_clock: bool,
    ) -> Option<CompletedPoll> {
        let mut state = self.state.lock();
        let started_at = state.started_at.take()?;
        state.returned_at = now.elapsed;
        let has_timed_out = std::mem::take(&mut state.has_timed_out);
        let took = now.elapsed.saturating_sub(started_at.elapsed);
        if state.is_removed {
            return None;
        }
        let limits = &self.settings.limits;
        let mut result = match result {
            _ if took > limits.time => Err(SourceError::TimedOut { limit: limits.time }),
            // The weight is the number of series, with each bucket and quantile counted as one.
            Ok(samples) if samples.weight() > limits.series => {
                let series = samples.weight();
                Err(SourceError::TooManySeries { series, limit: limits.series })
            }
            result => result,
        };
        state.schedule_next_poll(started_at.elapsed, self.settings.interval, is_manual_clock);
        if has_timed_out {
            return None;
        }
        let series_ended = match &mut result {
            Ok(samples) => {
                samples.remove_empty_labels();
                let oversized_count = samples.drop_oversized();
                state.publish_success(started_at, samples, oversized_count, &self.settings);
                false
            }
            Err(_) => state.publish_failure(started_at, &self.settings),
        };
        state.record_poll(took, result.as_ref());
        state.set_gauges(now.elapsed);
        Some(CompletedPoll { started_at, took, result, series_ended })
    }

    /// Counts a panic in a receiver of this source's polls.
    pub(super) fn record_receiver_panic(&self) {
        if let Some(metrics) = &self.state.lock().metrics {
            metrics.record_failure(RECEIVER_PANIC_REASON);
        }
    }

    /// Fails a poll that has timed out, and ends series that are stale.
    pub(super) fn check_deadlines(&self, now: Duration) -> CheckResult {
        let mut state = self.state.lock();
        let mut result = CheckResult::default();
        if state.is_removed {
            return result;
        }

        if !state.has_timed_out
            && let Some(started_at) = state.started_at
        {
            let limit = self.settings.limits.time;
            let deadline = started_at.elapsed.saturating_add(limit);
            if now > deadline {
                state.has_timed_out = true;
                result.series_ended = state.publish_failure(started_at, &self.settings);
                state.record_poll(limit, Err(&SourceError::TimedOut { limit }));
                result.timed_out_poll_start = Some(started_at);
            } else {
                result.next_check = Some(deadline);
            }
        }

        if !state.status.stale
            && let Some(last_success) = state.last_success
        {
            let stale_at = last_success.elapsed.saturating_add(self.settings.stale_timeout());
            if now > stale_at {
                state.status.stale = true;
                if let Some(series) = &mut state.series {
                    series.suspend();
                }
                result.series_ended = true;
            } else {
                result.next_check = Some(result.next_check.unwrap_or(Duration::MAX).min(stale_at));
            }
        }
        state.set_gauges(now);
        result
    }

    /// Updates the self-monitoring gauges before a snapshot. That snapshot will include the last
    /// poll, so this also clears `awaits_snapshot`.
    ///
    /// Does nothing if the state is locked. Publishing a large poll can take longer than a snapshot
    /// waits for a callback, and it ends by setting the gauges anyway.
    pub(super) fn update_gauges(&self, now: Duration) {
        if let Some(mut state) = self.state.try_lock() {
            state.awaits_snapshot = false;
            state.set_gauges(now);
        }
    }

    /// Ends the series in a forked child, where the source is not polled. Does nothing if the state
    /// is locked, because a lock that was held at the fork is never released.
    pub(super) fn end_series_in_forked_child(&self) {
        if let Some(mut state) = self.state.try_lock() {
            state.end_series();
        }
    }

    /// Marks the source as removed, and ends its series permanently. Returns `false` if the source
    /// was already stale.
    pub(super) fn mark_removed(&self) -> bool {
        let mut state = self.state.lock();
        state.is_removed = true;
        state.condition = None;
        state.end_series()
    }

    /// Begins no more polls, and discards the result of the one in progress. The series remain.
    pub(super) fn stop_polling(&self) {
        self.state.lock().is_removed = true;
    }

    pub(super) fn status(&self, now: Duration) -> SourceStatus {
        let state = self.state.lock();
        SourceStatus {
            age: state.last_success.map(|started_at| now.saturating_sub(started_at.elapsed)),
            series: state.series.as_ref().map_or(0, SourceSeries::len),
            delay: state.status.delay.max(state.overdue(now)),
            ..state.status.clone()
        }
    }
}

impl State {
    /// Returns for how long the next poll could have been running at `now`.
    fn overdue(&self, now: Duration) -> Duration {
        if self.started_at.is_some() {
            return Duration::ZERO;
        }
        now.saturating_sub(self.next_poll_at.max(self.returned_at))
    }

    fn set_gauges(&self, now: Duration) {
        if !self.is_removed
            && let Some(metrics) = &self.metrics
        {
            let age = self.last_success.map(|started_at| now.saturating_sub(started_at.elapsed));
            let series = self.series.as_ref().map_or(0, SourceSeries::len);
            metrics.set_gauges(self.status.up, age, series);
        }
    }

    /// Schedules the next poll. Polls stay on a fixed schedule, whether or not they succeed. If
    /// the poll that has just ended started early, or at least one interval late, the schedule
    /// restarts from that poll's start, `started_at`.
    fn schedule_next_poll(
        &mut self,
        started_at: Duration,
        interval: Duration,
        is_manual_clock: bool,
    ) {
        let next = self.next_poll_at.saturating_add(interval);
        self.next_poll_at = if self.status.polls == 0 && !is_manual_clock {
            // Shorten the first interval at random, to spread out sources that started together.
            started_at.saturating_add(with_jitter(interval))
        } else if (self.next_poll_at..next).contains(&started_at) {
            next
        } else {
            started_at.saturating_add(interval)
        };
    }

    /// Ends all series, including `up`. Returns `false` if the source was already stale.
    fn end_series(&mut self) -> bool {
        for series in self.series.iter_mut().chain(&mut self.separate_up) {
            series.end_permanently();
        }
        !std::mem::replace(&mut self.status.stale, true)
    }

    /// Publishes a failed poll. Returns whether that ended the source's series.
    fn publish_failure(&mut self, started_at: Moment, settings: &PollSettings) -> bool {
        // With `stale_after`, the polled series outlast a failed poll, and only `up` changes.
        let ends_series = settings.stale_after.is_none();
        let series = if ends_series { &mut self.series } else { &mut self.separate_up };
        if let Some(series) = series {
            series.record_failure(started_at.unix, settings.up_metric.then_some(false));
        }
        ends_series && !std::mem::replace(&mut self.status.stale, true)
    }

    /// Publishes the samples of a successful poll, and reports the series that were left out.
    /// `oversized_count` is the number of series that `Samples::drop_oversized` has removed.
    fn publish_success(
        &mut self,
        started_at: Moment,
        samples: &Samples,
        oversized_count: u64,
        settings: &PollSettings,
    ) {
        // `up` is published once: in `separate_up` if that exists, and otherwise with the samples.
        let mut up = settings.up_metric.then_some(true);
        if let Some(separate) = &mut self.separate_up {
            separate.update(started_at.unix, &Samples::new(), up.take());
        }
        let update = |series: &mut SourceSeries| series.update(started_at.unix, samples, up);
        let mut left_out = self.series.as_mut().map_or_else(LeftOutSeries::default, update);
        let too_long = || "a name or label is too long, or there are too many labels".to_owned();
        left_out.add(LeftOutReason::Invalid, oversized_count, too_long);
        for error in samples.malformed() {
            left_out.add(LeftOutReason::Malformed, 1, || error.to_string());
        }
        self.last_success = Some(started_at);
        self.status.last_good = Some(started_at.unix);
        self.status.stale = false;
        let reasons =
            left_out.by_reason.iter().filter_map(|(count, error)| Some((*count, error.clone()?)));
        self.status.left_out = reasons.collect();
        if let Some(metrics) = &self.metrics {
            metrics.record_left_out(&left_out);
        }
    }

    /// Updates the status, the metrics and the log after a poll has completed or timed out.
    fn record_poll(&mut self, took: Duration, result: Result<&Samples, &SourceError>) {
        let error = result.err();
        let problem = match result {
            Ok(samples) => samples.malformed().next(),
            Err(error) => Some(error),
        };
        // A source that hangs is polled again as soon as it has timed out. Each poll would force a
        // snapshot that says nothing new.
        let is_still_failing = error.is_some() && self.status.error.is_some();
        if !is_still_failing {
            self.awaits_snapshot = self.series.is_some();
        }
        self.status.polls += 1;
        self.status.failures += u64::from(error.is_some());
        self.status.took = took;
        self.status.up = error.is_none();
        self.status.error = error.cloned();
        self.status.problem = problem.map(ToString::to_string);

        if let Some(metrics) = &mut self.metrics {
            metrics.record_poll(took, error);
            metrics.set_problem(problem);
        }
        self.report_problems(problem);
    }

    /// Reports monitoring as degraded if the last poll failed or series were left out.
    fn report_problems(&self, problem: Option<&SourceError>) {
        let Some(condition) = &self.condition else { return };
        let SourceStatus { name, left_out, .. } = &self.status;
        match (problem, left_out.first()) {
            (Some(problem), _) => condition.raise_with_log(
                Level::Warn,
                format_args!("source {name:?}: {}; see the log", problem.summary()),
                format_args!("source {name:?}: {problem}"),
            ),
            (None, Some((count, reason))) => {
                condition.raise_with_log(
                    Level::Warn,
                    format_args!("source {name:?}: {count} series left out; see the log"),
                    format_args!("source {name:?}: {count} series left out: {reason}"),
                );
            }
            (None, None) => condition.clear(),
        }
    }
}

tachometer_engine::debug! { PolledSource { name } }

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_engine::runtime::EngineExt as _;
    use tachometer_engine::{Engine, ManualClock};

    #[test]
    fn only_the_first_failure_in_a_row_awaits_a_snapshot() {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let engine = engine.handle();
        let source = Box::new(crate::from_fn("a", |_| Ok(Samples::new())));
        let polled =
            PolledSource::new(source, PollSettings::new(), &registry, None, &engine, false);
        let awaits_snapshot = |succeeds: bool| {
            polled.update_gauges(Duration::ZERO);
            polled.begin_poll(engine.now());
            let result = if succeeds { Ok(Samples::new()) } else { Err(SourceError::failed("no")) };
            polled.finish_poll(engine.now(), result, true);
            polled.awaits_snapshot()
        };
        assert_eq!([true, false, false, true].map(awaits_snapshot), [true, true, false, true]);
    }

    #[test]
    fn a_snapshot_does_not_wait_for_a_poll_that_is_being_published() {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let source = Box::new(crate::from_fn("a", |_| Ok(Samples::new())));
        let polled =
            PolledSource::new(source, PollSettings::new(), &registry, None, &engine.handle(), true);
        let mut publishing = polled.state.lock();
        publishing.awaits_snapshot = true;
        polled.update_gauges(Duration::ZERO);
        drop(publishing);
        assert!(polled.awaits_snapshot(), "the snapshot may have missed the poll");
    }
}
