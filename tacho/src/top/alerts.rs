//! Turns alerts into rows. Alerts with a common cause, such as one failed node, share a row.
//!
//! A process that diagnoses causes sends the rows in an [`Update`]. For any other, the response of
//! `/api/v1/alerts` is grouped here.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use serde::Deserialize;
use tachometer::query::Labels;
use tachometer::rules::{AlertState, causes_by_state};
use tachometer_alerting::severity;

use super::view::Alert;

#[derive(Debug, Deserialize)]
pub(super) struct Alerts {
    pub alerts: Vec<RawAlert>,
}

/// The parts of a response of `/api/v1/live` that describe alerts.
#[derive(Debug, Deserialize)]
pub(super) struct Update {
    alerts: Vec<RawAlert>,
    causes: Vec<Cause>,
}

#[derive(Debug, Deserialize)]
struct Cause {
    node: Option<String>,
    since: String,
    groups: usize,
    #[serde(default)]
    named: Vec<String>,
    rules: Vec<RuleCounts>,
    /// Positions in [`Update::alerts`].
    alerts: Vec<usize>,
    diagnosis: Option<Diagnosis>,
}

#[derive(Debug, Deserialize)]
struct RuleCounts {
    firing: u32,
    pending: u32,
}

#[derive(Debug, Deserialize)]
struct Diagnosis {
    text: String,
    advice: Option<String>,
}

impl Update {
    /// Returns a row for each cause. If any cause has a diagnosis, the rows keep their order.
    pub(super) fn into_rows(self, now: Duration) -> Vec<Alert> {
        let row = |cause: Cause| {
            let members: Vec<_> =
                cause.alerts.iter().filter_map(|&at| self.alerts.get(at)).collect();
            let count = |rule: &RuleCounts| rule.firing as usize + rule.pending as usize;
            let mut row = merge_alerts(&members, cause.groups, cause.node, now)?;
            // The update lists only the worst alerts of each rule.
            row.other_alerts = cause.rules.iter().map(count).sum::<usize>().saturating_sub(1);
            row.has_pending = cause.rules.iter().any(|rule| rule.pending > 0);
            row.age = age(&cause.since, now);
            row.group_names = cause.named;
            if let Some(Diagnosis { text, advice }) = cause.diagnosis {
                (row.diagnosis, row.advice) = (Some(text), advice);
            }
            Some(row)
        };
        let mut rows: Vec<Alert> = self.causes.into_iter().filter_map(row).collect();
        if rows.iter().all(|row| row.diagnosis.is_none()) {
            sort(&mut rows);
        }
        rows
    }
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
}

/// Returns the time from an RFC 3339 timestamp until the Unix time `now`.
fn age(timestamp: &str, now: Duration) -> Option<Duration> {
    let time = humantime::parse_rfc3339_weak(timestamp).ok()?;
    Some(now.saturating_sub(time.duration_since(UNIX_EPOCH).ok()?))
}

/// Groups alerts by cause, with one row per cause.
pub(super) fn group_by_cause(alerts: &[RawAlert], now: Duration) -> Vec<Alert> {
    let labels: Vec<Labels> = alerts.iter().map(|alert| Labels::new(&alert.labels)).collect();
    let state =
        |alert: &RawAlert| if alert.is_firing() { AlertState::Firing } else { AlertState::Pending };
    let causes = causes_by_state(&labels.iter().zip(alerts.iter().map(state)).collect::<Vec<_>>());
    let labels: Vec<&Labels> = labels.iter().collect();

    let mut rows = Vec::new();
    for cause in causes {
        let members: Vec<&RawAlert> = cause.alerts.iter().map(|&index| &alerts[index]).collect();
        rows.extend(merge_alerts(&members, cause.group_count(&labels), cause.node, now));
    }
    sort(&mut rows);
    rows
}

/// Sorts rows by these keys, in order:
///
/// 1. Firing before pending.
/// 2. More severe before less severe.
/// 3. Rows that name a node before those that do not.
/// 4. Newer before older.
fn sort(rows: &mut [Alert]) {
    rows.sort_by_key(|row| {
        let age = row.age.unwrap_or(Duration::MAX);
        (row.state != "firing", severity::rank(&row.severity), row.node.is_none(), age)
    });
}

/// Merges the alerts of one cause into a row. The name and summary come from the first alert. The
/// state and severity come from the most severe firing alert, or from the first if none is firing.
/// `groups` is the number of affected consensus groups.
fn merge_alerts(
    members: &[&RawAlert],
    groups: usize,
    node: Option<String>,
    now: Duration,
) -> Option<Alert> {
    let first = *members.first()?;
    let firing_alerts = members.iter().copied().filter(|alert| alert.is_firing());
    let worst = firing_alerts.min_by_key(|alert| severity::rank(alert.severity())).unwrap_or(first);
    let mut common_labels = Vec::new();
    for (name, value) in &first.labels {
        let is_common = members.iter().all(|alert| alert.labels.get(name) == Some(value));
        if is_common && !["alertname", "severity", "component"].contains(&name.as_str()) {
            common_labels.push(format!("{name}={value}"));
        }
    }
    let annotation = |name| first.annotations.get(name).cloned().unwrap_or_default();
    let as_bad = members
        .iter()
        .filter(|alert| alert.state == worst.state && alert.severity() == worst.severity());
    Some(Alert {
        name: first.labels.get("alertname").cloned().unwrap_or_default(),
        severity: worst.severity().to_owned(),
        labels: if node.is_some() { String::new() } else { common_labels.join(" ") },
        node,
        other_alerts: members.len() - 1,
        groups,
        group_names: Vec::new(),
        has_pending: members.iter().any(|alert| !alert.is_firing()),
        summary: annotation("summary"),
        description: annotation("description"),
        diagnosis: None,
        advice: None,
        state: worst.state.clone(),
        age: as_bad.filter_map(|alert| age(alert.active_at.as_deref()?, now)).max(),
    })
}
