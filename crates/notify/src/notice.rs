//! The payloads of notifications: state changes, group changes and Alertmanager alerts.

use super::alertmanager::{as_map, as_time};
use serde::{Serialize, Serializer};
use std::sync::Arc;
use tachometer_query::Labels;
use tachometer_rules::{Alert, AlertState};

/// A state change of one alert, as passed to handlers.
///
/// If an alert starts firing while silenced, it is reported when the silence ends, and `time_ms` is
/// the end of the silence. If an alert is firing when its rule is removed, it is reported as
/// inactive.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Notice {
    /// When the change was detected, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The name of the file that defines the rule.
    pub file: String,
    /// The name of the rule's group.
    pub group: String,
    /// The name of the rule.
    pub rule: String,
    /// The alert's previous state.
    pub from: AlertState,
    /// The alert's new state: firing, resolved, or inactive if its rule was removed. Handlers that
    /// opt in to pending alerts also see pending, and inactive when a pending alert ends without
    /// firing.
    pub to: AlertState,
    /// The alert, after the change.
    pub alert: Alert,
}

/// An alert as reported to handlers, with the link to its rule's expression.
#[derive(Clone, Debug)]
pub(super) struct ReportedAlert {
    pub(super) alert: Alert,
    pub(super) generator_url: Arc<str>,
}

/// The changes to one rule group in one evaluation.
#[derive(Clone, Debug)]
pub(super) struct GroupChange {
    pub(super) file: Arc<str>,
    pub(super) group: Arc<str>,
    /// The alerts that started firing or resolved in this evaluation.
    pub(super) changed: Vec<ReportedAlert>,
    /// The alerts that were already firing and still are.
    pub(super) others: Vec<ReportedAlert>,
    pub(super) external_url: Arc<str>,
    pub(super) external_labels: Labels,
}

/// An alert in the format of Alertmanager's API.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct PostableAlert {
    #[serde(serialize_with = "as_map")]
    pub(super) labels: Labels,
    #[serde(serialize_with = "as_map", skip_serializing_if = "Labels::is_empty")]
    pub(super) annotations: Labels,
    #[serde(rename = "startsAt", serialize_with = "as_time")]
    pub(super) starts_ms: i64,
    #[serde(rename = "endsAt", serialize_with = "as_time")]
    pub(super) ends_ms: i64,
    #[serde(rename = "generatorURL", serialize_with = "as_text")]
    pub(super) generator_url: Arc<str>,
    #[serde(skip)]
    pub(super) is_resolved: bool,
}

fn as_text<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(text)
}

/// Returns the time at which an alert started firing.
pub(super) fn starts_ms(alert: &Alert) -> i64 {
    alert.fired_at_ms.unwrap_or(alert.active_at_ms)
}

/// Adds the `external` labels that `labels` does not already have.
pub(super) fn with_external(labels: &Labels, external: &Labels) -> Labels {
    let missing = external.iter().filter(|(name, _)| labels.get(name).is_none());
    missing.fold(labels.clone(), |labels, (name, value)| labels.with(name, value))
}
