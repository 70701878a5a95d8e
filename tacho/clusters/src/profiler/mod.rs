//! A sampling profiler that measures the share of CPU time spent in instrumentation hooks.
//!
//! A hook is code that the application runs only to record metrics. A hook takes about as long as
//! a clock read, so timing it would mostly measure the clock. Instead, each hook sets a
//! thread-local mark, which says whether it is the adapter's code or the demo's own. While a
//! [`Profiler`] runs, each scheduler tick interrupts the running threads, and a signal handler counts
//! how often it finds each mark. This needs no hardware counters, and ignores the time in which a
//! thread is not running.

#[cfg(target_os = "linux")]
mod timer;

use std::io;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, compiler_fence};
use std::task::{Context, Poll};

/// The code that a thread is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    Application,
    /// A hook in tachometer's adapter for the consensus library.
    Adapter,
    /// A hook of the demo itself, such as a client's timing of its writes.
    Demo,
}

/// The state that a thread shares with its signal handler. No other thread reads it, so all
/// accesses are relaxed.
struct ThreadState {
    /// A [`Mark`].
    mark: AtomicU8,
    clock_reads: AtomicU64,
    /// The part of `clock_reads` that the handler has added to [`CLOCK_READS`].
    #[cfg(target_os = "linux")]
    published_clock_reads: AtomicU64,
}

thread_local! {
    // A signal handler may use this, because it is constant-initialized and has no destructor.
    static THREAD: ThreadState = const {
        ThreadState {
            mark: AtomicU8::new(Mark::Application as u8),
            clock_reads: AtomicU64::new(0),
            #[cfg(target_os = "linux")]
            published_clock_reads: AtomicU64::new(0),
        }
    };
}

// The totals of all threads. They are statistics, so all accesses are relaxed.
static SAMPLES_BY_MARK: [AtomicU64; 3] = [const { AtomicU64::new(0) }; 3];
static CLOCK_READS: AtomicU64 = AtomicU64::new(0);
/// Whether a profiler has started. Earlier clock reads are not counted, because a thread's first
/// sample would add all of them to the measurement.
static HAS_STARTED: AtomicBool = AtomicBool::new(false);

/// A guard that restores the thread's previous mark when dropped. It is not `Send`, so a task cannot
/// hold it across an `await`; use [`attribute`] for futures.
#[derive(Debug)]
#[must_use]
pub struct Section {
    previous_mark: u8,
    not_send: PhantomData<*const ()>,
}

impl Section {
    /// Attributes the thread's time to the adapter if `in_adapter` is set, and otherwise to the
    /// application, until the guard is dropped.
    #[inline]
    pub fn enter(in_adapter: bool) -> Self {
        Self::marked(if in_adapter { Mark::Adapter } else { Mark::Application })
    }

    #[inline]
    fn marked(mark: Mark) -> Self {
        Self { previous_mark: replace_mark(mark as u8), not_send: PhantomData }
    }
}

impl Drop for Section {
    #[inline]
    fn drop(&mut self) {
        replace_mark(self.previous_mark);
    }
}

/// Attributes the thread's time to the demo's own hooks, until the guard is dropped.
#[inline]
pub fn enter_hook() -> Section {
    Section::marked(Mark::Demo)
}

/// Runs `hook`, and attributes its time to the demo's own hooks.
#[inline]
pub fn profile_as_hook<T>(hook: impl FnOnce() -> T) -> T {
    let _section = enter_hook();
    hook()
}

/// Runs `call`, and attributes its time to the adapter.
#[inline]
pub(crate) fn profile_as_adapter<T>(call: impl FnOnce() -> T) -> T {
    let _section = Section::marked(Mark::Adapter);
    call()
}

#[inline]
fn replace_mark(mark: u8) -> u8 {
    THREAD.with(|thread| {
        let previous = thread.mark.load(Relaxed);
        // The fences emit no instructions. They keep the compiler from moving memory accesses into
        // or out of a section.
        compiler_fence(SeqCst);
        thread.mark.store(mark, Relaxed);
        compiler_fence(SeqCst);
        previous
    })
}

#[inline]
pub(crate) fn count_clock_read() {
    let read = u64::from(HAS_STARTED.load(Relaxed));
    THREAD.with(|it| it.clock_reads.store(it.clock_reads.load(Relaxed) + read, Relaxed));
}

pin_project_lite::pin_project! {
    /// The future that [`attribute`] returns.
    #[derive(Debug)]
    pub struct AttributedFuture<F> {
        #[pin]
        future: F,
        in_adapter: bool,
    }
}

/// Attributes each poll of `future` to the adapter if `in_adapter` is set, and otherwise to the
/// application.
#[inline]
pub fn attribute<F: Future>(in_adapter: bool, future: F) -> AttributedFuture<F> {
    AttributedFuture { future, in_adapter }
}

impl<F: Future> Future for AttributedFuture<F> {
    type Output = F::Output;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _section = Section::enter(*this.in_adapter);
        this.future.poll(context)
    }
}

/// Cumulative counts of all profiled threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The samples in all hooks.
    pub hook_samples: u64,
    /// The part of `hook_samples` that is in the adapter.
    pub adapter_samples: u64,
    /// All samples, including those in hooks.
    pub samples: u64,
    /// The number of calls to [`Stamp::now`](crate::clock::Stamp::now), as of each thread's last
    /// sample.
    pub clock_reads: u64,
}

impl Counts {
    /// Returns the increase of each count since `earlier`.
    pub fn since(self, earlier: Self) -> Self {
        Self {
            hook_samples: self.hook_samples - earlier.hook_samples,
            adapter_samples: self.adapter_samples - earlier.adapter_samples,
            samples: self.samples - earlier.samples,
            clock_reads: self.clock_reads - earlier.clock_reads,
        }
    }
}

/// Samples the threads that existed when it started, until it is dropped. The counts are
/// process-wide, so only one profiler should run at a time.
#[derive(Debug)]
pub struct Profiler {
    #[cfg(target_os = "linux")]
    _timers: Vec<timer::Timer>,
}

impl Profiler {
    /// Starts sampling. Replaces the process's `SIGPROF` handler permanently.
    #[cfg(target_os = "linux")]
    pub fn start() -> io::Result<Self> {
        HAS_STARTED.store(true, Relaxed);
        Ok(Self { _timers: timer::start_on_all_threads(take_sample)? })
    }

    /// Fails, because the profiler needs per-thread CPU timers.
    #[cfg(not(target_os = "linux"))]
    pub fn start() -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "it only runs on Linux"))
    }

    pub fn counts(&self) -> Counts {
        let samples_of = |mark: Mark| SAMPLES_BY_MARK[mark as usize].load(Relaxed);
        let adapter_samples = samples_of(Mark::Adapter);
        let hook_samples = adapter_samples + samples_of(Mark::Demo);
        let samples = hook_samples + samples_of(Mark::Application);
        Counts { hook_samples, adapter_samples, samples, clock_reads: CLOCK_READS.load(Relaxed) }
    }
}

/// The signal handler. It only uses lock-free atomics, so it is async-signal-safe.
#[cfg(target_os = "linux")]
extern "C" fn take_sample(_signal: libc::c_int) {
    THREAD.with(|thread| {
        SAMPLES_BY_MARK[usize::from(thread.mark.load(Relaxed))].fetch_add(1, Relaxed);
        let reads = thread.clock_reads.load(Relaxed);
        CLOCK_READS.fetch_add(reads - thread.published_clock_reads.swap(reads, Relaxed), Relaxed);
    });
}

#[cfg(test)]
pub(crate) mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::task::Waker;

    use super::*;

    fn has_mark(mark: Mark) -> bool {
        THREAD.with(|thread| thread.mark.load(Relaxed)) == mark as u8
    }

    pub fn is_in_adapter() -> bool {
        has_mark(Mark::Adapter)
    }

    #[test]
    fn sections_nest() {
        profile_as_hook(|| {
            let application = Section::enter(false);
            assert!(profile_as_adapter(is_in_adapter) && has_mark(Mark::Application));
            drop(application);
            assert!(profile_as_adapter(is_in_adapter) && has_mark(Mark::Demo));
        });
        assert!(has_mark(Mark::Application));
    }

    #[test]
    fn a_pending_future_does_not_leave_its_mark() {
        let pending = poll_fn(|_| if is_in_adapter() { Poll::Pending } else { Poll::Ready(()) });
        let future = pin!(attribute(true, pending));
        assert!(future.poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(has_mark(Mark::Application));
    }

    #[test]
    #[cfg(target_os = "linux")]
    #[ignore = "slow"]
    fn samples_match_the_measured_share_of_cpu_time() {
        use std::time::Duration;

        use crate::clock::Stamp;
        use crate::cpu_time::tests::spin;
        use crate::cpu_time::thread_time;

        const SAMPLES: u64 = 400;
        test_support::run_isolated(|| {
            // The profiler must not count this read.
            Stamp::now();
            let profiler = Profiler::start().unwrap();
            let start = thread_time();
            let (mut demo_time, mut adapter_time) = (Duration::ZERO, Duration::ZERO);
            let mut reads = 0_u64;
            while profiler.counts().samples < SAMPLES {
                // Vary the span from 20 to 120 µs, so that the loop cannot synchronize with the
                // scheduler's tick.
                let span = Duration::from_micros(20 + reads * 37 % 101);
                let entered_at = thread_time();
                profile_as_hook(|| spin(span));
                let switched_at = thread_time();
                profile_as_adapter(|| spin(3 * span));
                demo_time += switched_at - entered_at;
                adapter_time += thread_time() - switched_at;
                spin(2 * span);
                // Sleeping inside a hook takes no CPU time, so it must not be sampled.
                if reads.is_multiple_of(100) {
                    profile_as_hook(|| std::thread::sleep(Duration::from_millis(20)));
                }
                Stamp::now();
                reads += 1;
            }
            let (total_time, counts) = (thread_time() - start, profiler.counts());
            let demo_samples = counts.hook_samples - counts.adapter_samples;
            for (samples, time) in
                [(demo_samples, demo_time), (counts.adapter_samples, adapter_time)]
            {
                let share = samples as f64 / counts.samples as f64;
                let expected = time.div_duration_f64(total_time);
                // The tolerance is more than five standard deviations.
                assert!((share - expected).abs() < 0.13, "{share} instead of {expected}");
            }
            // Wait for more samples, because only a sample adds the thread's remaining clock reads
            // to the total.
            while profiler.counts().samples < counts.samples + 10 {}
            assert_eq!(profiler.counts().clock_reads, reads);
        });
    }
}
