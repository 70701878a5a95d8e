//! Turns the response of `/api/v1/alerts` into rows. Alerts with a common cause, such as one failed
//! node, share a row.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use serde::Deserialize;
use tachometer::query::Labels;
use tachometer::rules::{AlertState, causes_by_state};

use super::view::Alert;

#[derive(Debug, Deserialize)]
pub(super) struct Alerts {
    pub alerts: Vec<RawAlert>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawAlert {
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    state: String,
    #[serde(default)]
    active_at: Option<String>,
}

/// Groups alerts by cause. Rows are ordered by state (firing first), then by severity, then by
/// whether they name a node (those that do first), and then from newest to oldest.
pub(super) fn group_by_cause(alerts: &[RawAlert], now: Duration) -> Vec<Alert> {
    let labels: Vec<Labels> = alerts.iter().map(|alert| Labels::new(&alert.labels)).collect();
    let state = |alert: &RawAlert| match &*alert.state {
        "firing" => AlertState::Firing,
        _ => AlertState::Pending,
    };
    let causes = causes_by_state(&labels.iter().zip(alerts.iter().map(state)).collect::<Vec<_>>());
    let labels: Vec<&Labels> = labels.iter().collect();
    let mut rows: Vec<Alert> = causes
        .into_iter()
        .map(|cause| {
            let members: Vec<&RawAlert> = cause.alerts.iter().map(|at| &alerts[*at]).collect();
            Alert {
                groups: cause.group_count(&labels),
                ..merge_alerts(&members, cause.node.clone(), now)
            }
        })
        .collect();
    let rank = |alert: &Alert| SEVERITIES.iter().position(|name| *name == alert.severity);
    rows.sort_by(|a, b| {
        let order =
            |alert: &Alert| (alert.state != "firing", rank(alert).unwrap_or(SEVERITIES.len()));
        let age = |alert: &Alert| alert.age.unwrap_or(f64::INFINITY);
        let with_node_first = a.node.is_none().cmp(&b.node.is_none());
        order(a).cmp(&order(b)).then(with_node_first).then(age(a).total_cmp(&age(b)))
    });
    rows
}

/// Severities, from the most severe.
const SEVERITIES: [&str; 3] = ["page", "critical", "warning"];

/// Merges the alerts of one cause into a row. The name and summary come from the first alert. The
/// state and severity come from the most severe firing alert, or from the first if none is firing.
/// The caller fills in `groups`.
fn merge_alerts(members: &[&RawAlert], node: Option<String>, now: Duration) -> Alert {
    let first = members[0];
    let severity = |alert: &RawAlert| alert.labels.get("severity").cloned().unwrap_or_default();
    let rank = |alert: &&&RawAlert| {
        SEVERITIES.iter().position(|name| *name == severity(alert)).unwrap_or(SEVERITIES.len())
    };
    let is_firing = |alert: &&&RawAlert| alert.state == "firing";
    let firing = members.iter().filter(is_firing).min_by_key(rank);
    let worst = firing.copied().unwrap_or(first);
    let common = first.labels.iter();
    let common =
        common.filter(|(name, _)| !["alertname", "severity", "component"].contains(&&***name));
    // Show only the labels on which all alerts agree.
    let common = common
        .filter(|(name, value)| members.iter().all(|alert| alert.labels.get(*name) == Some(value)));
    let common: Vec<String> = common.map(|(name, value)| format!("{name}={value}")).collect();
    let age = |alert: &&RawAlert| {
        let since = humantime::parse_rfc3339_weak(alert.active_at.as_deref()?).ok()?;
        let since = since.duration_since(UNIX_EPOCH).ok()?;
        Some(now.saturating_sub(since).as_secs_f64())
    };
    Alert {
        name: first.labels.get("alertname").cloned().unwrap_or_default(),
        severity: severity(worst),
        labels: if node.is_some() { String::new() } else { common.join(" ") },
        node,
        other_alerts: members.len() - 1,
        groups: 0,
        has_pending: members.iter().any(|alert| alert.state != "firing"),
        summary: first.annotations.get("summary").cloned().unwrap_or_default(),
        state: worst.state.clone(),
        age: members.iter().filter_map(age).max_by(f64::total_cmp),
    }
}
