//! One source of a set: its polls, its status between them, and its series.
//!
//! A poll has three steps. It begins ([`PolledSource::begin`]: from now on its time runs), the source is asked without any lock but the
//! one that makes it one thread at a time, and it ends ([`PolledSource::end`]). Whoever looks in between ([`PolledSource::check`]) may find
//! that its time is over: then the poll has failed, and what it still gives counts for nothing. The lock of the standing is held
//! for each step, so a poll is told of once.

use super::own::{OwnSource, Sources};
use super::series::{DropReason, LeftOut, SourceSeries};
use super::{PollSettings, Samples, Source, SourceError, SourceStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tachometer_engine::Moment;
use tachometer_engine::Registry;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;
use tachometer_net::retry::Backoff;

pub(super) struct PolledSource {
    pub(super) name: String,
    pub(super) settings: PollSettings,
    /// The source; held while it is polled.
    pub(super) call: Mutex<Box<dyn Source>>,
    standing: Mutex<Standing>,
    pub(super) own: OwnSource,
    /// Whether the last poll's result is waiting for a snapshot.
    is_unseen: AtomicBool,
}

#[derive(Debug)]
struct Standing {
    /// When the poll began that is under way.
    asked: Option<Moment>,
    /// Its time is over: it has failed already.
    hangs: bool,
    /// It was removed: nothing counts any more.
    removed: bool,
    last_good: Option<Moment>,
    /// As after the last poll: without what changes between polls.
    status: SourceStatus,
    /// When the next poll is due, on the engine's monotonic clock.
    due: Duration,
    /// The source of the random offset of the schedule.
    jitter: Backoff,
    shown: Option<SourceSeries>,
    /// The `up` series, if the other series outlive a failed poll.
    separate_up: Option<SourceSeries>,
    /// `None` once it was removed, or if the caller reports problems.
    condition: Option<Condition>,
}

#[derive(Debug, Default)]
pub(super) struct Found {
    /// The poll under way has no time left: when it began, how long that is, and the error.
    pub(super) hangs: Option<(Moment, Duration, SourceError)>,
    /// Its series have ended.
    pub(super) ended: bool,
    /// When there is something to see again, on the engine's monotonic clock.
    pub(super) next: Option<Duration>,
}

impl PolledSource {
    pub(super) fn new(
        source: Box<dyn Source>,
        settings: PollSettings,
        registry: &Registry,
        own: Option<&Sources>,
        engine: &EngineHandle,
        reports: bool,
    ) -> PolledSource {
        let name = source.name().to_owned();
        let shown = settings
            .shown
            .then(|| SourceSeries::new(registry, &name, &settings, source.is_distinct()));
        let interval = settings.interval;
        let is_separate = settings.up_metric && settings.stale_after.is_some();
        let standing = Standing {
            asked: None,
            hangs: false,
            removed: false,
            last_good: None,
            status: SourceStatus { name: name.clone(), stale: true, ..SourceStatus::default() },
            due: engine.now().elapsed,
            jitter: Backoff::new(interval, interval),
            separate_up: shown.as_ref().filter(|_| is_separate).map(SourceSeries::for_up),
            shown,
            condition: reports
                .then(|| engine.condition(Part::Source, format!("source {name:?} has recovered"))),
        };
        PolledSource {
            own: OwnSource::new(own, &name),
            name,
            settings,
            call: Mutex::new(source),
            standing: Mutex::new(standing),
            is_unseen: AtomicBool::new(false),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Standing> {
        self.standing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When the next poll is due, on the engine's monotonic clock.
    pub(super) fn due(&self) -> Duration {
        self.lock().due
    }

    pub(super) fn is_asked(&self) -> bool {
        self.lock().asked.is_some()
    }

    /// Whether no snapshot has been taken since the last poll changed the series.
    pub(super) fn is_unseen(&self) -> bool {
        self.is_unseen.load(Ordering::Relaxed)
    }

    /// A poll begins; `false` if the source was removed.
    pub(super) fn begin(&self, now: Moment) -> bool {
        let mut standing = self.lock();
        if !standing.removed {
            standing.asked = Some(now);
            standing.hangs = false;
        }
        !standing.removed
    }

    /// Completes the poll that began. Returns its start, duration and result, and whether it ended the series; or `None` if it
    /// was already reported as timed out, or the source was removed. `steady` disables the random offset of the schedule.
    pub(super) fn end(
        &self,
        now: Moment,
        result: Result<Samples, SourceError>,
        steady: bool,
    ) -> Option<(Moment, Duration, Result<Samples, SourceError>, bool)> {
        let mut standing = self.lock();
        let asked = standing.asked.take()?;
        let hung = std::mem::take(&mut standing.hangs);
        let took = now.elapsed.saturating_sub(asked.elapsed);
        if standing.removed {
            return None;
        }
        let limits = &self.settings.limits;
        let mut result = match result {
            _ if took > limits.time => Err(SourceError::TimedOut { limit: limits.time }),
            Ok(samples) if samples.weight() > limits.series => {
                let series = samples.weight();
                Err(SourceError::TooManySeries { series, limit: limits.series })
            }
            result => result,
        };
        standing.schedule(asked.elapsed, self.settings.interval, steady);
        if hung {
            return None;
        }
        let ended = match &mut result {
            Ok(samples) => {
                samples.remove_empty_labels();
                let oversized = samples.drop_oversized();
                let left_out = standing.good(asked, samples, oversized, &self.settings);
                self.own.left_out(left_out.counts.iter().map(|count| count.0));
                false
            }
            Err(_) => standing.failed(asked, &self.settings),
        };
        self.is_unseen.store(standing.shown.is_some(), Ordering::Relaxed);
        standing.count(took, result.as_ref().err());
        self.own.polled(took, result.as_ref().err());
        let problem = result.as_ref().map_or_else(Some, |samples| samples.malformed().next());
        standing.status.problem = problem.map(ToString::to_string);
        self.own.tell(standing.status.problem.as_deref());
        standing.report();
        Some((asked, took, result, ended))
    }

    /// Looks whether a poll's time or that of the series is over.
    pub(super) fn check(&self, now: Duration) -> Found {
        let mut standing = self.lock();
        let mut found = Found::default();
        if standing.removed {
            return found;
        }
        if let Some(asked) = standing.asked.filter(|_| !standing.hangs) {
            let limit = self.settings.limits.time;
            let end = asked.elapsed.saturating_add(limit);
            if now > end {
                let error = SourceError::TimedOut { limit };
                standing.hangs = true;
                found.ended = standing.failed(asked, &self.settings);
                self.is_unseen.store(standing.shown.is_some(), Ordering::Relaxed);
                standing.count(limit, Some(&error));
                self.own.polled(limit, Some(&error));
                standing.status.problem = Some(error.to_string());
                self.own.tell(standing.status.problem.as_deref());
                standing.report();
                found.hangs = Some((asked, limit, error));
            } else {
                found.next = Some(end);
            }
        }
        if let Some(good) = standing.last_good.filter(|_| !standing.status.stale) {
            let end = good.elapsed.saturating_add(self.settings.stale());
            if now > end {
                standing.status.stale = true;
                standing.shown.iter_mut().for_each(SourceSeries::interrupt);
                found.ended = true;
            } else {
                found.next = Some(found.next.map_or(end, |other| other.min(end)));
            }
        }
        found
    }

    /// Before a generation.
    pub(super) fn show(&self, now: Duration) {
        let standing = self.lock();
        self.is_unseen.store(false, Ordering::Relaxed);
        if !standing.removed {
            let age = standing.last_good.map(|good| now.saturating_sub(good.elapsed));
            let series = standing.shown.as_ref().map_or(0, SourceSeries::len);
            self.own.show(standing.status.up && !standing.hangs, age, series);
        }
    }

    /// Ends its series in a forked child, where nobody polls it.
    pub(super) fn end_in_child(&self) {
        if let Ok(mut standing) = self.standing.try_lock() {
            standing.end_series();
        }
    }

    /// Ends its series, for good. Returns whether there were any to end.
    pub(super) fn remove(&self) -> bool {
        let mut standing = self.lock();
        (standing.removed, standing.condition) = (true, None);
        standing.end_series()
    }

    pub(super) fn status(&self, now: Duration) -> SourceStatus {
        let standing = self.lock();
        SourceStatus {
            up: standing.status.up && !standing.hangs,
            age: standing.last_good.map(|good| now.saturating_sub(good.elapsed)),
            series: standing.shown.as_ref().map_or(0, SourceSeries::len),
            ..standing.status.clone()
        }
    }
}

impl Standing {
    /// Sets when the next poll is due, after one that started at `asked`. Polls keep their phase, whether or not they succeed.
    fn schedule(&mut self, asked: Duration, interval: Duration, steady: bool) {
        let next = self.due.saturating_add(interval);
        self.due = if self.status.polls == 0 && !steady {
            // Spreads out sources that started together.
            asked.saturating_add(self.jitter.part_of(interval))
        } else if (self.due..next).contains(&asked) {
            next
        } else {
            asked.saturating_add(interval)
        };
    }

    /// Ends all series, including `up`. Returns whether the source was not stale before.
    fn end_series(&mut self) -> bool {
        self.shown.iter_mut().chain(&mut self.separate_up).for_each(SourceSeries::end);
        !std::mem::replace(&mut self.status.stale, true)
    }

    /// Publishes a failed poll. Returns whether that ended the source's series.
    fn failed(&mut self, asked: Moment, settings: &PollSettings) -> bool {
        let ends = settings.stale_after.is_none();
        let shown = if ends { &mut self.shown } else { &mut self.separate_up };
        if let Some(shown) = shown {
            shown.fail(asked.unix, settings.up_metric.then_some(false));
        }
        ends && !std::mem::replace(&mut self.status.stale, true)
    }

    fn good(
        &mut self,
        asked: Moment,
        samples: &Samples,
        oversized: u64,
        settings: &PollSettings,
    ) -> LeftOut {
        let mut up = settings.up_metric.then_some(true);
        if let Some(separate) = &mut self.separate_up {
            separate.update(asked.unix, &Samples::new(), up.take());
        }
        let update = |shown: &mut SourceSeries| shown.update(asked.unix, samples, up);
        let mut left_out = self.shown.as_mut().map_or_else(LeftOut::default, update);
        let long = || "a name or label is too long, or there are too many labels".to_owned();
        left_out.add(DropReason::Invalid, oversized, long);
        for error in samples.malformed() {
            left_out.add(DropReason::Malformed, 1, || error.to_string());
        }
        self.last_good = Some(asked);
        self.status.last_good = Some(asked.unix);
        self.status.stale = false;
        let some = left_out.counts.iter().filter_map(|(n, first)| Some((*n, first.clone()?)));
        self.status.left_out = some.collect();
        left_out
    }

    /// Reports monitoring as degraded if the last poll failed or series were left out.
    fn report(&self) {
        let Some(condition) = &self.condition else { return };
        let SourceStatus { name, problem, left_out, .. } = &self.status;
        match (problem, left_out.first()) {
            (Some(problem), _) => {
                condition.raise(Level::Warn, format_args!("source {name:?}: {problem}"));
            }
            (None, Some((count, why))) => {
                let what = format!("source {name:?}: {count} series left out: {why}");
                condition.raise(Level::Warn, what);
            }
            (None, None) => condition.clear(),
        }
    }

    fn count(&mut self, took: Duration, error: Option<&SourceError>) {
        let status = &mut self.status;
        status.polls += 1;
        status.failures += u64::from(error.is_some());
        (status.took, status.up, status.error) = (took, error.is_none(), error.cloned());
    }
}

tachometer_engine::debug! { PolledSource { name } }
