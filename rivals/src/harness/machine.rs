//! Describes the machine, time and build of a run.

use std::fs;
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

const LOCK_FILE: &str = include_str!("../../Cargo.lock");

/// Describes the CPU, cores and kernel.
pub fn machine() -> Value {
    json!({
        "cpu": cpu_model(),
        "cores": thread::available_parallelism().map_or(0, usize::from),
        "kernel": first_line("/proc/sys/kernel/osrelease"),
        "os": std::env::consts::OS,
        "arch": std::env::consts::ARCH,
        "virtual": is_virtual(),
    })
}

/// Describes the compiler and its settings.
pub fn build() -> Value {
    json!({
        "rustc": env!("RIVALS_RUSTC"),
        "profile": env!("RIVALS_PROFILE"),
        "rustflags": env!("RIVALS_RUSTFLAGS"),
    })
}

/// Returns the CPU's model name, or `unknown`.
pub fn cpu_model() -> String {
    fs::read_to_string("/proc/cpuinfo")
        .ok()
        .and_then(|info| {
            let line = info.lines().find(|line| line.starts_with("model name"))?;
            Some(line.split_once(':')?.1.trim().to_owned())
        })
        .unwrap_or_else(|| "unknown".to_owned())
}

fn is_virtual() -> bool {
    fs::read_to_string("/proc/cpuinfo").is_ok_and(|info| info.contains(" hypervisor"))
}

/// Returns the load averages, which show whether the machine had other work.
pub fn load_averages() -> String {
    first_line("/proc/loadavg")
}

fn first_line(path: &str) -> String {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().next().unwrap_or("unknown").trim().to_owned()
}

/// Returns the current time in UTC, such as `2025-01-31T23:59:59Z`.
pub fn now() -> String {
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let (year, month, day) = civil_date((seconds / 86_400) as i64);
    let (hour, minute, second) = (seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}

/// Converts days since 1970-01-01 to a Gregorian date. The calculation uses years that begin in
/// March, so that a leap day comes last, and eras of 400 years (146,097 days) counted from
/// 0000-03-01, which is 719,468 days before 1970-01-01.
fn civil_date(days: i64) -> (i64, i64, i64) {
    let shifted = days + 719_468;
    let era = shifted.div_euclid(146_097);
    let day_of_era = shifted.rem_euclid(146_097);
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    (year_of_era + era * 400 + i64::from(month <= 2), month, day)
}

/// Returns the locked version of a direct dependency, or `None` if `name` is not one.
pub fn version_of(name: &str) -> Option<String> {
    // This package's entry lists each dependency as `"name"`, or as `"name version"` if several
    // versions are locked.
    let this_package = package("tachometer-rivals")?;
    let direct = this_package.lines().find_map(|line| {
        let dependency = line.trim().trim_end_matches(',').trim_matches('"');
        (dependency.split(' ').next() == Some(name)).then_some(dependency)
    })?;
    if let Some((_, version)) = direct.split_once(' ') {
        return Some(version.to_owned());
    }
    let version = package(name)?.lines().find_map(|line| line.strip_prefix("version = "))?;
    Some(version.trim_matches('"').to_owned())
}

/// Returns the lock file's entry for the package `name`.
fn package(name: &str) -> Option<&'static str> {
    let heading = format!("\nname = \"{name}\"\n");
    LOCK_FILE.split("[[package]]").find(|entry| entry.starts_with(&heading))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_convert_to_gregorian_dates() {
        // Check a day with `date -u -d @$((DAYS * 86400))`.
        assert_eq!(civil_date(0), (1970, 1, 1));
        assert_eq!(civil_date(19_782), (2024, 2, 29));
        assert_eq!(civil_date(20_819), (2027, 1, 1));
        assert_eq!(civil_date(-1), (1969, 12, 31));
    }

    #[test]
    fn direct_dependency_versions_come_from_the_lock_file() {
        assert!(version_of("prometheus").is_some_and(|version| version.starts_with("0.14")));
        assert!(version_of("hashbrown").is_some_and(|version| version.starts_with("0.17")));
        assert_eq!(version_of("no-such-crate"), None);
    }
}
