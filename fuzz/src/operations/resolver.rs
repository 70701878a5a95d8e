//! Turns steps into tasks by resolving their indices and dropping impossible steps.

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
    open: [usize; WORKERS],
    /// The number of retained handles.
    retained: usize,
    /// The number of replaced registries whose handles are kept.
    old_registries: usize,
    /// The most recently used registry and metric.
    last: (usize, Metric),
}

impl Resolver {
    pub fn new() -> Self {
        Resolver {
            open: [0; WORKERS],
            retained: 0,
            old_registries: 0,
            last: (0, Metric::Counter(0)),
        }
    }

    /// Returns the tasks for a step, each with its worker, or nothing if the step is impossible.
    pub fn resolve(&mut self, step: &Step) -> Vec<(usize, Task)> {
        let worker = step.worker();
        if !matches!(step.operation, Operation::Expire) {
            return self.resolve_one(step).map(|task| (worker, task)).into_iter().collect();
        }
        // Three cuts: the first sees that a series is active, the second sees that it is idle, and
        // the third removes it.
        let mut tasks = self.close_all();
        let instance_index = self.last.0;
        let advance = Task::Advance(instance_index, LONGEST_EXPIRY);
        let expire = [
            Task::Cut(instance_index),
            advance,
            Task::Cut(instance_index),
            Task::Cut(instance_index),
        ];
        tasks.extend(expire.map(|task| (worker, task)));
        tasks
    }

    /// Returns the tasks that close every open group, each with its worker.
    pub fn close_all(&mut self) -> Vec<(usize, Task)> {
        let open = std::mem::take(&mut self.open).into_iter().enumerate();
        open.flat_map(|(worker, open)| (0..open).map(move |_| (worker, Task::Close(0)))).collect()
    }

    fn resolve_one(&mut self, step: &Step) -> Option<Task> {
        let (worker, mut instance_index) = (step.worker(), usize::from(step.instance));
        let open = self.open[worker];
        let wrap_index = |index: u8, len: usize| (len > 0).then(|| usize::from(index) % len);
        let mut select_metric = |subject: Subject| {
            if let Some(metric) = subject.0 {
                self.last = (instance_index, metric);
            }
            instance_index = self.last.0;
            self.last.1
        };
        Some(match step.operation.clone() {
            Operation::Record(subject, amount) => {
                let metric = select_metric(subject);
                Task::Record(instance_index, metric, amount)
            }
            Operation::RecordInGroup(group, subject, amount) => {
                let metric = select_metric(subject);
                Task::RecordInGroup(wrap_index(group, open)?, instance_index, metric, amount)
            }
            Operation::Register(subject) => {
                let metric = select_metric(subject);
                Task::Register(instance_index, metric)
            }
            Operation::RetainHandle(subject) => {
                let metric = select_metric(subject);
                self.retained += 1;
                Task::RetainHandle(instance_index, metric)
            }
            Operation::RecordInOld(subject, amount) => {
                let metric = select_metric(subject);
                Task::RecordInOld(wrap_index(amount.times, self.old_registries)?, metric, amount)
            }
            Operation::Exit(ExitUpdates { after_engine, in_group, after_groups }) => {
                let in_group = (select_metric(in_group.0), in_group.1);
                let after_groups = (select_metric(after_groups.0), after_groups.1);
                self.open[worker] = 0;
                Task::Exit(instance_index, ExitUpdates { after_engine, in_group, after_groups })
            }
            Operation::Open => {
                self.open[worker] += 1;
                Task::Open
            }
            Operation::Close(group) => {
                let group = wrap_index(group, open)?;
                self.open[worker] -= 1;
                Task::Close(group)
            }
            Operation::Cut => Task::Cut(instance_index),
            Operation::Advance(seconds) => {
                Task::Advance(instance_index, Duration::from_secs(seconds.into()))
            }
            Operation::RecordWithHandle(at, amount) => {
                Task::RecordWithHandle(wrap_index(at, self.retained)?, amount)
            }
            Operation::RecordWithHandleInGroup(group, at, amount) => Task::RecordWithHandleInGroup(
                wrap_index(group, open)?,
                wrap_index(at, self.retained)?,
                amount,
            ),
            Operation::Drop(at) => {
                let at = wrap_index(at, self.retained)?;
                self.retained -= 1;
                Task::Drop(at)
            }
            Operation::Restart => Task::Restart(instance_index),
            Operation::Recreate { keep_handles } => {
                let keep = keep_handles && self.old_registries < MAX_OLD_REGISTRIES;
                self.old_registries += usize::from(keep);
                Task::Recreate(instance_index, keep)
            }
            Operation::Expire => return None,
        })
    }
}
