//! The `causes` of a dashboard update: active alerts, grouped by the node that is at fault.
//!
//! ```json
//! [{"node":"node 3","state":"firing","severity":"critical","since":"2023-11-14T22:13:20Z","groups":334,
//!   "rules":[{"name":"RaftFollowerSilent","firing":334,"pending":0}],"alerts":[0,1,2],
//!   "diagnosis":{"node":"3","instance":null,"cause":"down","text":"Node 3 is down: …","advice":"…"}}]
//! ```
//!
//! The most important cause comes first. `diagnosis` is `null` unless the cause is about a Raft
//! cluster. `groups` is the number of consensus groups that the alerts name, and `named` lists
//! them if they are few. `since` is when the cause reached its state and its severity.
//! `alerts` holds positions in the update's
//! list of alerts, rule by rule, with each rule's worst alert first. An [`AlertFilter`] can omit
//! alerts from that list, but the other fields always describe all alerts of the cause.

use super::serialize::to_json;
use super::{ActiveAlerts, AlertFilter, ApiError, LabelRoles};
use crate::json::{Value, list, object, omit_if_none};
use serde_json::Value as JsonTree;
use std::collections::BTreeSet;
use tachometer_alerting::causes::{Cause, RowAlert, rows};
use tachometer_alerting::rules::AlertState;
use tachometer_diagnosis::Diagnosis;
use tachometer_query::Labels;
use tachometer_query::calendar::{parse_rfc3339, rfc3339};

/// The most groups that a cause names.
const MAX_NAMED_GROUPS: usize = 3;

/// A pending or firing alert.
pub(super) struct AlertEntry<'a> {
    pub(super) labels: &'a Labels,
    pub(super) annotations: &'a Labels,
    pub(super) state: AlertState,
    /// The time at which the alert entered its state.
    pub(super) since_ms: i64,
    /// Orders the alerts of one rule. Higher is worse.
    pub(super) badness: f64,
}

/// The alerts of one rule within a cause.
struct RuleAlerts<'a> {
    name: &'a str,
    /// Indices into the list of `AlertEntry`s. Firing alerts precede pending ones, and alerts in
    /// the same state are ordered worst first.
    alerts: Vec<usize>,
}

/// Groups `entries` by cause, and serializes the causes and the alerts that `alert_filter` selects.
/// `alert_json` serializes the entry with the given index.
pub(super) fn summarize<V: Value>(
    entries: &[AlertEntry<'_>],
    alert_filter: AlertFilter<'_>,
    roles: &LabelRoles,
    alert_json: impl Fn(usize) -> V,
) -> Result<ActiveAlerts, ApiError> {
    let labels: Vec<&Labels> = entries.iter().map(|entry| entry.labels).collect();
    let alerts: Vec<_> = (entries.iter())
        .map(|&AlertEntry { labels, annotations, state, .. }| RowAlert {
            labels,
            annotations,
            state,
        })
        .collect();
    let is_in_group = |index: &usize| {
        let mut wanted = alert_filter.labels.iter();
        wanted.all(|(name, value)| labels[*index].get(name).is_none_or(|own| own == *value))
    };
    let mut listed_indices = Vec::new();
    let causes =
        rows(&alerts, &roles.clusters, &roles.naming).into_iter().map(|(cause, diagnosis)| {
            let rules = group_by_rule(&cause, entries);
            let start = listed_indices.len();
            for rule in &rules {
                let indices = rule.alerts.iter().copied().filter(is_in_group);
                listed_indices.extend(indices.take(alert_filter.max_per_rule));
            }
            let positions = start..listed_indices.len();
            let own_labels = || cause.alerts.iter().map(|index| labels[*index]);
            let groups =
                BTreeSet::from_iter(own_labels().filter_map(|it| roles.naming.group_of(it)));
            // The alerts of a remainder are about groups that have no name.
            let is_named = (1..=MAX_NAMED_GROUPS).contains(&groups.len())
                && own_labels().all(|labels| labels.get("remainder").is_none());
            // The alerts of a cause are ordered with the firing and most severe ones first.
            let worst = &entries[cause.alerts[0]];
            let is_as_bad = |entry: &&AlertEntry<'_>| {
                entry.state == worst.state
                    && entry.labels.get("severity") == worst.labels.get("severity")
            };
            let as_bad = cause.alerts.iter().map(|index| &entries[*index]).filter(is_as_bad);
            let since_ms = as_bad.map(|entry| entry.since_ms).min().unwrap_or(worst.since_ms);
            object! {
                "node": cause.node.as_deref(),
                "state": worst.state.as_str(),
                "severity": worst.labels.get("severity"),
                "since": rfc3339(since_ms),
                "groups": groups.len(),
                "named": omit_if_none(is_named.then(|| list(groups.iter().map(String::as_str)))),
                "rules": list(rules.iter().map(|rule| counts_json(rule, entries))),
                "alerts": list(positions),
                "diagnosis": diagnosis.map(diagnosis_json),
            }
        });
    let causes = to_json(list(causes))?;
    Ok(ActiveAlerts { causes, alerts: to_json(list(listed_indices.into_iter().map(alert_json)))? })
}

fn diagnosis_json(diagnosis: Diagnosis<'_>) -> impl Value {
    let (Diagnosis { node, instance, cause, text }, advice) = (diagnosis, diagnosis.advice());
    object! { "node": node, "instance": instance, "cause": cause, "text": text, "advice": advice }
}

/// Splits a cause's alerts by rule, in the order of each rule's first alert.
fn group_by_rule<'a>(cause: &Cause, entries: &[AlertEntry<'a>]) -> Vec<RuleAlerts<'a>> {
    let mut rules: Vec<RuleAlerts<'a>> = Vec::new();
    for &index in &cause.alerts {
        let name = entries[index].labels.get("alertname").unwrap_or_default();
        match rules.iter_mut().find(|rule| rule.name == name) {
            Some(rule) => rule.alerts.push(index),
            None => rules.push(RuleAlerts { name, alerts: vec![index] }),
        }
    }
    let is_pending = |index: &usize| entries[*index].state != AlertState::Firing;
    for rule in &mut rules {
        rule.alerts.sort_by(|a, b| {
            let by_badness = entries[*b].badness.total_cmp(&entries[*a].badness);
            is_pending(a).cmp(&is_pending(b)).then(by_badness)
        });
    }
    rules
}

fn counts_json(rule: &RuleAlerts<'_>, entries: &[AlertEntry<'_>]) -> impl Value {
    let firing = rule.alerts.partition_point(|index| entries[*index].state == AlertState::Firing);
    object! { "name": rule.name, "firing": firing, "pending": rule.alerts.len() - firing }
}

/// Like [`summarize`], for a list of alerts in the JSON of the Prometheus API. Returns `None` if
/// `text` is not such a list.
pub(super) fn summarize_json(
    text: &str,
    alert_filter: AlertFilter<'_>,
    roles: &LabelRoles,
) -> Option<Result<ActiveAlerts, ApiError>> {
    let alerts: Vec<JsonTree> = serde_json::from_str(text).ok()?;
    let labels_of = |object: &JsonTree| {
        let pairs = object.as_object()?.iter();
        Some(Labels::new(pairs.filter_map(|(name, value)| Some((name, value.as_str()?)))))
    };
    let parse = |alert: &JsonTree| {
        Some((
            labels_of(&alert["labels"])?,
            labels_of(&alert["annotations"]).unwrap_or_else(Labels::empty),
        ))
    };
    let parsed: Vec<(Labels, Labels)> = alerts.iter().map(parse).collect::<Option<_>>()?;
    let entries = alerts.iter().zip(&parsed).map(|(alert, (labels, annotations))| AlertEntry {
        labels,
        annotations,
        state: if alert["state"] == "pending" { AlertState::Pending } else { AlertState::Firing },
        since_ms: alert["activeAt"].as_str().and_then(parse_rfc3339).unwrap_or_default(),
        badness: alert["value"].as_str().and_then(|value| value.parse().ok()).unwrap_or_default(),
    });
    Some(summarize(&entries.collect::<Vec<_>>(), alert_filter, roles, |index| {
        alerts[index].clone()
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use tachometer_catalogue::raft::rows::OTHER_GROUPS;

    #[test]
    fn alerts_in_prometheus_json_are_grouped_by_node() {
        let alert = |group: u32| {
            let labels = json!({ "alertname": "Lag", "follower": "3", "group": group.to_string() });
            let (since, value) = ("2023-11-14T22:13:20Z", format!("{group}e+00"));
            json!({ "labels": labels, "state": "firing", "activeAt": since, "value": value })
        };
        let mut remainder = alert(0);
        remainder["labels"]["group"] = json!(OTHER_GROUPS);
        let text = JsonTree::from_iter((0..40).map(alert).chain([remainder])).to_string();
        let alert_filter = AlertFilter { max_per_rule: 1, labels: &[] };
        let Some(Ok(active)) = summarize_json(&text, alert_filter, &LabelRoles::default()) else {
            panic!("a summary")
        };
        let parse = |text: &str| serde_json::from_str::<JsonTree>(text).unwrap();
        // Only the worst alert is listed: that of group 39, which has the highest value.
        assert_eq!(parse(&active.alerts), json!([alert(39)]));
        let causes = parse(&active.causes);
        assert_eq!((&causes[0]["node"], &causes[0]["groups"]), (&json!("node 3"), &json!(40)));
        assert!(summarize_json("null", alert_filter, &LabelRoles::default()).is_none());
    }

    #[test]
    fn a_row_names_its_groups_and_dates_from_its_severity() {
        let alert = |topic: &str, severity: &str, since: &str| {
            let labels = json!({
                "alertname": "RaftFollowerLag", "follower": "3", "severity": severity,
                "topic": topic, "partition": "1",
            });
            json!({ "labels": labels, "state": "firing", "activeAt": since })
        };
        let (early, late) = ("2023-11-14T22:13:20Z", "2023-11-14T22:20:00Z");
        let alerts = json!([alert("a", "warning", early), alert("b", "critical", late)]);
        let alert_filter = AlertFilter { max_per_rule: 5, labels: &[("topic", "a")] };
        let active = summarize_json(&alerts.to_string(), alert_filter, &LabelRoles::default());
        let Some(Ok(active)) = active else { panic!("a summary") };
        let parse = |text: &str| serde_json::from_str::<JsonTree>(text).unwrap();
        let cause = &parse(&active.causes)[0];
        assert_eq!(
            json!([cause["groups"], cause["named"], cause["since"]]),
            json!([2, ["topic=a, partition=1", "topic=b, partition=1"], late])
        );
        assert_eq!(parse(&active.alerts), json!([alerts[0]]));
    }
}
