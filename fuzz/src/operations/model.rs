//! The oracle: a single-threaded model that adds values in maps.
//!
//! An update counts immediately. A snapshot is incomplete if and only if a group is open. It then
//! includes that group's updates, because no worker runs during a cut and so no group is staged.

use super::plan::{Amount, ExitUpdates, Metric, TENANTS, WORKERS};
use super::tenant::{Change, Key, Tenant};
use super::value::Value;
use super::world::Task;
use crate::coverage::Event;
use std::sync::Arc;
use tachometer::Snapshot;

/// How an amount is recorded, for metric types that support several ways.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    Plain,
    /// Through a group: a histogram takes one value at a time.
    Group,
}

/// The model of a retained handle.
#[derive(Debug)]
struct RetainedHandle {
    incarnation: u64,
    key: Key,
    /// The zero value of its type.
    zero: Value,
    /// The family member that the handle keeps from expiring.
    member: Option<(usize, Vec<&'static str>)>,
}

#[derive(Debug)]
pub struct Model {
    tenants: [Tenant; TENANTS],
    incarnations: u64,
    retained: Vec<RetainedHandle>,
    open: [usize; WORKERS],
}

impl Model {
    pub fn new() -> Self {
        Model {
            tenants: std::array::from_fn(|index| Tenant::new(index, index as u64)),
            incarnations: TENANTS as u64,
            retained: Vec::new(),
            open: [0; WORKERS],
        }
    }

    /// Applies a task that `worker` performed, and checks the resulting snapshot, if any.
    pub fn apply_task(&mut self, worker: usize, task: &Task, snapshot: Option<&Arc<Snapshot>>) {
        match *task {
            Task::Record(tenant, metric, amount) => {
                self.record(worker, tenant, metric, amount, Route::Plain);
            }
            Task::RecordInGroup(_, tenant, metric, amount) => {
                self.record(worker, tenant, metric, amount, Route::Group);
            }
            Task::Open => self.open[worker] += 1,
            Task::Close(_) => self.open[worker] -= 1,
            Task::Advance(tenant, by) => self.tenants[tenant].elapsed += by,
            Task::Register(tenant, metric) => self.tenants[tenant].register(metric),
            Task::RetainHandle(tenant, metric) => self.retain_handle(tenant, metric),
            Task::RecordWithHandle(at, amount) => self.record_with_handle(at, amount, Route::Plain),
            Task::RecordWithHandleInGroup(_, at, amount) => {
                self.record_with_handle(at, amount, Route::Group)
            }
            Task::Drop(at) => self.drop_retained(at),
            Task::Exit(tenant, ref exit_updates) => self.exit(worker, tenant, exit_updates),
            Task::RecordInOld(..) => {}
            Task::Cut(tenant) => self.check(tenant, snapshot),
            Task::Restart(tenant) => {
                self.check(tenant, snapshot);
                self.tenants[tenant].add_event_to_all(Event::EngineRestarted);
                self.tenants[tenant].generation = 0;
                self.tenants[tenant].extremes_are_known = false;
            }
            Task::Recreate(tenant, _) => {
                self.check(tenant, snapshot);
                self.tenants[tenant] = Tenant::new(tenant, self.incarnations);
                self.incarnations += 1;
            }
        }
    }

    fn record(
        &mut self,
        worker: usize,
        tenant: usize,
        metric: Metric,
        amount: Amount,
        route: Route,
    ) {
        let tenant = &mut self.tenants[tenant];
        tenant.register(metric);
        let (key, member) = tenant.resolve(metric);
        if let Some((family, labels)) = member {
            tenant.families[family].touch(&labels);
        }
        // Counter 2 takes full 64-bit amounts, but only when selected by exactly that index.
        let is_full_width = matches!((metric, route), (Metric::Counter(2), Route::Plain));
        let mut delta = tenant.series[&key].zero();
        if is_full_width {
            delta.add(&Value::Counter(amount.value));
        } else {
            delta.record(amount, route == Route::Group && !is_looked_up(metric));
        }
        let incarnation = tenant.incarnation;
        let open = self.open[worker] > 0;
        tenant.add_event(&key, if open { Event::RecordedInGroup } else { Event::Recorded });
        self.apply(&Change { incarnation, key, delta });
    }

    fn record_with_handle(&mut self, at: usize, amount: Amount, route: Route) {
        let RetainedHandle { incarnation, key, zero, .. } = &self.retained[at];
        let mut delta = zero.clone();
        delta.record(amount, route == Route::Group);
        let change = Change { incarnation: *incarnation, key: key.clone(), delta };
        self.apply(&change);
    }

    fn apply(&mut self, change: &Change) {
        let tenant = self.tenants.iter_mut().find(|t| t.incarnation == change.incarnation);
        let series = tenant.map(|t| t.series.get_mut(&change.key).expect("the series exists"));
        if let Some(value) = series {
            value.add(&change.delta);
        }
    }

    fn retain_handle(&mut self, index: usize, metric: Metric) {
        let tenant = &mut self.tenants[index];
        tenant.register(metric);
        let (key, member) = tenant.resolve(metric);
        if let Some((family, labels)) = &member {
            tenant.families[*family].hold(labels);
        }
        tenant.add_event(&key, Event::Retained);
        let (incarnation, zero) = (tenant.incarnation, tenant.series[&key].zero());
        self.retained.push(RetainedHandle { incarnation, key, zero, member });
    }

    fn drop_retained(&mut self, at: usize) {
        let RetainedHandle { incarnation, member, key, .. } = self.retained.remove(at);
        let tenant = self.tenants.iter_mut().find(|t| t.incarnation == incarnation);
        let Some(tenant) = tenant else { return };
        tenant.add_event(&key, Event::Released);
        if let Some((family, labels)) = member {
            tenant.families[family].release(&labels);
        }
    }

    fn exit(&mut self, worker: usize, tenant: usize, exit_updates: &ExitUpdates<Metric>) {
        let route = if self.open[worker] > 0 { Route::Group } else { Route::Plain };
        self.record(worker, tenant, exit_updates.in_group.0, exit_updates.in_group.1, route);
        self.open[worker] = 0;
        for tenant in &mut self.tenants {
            tenant.add_event_to_all(Event::ThreadEnded);
        }
        let (metric, amount) = exit_updates.after_groups;
        self.record(worker, tenant, metric, amount, Route::Plain);
    }

    /// Panics unless `snapshot` matches the model of the tenant's registry.
    fn check(&mut self, index: usize, snapshot: Option<&Arc<Snapshot>>) {
        let snapshot = snapshot.expect("a cut makes a snapshot");
        let complete = snapshot.is_complete();
        let open = self.open.iter().any(|&open| open > 0);
        assert_eq!(complete, !open, "complete, with open groups: {:?}", self.open);
        if !complete {
            for tenant in &mut self.tenants {
                tenant.extremes_are_known = false;
            }
        }
        let tenant = &mut self.tenants[index];
        tenant.add_event_to_all(if complete { Event::Cut } else { Event::IncompleteCut });
        tenant.check(snapshot);
        tenant.expire(snapshot);
        tenant.extremes_are_known = complete;
    }
}

/// Returns whether updates to this metric always bypass the group's methods.
fn is_looked_up(metric: Metric) -> bool {
    matches!(metric, Metric::Family(..))
}
