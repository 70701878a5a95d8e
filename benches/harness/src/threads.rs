//! Makes the same calls on several threads at once.
//!
//! The threads last for all samples of a benchmark, because a new thread starts on a library's slow
//! paths. They begin each sample together. A thread that finishes keeps calling, untimed, until all
//! have finished, so every timed call is contended.

use crate::Sample;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

/// The untimed calls before a thread's first sample, which fill caches and thread-local state.
const WARM_UP_CALLS: u64 = 4_096;
/// The untimed calls between two checks of whether the other threads have finished.
const OVERRUN_CALLS: u64 = 256;

/// Runs `work` on `count` new threads, and `measure` on this one. `work` must call one method of
/// its [`Worker`], which returns after `measure` has.
pub fn on_threads<T>(
    count: usize,
    work: impl Fn(&Worker) + Sync,
    measure: impl FnOnce(&mut Threads) -> T,
) -> T {
    let (work, arrivals) = (&work, Arc::new(AtomicUsize::new(0)));
    std::thread::scope(|scope| {
        let spawn = |index| {
            let ((order, orders), (reports, report)) = (channel(), channel());
            let worker = Worker { orders, reports, count, arrivals: arrivals.clone() };
            scope.spawn(move || {
                // A busy scheduler may put two threads on one CPU, where they do not contend. A
                // single thread stays free to move away from other work.
                #[cfg(target_os = "linux")]
                if count > 1 {
                    crate::system::pin_to(index);
                }
                // After a panic, the other threads would wait for this one forever.
                if catch_unwind(AssertUnwindSafe(|| work(&worker))).is_err() {
                    eprintln!("thread {index} of the benchmark has panicked");
                    std::process::abort();
                }
            });
            (order, report)
        };
        measure(&mut Threads { channels: (0..count).map(spawn).collect(), calls: vec![0; count] })
    })
}

/// Returns the heading of the column for `count` threads.
pub fn threads_column(count: usize) -> String {
    if count == 1 { "1 thread".to_owned() } else { format!("{count} threads") }
}

/// A thread's sample, and the number of calls that the thread has made so far.
type Report = (Sample, u64);

/// Orders the samples of the threads that [`on_threads`] has started.
#[derive(Debug)]
pub struct Threads {
    channels: Vec<(Sender<u64>, Receiver<Report>)>,
    calls: Vec<u64>,
}

impl Threads {
    /// Times `calls` calls on each thread, and returns the mean of the threads' samples.
    pub fn time(&mut self, calls: u64) -> Sample {
        for (order, _) in &self.channels {
            order.send(calls).expect("the thread serves");
        }
        let samples = self.channels.iter().zip(&mut self.calls).map(|((_, report), calls)| {
            let sample;
            (sample, *calls) = report.recv().expect("the thread serves");
            sample
        });
        let Sample { elapsed, allocations } = samples.sum();
        let count = self.channels.len() as u32;
        Sample { elapsed: elapsed / count, allocations: allocations / f64::from(count) }
    }

    /// Returns the number of calls that each thread has made, timed or not.
    pub fn calls(&self) -> &[u64] {
        &self.calls
    }
}

/// One thread of [`on_threads`].
#[derive(Debug)]
pub struct Worker {
    orders: Receiver<u64>,
    reports: Sender<Report>,
    count: usize,
    /// How often any thread has begun or ended a sample. Relaxed, because it publishes no data.
    arrivals: Arc<AtomicUsize>,
}

impl Worker {
    /// Takes the samples that are ordered. `batch` makes the given number of calls.
    pub fn serve_batches(&self, mut batch: impl FnMut(u64)) {
        let (mut all_calls, mut expected) = (0, 0);
        let mut wait_for_others = |meanwhile: &mut dyn FnMut()| {
            expected += self.count;
            self.arrivals.fetch_add(1, Ordering::Relaxed);
            while self.arrivals.load(Ordering::Relaxed) < expected {
                meanwhile();
            }
        };
        for calls in &self.orders {
            if all_calls == 0 {
                batch(WARM_UP_CALLS);
                all_calls = WARM_UP_CALLS;
            }
            // A thread that slept instead could wake after the others have finished.
            wait_for_others(&mut std::thread::yield_now);
            let sample = Sample::of(|| batch(calls));
            all_calls += calls;
            wait_for_others(&mut || {
                batch(OVERRUN_CALLS);
                all_calls += OVERRUN_CALLS;
            });
            self.reports.send((sample, all_calls)).expect("the measuring thread waits");
        }
    }

    /// Takes the samples that are ordered. `call` gets the index of the call within its batch.
    pub fn serve(&self, call: impl FnMut(usize)) {
        let mut call = Some(call);
        self.serve_batches(|calls| call = call.take().map(|call| repeat(call, calls as usize)));
    }
}

/// Calls the closure in a loop, and returns it. The closure has no other call site, so it is
/// inlined. It is passed by value, so that its captured variables can stay in registers.
#[inline(never)]
fn repeat<F: FnMut(usize)>(mut call: F, calls: usize) -> F {
    for index in 0..calls {
        call(index);
    }
    call
}
