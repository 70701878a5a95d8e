//! Processor time, as the system counts it.
//!
//! Some threads never rest: they ask without a pause whether there is something to do, in time that nobody else wants. They bear a
//! [name](RESTLESS), and count what they [work], so that it can be told from what they take in vain.

use std::ffi::CStr;
use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub use tachometer_kernel::process_time;
use tachometer_kernel::thread_time;

/// The name of threads that never rest.
pub const RESTLESS: &CStr = c"restless";

/// What such threads worked, in nanoseconds.
static WORKED_NS: AtomicU64 = AtomicU64::new(0);

/// Does `work` on a thread that never rests otherwise.
pub fn work<T>(work: impl FnOnce() -> T) -> T {
    let began = thread_time();
    let result = work();
    let took = thread_time().saturating_sub(began);
    // Relaxed, here and where it is read: a statistic.
    WORKED_NS.fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
    result
}

/// What threads that never rest have worked so far.
pub fn worked_time() -> Duration {
    Duration::from_nanos(WORKED_NS.load(Ordering::Relaxed))
}

/// What those of them that run now have used so far, whether they worked or not.
pub fn restless_time() -> Duration {
    threads_time(|name| name.as_bytes() == RESTLESS.to_bytes()).unwrap_or_default()
}

/// What the threads that run now, and whose name is meant, have used so far; `None` where there is none, or the system does not
/// say. A name is cut off after 15 characters.
pub fn threads_time(is_meant: impl Fn(&str) -> bool) -> Option<Duration> {
    let mut total = None;
    for thread in fs::read_dir("/proc/self/task").ok()?.flatten() {
        let read = |file| fs::read_to_string(thread.path().join(file)).ok();
        if !read("comm").is_some_and(|name| is_meant(name.trim_end())) {
            continue;
        }
        // Nanoseconds on a processor, nanoseconds of waiting for one, time slices.
        let ns: u64 = read("schedstat")?.split_whitespace().next()?.parse().ok()?;
        *total.get_or_insert(Duration::ZERO) += Duration::from_nanos(ns);
    }
    total
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;
    use std::sync::mpsc::channel;
    use std::thread;

    use super::*;

    /// Keeps the processor busy until the calling thread has used so much more.
    fn use_up(ns: u64) {
        let until = thread_time() + Duration::from_nanos(ns);
        while thread_time() < until {
            black_box(());
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn what_a_restless_thread_works_is_told_from_the_rest() {
        let (used, seen) = (channel(), channel::<()>());
        let before = (restless_time(), worked_time());
        let thread = thread::spawn(move || {
            rustix::thread::set_name(RESTLESS).expect("threads can be named");
            work(|| use_up(30_000_000));
            use_up(30_000_000);
            used.0.send(()).expect("the test waits");
            // Only threads that are there are counted.
            let _ = seen.1.recv();
        });
        used.1.recv().expect("the thread tells");
        let (all, worked) = (restless_time() - before.0, worked_time() - before.1);
        drop(seen.0);
        thread.join().expect("it ends");
        // What a thread that runs has used is told to the last tick.
        let (used, idle) = (Duration::from_millis(30), Duration::from_millis(20));
        assert!(worked >= used && all >= worked + idle, "{worked:?} of {all:?}");
    }
}
