//! Webhooks, in the shape of Alertmanager's, version 4: what takes those takes these.

use super::alertmanager::as_map;
use super::client::post;
use super::notice::{Change, Told, starts_ms, with_external};
use super::pace::Pace;
use super::queue::{Message, Notification};
use super::worker::{Deliver, Outcome};
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tachometer_input::text::truncate;
use tachometer_limits::MAX_WEBHOOK_ALERTS;
use tachometer_net::client::Client;
use tachometer_net::settings::Settings;
use tachometer_query::Labels;
use tachometer_query::calendar::rfc3339_millis;
use tachometer_rules::AlertState;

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
/// - `externalURL` comes from [`RuleSettings`](tachometer_rules::RuleSettings), as do the external
///   labels that are added to each alert.
/// - `truncatedAlerts` is the number of unchanged firing alerts that did not fit in the message.
/// - `text` is a summary for people. It is not part of Alertmanager's format, and lets you use the
///   URL of a Slack or Mattermost incoming webhook.
///
/// If more than [`MAX_WEBHOOK_ALERTS`] alerts changed, they are split across several messages.
///
/// Delivery is at least once: a message is sent again if its response is lost.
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
    pub(super) pace: Pace,
}

tachometer_net::http_settings!(Webhook);

// Omits the URL, because any part of it may be secret.
tachometer_engine::debug! { Webhook { http, pace } }

impl Webhook {
    /// Creates a handler that posts to `url`, which has the form
    /// `http[s]://host[:port][/path][?query]`.
    pub fn new(url: impl Into<String>) -> Webhook {
        Webhook { url: url.into(), http: Settings::default(), pace: Pace::default() }
    }
}

/// A change in messages of at most `bound` alerts.
pub(super) fn messages(change: &Arc<Change>, bound: usize) -> impl Iterator<Item = Message> {
    let most = bound.clamp(1, MAX_WEBHOOK_ALERTS);
    (0..change.changed.len()).step_by(most).map(move |from| {
        let to = change.changed.len().min(from + most);
        let others = change.others.len().min(most - (to - from));
        Message { change: change.clone(), changed: from..to, others }
    })
}

#[derive(Debug)]
pub(super) struct Sender {
    pub(super) client: Client,
    pub(super) receiver: String,
}

impl Deliver for Sender {
    fn deliver(&mut self, entries: &[Notification], limit: Duration) -> Outcome {
        let Some(Notification::Group(message)) = entries.first() else { return Outcome::Arrived };
        match serde_json::to_vec(&Body::new(message, &self.receiver)) {
            Ok(body) => post(&self.client, &body, limit),
            Err(error) => Outcome::Refused { said: error.to_string(), apart: false },
        }
    }
}

/// In Alertmanager's words.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Body<'a> {
    receiver: &'a str,
    status: &'static str,
    alerts: Vec<Item<'a>>,
    #[serde(serialize_with = "as_map")]
    group_labels: Labels,
    #[serde(serialize_with = "as_map")]
    common_labels: Labels,
    #[serde(serialize_with = "as_map")]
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
struct Item<'a> {
    status: &'static str,
    #[serde(serialize_with = "as_map")]
    labels: Labels,
    #[serde(serialize_with = "as_map")]
    annotations: &'a Labels,
    starts_at: String,
    ends_at: String,
    #[serde(rename = "generatorURL")]
    generator_url: &'a str,
    fingerprint: String,
}

fn status(fires: bool) -> &'static str {
    if fires { "firing" } else { "resolved" }
}

impl<'a> Body<'a> {
    fn new(message: &'a Message, receiver: &'a str) -> Body<'a> {
        let change = &message.change;
        let changed = change.changed.get(message.changed.clone()).unwrap_or_default();
        let others = change.others.get(..message.others).unwrap_or_default();
        let item = |told: &'a Told| Item::new(told, &change.external_labels);
        let alerts: Vec<Item<'_>> = changed.iter().chain(others).map(item).collect();
        let group_labels =
            Labels::new([("rule_file", &*change.file), ("rule_group", &*change.group)]);
        Body {
            receiver,
            status: status(message.fires()),
            common_labels: common(alerts.iter().map(|item| &item.labels)),
            common_annotations: common(alerts.iter().map(|item| item.annotations)),
            external_url: &change.external_url,
            version: "4",
            group_key: format!("{{}}:{group_labels}"),
            group_labels,
            truncated_alerts: change.others.len() - others.len(),
            text: summary(&alerts),
            alerts,
        }
    }
}

impl<'a> Item<'a> {
    fn new(told: &'a Told, external: &Labels) -> Item<'a> {
        let alert = &told.alert;
        let labels = with_external(&alert.labels, external);
        Item {
            status: status(alert.state == AlertState::Firing),
            fingerprint: fingerprint(&labels),
            labels,
            annotations: &alert.annotations,
            starts_at: rfc3339_millis(starts_ms(alert)),
            // Alertmanager's word for a time that is not yet known: Go's first one.
            ends_at: alert.resolved_at_ms.map_or("0001-01-01T00:00:00Z".to_owned(), rfc3339_millis),
            generator_url: &told.generator_url,
        }
    }
}

/// One line for each of the first alerts, in Slack's message format.
fn summary(alerts: &[Item<'_>]) -> String {
    // Slack truncates messages at 40,000 characters.
    const LINES: usize = 20;
    const LINE_BYTES: usize = 380;
    let line = |item: &Item<'_>| {
        let name = item.labels.get("alertname").unwrap_or_default();
        let about =
            ["summary", "description"].into_iter().find_map(|key| item.annotations.get(key));
        let others = item.labels.iter().filter(|(label, _)| *label != "alertname");
        let labels: Vec<_> = others.map(|(label, value)| format!("{label}={value}")).collect();
        let about = about.map_or(String::new(), |about| format!(": {about}"));
        let line =
            format!("[{}] {name}{about} ({})", item.status.to_uppercase(), labels.join(", "));
        // Unescaped, a label could mention a whole channel or forge a link.
        let line = truncate(&line, LINE_BYTES).replace(char::is_control, " ");
        line.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
    };
    let mut lines: Vec<_> = alerts.iter().take(LINES).map(line).collect();
    if alerts.len() > LINES {
        lines.push(format!("and {} more", alerts.len() - LINES));
    }
    lines.join("\n")
}

/// What all of them have.
fn common<'a>(mut all: impl Iterator<Item = &'a Labels>) -> Labels {
    let Some(first) = all.next() else { return Labels::empty() };
    let mut common: Vec<(&str, &str)> = first.iter().collect();
    for labels in all {
        common.retain(|(name, value)| labels.get(name) == Some(value));
    }
    Labels::new(common)
}

/// The number by which Alertmanager knows an alert: FNV-1a of its labels, each name and value with a byte 255 behind
/// it.
fn fingerprint(labels: &Labels) -> String {
    tachometer_input::text::fingerprint(labels.iter().flat_map(|(name, value)| [name, value]))
}
