//! Connects the query API and the dashboard to a remote backend.
//!
//! The backend's sample spacing is the time between two consecutive samples of a series. A rate has
//! no result if its window is shorter than the spacing. This module therefore measures the spacing
//! with periodic queries (*probes*), for choosing windows and for reporting to the dashboard.

use super::{Call, Form, Remote, RemoteResult, forward};
use crate::backend::{Backend, read};
use std::time::{Duration, Instant};
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_engine::runtime::EngineHandle;
use tachometer_query::Settings;
use tachometer_support::limits::HTTP_LIVE_TIME_LIMIT;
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
    started: Option<Instant>,
    /// The result of the latest probe that the backend answered.
    spacing: Option<Duration>,
}

impl RemoteBackend {
    pub(super) fn new(backend: Backend) -> RemoteBackend {
        RemoteBackend { backend, last_probe: Mutex::default() }
    }
}

impl Remote for RemoteBackend {
    fn answer(&self, call: &Call, settings: &Settings, form: &Form) -> RemoteResult {
        forward::answer(&self.backend, call, settings, form)
    }

    fn spacing(&self, engine: &EngineHandle, now_ms: i64) -> Option<Duration> {
        let mut last = self.last_probe.lock();
        let interval = if last.spacing.is_some() { PROBE_INTERVAL } else { PROBE_RETRY_INTERVAL };
        if last.started.is_some_and(|started| started.elapsed() < interval) {
            return last.spacing;
        }
        // Record the start before unlocking, so that other threads return the cached spacing
        // instead of probing too.
        last.started = Some(Instant::now());
        drop(last);
        let latest = engine.latest();
        let definitions = latest.columns().layout.families.iter().map(|family| &family.definition);
        let scalars = definitions.filter(|metric| !is_histogram(metric.kind));
        let names: Vec<&str> =
            scalars.map(|metric| metric.name.as_str()).take(PROBED_METRICS).collect();
        let answer = self.backend.spacing(&names, now_ms, HTTP_LIVE_TIME_LIMIT);
        let mut last = self.last_probe.lock();
        // Keep the previous value if the backend does not respond.
        last.spacing = answer.unwrap_or(last.spacing);
        last.spacing
    }

    fn alerts(&self) -> Option<String> {
        let parse = |body: String| read::alerts(&body);
        self.backend.fetch("/api/v1/alerts", &[], HTTP_LIVE_TIME_LIMIT, parse).ok()
    }
}
