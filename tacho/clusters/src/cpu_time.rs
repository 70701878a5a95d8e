//! CPU time, as the operating system reports it.
//!
//! Some threads of hotstuff_rs busy-poll, so their CPU time is mostly waste. Each is named
//! [`POLLING_THREAD`] and wraps its real work in [`useful_work`], so that a measurement can
//! subtract the time spent polling.

use std::ffi::CStr;
use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub use tachometer_kernel::{process_time, thread_time};

/// The name of busy-polling threads.
pub const POLLING_THREAD: &CStr = c"busy-poll";

/// The CPU time spent in [`useful_work`].
static USEFUL_NS: AtomicU64 = AtomicU64::new(0);

/// Runs `work` on a busy-polling thread, and counts its CPU time as useful.
pub fn useful_work<T>(work: impl FnOnce() -> T) -> T {
    let start = thread_time();
    let result = work();
    let elapsed = thread_time().saturating_sub(start);
    // Relaxed, here and in `useful_polling_time`: the total is only a statistic.
    USEFUL_NS.fetch_add(elapsed.as_nanos() as u64, Ordering::Relaxed);
    result
}

/// Returns the total CPU time spent in [`useful_work`].
pub fn useful_polling_time() -> Duration {
    Duration::from_nanos(USEFUL_NS.load(Ordering::Relaxed))
}

/// Returns the total CPU time of the busy-polling threads that are alive.
pub fn polling_time() -> Duration {
    threads_time(|name| name.as_bytes() == POLLING_THREAD.to_bytes()).unwrap_or_default()
}

/// Returns the total CPU time of the live threads whose name `matches`. Linux truncates thread
/// names to 15 bytes.
///
/// Returns `None` if there are no such threads, or if the system does not report their CPU time.
pub fn threads_time(matches: impl Fn(&str) -> bool) -> Option<Duration> {
    let mut total = None;
    for thread in fs::read_dir("/proc/self/task").ok()?.flatten() {
        let read = |file| fs::read_to_string(thread.path().join(file)).ok();
        if !read("comm").is_some_and(|name| matches(name.trim_end())) {
            continue;
        }
        // The thread may have exited since it was listed.
        let Some(statistics) = read("schedstat") else { continue };
        // The first field is the time on a CPU, in nanoseconds.
        let ns: u64 = statistics.split_whitespace().next()?.parse().ok()?;
        *total.get_or_insert(Duration::ZERO) += Duration::from_nanos(ns);
    }
    total
}

#[cfg(all(test, target_os = "linux"))]
pub(crate) mod tests {
    use std::hint::black_box;
    use std::sync::mpsc::channel;
    use std::thread;

    use super::*;

    /// Spins until the calling thread has used `time` more CPU time.
    pub fn spin(time: Duration) {
        let end = thread_time() + time;
        while thread_time() < end {
            black_box(());
        }
    }

    #[test]
    fn useful_work_is_separated_from_polling() {
        let duration = Duration::from_millis(30);
        let (notify_done, done) = channel();
        let (release, released) = channel::<()>();
        let (total_before, useful_before) = (polling_time(), useful_polling_time());
        let thread = thread::spawn(move || {
            rustix::thread::set_name(POLLING_THREAD).unwrap();
            useful_work(|| spin(duration));
            spin(duration);
            notify_done.send(()).unwrap();
            // Stay alive until the times have been read, because only live threads are counted.
            let _ = released.recv();
        });
        done.recv().unwrap();
        let total = polling_time() - total_before;
        let useful = useful_polling_time() - useful_before;
        drop(release);
        thread.join().unwrap();
        // The thread spun for 30 ms outside `useful_work`. Expect only 20 ms, because the CPU time
        // of a running thread can be one scheduler tick out of date.
        let min_wasted = Duration::from_millis(20);
        assert!(useful >= duration && total >= useful + min_wasted, "{useful:?} of {total:?}");
    }
}
