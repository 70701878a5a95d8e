//! Makes a fleet's health cover the alerts that its backend's own rules fire, which its dashboard
//! shows too.
//!
//! If the backend takes over a second to list its alerts, `/api/v1/alerts` shows its previous list,
//! with a warning.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::Value;
use tachometer::declare::Severity;
use tachometer::health::CheckOutcome;
use tachometer::rules::{Group, RuleFile};
use tachometer::{Backend, catalogue, generate};
use tachometer_alerting::built_in::{Scraper, roster_rules};
use tachometer_alerting::severity;

/// The names of the rules that `tacho generate` writes.
static BUILT_IN: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let mut files = generate::rules(&catalogue::declarations()).expect("the rules are valid");
    files.push(roster_rules(Scraper::Prometheus, Duration::ZERO));
    files.extend(crate::unheard::rules(&catalogue::declarations(), Duration::ZERO));
    let rules = files.iter().flat_map(RuleFile::groups).flat_map(Group::rules);
    rules.map(|rule| rule.name().to_owned()).collect()
});

/// Returns the severity with which an alert counts. A server is often shared, so an alert that is not
/// built in may be about anything, and is at most a warning.
fn severity_of(alert: &Value) -> Severity {
    let label = |name: &str| alert["labels"][name].as_str().unwrap_or_default();
    // As for the fleet's own alerts, a missing or unknown severity counts as a warning.
    let stated = severity::parse(label("severity")).unwrap_or(Severity::Warning);
    if BUILT_IN.contains(label("alertname")) { stated } else { stated.min(Severity::Warning) }
}

/// Reports the backend's most severe firing alert.
pub(super) fn check(backend: &Backend) -> CheckOutcome {
    let address = backend.address();
    let alerts = match fetch(backend) {
        Ok(alerts) => alerts,
        Err(reason) => {
            return CheckOutcome::warning(format!(
                "the alerts of {address} cannot be read: {reason}"
            ));
        }
    };
    let counts = |alert: &&Value| alert["state"] == "firing" && severity_of(alert) > Severity::None;
    let firing: Vec<_> = alerts.iter().filter(counts).collect();
    let Some(worst) = firing.iter().max_by_key(|alert| severity_of(alert)) else {
        return CheckOutcome::healthy();
    };
    let name = worst["labels"]["alertname"].as_str().unwrap_or("an alert");
    let what = match firing.len() - 1 {
        0 => format!("{name} is firing in {address}"),
        others => format!("{name} and {others} more are firing in {address}"),
    };
    // The state is at most critical, so that an alert of the backend cannot make the fleet unready.
    if severity_of(worst) >= Severity::Critical {
        CheckOutcome::critical(what)
    } else {
        CheckOutcome::warning(what)
    }
}

fn fetch(backend: &Backend) -> Result<Vec<Value>, String> {
    match backend.get("/api/v1/alerts", &[]).map_err(|error| error.for_clients())? {
        (200, body) => {
            let mut response: Value = serde_json::from_str(&body).unwrap_or_default();
            match response.pointer_mut("/data/alerts").map(Value::take) {
                Some(Value::Array(alerts)) => Ok(alerts),
                // Thanos sends this while there are none.
                Some(Value::Null) => Ok(Vec::new()),
                _ => Err("the response has no list of alerts".to_owned()),
            }
        }
        // This server evaluates no rules.
        (404 | 405, _) => Ok(Vec::new()),
        (status, _) => Err(format!("status {status}")),
    }
}
