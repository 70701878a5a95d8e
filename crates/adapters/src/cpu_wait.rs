//! Measures the time for which the threads of a process were runnable but waited for a CPU.
//!
//! Linux has this time only for each thread, in `task/TID/schedstat`, and forgets it when the thread
//! ends. The total therefore adds up what each thread has gained between two readings. It lacks what
//! a thread gains after its last one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::time::{Duration, Instant};

/// The time between two readings for each thread, which makes their cost independent of the number
/// of threads, up to [`MAX_INTERVAL`].
const INTERVAL_PER_THREAD: Duration = Duration::from_millis(5);
const MAX_INTERVAL: Duration = Duration::from_secs(3);
/// The minimum time between two readings for periodic snapshots, just under their default interval.
const PERIODIC_INTERVAL: Duration = Duration::from_millis(900);

#[derive(Default)]
pub(crate) struct CpuWait {
    /// The nanoseconds that each thread had waited at the last reading, by its ID.
    threads: BTreeMap<u32, u64>,
    total_ns: u64,
    /// Whether the last reading has found the statistics of any thread.
    is_readable: bool,
    read_at: Option<Instant>,
}

impl CpuWait {
    /// Returns the total for the process whose procfs directory is `process`, which is only read if
    /// that is due. Returns `None` while it cannot be read.
    pub(crate) fn total_ns(&mut self, process: &Path, is_periodic: bool) -> Option<u64> {
        let interval = (INTERVAL_PER_THREAD * self.threads.len() as u32).min(MAX_INTERVAL);
        let interval = if is_periodic { interval.max(PERIODIC_INTERVAL) } else { interval };
        if self.read_at.is_none_or(|at| at.elapsed() >= interval) {
            self.read_at = Some(Instant::now());
            self.read(&process.join("task"));
        }
        self.is_readable.then_some(self.total_ns)
    }

    fn read(&mut self, tasks: &Path) {
        self.is_readable = false;
        for entry in fs::read_dir(tasks).into_iter().flatten().flatten() {
            if let Some(id) = entry.file_name().to_str().and_then(|name| name.parse().ok()) {
                self.threads.entry(id).or_insert(0);
            }
        }
        // A listing can skip threads while others end, and a read can fail for lack of descriptors. A
        // thread that was forgotten for such a reason would be counted again from its start.
        self.threads.retain(|id, previous| {
            match read_wait(&tasks.join(format!("{id}/schedstat"))) {
                Ok(Some(waited)) => {
                    // A lower value belongs to a new thread with the same ID.
                    let gained = waited.checked_sub(*previous).unwrap_or(waited);
                    self.total_ns = self.total_ns.saturating_add(gained);
                    self.is_readable = true;
                    *previous = waited;
                    true
                }
                Ok(None) => true,
                Err(error) => error.kind() != io::ErrorKind::NotFound,
            }
        });
    }
}

/// Reads a file with the time run, the time waited and the number of time slices. A kernel that keeps
/// no statistics reports no slices.
fn read_wait(path: &Path) -> io::Result<Option<u64>> {
    let mut buffer = [0; 64];
    let length = File::open(path)?.read(&mut buffer)?;
    let text = std::str::from_utf8(&buffer[..length]).unwrap_or_default();
    let mut fields = text.split_whitespace().skip(1).map(|field| field.parse::<u64>().ok());
    let (waited, slices) = (fields.next().flatten(), fields.next().flatten());
    Ok(waited.filter(|_| slices > Some(0)))
}
