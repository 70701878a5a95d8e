//! Metrics for component states and health checks, which are registered if the engine's
//! self-monitoring is enabled.

use super::check::Check;
use super::rollup::PreparedReport;
use crate::health::limits::{HEALTH_SERIES_IDLE, MAX_HEALTH_COMPONENTS};
use std::collections::HashMap;
use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::{in_scope, register_self_metrics};
use tachometer_engine::{
    Combine, Counter, EnumFamily, Error, FamilyOf, Gauge, Histogram, Registry, Unit,
};
use tachometer_support::sync::Mutex;

tachometer_engine::labels! {
    enum LeftOut("what") { Issues = "issues", Components = "components" }
}

tachometer_engine::bundle! {
    /// Metrics of the health report.
    struct ReportMetrics("tachometer_health_") {
        "Health":
        /// Health of each component: 0 healthy, 1 warning, 2 critical, 3 failing, NaN unknown.
        state: FamilyOf<Gauge, [String; 1]> = "state",
            keys(["component"]), limit(2 * MAX_HEALTH_COMPONENTS), expire_after(HEALTH_SERIES_IDLE)
            => combined(Combine::Max);
        /// Items omitted from the last health report because of a limit.
        left_out: EnumFamily<Gauge, LeftOut> = "left_out";
        /// Alerts with an unknown severity, which count as warnings.
        unknown_severities: Gauge = "unknown_severities";
    }
}

tachometer_engine::bundle! {
    /// Metrics of a health check.
    pub(super) struct CheckMetrics("tachometer_health_check_") {
        "Health checks":
        /// Duration of a health check.
        pub duration: Histogram = "duration_seconds", unit(Unit::Nanoseconds),
            buckets(tachometer_engine::runtime::EXCHANGE_BUCKETS);
        /// Health checks that timed out.
        pub timeouts: Counter = "timeouts_total";
        /// Health checks that panicked.
        pub panics: Counter = "panics_total";
    }
}

/// Returns the declarations of the health tracker's self-monitoring metrics.
pub fn self_monitoring_declarations() -> Vec<Bundle> {
    vec![
        ReportMetrics::declaration(),
        in_scope(CheckMetrics::declaration(), &["component", "check"]),
    ]
}

/// The metrics of the report.
#[derive(Debug)]
pub(super) struct HealthMetrics {
    report: ReportMetrics,
    /// The state gauge of each component in the last report. Holding a gauge keeps its series
    /// alive, so the series of a component that has disappeared expires some time later.
    states: Mutex<HashMap<String, Gauge>>,
}

impl HealthMetrics {
    /// Registers the metrics of the report and of `checks`. Does nothing and returns `None` if
    /// self-monitoring is disabled.
    pub(super) fn register(
        registry: &Registry,
        checks: &mut [Check],
    ) -> Result<Option<HealthMetrics>, Error> {
        register_self_metrics(registry, |internal| {
            let report = ReportMetrics::register(internal)?;
            for check in checks {
                let scope = [("component", &check.component), ("check", &check.report.name)];
                check.metrics = Some(CheckMetrics::register(&internal.scope(scope)?)?);
            }
            Ok(HealthMetrics { report, states: Mutex::default() })
        })
    }

    /// Updates the gauges from a report. Called before each snapshot.
    pub(super) fn publish(&self, prepared: &PreparedReport) {
        let metrics = &self.report;
        let mut states = self.states.lock();
        // If a component is no longer in the report, its gauge stays in `previous` and is dropped.
        let mut previous = std::mem::take(&mut *states);
        for component in &prepared.components {
            let existing = previous.remove(&component.name);
            let state = existing.unwrap_or_else(|| metrics.state.handle([&component.name]));
            state.set(if component.no_data { f64::NAN } else { component.state.level().into() });
            states.insert(component.name.clone(), state);
        }
        metrics.left_out.at(LeftOut::Issues).set(prepared.issues_left_out() as f64);
        let counts = prepared.rule_counts.unwrap_or_default();
        metrics.left_out.at(LeftOut::Components).set(counts.components_left_out as f64);
        metrics.unknown_severities.set(counts.unknown_severities as f64);
    }
}
