//! Connects the query API and the dashboard to a remote backend.
//!
//! A backend is a server that implements the Prometheus API, and its *spacing* is the time between
//! its samples. A rate has no result if its window is shorter than the spacing, so this module
//! probes the spacing periodically. The result is used to choose windows, and is sent to the
//! dashboard.

use super::{ApiCall, Form, Remote, RemoteResult, forward};
use crate::backend::{Backend, parse};
use crate::limits::HTTP_LIVE_TIME_LIMIT;
use std::time::{Duration, Instant};
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_engine::runtime::EngineHandle;
use tachometer_query::Settings;
use tachometer_support::sync::Mutex;

/// How many of this process's metric names a probe looks for in the backend.
const PROBED_METRICS: usize = 10;
/// The time between probes once the spacing is known.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);
/// The time between probes while the spacing is unknown.
const PROBE_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// A backend, and its cached sample spacing.
pub(super) struct RemoteBackend {
    backend: Backend,
    last_probe: Mutex<Probe>,
}

#[derive(Default)]
struct Probe {
    /// When the latest probe started, or `None` before the first probe.
    started_at: Option<Instant>,
    /// The result of the latest probe that the backend answered.
    spacing: Option<Duration>,
}

impl RemoteBackend {
    pub(super) fn new(backend: Backend) -> RemoteBackend {
        RemoteBackend { backend, last_probe: Mutex::default() }
    }
}

impl Remote for RemoteBackend {
    fn forward(&self, call: &ApiCall, settings: &Settings, form: &Form) -> RemoteResult {
        forward::send(&self.backend, call, settings, form)
    }

    fn spacing(&self, engine: &EngineHandle, now_ms: i64) -> Option<Duration> {
        let mut probe = self.last_probe.lock();
        let interval = if probe.spacing.is_some() { PROBE_INTERVAL } else { PROBE_RETRY_INTERVAL };
        if probe.started_at.is_some_and(|started_at| started_at.elapsed() < interval) {
            return probe.spacing;
        }

        // Record the start before unlocking, so that other threads return the cached spacing
        // instead of probing too.
        probe.started_at = Some(Instant::now());
        drop(probe);
        let latest = engine.latest();
        let definitions = latest.columns().layout.families.iter().map(|family| &family.definition);
        let scalars = definitions.filter(|metric| !is_histogram(metric.kind));
        let names: Vec<&str> =
            scalars.map(|metric| metric.name.as_str()).take(PROBED_METRICS).collect();
        let result = self.backend.spacing(&names, now_ms, HTTP_LIVE_TIME_LIMIT);
        let mut probe = self.last_probe.lock();
        // Keep the previous value if the backend does not respond.
        probe.spacing = result.unwrap_or(probe.spacing);
        probe.spacing
    }

    fn alerts(&self) -> Option<String> {
        let parse = |body: String| parse::alerts(&body);
        self.backend.fetch("/api/v1/alerts", &[], HTTP_LIVE_TIME_LIMIT, parse).ok()
    }
}
