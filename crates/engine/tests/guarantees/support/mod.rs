//! Helpers that several modules use.

pub mod allocator;
#[cfg(not(tachometer_portable))]
pub mod sandbox;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use tachometer::{Engine, Group, Snapshot, group};
use test_support::causality::SetOnDrop;
use test_support::process::{thread_id, wait_until_blocked};

/// The number of threads in a test of overload.
pub fn many_threads() -> usize {
    8 * thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the number of steps between histogram updates on each of the [`many_threads`].
///
/// The thread that takes a snapshot gets no more CPU time than any one of the busy threads. If
/// every step recorded a value, an unoptimized build would take seconds to read all those values.
pub fn histogram_period() -> u64 {
    2 * many_threads() as u64
}

/// A thread that is blocked inside a group.
pub struct OpenGroup {
    resume: mpsc::Sender<()>,
    thread: JoinHandle<()>,
}

impl OpenGroup {
    /// Opens a group on a new thread and returns after `first` has run in it. `last` runs when the
    /// group is [closed](Self::close).
    pub fn new(
        first: impl FnOnce(&Group) + Send + 'static,
        last: impl FnOnce(&Group) + Send + 'static,
    ) -> Self {
        let (resume, resumed) = mpsc::channel();
        let (opened, is_open) = mpsc::channel();
        let thread = thread::spawn(move || {
            let group = group();
            first(&group);
            opened.send(()).unwrap();
            // Nothing is ever sent, so this blocks until `close` drops the sender.
            resumed.recv().unwrap_err();
            last(&group);
        });
        is_open.recv().unwrap();
        OpenGroup { resume, thread }
    }

    /// Opens a group without updates, which only keeps snapshots waiting.
    pub fn empty() -> Self {
        OpenGroup::new(|_| (), |_| ())
    }

    /// Closes the group and joins its thread.
    pub fn close(self) {
        drop(self.resume);
        self.thread.join().unwrap();
    }
}

/// Takes a snapshot, and runs `action` while the engine waits for an [`OpenGroup`]. `action` must
/// close all open groups.
pub fn snapshot_during(engine: &Engine, action: impl FnOnce()) -> Arc<Snapshot> {
    thread::scope(|scope| {
        let (sender, id) = mpsc::channel();
        let snapshot_thread = scope.spawn(move || {
            sender.send(thread_id()).unwrap();
            engine.refresh()
        });
        wait_until_blocked(id.recv().unwrap());
        action();
        snapshot_thread.join().unwrap()
    })
}

/// One step of a busy thread. The argument is the number of the step, starting at 1.
pub type Step<'a> = &'a (dyn Fn(u64) + Sync);

/// Repeats each of `steps` on a thread of its own, and meanwhile takes snapshots and passes them to
/// `check`. Stops once `check` has returned `true` as many times as `snapshots` specifies.
///
/// Every snapshot must be complete. Returns the number of steps that each thread made.
pub fn check_while_busy(
    engine: &Engine,
    steps: &[Step<'_>],
    snapshots: usize,
    mut check: impl FnMut(&Snapshot) -> bool,
) -> Vec<u64> {
    let stop = AtomicBool::new(false);
    let counts: Vec<_> = steps.iter().map(|_| AtomicU64::new(0)).collect();
    let progress = || counts.iter().map(|count| count.load(Ordering::Relaxed));
    thread::scope(|scope| {
        let _stop = SetOnDrop(&stop);
        for (step, count) in steps.iter().zip(&counts) {
            let stop = &stop;
            scope.spawn(move || {
                for number in (1..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    step(number);
                    count.store(number, Ordering::Relaxed);
                }
            });
        }
        let (mut checked, mut last_progress) = (0, 0);
        while checked < snapshots {
            // Wait until all threads have started, and a step was made since the last snapshot.
            while progress().any(|count| count == 0) || progress().sum::<u64>() == last_progress {
                thread::yield_now();
            }
            last_progress = progress().sum();
            let now = engine.refresh();
            assert!(now.is_complete(), "snapshot {}: {:?}", now.generation(), now.stragglers());
            checked += usize::from(check(&now));
        }
    });
    progress().collect()
}
