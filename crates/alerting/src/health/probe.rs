//! Support for HTTP servers that respond to health probes.

use super::{Health, HealthReport};
use tachometer_engine::Engine;

/// Returns the current report without its components, and a JSON body. The body is the full report
/// if `with_details` is set, and otherwise a summary for clients without credentials.
pub fn report_with_json(health: &Health, with_details: bool) -> (HealthReport, String) {
    let (mut report, prepared) = health.shared.report_without_components();
    if !with_details {
        // Remove the descriptions, which can contain paths and addresses, because a summary is
        // served without authentication.
        report.diagnoses.clear();
        report.unchecked.clear();
        for degradation in &mut report.degraded {
            degradation.what.clear();
        }
    }

    let mut json = report.to_json();
    if with_details {
        // Insert the cached JSON of the components before the closing brace.
        json.pop();
        json = [json.as_str(), ",\"components\":", prepared.components_json(), "}"].concat();
    }
    (report, json)
}

/// Returns whether `health` was started for `engine`.
pub fn belongs_to(health: &Health, engine: &Engine) -> bool {
    health.shared.engine.refers_to(engine)
}

/// Returns the state that a firing alert with this `severity` label gives its component.
#[cfg(feature = "rules")]
pub fn state_of_severity(severity: Option<&str>) -> crate::health::HealthState {
    crate::health::alerts::state_for_severity(severity)
        .unwrap_or(crate::health::HealthState::Warning)
}
