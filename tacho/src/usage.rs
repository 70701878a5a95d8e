//! Divides the CPU time of the process among the engine, busy polling and useful work.

use std::time::Duration;

use crate::cpu_time::{polling_time, process_time, threads_time, useful_polling_time};

/// The name of every thread of the metrics engine starts with this prefix.
const ENGINE_THREAD_PREFIX: &str = "tachometer";

/// Returns the CPU time of all live threads of the engine and its components, such as the history,
/// the rules and the listener. Returns `None` if there are no such threads, or if the operating
/// system does not report the CPU time of threads.
pub fn engine_time() -> Option<Duration> {
    threads_time(|name| name.starts_with(ENGINE_THREAD_PREFIX))
}

/// The CPU time of the process and its parts.
#[derive(Clone, Copy, Debug)]
pub struct CpuTime {
    pub process: Duration,
    /// The CPU time of busy-polling threads.
    polling: Duration,
    /// The part of `polling` that was useful work.
    useful_polling: Duration,
    /// The result of [`engine_time`].
    pub engine: Option<Duration>,
}

impl CpuTime {
    pub fn now() -> Self {
        Self {
            process: process_time(),
            polling: polling_time(),
            useful_polling: useful_polling_time(),
            engine: engine_time(),
        }
    }

    pub fn since(self, before: Self) -> Self {
        let engine = self.engine.zip(before.engine);
        Self {
            process: self.process.saturating_sub(before.process),
            polling: self.polling.saturating_sub(before.polling),
            useful_polling: self.useful_polling.saturating_sub(before.useful_polling),
            engine: engine.map(|(now, then)| now.saturating_sub(then)),
        }
    }

    /// The CPU time of the process, excluding busy polling.
    pub fn without_polling(self) -> Duration {
        (self.process + self.useful_polling).saturating_sub(self.polling)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::thread;

    use super::*;
    use crate::cpu_time::thread_time;

    #[test]
    fn engine_time_includes_the_threads_of_components() {
        test_support::run_isolated(|| {
            assert_eq!(engine_time(), None);
            let rules = thread::Builder::new().name("tachometer-rules".to_owned()).spawn(|| {
                while thread_time() < Duration::from_millis(50) {}
                engine_time()
            });
            // Expect less than 50 ms, because the reported time of a running thread can be one
            // scheduler tick out of date.
            assert!(rules.unwrap().join().unwrap() >= Some(Duration::from_millis(30)));
        });
    }
}
