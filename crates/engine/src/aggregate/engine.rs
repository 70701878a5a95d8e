//! The engine and its builder. [`core`](super::core) takes the snapshots.

use super::callbacks::is_helper_of;
use super::core::Core;
use super::followers::subscribe_followers;
use super::handle::EngineHandle;
use super::self_metrics::SelfMetrics;
use super::sleeper::WakeState;
use crate::limits::{DEFAULT_CUT_TIMEOUT, DEFAULT_INTERVAL, MIN_INTERVAL};
use crate::logging::{flush_queue, wait_for_logger};
use crate::peaks::{HistogramPeaks, Peaks, check_peaks, with_configured_peaks};
use crate::registry::{Registry, checked_labels};
use crate::time::engine_clock::ManualClock;
#[cfg(feature = "sums")]
use crate::worst::{Worst, effective_worst};
use crate::{Error, Kind, Snapshot};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tachometer_kernel::HAS_THREADS;
use tachometer_model::error::spawn_error;
use tachometer_support::worker::{Mailbox, Worker};

/// Merges the updates of all threads into snapshots, periodically on a background thread and on
/// demand.
///
/// A registry has at most one running engine. Dropping the engine takes a final snapshot and stops
/// it.
///
/// On WebAssembly and under madsim there is no background thread, so only [`Engine::refresh`] and
/// [`Engine::stop`] take snapshots.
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
    /// The aggregator thread, which takes the periodic snapshots. The worker has no thread if the
    /// clock is manual or the platform has no threads.
    thread: Worker<WakeState>,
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
    #[cfg(feature = "sums")]
    worst: Option<Worst>,
    peaks: Peaks,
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
            #[cfg(feature = "sums")]
            worst: None,
            peaks: Peaks::new(),
        }
    }

    /// Returns the latest snapshot without blocking.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.core.publisher.latest()
    }

    /// Takes a snapshot, which contains every update that happened before this call.
    ///
    /// The snapshot is built on the calling thread, which takes microseconds to milliseconds
    /// depending on the number of series and recording threads. If another thread requests a
    /// snapshot at the same time, both calls may return the same one.
    ///
    /// If the engine has stopped or was inherited through `fork`, this method returns its last
    /// snapshot.
    pub fn refresh(&self) -> Arc<Snapshot> {
        let snapshot = self.core.refresh();
        flush_queue();
        snapshot
    }

    /// Waits for a snapshot that meets `condition`, starting with the latest one. New snapshots
    /// arrive at the engine's interval.
    ///
    /// # Errors
    /// Returns an error if no snapshot meets the condition within `timeout`.
    pub fn wait_for(
        &self,
        timeout: Duration,
        condition: impl FnMut(&Snapshot) -> bool,
    ) -> Result<Arc<Snapshot>, Error> {
        self.core.publisher.wait(timeout, condition).ok_or(Error::TimedOut(timeout))
    }

    /// Returns the registry that this engine reads.
    pub fn registry(&self) -> &Registry {
        &self.core.registry
    }

    /// Returns the interval between snapshots.
    pub fn interval(&self) -> Duration {
        self.core.interval
    }

    /// Returns `true` if the engine has not been stopped and was started in this process, not
    /// inherited through `fork`.
    pub fn is_running(&self) -> bool {
        !self.core.is_stopped() && !self.core.is_inherited()
    }

    /// Stops the background thread and returns a final snapshot.
    ///
    /// The snapshot contains every update that finished before this call. Later updates are not
    /// reported. Calling `stop` again returns the same snapshot.
    ///
    /// If a counter or histogram was removed and used again since the last snapshot, one more
    /// snapshot comes first. It has the final values of the removed series.
    pub fn stop(&self) -> Arc<Snapshot> {
        if !self.thread.is_forked() && self.core.heartbeat.as_ref().is_some_and(is_helper_of) {
            // This was called from a metric callback, which the aggregator may be waiting for, so
            // do not join the aggregator.
            self.thread.mailbox().stop();
            return self.snapshot();
        }
        self.thread.stop();
        if self.thread.is_forked() || self.thread.is_current() {
            // Skip the final snapshot. A forked child cannot take it. On the aggregator thread, the
            // caller is a subscriber, which runs during a snapshot and cannot wait for another.
            return self.snapshot();
        }
        // The final snapshot is taken even if the aggregator thread panicked.
        let last = self.core.finish();
        flush_queue();
        last
    }

    /// [Stops](Engine::stop) the engine and flushes everything attached to it.
    ///
    /// Histories are written and synced. Rules are evaluated, their state is saved, and their
    /// notifications are sent. Push targets receive their queued data. Sources stop polling, and
    /// the commands that they are running are killed. Returns `true` if all of this succeeded
    /// within `timeout`, and no push or notification was ever dropped or refused. Unfinished work
    /// continues until the process exits. An engine that was inherited through `fork` delivers
    /// nothing, and returns `false`.
    ///
    /// A process that returns from `main`, calls [`std::process::exit`] or dies of a panic flushes
    /// without this call. Use it to choose the timeout or to learn the result, and before an end
    /// that runs no exit handlers: `exec`, `_exit`, or `std::process::exit` on Windows. After this
    /// call, the exit does not wait again.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # let engine = tachometer::Engine::builder().start().unwrap();
    /// engine.shutdown(Duration::from_secs(5));
    /// std::process::exit(1);
    /// ```
    pub fn shutdown(&self, timeout: Duration) -> bool {
        self.stop();
        let is_done = !self.core.is_inherited()
            && self.core.subscribers.finish(timeout)
            && !self.core.has_withheld_series.load(Ordering::Relaxed);
        super::exit::forget(&self.core);
        // Give pending log messages time to reach the application's logger.
        wait_for_logger();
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
        /// Sets how long the engine waits for a thread that is stuck inside an update or a group
        /// before it publishes an incomplete snapshot. The default is 100 ms. Time that the thread
        /// spends waiting for a CPU does not count, up to
        /// [`MAX_PREEMPTION`](crate::limits::MAX_PREEMPTION).
        cut_timeout(timeout: Duration) => cut_timeout;
        /// Selects the histograms that export their recent maximum, and sets how long recent
        /// extremes are kept. See [`Peaks`].
        peaks(peaks: Peaks) => peaks;
    }

    /// Adds a constant label, such as the node or cluster, to every series, including those of
    /// `static` handles. If a series has its own label with that name, its own label takes
    /// precedence.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.push((name.into(), value.into()));
        self
    }

    /// Uses the manual `clock` and starts no background thread, so only [`Engine::refresh`] takes
    /// snapshots.
    ///
    /// The same updates then produce the same snapshots in every run. The engine's own metrics are
    /// not deterministic, so they are disabled by default.
    pub fn manual(mut self, clock: &ManualClock) -> Self {
        self.clock = Some(clock.clone());
        self
    }

    /// Sets whether the engine records its own `tachometer_…` metrics in the registry. They are
    /// enabled by default, except with a manual clock.
    pub fn own_metrics(mut self, enabled: bool) -> Self {
        self.own_metrics = Some(enabled);
        self
    }

    /// Limits `/metrics` and pushes to the [worst](Worst) values of a label, plus a remainder that
    /// combines the other values. A `[worst]` section in the configuration takes precedence.
    /// Requires the `sums` feature.
    #[cfg(feature = "sums")]
    pub fn export_worst(mut self, worst: Worst) -> Self {
        self.worst = Some(worst);
        self
    }

    /// Starts the engine.
    ///
    /// # Errors
    /// Returns an error if a setting is out of range, the registry already has a running engine, a
    /// constant label is invalid, or the background thread cannot be spawned.
    pub fn start(self) -> Result<Engine, Error> {
        if self.interval < MIN_INTERVAL {
            let reason = format!("{:?} is below the minimum of {MIN_INTERVAL:?}", self.interval);
            return Err(Error::InvalidSetting { setting: "interval", reason });
        }
        // Constant labels apply to histograms too, so the label name `le` must be refused.
        let constant_labels = checked_labels(self.labels, Kind::Histogram)?;
        #[cfg(feature = "sums")]
        let worst = effective_worst(self.worst)?;
        let peaks = with_configured_peaks(self.peaks);
        check_peaks(&peaks)?;

        let is_manual = self.clock.is_some();
        let mut core =
            Core::new(self.registry, self.interval, self.cut_timeout, constant_labels, self.clock)?;
        #[cfg(feature = "sums")]
        {
            core.worst = worst.map(Arc::new);
        }
        core.with_peaks(|current| *current = HistogramPeaks::new(peaks, &core.registry));
        if self.own_metrics.unwrap_or(!is_manual) {
            core.self_metrics = Some(SelfMetrics::register(&core.registry)?);
        }
        #[cfg(feature = "derive")]
        crate::derived::global::register_all(&core.registry);
        // Run the callbacks that were waiting for the registry to have an engine.
        core.registry.inner.run_start_callbacks();

        let core = Arc::new(core);
        subscribe_followers(&core.registry, &EngineHandle::new(&core));
        let thread_core = core.clone();
        let thread = if is_manual || !HAS_THREADS {
            Worker::without_thread()
        } else {
            let attempt = "start the aggregator thread";
            let run = move |mailbox: &Mailbox<WakeState>| thread_core.run(mailbox);
            Worker::spawn("tachometer", attempt, Mailbox::default(), run).map_err(spawn_error)?
        };
        Ok(Engine { core, thread })
    }
}
