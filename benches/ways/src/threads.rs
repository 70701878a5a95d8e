//! Runs a way on several threads at the same time.

use crate::{Caller, WARM_UP_CALLS, Way};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::Scope;
use std::time::{Duration, Instant};

/// The current thread and its helpers. They last for all bursts, because a new thread starts on the
/// slow paths.
#[derive(Debug)]
pub struct Threads<'a> {
    own: Runner<'a>,
    helpers: Vec<Helper>,
}

#[derive(Debug)]
struct Helper {
    /// The index of a way, and the number of calls.
    orders: Sender<(usize, u64)>,
    spans: Receiver<Range<Instant>>,
}

/// The time that the threads took for the same number of calls each.
#[derive(Clone, Copy, Debug)]
pub struct Burst {
    /// From the first start to the last end.
    pub elapsed: Duration,
    /// The part of that time in which all threads were between their start and their end.
    pub overlap: Duration,
}

impl<'a> Threads<'a> {
    /// Starts `threads - 1` helpers.
    pub fn spawn(scope: &'a Scope<'a, '_>, ways: &'a [Way], threads: usize) -> Self {
        let arrivals = Arc::new(AtomicUsize::new(0));
        let mut helpers = Vec::new();
        for _ in 1..threads {
            let ((orders, ordered), (finished, spans)) = (channel(), channel());
            let arrivals = arrivals.clone();
            scope.spawn(move || {
                let mut runner = Runner::new(ways, threads, arrivals);
                for (way, calls) in ordered {
                    finished.send(runner.run(way, calls)).expect("the first thread waits");
                }
            });
            helpers.push(Helper { orders, spans });
        }
        Threads { own: Runner::new(ways, threads, arrivals), helpers }
    }

    /// Has each thread call the way at the index `way` `calls` times. The first burst of a way
    /// is preceded by [`WARM_UP_CALLS`] calls on each thread.
    pub fn burst(&mut self, way: usize, calls: u64) -> Burst {
        for helper in &self.helpers {
            helper.orders.send((way, calls)).expect("the helper runs");
        }
        let mut any = self.own.run(way, calls);
        let mut all = any.clone();
        for helper in &self.helpers {
            let span = helper.spans.recv().expect("the helper runs");
            any = any.start.min(span.start)..any.end.max(span.end);
            all = all.start.max(span.start)..all.end.min(span.end);
        }
        Burst {
            elapsed: any.end - any.start,
            overlap: all.end.saturating_duration_since(all.start),
        }
    }
}

/// The state of one thread.
#[derive(Debug)]
struct Runner<'a> {
    ways: &'a [Way],
    callers: Vec<Option<Caller>>,
    threads: usize,
    /// How often any thread has been ready for a burst. Relaxed, because it publishes no data.
    arrivals: Arc<AtomicUsize>,
    bursts: usize,
}

impl<'a> Runner<'a> {
    fn new(ways: &'a [Way], threads: usize, arrivals: Arc<AtomicUsize>) -> Self {
        Runner { ways, callers: ways.iter().map(|_| None).collect(), threads, arrivals, bursts: 0 }
    }

    fn run(&mut self, way: usize, calls: u64) -> Range<Instant> {
        let caller = self.callers[way].get_or_insert_with(|| {
            let mut caller = self.ways[way].caller();
            caller.call(WARM_UP_CALLS);
            caller
        });
        // Spin, because a sleeping thread could wake after the others have finished.
        self.bursts += 1;
        self.arrivals.fetch_add(1, Ordering::Relaxed);
        while self.arrivals.load(Ordering::Relaxed) < self.bursts * self.threads {
            std::hint::spin_loop();
        }
        let start = Instant::now();
        caller.call(calls);
        start..Instant::now()
    }
}
