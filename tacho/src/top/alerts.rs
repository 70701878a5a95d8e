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

impl RawAlert {
    fn is_firing(&self) -> bool {
        self.state == "firing"
    }

    fn severity(&self) -> &str {
        self.labels.get("severity").map_or("", String::as_str)
    }

    /// Returns how long the alert has been active at the Unix time `now`.
    fn age(&self, now: Duration) -> Option<Duration> {
        let active_at = humantime::parse_rfc3339_weak(self.active_at.as_deref()?).ok()?;
        Some(now.saturating_sub(active_at.duration_since(UNIX_EPOCH).ok()?))
    }
}

/// Groups alerts by cause, with one row per cause. The sort keys are, in order:
///
/// 1. Firing before pending.
/// 2. More severe before less severe.
/// 3. Rows that name a node before those that do not.
/// 4. Newer before older.
pub(super) fn group_by_cause(alerts: &[RawAlert], now: Duration) -> Vec<Alert> {
    let labels: Vec<Labels> = alerts.iter().map(|alert| Labels::new(&alert.labels)).collect();
    let state =
        |alert: &RawAlert| if alert.is_firing() { AlertState::Firing } else { AlertState::Pending };
    let causes = causes_by_state(&labels.iter().zip(alerts.iter().map(state)).collect::<Vec<_>>());
    let labels: Vec<&Labels> = labels.iter().collect();

    let mut rows = Vec::new();
    for cause in causes {
        let members: Vec<&RawAlert> = cause.alerts.iter().map(|&index| &alerts[index]).collect();
        rows.push(merge_alerts(&members, cause.group_count(&labels), cause.node, now));
    }
    rows.sort_by_key(|row| {
        let age = row.age.unwrap_or(Duration::MAX);
        (row.state != "firing", severity_rank(&row.severity), row.node.is_none(), age)
    });
    rows
}

/// Returns a sort key that is lowest for the most severe alerts.
fn severity_rank(severity: &str) -> usize {
    ["page", "critical", "warning"].iter().position(|&name| name == severity).unwrap_or(usize::MAX)
}

/// Merges the alerts of one cause into a row. The name and summary come from the first alert. The
/// state and severity come from the most severe firing alert, or from the first if none is firing.
/// `groups` is the number of affected consensus groups.
fn merge_alerts(
    members: &[&RawAlert],
    groups: usize,
    node: Option<String>,
    now: Duration,
) -> Alert {
    let first = members[0];
    let firing_alerts = members.iter().copied().filter(|alert| alert.is_firing());
    let worst = firing_alerts.min_by_key(|alert| severity_rank(alert.severity())).unwrap_or(first);
    let mut common_labels = Vec::new();
    for (name, value) in &first.labels {
        let is_common = members.iter().all(|alert| alert.labels.get(name) == Some(value));
        if is_common && !["alertname", "severity", "component"].contains(&name.as_str()) {
            common_labels.push(format!("{name}={value}"));
        }
    }
    Alert {
        name: first.labels.get("alertname").cloned().unwrap_or_default(),
        severity: worst.severity().to_owned(),
        labels: if node.is_some() { String::new() } else { common_labels.join(" ") },
        node,
        other_alerts: members.len() - 1,
        groups,
        has_pending: members.iter().any(|alert| !alert.is_firing()),
        summary: first.annotations.get("summary").cloned().unwrap_or_default(),
        state: worst.state.clone(),
        age: members.iter().filter_map(|alert| alert.age(now)).max(),
    }
}
