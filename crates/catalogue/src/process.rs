//! CPU, memory, file and I/O metrics for a process. The metric names match those of the Prometheus
//! client libraries.
//!
//! `tachometer::facade::process` (feature `process`) reads these metrics from `/proc`. An
//! application with another data source can register [`ProcessMetrics`] and record them itself.

use crate::meaning::{Meaning, Pattern, Role, Topic};
use crate::thresholds::{PAUSED_SHARE, STARVED_SHARE};
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit};
use tachometer_engine::{Counter, EnumFamily, Gauge, Unit, bundle, labels};

labels! {
    /// The reason for a context switch.
    pub enum Switch("kind") {
        /// The thread blocked.
        Voluntary = "voluntary",
        /// The thread was preempted.
        Involuntary = "involuntary",
    }
}

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts. `plots`
// takes a PromQL query and a legend, which may be empty.
bundle! {
    /// Resource usage of a process.
    #[non_exhaustive]
    pub struct ProcessMetrics("process_", "Process") {
        "CPU":
        /// User and system CPU time spent.
        pub cpu: Counter = "cpu_seconds_total", unit(Unit::Nanoseconds)
            => asks("How many CPU cores does the process use?"), titled("CPU cores in use"), headline();
        /// Context switches.
        pub context_switches: EnumFamily<Counter, Switch> = "context_switches_total"
            => asks("Do threads block, or are they preempted?"), titled("Context switches");
        /// Threads.
        pub threads: Gauge = "threads" => asks("How many threads are there?"), titled("Threads");
        /// Start time of the process, in seconds since the Unix epoch.
        pub start_time: Gauge = "start_time_seconds", unit(Unit::Seconds)
            => asks("How long has the process been running?"), titled("Uptime"), plots("time() - process_start_time_seconds", "");

        "Memory":
        /// Resident memory.
        pub resident_memory: Gauge = "resident_memory_bytes", unit(Unit::Bytes)
            => asks("Is memory usage growing?"), titled("Resident memory"), headline();
        /// Virtual memory.
        pub virtual_memory: Gauge = "virtual_memory_bytes", unit(Unit::Bytes)
            => asks("How much address space does the process use?"), titled("Virtual memory");
        /// Maximum amount of virtual memory.
        pub virtual_memory_max: Gauge = "virtual_memory_max_bytes", unit(Unit::Bytes)
            => asks("What is the address space limit?"), titled("Virtual memory limit");
        /// Page faults served from memory.
        pub minor_page_faults: Counter = "minor_page_faults_total"
            => asks("How often does the process access a new page of memory?"), titled("Minor page faults");
        /// Page faults that required reading from a device.
        pub major_page_faults: Counter = "major_page_faults_total"
            => asks("Does the process wait for memory that was paged out?"), titled("Major page faults");

        "Files":
        /// Open file descriptors.
        pub open_fds: Gauge = "open_fds"
            => asks("Does the process leak file descriptors?"), titled("Open files"),
               alert(Alert::when_beyond("ProcessFilesNearLimit", "process_open_fds / process_max_fds", Bound::Above(0.9))
                   .hold(Duration::from_secs(60))
                   .component("host")
                   .summary("The process is about to run out of file descriptors")
                   .description("{{ $value | humanizePercentage }} of the file descriptor limit is in use.")
                   .action("List the open files (ls -l /proc/PID/fd), and raise the limit if they are all needed.")
                   .plotted_apart("Open files relative to the limit", "Is the process near its file descriptor limit?", PanelUnit::Ratio));
        /// Maximum number of open file descriptors.
        pub max_fds: Gauge = "max_fds" => asks("What is the file descriptor limit?"), titled("Open file limit");

        "Disk":
        /// Bytes read from devices.
        pub disk_read: Counter = "disk_read_bytes_total", unit(Unit::Bytes)
            => asks("How much does the process read from disk?"), titled("Disk reads");
        /// Bytes written to devices.
        pub disk_written: Counter = "disk_written_bytes_total", unit(Unit::Bytes)
            => asks("How much does the process write to disk?"), titled("Disk writes");

        "Network":
        /// IP bytes received in the process's network namespace.
        pub network_receive: Counter = "network_receive_bytes_total", unit(Unit::Bytes)
            => asks("How much is received?"), titled("Network bytes received");
        /// IP bytes sent in the process's network namespace.
        pub network_transmit: Counter = "network_transmit_bytes_total", unit(Unit::Bytes)
            => asks("How much is sent?"), titled("Network bytes sent");
    }
}

bundle! {
    /// What keeps a process from running: pauses, waits for a CPU, and the limits of its control group.
    #[non_exhaustive]
    pub struct StarvationMetrics("process_", "Process starvation") {
        /// Time for which the process did not run, for example because it was stopped or frozen.
        /// Pauses of under 100 ms do not count, and those of under 200 ms only in part.
        pub paused: Counter = "paused_seconds_total", unit(Unit::Nanoseconds)
            => asks("Was the process stopped, frozen or suspended?"), titled("Time paused, per second"),
               plots("rate(process_paused_seconds_total[1m])", ""),
               alert(Alert::when_beyond("ProcessPaused", "rate(process_paused_seconds_total[1m])", Bound::Above(PAUSED_SHARE))
                   .component("host")
                   .summary("The process was paused")
                   .description("The process did not run for {{ $value | humanizePercentage }} of the last minute.")
                   .action("Look for a stop signal, a debugger, a frozen container, a paused virtual machine or heavy swapping."));
        /// The pauses that `process_paused_seconds_total` counts.
        pub pauses: Counter = "pauses_total"
            => asks("How often is the process paused?"), titled("Pauses per second");
        /// Time for which CPU limits held the threads of the process's control group back, summed
        /// over the CPUs. An ancestor's throttling counts in proportion to the group's share of its
        /// CPU time.
        pub cpu_throttled: Counter = "cgroup_cpu_throttled_seconds_total", unit(Unit::Nanoseconds)
            => asks("Does a CPU limit hold the process back?"), titled("Time throttled, per second"),
               plots("rate(process_cgroup_cpu_throttled_seconds_total[1m])", ""),
               alert(Alert::when_beyond("ProcessThrottled", "rate(process_cgroup_cpu_throttled_seconds_total[1m])", Bound::Above(STARVED_SHARE))
                   .hold(Duration::from_secs(60))
                   .component("host")
                   .summary("A CPU limit holds the process back")
                   .description("Threads wait {{ $value | humanizeDuration }} per second for the CPU quota of their control group.")
                   .action("Raise the CPU limit of the container or service, or reduce its load."));
        /// The lowest memory limit of the process's control group and its ancestors; +Inf if there
        /// is none.
        pub memory_limit: Gauge = "cgroup_memory_limit_bytes", unit(Unit::Bytes)
            => asks("How much memory may the process's control group use?"), titled("Memory limit");
        /// Time for which threads were ready to run but waited for a CPU, summed over the threads.
        pub cpu_wait: Counter = "cpu_wait_seconds_total", unit(Unit::Nanoseconds)
            => asks("Does the process get the CPU time that it needs?"), titled("Time waited for a CPU, per second"),
               plots("rate(process_cpu_wait_seconds_total[1m])", "");
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("ProcessFilesNearLimit", Role::Cluster).about(Topic::Process),
    Meaning::new("ProcessPaused", Role::Cluster).about(Topic::Process),
    Meaning::new("ProcessThrottled", Role::Cluster).about(Topic::Process),
];

pub(crate) const PATTERNS: &[Pattern] = &[("Process*", Topic::Process, None)];
