//! The threads of a model, and the messages between them.

use crate::{Process, Series};
use loom::sync::atomic::{AtomicU64, Ordering};
use loom::thread::JoinHandle;
use std::sync::Arc;
use tachometer_kernel::model::during_empty_cut;
use tachometer_kernel::record::{Access, Group, ThreadState, end_thread, is_staging};

/// The initial state of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The thread has a shard whose buffer is ready for updates, so it takes the fast path.
    Warm,
    /// The thread has a shard but no buffer, so it takes the slow path.
    Idle,
    /// The thread has not acquired a shard yet.
    Cold,
    /// The thread never gets a shard, and records in storage that all threads share.
    Shardless,
}

/// A thread that has not been spawned yet. Models prepare all threads before the first spawn, while
/// loom has only one interleaving to explore.
#[derive(Debug)]
pub struct Thread(ThreadState);

impl Thread {
    /// Prepares a thread of `process`.
    pub fn new(process: &mut Process, start: Start) -> Thread {
        let mut thread = Thread(ThreadState::new());
        thread.run(|| match start {
            Start::Warm => drop(Access::enter()),
            Start::Idle => process.slots.prepare_thread().expect("a shard"),
            Start::Cold => {}
            Start::Shardless => end_thread(),
        });
        thread
    }

    /// Prepares a thread with an open group of updates, in which it has incremented each of
    /// `series`. The group is *staged*: its updates are held back until it closes.
    ///
    /// This must be the first thread that the model prepares.
    pub fn with_staged_group(series: &[Series]) -> (Thread, Group) {
        let mut thread = Thread(ThreadState::new());
        let group = during_empty_cut(|| {
            thread.run(|| {
                let group = Group::open();
                for series in series.iter() {
                    series.increment_in(&group);
                }
                assert_eq!(is_staging(), !series.is_empty());
                group
            })
        });
        (thread, group)
    }

    /// Runs `body` immediately on the calling thread, with this thread's thread-local state.
    pub fn run<T>(&mut self, body: impl FnOnce() -> T) -> T {
        self.0.swap();
        let result = body();
        self.0.swap();
        result
    }

    /// Runs `body` concurrently. The thread keeps its shard unless `body` calls `end_thread`.
    pub fn spawn<T: 'static>(mut self, body: impl FnOnce() -> T + 'static) -> JoinHandle<T> {
        loom::thread::spawn(move || self.run(body))
    }
}

/// Joins `thread`. Call this after the last cut that races with the thread, because loom explores
/// only one interleaving from here on.
pub fn finish<T>(thread: JoinHandle<T>) -> T {
    loom::skip_branch();
    thread.join().unwrap()
}

/// A number that one thread stores with `Release` ordering and others load with `Acquire`.
#[derive(Clone, Debug, Default)]
pub struct Message(Arc<AtomicU64>);

impl Message {
    /// Creates a sender and a receiver for the same message.
    pub fn pair() -> (Message, Message) {
        let message = Message::default();
        (message.clone(), message)
    }

    pub fn send(&self, value: u64) {
        self.0.store(value, Ordering::Release);
    }

    /// Returns the number that was sent, or zero if none has arrived.
    pub fn receive(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }
}
