//! Metrics for component states and health checks, which are registered if the engine's
//! self-monitoring is enabled.

use super::check::CheckSpec;
use super::rollup::PreparedReport;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::in_scope;
use tachometer_engine::runtime::register_own_metrics;
use tachometer_engine::{Counter, EnumFamily, Error, Family, Gauge, Histogram, Registry, Unit};
use tachometer_support::limits::{HEALTH_SERIES_IDLE, MAX_HEALTH_COMPONENTS};
use tachometer_support::sync::Mutex;

tachometer_engine::labels! {
    enum LeftOut("what") { Issues = "issues", Components = "components" }
}

tachometer_engine::bundle! {
    /// Metrics of the health report.
    struct ReportMetrics("tachometer_health_") {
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
    struct CheckMetrics("tachometer_health_check_") {
        "Health checks":
        /// Duration of a health check.
        duration: Histogram = "duration_seconds", unit(Unit::Nanoseconds);
        /// Health checks that timed out.
        timeouts: Counter = "timeouts_total";
        /// Health checks that panicked.
        panics: Counter = "panics_total";
    }
}

/// Returns the declarations of this crate's self-monitoring metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![
        ReportMetrics::declaration(),
        in_scope(CheckMetrics::declaration(), &["component", "check"]),
    ]
}

/// The metrics of the report and of each check. Records nothing if self-monitoring is disabled.
#[derive(Debug, Default)]
pub(super) struct HealthMetrics {
    metrics: Option<(ReportMetrics, Vec<CheckMetrics>)>,
    /// The state gauge of each current component. A series expires some time after its handle is
    /// dropped.
    states: Mutex<BTreeMap<String, Gauge>>,
}

impl HealthMetrics {
    pub(super) fn register<'a>(
        registry: &Registry,
        checks: impl Iterator<Item = &'a CheckSpec>,
    ) -> Result<HealthMetrics, Error> {
        let metrics = register_own_metrics(registry, |internal| {
            let register_check = |spec: &CheckSpec| {
                let scope = [("component", &spec.component), ("check", &spec.name)];
                CheckMetrics::register(&internal.scope(scope)?)
            };
            Ok((
                ReportMetrics::register(internal)?,
                checks.map(register_check).collect::<Result<_, _>>()?,
            ))
        });
        Ok(HealthMetrics { metrics: metrics?, states: Mutex::default() })
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.metrics.is_some()
    }

    /// Updates the gauges from a report. Called before each snapshot.
    pub(super) fn publish(&self, prepared: &PreparedReport) {
        let Some((metrics, _)) = &self.metrics else { return };
        let mut states = self.states.lock();
        let mut previous = std::mem::take(&mut *states);
        for component in &prepared.components {
            let existing = previous.remove(&component.name);
            let state = existing.unwrap_or_else(|| metrics.state.handle([&component.name]));
            state.set(if component.no_data { f64::NAN } else { component.state.level().into() });
            states.insert(component.name.clone(), state);
        }
        metrics.left_out.at(LeftOut::Issues).set(prepared.left_out() as f64);
        let counts = prepared.counts.unwrap_or_default();
        metrics.left_out.at(LeftOut::Components).set(counts.components_left_out as f64);
        metrics.unknown_severities.set(counts.unknown_severities as f64);
    }

    /// Records a completed call of the check at `index`. Set `timed_out` only if the timeout has
    /// not been counted yet.
    pub(super) fn record_call(
        &self,
        index: usize,
        elapsed: Duration,
        timed_out: bool,
        panicked: bool,
    ) {
        if let Some((_, checks)) = &self.metrics {
            checks[index].duration.record_duration(elapsed);
            checks[index].panics.add(panicked.into());
            checks[index].timeouts.add(timed_out.into());
        }
    }

    /// Counts a timeout of the check at `index`, whose call is still running.
    pub(super) fn record_timeout(&self, index: usize) {
        if let Some((_, checks)) = &self.metrics {
            checks[index].timeouts.inc();
        }
    }
}
