//! `tachometer::start` and its builder, used as an application would.
//!
//! These tests are not in the top-level crate because they need TLS, and a development dependency
//! there would be built for every example. They have their own binary because a monitor applies
//! process-wide settings.

mod alerts;
mod built_in;
mod canary;
mod disabled;
#[cfg(unix)]
mod exit;
mod flush;
mod groups;
mod identity;
mod lifetime;
mod reload;
mod sampling;
mod settings;
#[cfg(target_os = "linux")]
mod signals;
mod stop;

use std::path::PathBuf;
use std::time::Duration;
use tachometer::{ManualClock, Monitor, MonitorBuilder, Registry};
use test_support::http::{client::get, tools};

/// Writes a configuration file into a new directory.
fn config_file(name: &str, text: &str) -> PathBuf {
    let file = tools::folder(&format!("monitor-{name}")).join("tachometer.toml");
    std::fs::write(&file, text).unwrap();
    file
}

/// Returns a builder for `registry` with a manual clock, which `advance` moves.
fn manual_builder(registry: &Registry) -> (MonitorBuilder, ManualClock) {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    // A pause of the machine would fire `ProcessPaused`.
    let builder = Monitor::builder().process_metrics(false);
    (builder.registry(registry).manual(&clock).listen("127.0.0.1:0"), clock)
}

/// Advances the clock by `seconds`, and takes a snapshot after each second.
fn advance(monitor: &Monitor, clock: &ManualClock, seconds: u32) {
    for _ in 0..seconds {
        clock.advance(Duration::from_secs(1));
        monitor.engine().refresh();
    }
}

/// Returns the body of a successful response.
fn body(monitor: &Monitor, path: &str) -> String {
    let response = get(monitor.listener().unwrap().local_addr(), path);
    assert_eq!(response.status, 200, "{path}: {}", response.body);
    response.body
}
