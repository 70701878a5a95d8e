//! Worker threads. Each waits for tasks, performs them in order and reports the outcome.
//!
//! The threads are reused across inputs, because starting one takes longer than running most
//! inputs.

use super::plan::WORKERS;
use super::world::{DROPPED_AFTER_ENGINE, DROPPED_BEFORE_ENGINE, OnExit, Task, World};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use tachometer::{Group, Snapshot};

/// The system under test, and the tasks to perform on it.
type Batch = (Arc<Mutex<World>>, Vec<Task>);
/// For each task, the snapshot that it took, if any.
pub type Outcome = Vec<Option<Arc<Snapshot>>>;

struct Worker {
    batches: Sender<Batch>,
    done: Receiver<Outcome>,
    thread: JoinHandle<()>,
}

/// The workers that are alive.
#[derive(Default)]
pub struct Workers([Option<Worker>; WORKERS]);

impl Workers {
    pub const fn new() -> Self {
        Workers([const { None }; WORKERS])
    }

    /// Runs `tasks` on `worker` and waits for them to finish.
    ///
    /// A task that ends the thread must come last.
    pub fn perform(
        &mut self,
        worker: usize,
        world: &Arc<Mutex<World>>,
        tasks: Vec<Task>,
    ) -> Outcome {
        let ends_thread_now = tasks.last().is_some_and(Task::ends_thread);
        let running = self.0[worker].get_or_insert_with(spawn_worker);
        running.batches.send((world.clone(), tasks)).expect("the worker is running");
        let outcome = running.done.recv().expect("the worker did not panic");
        if ends_thread_now {
            self.end(worker);
        }
        outcome
    }

    /// Ends a running thread and waits for its thread-local destructors.
    fn end(&mut self, worker: usize) {
        let Some(Worker { batches, thread, .. }) = self.0[worker].take() else { return };
        drop(batches);
        thread.join().expect("the worker did not panic");
    }

    /// Ends all threads, which frees their lookup tables for old families.
    pub fn end_all(&mut self) {
        for worker in 0..WORKERS {
            self.end(worker);
        }
    }
}

fn spawn_worker() -> Worker {
    let (batches, inbox) = channel();
    let (outbox, done) = channel();
    let thread = std::thread::spawn(move || {
        // Initialize this thread-local first, so that it is destroyed last.
        DROPPED_AFTER_ENGINE.with(|_| ());
        work(&inbox, &outbox);
    });
    Worker { batches, done, thread }
}

fn work(inbox: &Receiver<Batch>, outbox: &Sender<Outcome>) {
    let mut groups = Vec::new();
    for (world, tasks) in inbox {
        let outcome = tasks.into_iter().map(|task| perform(&world, task, &mut groups)).collect();
        // Drop `world` before replying, so that an idle worker does not keep its engines alive.
        drop(world);
        if outbox.send(outcome).is_err() {
            return;
        }
    }
}

/// Performs one task on this thread, whose open groups are `groups`. An exit task is only stored in
/// a thread-local here. Its updates are made when the thread-local is destroyed.
fn perform(
    world: &Arc<Mutex<World>>,
    task: Task,
    groups: &mut Vec<Group>,
) -> Option<Arc<Snapshot>> {
    if let Task::ExitThread(instance, exit_updates) = task {
        let slot = if exit_updates.after_engine_destructor {
            &DROPPED_AFTER_ENGINE
        } else {
            &DROPPED_BEFORE_ENGINE
        };
        let on_exit =
            OnExit { world: world.clone(), instance, exit_updates, groups: std::mem::take(groups) };
        slot.with(|slot| *slot.borrow_mut() = Some(on_exit));
        return None;
    }
    world.lock().unwrap_or_else(PoisonError::into_inner).perform(task, groups)
}
