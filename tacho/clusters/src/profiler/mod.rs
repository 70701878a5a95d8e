//! A sampling profiler that measures the share of CPU time spent in instrumentation hooks.
//!
//! A hook is code that the application runs only to record metrics. A hook takes about as long as
//! a clock read, so timing it would mostly measure the clock. Instead, each hook sets a
//! thread-local flag with [`enter_hook`]. While a [`Profiler`] runs, each scheduler tick interrupts
//! the running threads, and a signal handler counts how often the flag is set and how often it is
//! clear. This needs no hardware counters, and ignores the time in which a thread is not running.

#[cfg(target_os = "linux")]
mod timer;

use std::io;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, compiler_fence};
use std::task::{Context, Poll};

/// The state that a thread shares with its signal handler. No other thread reads it, so all
/// accesses are relaxed.
struct ThreadState {
    in_hook: AtomicBool,
    clock_reads: AtomicU64,
    /// The part of `clock_reads` that the handler has added to [`CLOCK_READS`].
    #[cfg(target_os = "linux")]
    published_clock_reads: AtomicU64,
}

thread_local! {
    // A signal handler may use this, because it is constant-initialized and has no destructor.
    static THREAD: ThreadState = const {
        ThreadState {
            in_hook: AtomicBool::new(false),
            clock_reads: AtomicU64::new(0),
            #[cfg(target_os = "linux")]
            published_clock_reads: AtomicU64::new(0),
        }
    };
}

// The totals of all threads. They are statistics, so all accesses are relaxed.
static HOOK_SAMPLES: AtomicU64 = AtomicU64::new(0);
static OTHER_SAMPLES: AtomicU64 = AtomicU64::new(0);
static CLOCK_READS: AtomicU64 = AtomicU64::new(0);

/// A guard that restores the thread's previous `in_hook` flag when dropped. It is not `Send`, so a
/// task cannot hold it across an `await`; use [`attribute`] for futures.
#[derive(Debug)]
#[must_use]
pub struct Section {
    was_in_hook: bool,
    not_send: PhantomData<*const ()>,
}

impl Section {
    /// Attributes the thread's time to the hooks if `in_hook` is set, and otherwise to the
    /// application, until the guard is dropped.
    #[inline]
    pub fn enter(in_hook: bool) -> Self {
        Self { was_in_hook: replace_flag(in_hook), not_send: PhantomData }
    }
}

impl Drop for Section {
    #[inline]
    fn drop(&mut self) {
        replace_flag(self.was_in_hook);
    }
}

/// Attributes the thread's time to the hooks, until the guard is dropped.
#[inline]
pub fn enter_hook() -> Section {
    Section::enter(true)
}

/// Runs `hook`, and attributes its time to the hooks.
#[inline]
pub fn profile_as_hook<T>(hook: impl FnOnce() -> T) -> T {
    let _section = enter_hook();
    hook()
}

#[inline]
fn replace_flag(in_hook: bool) -> bool {
    THREAD.with(|thread| {
        let previous = thread.in_hook.load(Relaxed);
        // The fences emit no instructions. They keep the compiler from moving memory accesses into
        // or out of a section.
        compiler_fence(SeqCst);
        thread.in_hook.store(in_hook, Relaxed);
        compiler_fence(SeqCst);
        previous
    })
}

#[inline]
pub(crate) fn count_clock_read() {
    THREAD.with(|thread| thread.clock_reads.store(thread.clock_reads.load(Relaxed) + 1, Relaxed));
}

pin_project_lite::pin_project! {
    /// The future that [`attribute`] returns.
    #[derive(Debug)]
    pub struct AttributedFuture<F> {
        #[pin]
        future: F,
        in_hook: bool,
    }
}

/// Attributes each poll of `future` to the hooks if `in_hook` is set, and otherwise to the
/// application.
#[inline]
pub fn attribute<F: Future>(in_hook: bool, future: F) -> AttributedFuture<F> {
    AttributedFuture { future, in_hook }
}

impl<F: Future> Future for AttributedFuture<F> {
    type Output = F::Output;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _section = Section::enter(*this.in_hook);
        this.future.poll(context)
    }
}

/// Cumulative counts of all profiled threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub hook_samples: u64,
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
        Ok(Self { _timers: timer::start_on_all_threads(take_sample)? })
    }

    /// Fails, because the profiler needs per-thread CPU timers.
    #[cfg(not(target_os = "linux"))]
    pub fn start() -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "it only runs on Linux"))
    }

    pub fn counts(&self) -> Counts {
        let hook_samples = HOOK_SAMPLES.load(Relaxed);
        let samples = hook_samples + OTHER_SAMPLES.load(Relaxed);
        Counts { hook_samples, samples, clock_reads: CLOCK_READS.load(Relaxed) }
    }
}

/// The signal handler. It only uses lock-free atomics, so it is async-signal-safe.
#[cfg(target_os = "linux")]
extern "C" fn take_sample(_signal: libc::c_int) {
    THREAD.with(|thread| {
        let samples = if thread.in_hook.load(Relaxed) { &HOOK_SAMPLES } else { &OTHER_SAMPLES };
        samples.fetch_add(1, Relaxed);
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

    pub fn is_in_hook() -> bool {
        THREAD.with(|thread| thread.in_hook.load(Relaxed))
    }

    #[test]
    fn sections_nest() {
        profile_as_hook(|| {
            let application = Section::enter(false);
            assert!(profile_as_hook(is_in_hook) && !is_in_hook());
            drop(application);
            assert!(is_in_hook());
        });
        assert!(!is_in_hook());
    }

    #[test]
    fn a_pending_future_does_not_leave_the_flag_set() {
        let pending = poll_fn(|_| if is_in_hook() { Poll::Pending } else { Poll::Ready(()) });
        let future = pin!(attribute(true, pending));
        assert!(future.poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(!is_in_hook());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn samples_match_the_measured_share_of_cpu_time() {
        use std::time::Duration;

        use crate::clock::Stamp;
        use crate::cpu_time::tests::spin;
        use crate::cpu_time::thread_time;

        const SAMPLES: u64 = 400;
        test_support::run_isolated(|| {
            let profiler = Profiler::start().unwrap();
            let start = thread_time();
            let mut hook_time = Duration::ZERO;
            let mut reads = 0_u64;
            while profiler.counts().samples < SAMPLES {
                // Vary the span from 20 to 120 µs, so that the loop cannot synchronize with the
                // scheduler's tick.
                let span = Duration::from_micros(20 + reads * 37 % 101);
                let entered_at = thread_time();
                profile_as_hook(|| spin(span));
                hook_time += thread_time() - entered_at;
                spin(3 * span);
                // Sleeping inside a hook takes no CPU time, so it must not be sampled.
                if reads.is_multiple_of(100) {
                    profile_as_hook(|| std::thread::sleep(Duration::from_millis(20)));
                }
                Stamp::now();
                reads += 1;
            }
            let expected = hook_time.div_duration_f64(thread_time() - start);
            let counts = profiler.counts();
            let share = counts.hook_samples as f64 / counts.samples as f64;
            // The tolerance is more than five standard deviations.
            assert!((share - expected).abs() < 0.12, "{share} instead of {expected}");
            // Wait for more samples, because only a sample adds the thread's remaining clock reads
            // to the total.
            while profiler.counts().samples < counts.samples + 10 {}
            assert_eq!(profiler.counts().clock_reads, reads);
        });
    }
}
