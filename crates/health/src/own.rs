//! Health as series, and what its checks cost: in the engine's registry, if the engine records its own metrics.

use super::check::CheckSpec;
use super::rollup::Prepared;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::in_scope;
use tachometer_engine::runtime::register_own_metrics;
use tachometer_engine::{Counter, EnumFamily, Error, Family, Gauge, Histogram, Registry, Unit};
use tachometer_limits::{HEALTH_SERIES_IDLE, MAX_HEALTH_COMPONENTS};

tachometer_engine::labels! {
    enum LeftOut("what") { Issues = "issues", Components = "components" }
}

tachometer_engine::bundle! {
    /// Metrics of the health report.
    struct Report("tachometer_health_") {
        "Health":
        /// Health of each component: 0 healthy, 1 warning, 2 critical, 3 failing, NaN unknown.
        state: Family<Gauge, 1> = "state",
            keys(["component"]), limit(2 * MAX_HEALTH_COMPONENTS), expire_after(HEALTH_SERIES_IDLE);
        /// Items omitted from the last health report because of a limit.
        left_out: EnumFamily<Gauge, LeftOut> = "left_out";
        /// Alerts with an unknown severity, which count as warnings.
        unknown_severities: Gauge = "unknown_severities";
    }
}

tachometer_engine::bundle! {
    /// Metrics of a health check.
    struct Check("tachometer_health_check_") {
        "Health checks":
        /// Duration of a health check.
        duration: Histogram = "duration_seconds", unit(Unit::Nanoseconds);
        /// Health checks that timed out.
        timeouts: Counter = "timeouts_total";
        /// Health checks that panicked.
        panics: Counter = "panics_total";
    }
}

/// Returns the declarations of this crate's own metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![Report::declaration(), in_scope(Check::declaration(), &["component", "check"])]
}

/// Health's own metrics, with those of each check; records nothing if they are off.
#[derive(Debug, Default)]
pub(super) struct OwnMetrics {
    own: Option<(Report, Vec<Check>)>,
    /// The states of the components that there are: a while after the handle the series goes.
    states: Mutex<BTreeMap<String, Gauge>>,
}

impl OwnMetrics {
    pub(super) fn register<'a>(
        registry: &Registry,
        checks: impl Iterator<Item = &'a CheckSpec>,
    ) -> Result<OwnMetrics, Error> {
        let own = register_own_metrics(registry, |own| {
            let check = |spec: &CheckSpec| {
                let scope = [("component", &spec.component), ("check", &spec.name)];
                Check::register(&own.scope(scope)?)
            };
            Ok((Report::register(own)?, checks.map(check).collect::<Result<_, _>>()?))
        });
        Ok(OwnMetrics { own: own?, states: Mutex::default() })
    }

    pub(super) fn is_on(&self) -> bool {
        self.own.is_some()
    }

    /// Called before a snapshot.
    pub(super) fn show(&self, prepared: &Prepared) {
        let Some((own, _)) = &self.own else { return };
        let mut states = self.states.lock().unwrap_or_else(PoisonError::into_inner);
        let mut before = std::mem::take(&mut *states);
        for component in &prepared.components {
            let known = before.remove(&component.name);
            let state = known.unwrap_or_else(|| own.state.handle([&component.name]));
            state.set(if component.no_data { f64::NAN } else { component.state.level().into() });
            states.insert(component.name.clone(), state);
        }
        own.left_out.at(LeftOut::Issues).set(prepared.left_out() as f64);
        let counts = prepared.counts.unwrap_or_default();
        own.left_out.at(LeftOut::Components).set(counts.components_left_out as f64);
        own.unknown_severities.set(counts.unknown_severities as f64);
    }

    /// The check of this number took so long, and may have `timed_out` or panicked.
    pub(super) fn answered(&self, number: usize, took: Duration, timed_out: bool, panicked: bool) {
        if let Some((_, checks)) = &self.own {
            checks[number].duration.record_duration(took);
            checks[number].panics.add(panicked.into());
            checks[number].timeouts.add(timed_out.into());
        }
    }

    /// The check of this number does not answer.
    pub(super) fn timed_out(&self, number: usize) {
        if let Some((_, checks)) = &self.own {
            checks[number].timeouts.inc();
        }
    }
}
