//! What handles, checks' threads and whoever asks share: one lock, held while a report is rolled up and
//! never while a check or rules run.

use super::METRICS;
use super::check::{Call, ask, millis};
use super::own::OwnMetrics;
use super::report::{HealthReport, HealthState, RulesReport, spliced};
use super::rollup::{Prepared, RollUp};
use super::vitals::Vitals;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tachometer_engine::runtime::{EngineHandle, Vital};

pub(super) struct Shared {
    /// Tells a child of the process: a thread that the child does not have may hold the locks.
    pub(super) engine: EngineHandle,
    pub(super) rolled: Mutex<RollUp>,
    /// The checks, where they have no threads.
    pub(super) calls: Mutex<Vec<Call>>,
    pub(super) own: OwnMetrics,
    pub(super) unhealthy_from: HealthState,
    pub(super) unready_from: HealthState,
    #[cfg(feature = "rules")]
    pub(super) failing: Mutex<super::alerts::Failing>,
}

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, RollUp> {
        self.rolled.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The engine, now. Never called with a lock held: the engine may be dropped here.
    fn vitals(&self) -> Vitals {
        match self.engine.there().filter(|_| !self.engine.is_foreign()) {
            Some(engine) => Vitals::of(engine),
            None => Vitals::gone(self.engine.now(), self.engine.interval()),
        }
    }

    /// The report as it is now; `onset_ms` is when what changed did so, unless that is now.
    fn prepare(&self, vitals: &Vitals, onset_ms: Option<i64>) -> Arc<Prepared> {
        let onset_ms = onset_ms.unwrap_or_else(|| millis(vitals.now));
        if self.engine.is_foreign() {
            let declared = BTreeSet::from([METRICS.to_owned()]);
            return RollUp::new(declared, Vec::new(), None).prepare(vitals, onset_ms).0;
        }
        let (prepared, hung) = self.lock().prepare(vitals, onset_ms);
        hung.into_iter().for_each(|number| self.own.timed_out(number));
        prepared
    }

    /// The report without the components, which are in the second value.
    pub(super) fn summary(&self) -> (HealthReport, Arc<Prepared>) {
        let vitals = self.vitals();
        let prepared = self.prepare(&vitals, None);
        let age = |counts: RulesReport| {
            let told = self.lock().told.as_ref().map(|told| (told.at, told.counts.evaluated_at_ms));
            let (at, evaluated_at_ms) = told.unwrap_or((Duration::ZERO, counts.evaluated_at_ms));
            let age = vitals.now.elapsed.saturating_sub(at);
            RulesReport { age, evaluated_at_ms, ..counts }
        };
        let why = vitals.why().or_else(|| prepared.starting.clone()).or_else(|| why(&prepared));
        let engine = if prepared.starting.is_some() { "starting" } else { vitals.vital.state() };
        let report = HealthReport {
            status: prepared.status,
            engine,
            why,
            ready: prepared.starting.is_none() && prepared.readiness < self.unready_from,
            ok: prepared.starting.is_none() && prepared.status < self.unhealthy_from,
            since_ms: prepared.since_ms,
            generated_at_ms: millis(vitals.now),
            generation: vitals.generation,
            age: vitals.age,
            interval: Some(vitals.interval),
            rules: prepared.counts.map(age),
            degraded: prepared.degraded.clone(),
            components: Vec::new(),
        };
        (report, prepared)
    }

    pub(super) fn answer(&self, whole: bool) -> (HealthReport, String) {
        let (mut report, prepared) = self.summary();
        if !whole {
            // A summary needs no credentials, and descriptions contain paths and addresses.
            report.degraded.iter_mut().for_each(|one| one.what.clear());
        }
        let json = if whole { spliced(&report, prepared.json()) } else { report.to_json() };
        (report, json)
    }

    /// Sets the series of health, right before a snapshot.
    pub(super) fn show(&self) {
        let vitals = self.vitals();
        // A deliberate stop is not a failure, so the final snapshot keeps the previous states.
        if vitals.vital != Vital::Stopped {
            self.own.show(&self.prepare(&vitals, None));
        }
    }

    #[cfg(feature = "rules")]
    pub(super) fn evaluated(&self, now_ms: i64, rules: &tachometer_rules::Rules) {
        if self.engine.is_foreign() {
            return;
        }
        let vitals = self.vitals();
        let declared = self.lock().declared.clone();
        let mut failing = self.failing.lock().unwrap_or_else(PoisonError::into_inner);
        // Without the lock: with thousands of alerts this takes a while.
        let told = super::alerts::read(rules, now_ms, vitals.now.elapsed, &declared, &mut failing);
        let before = self.lock().tell(told);
        drop(before);
        self.prepare(&vitals, Some(now_ms));
    }

    pub(super) fn interval_of(&self, number: usize) -> Duration {
        self.lock().checks.get(number).map_or(Duration::MAX, |check| check.spec.interval)
    }

    /// Runs the check of this number.
    pub(super) fn run(&self, number: usize, call: &mut Call) {
        let now = self.vitals().now;
        if let Some(check) = self.lock().checks.get_mut(number) {
            check.begin(now);
        }
        let (outcome, panicked) = ask(call);
        let vitals = self.vitals();
        let mut rolled = self.lock();
        let Some(check) = rolled.checks.get_mut(number) else { return };
        let (took, timed_out) = check.answer(vitals.now, outcome, panicked);
        rolled.changed();
        // Before anybody can see the answer.
        self.own.answered(number, took, timed_out, panicked);
        drop(rolled);
        self.prepare(&vitals, None);
    }

    /// Runs the checks, where they have no threads.
    pub(super) fn run_checks(&self) {
        if self.engine.is_foreign() {
            return;
        }
        // A check that has all checks run, and whoever comes while they run, need not wait.
        let Ok(mut calls) = self.calls.try_lock() else { return };
        calls.iter_mut().enumerate().for_each(|(number, call)| self.run(number, call));
    }
}

/// What is wrong, in a line: the components that are not healthy.
fn why(prepared: &Prepared) -> Option<String> {
    let ill = prepared.components.iter().filter(|one| one.state > HealthState::Healthy);
    let ill: Vec<_> = ill.map(|one| format!("{} is {}", one.name, one.state)).collect();
    let mut line = ill.join(", ");
    if prepared.rules_late {
        line.push_str("; rules are no longer evaluated");
    }
    (!line.is_empty()).then_some(line)
}
