//! The handler that posts alerts to Alertmanager's v2 API.

use super::client::post;
use super::endpoint::Deliver;
use super::notification::Notification;
use super::settings::DeliverySettings;
use crate::notify::limits::DEFAULT_NOTIFY_RESEND_DELAY;
use serde::Serializer;
use std::borrow::Borrow;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_net::client::Client;
use tachometer_net::delivery::{Outcome, Reason};
use tachometer_net::settings::Settings;
use tachometer_net::url::Url;
use tachometer_query::Labels;
use tachometer_query::calendar::rfc3339_millis;

/// A handler that sends alerts to Alertmanager (API v2), which groups, inhibits, routes and repeats
/// notifications.
///
/// As in Prometheus, a firing alert is resent after each
/// [`resend_delay`](Alertmanager::resend_delay), and a resolved alert is resent for 15 minutes. If
/// resending stops, Alertmanager resolves a firing alert after four times the resend delay or four
/// times the rule group's evaluation interval, whichever is longer.
///
/// For a cluster, list every member. Each member has its own queue and thread and receives every
/// alert. The members agree among themselves on which of them sends a notification. Alerts stay
/// queued while a member is down, and a resent alert replaces its queued copy.
///
/// The external labels of [`RuleSettings`](crate::rules::RuleSettings) are added to each alert
/// that lacks them, as are the labels that [identify the
/// process](super::NotifierBuilder::external_label). An alert's `generatorURL` begins with the
/// external URL of `RuleSettings`. It contains the rule's expression as written, whereas Prometheus
/// reformats the expression.
///
/// The diagnosis of a Raft cluster becomes the first line of the annotation `summary`. An alert is
/// resent at once if its diagnosis names another node or cause.
///
/// ```
/// use std::time::Duration;
/// use tachometer::notify::Alertmanager;
/// let handler = Alertmanager::new(["http://am-1:9093/prefix", "http://am-2:9093/prefix"])
///     .basic_auth("node", "hunter2")
///     .resend_delay(Duration::from_secs(30));
/// assert!(!format!("{handler:?}").contains("hunter2"));
/// ```
#[derive(Clone, Debug)]
pub struct Alertmanager {
    pub(super) urls: Vec<String>,
    pub(super) resend_delay: Duration,
    pub(super) http: Settings,
    pub(super) delivery: DeliverySettings,
}

tachometer_net::http_settings!(Alertmanager);

impl Alertmanager {
    /// Creates a handler for the Alertmanagers at `urls`. Each URL has the form
    /// `http[s]://host[:port][/prefix]`, without `/api/v2/alerts`.
    pub fn new<U: Into<String>>(urls: impl IntoIterator<Item = U>) -> Alertmanager {
        Alertmanager {
            urls: urls.into_iter().map(Into::into).collect(),
            resend_delay: DEFAULT_NOTIFY_RESEND_DELAY,
            http: Settings::default(),
            delivery: DeliverySettings::default(),
        }
    }

    /// Sets how long to wait before resending an alert. The default is one minute.
    #[must_use]
    pub fn resend_delay(mut self, delay: Duration) -> Self {
        self.resend_delay = delay;
        self
    }

    /// Returns the URL of each Alertmanager's alerts API.
    pub(super) fn api_urls(&self) -> Result<Vec<Url>, Error> {
        if self.urls.is_empty() {
            let reason = "the list is empty; give one URL for each Alertmanager".to_owned();
            return Err(Error::InvalidSetting { setting: "urls", reason });
        }
        let to_api_url = |text: &String| {
            let mut url = Url::parse_setting(text)?;
            if url.query.is_some() {
                let reason = "the URL of an Alertmanager must not have a query".to_owned();
                return Err(Error::InvalidSetting { setting: "url", reason });
            }
            url.path = format!("{}/api/v2/alerts", url.path.trim_end_matches('/'));
            Ok(url)
        };
        self.urls.iter().map(to_api_url).collect()
    }
}

/// Returns the function that posts alerts to one Alertmanager.
pub(super) fn deliver_with(client: Client) -> Deliver {
    Box::new(move |entries, timeout| {
        let alerts = entries.iter().filter_map(|entry| match entry {
            Notification::Alert(alert) => Some(&**alert),
            _ => None,
        });
        match post(&client, &alerts.collect::<Vec<_>>(), timeout) {
            // The cause may be a single alert or the size of the batch, so the alerts may be
            // accepted if they are sent separately.
            Outcome::Dropped { reason: Reason::Invalid, message } if entries.len() > 1 => {
                Outcome::Resend { message }
            }
            outcome => outcome,
        }
    })
}

/// Serializes labels as a JSON object.
pub(super) fn serialize_labels<S: Serializer>(
    labels: &impl Borrow<Labels>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(labels.borrow().iter())
}

/// Serializes a Unix time in milliseconds as RFC 3339 text.
pub(super) fn serialize_time<S: Serializer>(
    time_ms: &i64,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&rfc3339_millis(*time_ms))
}
