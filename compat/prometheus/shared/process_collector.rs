//! The standard metrics of a process, read from `/proc`.

use super::metric::family_message;
use crate::Opts;
use crate::core::{Collector, Desc, Describer};
use crate::proto::{Metric, MetricFamily, MetricType};
use std::fs;
use tachometer_engine::resources::stat_field;

pub use libc::pid_t;

/// The names and help texts that Prometheus's client libraries use. The first metric is a counter,
/// and the others are gauges.
const METRICS: [(&str, &str); 7] = [
    ("process_cpu_seconds_total", "Total user and system CPU time spent in seconds."),
    ("process_open_fds", "Number of open file descriptors."),
    ("process_max_fds", "Maximum number of open file descriptors."),
    ("process_virtual_memory_bytes", "Virtual memory size in bytes."),
    ("process_resident_memory_bytes", "Resident memory size in bytes."),
    ("process_start_time_seconds", "Start time of the process since unix epoch in seconds."),
    ("process_threads", "Number of OS threads in the process."),
];

/// Collects the CPU time, memory, file descriptors, start time and threads of a process.
///
/// A value that cannot be read is left out.
#[derive(Debug)]
pub struct ProcessCollector {
    pid: pid_t,
    descs: [Desc; METRICS.len()],
}

impl ProcessCollector {
    /// Creates a collector for the process `pid`. Panics if `namespace` cannot begin a metric name.
    pub fn new<S: Into<String>>(pid: pid_t, namespace: S) -> ProcessCollector {
        let namespace = namespace.into();
        let describe = |(name, help)| Opts::new(name, help).namespace(&namespace).describe();
        let descs = METRICS.map(|metric| describe(metric).expect("the namespace is invalid"));
        ProcessCollector { pid, descs }
    }

    /// Creates a collector for this process, without a namespace.
    pub fn for_self() -> ProcessCollector {
        ProcessCollector::new(std::process::id() as pid_t, "")
    }

    /// Reads the values, in the order of [`METRICS`].
    fn read(&self) -> [Option<f64>; METRICS.len()] {
        let path = |file| format!("/proc/{}/{file}", self.pid);
        let stat = fs::read(path("stat")).unwrap_or_default();
        let field = |number| stat_field::<u64>(&stat, number);
        // SAFETY: `sysconf` has no preconditions.
        let setting = |name| unsafe { libc::sysconf(name) }.max(1) as u64;
        let ticks_per_second = setting(libc::_SC_CLK_TCK);
        let page_size = setting(libc::_SC_PAGESIZE);

        let cpu_ticks = field(14).zip(field(15)).map(|(user, system)| user + system);
        let threads = field(20);
        let start_time = number_after("/proc/stat", "btime")
            .zip(field(22))
            .map(|(boot_time, ticks_since_boot)| boot_time + ticks_since_boot / ticks_per_second);
        let virtual_bytes = field(23);
        let resident_bytes = field(24).map(|pages| pages * page_size);
        let to_float = |value: Option<u64>| value.map(|value| value as f64);
        [
            cpu_ticks.map(|ticks| ticks as f64 / ticks_per_second as f64),
            fs::read_dir(path("fd")).ok().map(|entries| entries.count() as f64),
            to_float(number_after(&path("limits"), "Max open files")),
            to_float(virtual_bytes),
            to_float(resident_bytes),
            to_float(start_time),
            to_float(threads),
        ]
    }
}

/// Reads the file at `path`, finds the first line that begins with `prefix`, and returns the number
/// after the prefix.
fn number_after(path: &str, prefix: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| line.strip_prefix(prefix))?.split_whitespace().next()?.parse().ok()
}

impl Collector for ProcessCollector {
    fn tachometer_resets_nothing(&self) -> bool {
        true
    }

    fn desc(&self) -> Vec<&Desc> {
        self.descs.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let families = self.descs.iter().zip(self.read()).enumerate();
        let families = families.filter_map(|(index, (desc, value))| {
            let mut metric = Metric::default();
            // Only the first metric, the CPU time, is a counter.
            if index == 0 {
                metric.mut_counter().set_value(value?);
                return Some(family_message(desc, MetricType::COUNTER, [metric]));
            }
            metric.mut_gauge().set_value(value?);
            Some(family_message(desc, MetricType::GAUGE, [metric]))
        });
        families.collect()
    }
}
