//! A fleet's *backend*: a Prometheus-compatible server that takes the place of its history.
//!
//! The fleet's rules are evaluated by that server, through `source`. Two health checks watch it. One
//! finds out whether it responds and which series it has (`contents`), and the other reports its
//! own `alerts`.

mod alerts;
mod contents;
mod source;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tachometer::Backend;
use tachometer::config::{HistoryConfig, Span};
use tachometer::health::{CheckOutcome, HealthBuilder};
use tachometer::query::Source;
use tachometer::rules::RuleFile;

use crate::mapping::Mapped;
use crate::query::fetch_data_end_ms;
use crate::time::{now_ms, to_ms};
pub(super) use contents::Contents;
use source::{BACKEND_UP, GuardedSource};

/// The health component of the backend.
const COMPONENT: &str = "backend";
/// The timeout of a request, unless `backend_time_limit` is configured.
const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The interval at which the backend is asked for its time, to see whether it responds.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The intervals at which the backend's series are listed, while some are missing and afterwards.
const EAGER_LISTING_INTERVAL: Duration = Duration::from_secs(3);
const LISTING_INTERVAL: Duration = Duration::from_secs(30);
/// The largest difference between the clocks that is not reported. Rules are evaluated at the
/// fleet's time, so a difference delays alerts or makes samples look old.
const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_secs(5);

/// A backend, and what is known about it.
pub(super) struct Watched {
    client: Backend,
    guarded: Arc<GuardedSource>,
    /// What the rules and the diagnosis read.
    pub(super) source: Arc<dyn Source>,
    contents: Mutex<Arc<Contents>>,
}

impl Watched {
    /// Returns the configured backend, if it takes the place of the history.
    pub(super) fn configured(history: &HistoryConfig) -> anyhow::Result<Option<Arc<Watched>>> {
        if history.enabled {
            return Ok(None);
        }
        let backend_time_limit = history.backend_time_limit.or(Some(Span(DEFAULT_TIME_LIMIT)));
        let Some(client) = HistoryConfig { backend_time_limit, ..history.clone() }.backend()?
        else {
            return Ok(None);
        };
        let guarded = Arc::new(GuardedSource::new(client.clone()));
        let source: Arc<dyn Source> = Arc::new(Mapped::new(guarded.clone()));
        Ok(Some(Arc::new(Watched { client, guarded, source, contents: Mutex::default() })))
    }

    /// Returns the backend's URL, without any secrets.
    fn address(&self) -> &str {
        self.client.address()
    }

    /// Returns what the backend had when its series were last listed.
    pub(super) fn contents(&self) -> Arc<Contents> {
        self.contents.lock().clone()
    }

    /// Adds the checks of the backend to `health`. Its alerts are read every `interval`.
    pub(super) fn add_checks(
        self: Arc<Self>,
        health: HealthBuilder,
        interval: Duration,
    ) -> HealthBuilder {
        // A check can send several requests, each of which has its own timeout.
        let time_limit = self.client.time_limit().saturating_mul(6);
        let client = self.client.clone();
        let mut listing = None;
        let mut is_first_call = true;
        let check = move || {
            // A check that has not returned yet does not count, so the first call does not wait.
            if std::mem::take(&mut is_first_call) {
                return CheckOutcome::warning(format!("{} has not been read yet", self.address()));
            }
            self.check(&mut listing)
        };
        let health = health.check(COMPONENT, "queries", PROBE_INTERVAL, time_limit, check);
        health.check(COMPONENT, "alerts", interval, time_limit, move || alerts::check(&client))
    }

    /// Checks that the backend responds and has series to evaluate. `listed_at` is when its series
    /// were last listed.
    fn check(&self, listed_at: &mut Option<Instant>) -> CheckOutcome {
        let address = self.address();
        let sent_ms = now_ms();
        let time = fetch_data_end_ms(&self.client);
        let round_trip = sent_ms..=now_ms();
        self.guarded.set_failure(time.as_ref().err().map(ToString::to_string));
        let time_ms = match time {
            Ok(time_ms) => time_ms,
            Err(error) => {
                return CheckOutcome::critical(format!("nothing can be monitored: {error}"));
            }
        };

        let is_complete = self.contents().interval.is_some();
        let interval = if is_complete { LISTING_INTERVAL } else { EAGER_LISTING_INTERVAL };
        if listed_at.is_none_or(|time| time.elapsed() >= interval) {
            match Contents::read(&*self.source, now_ms()) {
                Ok(contents) => *self.contents.lock() = Arc::new(contents),
                Err(error) => {
                    let what = format!("the series of {address} cannot be listed: {error}");
                    return CheckOutcome::warning(what);
                }
            }
            *listed_at = Some(Instant::now());
        }

        let difference_ms = time_ms
            .saturating_sub(*round_trip.end())
            .max(round_trip.start().saturating_sub(time_ms));
        if !self.contents().has_recent_series {
            CheckOutcome::warning(format!(
                "{address} has no recent series of Raft or of another bundle; check that it scrapes \
                 the nodes"
            ))
        } else if difference_ms > to_ms(MAX_CLOCK_DIFFERENCE) {
            CheckOutcome::warning(format!(
                "the clocks of {address} and this machine differ by {} s, so alerts may be late or \
                 wrong; synchronize them",
                difference_ms / 1_000
            ))
        } else {
            CheckOutcome::healthy()
        }
    }
}

/// Returns the rule that pages while the backend does not respond. No other alert can fire then.
pub(super) fn rules() -> anyhow::Result<RuleFile> {
    let text = format!(
        "
groups:
- name: fleet_backend
  rules:
  - alert: FleetBackendDown
    expr: {BACKEND_UP} == 0
    for: 30s
    labels: {{severity: critical, component: {COMPONENT}}}
    annotations:
      summary: The fleet's backend does not respond
      description: No rule can be evaluated, so alerts neither fire nor resolve.
      action: Check the server, and the fleet's URL and credentials for it. /health has the error.
"
    );
    Ok(RuleFile::parse("fleet_backend.yml", &text)?)
}
