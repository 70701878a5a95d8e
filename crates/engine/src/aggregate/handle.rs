//! The engine's interface for other components: health, history, the listener, the pusher, rules
//! and sources.

use super::core::Core;
use super::heartbeat::EngineStatus;
use super::subscribe::Subscriber;
use crate::degraded::{Condition, Conditions, Degradation, Part};
use crate::limits::DEFAULT_INTERVAL;
use crate::time::engine_clock::{Clock, EngineClock, Moment};
#[cfg(feature = "sums")]
use crate::worst::{ActiveAlerts, Worst};
use crate::{Engine, Registry, Snapshot};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_kernel::locks;
use tachometer_kernel::publish::Publisher;
use tachometer_model::layout::Labels;
use tachometer_model::snapshot::SnapshotExt as _;

/// A weak handle to an engine. After the engine is dropped,
/// [`current_status`](EngineHandle::current_status) returns [`EngineStatus::Stopped`] and the
/// engine's final snapshot remains available.
#[derive(Clone, Debug)]
pub struct EngineHandle {
    core: Weak<Core>,
    publisher: Arc<Publisher<Snapshot>>,
    clock: Arc<EngineClock>,
    conditions: Arc<Conditions>,
    interval: Duration,
    is_manual: bool,
    /// The value of [`locks::forks`] in the process that started the engine.
    fork_generation: u64,
}

// Snapshots are published atomically and the clock is only read, so a panic cannot leave partial
// state.
impl std::panic::UnwindSafe for EngineHandle {}
impl std::panic::RefUnwindSafe for EngineHandle {}

impl Default for EngineHandle {
    /// Returns a handle that behaves as if its engine was dropped before the first snapshot.
    fn default() -> Self {
        let clock = Arc::new(EngineClock::new(None));
        EngineHandle {
            core: Weak::new(),
            publisher: Arc::new(Publisher::new(Arc::new(Snapshot::none(Moment::default())))),
            conditions: Arc::new(Conditions::new(clock.clone(), DEFAULT_INTERVAL, None)),
            clock,
            interval: DEFAULT_INTERVAL,
            is_manual: false,
            fork_generation: locks::forks(),
        }
    }
}

/// The methods of an [`Engine`] that are not part of the public API.
pub trait EngineExt {
    /// Returns a handle that does not keep the engine running.
    fn handle(&self) -> EngineHandle;
}

impl EngineExt for Engine {
    fn handle(&self) -> EngineHandle {
        EngineHandle::new(&self.core)
    }
}

impl EngineHandle {
    pub(super) fn new(core: &Arc<Core>) -> EngineHandle {
        EngineHandle {
            core: Arc::downgrade(core),
            publisher: core.publisher.clone(),
            clock: core.clock.clone(),
            conditions: core.conditions.clone(),
            interval: core.interval,
            is_manual: core.heartbeat.is_none(),
            fork_generation: core.fork_generation,
        }
    }

    /// Returns `true` if both handles refer to the same engine.
    pub fn is_same_as(&self, other: &EngineHandle) -> bool {
        Arc::ptr_eq(&self.publisher, &other.publisher)
    }

    /// Returns this handle, or `None` if the engine has been dropped.
    pub fn if_alive(&self) -> Option<&EngineHandle> {
        (self.core.strong_count() > 0).then_some(self)
    }

    /// Returns `true` if this is a handle to `engine`.
    pub fn refers_to(&self, engine: &Engine) -> bool {
        std::ptr::eq(self.core.as_ptr(), Arc::as_ptr(&engine.core))
    }

    /// Returns `true` in a forked child of the process that started the engine. The engine's thread
    /// does not exist there, and its locks may still be held.
    pub fn is_inherited(&self) -> bool {
        self.fork_generation != locks::forks()
    }

    /// Returns the latest snapshot. Until the first one is taken, this is a placeholder with
    /// generation 0.
    pub fn latest(&self) -> Arc<Snapshot> {
        self.publisher.latest()
    }

    /// Like [`Engine::refresh`], but returns the final snapshot if the engine has been dropped.
    pub fn refresh(&self) -> Arc<Snapshot> {
        self.core.upgrade().map_or_else(|| self.latest(), |core| core.refresh())
    }

    /// See [`Engine::interval`].
    pub fn interval(&self) -> Duration {
        self.interval
    }

    /// Returns the current time on the engine's clock.
    pub fn now(&self) -> Moment {
        self.clock.now()
    }

    /// Returns the number of times the wall clock has jumped, and how many seconds it is ahead of
    /// the engine's clock.
    pub fn clock_jumps(&self) -> (u64, f64) {
        self.clock.jumps()
    }

    /// Returns the time since `snapshot` was taken, on the engine's clock.
    pub fn age(&self, snapshot: &Snapshot) -> Duration {
        self.now().elapsed.saturating_sub(snapshot.elapsed())
    }

    /// Returns the engine's status without blocking.
    pub fn current_status(&self) -> EngineStatus {
        self.core.upgrade().map_or(EngineStatus::Stopped, |core| core.status())
    }

    /// Returns a new condition through which `part` reports one kind of problem. `recovery` is
    /// logged when the problem ends.
    pub fn condition(&self, part: Part, recovery: impl Into<String>) -> Condition {
        self.conditions.add(part, recovery.into())
    }

    /// Returns the problems that currently degrade monitoring, oldest first. Does not wait for a
    /// snapshot.
    pub fn degradations(&self) -> Vec<Degradation> {
        self.conditions.current()
    }

    /// Returns `true` if the engine has no thread, so that each snapshot is taken by the thread
    /// that requests it.
    pub fn is_manual(&self) -> bool {
        self.is_manual
    }

    /// Returns the engine's constant labels, or an empty set if it has been dropped.
    pub fn labels(&self) -> Labels {
        self.core.upgrade().map_or_else(Labels::default, |core| core.constant_labels())
    }

    /// Returns the engine's registry, or `None` if the engine has been dropped.
    pub fn registry(&self) -> Option<Registry> {
        self.core.upgrade().map(|core| core.registry.clone())
    }

    /// Lengthens the [window of peaks](crate::Peaks::window) to at least `window`.
    pub fn keep_peaks_for(&self, window: Duration) {
        if let Some(core) = self.core.upgrade() {
            core.with_peaks(|peaks| peaks.extend_window(window));
        }
    }

    /// Passes every snapshot that starts after this call to `subscriber`.
    ///
    /// First calls `on_subscribe(latest, is_first_engine)`. `latest` is the latest snapshot, if
    /// there is one. `is_first_engine` is meaningful only if `latest` is `None`. It is `true` if no
    /// earlier engine has taken snapshots of this registry.
    pub fn subscribe(
        &self,
        subscriber: Weak<dyn Subscriber>,
        on_subscribe: impl FnOnce(Option<&Snapshot>, bool),
    ) {
        if let Some(core) = self.core.upgrade() {
            core.subscribe(subscriber, on_subscribe);
        }
    }

    /// Passes later snapshots to `subscriber`, and lets it finish its work in [`Engine::shutdown`].
    ///
    /// Unlike [`subscribe`](EngineHandle::subscribe), this does not wait for a snapshot that is in
    /// progress, and does not make snapshots precompute the increase of each histogram.
    pub fn subscribe_without_increases(&self, subscriber: Weak<dyn Subscriber>) {
        if let Some(core) = self.core.upgrade() {
            core.subscribers.add(subscriber);
        }
    }

    /// Stops the engine and lets `subscriber` [finish](Subscriber::finish) within `timeout`, if it
    /// still exists when the process exits or aborts after a panic.
    ///
    /// Does nothing with a manual clock, because only the application may then take snapshots.
    pub fn finish_at_exit(&self, subscriber: Weak<dyn Subscriber>, timeout: Duration) {
        if !self.is_manual && !self.is_inherited() {
            super::exit::register(self.core.clone(), subscriber, timeout);
        }
    }

    /// Returns `true` if the value at the address `subscriber` is subscribed to this engine.
    pub fn has_subscriber(&self, subscriber: *const ()) -> bool {
        self.core.upgrade().is_some_and(|core| core.subscribers.has(subscriber))
    }
}

#[cfg(feature = "sums")]
impl EngineHandle {
    /// Returns the setting of [`export_worst`](crate::EngineBuilder::export_worst).
    pub(crate) fn worst(&self) -> Option<Arc<Worst>> {
        self.core.upgrade()?.worst.clone()
    }

    /// Adds a source of alerts that [`Worst`] uses to rank label values, such as Raft groups. The
    /// engine uses the source until the source is dropped.
    pub fn rank_by_alerts(&self, alerts: Weak<dyn ActiveAlerts>) {
        if let Some(core) = self.core.upgrade() {
            let mut sources = core.alert_sources.lock();
            sources.retain(|source| source.strong_count() > 0);
            sources.push(alerts);
        }
    }

    pub(crate) fn active_alerts(&self) -> Vec<Arc<dyn ActiveAlerts>> {
        let Some(core) = self.core.upgrade() else { return Vec::new() };
        core.alert_sources.lock().iter().filter_map(Weak::upgrade).collect()
    }
}
