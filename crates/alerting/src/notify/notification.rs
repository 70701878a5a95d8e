//! The contents of notifications. A log or callback receives a [`Notice`], a webhook receives a
//! [`GroupMessage`], and Alertmanager receives a [`PostableAlert`].

use super::alertmanager::{serialize_labels, serialize_time};
use super::faults::Fault;
use crate::rules::incidents::Incident;
use crate::rules::{Alert, AlertState};
use serde::{Serialize, Serializer};
use std::ops::Range;
use std::sync::Arc;
use tachometer_diagnosis::Diagnosis;
use tachometer_query::Labels;

/// A state change of one alert, as passed to handlers.
///
/// If an alert starts firing while silenced, it is reported when the silence ends, and `time_ms` is
/// the end of the silence. If an alert is firing when its rule is removed, or when a longer `for`
/// makes it pending again, it is reported as inactive.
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
    /// The alert's new state. It is `Firing` or `Resolved`, or `Inactive` as described above.
    ///
    /// Handlers that opt in to pending alerts also receive `Pending`, and receive `Inactive` when a
    /// pending alert ends without firing.
    pub to: AlertState,
    /// The alert, after the change.
    pub alert: Alert,
}

/// An entry in a delivery queue.
#[derive(Clone, Debug)]
pub(super) enum Notification {
    /// An alert for Alertmanager.
    Alert(Arc<PostableAlert>),
    /// A webhook message about a rule group.
    Group(Arc<GroupMessage>),
    /// A state change for a log or a callback.
    Notice(Arc<Notice>),
}

/// The part of a group's change that fits in one webhook message.
#[derive(Debug)]
pub(super) struct GroupMessage {
    pub(super) change: Arc<GroupChange>,
    /// The range of `change.changed` that this message includes.
    pub(super) changed_range: Range<usize>,
    /// The number of alerts from the start of `change.still_firing` that this message includes.
    pub(super) still_firing_count: usize,
}

impl GroupMessage {
    /// Returns the alerts in this message, the changed ones first.
    pub(super) fn alerts(&self) -> impl Iterator<Item = &ReportedAlert> {
        let changed = &self.change.changed[self.changed_range.clone()];
        changed.iter().chain(&self.change.still_firing[..self.still_firing_count])
    }

    /// Returns `true` if any alert in the group is firing, even one outside this message.
    pub(super) fn is_group_firing(&self) -> bool {
        !self.change.still_firing.is_empty()
            || self.change.changed.iter().any(ReportedAlert::is_firing)
    }
}

/// Identifies an Alertmanager alert. Notifications with the same key are copies of each other.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct AlertKey {
    labels: Labels,
    starts_ms: i64,
    is_resolved: bool,
}

impl Notification {
    /// Returns the key of an Alertmanager alert, or `None` for other notifications.
    pub(super) fn key(&self) -> Option<AlertKey> {
        let Notification::Alert(alert) = self else { return None };
        let PostableAlert { starts_ms, is_resolved, .. } = **alert;
        Some(AlertKey { labels: alert.labels.clone(), starts_ms, is_resolved })
    }

    /// Returns the number of alerts that count against the queue's capacity.
    pub(super) fn alert_count(&self) -> usize {
        match self {
            Notification::Group(group) => group.changed_range.len() + group.still_firing_count,
            _ => 1,
        }
    }

    /// Returns the alerts whose change is reported only by this notification. Each is given by its
    /// labels and whether it is firing. Alerts for Alertmanager are excluded, because they are
    /// resent periodically.
    pub(super) fn alerts_sent_once(&self) -> Vec<(&Labels, bool)> {
        match self {
            Notification::Alert(_) => Vec::new(),
            Notification::Group(message) => {
                let changed = &message.change.changed[message.changed_range.clone()];
                let alerts = changed.iter().map(|reported| &reported.alert);
                alerts.map(|alert| (&alert.labels, alert.resolved_at_ms.is_none())).collect()
            }
            Notification::Notice(notice) => {
                vec![(&notice.alert.labels, notice.to == AlertState::Firing)]
            }
        }
    }

    /// Returns `true` if the notification reports no firing alert.
    pub(super) fn reports_nothing_firing(&self) -> bool {
        match self {
            Notification::Alert(alert) => alert.is_resolved,
            Notification::Group(message) => !message.is_group_firing(),
            Notification::Notice(notice) => notice.to != AlertState::Firing,
        }
    }
}

/// An alert as reported to handlers, with the link to its rule's expression.
#[derive(Clone, Debug)]
pub(super) struct ReportedAlert {
    pub(super) alert: Alert,
    pub(super) generator_url: Arc<str>,
    pub(super) incident: Arc<Incident>,
    /// Whether an earlier process may have delivered the same report.
    pub(super) is_repeat: bool,
    /// The fault of the alert's latest diagnosis, even if the alert no longer has one.
    pub(super) fault: Option<Arc<Fault>>,
    /// Whether the alert is firing, and was silenced at the latest evaluation.
    pub(super) is_silenced: bool,
}

impl ReportedAlert {
    pub(super) fn is_firing(&self) -> bool {
        self.alert.state == AlertState::Firing
    }

    /// Returns whether the webhook `key` has accepted the firing alert, but not its resolution.
    pub(super) fn is_open_at(&self, key: &str) -> bool {
        self.incident.read(|progress| progress.open_at.contains(key))
    }

    /// Returns the rank of the alert's severity. Lower is worse.
    pub(super) fn rank(&self) -> usize {
        crate::severity::rank(self.alert.labels.get("severity").unwrap_or("warning"))
    }
}

/// The lines about one fault with which the text of a message begins.
#[derive(Clone, Debug)]
pub(super) struct Headline {
    pub(super) text: String,
    pub(super) advice: Option<&'static str>,
    /// The rank of the fault's severity. A fault that has ended comes last.
    pub(super) rank: usize,
    /// Whether the fault was not yet announced.
    pub(super) is_news: bool,
}

impl Headline {
    pub(super) fn firing(diagnosis: Diagnosis<'_>, rank: usize, is_news: bool) -> Headline {
        Headline { text: diagnosis.text.to_owned(), advice: diagnosis.advice(), rank, is_news }
    }

    pub(super) fn resolved(text: &str) -> Headline {
        Headline {
            text: format!("[RESOLVED] {text}"),
            advice: None,
            rank: usize::MAX,
            is_news: false,
        }
    }
}

/// The changes to one rule group since its previous message.
#[derive(Clone, Debug)]
pub(super) struct GroupChange {
    pub(super) file: Arc<str>,
    pub(super) group: Arc<str>,
    pub(super) headlines: Vec<Headline>,
    /// The alerts that started firing or resolved, or whose diagnosis is news.
    pub(super) changed: Vec<ReportedAlert>,
    /// The alerts that were already firing and still are.
    pub(super) still_firing: Vec<ReportedAlert>,
    /// The base URL for links in notifications.
    pub(super) external_url: Arc<str>,
}

/// An alert in the format of Alertmanager's API.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct PostableAlert {
    #[serde(serialize_with = "serialize_labels")]
    pub(super) labels: Labels,
    #[serde(serialize_with = "serialize_labels", skip_serializing_if = "Labels::is_empty")]
    pub(super) annotations: Labels,
    #[serde(rename = "startsAt", serialize_with = "serialize_time")]
    pub(super) starts_ms: i64,
    #[serde(rename = "endsAt", serialize_with = "serialize_time")]
    pub(super) ends_ms: i64,
    #[serde(rename = "generatorURL", serialize_with = "serialize_text")]
    pub(super) generator_url: Arc<str>,
    #[serde(skip)]
    pub(super) is_resolved: bool,
}

fn serialize_text<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(text)
}

/// Returns the annotations for Alertmanager, whose receivers show the `summary`. Its first line is
/// the diagnosis, if there is one.
pub(super) fn with_diagnosis_in_summary(annotations: &Labels) -> Labels {
    let Some(Diagnosis { text, .. }) = Diagnosis::of(annotations) else {
        return annotations.clone();
    };
    let lines: Vec<_> = [text].into_iter().chain(annotations.get("summary")).collect();
    annotations.with("summary", &lines.join("\n"))
}

/// Returns the time at which an alert started firing.
pub(super) fn fired_ms(alert: &Alert) -> i64 {
    alert.fired_at_ms.unwrap_or(alert.active_at_ms)
}

/// Returns the start of the incident of `alert`. If the clock was set back so far that the start
/// would follow `ends_ms`, which Alertmanager rejects, returns the alert's adjusted time instead.
pub(super) fn starts_ms(alert: &Alert, incident: &Incident, ends_ms: Option<i64>) -> i64 {
    let starts_ms = incident.identity.starts_ms;
    if ends_ms.is_some_and(|ends_ms| ends_ms < starts_ms) { fired_ms(alert) } else { starts_ms }
}

/// Returns `labels` together with `external_labels`, which identify the sender of an alert. If
/// both have a label of the same name, the value in `labels` is kept.
pub(super) fn with_external_labels(labels: &Labels, external_labels: &Labels) -> Labels {
    let missing = external_labels.iter().filter(|(name, _)| labels.get(name).is_none());
    missing.fold(labels.clone(), |labels, (name, value)| labels.with(name, value))
}
