//! A source that reads the machine's CPU, memory, disk and network usage from `/proc`.

use super::{PollLimits, Sample, SampleKind, Samples, Source, SourceError};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use tachometer_catalogue::node::Flow;
use tachometer_engine::LabelEnum;
use tachometer_support::input::read_at_most;

/// A source for the local machine's CPU, memory, disk and network usage. It uses the same metric
/// names as the catalogue's node metrics.
///
/// | Series | Read from |
/// |---|---|
/// | `node_cpu_usage`: the fraction of total CPU time that was not idle since the previous poll, 0–1 | `/proc/stat` |
/// | `node_memory_usage`: the fraction of memory that is not available to programs, 0–1 | `MemTotal` and `MemAvailable` in `/proc/meminfo` |
/// | `node_disk_usage`: the used fraction of a file system, excluding space reserved for root, 0–1 | `statvfs` on [`disk`](HostSource::disk) |
/// | `node_network_io_bytes_total{direction}`: the total for all interfaces except `lo`, in the procfs's network namespace. The total does not fall when an interface disappears | `/proc/net/dev` |
/// | `system_uptime_seconds` | `/proc/uptime` |
///
/// Every series has a `node_id` label if one is [set](HostSource::node_id). A series is omitted if
/// the machine does not provide its data. A poll reads four files and takes about 0.1 ms.
///
/// ```
/// use tachometer::source::{HostSource, PollLimits, Source};
/// let mut host = HostSource::new("host").node_id("n1");
/// let samples = host.poll(&PollLimits::default())?;
/// let memory = samples.get("node_memory_usage", &[("node_id", "n1")]).and_then(|series| series.as_number());
/// assert!(memory.is_some_and(|part| part > 0.0 && part < 1.0));
/// # Ok::<(), tachometer::source::SourceError>(())
/// ```
#[derive(Clone, Debug)]
pub struct HostSource {
    name: String,
    /// The mount point of the procfs.
    root: PathBuf,
    /// A path on the file system whose usage is reported.
    disk: PathBuf,
    node_id: Option<String>,
    last_cpu_ticks: Option<CpuTicks>,
    traffic: Traffic,
}

/// The time of all CPUs since the machine started, in clock ticks.
#[derive(Clone, Copy, Debug)]
struct CpuTicks {
    total: f64,
    /// Includes the time spent waiting for I/O.
    idle: f64,
}

/// Received and sent bytes, accumulated per interface so that the totals do not fall when an
/// interface disappears or is reset.
#[derive(Clone, Debug, Default)]
struct Traffic {
    /// The last reading of each interface, by name, as `[received, sent]`.
    interfaces: BTreeMap<String, [f64; 2]>,
    /// The sums of all increases, as `[received, sent]`.
    totals: [f64; 2],
}

impl Traffic {
    /// Adds each interface's increase since the last call, given the contents of `/proc/net/dev`.
    /// Returns the new totals, or `None` if there is no interface and nothing has been counted.
    fn update(&mut self, devices: &str) -> Option<[f64; 2]> {
        let interfaces: BTreeMap<_, _> = devices.lines().filter_map(parse_interface).collect();
        for (name, counts) in &interfaces {
            let before = self.interfaces.get(name).copied().unwrap_or_default();
            for ((total, now), before) in self.totals.iter_mut().zip(*counts).zip(before) {
                // A count that has decreased was reset, so all of it is new.
                *total += if now < before { now } else { now - before };
            }
        }
        self.interfaces = interfaces;
        (!self.interfaces.is_empty() || self.totals != [0.0; 2]).then_some(self.totals)
    }
}

impl HostSource {
    /// Creates a source that reads the procfs mounted at `/proc`.
    pub fn new(name: impl Into<String>) -> HostSource {
        let source = HostSource {
            name: name.into(),
            root: PathBuf::new(),
            disk: "/".into(),
            node_id: None,
            last_cpu_ticks: None,
            traffic: Traffic::default(),
        };
        source.root("/proc")
    }

    /// Sets the mount point of the machine's procfs, such as `/host/proc` in a container.
    #[must_use]
    pub fn root(mut self, root: impl Into<PathBuf>) -> HostSource {
        self.root = root.into();
        // The first poll reports the CPU usage since this reading.
        self.last_cpu_ticks =
            self.read_file("stat", usize::MAX).ok().as_deref().and_then(cpu_ticks);
        self
    }

    /// Selects the file system whose usage is reported, by any path on it. The default is `/`.
    #[must_use]
    pub fn disk(mut self, path: impl Into<PathBuf>) -> HostSource {
        self.disk = path.into();
        self
    }

    /// Sets the `node_id` label of all series.
    #[must_use]
    pub fn node_id(mut self, node: impl Into<String>) -> HostSource {
        self.node_id = Some(node.into());
        self
    }

    /// Reads a file of at most `limit` bytes under the procfs root.
    fn read_file(&self, file: &str, limit: usize) -> Result<String, SourceError> {
        let path = self.root.join(file);
        match File::open(&path).and_then(|file| read_at_most(file, limit)) {
            Ok(None) => Err(SourceError::TooLarge { limit }),
            Ok(Some(bytes)) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            Err(error) => Err(SourceError::Unreachable {
                reason: format!("{} cannot be read: {error}", path.display()),
            }),
        }
    }
}

impl Source for HostSource {
    fn name(&self) -> &str {
        &self.name
    }

    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError> {
        let mut samples = Samples::new();
        let sample = |value, direction: Option<&'static str>| {
            let node = self.node_id.iter().map(|id| ("node_id", id.as_str()));
            Sample::number(node.chain(direction.map(|direction| ("direction", direction))), value)
        };
        let mut add_gauge = |name: &str, help: &str, value: Option<f64>| {
            if let Some(value) = value {
                let family = samples.family(name, SampleKind::Gauge, help);
                family.series.push(sample(value, None));
            }
        };
        // Only `stat` is required. If it is missing, `root` is not a procfs.
        let ticks = cpu_ticks(&self.read_file("stat", limits.bytes)?);
        let help = "The fraction of CPU time that was not idle since the previous poll.";
        add_gauge("node_cpu_usage", help, cpu_usage(self.last_cpu_ticks, ticks));
        self.last_cpu_ticks = ticks;

        let memory = self.read_file("meminfo", limits.bytes).unwrap_or_default();
        let help = "The fraction of memory that is not available to programs.";
        add_gauge("node_memory_usage", help, memory_usage(&memory));

        let help = "The used fraction of the file system.";
        add_gauge("node_disk_usage", help, disk_usage(&self.disk));

        let uptime = self.read_file("uptime", limits.bytes).unwrap_or_default();
        let help = "The time since the machine started.";
        add_gauge("system_uptime_seconds", help, first_number(&uptime));

        let devices = self.read_file("net/dev", limits.bytes).ok();
        if let Some([received, sent]) = devices.and_then(|text| self.traffic.update(&text)) {
            let help = "Bytes transferred by all network interfaces except loopback, by direction.";
            let family = samples.family("node_network_io_bytes_total", SampleKind::Counter, help);
            family.series.push(sample(received, Some(Flow::VALUES[Flow::Received.index()])));
            family.series.push(sample(sent, Some(Flow::VALUES[Flow::Sent.index()])));
        }
        Ok(samples)
    }

    fn is_distinct(&self) -> bool {
        self.node_id.is_some()
    }
}

fn first_number(text: &str) -> Option<f64> {
    text.split_whitespace().next()?.parse().ok()
}

/// Parses the contents of `/proc/stat`.
fn cpu_ticks(stat: &str) -> Option<CpuTicks> {
    let line = stat.lines().find_map(|line| line.strip_prefix("cpu "))?;
    let ticks: Vec<f64> = line.split_whitespace().map_while(|word| word.parse().ok()).collect();
    // The first columns are `user`, `nice`, `system`, `idle` and `iowait`. Sum only eight columns:
    // the later ones are guest time, which is already included in `user` and `nice`.
    let total = ticks.iter().take(8).sum();
    Some(CpuTicks { total, idle: ticks.get(3)? + ticks.get(4).unwrap_or(&0.0) })
}

/// Returns the non-idle fraction of the time between two readings, or `None` if a reading is
/// missing or no time has passed.
fn cpu_usage(before: Option<CpuTicks>, now: Option<CpuTicks>) -> Option<f64> {
    let (before, now) = (before?, now?);
    let elapsed_ticks = now.total - before.total;
    // Clamp the fraction, because the kernel's idle time can decrease slightly.
    (elapsed_ticks > 0.0).then(|| (1.0 - (now.idle - before.idle) / elapsed_ticks).clamp(0.0, 1.0))
}

fn memory_usage(meminfo: &str) -> Option<f64> {
    let total = number_after(meminfo, "MemTotal:").filter(|total| *total > 0.0)?;
    Some((1.0 - number_after(meminfo, "MemAvailable:")? / total).clamp(0.0, 1.0))
}

/// Parses a line of `/proc/net/dev` into a name and the received and sent bytes. Skips the loopback
/// interface.
fn parse_interface(line: &str) -> Option<(String, [f64; 2])> {
    let (name, numbers) = line.split_once(':').filter(|(name, _)| name.trim() != "lo")?;
    let mut numbers = numbers.split_whitespace().map(|word| word.parse::<f64>().ok());
    // The received bytes are the first column, and the sent bytes are the ninth.
    Some((name.trim().to_owned(), [numbers.next()??, numbers.nth(7)??]))
}

/// Returns the first number on the line that starts with `name`.
fn number_after(text: &str, name: &str) -> Option<f64> {
    first_number(text.lines().find_map(|line| line.strip_prefix(name))?)
}

/// Returns the used fraction of the file system that contains `path`, as seen by unprivileged
/// users, or `None` if it is unknown.
#[cfg(unix)]
fn disk_usage(path: &Path) -> Option<f64> {
    let stats = rustix::fs::statvfs(path).ok()?;
    let used = stats.f_blocks.saturating_sub(stats.f_bfree) as f64;
    // Blocks reserved for root count as neither used nor available.
    let total = used + stats.f_bavail as f64;
    (total > 0.0).then_some(used / total)
}

#[cfg(not(unix))]
fn disk_usage(_: &Path) -> Option<f64> {
    None
}
