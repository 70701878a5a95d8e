//! Serves the rules and alerts of a backend together with those of this process.

use super::causes::summarize_json;
use super::forward::RULES_PARAMETERS;
use super::{ActiveAlerts, AlertFilter, ApiError, Form, JsonResult, LabelRoles, RulesProvider};
use crate::backend::{Backend, BackendError};
use crate::limits::HTTP_LIVE_BACKEND_GAP;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::declare::Bound;
use tachometer_engine::runtime::spawn_thread;
use tachometer_query::current::warn;
use tachometer_query::noted;
use tachometer_support::sync::{Condvar, Mutex};

/// The parameter that selects a page of rule groups, and the field that has its next value.
const TOKEN: &str = "group_next_token";
const NEXT_TOKEN: &str = "groupNextToken";
/// Marks the tokens of the backend's pages, which follow the local ones.
const BACKEND_PAGE: &str = "backend:";

/// How long a request for the backend's alerts may hold up the local ones, which report a backend that hangs.
const LONGEST_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct MergedRules {
    local: Arc<dyn RulesProvider>,
    backend: Backend,
    remote: Arc<(Mutex<RemoteAlerts>, Condvar)>,
}

/// The outcome of the last request for the backend's alerts. One request runs at a time, on its own thread.
#[derive(Default)]
struct RemoteAlerts {
    alerts: Vec<Value>,
    warnings: Vec<String>,
    requested_at: Option<Instant>,
    is_pending: bool,
}

/// Returns the `data` of the backend's response. If there is none, the client is warned, and still gets
/// the local part.
fn fetch(backend: &Backend, path: &str, form: &[(&str, &str)]) -> Value {
    let parse = |body: String| {
        let data = parse(&body).get_mut("data").map(Value::take).filter(Value::is_object);
        data.ok_or_else(|| "the response has no data".to_owned())
    };
    match backend.fetch(path, form, backend.time_limit(), parse).map_err(|failure| failure.error) {
        Ok(data) => return data,
        // This server evaluates no rules.
        Err(BackendError::Denied { status: 404 | 405, .. }) => {}
        Err(error) => {
            let reason = error.for_clients();
            warn(|| format!("the backend's rules and alerts are missing: {reason}"));
        }
    }
    json!({})
}

impl MergedRules {
    pub(crate) fn new(local: Arc<dyn RulesProvider>, backend: Backend) -> MergedRules {
        MergedRules { local, backend, remote: Arc::new((Mutex::default(), Condvar::new())) }
    }

    /// Returns the backend's alerts, and requests them again if they are older than `max_age`.
    fn backend_alerts(&self, max_age: Duration) -> Vec<Value> {
        let age = |it: &RemoteAlerts| it.requested_at.map_or(Duration::MAX, |time| time.elapsed());
        let mut remote = self.remote.0.lock();
        if !remote.is_pending && age(&remote) >= max_age {
            let (backend, shared) = (self.backend.clone(), self.remote.clone());
            let request = move || {
                let (mut data, notes) = noted(|| fetch(&backend, "/api/v1/alerts", &[]));
                let mut remote = shared.0.lock();
                remote.alerts = take_list(&mut data, "alerts");
                (remote.warnings, remote.is_pending) = (Vec::from_iter(notes.warnings), false);
                shared.1.notify_all();
            };
            match spawn_thread("tachometer-alerts", request) {
                Ok(_) => (remote.requested_at, remote.is_pending) = (Some(Instant::now()), true),
                Err(error) => warn(|| format!("the backend's alerts cannot be requested: {error}")),
            }
        }
        let wait = LONGEST_WAIT.saturating_sub(age(&remote));
        let remote = self.remote.1.wait_timeout_while(remote, wait, |it| it.is_pending);
        if remote.is_pending {
            warn(|| {
                "the backend has not responded yet, so its alerts are missing or out of date"
                    .to_owned()
            });
        }
        remote.warnings.iter().for_each(|text| warn(|| text.clone()));
        remote.alerts.clone()
    }

    /// Adds `remote` to the local alerts. An alert that both have is listed once, with the local
    /// annotations, which include the diagnosis. It fires if it does so on either side.
    fn merge_alerts(&self, remote: Vec<Value>) -> Result<Value, ApiError> {
        let mut alerts = take_list(&mut parse(&self.local.alerts()?), "alerts");
        let key = |alert: &Value| {
            let labels = alert["labels"].as_object().into_iter().flatten();
            let labels = labels.map(|(name, value)| (name.clone(), value.to_string()));
            let mut labels: Vec<_> = labels.collect();
            labels.sort();
            labels
        };
        let positions: HashMap<_, _> = alerts.iter().map(key).zip(0_usize..).collect();
        for alert in remote.into_iter().filter(|alert| alert["labels"].is_object()) {
            match positions.get(&key(&alert)).map(|position| &mut alerts[*position]) {
                Some(local) if alert["state"] == "firing" => local["state"] = json!("firing"),
                Some(_) => {}
                None => alerts.push(alert),
            }
        }
        Ok(Value::Array(alerts))
    }
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

fn take_list(object: &mut Value, name: &str) -> Vec<Value> {
    match object.get_mut(name).map(Value::take) {
        Some(Value::Array(items)) => items,
        _ => Vec::new(),
    }
}

impl RulesProvider for MergedRules {
    fn rules(&self, form: &Form) -> JsonResult {
        let backend_token = form.first(TOKEN).and_then(|token| token.strip_prefix(BACKEND_PAGE));
        let mut groups = Vec::new();
        if backend_token.is_none() {
            let mut local = parse(&self.local.rules(form)?);
            groups = take_list(&mut local, "groups");
            if form.first("group_limit").is_some() && !groups.is_empty() {
                let token = local[NEXT_TOKEN].as_str().unwrap_or(BACKEND_PAGE);
                return Ok(json!({ "groups": groups, NEXT_TOKEN: token }).to_string());
            }
        }

        let names = RULES_PARAMETERS.iter().filter(|name| **name != TOKEN);
        let given = names.flat_map(|name| form.all(name).map(move |value| (*name, value)));
        let token = backend_token.filter(|token| !token.is_empty()).map(|token| (TOKEN, token));
        let parameters: Vec<_> = given.chain(token).collect();
        let mut remote = fetch(&self.backend, "/api/v1/rules", &parameters);
        groups.extend(take_list(&mut remote, "groups"));
        let mut data = json!({ "groups": groups });
        if let Some(token) = remote[NEXT_TOKEN].as_str().filter(|token| !token.is_empty()) {
            data[NEXT_TOKEN] = json!(format!("{BACKEND_PAGE}{token}"));
        }
        Ok(data.to_string())
    }

    fn alerts(&self) -> JsonResult {
        let alerts = self.merge_alerts(self.backend_alerts(Duration::ZERO))?;
        Ok(json!({ "alerts": alerts }).to_string())
    }

    fn alerts_by_cause(
        &self,
        alert_filter: AlertFilter<'_>,
        roles: &LabelRoles,
    ) -> Result<ActiveAlerts, ApiError> {
        let remote = self.backend_alerts(HTTP_LIVE_BACKEND_GAP);
        if remote.is_empty() {
            return self.local.alerts_by_cause(alert_filter, roles);
        }
        summarize_json(&self.merge_alerts(remote)?.to_string(), alert_filter, roles)
            .unwrap_or_else(|| self.local.alerts_by_cause(alert_filter, roles))
    }

    fn warnings(&self) -> JsonResult {
        self.local.warnings()
    }

    fn evaluated_ms(&self) -> Option<i64> {
        self.local.evaluated_ms()
    }

    fn bound(&self, alert: &str, declared: Bound) -> Bound {
        self.local.bound(alert, declared)
    }

    fn label_roles(&self) -> Vec<(String, String)> {
        self.local.label_roles()
    }

    fn set_url(&self, url: &str) {
        self.local.set_url(url);
    }
}
