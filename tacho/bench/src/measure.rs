//! Times a code path of the engine interleaved with its baseline, and counts allocations.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::time::Instant;

use serde::Serialize;

/// Returns the median of `values`, or NaN if it is empty.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    let middle = values.len() / 2;
    match values.len() {
        0 => f64::NAN,
        odd if odd % 2 == 1 => values[middle],
        _ => f64::midpoint(values[middle - 1], values[middle]),
    }
}

/// Every update must take less than this many nanoseconds. A timer or a group counts as one update.
pub const UPDATE_LIMIT_NS: f64 = 100.0;

/// What a benchmark times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// An update of a metric.
    Update,
    /// A snapshot or a scrape.
    Read,
    /// A write to a Raft cluster.
    RaftWrite,
}

/// The results of a path and its baseline. Times are medians, in nanoseconds per call.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    pub path: &'static str,
    #[serde(skip)]
    pub work: Work,
    pub ns: f64,
    pub baseline: &'static str,
    pub baseline_ns: f64,
    /// The path's time divided by the baseline's. A [`Work::RaftWrite`] row instead divides the
    /// cluster's throughput with metrics by its throughput without them, so higher is better.
    pub ratio: f64,
    /// The most allocations in any round of the path, or `None` if they are not counted.
    pub allocations: Option<u64>,
}

impl Row {
    /// Returns whether an update took less than [`UPDATE_LIMIT_NS`] and never allocated, or `None`
    /// for other work, which has no limits.
    pub fn is_within_limits(&self) -> Option<bool> {
        let is_within = self.ns < UPDATE_LIMIT_NS && self.allocations == Some(0);
        (self.work == Work::Update).then_some(is_within)
    }
}

/// Describes the comparison of a path with its baseline.
#[derive(Clone, Copy, Debug)]
pub struct Benchmark {
    pub path: &'static str,
    pub baseline: &'static str,
    pub work: Work,
    /// The number of calls of each side per round.
    pub calls: usize,
}

impl Benchmark {
    /// Times `path` and `baseline` in alternating rounds. Each receives the index of the call.
    pub fn time(
        self,
        rounds: u32,
        mut path: impl FnMut(usize),
        mut baseline: impl FnMut(usize),
    ) -> Row {
        // One untimed round covers the thread's first update, and warms the caches and branch
        // predictor.
        (0..self.calls).for_each(&mut path);
        (0..self.calls).for_each(&mut baseline);
        let (mut path_samples, mut baseline_samples) = (Vec::new(), Vec::new());
        let mut allocations = 0;
        for _ in 0..rounds {
            let before = allocation_count();
            let ns = time_calls(self.calls, &mut path);
            allocations = allocations.max(allocation_count() - before);
            path_samples.push(ns);
            baseline_samples.push(time_calls(self.calls, &mut baseline));
        }
        self.row(path_samples, baseline_samples, Some(allocations))
    }

    /// Builds a row from samples that the caller measured.
    pub fn row(
        self,
        path_samples: Vec<f64>,
        baseline_samples: Vec<f64>,
        allocations: Option<u64>,
    ) -> Row {
        let (ns, baseline_ns) = (median(path_samples), median(baseline_samples));
        Row {
            path: self.path,
            work: self.work,
            ns,
            baseline: self.baseline,
            baseline_ns,
            ratio: ns / baseline_ns,
            allocations,
        }
    }
}

/// Calls `f` `calls` times and returns the nanoseconds per call.
#[inline(never)]
pub fn time_calls(calls: usize, f: &mut impl FnMut(usize)) -> f64 {
    let start = Instant::now();
    (0..calls).for_each(f);
    start.elapsed().as_nanos() as f64 / calls as f64
}

/// Wraps the system allocator and counts each thread's allocations.
#[derive(Debug)]
pub struct CountingAllocator;

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

/// Returns the calling thread's allocation count, which is zero unless the program uses
/// [`CountingAllocator`].
#[inline]
pub fn allocation_count() -> u64 {
    ALLOCATIONS.get()
}

// SAFETY: every call is forwarded unchanged to the system allocator. The count is a thread-local
// without a destructor, so it is always accessible.
unsafe impl GlobalAlloc for CountingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    // Forwarded because the default implementation would write the zeros itself. That would make
    // pages resident even if the program never uses them.
    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { System.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        // SAFETY: as above.
        unsafe { System.realloc(block, layout, size) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_allocation_in_any_round_is_counted() {
        let benchmark = Benchmark { path: "update", baseline: "", work: Work::Update, calls: 1 };
        // Call 0 is the warm-up.
        for allocating_call in 1..=3 {
            let mut call = 0;
            let path = |_| {
                if call == allocating_call {
                    std::hint::black_box(Box::new(call));
                }
                call += 1;
            };
            let row = benchmark.time(3, path, |_| {});
            assert_eq!((row.allocations, row.is_within_limits()), (Some(1), Some(false)));
        }
    }
}
