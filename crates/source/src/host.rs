//! The source that reads CPU, memory, disk and network of the machine from `/proc`.

use super::{PollLimits, Sample, SampleKind, Samples, Source, SourceError};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use tachometer_catalogue::node::Flow;
use tachometer_engine::LabelEnum;
use tachometer_input::read_at_most;

/// A source for the local machine's CPU, memory, disk and network usage. It uses the same metric
/// names as the catalogue's node metrics.
///
/// | Series | Read from |
/// |---|---|
/// | `node_cpu_usage`: the fraction of total CPU time that was not idle since the previous poll, 0–1 | `/proc/stat` |
/// | `node_memory_usage`: the fraction of memory that is not available to programs, 0–1 | `MemTotal` and `MemAvailable` in `/proc/meminfo` |
/// | `node_disk_usage`: the used fraction of a file system, excluding space reserved for root, 0–1 | `statvfs` on [`disk`](HostSource::disk) |
/// | `node_network_io_bytes_total{direction}`: the total for all interfaces except `lo`, in the procfs's network namespace. It does not fall when an interface disappears | `/proc/net/dev` |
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
    root: PathBuf,
    disk: PathBuf,
    node_id: Option<String>,
    /// CPU time at the poll before: in all, and idle.
    last: Option<(f64, f64)>,
    traffic: Traffic,
}

/// Received and sent bytes, accumulated per interface so that the totals do not fall when one disappears or is reset.
#[derive(Clone, Debug, Default)]
struct Traffic {
    interfaces: BTreeMap<String, [f64; 2]>,
    totals: [f64; 2],
}

impl Traffic {
    /// Adds what the interfaces in the text of `/proc/net/dev` have gained. Returns `None` if there has never been an interface.
    fn update(&mut self, devices: &str) -> Option<[f64; 2]> {
        let now: BTreeMap<_, _> = devices.lines().filter_map(interface).collect();
        for (name, counts) in &now {
            let before = self.interfaces.get(name).copied().unwrap_or_default();
            for ((total, now), before) in self.totals.iter_mut().zip(*counts).zip(before) {
                *total += if now < before { now } else { now - before };
            }
        }
        self.interfaces = now;
        (!self.interfaces.is_empty() || self.totals != [0.0; 2]).then_some(self.totals)
    }
}

impl HostSource {
    /// Creates a source that reads the procfs mounted at `/proc`.
    pub fn new(name: impl Into<String>) -> HostSource {
        let mut source = HostSource {
            name: name.into(),
            root: "/proc".into(),
            disk: "/".into(),
            node_id: None,
            last: None,
            traffic: Traffic::default(),
        };
        source.begin();
        source
    }

    /// Sets the mount point of the machine's procfs, such as `/host/proc` in a container.
    #[must_use]
    pub fn root(mut self, root: impl Into<PathBuf>) -> HostSource {
        self.root = root.into();
        self.begin();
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

    /// From here on the CPU's time counts.
    fn begin(&mut self) {
        self.last = self.text("stat", usize::MAX).ok().as_deref().and_then(cpu);
    }

    /// The text of a file that is not longer than `limit`.
    fn text(&self, file: &str, limit: usize) -> Result<String, SourceError> {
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
        let node = self.node_id.clone();
        let number = |value, direction: Option<&'static str>| {
            let node = node.iter().map(|node| ("node_id", &**node));
            Sample::number(node.chain(direction.map(|way| ("direction", way))), value)
        };
        let mut gauge = |name: &str, help: &str, value: Option<f64>| {
            if let Some(value) = value {
                let family = samples.family(name, SampleKind::Gauge, help);
                family.series.push(number(value, None));
            }
        };
        // Without it this is no procfs.
        let now = cpu(&self.text("stat", limits.bytes)?);
        let help = "The fraction of CPU time that was not idle since the previous poll.";
        gauge("node_cpu_usage", help, busy(self.last, now));
        self.last = now;
        let memory = self.text("meminfo", limits.bytes).unwrap_or_default();
        let help = "The fraction of memory that is not available to programs.";
        gauge("node_memory_usage", help, used(&memory));
        let help = "The used fraction of the file system.";
        gauge("node_disk_usage", help, full(&self.disk));
        let uptime = self.text("uptime", limits.bytes).unwrap_or_default();
        let help = "The time since the machine started.";
        gauge("system_uptime_seconds", help, first(&uptime));
        let devices = self.text("net/dev", limits.bytes).ok();
        if let Some([received, sent]) = devices.and_then(|text| self.traffic.update(&text)) {
            let help = "Bytes transferred by all network interfaces except loopback, by direction.";
            let family = samples.family("node_network_io_bytes_total", SampleKind::Counter, help);
            family.series.push(number(received, Some(Flow::VALUES[Flow::Received.index()])));
            family.series.push(number(sent, Some(Flow::VALUES[Flow::Sent.index()])));
        }
        Ok(samples)
    }

    fn is_distinct(&self) -> bool {
        self.node_id.is_some()
    }
}

fn first(text: &str) -> Option<f64> {
    text.split_whitespace().next()?.parse().ok()
}

/// All CPUs' time in ticks: in all, and idle or waiting for a disk.
fn cpu(stat: &str) -> Option<(f64, f64)> {
    let line = stat.lines().find_map(|line| line.strip_prefix("cpu "))?;
    let ticks: Vec<f64> = line.split_whitespace().map_while(|word| word.parse().ok()).collect();
    // What guests use is in user and nice already.
    let all = ticks.iter().take(8).sum();
    Some((all, ticks.get(3)? + ticks.get(4).unwrap_or(&0.0)))
}

/// The part of the time between two readings that was not idle; `None` if there was none.
fn busy(then: Option<(f64, f64)>, now: Option<(f64, f64)>) -> Option<f64> {
    let ((all_then, idle_then), (all, idle)) = (then?, now?);
    let span = all - all_then;
    // The kernel's idle time may step back a little.
    (span > 0.0).then(|| (1.0 - (idle - idle_then) / span).clamp(0.0, 1.0))
}

fn used(meminfo: &str) -> Option<f64> {
    let all = after(meminfo, "MemTotal:").filter(|all| *all > 0.0)?;
    Some((1.0 - after(meminfo, "MemAvailable:")? / all).clamp(0.0, 1.0))
}

/// Parses a line of `/proc/net/dev` into a name and the received and sent bytes. Skips the loopback interface.
fn interface(line: &str) -> Option<(String, [f64; 2])> {
    let (name, numbers) = line.split_once(':').filter(|(name, _)| name.trim() != "lo")?;
    let mut numbers = numbers.split_whitespace().map(|word| word.parse::<f64>().ok());
    Some((name.trim().to_owned(), [numbers.next()??, numbers.nth(7)??]))
}

/// The first number behind `name` at the beginning of a line.
fn after(text: &str, name: &str) -> Option<f64> {
    first(text.lines().find_map(|line| line.strip_prefix(name))?)
}

/// The part of the file system of `path` that is full for whoever is not root: 0–1. `None` if it cannot be told.
#[cfg(unix)]
fn full(path: &Path) -> Option<f64> {
    let found = rustix::fs::statvfs(path).ok()?;
    let used = found.f_blocks.saturating_sub(found.f_bfree) as f64;
    // What is kept for root is neither used nor to be had.
    let all = used + found.f_bavail as f64;
    (all > 0.0).then_some(used / all)
}

#[cfg(not(unix))]
fn full(_: &Path) -> Option<f64> {
    None
}
