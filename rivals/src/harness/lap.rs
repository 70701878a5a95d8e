//! A lap: one thread's timed loop.
//!
//! The benchmark of each crate provides a closure that makes one update. The closure is
//! called `calls` times between two readings of the clock. All threads of a workload warm up first
//! and start at a barrier. A thread that finishes keeps calling, untimed, until all have finished,
//! so that contention lasts for every thread's whole lap.
//!
//! The handle goes through `black_box` on every call, so nothing can be hoisted out of the loop and
//! every store must reach memory.

use std::hint::black_box;
use std::pin::pin;
use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use tacho_bench::allocation_count;

use super::processor;
use super::workload::{LABEL_PAIRS, LATENCIES, Latency, Source, label_pairs, latencies_ns};

/// The number of untimed calls before the lap, which touch memory, fill caches and initialize
/// thread-local state.
const WARM_UP_CALLS: usize = 4_096;

/// The number of untimed calls between checks of whether the other threads have finished.
const OVERRUN_CALLS: usize = 256;

/// Synchronizes the threads of one measurement.
pub struct LapSync {
    start: Barrier,
    /// The number of threads that are still in their timed calls.
    unfinished: AtomicUsize,
}

impl LapSync {
    pub fn new(threads: usize) -> Self {
        Self { start: Barrier::new(threads), unfinished: AtomicUsize::new(threads) }
    }
}

/// The result of one thread's lap.
#[derive(Clone, Copy)]
pub struct LapResult {
    pub elapsed: Duration,
    /// The number of allocations during the timed calls.
    pub allocations: u64,
    /// The number of times that the thread was preempted during the timed calls.
    pub preemptions: u64,
    /// The number of calls, timed or not. The rival's metrics must reflect all of them.
    pub all_calls: u64,
}

/// One thread's share of a measurement. A rival (a benchmarked crate) runs the lap by calling
/// exactly one of the methods that take a closure.
pub struct Lap<'a> {
    sync: &'a LapSync,
    /// The number of timed calls.
    calls: usize,
    result: Option<LapResult>,
}

impl<'a> Lap<'a> {
    pub fn new(sync: &'a LapSync, calls: usize) -> Self {
        Self { sync, calls, result: None }
    }

    /// Returns the measurements. Panics if the lap has not run.
    pub fn result(&self) -> LapResult {
        self.result.expect("the rival ran its lap")
    }

    /// Calls `call` with each of the handles in turn. There must be 1, 16 or 64 handles.
    pub fn time_in_turn<H>(&mut self, handles: &[H], call: impl Fn(&H)) {
        match handles.len() {
            1 => self.run(|_| call(black_box(&handles[0]))),
            16 => self.time_in_turn_n::<H, 16>(handles, call),
            64 => self.time_in_turn_n::<H, 64>(handles, call),
            other => panic!("no workload has {other} handles"),
        }
    }

    /// Like `time_in_turn`, with a constant length, so that the index is computed with a mask and
    /// needs no bounds check.
    fn time_in_turn_n<H, const N: usize>(&mut self, handles: &[H], call: impl Fn(&H)) {
        let handles: &[H; N] = handles.try_into().expect("N handles");
        self.run(|iteration| call(black_box(&handles[iteration & (N - 1)])));
    }

    /// Calls `call` with a shared handle and successive latencies, in nanoseconds.
    pub fn time_latencies<H: ?Sized>(&mut self, handle: &H, call: impl Fn(&H, u64)) {
        self.time_latencies_as(handle, call);
    }

    /// Like [`Lap::time_latencies`], with a handle that the thread owns.
    pub fn time_latencies_mut<H: ?Sized>(&mut self, handle: &mut H, call: impl Fn(&mut H, u64)) {
        let values = latencies_ns();
        self.run(|iteration| call(black_box(&mut *handle), values[iteration & (LATENCIES - 1)]));
    }

    /// Like [`Lap::time_latencies`], with the latencies in seconds.
    pub fn time_latencies_in_seconds<H: ?Sized>(&mut self, handle: &H, call: impl Fn(&H, f64)) {
        self.time_latencies_as(handle, call);
    }

    /// Like [`Lap::time_latencies`], with the latencies in any type.
    pub fn time_latencies_as<H: ?Sized, L: Latency>(&mut self, handle: &H, call: impl Fn(&H, L)) {
        let values = L::table();
        self.run(|iteration| call(black_box(handle), values[iteration & (LATENCIES - 1)]));
    }

    /// Calls `call` with a shared handle and the number of the call, starting at one. The last
    /// number is therefore [`LapResult::all_calls`].
    pub fn time_numbered<H: ?Sized>(&mut self, handle: &H, call: impl Fn(&H, i64)) {
        let mut number = 0;
        self.run(move |_| {
            number += 1;
            call(black_box(handle), number);
        });
    }

    /// Calls `call` with successive combinations of label values.
    pub fn time_label_pairs(&mut self, mut call: impl FnMut(&'static str, &'static str)) {
        let pairs = label_pairs();
        let mut next = 0;
        self.run(move |_| {
            let (rpc, peer) = black_box(&pairs[next]);
            next = if next == LABEL_PAIRS - 1 { 0 } else { next + 1 };
            call(rpc, peer);
        });
    }

    /// Calls `record` with successive combinations of label values, and a latency from `source`.
    /// Timers and futures read [`Instant`] twice, as a program does that has no faster timer.
    pub fn time_labelled_latencies<L: Latency>(
        &mut self,
        source: Source,
        mut record: impl FnMut(&'static str, &'static str, L),
    ) {
        match source {
            Source::Given => {
                let (values, mut next) = (L::table(), 0);
                self.time_label_pairs(move |rpc, peer| {
                    next = (next + 1) & (LATENCIES - 1);
                    record(rpc, peer, values[next]);
                });
            }
            Source::Timer => self.time_label_pairs(move |rpc, peer| {
                let started = Instant::now();
                record(rpc, peer, L::from_duration(started.elapsed()));
            }),
            Source::Future => self.time_label_pairs(move |rpc, peer| {
                poll_once(async {
                    let started = Instant::now();
                    async {}.await;
                    record(rpc, peer, L::from_duration(started.elapsed()));
                });
            }),
        }
    }

    fn run(&mut self, mut call: impl FnMut(usize)) {
        call = repeat(call, WARM_UP_CALLS);
        self.sync.start.wait();
        let allocations_before = allocation_count();
        let preemptions_before = processor::preemptions();
        let started = Instant::now();
        call = repeat(call, self.calls);
        let elapsed = started.elapsed();
        let preemptions = processor::preemptions() - preemptions_before;
        let allocations = allocation_count() - allocations_before;
        let mut all_calls = WARM_UP_CALLS + self.calls;
        // Relaxed is enough: the count only signals when to stop, and the threads are joined before
        // any result is read.
        self.sync.unfinished.fetch_sub(1, Ordering::Relaxed);
        while self.sync.unfinished.load(Ordering::Relaxed) > 0 {
            call = repeat(call, OVERRUN_CALLS);
            all_calls += OVERRUN_CALLS;
        }
        self.result =
            Some(LapResult { elapsed, allocations, preemptions, all_calls: all_calls as u64 });
    }
}

/// Runs a future that is ready at its first poll. The future is stored in memory, as in a task.
#[inline]
pub fn poll_once(future: impl Future<Output = ()>) {
    let poll = black_box(pin!(future)).poll(&mut Context::from_waker(Waker::noop()));
    assert!(poll.is_ready());
}

/// Calls the closure in a loop, and then returns the closure. The closure has no other call site,
/// so it is inlined only once. It is passed by value, so that its captured variables can stay in
/// registers.
#[inline(never)]
fn repeat<F: FnMut(usize)>(mut call: F, calls: usize) -> F {
    for iteration in 0..calls {
        call(iteration);
    }
    call
}
