//! Runs arbitrary interleavings of engine operations, one step at a time, against a single-threaded
//! model.
//!
//! A *group* is a set of updates that a snapshot includes together. A *shard* is one thread's
//! storage, and its *arena* holds histogram buckets. A *slot* is the position of a series in every
//! shard.
//!
//! Each step finishes before the next starts, so every snapshot has exactly one correct result. It
//! still matters which thread runs a step: each thread has its own groups, only some threads get
//! a shard ([`SHARDS`]), arenas fill up ([`ARENA_BUCKET_BYTES`]), and threads exit with work in
//! progress. Updates that race with a snapshot are left to the loom models and stress tests.
//!
//! Process state persists between inputs, as in a real program, so errors in reusing slots and
//! shards are found too.
//!
//! `TACHOMETER_FUZZ_FENCE=1` selects `Mode::Fence` instead of the operating system's memory
//! barrier, which exercises a different code path for updates.

mod family;
mod instance;
mod metrics;
mod model;
mod plan;
mod resolver;
mod value;
mod workers;
mod world;

pub use plan::{Amount, Plan};

use model::Model;
use plan::{INSTANCES, Step, WORKERS};
use resolver::Resolver;
use std::sync::{Arc, Mutex, Once, PoisonError};
use tachometer::{Mode, ProcessSettings};
use workers::Workers;
use world::{Task, World};

/// The number of shards. A worker that gets no shard records in storage that all threads share.
const SHARDS: usize = 3;
/// Bytes per arena for histogram buckets: only enough for a few power-of-two ranges of a few
/// histograms.
const ARENA_BUCKET_BYTES: usize = 256 << 10;
/// All threads are replaced after this many inputs.
const INPUTS_PER_THREAD: usize = 256;
/// Longer inputs are truncated.
const MAX_STEPS: usize = 512;

/// The worker threads, and the number of inputs that have been run.
static POOL: Mutex<(Workers, usize)> = Mutex::new((Workers::new(), 0));

/// Runs one input; panics if the engine and the model disagree.
pub fn run(plan: &Plan) {
    apply_process_settings();
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    let (workers, inputs) = &mut *pool;
    *inputs += 1;
    if inputs.is_multiple_of(INPUTS_PER_THREAD) {
        workers.end_all();
    }

    let world = Arc::new(Mutex::new(World::new()));
    let mut model = Model::new();
    let mut resolver = Resolver::new();
    let steps = &plan.steps[..plan.steps.len().min(MAX_STEPS)];
    let mut tasks: Vec<_> = steps.iter().flat_map(|step| resolver.resolve(step)).collect();
    tasks.extend(resolver.close_all());
    // Finish with two snapshots of each registry, both taken by worker 0.
    tasks.extend(
        (0..INSTANCES).chain(0..INSTANCES).map(|instance| (0, Task::TakeSnapshot(instance))),
    );

    // Send consecutive tasks of one worker as a batch. A task that ends the thread ends the batch.
    let is_same_batch = |a: &(usize, Task), b: &(usize, Task)| a.0 == b.0 && !a.1.ends_thread();
    for batch in tasks.chunk_by(is_same_batch) {
        let (worker, _) = batch[0];
        let tasks: Vec<_> = batch.iter().map(|(_, task)| task.clone()).collect();
        let snapshots = workers.perform(worker, &world, tasks.clone());
        for (task, snapshot) in tasks.iter().zip(&snapshots) {
            model.apply_task(worker, task, snapshot.as_ref());
        }
    }
}

/// Applies the process-wide settings once.
fn apply_process_settings() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let mut settings = ProcessSettings::new()
            .max_shards(SHARDS)
            .arena_bytes(ProcessSettings::MIN_ARENA_BYTES + ARENA_BUCKET_BYTES);
        if std::env::var_os("TACHOMETER_FUZZ_FENCE").is_some_and(|value| value == "1") {
            settings = settings.barrier(Mode::Fence);
        }
        settings.apply().expect("first thing in the process");
    });
}

impl Step {
    /// Returns the index of the worker thread that performs this step.
    pub fn worker(&self) -> usize {
        usize::from(self.worker) % WORKERS
    }
}
