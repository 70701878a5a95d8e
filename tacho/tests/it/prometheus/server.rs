//! Runs Prometheus with the generated rules and configuration, accelerated: every duration in the
//! rules (windows, `for`, `keep_firing_for`) is divided by six. Thresholds are unchanged.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use test_support::loopback::free_address;

/// The factor by which durations shrink. A failed HotStuff view (a round of consensus) takes two
/// seconds. With a larger factor, a rule's window could be too short to include one.
const SPEEDUP: u32 = 6;

/// A Prometheus process, which is killed on drop.
pub struct Prometheus {
    pub address: SocketAddr,
    child: Child,
    _folder: TempDir,
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Prometheus {
    /// Starts a server that scrapes `target` and evaluates rules every `interval`. It loads the
    /// rules of all bundles whose names start with `bundle`.
    pub fn start(bundle: &str, interval: &str, target: SocketAddr) -> Prometheus {
        let folder = tempfile::tempdir().expect("a folder");
        let out = folder.path();
        let line = format!(
            "generate prometheus --bundle {bundle} --target {target} --interval {interval}"
        );
        let mut tacho = Command::new(env!("CARGO_BIN_EXE_tacho"));
        let result = tacho.args(line.split_whitespace()).arg("--out").arg(out).output();
        let result = result.expect("the command runs");
        assert!(result.status.success(), "{}", String::from_utf8_lossy(&result.stderr));
        for file in fs::read_dir(out.join("rules")).expect("rules") {
            let path = file.expect("a file").path();
            let rules = fs::read_to_string(&path).expect("text");
            fs::write(&path, accelerate(&rules)).expect("the file is written");
        }
        let address = free_address();
        let child = start(out, address);
        Prometheus { address, child, _folder: folder }
    }
}

fn start(folder: &Path, address: SocketAddr) -> Child {
    let child = Command::new("prometheus")
        .arg(format!("--config.file={}", folder.join("prometheus.yml").display()))
        .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
        .arg(format!("--web.listen-address={address}"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    child.expect("Prometheus starts")
}

/// Divides each duration in `rules` by [`SPEEDUP`].
fn accelerate(rules: &str) -> String {
    let mut out = String::with_capacity(rules.len());
    let mut rest = rules;
    // Finds the next position at which a duration can start, which is just after a prefix.
    let next_start = |rest: &str| {
        let prefixes = ["[", "offset ", "for: "].into_iter();
        prefixes.filter_map(|prefix| Some(rest.find(prefix)? + prefix.len())).min()
    };
    while let Some(offset) = next_start(rest) {
        out += &rest[..offset];
        rest = &rest[offset..];
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(rest.len());
        match humantime::parse_duration(&rest[..end]) {
            Ok(duration) => out += &format!("{}ms", (duration / SPEEDUP).as_millis()),
            Err(_) => out += &rest[..end],
        }
        rest = &rest[end..];
    }
    out + rest
}

#[test]
fn only_durations_are_accelerated() {
    let rules = "expr: 'rate(a[1m]) > 60 unless a{b=\"5m\"} offset 5m'\n  for: 30s\n  keep_firing_for: 15m\n  text: for 5m";
    let expected = "expr: 'rate(a[10000ms]) > 60 unless a{b=\"5m\"} offset 50000ms'\n  for: 5000ms\n  \
                  keep_firing_for: 150000ms\n  text: for 5m";
    assert_eq!(accelerate(rules), expected);
}
