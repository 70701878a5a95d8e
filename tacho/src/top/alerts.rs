//! Turns alerts into rows. Alerts with a common cause, such as one failed node, share a row.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use serde::Deserialize;
use tachometer_alerting::severity;

use super::view::Alert;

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
        let row = |cause: Cause| merge_alerts(cause, &self.alerts, now);
        let mut rows: Vec<Alert> = self.causes.into_iter().filter_map(row).collect();
        if rows.iter().all(|row| row.diagnosis.is_none()) {
            sort(&mut rows);
        }
        rows
    }
}

#[derive(Debug, Deserialize)]
struct RawAlert {
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    state: String,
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
fn merge_alerts(cause: Cause, alerts: &[RawAlert], now: Duration) -> Option<Alert> {
    let members: Vec<_> = cause.alerts.iter().filter_map(|&at| alerts.get(at)).collect();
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
    let count = |rule: &RuleCounts| rule.firing as usize + rule.pending as usize;
    let (diagnosis, advice) =
        cause.diagnosis.map_or((None, None), |diagnosis| (Some(diagnosis.text), diagnosis.advice));
    Some(Alert {
        name: first.labels.get("alertname").cloned().unwrap_or_default(),
        severity: worst.severity().to_owned(),
        labels: if cause.node.is_some() { String::new() } else { common_labels.join(" ") },
        node: cause.node,
        // The update lists only the worst alerts of each rule.
        other_alerts: cause.rules.iter().map(count).sum::<usize>().saturating_sub(1),
        groups: cause.groups,
        group_names: cause.named,
        has_pending: cause.rules.iter().any(|rule| rule.pending > 0),
        summary: annotation("summary"),
        description: annotation("description"),
        diagnosis,
        advice,
        state: worst.state.clone(),
        age: age(&cause.since, now),
    })
}
