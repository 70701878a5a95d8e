//! A set of sources. Each is polled on its own thread, and a watchdog thread detects timeouts and
//! stale series. With a manual clock there are no threads: the application polls with
//! [`Sources::poll_due`], and both that method and each snapshot do the watchdog's checks.

use super::metrics;
use super::polled::{CompletedPoll, PolledSource};
use super::{KillSwitch, PollSettings, Polled, Receiver, Source, SourceError, SourceStatus};
use crate::limits::{MAX_SOURCE_NAME_BYTES, MAX_SOURCES};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_engine::adapter::add_weak_collector;
use tachometer_engine::external::needs_scrape_times;
use tachometer_engine::runtime::{EngineExt as _, EngineHandle, Subscriber, register_self_metrics};
use tachometer_engine::{Engine, Error, Moment, Registry, Snapshot};
use tachometer_net::caller::Caller;
use tachometer_support::sync::Mutex;

/// A set of sources that are polled concurrently. See the [module documentation](super).
///
/// Clones share the same set. When the last clone is dropped, polling stops and the sources' series
/// end. [`Engine::shutdown`] also stops the polling. Either kills the commands that are running.
///
/// # Series that return or change
///
/// A counter or histogram continues from its last value after failed polls, or after up to 240
/// successful polls that omit it. A source remembers 10,000 omitted series, or as many as its
/// largest poll had, and logs a warning if it has more. If the value has fallen, a push target that
/// sends deltas sends the whole value. As in Prometheus, a series that was created anew and has
/// already reached its earlier value is taken to continue. For an included registry or an
/// observable instrument, each snapshot is a poll.
///
/// When a source changes its filter, format or buckets, deltas count each value of a histogram
/// once. For that one poll, their buckets are estimated, and the history may have no increase. Only
/// a lower count is then a reset.
#[derive(Clone)]
#[must_use = "polling stops when the last clone is dropped"]
pub struct Sources {
    shared: Arc<SourceSet>,
    guard: Arc<StopGuard>,
}

/// A builder for [`Sources`].
#[must_use = "nothing is polled until `start`"]
#[derive(Default)]
pub struct SourcesBuilder {
    sources: Vec<(Box<dyn Source>, PollSettings)>,
    receivers: Vec<Arc<dyn Receiver>>,
    /// Whether the builder came from [`unreported_sources`].
    caller_reports_failures: bool,
}

/// The state that the `Sources` handles share with the polling threads and the watchdog.
pub(super) struct SourceSet {
    /// A weak handle, so that the sources do not keep the engine running.
    engine: EngineHandle,
    registry: Registry,
    entries: Mutex<Vec<Arc<PolledSource>>>,
    receivers: Vec<Arc<dyn Receiver>>,
    caller_reports_failures: bool,
    /// `None` if self-monitoring is disabled.
    metrics: Option<metrics::Sources>,
    /// The thread that detects timeouts and stale series.
    watchdog: OnceLock<Caller>,
}

/// Ends the series and stops the threads when the last [`Sources`] handle is dropped.
struct StopGuard {
    shared: Arc<SourceSet>,
    /// Each source's name and polling thread. Dropping a `Caller` stops its thread.
    pollers: Mutex<Vec<(String, Caller)>>,
}

/// Returns a builder for sources whose failures are neither logged nor shown in health reports. Use
/// it if the caller logs failures and raises alerts itself. The counter of a reason for failures or
/// left-out series then appears only once that reason has occurred.
pub fn unreported_sources() -> SourcesBuilder {
    SourcesBuilder { caller_reports_failures: true, ..Sources::builder() }
}

impl SourcesBuilder {
    /// Adds a source to poll with the given settings.
    pub fn source(mut self, source: impl Source + 'static, settings: PollSettings) -> Self {
        self.sources.push((Box::new(source), settings));
        self
    }

    /// Adds a receiver, which gets the result of every poll.
    pub fn receiver(mut self, receiver: impl Receiver + 'static) -> Self {
        self.receivers.push(Arc::new(receiver));
        self
    }

    /// Starts polling. Each source is polled immediately, and then at its interval.
    ///
    /// The sources do not keep `engine` running. If `engine` records self-monitoring metrics, the
    /// `tachometer_source_*` metrics are added to the same registry.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Sources::add`]. Also returns an error if the engine is not
    /// running, or if one of the `tachometer_source_*` metrics is already registered with a
    /// different definition.
    pub fn start(self, engine: &Engine) -> Result<Sources, Error> {
        if !engine.is_running() {
            let reason = "sources need a running engine; start one first";
            return Err(Error::NotRunning(reason));
        }
        let shared = Arc::new(SourceSet {
            engine: engine.handle(),
            registry: engine.registry().clone(),
            entries: Mutex::default(),
            receivers: self.receivers,
            caller_reports_failures: self.caller_reports_failures,
            metrics: register_self_metrics(engine.registry(), metrics::Sources::register)?,
            watchdog: OnceLock::new(),
        });
        let guard = Arc::new(StopGuard { shared: shared.clone(), pollers: Mutex::default() });
        let sources = Sources { shared: shared.clone(), guard };
        if !shared.engine.is_manual() {
            let set = shared.clone();
            // The thread waits for the delay that `check` returns, and exits on `None`.
            let check = move || set.engine.if_alive().map(|_| set.check_deadlines());
            let watchdog = Caller::start("tachometer-sources", "start the sources' thread", check)?;
            let _ = shared.watchdog.set(watchdog);
        }
        for (source, settings) in self.sources {
            sources.add(source, settings)?;
        }
        add_weak_collector(engine.registry(), &shared, SourceSet::before_snapshot);
        let subscriber = Arc::downgrade(&shared);
        shared.engine.subscribe_without_increases(subscriber);
        Ok(sources)
    }
}

impl Sources {
    /// Returns a builder with no sources.
    pub fn builder() -> SourcesBuilder {
        SourcesBuilder::default()
    }

    /// Adds a source and starts polling it.
    ///
    /// # Errors
    ///
    /// Returns an error if:
    ///
    /// - the source's name is empty, too long or already in use;
    /// - a setting is invalid;
    /// - the set already has [`MAX_SOURCES`](crate::limits::MAX_SOURCES) sources;
    /// - the operating system cannot start a thread.
    pub fn add(&self, source: impl Source + 'static, settings: PollSettings) -> Result<(), Error> {
        let shared = &self.shared;
        // The engine is inherited if this process is a forked child.
        if shared.engine.is_inherited() {
            return Err(Error::NotRunning("these sources belong to the parent process"));
        }
        let name = source.name().to_owned();
        let invalid = |reason: String| Err(Error::InvalidSetting { setting: "source", reason });
        if name.is_empty() || name.len() > MAX_SOURCE_NAME_BYTES {
            let bytes = name.len();
            let limit = MAX_SOURCE_NAME_BYTES;
            return invalid(format!("the name must have 1 to {limit} bytes, but has {bytes}"));
        }
        super::check_settings(&settings, &name)?;
        let entry = {
            let mut entries = shared.entries.lock();
            if entries.iter().any(|entry| entry.name == name) {
                return invalid(format!(
                    "the name {name:?} is used twice; give each source a unique name"
                ));
            }
            if entries.len() >= MAX_SOURCES {
                return Err(Error::TooMany {
                    what: "sources".to_owned(),
                    limit: MAX_SOURCES,
                    advice: "combine several endpoints in one source, or poll some from another process",
                });
            }
            let entry = Arc::new(PolledSource::new(
                Box::new(source),
                settings,
                &shared.registry,
                shared.metrics.as_ref(),
                &shared.engine,
                !shared.caller_reports_failures,
            ));
            entries.push(entry.clone());
            entry
        };
        if shared.engine.is_manual() {
            return Ok(());
        }
        let set = shared.clone();
        let poll = move || {
            let is_wanted = set.engine.if_alive().is_some() && !entry.kill_switch.is_tripped();
            is_wanted.then(|| set.poll_if_due(&entry))
        };
        match Caller::start("tachometer-source", "start a source's thread", poll) {
            Ok(poller) => self.guard.pollers.lock().push((name, poller)),
            Err(error) => {
                shared.entries.lock().retain(|entry| entry.name != name);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Stops polling a source and ends its series. Returns `false` if there is no source with that
    /// name.
    ///
    /// The result of a poll in progress is discarded, and its command is killed.
    pub fn remove(&self, name: &str) -> bool {
        if self.shared.engine.is_inherited() {
            return false;
        }
        let mut entries = self.shared.entries.lock();
        let Some(index) = entries.iter().position(|entry| entry.name == name) else { return false };
        let entry = entries.remove(index);
        drop(entries);
        self.shared.end_series(&entry);
        KillSwitch::trip([&entry.kill_switch]);
        let mut pollers = self.guard.pollers.lock();
        let index = pollers.iter().position(|(source_name, _)| source_name == name);
        let poller = index.map(|index| pollers.swap_remove(index));
        // Dropping the poller may wait for its thread to exit, so release the lock first.
        drop(pollers);
        drop(poller);
        true
    }

    /// Returns the names of all sources, in the order in which they were added.
    pub fn names(&self) -> Vec<String> {
        self.shared.entries().iter().map(|entry| entry.name.clone()).collect()
    }

    /// Returns the status of each source, in the order in which they were added.
    pub fn status(&self) -> Vec<SourceStatus> {
        let now = self.shared.engine.now().elapsed;
        self.shared.entries().iter().map(|entry| entry.status(now)).collect()
    }

    /// Polls the sources that are due by the engine's clock, sequentially, on the calling thread.
    ///
    /// Use this when the engine has a manual clock, in which case sources have no threads. With any
    /// other engine, this method does nothing.
    ///
    /// If a source never returns, neither does this method. A poll that exceeds its timeout, as
    /// measured by the engine's clock, still counts as failed.
    pub fn poll_due(&self) {
        if self.shared.engine.is_manual() {
            let now = self.shared.engine.now().elapsed;
            let entries = self.shared.entries();
            for entry in entries.iter().filter(|entry| entry.next_poll_at() <= now) {
                self.shared.poll(entry);
            }
            self.shared.check_deadlines();
        }
    }

    /// Polls all sources immediately and sequentially, on the calling thread. Sources that are
    /// already being polled are skipped.
    pub fn poll_all(&self) {
        for entry in self.shared.entries() {
            self.shared.poll(&entry);
        }
        self.shared.check_deadlines();
    }
}

/// Begins a poll of the source `name` as its thread would, but does not call the source yet. With
/// a manual clock, this lets polls overlap. Does nothing if there is no such source.
pub fn begin_poll(sources: &Sources, name: &str) {
    let set = &sources.shared;
    if let Some(entry) = set.entries().iter().find(|entry| entry.name == name) {
        set.store_last_poll(entry);
        entry.begin_poll(set.engine.now());
    }
}

/// Calls the source `name`, and ends the poll that [`begin_poll`] began.
pub fn finish_poll(sources: &Sources, name: &str) {
    let set = &sources.shared;
    if let Some(entry) = set.entries().iter().find(|entry| entry.name == name) {
        set.finish_poll(entry, &mut **entry.source.lock());
    }
}

impl SourceSet {
    /// Returns a copy of the list of sources, or an empty list in a forked child.
    fn entries(&self) -> Vec<Arc<PolledSource>> {
        if self.engine.is_inherited() {
            // In a forked child, the lock may be held by a thread that no longer exists.
            return Vec::new();
        }
        self.entries.lock().clone()
    }

    /// Polls one source, unless it is already being polled.
    fn poll(&self, entry: &PolledSource) {
        let Some(mut source) = entry.source.try_lock() else { return };
        if entry.begin_poll(self.engine.now()) {
            self.finish_poll(entry, &mut **source);
        }
    }

    /// Calls the `source` of an entry whose poll has begun, and publishes the result.
    fn finish_poll(&self, entry: &PolledSource, source: &mut dyn Source) {
        self.schedule_watchdog(entry);
        let limits = entry.settings.limits;
        let poll = || entry.kill_switch.control(|| source.poll(&limits));
        let result = catch_unwind(AssertUnwindSafe(poll));
        let result = result.unwrap_or(Err(SourceError::Panicked));
        let completed = entry.finish_poll(self.engine.now(), result, self.engine.is_manual());
        self.schedule_watchdog(entry);
        if let Some(CompletedPoll { started_at: time, took, result, series_ended }) = completed {
            let polled = Polled { source: &entry.name, time, took, outcome: result.as_ref() };
            self.notify_receivers(entry, |receiver| receiver.polled(&polled));
            if series_ended {
                self.notify_ended(entry, time);
            }
        }
    }

    /// Handles timeouts and stale series. Returns the time until the next check.
    fn check_deadlines(&self) -> Duration {
        let now = self.engine.now();
        let mut delay = MAX_SLEEP;
        for entry in self.entries() {
            let result = entry.check_deadlines(now.elapsed);
            if let Some(deadline) = result.next_check {
                delay = delay.min(deadline.saturating_sub(now.elapsed) + DEADLINE_MARGIN);
            }
            if let Some(time) = result.timed_out_poll_start {
                let took = entry.settings.limits.time;
                let error = SourceError::TimedOut { limit: took };
                let polled = Polled { source: &entry.name, time, took, outcome: Err(&error) };
                self.notify_receivers(&entry, |receiver| receiver.polled(&polled));
            }
            if result.series_ended {
                self.notify_ended(&entry, now);
            }
        }
        delay
    }

    /// Stops polling all sources, and kills their commands.
    fn stop_polling(&self) {
        let entries = self.entries();
        // This comes first, so that a killed command is not reported as a failure.
        for entry in &entries {
            entry.stop_polling();
        }
        KillSwitch::trip(entries.iter().map(|entry| &entry.kill_switch));
    }

    /// Ends the series of a source that is removed.
    fn end_series(&self, entry: &PolledSource) {
        if entry.mark_removed() {
            self.notify_ended(entry, self.engine.now());
        }
    }

    fn notify_ended(&self, entry: &PolledSource, now: Moment) {
        self.notify_receivers(entry, |receiver| receiver.ended(&entry.name, now));
    }

    fn notify_receivers(&self, entry: &PolledSource, call: impl Fn(&dyn Receiver)) {
        for receiver in &self.receivers {
            if catch_unwind(AssertUnwindSafe(|| call(&**receiver))).is_err() {
                entry.record_receiver_panic();
            }
        }
    }

    /// Updates the sources' self-monitoring gauges. With a manual clock, also does the watchdog's
    /// checks.
    fn before_snapshot(&self) {
        if self.engine.is_inherited() {
            // Sources are not polled in a forked child, so end their series. Do not block: a lock
            // held at the time of the fork is never released.
            if let Some(entries) = self.entries.try_lock() {
                for entry in entries.iter() {
                    entry.end_series_in_forked_child();
                }
            }
            return;
        }
        if self.engine.is_manual() {
            self.check_deadlines();
        }
        let now = self.engine.now().elapsed;
        for entry in self.entries() {
            entry.update_gauges(now);
        }
    }

    /// Polls a source if it is due. Returns the time until the next poll.
    fn poll_if_due(&self, entry: &PolledSource) -> Duration {
        let until_due =
            || entry.next_poll_at().saturating_sub(self.engine.now().elapsed).min(MAX_SLEEP);
        if until_due().is_zero() {
            self.store_last_poll(entry);
            self.poll(entry);
            // While another thread polls the source, `until_due` stays zero. Wait briefly instead
            // of spinning.
            if entry.is_polling() {
                return BUSY_RETRY_DELAY;
            }
        }
        until_due()
    }

    /// Takes a snapshot if none has included the last poll of `entry` yet. The history would
    /// otherwise miss that poll, because the next one replaces it.
    fn store_last_poll(&self, entry: &PolledSource) {
        if entry.awaits_snapshot()
            && entry.settings.interval >= self.engine.interval().min(MIN_FORCED_SNAPSHOT_INTERVAL)
            && needs_scrape_times(&self.registry)
        {
            self.engine.refresh();
        }
    }

    /// Schedules the watchdog for no later than the earliest time at which `entry` can time out or
    /// become stale.
    fn schedule_watchdog(&self, entry: &PolledSource) {
        if let Some(watchdog) = self.watchdog.get() {
            let settings = &entry.settings;
            let delay = settings.limits.time.min(settings.stale_timeout());
            watchdog.call_within(delay + DEADLINE_MARGIN);
        }
    }
}

/// A program may exit right after [`Engine::shutdown`], without dropping its sources.
impl Subscriber for SourceSet {
    fn published(&self, _: &Snapshot) {}

    fn finish(&self, _: Duration) -> bool {
        self.stop_polling();
        true
    }
}

/// The longest that a thread sleeps before it checks whether the engine still exists.
const MAX_SLEEP: Duration = Duration::from_secs(3_600);
/// How long after a deadline the watchdog wakes. A check at exactly the deadline would be too
/// early, because a deadline expires only once the clock has passed it.
const DEADLINE_MARGIN: Duration = Duration::from_millis(1);
/// Limits how often a source forces a snapshot for the history. A source whose poll interval is
/// below both this value and the engine's snapshot interval never forces one.
const MIN_FORCED_SNAPSHOT_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait before retrying a source that another thread is polling.
const BUSY_RETRY_DELAY: Duration = Duration::from_millis(5);

impl Drop for StopGuard {
    fn drop(&mut self) {
        // In a forked child, `entries()` returns an empty list, so this loop takes no lock.
        for entry in self.shared.entries() {
            self.shared.end_series(&entry);
        }
        self.shared.stop_polling();
        if let Some(watchdog) = self.shared.watchdog.get() {
            watchdog.stop();
        }
    }
}

impl fmt::Debug for Sources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sources").field("names", &self.names()).finish_non_exhaustive()
    }
}

impl fmt::Debug for SourcesBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.sources.iter().map(|(source, _)| source.name()).collect();
        f.debug_struct("SourcesBuilder").field("sources", &names).finish_non_exhaustive()
    }
}
