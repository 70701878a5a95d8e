//! Describes the machine and time of a measurement.

use std::fmt;
use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Serialize;

/// Where and when a measurement was taken.
#[derive(Clone, Debug, Serialize)]
pub struct Machine {
    /// The CPU's model name.
    pub processor: String,
    /// The number of logical CPUs that the process may use.
    pub processors: usize,
    /// The release of the Linux kernel, or an empty string on other systems.
    pub kernel: String,
    /// How the engine synchronizes updates with snapshots. See [`tachometer::barrier_mode`].
    pub barrier: &'static str,
    /// The time of the measurement, in seconds since the Unix epoch.
    pub unix_time: u64,
    /// The version of this crate.
    pub version: &'static str,
}

impl Machine {
    /// Describes the current machine.
    pub fn current() -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let info = read("/proc/cpuinfo");
        let model = info.lines().find_map(|line| line.strip_prefix("model name"));
        let processor = model.map_or("unknown", |rest| rest.trim_start_matches([' ', '\t', ':']));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Machine {
            processor: processor.to_owned(),
            processors: std::thread::available_parallelism().map_or(1, usize::from),
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
            barrier: tachometer::barrier_mode().name(),
            unix_time: now.as_secs(),
            version: env!("CARGO_PKG_VERSION"),
        }
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { processor, processors, kernel, barrier, .. } = self;
        write!(f, "{processor}, {processors} processors, Linux {kernel}, barrier {barrier}")
    }
}
