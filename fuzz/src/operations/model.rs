//! The oracle: a single-threaded model that keeps the expected value of each series in a map.
//!
//! An update counts immediately. A snapshot is incomplete if and only if a group of updates is
//! open. Such a snapshot still includes the open group's updates. The engine holds updates back
//! only if their group opens while a snapshot is being taken, and here no worker runs at that time.

use super::instance::{Change, Instance, Key};
use super::plan::{Amount, ExitUpdates, INSTANCES, Metric, WORKERS};
use super::value::Value;
use super::world::Task;
use crate::coverage::Event;
use std::sync::Arc;
use tachometer::Snapshot;

/// How an amount is recorded, for metric types that support several ways.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// Through the methods of the metric or handle.
    Plain,
    /// Through a group: a histogram takes one value at a time.
    Group,
}

/// The model of a retained handle.
#[derive(Debug)]
struct RetainedHandle {
    /// Identifies the registry that the handle came from, which may since have been replaced.
    incarnation: u64,
    key: Key,
    /// The zero value of the series' type.
    zero: Value,
    /// The family member that the handle keeps from expiring: the index of the family, and the
    /// label values.
    member: Option<(usize, Vec<&'static str>)>,
}

#[derive(Debug)]
pub struct Model {
    instances: [Instance; INSTANCES],
    /// The number of registries that have been created.
    incarnations: u64,
    retained: Vec<RetainedHandle>,
    /// The number of open groups of each worker.
    open_groups: [usize; WORKERS],
}

impl Model {
    pub fn new() -> Self {
        Model {
            instances: std::array::from_fn(|index| Instance::new(index, index as u64)),
            incarnations: INSTANCES as u64,
            retained: Vec::new(),
            open_groups: [0; WORKERS],
        }
    }

    /// Applies a task that `worker` performed, and checks the resulting snapshot, if any.
    pub fn apply_task(&mut self, worker: usize, task: &Task, snapshot: Option<&Arc<Snapshot>>) {
        match *task {
            Task::Record(instance, metric, amount) => {
                self.record(worker, instance, metric, amount, Route::Plain);
            }
            Task::RecordInGroup(_, instance, metric, amount) => {
                self.record(worker, instance, metric, amount, Route::Group);
            }
            Task::OpenGroup => self.open_groups[worker] += 1,
            Task::CloseGroup(_) => self.open_groups[worker] -= 1,
            Task::AdvanceClock(instance, by) => self.instances[instance].elapsed += by,
            Task::Register(instance, metric) => self.instances[instance].register(metric),
            Task::RetainHandle(instance, metric) => self.retain_handle(instance, metric),
            Task::RecordWithHandle(handle, amount) => {
                self.record_with_handle(handle, amount, Route::Plain)
            }
            Task::RecordWithHandleInGroup(_, handle, amount) => {
                self.record_with_handle(handle, amount, Route::Group)
            }
            Task::DropHandle(handle) => self.drop_retained(handle),
            Task::ExitThread(instance, ref exit_updates) => {
                self.exit(worker, instance, exit_updates)
            }
            // An update to a replaced registry must not appear in any snapshot.
            Task::RecordInOldRegistry(..) => {}
            Task::TakeSnapshot(instance) => self.check(instance, snapshot),
            Task::RestartEngine(instance) => {
                self.check(instance, snapshot);
                self.instances[instance].add_event_to_all(Event::EngineRestarted);
                self.instances[instance].generation = 0;
                self.instances[instance].extremes_are_known = false;
            }
            Task::ReplaceRegistry(instance, _) => {
                self.check(instance, snapshot);
                self.instances[instance] = Instance::new(instance, self.incarnations);
                self.incarnations += 1;
            }
        }
    }

    fn record(
        &mut self,
        worker: usize,
        instance: usize,
        metric: Metric,
        amount: Amount,
        route: Route,
    ) {
        let instance = &mut self.instances[instance];
        instance.register(metric);
        let (key, member) = instance.resolve(metric);
        if let Some((family, labels)) = member {
            instance.families[family].count_lookup(&labels);
        }
        // `Metrics::record` passes all 64 bits of the amount to `Metric::Counter(2)`. It does not
        // do so for larger indexes that wrap around to the same counter.
        let is_full_width = matches!((metric, route), (Metric::Counter(2), Route::Plain));
        let mut delta = instance.series[&key].zero();
        if is_full_width {
            delta.add(&Value::Counter(amount.value));
        } else {
            delta.record(amount, route == Route::Group && !bypasses_group_methods(metric));
        }
        let incarnation = instance.incarnation;
        let is_in_group = self.open_groups[worker] > 0;
        let event = if is_in_group { Event::RecordedInGroup } else { Event::Recorded };
        instance.add_event(&key, event);
        self.apply(&Change { incarnation, key, delta });
    }

    fn record_with_handle(&mut self, handle: usize, amount: Amount, route: Route) {
        let RetainedHandle { incarnation, key, zero, .. } = &self.retained[handle];
        let mut delta = zero.clone();
        delta.record(amount, route == Route::Group);
        let change = Change { incarnation: *incarnation, key: key.clone(), delta };
        self.apply(&change);
    }

    /// Adds `change` to its series, unless the series' registry has been replaced.
    fn apply(&mut self, change: &Change) {
        let instance = self.instances.iter_mut().find(|i| i.incarnation == change.incarnation);
        let series = instance.map(|i| i.series.get_mut(&change.key).expect("the series exists"));
        if let Some(value) = series {
            value.add(&change.delta);
        }
    }

    fn retain_handle(&mut self, index: usize, metric: Metric) {
        let instance = &mut self.instances[index];
        instance.register(metric);
        let (key, member) = instance.resolve(metric);
        if let Some((family, labels)) = &member {
            instance.families[*family].add_handle(labels);
        }
        instance.add_event(&key, Event::HandleRetained);
        let (incarnation, zero) = (instance.incarnation, instance.series[&key].zero());
        self.retained.push(RetainedHandle { incarnation, key, zero, member });
    }

    fn drop_retained(&mut self, handle: usize) {
        let RetainedHandle { incarnation, member, key, .. } = self.retained.remove(handle);
        let instance = self.instances.iter_mut().find(|i| i.incarnation == incarnation);
        let Some(instance) = instance else { return };
        instance.add_event(&key, Event::HandleDropped);
        if let Some((family, labels)) = member {
            instance.families[family].remove_handle(&labels);
        }
    }

    /// Applies the exit of the thread of `worker`: one update, then the closing of all its groups,
    /// then another update.
    fn exit(&mut self, worker: usize, instance: usize, exit_updates: &ExitUpdates<Metric>) {
        let route = if self.open_groups[worker] > 0 { Route::Group } else { Route::Plain };
        self.record(worker, instance, exit_updates.in_group.0, exit_updates.in_group.1, route);
        self.open_groups[worker] = 0;
        for instance in &mut self.instances {
            instance.add_event_to_all(Event::ThreadEnded);
        }
        let (metric, amount) = exit_updates.after_groups;
        self.record(worker, instance, metric, amount, Route::Plain);
    }

    /// Panics unless `snapshot` matches the model of the instance's registry.
    fn check(&mut self, index: usize, snapshot: Option<&Arc<Snapshot>>) {
        let snapshot = snapshot.expect("a cut makes a snapshot");
        let complete = snapshot.is_complete();
        let any_open = self.open_groups.iter().any(|&count| count > 0);
        assert_eq!(complete, !any_open, "complete, with open groups: {:?}", self.open_groups);
        if !complete {
            for instance in &mut self.instances {
                instance.extremes_are_known = false;
            }
        }
        let instance = &mut self.instances[index];
        instance.add_event_to_all(if complete {
            Event::CompleteSnapshot
        } else {
            Event::IncompleteSnapshot
        });
        instance.check(snapshot);
        instance.expire(snapshot);
        instance.extremes_are_known = complete;
    }
}

/// Returns whether `metric` is a member of a family with dynamic labels. `Metrics::record_in`
/// updates such a member directly, even when it is given a group.
fn bypasses_group_methods(metric: Metric) -> bool {
    matches!(metric, Metric::Family(..))
}
