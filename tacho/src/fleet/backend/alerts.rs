//! Makes a fleet's health cover the alerts that its backend's own rules fire, which its dashboard
//! shows too.

use serde_json::Value;
use tachometer::Backend;
use tachometer::declare::Severity;
use tachometer::health::CheckOutcome;
use tachometer_alerting::severity;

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
    // As for the fleet's own alerts, a missing or unknown severity counts as a warning.
    let severity_of = |alert: &Value| {
        alert["labels"]["severity"].as_str().and_then(severity::parse).unwrap_or(Severity::Warning)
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
    // The state is at most critical, so that another team's alert cannot make the fleet unready.
    if severity_of(worst) >= Severity::Critical {
        CheckOutcome::critical(what)
    } else {
        CheckOutcome::warning(what)
    }
}

fn fetch(backend: &Backend) -> Result<Vec<Value>, String> {
    match backend.get("/api/v1/alerts", &[]).map_err(|error| error.to_string())? {
        (200, body) => {
            let mut response: Value = serde_json::from_str(&body).unwrap_or_default();
            match response.pointer_mut("/data/alerts").map(Value::take) {
                Some(Value::Array(alerts)) => Ok(alerts),
                _ => Err("the response has no list of alerts".to_owned()),
            }
        }
        // This server evaluates no rules.
        (404 | 405, _) => Ok(Vec::new()),
        (status, _) => Err(format!("status {status}")),
    }
}
