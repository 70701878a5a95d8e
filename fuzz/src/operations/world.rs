//! The system under test: real registries, engines and handles, and the code that performs tasks on
//! them.

use super::metrics::{Handle, Metrics};
use super::plan::{Amount, ExitUpdates, INSTANCES, Metric};
use std::cell::RefCell;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tachometer::{Engine, Group, ManualClock, Snapshot, group};

/// The constant label of the second instance's engine.
pub const NODE: (&str, &str) = ("node", "n1");

/// Selects a registry with its engine.
type InstanceIndex = usize;
/// Selects one of the worker's open groups.
type GroupIndex = usize;
/// Selects a retained handle.
type HandleIndex = usize;

/// A step of the input with every index resolved. Each variant does the same as the
/// [`Operation`](super::plan::Operation) of the same name.
#[derive(Clone, Debug)]
pub enum Task {
    Record(InstanceIndex, Metric, Amount),
    RecordInGroup(GroupIndex, InstanceIndex, Metric, Amount),
    OpenGroup,
    CloseGroup(GroupIndex),
    TakeSnapshot(InstanceIndex),
    AdvanceClock(InstanceIndex, Duration),
    Register(InstanceIndex, Metric),
    RetainHandle(InstanceIndex, Metric),
    RecordWithHandle(HandleIndex, Amount),
    RecordWithHandleInGroup(GroupIndex, HandleIndex, Amount),
    DropHandle(HandleIndex),
    ExitThread(InstanceIndex, ExitUpdates<Metric>),
    RestartEngine(InstanceIndex),
    /// If the flag is set, the handles of the replaced registry are kept.
    ReplaceRegistry(InstanceIndex, bool),
    /// The index selects a replaced registry.
    RecordInOldRegistry(usize, Metric, Amount),
}

impl Task {
    /// Whether this task ends the worker's thread.
    pub fn ends_thread(&self) -> bool {
        matches!(self, Task::ExitThread(..))
    }
}

/// A registry's metrics, with the engine that reads them and that engine's clock.
#[derive(Debug)]
struct Instance {
    metrics: Metrics,
    clock: ManualClock,
    engine: Engine,
}

/// Everything that the tasks of one input operate on.
#[derive(Debug)]
pub struct World {
    instances: [Instance; INSTANCES],
    /// The handles that `Task::RetainHandle` took.
    retained: Vec<Handle>,
    /// The registries that `Task::ReplaceRegistry` replaced and kept, with their handles.
    old_registries: Vec<Metrics>,
}

impl Instance {
    fn new(index: usize) -> Self {
        let metrics = Metrics::new();
        let clock = ManualClock::at(Duration::from_secs(1_000));
        let engine = Self::start_engine(index, &metrics, &clock);
        Instance { metrics, clock, engine }
    }

    fn start_engine(index: usize, metrics: &Metrics, clock: &ManualClock) -> Engine {
        let mut builder = Engine::builder().registry(&metrics.registry).manual(clock);
        if index == 1 {
            builder = builder.label(NODE.0, NODE.1);
        }
        // A snapshot normally waits for open groups to close. Here no other task runs while a
        // snapshot is taken, so waiting would never help.
        builder.cut_timeout(Duration::ZERO).start().expect("the registry has no engine")
    }
}

impl World {
    pub fn new() -> Self {
        World {
            instances: std::array::from_fn(Instance::new),
            retained: Vec::new(),
            old_registries: Vec::new(),
        }
    }

    /// Performs a task on the calling thread, whose open groups are `groups`. Returns the snapshot
    /// that the task took, if any.
    pub fn perform(&mut self, task: Task, groups: &mut Vec<Group>) -> Option<Arc<Snapshot>> {
        match task {
            Task::Record(instance, metric, amount) => {
                self.instances[instance].metrics.ensure_registered(metric);
                self.instances[instance].metrics.record(metric, amount);
            }
            Task::RecordInGroup(group, instance, metric, amount) => {
                self.instances[instance].metrics.ensure_registered(metric);
                self.instances[instance].metrics.record_in(&groups[group], metric, amount);
            }
            Task::OpenGroup => groups.push(group()),
            Task::CloseGroup(group) => drop(groups.remove(group)),
            Task::TakeSnapshot(instance) => return Some(self.instances[instance].engine.refresh()),
            Task::AdvanceClock(instance, by) => self.instances[instance].clock.advance(by),
            Task::Register(instance, metric) => self.instances[instance].metrics.register(metric),
            Task::RetainHandle(instance, metric) => {
                self.instances[instance].metrics.ensure_registered(metric);
                self.retained.push(self.instances[instance].metrics.handle(metric));
            }
            Task::RecordWithHandle(handle, amount) => self.retained[handle].record(amount),
            Task::RecordWithHandleInGroup(group, handle, amount) => {
                self.retained[handle].record_in(&groups[group], amount)
            }
            Task::DropHandle(handle) => drop(self.retained.remove(handle)),
            Task::RestartEngine(instance) => return Some(self.restart_engine(instance)),
            Task::ReplaceRegistry(instance, keep) => {
                return Some(self.replace_registry(instance, keep));
            }
            Task::RecordInOldRegistry(index, metric, amount) => {
                let old = self.old_registries.get(index).filter(|old| old.is_registered(metric));
                if let Some(old) = old {
                    old.record(metric, amount);
                }
            }
            Task::ExitThread(..) => unreachable!("handled by the worker"),
        }
        None
    }

    /// Replaces the engine of an instance, and returns the old engine's final snapshot.
    fn restart_engine(&mut self, index: usize) -> Arc<Snapshot> {
        let instance = &mut self.instances[index];
        let final_snapshot = instance.engine.stop();
        instance.engine = Instance::start_engine(index, &instance.metrics, &instance.clock);
        final_snapshot
    }

    /// Replaces an instance, and returns its final snapshot. If `keep` is set, the old registry and
    /// its handles move to `old_registries`.
    fn replace_registry(&mut self, index: usize, keep: bool) -> Arc<Snapshot> {
        let final_snapshot = self.instances[index].engine.stop();
        let old = std::mem::replace(&mut self.instances[index], Instance::new(index));
        drop(old.engine);
        if keep {
            self.old_registries.push(old.metrics);
        }
        final_snapshot
    }
}

/// The updates that a thread makes from a thread-local destructor.
#[derive(Debug)]
pub struct OnExit {
    pub world: Arc<Mutex<World>>,
    pub instance: usize,
    pub exit_updates: ExitUpdates<Metric>,
    pub groups: Vec<Group>,
}

impl Drop for OnExit {
    fn drop(&mut self) {
        let mut world = self.world.lock().unwrap_or_else(PoisonError::into_inner);
        let metrics = &mut world.instances[self.instance].metrics;
        let ExitUpdates { in_group, after_groups, .. } = self.exit_updates;
        metrics.ensure_registered(in_group.0);
        match self.groups.first() {
            Some(group) => metrics.record_in(group, in_group.0, in_group.1),
            None => metrics.record(in_group.0, in_group.1),
        }
        for group in self.groups.drain(..) {
            drop(group);
        }
        metrics.ensure_registered(after_groups.0);
        metrics.record(after_groups.0, after_groups.1);
    }
}

thread_local! {
    /// Initialized before the thread's first update, so it is destroyed after the engine's
    /// thread-local.
    pub static DROPPED_AFTER_ENGINE: RefCell<Option<OnExit>> = const { RefCell::new(None) };
    /// Initialized just before the thread exits, so it is destroyed before the engine's
    /// thread-local.
    pub static DROPPED_BEFORE_ENGINE: RefCell<Option<OnExit>> = const { RefCell::new(None) };
}
