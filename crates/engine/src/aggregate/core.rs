//! Takes an engine's snapshots: on a background thread at each interval, and on demand.
//!
//! Snapshots are taken one at a time: lock the engine's state, build the snapshot (see the
//! `snapshot` module), and publish it. Building starts with a cut, which reads a consistent state
//! from all recording threads.
//!
//! A refresh request builds a snapshot on the calling thread. If the cut of another request began
//! after it, it returns the latest snapshot instead. A periodic snapshot cannot stand in for a
//! requested one, because its collectors may reuse earlier readings.

use super::callbacks::Callbacks;
use super::heartbeat::{EngineStatus, Heartbeat};
use super::losses::Losses;
use super::periodic::{IS_PERIODIC, is_periodic_snapshot};
use super::self_metrics::SelfMetrics;
use super::sleeper::{Sleeper, WakeState};
use super::snapshot::{BuiltSnapshot, SnapshotBuilder};
use super::subscribe::{Subscriber, Subscribers};
use crate::budget::cpu::{self, CpuGuard, CpuUsage, WORK_KINDS, Work};
use crate::degraded::Conditions;
use crate::limits::CLOCK_PATIENCE;
use crate::logging::{Level, log_message};
use crate::peaks::HistogramPeaks;
use crate::registry::Registry;
use crate::time::clock;
use crate::time::engine_clock::{Clock, EngineClock, ManualClock, Moment};
#[cfg(feature = "sums")]
use crate::worst::{ActiveAlerts, Worst};
use crate::{Error, Gauge, Snapshot};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_kernel::publish::Publisher;
use tachometer_kernel::sync::{Ordering, fence};
use tachometer_kernel::time::Instant;
use tachometer_kernel::{HAS_THREADS, locks, refs};
use tachometer_model::layout::Labels;
use tachometer_model::snapshot::SnapshotExt as _;
use tachometer_support::map::{Map, new_map};
use tachometer_support::sync::{Mutex, MutexGuard};
use tachometer_support::worker::Mailbox;

/// The most snapshots that a stopping engine takes before the final one.
const MAX_SNAPSHOTS_BEFORE_FINAL: usize = 8;

/// The state shared by an engine, its aggregator thread and its handles.
#[derive(Debug)]
pub(super) struct Core {
    pub(super) registry: Registry,
    pub(super) interval: Duration,
    pub(super) clock: Arc<EngineClock>,
    /// The self-monitoring metrics, if they are enabled.
    pub(super) self_metrics: Option<SelfMetrics>,
    /// The aggregator thread's liveness, or `None` with a manual clock.
    pub(super) heartbeat: Option<Arc<Heartbeat>>,
    /// The problems that degrade monitoring.
    pub(super) conditions: Arc<Conditions>,
    /// The value of [`locks::forks`] in the process that started the engine.
    pub(super) fork_generation: u64,
    pub(super) publisher: Arc<Publisher<Snapshot>>,
    pub(super) subscribers: Subscribers,
    /// The setting of [`export_worst`](crate::EngineBuilder::export_worst).
    #[cfg(feature = "sums")]
    pub(super) worst: Option<Arc<Worst>>,
    /// The sources of the alerts that `worst` uses to rank label values.
    #[cfg(feature = "sums")]
    pub(super) alert_sources: Mutex<Vec<Weak<dyn ActiveAlerts>>>,
    state: Mutex<State>,
    /// The number of snapshots whose cut has started.
    started_cuts: AtomicU64,
    /// Whether the final snapshot was taken. Set while holding `state`.
    is_stopped: AtomicBool,
    /// Whether the final snapshot had to withhold a series. Relaxed: set while holding `state`,
    /// and read after `finish`.
    pub(super) has_withheld_series: AtomicBool,
}

/// The state that is locked while a snapshot is built.
#[derive(Debug)]
struct State {
    builder: SnapshotBuilder,
    /// The value of `started_cuts` for the last published snapshot that was requested.
    last_requested_cut: u64,
    /// The total number of wall clock jumps, as of the last snapshot.
    jumps: u64,
    /// When a jump was last logged, on the engine's monotonic clock.
    jump_logged_at: Option<Duration>,
    /// The process's CPU time that has already been added to the self-monitoring metrics.
    recorded_cpu_time: [Duration; WORK_KINDS],
    /// The gauge of each thread that made the last cut time out, by thread name.
    stragglers: Map<String, Gauge>,
    losses: Losses,
}

impl State {
    /// Logs a warning if the wall clock has jumped, at most once per [`CLOCK_PATIENCE`]. `jumps` is
    /// the total number of jumps, and `offset_seconds` is how far the wall clock is ahead of the
    /// engine's clock.
    fn log_clock_jump(&mut self, jumps: u64, offset_seconds: f64, now: Duration) {
        let is_new = std::mem::replace(&mut self.jumps, jumps) != jumps;
        let is_recent = |logged_at| now.saturating_sub(logged_at) < CLOCK_PATIENCE;
        if !is_new || self.jump_logged_at.is_some_and(is_recent) {
            return;
        }
        self.jump_logged_at = Some(now);
        let message = format!(
            "the system clock jumped and is now {offset_seconds:+.0} s off: metric timestamps follow the \
             change only if it lasts for {CLOCK_PATIENCE:?}"
        );
        log_message(Level::Warn, message);
    }
}

/// Returns when the next periodic snapshot is due, and how many were missed between `deadline` and
/// `now`. Deadlines stay whole intervals apart, so they never drift.
fn next_deadline(deadline: Instant, interval: Duration, now: Instant) -> (Option<Instant>, u64) {
    let behind_ns = now.saturating_duration_since(deadline).as_nanos();
    let interval_ns = interval.as_nanos();
    // The cast cannot truncate, because the value is at most the machine's uptime.
    let since_last_deadline = Duration::from_nanos((behind_ns % interval_ns) as u64);
    let next = now.max(deadline).checked_add(interval - since_last_deadline);
    (next, (behind_ns / interval_ns) as u64)
}

impl Core {
    /// Claims `registry` for a new engine. With a manual `clock`, the engine has no threads.
    pub(super) fn new(
        registry: Registry,
        interval: Duration,
        cut_timeout: Duration,
        constant_labels: Labels,
        clock: Option<ManualClock>,
    ) -> Result<Core, Error> {
        // Continue from the last complete snapshot of the registry's previous engine, if any.
        let last_complete = registry.inner.claim_engine()?;

        // From here on, dropping the core releases the registry.
        let has_thread = HAS_THREADS && clock.is_none();
        let clock = Arc::new(EngineClock::new(clock));
        let jumps = clock.jumps().0;
        let recorded_cpu_time = CpuUsage::now().work.map(|(_, cpu_time, _)| cpu_time);
        let heartbeat = has_thread.then(|| Arc::new(Heartbeat::new()));
        let conditions = Arc::new(Conditions::new(clock.clone(), interval, Some(&registry)));
        let builder = SnapshotBuilder {
            callbacks: Callbacks::new(heartbeat.clone(), &conditions),
            registry: registry.clone(),
            constant_labels,
            cut_timeout,
            started: clock.now(),
            layout: None,
            sources: Default::default(),
            last_complete,
            spare: None,
            is_spare_current: false,
            tracks_increases: false,
            demand: Arc::default(),
            peaks: HistogramPeaks::default(),
        };
        Ok(Core {
            registry,
            interval,
            clock,
            self_metrics: None,
            heartbeat,
            fork_generation: locks::forks(),
            publisher: Arc::new(Publisher::new(Arc::new(Snapshot::none(Moment::default())))),
            subscribers: Subscribers::default(),
            #[cfg(feature = "sums")]
            worst: None,
            #[cfg(feature = "sums")]
            alert_sources: Mutex::default(),
            state: Mutex::new(State {
                builder,
                last_requested_cut: 0,
                jumps,
                jump_logged_at: None,
                recorded_cpu_time,
                stragglers: new_map(),
                losses: Losses::new(&conditions),
            }),
            conditions,
            started_cuts: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
            has_withheld_series: AtomicBool::new(false),
        })
    }

    /// The main loop of the aggregator thread.
    pub(super) fn run(&self, mailbox: &Mailbox<WakeState>) {
        IS_PERIODIC.set(true);
        let _guard = self.heartbeat.as_deref().map(Heartbeat::panic_guard);
        clock::calibrate();
        let mut sleeper = Sleeper::new(mailbox.clone());
        // `None` means that the deadline is too far away for `Instant` to represent.
        let mut deadline = Instant::now().checked_add(self.interval);
        loop {
            let is_stopping = sleeper.sleep_until(deadline);
            if is_stopping {
                return;
            }
            self.take_periodic_snapshot();
            if let Some(heartbeat) = &self.heartbeat {
                heartbeat.beat();
            }
            cpu::update_plan();
            clock::refine_rate();

            let Some(last_deadline) = deadline else { continue };
            let (next, missed) = next_deadline(last_deadline, self.interval, Instant::now());
            deadline = next;
            if missed > 0
                && let Some(self_metrics) = &self.self_metrics
            {
                self_metrics.missed_intervals.add(missed);
            }
        }
    }

    /// Takes the final snapshot, or returns it if it was already taken. The aggregator thread takes
    /// no snapshot afterwards.
    pub(super) fn finish(&self) -> Arc<Snapshot> {
        let registry = &self.registry.inner;
        let mut state = self.state.lock();
        if !self.is_stopped() && registry.has_ended_series() {
            // A collector may have the successor of an ended series.
            let panics = state.builder.callbacks.run_collectors(registry.collectors());
            if let Some(self_metrics) = &self.self_metrics {
                self_metrics.callback_panics.add(panics);
            }
        }
        // A series appears only after the snapshot that has the final value of its predecessor.
        for _ in 0..MAX_SNAPSHOTS_BEFORE_FINAL {
            if self.is_stopped() || !registry.withholds_series() {
                break;
            }
            cpu::unthrottled(|| self.take_snapshot(state));
            state = self.state.lock();
        }
        if self.is_stopped() {
            return self.publisher.latest();
        }
        self.has_withheld_series.store(registry.withholds_series(), Ordering::Relaxed);
        // Set the flag under the lock, so that a concurrent refresh cannot publish after the final
        // snapshot. Relaxed: the readers that decide whether to take a snapshot also hold the lock.
        self.is_stopped.store(true, Ordering::Relaxed);
        let last = cpu::unthrottled(|| self.take_snapshot(state));
        self.release_registry();
        last
    }

    /// Releases the registry, and hands it the last complete snapshot, from which the registry's
    /// next engine continues.
    fn release_registry(&self) {
        let mut state = self.state.lock();
        state.builder.spare = None;
        state.builder.callbacks.stop();
        state.builder.peaks.stop();
        let last_complete = state.builder.last_complete.take();
        drop(state);
        self.registry.inner.release_engine(self.fork_generation, last_complete);
    }

    pub(super) fn is_stopped(&self) -> bool {
        // Relaxed: see `finish`.
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Returns whether the engine was inherited through `fork`.
    pub(super) fn is_inherited(&self) -> bool {
        self.fork_generation != locks::forks()
    }

    /// See [`EngineHandle::subscribe`](super::handle::EngineHandle::subscribe).
    pub(super) fn subscribe(
        &self,
        subscriber: Weak<dyn Subscriber>,
        on_subscribe: impl FnOnce(Option<&Snapshot>, bool),
    ) {
        let mut state = self.state.lock();
        state.builder.tracks_increases = true;
        let latest = self.publisher.latest();
        let previous = (latest.generation() > 0).then_some(&*latest);
        on_subscribe(previous, state.builder.last_complete.is_none());
        self.subscribers.add(subscriber);
    }

    /// Calls `change` while no snapshot is being built.
    pub(super) fn with_peaks(&self, change: impl FnOnce(&mut HistogramPeaks)) {
        change(&mut self.state.lock().builder.peaks);
    }

    pub(super) fn constant_labels(&self) -> Labels {
        self.state.lock().builder.constant_labels.clone()
    }

    pub(super) fn status(&self) -> EngineStatus {
        match &self.heartbeat {
            _ if self.is_stopped() || self.is_inherited() => EngineStatus::Stopped,
            None => EngineStatus::Manual,
            Some(heartbeat) => heartbeat.status(self.interval),
        }
    }

    /// Returns a snapshot that contains every update made before this call. If the engine has
    /// stopped or was inherited through `fork`, returns its last snapshot.
    pub(super) fn refresh(&self) -> Arc<Snapshot> {
        if self.is_inherited() {
            return self.publisher.latest();
        }
        // SeqCst, pairs with `barrier::heavy` in a later cut: either we see that the cut has
        // started, or the cut sees the updates made before this call.
        fence(Ordering::SeqCst);
        // Relaxed: ordered by the fence.
        let cuts_before_request = self.started_cuts.load(Ordering::Relaxed);
        let state = self.state.lock();
        if state.last_requested_cut > cuts_before_request || self.is_stopped() {
            return self.publisher.latest();
        }
        self.take_snapshot(state)
    }

    /// Takes a periodic snapshot, unless `stop` has already taken the final one on another thread.
    fn take_periodic_snapshot(&self) {
        let state = self.state.lock();
        if !self.is_stopped() {
            self.take_snapshot(state);
        }
    }

    /// Builds and publishes one snapshot.
    fn take_snapshot(&self, mut state: MutexGuard<'_, State>) -> Arc<Snapshot> {
        let start = Instant::now();
        let _cpu_guard = CpuGuard::begin(Work::Snapshots);
        // This precedes the cut, because their destructors may record.
        refs::drop_orphans();
        // Relaxed: the cut's heavy barrier orders this before the cut's reads. Pairs with
        // `refresh`.
        let cut_number = self.started_cuts.fetch_add(1, Ordering::Relaxed) + 1;
        let last = self.publisher.latest();
        // Where threads exist, only an engine with a manual clock has no heartbeat.
        if HAS_THREADS && self.heartbeat.is_none() {
            locks::cutter().skip_time(self.clock.elapsed().saturating_sub(last.elapsed()));
        }
        let BuiltSnapshot { snapshot, cut, panics } = state.builder.build(&*self.clock, &last);

        self.publisher.publish(snapshot.clone());
        state.losses.check(&self.registry, &snapshot, &last, self.interval, panics);
        let panics = panics + self.subscribers.notify(&snapshot);
        // Drop `last` first. Its old bucket counts can be freed only if nothing else holds it.
        drop(last);
        state.builder.release_old_counts();
        if !is_periodic_snapshot() {
            state.last_requested_cut = cut_number;
        }
        if cut.lost_barrier {
            let message = "the system no longer allows membarrier(): every update now uses a memory fence, \
                           which is slower; allow membarrier() in the sandbox to avoid that";
            log_message(Level::Warn, message);
        }
        if let Some(message) = clock::take_failure_message() {
            log_message(Level::Warn, message);
        }
        if clock::has_counter_failed() {
            SelfMetrics::replace_clock_in_info(&self.registry);
        }
        if locks::take_fork_timeout() {
            let message = "fork() stopped waiting for a background thread to start or end: the child \
                           may hang if it starts a thread; avoid forking while a library is being loaded";
            log_message(Level::Warn, message);
        }

        // Read the jumps only once. Otherwise a jump between two reads would be logged but not
        // counted.
        let (jumps, offset_seconds) = self.clock.jumps();
        let degradations = self.conditions.current();
        if let Some(self_metrics) = &self.self_metrics {
            self_metrics.record_degradations(&degradations);
            self_metrics.record_snapshot(&snapshot, &cut, start.elapsed());
            self_metrics.record_stragglers(&snapshot, cut.waited, &mut state.stragglers);
            self_metrics.callback_panics.add(panics);
            self_metrics.clock_jumps.add(jumps - state.jumps);
            self_metrics.clock_offset.set(offset_seconds);
            self_metrics.record_usage(&mut state.recorded_cpu_time);
        }
        state.log_clock_jump(jumps, offset_seconds, snapshot.elapsed());
        snapshot
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        // Only an engine that failed to start gets here without `finish`.
        if !self.is_stopped() && !self.is_inherited() {
            self.release_registry();
        }
    }
}

#[cfg(test)]
mod tests;
