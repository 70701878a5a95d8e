//! An engine as the crates around it see it: health, history, the listener, the pusher, rules and sources.

use super::core::Core;
use super::pulse::Vital;
use super::subscribe::Subscriber;
use super::time::{Clock, EngineClock, Moment};
use crate::degraded::{Condition, Conditions, Degradation, Part};
use crate::limits::DEFAULT_INTERVAL;
use crate::registry::layout::Labels;
use crate::{Engine, Registry, Snapshot};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_kernel::locks;
use tachometer_kernel::publish::Publisher;

/// A weak handle of an engine. Once the engine was dropped, [`vital`](EngineHandle::vital) is [`Vital::Stopped`] and the latest
/// snapshot is the last one.
#[derive(Clone, Debug)]
pub struct EngineHandle {
    core: Weak<Core>,
    publisher: Arc<Publisher<Snapshot>>,
    clock: Arc<EngineClock>,
    conditions: Arc<Conditions>,
    interval: Duration,
    by_hand: bool,
    /// The fork generation that the engine belongs to.
    born: u64,
}

// Snapshots are published whole, and the clock is only read: a panic leaves nothing half done.
impl std::panic::UnwindSafe for EngineHandle {}
impl std::panic::RefUnwindSafe for EngineHandle {}

impl Default for EngineHandle {
    /// The handle of an engine that was dropped before its first snapshot.
    fn default() -> Self {
        let clock = Arc::new(EngineClock::new(None));
        EngineHandle {
            core: Weak::new(),
            publisher: Arc::new(Publisher::new(Arc::new(Snapshot::none(Moment::default())))),
            conditions: Arc::new(Conditions::new(clock.clone(), DEFAULT_INTERVAL, None)),
            clock,
            interval: DEFAULT_INTERVAL,
            by_hand: false,
            born: locks::forks(),
        }
    }
}

impl Engine {
    #[doc(hidden)]
    pub fn handle(&self) -> EngineHandle {
        let core = &self.core;
        EngineHandle {
            core: Arc::downgrade(core),
            publisher: core.publisher.clone(),
            clock: core.clock.clone(),
            conditions: core.conditions.clone(),
            interval: core.interval,
            by_hand: core.pulse.is_none(),
            born: core.born,
        }
    }
}

impl EngineHandle {
    /// This handle, until the engine is dropped.
    pub fn there(&self) -> Option<&EngineHandle> {
        (self.core.strong_count() > 0).then_some(self)
    }

    /// Whether it is a handle of `engine`.
    pub fn is_of(&self, engine: &Engine) -> bool {
        std::ptr::eq(self.core.as_ptr(), Arc::as_ptr(&engine.core))
    }

    /// Whether this process is a forked child of the engine's: then the engine's thread is not here, and its locks may be held.
    pub fn is_foreign(&self) -> bool {
        self.born != locks::forks()
    }

    /// The latest snapshot; of generation 0 before the first.
    pub fn latest(&self) -> Arc<Snapshot> {
        self.publisher.latest()
    }

    /// As [`Engine::refresh`].
    pub fn refresh(&self) -> Arc<Snapshot> {
        self.core.upgrade().map_or_else(|| self.latest(), |core| core.refresh())
    }

    /// As [`Engine::interval`].
    pub fn interval(&self) -> Duration {
        self.interval
    }

    /// Now, on the engine's clock.
    pub fn now(&self) -> Moment {
        self.clock.now()
    }

    /// How often the wall's clock was set to another time, and how many seconds it shows more than the engine's.
    pub fn clock_jumps(&self) -> (u64, f64) {
        self.clock.jumps()
    }

    /// How long ago the cut of `snapshot` was made, on the engine's clock.
    pub fn age(&self, snapshot: &Snapshot) -> Duration {
        self.now().elapsed.saturating_sub(snapshot.elapsed())
    }

    /// How the engine does. Waits for nothing.
    pub fn vital(&self) -> Vital {
        self.core.upgrade().map_or(Vital::Stopped, |core| core.vital())
    }

    /// Returns a new condition through which `part` reports one kind of problem. `recovery` is logged when the problem ends.
    pub fn condition(&self, part: Part, recovery: impl Into<String>) -> Condition {
        self.conditions.add(part, recovery.into())
    }

    /// Returns the problems that currently degrade monitoring, oldest first. Does not wait for a snapshot.
    pub fn degradations(&self) -> Vec<Degradation> {
        self.conditions.current()
    }

    /// Whether the engine has no thread: each snapshot is made by the thread that asks for it.
    pub fn is_by_hand(&self) -> bool {
        self.by_hand
    }

    /// The constant labels of the engine's series; none once it was dropped.
    pub fn labels(&self) -> Labels {
        self.core.upgrade().map_or_else(Labels::default, |core| core.constant())
    }

    /// The engine's registry, until the engine is dropped.
    pub fn registry(&self) -> Option<Registry> {
        self.core.upgrade().map(|core| core.registry.clone())
    }

    /// Shows `subscriber` each generation that begins from now on. `meet` is called before the first of them: with the
    /// latest one, if there is one, or else with whether series that are new in the first began with this engine.
    pub fn subscribe(
        &self,
        subscriber: Weak<dyn Subscriber>,
        meet: impl FnOnce(Option<&Snapshot>, bool),
    ) {
        if let Some(core) = self.core.upgrade() {
            core.subscribe(subscriber, meet);
        }
    }

    /// Has `subscriber` finish when the process ends: see [`Engine::shutdown`].
    pub fn finish_with(&self, subscriber: Weak<dyn Subscriber>) {
        if let Some(core) = self.core.upgrade() {
            core.subscribers.add(subscriber);
        }
    }

    /// Whether `subscriber` is shown the generations.
    pub fn shows(&self, subscriber: *const ()) -> bool {
        self.core.upgrade().is_some_and(|core| core.subscribers.has(subscriber))
    }
}
