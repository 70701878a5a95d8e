//! Describes the build of a run and the machine's load, in addition to [`tacho_bench::Machine`].

use std::fs;

use serde_json::{Value, json};

const LOCK_FILE: &str = include_str!("../../Cargo.lock");

/// Describes the compiler and its settings.
pub fn build() -> Value {
    json!({
        "rustc": env!("RIVALS_RUSTC"),
        "profile": env!("RIVALS_PROFILE"),
        "rustflags": env!("RIVALS_RUSTFLAGS"),
    })
}

/// Returns the load averages, which show whether the machine had other work.
pub fn load_averages() -> String {
    fs::read_to_string("/proc/loadavg").map_or("unknown".to_owned(), |text| text.trim().to_owned())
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
    fn direct_dependency_versions_come_from_the_lock_file() {
        assert!(version_of("prometheus").is_some_and(|version| version.starts_with("0.14")));
        assert!(version_of("hashbrown").is_some_and(|version| version.starts_with("0.17")));
        assert_eq!(version_of("no-such-crate"), None);
    }
}
