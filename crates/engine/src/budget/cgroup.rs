//! Reads the memory limit of the process's control group (cgroup), and caps tachometer's default
//! memory limits at a fraction of it.

use once_cell::race::OnceBox;
use std::path::Path;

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
    let cgroup_limit =
        LIMIT.get_or_init(|| Box::new(if is_available { memory_limit(read) } else { None }));
    capped_default(default, *cgroup_limit)
}

fn capped_default(default: usize, limit: Option<u64>) -> usize {
    let share = limit.and_then(|limit| usize::try_from(limit / DIVISOR).ok());
    share.map_or(default, |share| share.min(default))
}

/// Returns the lowest memory limit of the process's group and its ancestors, in bytes. `read`
/// returns the contents of a file.
fn memory_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"))?;
    let limit_of_line = |line: &str| {
        // A line is `ID:CONTROLLERS:GROUP`. The controllers are empty for cgroup v2, as in
        // `0::/pod/app`, and listed for cgroup v1, as in `4:blkio,memory:/docker/a`.
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (mount, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => {
                ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
            }
            _ => return None,
        };
        // A container may see its own group at the mount point, which is the last ancestor.
        let ancestors = Path::new(group.trim_start_matches('/')).ancestors();
        let texts = ancestors.filter_map(|group| read(&Path::new(mount).join(group).join(file)));
        texts.filter_map(|text| text.trim().parse::<u64>().ok()).min()
    };
    groups.lines().filter_map(limit_of_line).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what a default of 256 MiB is capped to. `groups` is the text of `/proc/self/cgroup`,
    /// and `files` has the path and text of each other file.
    fn default_with(groups: &str, files: &[(&str, &str)]) -> usize {
        let membership = [("/proc/self/cgroup", groups)];
        let read = |path: &Path| {
            let found = membership.iter().chain(files).find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| (*text).to_owned())
        };
        capped_default(256 << 20, memory_limit(read))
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
