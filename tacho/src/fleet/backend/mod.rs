//! A fleet's *backend*: a Prometheus-compatible server that takes the place of its history.
//!
//! The fleet's rules read that server through `source`. Two health checks watch it. One
//! finds out whether it responds and which series it has (`contents`), and the other reports its
//! own `alerts`.

mod alerts;
mod contents;
mod source;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tachometer::Backend;
use tachometer::config::{HistoryConfig, Span};
use tachometer::health::{CheckOutcome, HealthBuilder};
use tachometer::query::Source;
use tachometer::rules::recipes::Recipe;
use tachometer::rules::{AlertState, Evaluation, RuleFile, RuleObserver, Rules};
use tachometer_alerting::clusters::cluster_labels;
use tachometer_alerting::rules::status::is_blind;
use tachometer_catalogue::unbundled::monitoring::{self, FLEET_BACKEND_DOWN};
use tachometer_diagnosis::Layout;

use crate::mapping::Mapped;
use crate::mirror::Mirror;
use crate::query::fetch_data_end_ms;
use crate::time::{now_ms, to_ms};
pub(super) use contents::Contents;
use source::GuardedSource;

/// The health component of the backend.
const COMPONENT: &str = FLEET_BACKEND_DOWN.component;
/// The name of the file with the rules about the backend.
const RULE_FILE: &str = "fleet_backend.yml";
/// The timeout of a request, unless `backend_time_limit` is configured.
const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The bounds of the interval at which the backend's samples are fetched, three times per scrape.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const LONGEST_PROBE_INTERVAL: Duration = Duration::from_secs(5);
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
    /// The labels that separate clusters, according to the rules.
    cluster_labels: Mutex<Vec<String>>,
    /// Why the last listing failed.
    listing_error: Mutex<Option<String>>,
    /// Whether a listing has succeeded, and the last such found no recent series.
    is_empty: AtomicBool,
    /// Whether the rules for its series have been loaded. The lock of the rules orders the loading
    /// before any evaluation that sees this, so relaxed ordering is enough.
    has_rules: AtomicBool,
    /// Whether those rules have been evaluated. Until then, the absence of alerts proves nothing.
    is_judged: AtomicBool,
}

impl Watched {
    /// Returns the configured backend, if it takes the place of the history.
    pub(super) fn configured(history: &HistoryConfig) -> anyhow::Result<Option<Arc<Watched>>> {
        if history.enabled || history.backend.is_none() {
            return Ok(None);
        }
        let mut history = history.clone();
        history.backend_time_limit.get_or_insert(Span(DEFAULT_TIME_LIMIT));
        let client = crate::access::client(&history)?;
        let guarded = Arc::new(GuardedSource::new(Mirror::new(client.clone())));
        let source: Arc<dyn Source> = Arc::new(Mapped::new(guarded.clone()));
        Ok(Some(Arc::new(Watched {
            client,
            guarded,
            source,
            contents: Mutex::default(),
            cluster_labels: Mutex::new(Layout::default().clusters()),
            listing_error: Mutex::default(),
            is_empty: AtomicBool::new(false),
            has_rules: AtomicBool::new(false),
            is_judged: AtomicBool::new(false),
        })))
    }

    /// Returns the backend's URL, without any secrets.
    fn address(&self) -> &str {
        self.client.address()
    }

    /// Returns what the backend had when its series were last listed.
    pub(super) fn contents(&self) -> Arc<Contents> {
        self.contents.lock().clone()
    }

    /// Notes that the rules for `contents` have been loaded.
    pub(super) fn note_rules_for(&self, contents: &Contents) {
        self.has_rules.store(contents.has_recent_series, Relaxed);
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
        let mut last: Option<(Instant, CheckOutcome)> = None;
        let check = move || {
            let third = self.contents().interval.unwrap_or_default() / 3;
            // Half a tick allows for the jitter of the calls.
            let wait = third.min(LONGEST_PROBE_INTERVAL).saturating_sub(PROBE_INTERVAL / 2);
            let started = Instant::now();
            let outcome = match &last {
                // A check that has not returned yet does not count, so the first call does not wait.
                None => CheckOutcome::warning(format!("{} has not been read yet", self.address())),
                Some((time, outcome)) if time.elapsed() < wait => return outcome.clone(),
                Some(_) => self.check(&mut listing),
            };
            last.insert((started, outcome)).1.clone()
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
        let mirror = &self.guarded.mirror;
        let was_within_limit = mirror.exceeded_limit().is_none();
        let time = time.and_then(|time_ms| mirror.refresh(now_ms()).map(|()| time_ms));
        let cluster_labels = self.cluster_labels.lock().clone();
        mirror.measure_delays(&cluster_labels);
        if let Some(notice) = mirror.exceeded_limit().filter(|_| was_within_limit) {
            crate::terminal::log_line(notice);
        }
        let time = time.map_err(|error| error.for_clients());
        self.guarded.set_failure(time.as_ref().err().cloned());
        let time_ms = match time {
            Ok(time_ms) => time_ms,
            Err(error) => {
                return CheckOutcome::critical(format!("nothing can be monitored: {error}"));
            }
        };

        let is_complete = self.contents().interval.is_some() && self.blindness().is_none();
        let interval = if is_complete { LISTING_INTERVAL } else { EAGER_LISTING_INTERVAL };
        if listed_at.is_none_or(|time| time.elapsed() >= interval) {
            let listed = Contents::read(&*self.source, now_ms()).map(|mut contents| {
                // Keep the interval while no node has recent samples.
                contents.interval = contents.interval.or(self.contents().interval);
                self.is_empty.store(!contents.has_recent_series, Relaxed);
                *self.contents.lock() = Arc::new(contents);
            });
            *self.listing_error.lock() = listed
                .err()
                .map(|error| format!("the series of {address} cannot be listed: {error}"));
            *listed_at = Some(Instant::now());
        }

        let difference_ms = time_ms
            .saturating_sub(*round_trip.end())
            .max(round_trip.start().saturating_sub(time_ms));
        if let Some(reason) = self.blindness() {
            CheckOutcome::warning(reason)
        } else if !self.contents().has_recent_series {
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
        } else if !self.is_judged.load(Relaxed) {
            CheckOutcome::warning(format!("the rules for {address} have not been evaluated yet"))
        } else {
            CheckOutcome::healthy()
        }
    }

    /// Returns why an outage could go unnoticed, although the backend responds.
    fn blindness(&self) -> Option<String> {
        let missing = Some(self.contents().missing.join(", ")).filter(|names| !names.is_empty());
        let missing = missing.map(|names| format!("{} lacks {names} for a node", self.address()));
        let partial = self.guarded.mirror.partial().map(|line| {
            tachometer::backend::log_server_text(&line);
            format!("{} returned a partial result; see the log", self.address())
        });
        partial.or(self.listing_error.lock().clone()).or(missing)
    }
}

impl RuleObserver for Watched {
    fn evaluated(&self, _: i64, _: &Evaluation, rules: &Rules) {
        *self.cluster_labels.lock() = cluster_labels(rules);
        self.is_judged.store(self.has_rules.load(Relaxed), Relaxed);
        // One page is enough. A backend that fails only now and then does not fire the other one.
        let is_down = rules.alerts().any(|(_, name, it)| {
            name == FLEET_BACKEND_DOWN.meaning.name && it.state == AlertState::Firing
        });
        // The operator's own alerts need no series of a bundle.
        let others = rules.status().filter(|(file, ..)| *file != RULE_FILE);
        let watches_nothing = self.is_empty.load(Relaxed)
            && !others.flat_map(|(_, group, _)| group.rules()).any(|rule| rule.is_alert());
        self.guarded.set_blind(
            !is_down && (is_blind(rules) || watches_nothing || self.blindness().is_some()),
        );
    }
}

/// Returns the rules that page while other alerts may fail to.
pub(super) fn rules() -> anyhow::Result<RuleFile> {
    let recipes = monitoring::of_backend().map(|alert| Recipe::from(&alert));
    Ok(RuleFile::of_recipes(RULE_FILE, "fleet_backend", &recipes)?)
}
