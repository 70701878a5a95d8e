//! The engine: a background thread that turns what all threads recorded into a snapshot each interval, and on demand.
//!
//! One generation at a time: lock the engine's state, make it (see `generation`), publish it. A request for a fresh snapshot
//! makes the generation on the calling thread, or takes another thread's whose cut began after the request: requests are
//! coalesced.

use super::alarm::{Alarm, Sleeper};
use super::callbacks::{Callbacks, is_helper_of};
use super::generation::{Generation, Generations};
use super::losses::Losses;
use super::own::OwnMetrics;
use super::pulse::{Pulse, Vital};
use super::stragglers::Stragglers;
use super::subscribe::{Subscriber, Subscribers};
use super::time::{Clock, EngineClock, ManualClock, Moment};
use crate::budget::processor::{self, KINDS, Processor, Work, Working};
use crate::degraded::Conditions;
use crate::limits::{CLOCK_PATIENCE, DEFAULT_CUT_TIMEOUT, DEFAULT_INTERVAL, MIN_INTERVAL};
use crate::record::clock;
use crate::registry::layout::Labels;
use crate::registry::{Kind, Registry, checked_labels};
use crate::tell::{Level, settle, tell};
use crate::thread::OwnThread;
use crate::{Error, Snapshot};
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use tachometer_kernel::locks;
use tachometer_kernel::publish::Publisher;
use tachometer_kernel::sync::{Ordering, fence};

/// Merges the updates of all threads into snapshots, periodically on a background thread and on demand.
///
/// A registry has at most one running engine. Dropping the engine takes a final snapshot and stops it.
///
/// ```
/// use tachometer::{Engine, Registry};
/// let registry = Registry::new();
/// let requests = registry.counter("requests_total", "Requests.")?;
/// let engine = Engine::builder().registry(&registry).start()?;
/// requests.add(2);
/// assert_eq!(engine.refresh().counter("requests_total")?, 2);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
#[must_use = "the engine stops when it is dropped"]
pub struct Engine {
    pub(super) core: Arc<Core>,
    /// None for an engine that is driven by hand.
    thread: OwnThread,
}

/// A builder for an [`Engine`].
#[derive(Debug)]
#[must_use = "the engine does not run until `start` is called"]
pub struct EngineBuilder {
    registry: Registry,
    interval: Duration,
    cut_timeout: Duration,
    labels: Vec<(String, String)>,
    clock: Option<ManualClock>,
    own_metrics: Option<bool>,
}

/// What the engine's thread and its handles share.
#[derive(Debug)]
pub(super) struct Core {
    pub(super) registry: Registry,
    pub(super) interval: Duration,
    pub(super) clock: Arc<EngineClock>,
    own: Option<OwnMetrics>,
    /// How the thread does; `None` for an engine that is driven by hand.
    pub(super) pulse: Option<Arc<Pulse>>,
    pub(super) conditions: Arc<Conditions>,
    /// The fork generation that the engine belongs to.
    pub(super) born: u64,
    pub(super) publisher: Arc<Publisher<Snapshot>>,
    pub(super) subscribers: Subscribers,
    making: Mutex<Making>,
    /// Generations whose cut has begun.
    begun: AtomicU64,
    alarm: Arc<Alarm>,
    /// Whether the last generation was made. Set under `making`.
    closed: AtomicBool,
}

/// What making a generation needs to itself.
#[derive(Debug)]
struct Making {
    generations: Generations,
    /// The value of `begun` for the generation that was published last.
    made: u64,
    /// Jumps of the wall's clock that were seen, and when one was told last.
    jumps: u64,
    told: Option<Duration>,
    /// Processor time of the process that was counted.
    spent: [Duration; KINDS],
    stragglers: Stragglers,
    losses: Losses,
}

impl Making {
    /// Tells of it if the wall's clock has jumped, at most one in so long as it takes to follow it.
    fn tell_jump(&mut self, (jumps, off): (u64, f64), now: Duration) {
        let is_new = std::mem::replace(&mut self.jumps, jumps) != jumps;
        if !is_new || self.told.is_some_and(|told| now.saturating_sub(told) < CLOCK_PATIENCE) {
            return;
        }
        self.told = Some(now);
        let so =
            format!("metric timestamps follow the change only if it lasts for {CLOCK_PATIENCE:?}");
        tell(Level::Warn, format_args!("the system clock jumped and is now {off:+.0} s off: {so}"));
    }
}

impl Engine {
    /// Returns a builder with the default settings.
    pub fn builder() -> EngineBuilder {
        EngineBuilder {
            registry: Registry::global().clone(),
            interval: DEFAULT_INTERVAL,
            cut_timeout: DEFAULT_CUT_TIMEOUT,
            labels: Vec::new(),
            clock: None,
            own_metrics: None,
        }
    }

    /// Returns the latest snapshot without blocking.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.core.publisher.latest()
    }

    /// Takes a snapshot, which contains every update that happened before this call.
    ///
    /// The snapshot is built on the calling thread, which takes microseconds to milliseconds depending on the number of series
    /// and shards. If another thread starts a snapshot after this call begins, that snapshot may be returned instead.
    ///
    /// If the engine has stopped or was inherited through `fork`, this method returns its last snapshot.
    pub fn refresh(&self) -> Arc<Snapshot> {
        self.core.refresh()
    }

    /// Waits for a snapshot that meets `condition`, starting with the latest one. New snapshots arrive at the engine's interval.
    ///
    /// # Errors
    /// Returns an error if no snapshot meets the condition within `limit`.
    pub fn wait_for(
        &self,
        limit: Duration,
        condition: impl FnMut(&Snapshot) -> bool,
    ) -> Result<Arc<Snapshot>, Error> {
        self.core.publisher.wait(limit, condition).ok_or(Error::TimedOut(limit))
    }

    /// Returns the registry that this engine reads.
    pub fn registry(&self) -> &Registry {
        &self.core.registry
    }

    /// Returns the interval between snapshots.
    pub fn interval(&self) -> Duration {
        self.core.interval
    }

    /// Returns `true` if the engine has not been stopped and was started in this process, not inherited through `fork`.
    pub fn is_running(&self) -> bool {
        !self.core.is_stopped() && !self.core.is_foreign()
    }

    /// Stops the aggregator and returns a final snapshot.
    ///
    /// The snapshot contains every update that finished before this call. Later updates are not reported. Calling `stop` again
    /// returns the same snapshot.
    pub fn stop(&self) -> Arc<Snapshot> {
        if !self.thread.is_foreign() && self.core.pulse.as_ref().is_some_and(is_helper_of) {
            // The aggregator may be waiting for this callback.
            self.core.alarm.stop();
            return self.snapshot();
        }
        self.thread.stop(|| self.core.alarm.stop());
        if self.thread.is_foreign() || self.thread.is_current() {
            // A subscriber that stops the engine is part of a generation, which cannot wait for the last one.
            return self.snapshot();
        }
        // If the thread panicked, too.
        self.core.finish()
    }

    /// [Stops](Engine::stop) the engine and flushes everything attached to it. Call this before exiting without running
    /// destructors, for example with [`std::process::exit`].
    ///
    /// Histories are written and synced. Rules are evaluated, their state is saved, and their notifications are sent. Push
    /// targets receive their queued data. Returns `true` if all of this finished within `limit`. Unfinished work continues until
    /// the process exits.
    ///
    /// Without this call, such an exit loses the updates since the last snapshot and any data queued in memory. It is not needed
    /// if destructors run, as they do at the end of `main`. There is no `atexit` hook, because it would run concurrently with
    /// other threads and delay the exit by waiting for servers.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # let engine = tachometer::Engine::builder().start().unwrap();
    /// engine.shutdown(Duration::from_secs(5));
    /// std::process::exit(1);
    /// ```
    pub fn shutdown(&self, limit: Duration) -> bool {
        self.stop();
        let is_done = self.core.is_foreign() || self.core.subscribers.finish(limit);
        settle();
        is_done
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.stop();
    }
}

impl EngineBuilder {
    /// Takes snapshots of `registry` instead of the global registry.
    pub fn registry(mut self, registry: &Registry) -> Self {
        self.registry = registry.clone();
        self
    }

    crate::setters! {
        /// Sets the interval between snapshots. The default is one second.
        interval(interval: Duration) => interval;
        /// Sets how long the engine waits for a thread that is stuck inside an update or a group before it publishes an
        /// incomplete snapshot. The default is 100 ms. Time that the thread spends waiting for a CPU does not count, up to
        /// [`MAX_PREEMPTION`](crate::limits::MAX_PREEMPTION).
        cut_timeout(limit: Duration) => cut_timeout;
    }

    /// Adds a constant label, such as the node or cluster, to every series, including those of `static` handles. If a series has
    /// its own label with that name, its own label takes precedence.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.push((name.into(), value.into()));
        self
    }

    /// Uses the manual `clock` and starts no background thread, so only [`Engine::refresh`] takes snapshots.
    ///
    /// The same updates then produce the same snapshots in every run. The engine's own metrics are not deterministic, so they are
    /// disabled by default.
    pub fn manual(mut self, clock: &ManualClock) -> Self {
        self.clock = Some(clock.clone());
        self
    }

    /// Sets whether the engine records its own `tachometer_…` metrics in the registry. They are enabled by default, except with a
    /// manual clock.
    pub fn own_metrics(mut self, wanted: bool) -> Self {
        self.own_metrics = Some(wanted);
        self
    }

    /// Starts the engine.
    ///
    /// # Errors
    /// Returns an error if a setting is out of range, the registry already has a running engine, a constant label is invalid, or
    /// the background thread cannot be spawned.
    pub fn start(self) -> Result<Engine, Error> {
        let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
        if self.interval < MIN_INTERVAL {
            return invalid(
                "interval",
                format!("{:?} is below the minimum of {MIN_INTERVAL:?}", self.interval),
            );
        }
        let constant = checked_labels(self.labels, Kind::Histogram)?;
        locks::watch_forks();
        let base = self.registry.inner.claim_engine(locks::forks())?;
        // From here on, dropping the core gives the registry free again.
        let manual = self.clock.is_some();
        let clock = Arc::new(EngineClock::new(self.clock));
        let jumps = clock.jumps().0;
        let spent = Processor::now().work.map(|work| work.1);
        let pulse = (!manual).then(|| Arc::new(Pulse::new()));
        let conditions =
            Arc::new(Conditions::new(clock.clone(), self.interval, Some(&self.registry)));
        let generations = Generations {
            callbacks: Callbacks::new(pulse.clone(), &conditions),
            registry: self.registry.clone(),
            constant,
            cut_timeout: self.cut_timeout,
            started: clock.now(),
            layout: None,
            sources: Default::default(),
            base,
            spare: None,
            tells: false,
        };
        let mut core = Core {
            registry: self.registry,
            interval: self.interval,
            clock,
            own: None,
            pulse,
            born: locks::forks(),
            publisher: Arc::new(Publisher::new(Arc::new(Snapshot::none(Moment::default())))),
            subscribers: Subscribers::default(),
            making: Mutex::new(Making {
                generations,
                made: 0,
                jumps,
                told: None,
                spent,
                stragglers: Stragglers::default(),
                losses: Losses::new(&conditions),
            }),
            conditions,
            begun: AtomicU64::new(0),
            alarm: Arc::default(),
            closed: AtomicBool::new(false),
        };
        if self.own_metrics.unwrap_or(!manual) {
            core.own = Some(OwnMetrics::register(&core.registry)?);
        }
        let core = Arc::new(core);
        let own = core.clone();
        let thread = match manual {
            true => OwnThread::none(),
            false => {
                let attempt = "start the aggregator thread";
                OwnThread::spawn("tachometer", attempt, move || own.run())?
            }
        };
        Ok(Engine { core, thread })
    }
}

/// The first tick after `now`, where one was due at `due`, and how many were missed in between. Ticks stay whole intervals
/// apart, however many there have been.
fn next_tick(due: Instant, interval: Duration, now: Instant) -> (Option<Instant>, u64) {
    let (behind, interval_ns) =
        (now.saturating_duration_since(due).as_nanos(), interval.as_nanos());
    // No more than the time that the machine has been up, which fits.
    let since_last = Duration::from_nanos((behind % interval_ns) as u64);
    let next = now.max(due).checked_add(interval - since_last);
    (next, (behind / interval_ns) as u64)
}

thread_local! {
    pub(super) static IS_AGGREGATOR: Cell<bool> = const { Cell::new(false) };
}

/// Whether what this thread makes now is a snapshot of each interval's, and none that somebody asked for.
pub fn is_tick() -> bool {
    IS_AGGREGATOR.get()
}

impl Core {
    /// The aggregator's thread.
    fn run(&self) {
        IS_AGGREGATOR.set(true);
        let _watch = self.pulse.as_deref().map(Pulse::watch);
        clock::calibrate();
        let mut sleeper = Sleeper::new(self.alarm.clone());
        // None: further away than the clock can tell.
        let mut due = Instant::now().checked_add(self.interval);
        loop {
            if sleeper.sleep_until(due) {
                return;
            }
            self.generation();
            if let Some(pulse) = &self.pulse {
                pulse.beat();
            }
            processor::plan();
            clock::refine();
            let Some(tick) = due else { continue };
            let missed;
            (due, missed) = next_tick(tick, self.interval, Instant::now());
            if let (1.., Some(own)) = (missed, &self.own) {
                own.drop_ticks(missed);
            }
        }
    }

    /// The last generation, once; the thread has ended.
    fn finish(&self) -> Arc<Snapshot> {
        let making = self.lock();
        if self.is_stopped() {
            return self.publisher.latest();
        }
        // Still under the lock: a refresh that comes in between must not publish after the last.
        // Relaxed: read under the lock wherever it matters.
        self.closed.store(true, Ordering::Relaxed);
        let last = processor::last(|| self.make(making));
        self.leave();
        last
    }

    /// Gives the registry free, and the next engine what it goes on from.
    fn leave(&self) {
        let mut making = self.lock();
        making.generations.spare = None;
        making.generations.callbacks.stop();
        let base = making.generations.base.take();
        drop(making);
        self.registry.inner.release_engine(self.born, base);
    }

    fn is_stopped(&self) -> bool {
        // Relaxed: see `finish`.
        self.closed.load(Ordering::Relaxed)
    }

    /// Whether the engine belongs to the parent of this process.
    fn is_foreign(&self) -> bool {
        self.born != locks::forks()
    }

    /// See [`EngineHandle::subscribe`](super::handle::EngineHandle::subscribe).
    pub(super) fn subscribe(
        &self,
        subscriber: Weak<dyn Subscriber>,
        meet: impl FnOnce(Option<&Snapshot>, bool),
    ) {
        let mut making = self.lock();
        making.generations.tells = true;
        let latest = self.publisher.latest();
        let known = (latest.generation > 0).then_some(&*latest);
        meet(known, making.generations.base.is_none());
        self.subscribers.add(subscriber);
    }

    pub(super) fn constant(&self) -> Labels {
        self.lock().generations.constant.clone()
    }

    pub(super) fn vital(&self) -> Vital {
        match &self.pulse {
            _ if self.is_stopped() || self.is_foreign() => Vital::Stopped,
            None => Vital::ByHand,
            Some(pulse) => pulse.vital(self.interval),
        }
    }

    pub(super) fn refresh(&self) -> Arc<Snapshot> {
        if self.is_foreign() {
            return self.publisher.latest();
        }
        // SeqCst, partner `barrier::heavy` in a cut that begins later: either we see that it has begun, or it sees what
        // was recorded before this call.
        fence(Ordering::SeqCst);
        // Relaxed: ordered by the fence.
        let asked = self.begun.load(Ordering::Relaxed);
        let making = self.lock();
        if making.made > asked || self.is_stopped() {
            return self.publisher.latest();
        }
        self.make(making)
    }

    /// A generation at its time; none after the last, which `stop` may have made on another thread meanwhile.
    fn generation(&self) {
        let making = self.lock();
        if !self.is_stopped() {
            self.make(making);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Making> {
        self.making.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes and publishes one generation.
    fn make(&self, mut making: MutexGuard<'_, Making>) -> Arc<Snapshot> {
        let (began, _working) = (Instant::now(), Working::begin(Work::Cuts));
        // Relaxed: the cut's heavy barrier orders it before the cut's reads; partner `refresh`.
        let number = self.begun.fetch_add(1, Ordering::Relaxed) + 1;
        let last = self.publisher.latest();
        let Generation { snapshot, cut, panics } = making.generations.next(&*self.clock, &last);
        self.publisher.publish(snapshot.clone());
        making.losses.check(&snapshot, self.interval, panics);
        let panics = panics + self.subscribers.show(&snapshot);
        drop(last);
        making.generations.release_old_counts();
        making.made = number;
        if cut.lost_barrier {
            let message = "the system no longer allows membarrier(): every update now uses a memory fence, \
                           which is slower; allow membarrier() in the sandbox to avoid that";
            tell(Level::Warn, message);
        }
        // Once: one that comes in between would be told, and not counted.
        let jumps = self.clock.jumps();
        let degradations = self.conditions.current();
        if let Some(own) = &self.own {
            own.degraded(&degradations);
            own.record(&cut, began.elapsed(), snapshot.len(), snapshot.rejected.len());
            making.stragglers.show(&snapshot, cut.waited, own);
            own.panicked(panics);
            own.clock(jumps, making.jumps);
            own.budget(&mut making.spent);
        }
        making.tell_jump(jumps, snapshot.elapsed());
        snapshot
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        // Only an engine that failed to start gets here without `finish`.
        if !self.is_stopped() && !self.is_foreign() {
            self.leave();
        }
    }
}

#[cfg(test)]
mod tests;
