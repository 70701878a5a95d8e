//! Tests with real receivers in their default configuration. Each is stopped and restarted, and
//! must end up with exactly the recorded values.

mod graphite;
mod influxdb;
mod otlp;
mod prometheus;
mod pushgateway;
mod victoria_metrics;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use test_support::push::real::get;
use test_support::servers;

/// A directory for a receiver's data. It is removed on drop, unless the test fails.
struct TempDir(PathBuf);

impl TempDir {
    fn new(name: &str) -> TempDir {
        let name = format!("receivers-{name}-{}", std::process::id());
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder).unwrap();
        TempDir(folder)
    }

    /// Returns the path of `name` in the directory.
    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}

/// Appends `=query` to `path`, requests it, and parses the response as JSON.
fn query_json(address: SocketAddr, path: &str, query: &str) -> serde_json::Value {
    serde_json::from_str(&get(address, &format!("{path}={}", servers::percent_encoded(query))))
        .unwrap()
}

/// Evaluates a PromQL query at the Unix time `time_ms`. Returns `None` if the result is empty.
fn promql(address: SocketAddr, query: &str, time_ms: u64) -> Option<f64> {
    let path = format!("/api/v1/query?time={}&query", time_ms as f64 / 1000.0);
    let response = query_json(address, &path, query);
    response["data"]["result"][0]["value"][1].as_str()?.parse().ok()
}
