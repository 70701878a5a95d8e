//! Counts the operations of a soak test from each snapshot to the next, and notes what it could not
//! count.
//!
//! A series that ends has its final value in only one snapshot, so the ends of a window are not
//! enough. A [`Follower`] also gives the meter the snapshots that the test did not ask for.

use super::limits::{Limits, span};
use super::selector::Selector;
use super::tally::Tally;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::naming::time_unit;
use tachometer_engine::runtime::{EngineExt as _, EngineHandle, Subscriber};
use tachometer_engine::{Engine, Snapshot, Value};
use tachometer_support::sync::Mutex;

#[derive(Debug)]
pub(super) struct Meter {
    latency: Selector,
    errors: Option<Selector>,
    /// The engine's time at the start of the test.
    started: Duration,
    previous: Arc<Snapshot>,
    /// The operations that have not been taken yet.
    tally: Tally,
    has_seen_latency: bool,
    has_seen_errors: bool,
    has_unknown_unit: bool,
    /// The first reason why operations may be missing from the counts.
    loss: Option<String>,
    has_logged_unseen_series: bool,
}

impl Meter {
    pub(super) fn new(latency: Selector, errors: Option<Selector>, first: &Arc<Snapshot>) -> Meter {
        Meter {
            latency,
            errors,
            started: first.elapsed(),
            previous: first.clone(),
            tally: Tally::default(),
            has_seen_latency: false,
            has_seen_errors: false,
            has_unknown_unit: false,
            loss: None,
            has_logged_unseen_series: false,
        }
    }

    /// Counts the operations up to `snapshot`, unless they have been counted.
    pub(super) fn add(&mut self, snapshot: &Arc<Snapshot>) {
        if snapshot.generation() <= self.previous.generation() {
            return;
        }
        let earlier = std::mem::replace(&mut self.previous, snapshot.clone());
        self.count_successes(&earlier, snapshot);
        self.count_errors(&earlier, snapshot);
        if self.loss.is_none() {
            let mut selectors = std::iter::once(&self.latency).chain(&self.errors);
            self.loss = selectors.find_map(|selector| self.find_loss(selector, &earlier, snapshot));
        }
        // This does not fail the test, because the series may be of any metric.
        if !self.has_logged_unseen_series && may_hide_series(&earlier, snapshot) {
            self.has_logged_unseen_series = true;
            let message = format!(
                "a soak test did not see every snapshot {}, while the registry changed, so \
                 it misses any series that began and ended then; call `Soak::follow` after `start`",
                self.span(&earlier, snapshot)
            );
            log_message(Level::Warn, message);
        }
    }

    fn span(&self, earlier: &Snapshot, later: &Snapshot) -> String {
        let since_start = |snapshot: &Snapshot| snapshot.elapsed().saturating_sub(self.started);
        span(since_start(earlier), since_start(later))
    }

    /// Returns the operations since the previous call.
    pub(super) fn take(&mut self) -> Tally {
        std::mem::take(&mut self.tally)
    }

    fn count_successes(&mut self, earlier: &Snapshot, later: &Snapshot) {
        let labels = self.latency.labels();
        for series in later.select(&self.latency.name, &labels) {
            let Value::Histogram(now) = series.value else { continue };
            self.has_seen_latency = true;
            // A histogram that cannot be compared with its earlier value has been replaced.
            let difference = match earlier.value_before(&series) {
                Some(Value::Histogram(before)) => now.since(before).ok(),
                _ => None,
            };
            let added = difference.as_ref().unwrap_or(now);
            self.tally.succeeded = self.tally.succeeded.saturating_add(added.count());
            match time_unit(&self.latency.name, added.unit()) {
                Some(unit) => self.tally.add_latencies(added, unit),
                None => self.has_unknown_unit = true,
            }
        }
    }

    fn count_errors(&mut self, earlier: &Snapshot, later: &Snapshot) {
        let Some(errors) = &self.errors else { return };
        match later.since(earlier).float_counter_with(&errors.name, &errors.labels()) {
            Ok(increase) if increase.is_nan() => {
                self.loss.get_or_insert_with(|| format!("{} is not a number", errors.name));
            }
            Ok(increase) => {
                self.has_seen_errors = true;
                self.tally.failed += increase;
            }
            Err(_) => {}
        }
    }

    /// Returns the reason why some operations between two snapshots may be in neither.
    fn find_loss(
        &self,
        selector: &Selector,
        earlier: &Snapshot,
        later: &Snapshot,
    ) -> Option<String> {
        let (name, span) = (&selector.name, self.span(earlier, later));
        let has_skipped_snapshots = later.generation() > earlier.generation() + 1;
        if has_skipped_snapshots && selector.has_ended_series(earlier, later) {
            return Some(format!(
                "a series of {name} ended {span}, and its final value may be in a snapshot that \
                 the test did not see; call `Soak::follow` after `start`"
            ));
        }
        selector.has_overflowed(earlier, later).then(|| {
            format!(
                "updates of {name} {span} went to its overflow series, which lacks the selected \
                 labels; raise the limit of the family"
            )
        })
    }

    /// Returns whether latency can no longer be checked, whatever happens later.
    pub(super) fn has_unknown_unit(&self) -> bool {
        self.has_unknown_unit
    }

    /// Returns a message for each reason why the counts are not enough to check `limits`.
    pub(super) fn unchecked(&self, limits: &Limits) -> Vec<String> {
        let mut messages = Vec::new();
        let name = &self.latency.name;
        if !self.has_seen_latency
            && let Err(error) = self.previous.histogram_with(name, &self.latency.labels())
        {
            messages.push(format!("latency was not checked: {error}"));
        }
        if limits.p99.is_some() && self.has_unknown_unit {
            messages.push(format!(
                "latency was not checked: {name} has no unit of time; declare it with \
                 `Unit::Nanoseconds`, or end its name in its unit, such as `_seconds` or `_ms`"
            ));
        }
        // A wrong label value looks exactly like a series that no error has created yet.
        if limits.error_rate.is_some()
            && !self.has_seen_errors
            && let Some(errors) = &self.errors
            && let Err(error) = self.previous.counter_with(&errors.name, &errors.labels())
        {
            messages.push(format!(
                "the error rate was not checked: {error}; correct `errors`, or create its series \
                 by adding zero to it"
            ));
        }
        if (limits.p99.is_some() || limits.error_rate.is_some())
            && let Some(loss) = &self.loss
        {
            messages.push(format!("some operations were not checked: {loss}"));
        }
        messages
    }
}

/// Returns whether a snapshot between these two may have had a series that neither has. That is
/// impossible if the later layout is the earlier one, or was derived from it.
fn may_hide_series(earlier: &Snapshot, later: &Snapshot) -> bool {
    let (before, after) = (&earlier.columns().layout, &later.columns().layout);
    let is_next_layout = after.changes.as_ref().is_some_and(|changes| changes.since == before.id);
    later.generation() > earlier.generation() + 1 && after.id != before.id && !is_next_layout
}

/// Gives every snapshot of an engine to a meter, until it is dropped.
#[derive(Debug)]
pub(super) struct Follower {
    engine: EngineHandle,
    meter: Arc<Mutex<Meter>>,
}

impl Follower {
    pub(super) fn start(engine: &Engine, meter: Arc<Mutex<Meter>>) -> Arc<Follower> {
        let follower = Arc::new(Follower { engine: engine.handle(), meter });
        let subscriber = Arc::downgrade(&follower);
        follower.engine.subscribe_without_increases(subscriber);
        follower
    }

    pub(super) fn follows(&self, engine: &Engine) -> bool {
        self.engine.refers_to(engine)
    }
}

impl Subscriber for Follower {
    fn published(&self, _: &Snapshot) {
        // This is the same snapshot, because the next one waits for the subscribers.
        self.meter.lock().add(&self.engine.latest());
    }
}
