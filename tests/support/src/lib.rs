//! Helpers shared by tachometer's tests, benchmarks and fuzz targets.

#![allow(
    missing_debug_implementations,
    clippy::len_without_is_empty,
    clippy::new_without_default,
    clippy::should_implement_trait,
    reason = "test fixtures"
)]

pub mod causality;
pub mod conservation;
pub mod counting;
#[cfg(feature = "decode")]
pub mod decode;
pub mod exponential;
#[cfg(feature = "decode")]
pub mod floats;
pub mod folders;
pub mod forked;
pub mod generated;
pub mod http;
pub mod loopback;
pub mod manual;
pub mod mounts;
pub mod openmetrics;
pub mod oracle;
#[cfg(feature = "otlp")]
pub mod otlp;
pub mod process;
pub mod prometheus;
#[cfg(feature = "promql")]
pub mod promql;
pub mod protobuf;
#[cfg(feature = "push")]
pub mod push;
pub mod random;
pub mod servers;
#[cfg(feature = "spool")]
pub mod spool;
pub mod text_format;

pub use process::run_isolated;

use std::time::Duration;
use tachometer::{Engine, ManualClock, Registry};

/// The duration of each stress test. `TACHOMETER_STRESS_SECONDS` overrides it.
pub fn stress_duration() -> Duration {
    let seconds = std::env::var("TACHOMETER_STRESS_SECONDS").ok().and_then(|s| s.parse().ok());
    Duration::from_secs(seconds.unwrap_or(3))
}

/// How long the engines below wait for an update in progress when they take a snapshot. It is long
/// because a busy machine may preempt another test's thread in the middle of an update.
const CUT_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts an engine that takes snapshots only on `refresh`. It has no thread and no self-monitoring
/// metrics.
pub fn manual_engine(registry: &Registry) -> Engine {
    manual_engine_with_clock(registry, &ManualClock::at(Duration::from_secs(1_700_000_000)))
}

/// Like [`manual_engine`], with a clock that the test controls.
pub fn manual_engine_with_clock(registry: &Registry, clock: &ManualClock) -> Engine {
    let builder = Engine::builder().registry(registry).manual(clock).cut_timeout(CUT_TIMEOUT);
    builder.start().expect("a registry of its own")
}

/// Like [`manual_engine`], with self-monitoring metrics.
pub fn manual_engine_with_own_metrics(registry: &Registry) -> Engine {
    let clock = ManualClock::at(Duration::ZERO);
    let builder = Engine::builder().registry(registry).manual(&clock).cut_timeout(CUT_TIMEOUT);
    builder.own_metrics(true).start().expect("a registry of its own")
}

/// Takes a snapshot and encodes it in the Prometheus text format.
pub fn render_text(engine: &Engine) -> String {
    let mut body = Vec::new();
    tachometer::TextEncoder::new().encode(&engine.refresh(), &mut body);
    String::from_utf8(body).expect("the text format is UTF-8")
}

/// Gives `name` to a family of float counters in the global registry, so that a `static` of any other
/// kind with that name is rejected. The family has no series.
pub fn occupy_name(name: &str) {
    let metric = Registry::global().metric(name, "Occupies the name.").keys(["key"]);
    metric.family_of::<tachometer::FloatCounter, u8>().expect("the name is free");
}
