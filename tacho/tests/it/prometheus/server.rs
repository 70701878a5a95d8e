//! A real Prometheus with the generated rules and configuration, in a hurry: all durations of the rules
//! (windows, `for`, `keep_firing_for`) are a sixth of what they are. Bounds stay as they are.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use test_support::loopback::free_address;

/// So many times as fast as time. Faster, and a window would have no view that fails, which takes two seconds.
const HURRY: u32 = 6;

/// Ends with the value.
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
    /// One that scrapes `target` and evaluates at this interval, with the rules of all bundles whose names begin with `bundle`.
    pub fn of(bundle: &str, interval: &str, target: SocketAddr) -> Prometheus {
        let folder = tempfile::tempdir().expect("a folder");
        let out = folder.path();
        let line = format!(
            "generate prometheus --bundle {bundle} --target {target} --interval {interval}"
        );
        let mut tacho = Command::new(env!("CARGO_BIN_EXE_tacho"));
        let said = tacho.args(line.split_whitespace()).arg("--out").arg(out).output();
        let said = said.expect("it runs");
        assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));
        for file in fs::read_dir(out.join("rules")).expect("rules") {
            let path = file.expect("a file").path();
            let rules = fs::read_to_string(&path).expect("text");
            fs::write(&path, hurried(&rules)).expect("it is written");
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
    child.expect("it starts")
}

/// `rules` with a sixth of each duration.
fn hurried(rules: &str) -> String {
    let mut out = String::with_capacity(rules.len());
    let mut rest = rules;
    let next = |rest: &str| {
        let ends = ["[", "offset ", "for: "].into_iter();
        ends.filter_map(|lead| Some(rest.find(lead)? + lead.len())).min()
    };
    while let Some(at) = next(rest) {
        out += &rest[..at];
        rest = &rest[at..];
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(rest.len());
        match humantime::parse_duration(&rest[..end]) {
            Ok(duration) => out += &format!("{}ms", (duration / HURRY).as_millis()),
            Err(_) => out += &rest[..end],
        }
        rest = &rest[end..];
    }
    out + rest
}

#[test]
fn all_durations_are_hurried_and_nothing_else() {
    let rules = "expr: 'rate(a[1m]) > 60 unless a{b=\"5m\"} offset 5m'\n  for: 30s\n  keep_firing_for: 15m\n  text: for 5m";
    let wanted = "expr: 'rate(a[10000ms]) > 60 unless a{b=\"5m\"} offset 50000ms'\n  for: 5000ms\n  \
                  keep_firing_for: 150000ms\n  text: for 5m";
    assert_eq!(hurried(rules), wanted);
}
