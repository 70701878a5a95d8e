//! Serves the rules and alerts of a backend together with those of this process.

use super::causes::summarize_json;
use super::forward::RULES_PARAMETERS;
use super::{ActiveAlerts, AlertFilter, ApiError, Form, JsonResult, RulesProvider};
use crate::backend::{Backend, BackendError};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::declare::Bound;
use tachometer_query::current::warn;
use tachometer_support::limits::{HTTP_LIVE_BACKEND_GAP, HTTP_LIVE_TIME_LIMIT};
use tachometer_support::sync::Mutex;

/// The parameter that selects a page of rule groups, and the field that has its next value.
const TOKEN: &str = "group_next_token";
const NEXT_TOKEN: &str = "groupNextToken";
/// Marks the tokens of the backend's pages, which follow the local ones.
const BACKEND_PAGE: &str = "backend:";

pub(crate) struct MergedRules {
    local: Arc<dyn RulesProvider>,
    backend: Backend,
    /// The backend's alerts for dashboard updates, and when they were fetched.
    recent_alerts: Mutex<Option<(Instant, Vec<Value>)>>,
}

impl MergedRules {
    pub(crate) fn new(local: Arc<dyn RulesProvider>, backend: Backend) -> MergedRules {
        MergedRules { local, backend, recent_alerts: Mutex::default() }
    }

    /// Returns the `data` of the backend's response. If there is none, the client is warned, and
    /// still gets the local part.
    fn fetch(&self, path: &str, form: &[(&str, &str)], timeout: Duration) -> Value {
        let parse = |body: String| {
            let data = parse(&body).get_mut("data").map(Value::take).filter(Value::is_object);
            data.ok_or_else(|| "the response has no data".to_owned())
        };
        match self.backend.fetch(path, form, timeout, parse).map_err(|failure| failure.error) {
            Ok(data) => return data,
            // This server evaluates no rules.
            Err(BackendError::Denied { status: 404 | 405, .. }) => {}
            Err(error) => warn(|| format!("the backend's rules and alerts are missing: {error}")),
        }
        json!({})
    }

    fn backend_alerts(&self, timeout: Duration) -> Vec<Value> {
        take_list(&mut self.fetch("/api/v1/alerts", &[], timeout), "alerts")
    }

    /// Adds `remote` to the local alerts. An alert that both have is listed once, with the local
    /// annotations, which include the diagnosis. It fires if it does so on either side.
    fn merge_alerts(&self, remote: Vec<Value>) -> Result<Value, ApiError> {
        let mut alerts = take_list(&mut parse(&self.local.alerts()?), "alerts");
        let key = |alert: &Value| {
            let labels = alert["labels"].as_object().into_iter().flatten();
            let labels = labels.map(|(name, value)| (name.clone(), value.to_string()));
            labels.collect::<BTreeMap<_, _>>()
        };
        let positions: BTreeMap<_, _> = alerts.iter().map(key).zip(0_usize..).collect();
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
        let mut remote = self.fetch("/api/v1/rules", &parameters, self.backend.time_limit());
        groups.extend(take_list(&mut remote, "groups"));
        let mut data = json!({ "groups": groups });
        if let Some(token) = remote[NEXT_TOKEN].as_str().filter(|token| !token.is_empty()) {
            data[NEXT_TOKEN] = json!(format!("{BACKEND_PAGE}{token}"));
        }
        Ok(data.to_string())
    }

    fn alerts(&self) -> JsonResult {
        let alerts = self.merge_alerts(self.backend_alerts(self.backend.time_limit()))?;
        Ok(json!({ "alerts": alerts }).to_string())
    }

    fn alerts_by_cause(&self, alert_filter: AlertFilter<'_>) -> Result<ActiveAlerts, ApiError> {
        let recent = self.recent_alerts.lock().clone();
        let remote = match recent.filter(|(time, _)| time.elapsed() < HTTP_LIVE_BACKEND_GAP) {
            Some((_, alerts)) => alerts,
            None => {
                let (time, alerts) = (Instant::now(), self.backend_alerts(HTTP_LIVE_TIME_LIMIT));
                *self.recent_alerts.lock() = Some((time, alerts.clone()));
                alerts
            }
        };
        if remote.is_empty() {
            return self.local.alerts_by_cause(alert_filter);
        }
        summarize_json(&self.merge_alerts(remote)?.to_string(), alert_filter)
            .unwrap_or_else(|| self.local.alerts_by_cause(alert_filter))
    }

    fn warnings(&self) -> JsonResult {
        self.local.warnings()
    }

    fn bound(&self, alert: &str, declared: Bound) -> Bound {
        self.local.bound(alert, declared)
    }

    fn set_url(&self, url: &str) {
        self.local.set_url(url);
    }
}
