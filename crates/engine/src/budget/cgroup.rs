//! Reads the memory limit and the CPU throttling of a process's control group (cgroup), and caps
//! tachometer's default memory limits at a fraction of that limit.

use once_cell::race::OnceBox;
use std::path::{Component, Path};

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
        let parse = |text: &String| match text.trim() {
            "max" => Some(u64::MAX),
            bytes => {
                bytes.parse().ok().map(|bytes| if bytes < UNLIMITED { bytes } else { u64::MAX })
            }
        };
        self.files("memory", ["memory.limit_in_bytes", "memory.max"]).iter().filter_map(parse).min()
    }

    /// Returns the nanoseconds for which the CPU limits have held the groups back.
    pub fn throttled_ns(&self) -> Option<u64> {
        let parse = |line: &str| match line.split_once(' ')? {
            ("throttled_time", nanos) => nanos.parse().ok(),
            ("throttled_usec", micros) => Some(micros.parse::<u64>().ok()?.saturating_mul(1_000)),
            _ => None,
        };
        // A group counts only the throttling that its own limit caused.
        let files = self.files("cpu", ["cpu.stat"; 2]);
        files.iter().filter_map(|text| text.lines().find_map(parse)).reduce(u64::saturating_add)
    }

    /// Reads a file of `controller` in the process's group and its ancestors. The file has one name
    /// in each version.
    fn files(&self, controller: &str, [v1_name, v2_name]: [&str; 2]) -> Vec<String> {
        // A line is `ID:CONTROLLERS:GROUP`. The controllers are empty in version 2, as in
        // `0::/pod/app`, and listed in version 1, as in `4:blkio,memory:/docker/a`.
        let lines = self.groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let mut files = Vec::new();
        for (controllers, group) in lines {
            let (directory, name) = match controllers {
                "" => ("", v2_name),
                _ if controllers.split(',').any(|name| name == controller) => (controller, v1_name),
                _ => continue,
            };
            let group = Path::new(group.trim_start_matches('/'));
            // The group is outside the reader's namespace, so its files are not mounted.
            if group.components().any(|part| part == Component::ParentDir) {
                continue;
            }
            // A container may see its own group at the mount point, which is the last ancestor.
            let mount = Path::new("/sys/fs/cgroup").join(directory);
            let read = |group| (self.read)(&mount.join::<&Path>(group).join(name));
            files.extend(group.ancestors().filter_map(read));
        }
        files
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
    fn the_default_applies_without_a_limit() {
        // Cgroup v1 reports "no limit" as `i64::MAX` rounded down to a page.
        let unlimited = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n")];
        assert_eq!(default_with("4:memory:/\n", &unlimited), 256 << 20);
        assert_eq!(default_with("0::/\n", &[("/sys/fs/cgroup/memory.max", "max\n")]), 256 << 20);
        assert_eq!(default_with("nonsense", &[]), 256 << 20);
    }
}
