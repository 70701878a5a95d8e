//! A backend that answers calls in the place of this process: its answers are handed on (`forward`), and the live page is fed from it.
//! Rates over less than the distance of its samples find nothing, so the page is told that distance; it is looked for now and then.

use super::{Call, Form, Remote, RemoteAnswer, forward};
use crate::backend::Backend;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_engine::runtime::EngineHandle;
use tachometer_limits::HTTP_LIVE_TIME_LIMIT;
use tachometer_query::Settings;

/// How many metrics of this process are tried.
const NAMES: usize = 10;
/// After how long the distance of samples is looked for again; sooner while it is not known.
const KNOWN: Duration = Duration::from_secs(60);
const UNKNOWN: Duration = Duration::from_secs(5);

pub(super) struct Elsewhere {
    backend: Backend,
    /// When the distance of samples was looked for last, and what was found.
    spacing: Mutex<(Option<Instant>, Option<Duration>)>,
}

impl Elsewhere {
    pub(super) fn new(backend: Backend) -> Elsewhere {
        Elsewhere { backend, spacing: Mutex::default() }
    }
}

impl Remote for Elsewhere {
    fn answer(&self, call: &Call, settings: &Settings, form: &Form) -> RemoteAnswer {
        forward::answer(&self.backend, call, settings.clone(), form)
    }

    fn spacing(&self, engine: &EngineHandle, now_ms: i64) -> Option<Duration> {
        let spacing = || self.spacing.lock().unwrap_or_else(PoisonError::into_inner);
        {
            let (asked, found) = &mut *spacing();
            let lasts = if found.is_some() { KNOWN } else { UNKNOWN };
            if asked.is_some_and(|asked| asked.elapsed() < lasts) {
                return *found;
            }
            // Others go on with what is known while this one asks.
            *asked = Some(Instant::now());
        }
        let latest = engine.latest();
        let scalars = latest.columns().layout.families.iter().map(|family| &family.definition);
        let scalars = scalars.filter(|metric| !is_histogram(metric.kind));
        let names: Vec<&str> = scalars.map(|metric| metric.name.as_str()).take(NAMES).collect();
        let answer = self.backend.spacing(&names, now_ms, HTTP_LIVE_TIME_LIMIT);
        let found = &mut spacing().1;
        // A backend that does not answer has not changed.
        *found = answer.unwrap_or(*found);
        *found
    }

    fn alerts(&self) -> Option<String> {
        self.backend.alerts(HTTP_LIVE_TIME_LIMIT)
    }
}
