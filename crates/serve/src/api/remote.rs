//! Connects the query API and the dashboard to a remote backend.
//!
//! The backend's sample spacing is the time between two of its samples. A rate over a shorter
//! window has no result, so the spacing is probed periodically and reported to the dashboard.

use super::{Call, Form, Remote, RemoteResult, forward};
use crate::backend::Backend;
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

pub(super) struct RemoteBackend {
    backend: Backend,
    /// The time of the last probe, and its result.
    spacing: Mutex<(Option<Instant>, Option<Duration>)>,
}

impl RemoteBackend {
    pub(super) fn new(backend: Backend) -> RemoteBackend {
        RemoteBackend { backend, spacing: Mutex::default() }
    }
}

impl Remote for RemoteBackend {
    fn answer(&self, call: &Call, settings: &Settings, form: &Form) -> RemoteResult {
        forward::answer(&self.backend, call, settings.clone(), form)
    }

    fn spacing(&self, engine: &EngineHandle, now_ms: i64) -> Option<Duration> {
        {
            let (probed_at, last_spacing) = &mut *self.spacing.lock();
            let interval =
                if last_spacing.is_some() { PROBE_INTERVAL } else { PROBE_RETRY_INTERVAL };
            if probed_at.is_some_and(|probed_at| probed_at.elapsed() < interval) {
                return *last_spacing;
            }
            // Other threads use the cached value while this one probes.
            *probed_at = Some(Instant::now());
        }
        let latest = engine.latest();
        let definitions = latest.columns().layout.families.iter().map(|family| &family.definition);
        let scalars = definitions.filter(|metric| !is_histogram(metric.kind));
        let names: Vec<&str> =
            scalars.map(|metric| metric.name.as_str()).take(PROBED_METRICS).collect();
        let answer = self.backend.spacing(&names, now_ms, HTTP_LIVE_TIME_LIMIT);
        let last_spacing = &mut self.spacing.lock().1;
        // Keep the previous value if the backend does not respond.
        *last_spacing = answer.unwrap_or(*last_spacing);
        *last_spacing
    }

    fn alerts(&self) -> Option<String> {
        self.backend.alerts(HTTP_LIVE_TIME_LIMIT)
    }
}
