//! A lap: one thread's loop, which calls a rival's closure with the workload's input.
//!
//! The handle goes through `black_box` on every call, so nothing can be hoisted out of the loop and
//! every store must reach memory.

use std::hint::black_box;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Instant;

use bench_harness::Worker;

use super::input::{LABEL_PAIRS, LATENCIES, Latency, Source, label_pairs, latencies_ns};

/// One thread's share of a measurement. A rival (a benchmarked crate) runs the lap by calling
/// exactly one of the methods that take a closure.
pub struct Lap<'a>(pub &'a Worker);

impl Lap<'_> {
    /// Calls `call` with each of the handles in turn. There must be 1 or 64 handles.
    pub fn time_in_turn<H>(&mut self, handles: &[H], call: impl Fn(&H)) {
        match handles.len() {
            1 => self.0.serve(|_| call(black_box(&handles[0]))),
            64 => self.time_in_turn_n::<H, 64>(handles, call),
            other => panic!("no workload has {other} handles"),
        }
    }

    /// Like `time_in_turn`, with a constant length, so that the index is computed with a mask and
    /// needs no bounds check.
    fn time_in_turn_n<H, const N: usize>(&mut self, handles: &[H], call: impl Fn(&H)) {
        let handles: &[H; N] = handles.try_into().expect("N handles");
        self.0.serve(|iteration| call(black_box(&handles[iteration & (N - 1)])));
    }

    /// Calls `call` with a shared handle and successive latencies, in nanoseconds.
    pub fn time_latencies<H: ?Sized>(&mut self, handle: &H, call: impl Fn(&H, u64)) {
        self.time_latencies_as(handle, call);
    }

    /// Like [`Lap::time_latencies`], with a handle that the thread owns.
    pub fn time_latencies_mut<H: ?Sized>(&mut self, handle: &mut H, call: impl Fn(&mut H, u64)) {
        let values = latencies_ns();
        self.0
            .serve(|iteration| call(black_box(&mut *handle), values[iteration & (LATENCIES - 1)]));
    }

    /// Like [`Lap::time_latencies`], with the latencies in seconds.
    pub fn time_latencies_in_seconds<H: ?Sized>(&mut self, handle: &H, call: impl Fn(&H, f64)) {
        self.time_latencies_as(handle, call);
    }

    /// Like [`Lap::time_latencies`], with the latencies in any type.
    pub fn time_latencies_as<H: ?Sized, L: Latency>(&mut self, handle: &H, call: impl Fn(&H, L)) {
        let values = L::table();
        self.0.serve(|iteration| call(black_box(handle), values[iteration & (LATENCIES - 1)]));
    }

    /// Calls `call` with a shared handle and the number of the call, starting at one. The last
    /// number is therefore the thread's number of calls.
    pub fn time_numbered<H: ?Sized>(&mut self, handle: &H, call: impl Fn(&H, i64)) {
        let mut number = 0;
        self.0.serve(move |_| {
            number += 1;
            call(black_box(handle), number);
        });
    }

    /// Calls `call` with successive combinations of label values.
    pub fn time_label_pairs(&mut self, mut call: impl FnMut(&'static str, &'static str)) {
        let pairs = label_pairs();
        let mut next = 0;
        self.0.serve(move |_| {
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
}

/// Runs a future that is ready at its first poll. The future is stored in memory, as in a task.
#[inline]
pub fn poll_once(future: impl Future<Output = ()>) {
    let poll = black_box(pin!(future)).poll(&mut Context::from_waker(Waker::noop()));
    assert!(poll.is_ready());
}
