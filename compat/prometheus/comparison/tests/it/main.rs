//! Tests of tachometer's replacements for versions 0.13 and 0.14 of the `prometheus` crate.
//!
//! The replacements are imported as `ours13` and `ours14`, and the originals as `real13` and
//! `real14`.

mod api;
mod both_versions;
mod differential;
mod engine;
mod exemplars;
#[cfg(feature = "extras")]
mod extras;
#[cfg(feature = "protobuf")]
mod protobuf;
mod resets;
mod threads;

use std::time::Duration;
use tachometer_engine::{Engine, ManualClock, Registry};

/// Returns an engine that takes snapshots only on `refresh`.
fn manual_engine(registry: &Registry) -> Engine {
    Engine::builder().registry(registry).manual(&ManualClock::at(Duration::ZERO)).start().unwrap()
}

/// Takes a snapshot, and returns it in the Prometheus text format.
fn scrape(engine: &Engine) -> String {
    let mut body = Vec::new();
    tachometer_export::TextEncoder::new().encode(&engine.refresh(), &mut body);
    String::from_utf8(body).unwrap()
}

#[track_caller]
fn assert_has_lines(text: &str, lines: &[&str]) {
    for line in lines {
        assert!(text.lines().any(|other| other == *line), "no {line:?} in:\n{text}");
    }
}
