//! Takes an engine's snapshots: on a background thread at each interval, and on demand.
//!
//! One generation at a time: lock the engine's state, make it (see `generation`), publish it. A request for a fresh snapshot
//! makes the generation on the calling thread, or takes another thread's whose cut began after the request: requests are
//! coalesced.

use super::alarm::{Alarm, Sleeper};
use super::callbacks::Callbacks;
use super::generation::{Generation, Generations};
use super::losses::Losses;
use super::own::OwnMetrics;
use super::pulse::{Pulse, Vital};
use super::stragglers::Stragglers;
use super::subscribe::{Subscriber, Subscribers};
use super::time::{Clock, EngineClock, ManualClock, Moment};
use crate::budget::processor::{self, KINDS, Processor, Work, Working};
use crate::degraded::Conditions;
use crate::limits::CLOCK_PATIENCE;
use crate::record::clock;
use crate::registry::Registry;
use crate::tell::{Level, tell};
use crate::{Error, Snapshot};
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use tachometer_kernel::locks;
use tachometer_kernel::publish::Publisher;
use tachometer_kernel::sync::{Ordering, fence};
use tachometer_model::layout::Labels;
use tachometer_model::snapshot::SnapshotExt as _;

/// What the engine's thread and its handles share.
#[derive(Debug)]
pub(super) struct Core {
    pub(super) registry: Registry,
    pub(super) interval: Duration,
    pub(super) clock: Arc<EngineClock>,
    pub(super) own: Option<OwnMetrics>,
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
    pub(super) alarm: Arc<Alarm>,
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

/// Returns `true` if this thread is taking a periodic snapshot, as opposed to one that was
/// requested.
pub fn is_tick() -> bool {
    IS_AGGREGATOR.get()
}

impl Core {
    /// Claims `registry` for a new engine. With a manual `clock`, the engine has no threads.
    pub(super) fn new(
        registry: Registry,
        (interval, cut_timeout): (Duration, Duration),
        constant: Labels,
        clock: Option<ManualClock>,
    ) -> Result<Core, Error> {
        locks::watch_forks();
        let base = registry.inner.claim_engine(locks::forks())?;
        // From here on, dropping the core gives the registry free again.
        let manual = clock.is_some();
        let clock = Arc::new(EngineClock::new(clock));
        let jumps = clock.jumps().0;
        let spent = Processor::now().work.map(|work| work.1);
        let pulse = (!manual).then(|| Arc::new(Pulse::new()));
        let conditions = Arc::new(Conditions::new(clock.clone(), interval, Some(&registry)));
        let generations = Generations {
            callbacks: Callbacks::new(pulse.clone(), &conditions),
            registry: registry.clone(),
            constant,
            cut_timeout,
            started: clock.now(),
            layout: None,
            sources: Default::default(),
            base,
            spare: None,
            is_spare_current: false,
            tells: false,
        };
        Ok(Core {
            registry,
            interval,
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
        })
    }

    /// The aggregator's thread.
    pub(super) fn run(&self) {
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
    pub(super) fn finish(&self) -> Arc<Snapshot> {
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

    pub(super) fn is_stopped(&self) -> bool {
        // Relaxed: see `finish`.
        self.closed.load(Ordering::Relaxed)
    }

    /// Whether the engine belongs to the parent of this process.
    pub(super) fn is_foreign(&self) -> bool {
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
        let known = (latest.generation() > 0).then_some(&*latest);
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
        making.losses.check(&snapshot, &last, self.interval, panics);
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
            own.record(&cut, began.elapsed(), snapshot.len(), snapshot.rejected_records().len());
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
