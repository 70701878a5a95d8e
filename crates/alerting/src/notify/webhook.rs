//! The handler that posts messages in version 4 of Alertmanager's webhook format.

use super::alertmanager::serialize_labels;
use super::client::post;
use super::endpoint::Deliver;
use super::notification::{
    GroupChange, GroupMessage, Notification, ReportedAlert, starts_ms, with_external_labels,
};
use super::settings::DeliverySettings;
use crate::notify::limits::MAX_WEBHOOK_ALERTS;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_net::client::Client;
use tachometer_net::delivery::Outcome;
use tachometer_net::settings::Settings;
use tachometer_query::Labels;
use tachometer_query::calendar::rfc3339_millis;
use tachometer_support::fnv::fingerprint;
use tachometer_support::input::text::truncate;

/// A handler that POSTs JSON in version 4 of Alertmanager's webhook format, so existing receivers
/// work unchanged.
///
/// After each evaluation, one message is sent for every rule group in which an alert changed. It
/// contains the changed alerts and the group's other firing alerts, with these fields:
///
/// - `status` is `firing` as long as any alert in the group is firing.
/// - `groupLabels` identifies the rule file and the group, as `rule_file` and `rule_group`.
/// - `groupKey` is the same in every message for a group.
/// - `receiver` is the handler's name.
/// - `externalURL` comes from [`RuleSettings`](crate::rules::RuleSettings), as do the external
///   labels that are added to each alert.
/// - `truncatedAlerts` is the number of unchanged firing alerts that did not fit in the message.
/// - `text` is a human-readable summary. It is not part of Alertmanager's format. Slack and
///   Mattermost display this field, so you can use their incoming webhooks directly.
///
/// The alerts about one Raft cluster or BFT chain are sent together, in the group of the first of them,
/// and `text` begins with the diagnosis. Their later changes wait for the group's next message. That is
/// sent when the severity rises, a node or a cause has not been announced yet, or no alert has fired for
/// a minute, and at shutdown. A lower severity, and a change that no announced diagnosis explains, are
/// sent after five minutes.
///
/// Such an incident has the alerts with a diagnosis, and the other Raft and BFT alerts of the
/// components `consensus` and `network`. The first cause is sent at once, and so is lost data, a
/// violation of safety, and a cause that replaces another within 15 s of its announcement. A
/// further node or cause is sent after 10 s, if it is still or again diagnosed then. The return of
/// an earlier cause waits for the next message, unless that cause has not been diagnosed for five
/// minutes. These events also cause a message within 10 s:
///
/// - The cluster pages again after a minute without a page.
/// - Another Raft group of the cluster begins to page, and the cause is unknown.
/// - A Raft group or a chain that has paged for 15 s or more loses its quorum or halts.
/// - A Raft group that already pages fires a different page, and the cause is unknown. This does
///   not count if the group began to page, or had an outage, in the last minute.
///
/// If more than [`MAX_WEBHOOK_ALERTS`] alerts changed, they are split across several messages.
///
/// An alert keeps the group and the external labels with which it fired until it resolves. It is
/// also reported as resolved if a longer `for` makes it pending again.
///
/// Delivery is at least once: a message is sent again if its response is lost. If a message is
/// refused, its alerts are sent again after the longest [retry](Webhook::retry) delay, for as long
/// as they fire and are not accepted.
///
/// ```
/// use tachometer::notify::Webhook;
/// let handler = Webhook::new("https://pager.example.com/hook?key=hunter2").bearer_token("hunter2");
/// assert!(!format!("{handler:?}").contains("hunter2"));
/// ```
#[derive(Clone)]
pub struct Webhook {
    pub(super) url: String,
    pub(super) http: Settings,
    pub(super) delivery: DeliverySettings,
}

tachometer_net::http_settings!(Webhook);

// Omits the URL, because any part of it may be secret.
tachometer_engine::debug! { Webhook { http, delivery } }

impl Webhook {
    /// Creates a handler that posts to `url`, which has the form
    /// `http[s]://host[:port][/path][?query]`.
    pub fn new(url: impl Into<String>) -> Webhook {
        Webhook {
            url: url.into(),
            http: Settings::default(),
            delivery: DeliverySettings::default(),
        }
    }
}

/// Returns `change` without the reports that the webhook `key` accepted from an earlier process.
pub(super) fn without_repeats(change: &Arc<GroupChange>, key: &str) -> Arc<GroupChange> {
    let is_known = |reported: &ReportedAlert| {
        reported.is_repeat && reported.is_open_at(key) == reported.is_firing()
    };
    if !change.changed.iter().any(is_known) {
        return change.clone();
    }
    let mut change = GroupChange::clone(change);
    let known = change.changed.extract_if(.., |reported| is_known(reported));
    change.still_firing.extend(known.filter(ReportedAlert::is_firing));
    Arc::new(change)
}

/// Splits the changed alerts of a rule group into messages of at most `capacity` alerts. Any space
/// left in a message is filled with the group's other firing alerts.
pub(super) fn messages(
    change: &Arc<GroupChange>,
    capacity: usize,
) -> impl Iterator<Item = GroupMessage> {
    let max_len = capacity.clamp(1, MAX_WEBHOOK_ALERTS);
    (0..change.changed.len()).step_by(max_len).map(move |start| {
        let changed_range = start..change.changed.len().min(start + max_len);
        let still_firing_count = change.still_firing.len().min(max_len - changed_range.len());
        GroupMessage { change: change.clone(), changed_range, still_firing_count }
    })
}

/// Returns the function that posts messages. `receiver` is the name of the handler, and `key`
/// identifies the webhook in incidents.
pub(super) fn deliver_with(client: Client, receiver: String, key: Arc<str>) -> Deliver {
    Box::new(move |entries, timeout| {
        let [Notification::Group(message)] = entries else { return Outcome::Delivered };
        let outcome = post(&client, &Body::new(message, &receiver), timeout);
        if matches!(outcome, Outcome::Delivered) {
            for reported in message.alerts() {
                reported.incident.update(|progress| {
                    if reported.is_firing() {
                        progress.open_at.insert(key.to_string());
                    } else {
                        progress.open_at.remove(&*key);
                    }
                });
            }
        }
        outcome
    })
}

/// A request body, with Alertmanager's field names.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Body<'a> {
    receiver: &'a str,
    status: &'static str,
    alerts: Vec<WebhookAlert<'a>>,
    #[serde(serialize_with = "serialize_labels")]
    group_labels: Labels,
    #[serde(serialize_with = "serialize_labels")]
    common_labels: Labels,
    #[serde(serialize_with = "serialize_labels")]
    common_annotations: Labels,
    #[serde(rename = "externalURL")]
    external_url: &'a str,
    version: &'static str,
    group_key: String,
    truncated_alerts: usize,
    text: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct WebhookAlert<'a> {
    status: &'static str,
    #[serde(serialize_with = "serialize_labels")]
    labels: Labels,
    #[serde(serialize_with = "serialize_labels")]
    annotations: &'a Labels,
    starts_at: String,
    ends_at: String,
    #[serde(rename = "generatorURL")]
    generator_url: &'a str,
    fingerprint: String,
}

fn status(is_firing: bool) -> &'static str {
    if is_firing { "firing" } else { "resolved" }
}

impl<'a> Body<'a> {
    fn new(message: &'a GroupMessage, receiver: &'a str) -> Body<'a> {
        let change = &message.change;
        let alerts: Vec<_> = message.alerts().map(WebhookAlert::new).collect();
        let group_labels =
            Labels::new([("rule_file", &*change.file), ("rule_group", &*change.group)]);
        Body {
            receiver,
            status: status(message.is_group_firing()),
            common_labels: common_labels_of(alerts.iter().map(|alert| &alert.labels)),
            common_annotations: common_labels_of(alerts.iter().map(|alert| alert.annotations)),
            external_url: &change.external_url,
            version: "4",
            // Alertmanager's format is `ROUTE:LABELS`, in which the root route is `{}`.
            group_key: format!("{{}}:{group_labels}"),
            group_labels,
            truncated_alerts: change.still_firing.len() - message.still_firing_count,
            text: summary(message, &alerts),
            alerts,
        }
    }
}

impl<'a> WebhookAlert<'a> {
    fn new(reported: &'a ReportedAlert) -> WebhookAlert<'a> {
        let alert = &reported.alert;
        let labels = with_external_labels(&alert.labels, &reported.incident.identity.sender);
        WebhookAlert {
            status: status(reported.is_firing()),
            fingerprint: fingerprint(labels.iter().flat_map(|(name, value)| [name, value])),
            labels,
            annotations: &alert.annotations,
            starts_at: rfc3339_millis(starts_ms(alert, &reported.incident, alert.resolved_at_ms)),
            // Alertmanager writes an unknown time as Go's zero time.
            ends_at: alert.resolved_at_ms.map_or("0001-01-01T00:00:00Z".to_owned(), rfc3339_millis),
            generator_url: &reported.generator_url,
        }
    }
}

/// Returns a summary in Slack's message format, up to a fixed number of lines: the diagnoses with
/// their advice, one line for each rule whose alerts they explain, and one for each other alert.
/// `alerts` are those of `message`.
fn summary(message: &GroupMessage, alerts: &[WebhookAlert<'_>]) -> String {
    // Slack truncates messages at 40,000 characters. These limits keep the summary shorter, even if
    // escaping makes each line five times as long (`&` becomes `&amp;`).
    const MAX_LINES: usize = 20;
    const MAX_LINE_BYTES: usize = 380;
    let (mut explained, mut others) = (BTreeMap::<_, (_, usize)>::new(), Vec::new());
    for (reported, alert) in message.alerts().zip(alerts) {
        if let Some(fault) = &reported.fault {
            let key = (alert.status, reported.rank(), fault, alert.labels.get("alertname"));
            match explained.get_mut(&key) {
                Some((_, more)) => *more += 1,
                None => _ = explained.insert(key, (alert, 0)),
            }
        } else {
            others.push((alert, 0));
        }
    }
    let headlines = message.change.headlines.iter();
    let headlines = headlines.flat_map(|headline| [Some(&*headline.text), headline.advice]);
    let mut lines: Vec<_> = headlines.flatten().take(MAX_LINES).map(str::to_owned).collect();
    let mut entries = explained.into_values().chain(others);
    lines.extend(entries.by_ref().take(MAX_LINES - lines.len()).map(alert_line));
    let omitted: usize = entries.map(|(_, more)| more + 1).sum();
    if omitted > 0 {
        lines.push(format!("and {omitted} more"));
    }
    // Escape Slack's markup, so that a label cannot notify a whole channel or forge a link.
    let escape = |line: &String| {
        let line = truncate(line, MAX_LINE_BYTES).replace(char::is_control, " ");
        line.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
    };
    lines.iter().map(escape).collect::<Vec<_>>().join("\n")
}

/// Describes an alert that stands for `more` others too.
fn alert_line((alert, more): (&WebhookAlert<'_>, usize)) -> String {
    let name = alert.labels.get("alertname").unwrap_or_default();
    let description =
        ["summary", "description"].into_iter().find_map(|key| alert.annotations.get(key));
    let description = description.map_or(String::new(), |description| format!(": {description}"));
    let labels = alert.labels.iter().filter(|(label, _)| *label != "alertname");
    let labels: Vec<_> = labels.map(|(label, value)| format!("{label}={value}")).collect();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("[{}] {name}{description} ({}){more}", alert.status.to_uppercase(), labels.join(", "))
}

/// Returns the labels that all the sets have in common.
fn common_labels_of<'a>(mut label_sets: impl Iterator<Item = &'a Labels>) -> Labels {
    let Some(first) = label_sets.next() else { return Labels::empty() };
    let mut common: Vec<(&str, &str)> = first.iter().collect();
    for labels in label_sets {
        common.retain(|(name, value)| labels.get(name) == Some(value));
    }
    Labels::new(common)
}
