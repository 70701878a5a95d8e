//! Reads the memory limit and the CPU throttling of a process's control group (cgroup), and caps
//! tachometer's default memory limits at a fraction of that limit.

use once_cell::race::OnceBox;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

/// A default limit is at most the control group's limit divided by this number.
const DIVISOR: u64 = 4;

/// Returns `default`, or a quarter of the control group's memory limit if that is less.
///
/// The control group's limit is read only on the first call.
pub fn within_cgroup(default: usize) -> usize {
    // `OnceBox` never blocks, so a forked child cannot hang on it.
    static LIMIT: OnceBox<Option<u64>> = OnceBox::new();
    let read = |path: &Path| std::fs::read_to_string(path).ok();
    let is_available = cfg!(all(target_os = "linux", not(miri)));
    let own_limit = || Cgroup::new(&read(Path::new("/proc/self/cgroup"))?, read).memory_limit();
    let cgroup_limit =
        LIMIT.get_or_init(|| Box::new(if is_available { own_limit() } else { None }));
    capped_default(default, *cgroup_limit)
}

fn capped_default(default: usize, limit: Option<u64>) -> usize {
    let share = limit.and_then(|limit| usize::try_from(limit / DIVISOR).ok());
    share.map_or(default, |share| share.min(default))
}

/// The control groups of a process, in version 1 or 2. The limits of a group's ancestors apply to
/// the process too.
#[derive(Debug)]
pub struct Cgroup<'a, R> {
    groups: &'a str,
    read: R,
}

impl<'a, R: Fn(&Path) -> Option<String>> Cgroup<'a, R> {
    /// `groups` is the text of the process's `/proc/PID/cgroup`. `read` returns the contents of a
    /// file, given its absolute path as the process sees it.
    pub fn new(groups: &'a str, read: R) -> Self {
        Cgroup { groups, read }
    }

    /// Returns the lowest memory limit in bytes, or `u64::MAX` if no group sets one.
    pub fn memory_limit(&self) -> Option<u64> {
        // Version 1 reports "no limit" as `i64::MAX`, rounded down to a page.
        const UNLIMITED: u64 = 1 << 62;
        let (is_v1, directories) = self.directories("memory");
        let read = |name| directories.iter().filter_map(move |path| (self.read)(&path.join(name)));
        let parse = |text: String| match text.trim() {
            "max" => Some(u64::MAX),
            bytes => bytes.parse().ok(),
        };
        let visible = read(if is_v1 { "memory.limit_in_bytes" } else { "memory.max" });
        // Only version 1 tells a group the limit of the ancestors that are not mounted.
        let stat = if is_v1 { read("memory.stat").next() } else { None };
        let inherited = stat.and_then(|stat| number_of(&stat, "hierarchical_memory_limit"));
        let lowest = visible.filter_map(parse).chain(inherited).min()?;
        Some(if lowest < UNLIMITED { lowest } else { u64::MAX })
    }

    /// Reads the CPU totals of the group in `directory`.
    fn cpu_totals(&self, is_v1: bool, directory: &Path) -> Option<CpuTotals> {
        let stat = (self.read)(&directory.join("cpu.stat"))?;
        let usage = if is_v1 {
            (self.read)(&directory.join("cpuacct.usage")).and_then(|text| text.trim().parse().ok())
        } else {
            number_of(&stat, "usage_usec")
        };
        Some(CpuTotals { throttled_ns: throttled_ns(is_v1, &stat), usage })
    }

    /// Returns whether `controller` is in version 1, and the directories that can hold its files for
    /// the process's group and then for each ancestor.
    fn directories(&self, controller: &str) -> (bool, Vec<PathBuf>) {
        // A line is `ID:CONTROLLERS:GROUP`. The controllers are empty in version 2, as in
        // `0::/pod/app`, and listed in version 1, as in `4:blkio,memory:/docker/a`.
        let lines =
            || self.groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let v1 = lines().find(|(names, _)| names.split(',').any(|name| name == controller));
        let mounts: &[&str] = match v1 {
            Some(_) => &[controller],
            // Beside hierarchies of version 1, version 2 may be mounted in hybrid mode.
            None if lines().any(|(names, _)| !names.is_empty()) => &["unified", ""],
            None => &[""],
        };
        let line = v1.or_else(|| lines().find(|(names, _)| names.is_empty()));
        let group = line.map(|(_, group)| Path::new(group.trim_start_matches('/')));
        // A group outside the reader's namespace is not mounted.
        let group = group.filter(|path| path.components().all(|part| part != Component::ParentDir));
        // A container may see its own group at the mount point, which is the last ancestor.
        let under = |mount| {
            let mount = Path::new("/sys/fs/cgroup").join(mount);
            group.into_iter().flat_map(Path::ancestors).map(move |group| mount.join(group))
        };
        (v1.is_some(), mounts.iter().flat_map(under).collect())
    }
}

/// Returns the number in the line `KEY NUMBER` of `text`.
fn number_of(text: &str, key: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' ')?.parse().ok())
}

/// Returns the throttled time in the text of `cpu.stat` or `cpu.stat.local`.
fn throttled_ns(is_v1: bool, stat: &str) -> Option<u64> {
    let (key, unit_ns) = if is_v1 { ("throttled_time", 1) } else { ("throttled_usec", 1_000) };
    Some(number_of(stat, key)?.saturating_mul(unit_ns))
}

#[derive(Clone, Copy, Debug)]
struct CpuTotals {
    /// The throttling that the group's own limit caused, in all of its descendants.
    throttled_ns: Option<u64>,
    /// The CPU time of the group and its descendants. The unit depends on the version.
    usage: Option<u64>,
}

/// Adds up the time for which CPU limits have held a process's group back.
///
/// Recent kernels report that time in `cpu.stat.local`. Otherwise it is estimated from the visible groups.
/// An ancestor's limit also throttles other groups. Between two readings, the process's group is
/// charged with the same share of that throttling as it has of the ancestor's CPU time.
#[derive(Debug, Default)]
pub struct Throttling {
    /// The directory of the process's group, once it has been read.
    own: Option<PathBuf>,
    /// For that group and each ancestor, the last complete reading: its throttled nanoseconds, its
    /// CPU time, and the CPU time of the process's group.
    last: BTreeMap<PathBuf, [u64; 3]>,
    /// The last reading of that group's `cpu.stat.local`.
    last_local_ns: Option<u64>,
    total_ns: u64,
}

impl Throttling {
    /// Returns the total in nanoseconds, or `None` if no group reports it at present. A group that
    /// cannot be read is caught up with later.
    pub fn update(&mut self, cgroup: &Cgroup<'_, impl Fn(&Path) -> Option<String>>) -> Option<u64> {
        let (is_v1, directories) = cgroup.directories("cpu");
        let groups = directories.iter().map(|path| (path, cgroup.cpu_totals(is_v1, path)));
        // The process's group is the first that is mounted, even while it cannot be read.
        let groups: Vec<_> = groups
            .skip_while(|(path, totals)| totals.is_none() && self.own.as_ref() != Some(*path))
            .collect();
        let &(own, own_totals) = groups.first()?;
        let own_usage = own_totals?.usage;
        let previous_own = self.own.replace(own.clone());
        if previous_own.as_ref() != Some(own) {
            self.last.clear();
            self.last_local_ns = None;
        }

        let local = (cgroup.read)(&own.join("cpu.stat.local"));
        if let Some(now) = local.and_then(|stat| throttled_ns(is_v1, &stat)).or(self.last_local_ns)
        {
            let start = if previous_own.is_none() { 0 } else { now };
            let before = self.last_local_ns.replace(now).unwrap_or(start);
            self.total_ns = self.total_ns.saturating_add(now.saturating_sub(before));
            return Some(self.total_ns);
        }

        let mut is_reported = false;
        for (path, totals) in groups {
            let Some(CpuTotals { throttled_ns: Some(throttled_ns), usage }) = totals else {
                continue;
            };
            let now = match usage.zip(own_usage) {
                Some((usage, own_usage)) => [throttled_ns, usage, own_usage],
                None if path == own => [throttled_ns, 0, 0],
                None => continue,
            };
            is_reported = true;
            // The past of a group that appears later, as when the process is moved, does not count.
            let start = if previous_own.is_none() { [0; 3] } else { now };
            let before = self.last.insert(path.clone(), now).unwrap_or(start);
            let [throttled_ns, usage, own_usage] =
                std::array::from_fn(|index| u128::from(now[index].saturating_sub(before[index])));
            let share = (throttled_ns * own_usage.min(usage)).checked_div(usage).unwrap_or(0);
            let charged_ns = if path == own { throttled_ns } else { share };
            self.total_ns = self.total_ns.saturating_add(charged_ns as u64);
        }
        is_reported.then_some(self.total_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what a default of 256 MiB is capped to. `groups` is the text of `/proc/self/cgroup`,
    /// and `files` has the path and text of each other file.
    fn default_with(groups: &str, files: &[(&str, &str)]) -> usize {
        let read = |path: &Path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| (*text).to_owned())
        };
        capped_default(256 << 20, Cgroup::new(groups, read).memory_limit())
    }

    #[test]
    fn version_2_uses_the_lowest_limit_of_all_ancestors() {
        let files = [
            ("/sys/fs/cgroup/pod/app/memory.max", "max\n"),
            ("/sys/fs/cgroup/pod/memory.max", "134217728\n"),
            ("/sys/fs/cgroup/memory.max", "268435456\n"),
        ];
        assert_eq!(default_with("0::/pod/app\n", &files), 32 << 20);
        assert_eq!(default_with("0::/\n", &files), 64 << 20);
    }

    #[test]
    fn version_1_finds_a_group_that_is_mounted_at_the_root() {
        let files = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "268435456\n")];
        assert_eq!(default_with("5:cpu:/a\n4:blkio,memory:/docker/a\n0::/\n", &files), 64 << 20);
    }

    #[test]
    fn version_1_finds_the_limit_of_an_ancestor_that_is_not_mounted() {
        let files = [
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("/sys/fs/cgroup/memory/memory.stat", "rss 1\nhierarchical_memory_limit 536870912\n"),
        ];
        assert_eq!(default_with("4:memory:/ecs/task/container\n", &files), 128 << 20);
    }

    #[test]
    fn the_default_applies_without_a_limit() {
        // Cgroup v1 reports "no limit" as `i64::MAX` rounded down to a page.
        let unlimited = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n")];
        assert_eq!(default_with("4:memory:/\n", &unlimited), 256 << 20);
        assert_eq!(default_with("0::/\n", &[("/sys/fs/cgroup/memory.max", "max\n")]), 256 << 20);
        assert_eq!(default_with("nonsense", &[]), 256 << 20);
    }
}
