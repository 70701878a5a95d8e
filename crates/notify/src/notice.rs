//! The contents of notifications: a change, a group of alerts, an alert for Alertmanager.

use super::alertmanager::{as_map, as_time};
use serde::{Serialize, Serializer};
use std::sync::Arc;
use tachometer_query::Labels;
use tachometer_rules::{Alert, AlertState};

/// A state change of one alert, as passed to handlers.
///
/// If an alert starts firing while silenced, it is reported when the silence ends, with that time.
/// If an alert is firing when its rule is removed, it is reported as inactive.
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

/// An alert of a webhook's message.
#[derive(Clone, Debug)]
pub(super) struct Told {
    pub(super) alert: Alert,
    pub(super) generator_url: Arc<str>,
}

/// What one evaluation changed in a group.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) file: Arc<str>,
    pub(super) group: Arc<str>,
    /// What fires now or resolved now.
    pub(super) changed: Vec<Told>,
    /// What fired before, and still does.
    pub(super) others: Vec<Told>,
    pub(super) external_url: Arc<str>,
    pub(super) external_labels: Labels,
}

/// An alert as Alertmanager is told of it, in the words of its API.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Posting {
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

fn as_text<S: Serializer>(text: &str, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(text)
}

/// When an alert began to fire.
pub(super) fn starts_ms(alert: &Alert) -> i64 {
    alert.fired_at_ms.unwrap_or(alert.active_at_ms)
}

/// Labels with those of `external` that they lack.
pub(super) fn with_external(labels: &Labels, external: &Labels) -> Labels {
    let lacking = external.iter().filter(|(name, _)| labels.get(name).is_none());
    lacking.fold(labels.clone(), |labels, (name, value)| labels.with(name, value))
}
