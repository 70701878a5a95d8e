//! One source in a set, with its polls, status and series.
//!
//! A poll has three steps. [`PolledSource::begin_poll`] starts the timeout. The polling thread then
//! calls the source, and holds only the lock that prevents concurrent polls. Finally,
//! [`PolledSource::finish_poll`] publishes the result. If [`PolledSource::check_deadlines`] finds
//! in the meantime that the timeout has expired, the poll fails and its late result is discarded.
//! These three methods hold the state lock, so each poll is reported exactly once.

use super::metrics::{RECEIVER_PANIC_REASON, SourceMetrics, Sources};
use super::series::{LeftOutReason, LeftOutSeries, SourceSeries};
use super::{PollSettings, Samples, Source, SourceError, SourceStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer_engine::Moment;
use tachometer_engine::Registry;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;
use tachometer_net::delivery::with_jitter;
use tachometer_support::sync::Mutex;

pub(super) struct PolledSource {
    pub(super) name: String,
    pub(super) settings: PollSettings,
    /// Locked for the duration of a poll.
    pub(super) source: Mutex<Box<dyn Source>>,
    state: Mutex<State>,
    /// Whether the last poll's result has yet to appear in a snapshot.
    awaits_snapshot: AtomicBool,
}

#[derive(Debug)]
struct State {
    /// When the poll in progress started.
    started: Option<Moment>,
    /// Whether the poll in progress has already been reported as timed out.
    timed_out: bool,
    /// Whether the source was removed. Later results are discarded.
    removed: bool,
    /// When the last successful poll started.
    last_success: Option<Moment>,
    /// The status after the last poll. [`PolledSource::status`] fills in the fields that change
    /// between polls.
    status: SourceStatus,
    /// When the next poll is due, on the engine's monotonic clock.
    next_poll_at: Duration,
    /// The source's series in the engine. `None` if [`PollSettings::shown`] is off, in which case
    /// only receivers get the samples.
    series: Option<SourceSeries>,
    /// The `up` series, if it is enabled and `stale_after` is set. A failed poll must then change
    /// `up` but keep the other series. An update replaces everything in a `SourceSeries`, so `up`
    /// is stored separately.
    separate_up: Option<SourceSeries>,
    /// Logs the source's problems and shows them in health reports as degraded monitoring. `None`
    /// after the source is removed, or if the application reports the problems itself.
    condition: Option<Condition>,
    /// `None` if the engine does not record its own metrics.
    metrics: Option<SourceMetrics>,
}

/// The result of [`PolledSource::check_deadlines`].
#[derive(Debug, Default)]
pub(super) struct CheckResult {
    /// The start, timeout and error of a poll that has just timed out.
    pub(super) timed_out: Option<(Moment, Duration, SourceError)>,
    /// Whether the source's series have just ended.
    pub(super) series_ended: bool,
    /// When to check again, on the engine's monotonic clock.
    pub(super) next_check: Option<Duration>,
}

/// The result of [`PolledSource::finish_poll`].
pub(super) struct CompletedPoll {
    pub(super) started: Moment,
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
            .shown
            .then(|| SourceSeries::new(registry, &name, &settings, source.is_distinct()));
        let has_separate_up = settings.up_metric && settings.stale_after.is_some();
        let state = State {
            metrics: metrics.map(|metrics| SourceMetrics::new(metrics, &name)),
            started: None,
            timed_out: false,
            removed: false,
            last_success: None,
            status: SourceStatus { name: name.clone(), stale: true, ..SourceStatus::default() },
            next_poll_at: engine.now().elapsed,
            separate_up: series.as_ref().filter(|_| has_separate_up).map(SourceSeries::new_for_up),
            series,
            condition: reports_degradation
                .then(|| engine.condition(Part::Source, format!("source {name:?} has recovered"))),
        };
        PolledSource {
            name,
            settings,
            source: Mutex::new(source),
            state: Mutex::new(state),
            awaits_snapshot: AtomicBool::new(false),
        }
    }

    /// When the next poll is due, on the engine's monotonic clock.
    pub(super) fn next_poll_at(&self) -> Duration {
        self.state.lock().next_poll_at
    }

    pub(super) fn is_polling(&self) -> bool {
        self.state.lock().started.is_some()
    }

    /// Returns `true` if no snapshot has included the last poll's result yet.
    pub(super) fn awaits_snapshot(&self) -> bool {
        self.awaits_snapshot.load(Ordering::Relaxed)
    }

    /// Marks the start of a poll. Returns `false` if the source was removed.
    pub(super) fn begin_poll(&self, now: Moment) -> bool {
        let mut state = self.state.lock();
        if !state.removed {
            state.started = Some(now);
            state.timed_out = false;
        }
        !state.removed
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
        let started = state.started.take()?;
        let timed_out = std::mem::take(&mut state.timed_out);
        let took = now.elapsed.saturating_sub(started.elapsed);
        if state.removed {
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
        state.schedule_next_poll(started.elapsed, self.settings.interval, is_manual_clock);
        if timed_out {
            return None;
        }
        let series_ended = match &mut result {
            Ok(samples) => {
                samples.remove_empty_labels();
                let oversized = samples.drop_oversized();
                state.publish_success(started, samples, oversized, &self.settings);
                false
            }
            Err(_) => state.publish_failure(started, &self.settings),
        };
        self.record_poll(&mut state, took, result.as_ref());
        Some(CompletedPoll { started, took, result, series_ended })
    }

    /// Updates the status, the metrics and the log after a poll has completed or timed out.
    fn record_poll(
        &self,
        state: &mut State,
        took: Duration,
        result: Result<&Samples, &SourceError>,
    ) {
        let error = result.err();
        let problem = match result {
            Ok(samples) => samples.malformed().next(),
            Err(error) => Some(error),
        };
        let status = &mut state.status;
        status.polls += 1;
        status.failures += u64::from(error.is_some());
        status.took = took;
        status.up = error.is_none();
        status.error = error.cloned();
        status.problem = problem.map(ToString::to_string);
        if let Some(metrics) = &mut state.metrics {
            metrics.record_poll(took, error);
            metrics.set_problem(status.problem.as_deref());
        }
        state.report_problems();
        self.awaits_snapshot.store(state.series.is_some(), Ordering::Relaxed);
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
        if state.removed {
            return result;
        }
        if let Some(started) = state.started.filter(|_| !state.timed_out) {
            let limit = self.settings.limits.time;
            let deadline = started.elapsed.saturating_add(limit);
            if now > deadline {
                let error = SourceError::TimedOut { limit };
                state.timed_out = true;
                result.series_ended = state.publish_failure(started, &self.settings);
                self.record_poll(&mut state, limit, Err(&error));
                result.timed_out = Some((started, limit, error));
            } else {
                result.next_check = Some(deadline);
            }
        }
        if let Some(last_success) = state.last_success.filter(|_| !state.status.stale) {
            let stale_at = last_success.elapsed.saturating_add(self.settings.stale_timeout());
            if now > stale_at {
                state.status.stale = true;
                if let Some(series) = &mut state.series {
                    series.suspend();
                }
                result.series_ended = true;
            } else {
                result.next_check =
                    Some(result.next_check.map_or(stale_at, |deadline| deadline.min(stale_at)));
            }
        }
        result
    }

    /// Updates the self-monitoring gauges before a snapshot. That snapshot will include the last
    /// poll, so this also clears `awaits_snapshot`.
    pub(super) fn update_gauges(&self, now: Duration) {
        let state = self.state.lock();
        self.awaits_snapshot.store(false, Ordering::Relaxed);
        if !state.removed
            && let Some(metrics) = &state.metrics
        {
            let age = state.last_success.map(|started| now.saturating_sub(started.elapsed));
            let series = state.series.as_ref().map_or(0, SourceSeries::len);
            metrics.set_gauges(state.status.up, age, series);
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
        state.removed = true;
        state.condition = None;
        state.end_series()
    }

    pub(super) fn status(&self, now: Duration) -> SourceStatus {
        let state = self.state.lock();
        SourceStatus {
            age: state.last_success.map(|started| now.saturating_sub(started.elapsed)),
            series: state.series.as_ref().map_or(0, SourceSeries::len),
            ..state.status.clone()
        }
    }
}

impl State {
    /// Schedules the next poll. Polls stay on a fixed schedule, whether or not they succeed. If
    /// the poll that has just ended started early, or at least one interval late, the schedule
    /// restarts from that poll's start, `started`.
    fn schedule_next_poll(&mut self, started: Duration, interval: Duration, is_manual_clock: bool) {
        let next = self.next_poll_at.saturating_add(interval);
        self.next_poll_at = if self.status.polls == 0 && !is_manual_clock {
            // Shorten the first interval at random, to spread out sources that started together.
            started.saturating_add(with_jitter(interval))
        } else if (self.next_poll_at..next).contains(&started) {
            next
        } else {
            started.saturating_add(interval)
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
    fn publish_failure(&mut self, started: Moment, settings: &PollSettings) -> bool {
        let ends_series = settings.stale_after.is_none();
        let series = if ends_series { &mut self.series } else { &mut self.separate_up };
        if let Some(series) = series {
            series.record_failure(started.unix, settings.up_metric.then_some(false));
        }
        ends_series && !std::mem::replace(&mut self.status.stale, true)
    }

    /// Publishes the samples of a successful poll, and reports the series that were left out.
    /// `oversized` is the number of series that `Samples::drop_oversized` has already removed.
    fn publish_success(
        &mut self,
        started: Moment,
        samples: &Samples,
        oversized: u64,
        settings: &PollSettings,
    ) {
        // `up` is published once: in `separate_up` if that exists, and otherwise with the samples.
        let mut up = settings.up_metric.then_some(true);
        if let Some(separate) = &mut self.separate_up {
            separate.update(started.unix, &Samples::new(), up.take());
        }
        let update = |series: &mut SourceSeries| series.update(started.unix, samples, up);
        let mut left_out = self.series.as_mut().map_or_else(LeftOutSeries::default, update);
        let too_long = || "a name or label is too long, or there are too many labels".to_owned();
        left_out.add(LeftOutReason::Invalid, oversized, too_long);
        for error in samples.malformed() {
            left_out.add(LeftOutReason::Malformed, 1, || error.to_string());
        }
        self.last_success = Some(started);
        self.status.last_good = Some(started.unix);
        self.status.stale = false;
        let reasons =
            left_out.by_reason.iter().filter_map(|(count, error)| Some((*count, error.clone()?)));
        self.status.left_out = reasons.collect();
        if let Some(metrics) = &self.metrics {
            metrics.record_left_out(&left_out);
        }
    }

    /// Reports monitoring as degraded if the last poll failed or series were left out.
    fn report_problems(&self) {
        let Some(condition) = &self.condition else { return };
        let SourceStatus { name, problem, left_out, .. } = &self.status;
        match (problem, left_out.first()) {
            (Some(problem), _) => {
                condition.raise(Level::Warn, format_args!("source {name:?}: {problem}"));
            }
            (None, Some((count, reason))) => {
                let message = format!("source {name:?}: {count} series left out: {reason}");
                condition.raise(Level::Warn, message);
            }
            (None, None) => condition.clear(),
        }
    }
}

tachometer_engine::debug! { PolledSource { name } }
