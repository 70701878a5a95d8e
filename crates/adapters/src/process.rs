//! Records process metrics under the names that the Prometheus client libraries use.
//!
//! ```
//! use std::time::Duration;
//! use tachometer::{Engine, ManualClock, Registry, facade::process};
//! let registry = Registry::new();
//! process::register(&registry)?;
//! let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
//! assert!(engine.refresh().gauge("process_resident_memory_bytes")? > 0.0);
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! | Series | Source |
//! |---|---|
//! | `process_cpu_seconds_total` | `getrusage`, with microsecond resolution; for another process, `stat`, with clock tick resolution |
//! | `process_resident_memory_bytes`, `process_virtual_memory_bytes` | `statm`, `stat` |
//! | `process_virtual_memory_max_bytes`, `process_max_fds` | `getrlimit`; for another process, `limits`. +Inf means unlimited |
//! | `process_open_fds` | The size of `fd`; before Linux 6.2 or for another process, the number of its entries, excluding the descriptor used to list them |
//! | `process_start_time_seconds` | `stat` and the boot time in `/proc/stat`, which is read again after the system clock is changed |
//! | `process_threads` | `stat` |
//! | `process_minor_page_faults_total`, `process_major_page_faults_total` | `getrusage`; for another process, `stat` |
//! | `process_context_switches_total{kind}` | `getrusage`; not available for another process |
//! | `process_disk_read_bytes_total`, `process_disk_written_bytes_total` | `getrusage`; for another process, `io`. Counts only I/O that reached a device |
//! | `process_network_receive_bytes_total`, `process_network_transmit_bytes_total` | `net/netstat`; counts the IP traffic of the whole network namespace |
//! | `process_cgroup_cpu_throttled_seconds_total`, `process_cgroup_memory_limit_bytes` | `cgroup`, and the files of that group and its ancestors under `/sys/fs/cgroup`, in version 1, version 2 or hybrid mode. Of the ancestors that a container cannot see, only the memory limit of version 1 is known, and the throttling if the kernel has `cpu.stat.local` |
//! | `process_cpu_wait_seconds_total` | `task/*/schedstat`; lacks what a thread waits between the last reading and its end |
//! | `process_paused_seconds_total`, `process_pauses_total` | The lateness of a thread that wakes every 100 ms while an engine runs; not available for another process. A pause of a virtual machine counts only if the guest's clock includes it |
//!
//! Reading the files takes about twice as long as taking a snapshot, so the engine's periodic
//! snapshots read them only every 15 seconds. A snapshot taken on request, such as for a scrape,
//! always reads them. `net/netstat` is the slowest file and is read at most every 5 seconds. The
//! threads' files are read about once a second, and with hundreds of threads every 3 seconds.
//!
//! A value that is missing or unreadable at registration has no series. If a later read fails, the
//! affected gauges become NaN, and the counters end until they can be read again. The figures from
//! `getrusage` and `getrlimit` continue after `setuid` or `chroot`.
//!
//! If the application has its own metric with the name of one of these series, that series is left
//! out, with a warning in the log. Another library's duplicate of a series is ignored.

use crate::cpu_wait::CpuWait;
use crate::pauses::Pauses;
use crate::usage::{disk_bytes, usage};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};
use std::borrow::Cow;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};
use tachometer_catalogue::process::{ProcessMetrics, StarvationMetrics};
use tachometer_engine::adapter::{
    copied_counter, declare_bundle, giving_way, had_snapshot, loosely_attached, shared,
    when_running,
};
use tachometer_engine::declare::Bundle;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::resources::{Cgroup, Throttling, stat_field};
use tachometer_engine::runtime::is_periodic_snapshot;
use tachometer_engine::{Counter, Error, Gauge, Kind, Registry, Unit, WeakRegistry};
use tachometer_support::sync::ForkLock;

const PROC_SELF: &str = "/proc/self";
/// The initial buffer size for a file. `net/netstat` has about 4 KB.
const INITIAL_BUFFER_BYTES: usize = 8 << 10;
/// The maximum number of bytes that are read from a file.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// How often the files are read for periodic snapshots.
const FILES_INTERVAL: Duration = Duration::from_secs(15);
/// The minimum interval between reads of `net/netstat`, for all snapshots.
const NETWORK_INTERVAL: Duration = Duration::from_secs(5);
/// The wall clock is assumed to have been set once it diverges from the monotonic clock by this
/// much.
const CLOCK_STEP: Duration = Duration::from_millis(500);

/// Registers the metrics of this process. Registering them again in the same scope does nothing.
///
/// # Errors
/// Returns an error if there are too many series.
pub fn register(registry: &Registry) -> Result<(), Error> {
    register_at(registry, Path::new(PROC_SELF))
}

/// Registers the metrics of the process whose procfs directory is `directory`.
///
/// Use this for another process on the same machine, with a [scope](Registry::scope) that
/// identifies it, or for the current process if procfs is mounted at an unusual path.
///
/// Does nothing if the same process is already registered in this scope, even through another
/// directory.
///
/// # Errors
/// See [`register`].
pub fn register_at(registry: &Registry, directory: &Path) -> Result<(), Error> {
    let registered = loosely_attached::<RegisteredDirectories>(registry);
    let mut directories = registered.0.lock();
    directories.retain(|directory| directory.strong_count() > 0);
    let identity = Procfs::new(directory).identity();
    let is_same = |other: &Arc<PathBuf>| {
        **other == directory || identity.is_some() && Procfs::new(other).identity() == identity
    };
    let known = directories.iter().filter_map(Weak::upgrade).find(is_same);
    let directory = known.as_deref().map_or(directory, PathBuf::as_path);
    // The collector of a process stays until the last scope that has registered it is unregistered.
    let (path, registry) = shared(registry, &format!("{directory:?}"), |_| directory.to_owned());
    if !known.as_ref().is_some_and(|known| Arc::ptr_eq(known, &path)) {
        add_collector(&registry, directory)?;
        directories.push(Arc::downgrade(&path));
    }
    Ok(())
}

/// The directories that are read for one scope of a registry.
#[derive(Default)]
struct RegisteredDirectories(ForkLock<Vec<Weak<PathBuf>>>);

/// Registers a series for each readable value, and a callback that updates the series before each
/// snapshot.
fn add_collector(registry: &Registry, directory: &Path) -> Result<(), Error> {
    let mut procfs = Procfs::new(directory);
    let declarations = declarations();
    let is_older = had_snapshot(registry) || !procfs.is_self;
    let register = |figure| Handle::register(registry, &declarations, figure, is_older);
    let handles = procfs.read().into_iter().map(register).collect::<Result<Vec<_>, _>>()?;
    for declaration in &declarations {
        declare_bundle(registry, declaration);
    }
    let pauses = procfs.is_self.then(|| Pauses::new(registry));
    let state = ProcessSeries {
        registry: registry.downgrade(),
        procfs,
        pauses,
        pid: std::process::id(),
        handles,
        has_warned: false,
    };
    let state = Arc::new(ForkLock::new(state));
    let weak_state = Arc::downgrade(&state);
    registry.before_snapshots(move || state.lock().update());
    // Watch for pauses from the start, because the first snapshot may be a long time away.
    when_running(registry, move || {
        if let Some(state) = weak_state.upgrade() {
            state.lock().add_pauses();
        }
    });
    Ok(())
}

fn declarations() -> [Bundle; 2] {
    [ProcessMetrics::declaration(), StarvationMetrics::declaration()]
}

/// The series that one element of a `Reading` is recorded in.
enum Handle {
    /// The value was unavailable at registration, so it has no series.
    Absent,
    Gauge(Gauge),
    /// A counter, and the total at the previous reading.
    Counter(Counter, u64),
    /// A counter whose total could not be read. If it stayed, its rate would be a false zero.
    Ended,
}

impl Handle {
    /// Registers the series of `figure`. `is_older` is whether the process is older than that series.
    fn register(
        registry: &Registry,
        declarations: &[Bundle],
        (name, label, value): Figure,
        is_older: bool,
    ) -> Result<Handle, Error> {
        let mut declared = declarations.iter().flat_map(|bundle| bundle.series());
        let series = declared.find(|series| series.name() == name);
        let (Some(series), Some(value)) = (series, value) else { return Ok(Handle::Absent) };
        let view = giving_way(registry);
        let builder = view.metric(series.full_name(), series.help());
        let labels = series.labels().iter().zip(label);
        let builder = labels.fold(builder.unit(series.recorded_unit()), |builder, (key, value)| {
            builder.label(&key.name, value)
        });
        // The totals of a network namespace or a cgroup began before the process.
        let is_shared = name.starts_with("network_") || name.starts_with("cgroup_");
        let earlier_total = (is_older || is_shared).then_some(value as u64);
        Ok(match series.kind() {
            Kind::Counter => Handle::Counter(copied_counter(builder, earlier_total)?, 0),
            _ => Handle::Gauge(builder.gauge()?),
        })
    }
}

struct ProcessSeries {
    registry: WeakRegistry,
    procfs: Procfs,
    /// `None` for another process.
    pauses: Option<Pauses>,
    /// The ID of the process that last updated the series. It changes in a forked child.
    pid: u32,
    /// One handle for each element of a `Reading`, in the same order.
    handles: Vec<Handle>,
    has_warned: bool,
}

/// A series' name, its label value if it has a label, and its value if that could be read. Counters of
/// time are in nanoseconds, although they are exported in seconds.
type Figure = (&'static str, Option<&'static str>, Option<f64>);

/// The values of all series, in a fixed order.
type Reading = [Figure; 21];

impl ProcessSeries {
    /// Adds the latest pauses to their counters, which are the last two handles.
    fn add_pauses(&mut self) {
        let Some((count, time)) = self.pauses.as_mut().map(Pauses::take) else { return };
        for (handle, amount) in self.handles.iter().rev().zip([time.as_nanos() as u64, count]) {
            if let Handle::Counter(counter, _) = handle {
                counter.add(amount);
            }
        }
    }

    fn update(&mut self) {
        self.add_pauses();
        // In a forked child, both the kernel's statistics and the counters restart from zero.
        let pid = std::process::id();
        let has_forked = std::mem::replace(&mut self.pid, pid) != pid;
        if has_forked {
            (self.procfs.last_reading, self.procfs.cpu_wait) = Default::default();
        }
        let reading = self.procfs.read();
        for (handle, figure) in self.handles.iter_mut().zip(reading) {
            let (name, _, value) = figure;
            if matches!(handle, Handle::Ended)
                && value.is_some()
                && let Some(registry) = self.registry.upgrade()
                && let Ok(resumed) = Handle::register(&registry, &declarations(), figure, true)
            {
                *handle = resumed;
            }
            match (&mut *handle, value) {
                (Handle::Absent | Handle::Ended, _) => {}
                (Handle::Gauge(gauge), _) => gauge.set(value.unwrap_or(f64::NAN)),
                (Handle::Counter(counter, previous_total), Some(total)) => {
                    if has_forked {
                        *previous_total = 0;
                    }
                    counter.add((total as u64).saturating_sub(*previous_total));
                    *previous_total = total as u64;
                }
                (Handle::Counter(counter, _), None) => {
                    counter.unregister();
                    *handle = Handle::Ended;
                    // Another process simply exits.
                    if self.procfs.is_self && !std::mem::replace(&mut self.has_warned, true) {
                        let message = format!(
                            "process_{name} can no longer be read from {PROC_SELF}; such counters \
                             are left out until they can"
                        );
                        log_message(Level::Warn, message);
                    }
                }
            }
        }
    }
}

/// Reads the files of one process in procfs, and caches the slow readings.
struct Procfs {
    directory: PathBuf,
    /// Whether `directory` belongs to this process.
    is_self: bool,
    /// Whether the kernel counts the I/O of processes. If not, `getrusage` reports zeros.
    counts_io: bool,
    /// The boot time of the machine in seconds since the Unix epoch, and the wall and monotonic
    /// times at which it was read.
    boot: Option<(f64, SystemTime, Instant)>,
    /// The last reading and its time.
    last_reading: Option<(Reading, Instant)>,
    /// The bytes received and sent over the network, and when they were read.
    network: Option<([Option<f64>; 2], Instant)>,
    throttling: Throttling,
    cpu_wait: CpuWait,
    /// A reusable buffer with the contents of the last file.
    buffer: Vec<u8>,
}

impl Procfs {
    fn new(directory: &Path) -> Procfs {
        let is_self = directory == Path::new(PROC_SELF);
        let counts_io = directory.join("io").exists();
        let directory = directory.to_owned();
        let buffer = Vec::with_capacity(INITIAL_BUFFER_BYTES);
        Procfs {
            directory,
            is_self,
            counts_io,
            boot: None,
            last_reading: None,
            network: None,
            throttling: Throttling::default(),
            cpu_wait: CpuWait::default(),
            buffer,
        }
    }

    /// Returns the contents of a file, or an empty string if it cannot be read.
    fn read_file(&mut self, file: &str) -> Cow<'_, str> {
        self.buffer.clear();
        // Files in procfs report a length of 0, so the buffer cannot be sized from the file. It is
        // allocated large enough in advance that one system call can read a whole file.
        let file = File::open(self.directory.join(file));
        let read = file.and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut self.buffer));
        // The name of a process need not be valid UTF-8.
        read.map_or(Cow::Borrowed(""), |_| String::from_utf8_lossy(&self.buffer))
    }

    fn stat(&mut self) -> Option<Stat> {
        Stat::parse(&self.read_file("stat"))
    }

    /// The process's ID and start time, which together identify it.
    fn identity(&mut self) -> Option<(u64, u64)> {
        self.stat().map(|stat| (stat.pid, stat.starttime))
    }

    fn read(&mut self) -> Reading {
        let rusage = if self.is_self { usage() } else { None };
        let cpu_wait_ns = self.cpu_wait.total_ns(&self.directory, is_periodic_snapshot());
        let cpu_wait_ns = cpu_wait_ns.map(|ns| ns as f64);
        if let Some((mut reading, read_at)) = self.last_reading
            && let Some(rusage) = rusage
            && is_periodic_snapshot()
            && read_at.elapsed() < FILES_INTERVAL
        {
            // Reuse the last reading. Update only its first four entries, which come from
            // `getrusage` or have their own interval.
            let values = [rusage.cpu_ns, rusage.voluntary_switches, rusage.involuntary_switches];
            let values = values.map(Some).into_iter().chain([cpu_wait_ns]);
            for ((.., cached_value), value) in reading.iter_mut().zip(values) {
                *cached_value = value;
            }
            return reading;
        }

        let ticks_per_second = clock_ticks_per_second() as f64;
        let stat = self.stat();
        let stat = stat.as_ref();
        let cpu_ns = rusage.map(|rusage| rusage.cpu_ns).or_else(|| {
            let ticks = stat?.utime as f64 + stat?.stime as f64;
            Some((ticks / ticks_per_second * Unit::Nanoseconds.divisor() as f64).floor())
        });
        let minor_faults = rusage.map(|it| it.minor_faults).or(stat.map(|it| it.minflt as f64));
        let major_faults = rusage.map(|it| it.major_faults).or(stat.map(|it| it.majflt as f64));
        let [read_bytes, written_bytes] = self.disk();
        let resident_pages = resident_pages(&self.read_file("statm"));
        let [received, sent] = self.network();
        let [max_files, max_address_space] = self.limits();
        let since_boot = stat.map(|stat| stat.starttime as f64 / ticks_per_second);
        let start = since_boot.and_then(|seconds| Some(self.boot_time()? + seconds));

        let [throttled_ns, memory_limit] = self.cgroup();

        let switches = "context_switches_total";
        let reading = [
            ("cpu_seconds_total", None, cpu_ns),
            (switches, Some("voluntary"), rusage.map(|rusage| rusage.voluntary_switches)),
            (switches, Some("involuntary"), rusage.map(|rusage| rusage.involuntary_switches)),
            ("cpu_wait_seconds_total", None, cpu_wait_ns),
            ("minor_page_faults_total", None, minor_faults),
            ("major_page_faults_total", None, major_faults),
            ("disk_read_bytes_total", None, read_bytes),
            ("disk_written_bytes_total", None, written_bytes),
            ("network_receive_bytes_total", None, received),
            ("network_transmit_bytes_total", None, sent),
            ("threads", None, stat.map(|stat| stat.num_threads as f64)),
            ("start_time_seconds", None, start),
            ("virtual_memory_bytes", None, stat.map(|stat| stat.vsize as f64)),
            ("resident_memory_bytes", None, resident_pages.map(|pages| pages * page_size() as f64)),
            ("max_fds", None, max_files),
            ("virtual_memory_max_bytes", None, max_address_space),
            ("open_fds", None, self.open_files()),
            ("cgroup_cpu_throttled_seconds_total", None, throttled_ns),
            ("cgroup_memory_limit_bytes", None, memory_limit),
            // No file has these totals. `ProcessSeries::add_pauses` adds to them.
            ("pauses_total", None, self.is_self.then_some(0.0)),
            ("paused_seconds_total", None, self.is_self.then_some(0.0)),
        ];
        self.last_reading = Some((reading, Instant::now()));
        reading
    }

    /// Returns the bytes read from and written to devices.
    fn disk(&mut self) -> [Option<f64>; 2] {
        // A process loses access to its own `io` when it changes its user.
        if self.is_self
            && self.counts_io
            && let Some(bytes) = disk_bytes()
        {
            return bytes.map(Some);
        }
        let io = self.read_file("io");
        ["read_bytes:", "write_bytes:"].map(|name| number_after(&io, name))
    }

    /// Returns the throttled nanoseconds and the memory limit of the process's control group.
    fn cgroup(&mut self) -> [Option<f64>; 2] {
        // Another process may have other mounts, which its `root` leads to.
        let root = if self.is_self { PathBuf::from("/") } else { self.directory.join("root") };
        let read = |path: &Path| fs::read_to_string(root.join(path.strip_prefix("/").ok()?)).ok();
        let groups = self.read_file("cgroup").into_owned();
        let cgroup = Cgroup::new(&groups, read);
        let to_float = |value| if value == u64::MAX { f64::INFINITY } else { value as f64 };
        [self.throttling.update(&cgroup).map(|ns| ns as f64), cgroup.memory_limit().map(to_float)]
    }

    /// Returns the bytes received and sent over the network.
    fn network(&mut self) -> [Option<f64>; 2] {
        let recent = self.network.filter(|(_, read_at)| read_at.elapsed() < NETWORK_INTERVAL);
        if let Some((octets, _)) = recent {
            return octets;
        }
        let netstat = self.read_file("net/netstat");
        let octets = ["InOctets", "OutOctets"].map(|column| ip_octets(&netstat, column));
        self.network = Some((octets, Instant::now()));
        octets
    }

    /// Returns the boot time in seconds since the Unix epoch. The value is cached, and is read
    /// again if the wall clock has been set, because that shifts the boot time.
    fn boot_time(&mut self) -> Option<f64> {
        let (wall_now, monotonic_now) = (SystemTime::now(), Instant::now());
        let is_current = self.boot.is_some_and(|(_, wall, monotonic)| {
            let wall_elapsed = wall_now.duration_since(wall);
            wall_elapsed.is_ok_and(|time| time.abs_diff(monotonic_now - monotonic) < CLOCK_STEP)
        });
        if !is_current {
            let parse_boot_time = |text: &str| number_after(text, "btime ");
            let from_directory = parse_boot_time(&self.read_file("../stat"));
            let boot =
                from_directory.or_else(|| parse_boot_time(&fs::read_to_string("/proc/stat").ok()?));
            self.boot = boot.map(|boot| (boot, wall_now, monotonic_now));
        }
        self.boot.map(|(boot, ..)| boot)
    }

    /// Returns the limits on open files and on the address space.
    fn limits(&mut self) -> [Option<f64>; 2] {
        if self.is_self {
            let limit =
                |resource| getrlimit(resource).current.map_or(f64::INFINITY, |limit| limit as f64);
            return [Resource::Nofile, Resource::As].map(|resource| Some(limit(resource)));
        }
        let limits = self.read_file("limits");
        ["Max open files", "Max address space"].map(|name| number_after(&limits, name))
    }

    fn open_files(&self) -> Option<f64> {
        let directory = self.directory.join("fd");
        // Since Linux 6.2, the size of this directory is the number of open files. Earlier versions
        // report 0.
        if self.is_self
            && let Ok(count @ 1..) = fs::metadata(&directory).map(|metadata| metadata.len())
        {
            return Some(count as f64);
        }
        let entries = fs::read_dir(directory).ok()?.count();
        // Listing this process's own directory takes a descriptor, which is not counted.
        Some(entries.saturating_sub(usize::from(self.is_self)) as f64)
    }
}

/// The fields of a process's `stat` file that are exported, with their names in proc_pid_stat(5).
struct Stat {
    pid: u64,
    minflt: u64,
    majflt: u64,
    utime: u64,
    stime: u64,
    num_threads: u64,
    starttime: u64,
    vsize: u64,
}

impl Stat {
    fn parse(text: &str) -> Option<Stat> {
        let field = |number| stat_field(text.as_bytes(), number);
        Some(Stat {
            pid: field(1)?,
            minflt: field(10)?,
            majflt: field(12)?,
            utime: field(14)?,
            stime: field(15)?,
            num_threads: field(20)?,
            starttime: field(22)?,
            vsize: field(23)?,
        })
    }
}

fn resident_pages(statm: &str) -> Option<f64> {
    Some(statm.split_whitespace().nth(1)?.parse::<u64>().ok()? as f64)
}

/// Returns the value of `column` in the `IpExt` section of `net/netstat`. That section consists of
/// a line of column names and a line of numbers.
fn ip_octets(netstat: &str, column: &str) -> Option<f64> {
    let mut lines = netstat.lines().filter_map(|line| line.strip_prefix("IpExt:"));
    let (names, numbers) = (lines.next()?, lines.next()?);
    let position = names.split_whitespace().position(|name| name == column)?;
    numbers.split_whitespace().nth(position)?.parse().ok()
}

/// Returns the first number on the line that starts with `name`. `unlimited` becomes infinity.
fn number_after(text: &str, name: &str) -> Option<f64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    match rest.split_whitespace().next()? {
        "unlimited" => Some(f64::INFINITY),
        number => number.parse().ok(),
    }
}
