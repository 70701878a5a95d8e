//! Turns the steps of an input into tasks. A step has arbitrary indices, which are wrapped here to
//! select a group, handle or registry that exists. If none exists, the step is dropped.

use super::plan::{ExitUpdates, Metric, Operation, Step, Subject, WORKERS};
use super::world::Task;
use std::time::Duration;

/// The time after which idle series expire in every family.
const LONGEST_EXPIRY: Duration = Duration::from_secs(20);
/// The maximum number of replaced registries whose handles are kept.
const MAX_OLD_REGISTRIES: usize = 4;

/// The state needed to resolve the indices of a step.
pub struct Resolver {
    /// The number of open groups of each worker.
    open_groups: [usize; WORKERS],
    /// The number of retained handles.
    retained_handles: usize,
    /// The number of replaced registries whose handles are kept.
    old_registries: usize,
    /// The index of the most recently used registry, and the metric that was used in it.
    last_used: (usize, Metric),
}

impl Resolver {
    pub fn new() -> Self {
        Resolver {
            open_groups: [0; WORKERS],
            retained_handles: 0,
            old_registries: 0,
            last_used: (0, Metric::Counter(0)),
        }
    }

    /// Returns the tasks for a step, each with its worker, or nothing if the step is impossible.
    pub fn resolve(&mut self, step: &Step) -> Vec<(usize, Task)> {
        let worker = step.worker();
        if !matches!(step.operation, Operation::Expire) {
            return self.resolve_one(step).map(|task| (worker, task)).into_iter().collect();
        }
        // Expiry takes three snapshots. The first finds that a series is active, the second finds
        // that it has been idle for long enough, and the third removes it.
        let mut tasks = self.close_all();
        let registry_index = self.last_used.0;
        let advance = Task::AdvanceClock(registry_index, LONGEST_EXPIRY);
        let expire = [
            Task::TakeSnapshot(registry_index),
            advance,
            Task::TakeSnapshot(registry_index),
            Task::TakeSnapshot(registry_index),
        ];
        tasks.extend(expire.map(|task| (worker, task)));
        tasks
    }

    /// Returns the tasks that close every open group, each with its worker.
    pub fn close_all(&mut self) -> Vec<(usize, Task)> {
        let open = std::mem::take(&mut self.open_groups).into_iter().enumerate();
        open.flat_map(|(worker, open)| (0..open).map(move |_| (worker, Task::CloseGroup(0))))
            .collect()
    }

    fn resolve_one(&mut self, step: &Step) -> Option<Task> {
        let worker = step.worker();
        let mut registry_index = usize::from(step.instance);
        let open = self.open_groups[worker];
        let wrap_index = |index: u8, len: usize| (len > 0).then(|| usize::from(index) % len);
        // Returns the metric that an operation names. If it names none, this repeats the last
        // metric, and changes `registry_index` to that metric's registry.
        let mut select_metric = |subject: Subject| {
            if let Some(metric) = subject.0 {
                self.last_used = (registry_index, metric);
            }
            registry_index = self.last_used.0;
            self.last_used.1
        };
        Some(match step.operation.clone() {
            Operation::Record(subject, amount) => {
                let metric = select_metric(subject);
                Task::Record(registry_index, metric, amount)
            }
            Operation::RecordInGroup(group, subject, amount) => {
                let metric = select_metric(subject);
                Task::RecordInGroup(wrap_index(group, open)?, registry_index, metric, amount)
            }
            Operation::Register(subject) => {
                let metric = select_metric(subject);
                Task::Register(registry_index, metric)
            }
            Operation::RetainHandle(subject) => {
                let metric = select_metric(subject);
                self.retained_handles += 1;
                Task::RetainHandle(registry_index, metric)
            }
            Operation::RecordInOldRegistry(subject, amount) => {
                let metric = select_metric(subject);
                // This operation has no index of its own, so `amount.times` selects the registry.
                Task::RecordInOldRegistry(
                    wrap_index(amount.times, self.old_registries)?,
                    metric,
                    amount,
                )
            }
            Operation::ExitThread(ExitUpdates {
                after_engine_destructor,
                in_group,
                after_groups,
            }) => {
                let in_group = (select_metric(in_group.0), in_group.1);
                let after_groups = (select_metric(after_groups.0), after_groups.1);
                self.open_groups[worker] = 0;
                Task::ExitThread(
                    registry_index,
                    ExitUpdates { after_engine_destructor, in_group, after_groups },
                )
            }
            Operation::OpenGroup => {
                self.open_groups[worker] += 1;
                Task::OpenGroup
            }
            Operation::CloseGroup(group) => {
                let group = wrap_index(group, open)?;
                self.open_groups[worker] -= 1;
                Task::CloseGroup(group)
            }
            Operation::TakeSnapshot => Task::TakeSnapshot(registry_index),
            Operation::AdvanceClock(seconds) => {
                Task::AdvanceClock(registry_index, Duration::from_secs(seconds.into()))
            }
            Operation::RecordWithHandle(handle, amount) => {
                Task::RecordWithHandle(wrap_index(handle, self.retained_handles)?, amount)
            }
            Operation::RecordWithHandleInGroup(group, handle, amount) => {
                let group = wrap_index(group, open)?;
                let handle = wrap_index(handle, self.retained_handles)?;
                Task::RecordWithHandleInGroup(group, handle, amount)
            }
            Operation::DropHandle(handle) => {
                let handle = wrap_index(handle, self.retained_handles)?;
                self.retained_handles -= 1;
                Task::DropHandle(handle)
            }
            Operation::RestartEngine => Task::RestartEngine(registry_index),
            Operation::ReplaceRegistry { keep_handles } => {
                let keep = keep_handles && self.old_registries < MAX_OLD_REGISTRIES;
                self.old_registries += usize::from(keep);
                Task::ReplaceRegistry(registry_index, keep)
            }
            // `resolve` handles this operation, because it needs several tasks.
            Operation::Expire => return None,
        })
    }
}
