//! The data of a process that one screen shows.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use tachometer_alerting::severity::usual_name;
use tachometer_support::late::late_seconds;

use super::slowest::Operation;
use super::validators::Validator;
use crate::time::unix_now;

/// How long the process may take to respond before it is shown as unresponsive.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
/// If the engine's clock is manual and lags real time by more than this, the data is shown as a
/// history that has ended (see `tacho open`), rather than as a live process.
const MAX_LIVE_LAG: Duration = Duration::from_secs(3);
/// The Unix time at which the year 9999 ends. If the process reports a later time, that time is
/// ignored, because it cannot be formatted and may overflow a `SystemTime`.
const MAX_REPORTED_TIME: Duration = Duration::from_secs(253_402_300_799);

/// The result of one poll.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub url: String,
    /// The error of the last poll, if it failed.
    pub poll_error: Option<String>,
    /// The time since a poll last succeeded or failed.
    pub since_last_response: Duration,
    pub health: Health,
    pub alerts: Vec<Alert>,
    /// The reason why the alerts could not be read.
    pub alerts_error: Option<String>,
    /// The titles of the tabs, starting with the overview.
    pub tabs: Vec<String>,
    /// The panels of the selected tab.
    pub panels: Vec<Panel>,
    /// The slowest operations of the time range, slowest first. Only the overview has them.
    pub slowest: Vec<Operation>,
    /// The validators of a chain, worst first. Only the overview has them.
    pub validators: Vec<Validator>,
    /// The result or error of the user's query.
    pub query_result: Option<Result<Panel, String>>,
}

/// The response of `/health`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Health {
    /// `healthy`, `warning`, `critical` or `failing`, or the engine's own status if it has no rules
    /// or checks.
    pub status: String,
    /// The engine's state: `running`, or `by hand` (a manual clock) under `tacho open`.
    pub state: String,
    /// A description of what is wrong, if anything is.
    #[serde(rename = "why")]
    pub reason: Option<String>,
    /// The sequence number of the latest snapshot.
    pub generation: Option<u64>,
    /// The time of the response, or the end of a history opened with `tacho open`, in Unix seconds.
    pub generated_at: Option<f64>,
    /// The age of the latest snapshot.
    pub age_seconds: Option<f64>,
    /// The interval between snapshots.
    pub interval_seconds: Option<f64>,
    pub components: Vec<Component>,
    /// The ways in which monitoring itself is impaired.
    pub degraded: Vec<Degradation>,
    /// Only present if the status takes the alerts into account.
    pub rules: Option<serde::de::IgnoredAny>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Degradation {
    #[serde(rename = "what")]
    pub description: String,
}

impl View {
    /// Returns the status to show. A healthy status is overridden if there are alerts that the
    /// process did not take into account, or if the data is stale or incomplete.
    pub fn status(&self) -> &str {
        let health = &self.health;
        if !["healthy", "ok", "degraded"].contains(&&*health.status) {
            return &health.status;
        }
        let is_problem =
            |alert: &&Alert| alert.state == "firing" && usual_name(&alert.severity) != "info";
        let ignored_alert =
            if health.rules.is_none() { self.alerts.iter().find(is_problem) } else { None };
        match ignored_alert {
            Some(alert) if ["page", "critical"].contains(&usual_name(&alert.severity)) => {
                "critical"
            }
            Some(_) => "warning",
            None if self.alerts_error.is_some() || health.is_stale() => "unknown",
            None if !health.degraded.is_empty() => "degraded",
            None if self.alerts.iter().any(|alert| alert.has_pending) => "pending",
            None => &health.status,
        }
    }

    /// Returns whether a response is overdue, because the process or the network has stalled.
    pub fn is_unresponsive(&self) -> bool {
        self.since_last_response > RESPONSE_TIMEOUT
    }
}

impl Health {
    /// Returns the process's current time, or the local time if it reported no valid one.
    pub fn now(&self) -> Duration {
        self.generated_at
            .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok())
            .filter(|&time| time <= MAX_REPORTED_TIME)
            .unwrap_or_else(unix_now)
    }

    /// Returns the end of an opened history and how long ago that was, or `None` for a live
    /// process.
    pub fn history_end(&self) -> Option<(SystemTime, Duration)> {
        let end = UNIX_EPOCH + self.now();
        let ago = SystemTime::now().duration_since(end).unwrap_or_default();
        (self.state == "by hand" && ago > MAX_LIVE_LAG).then_some((end, ago))
    }

    /// Returns whether the latest snapshot is more than three intervals old, and also more than
    /// three seconds old.
    pub fn is_stale(&self) -> bool {
        let interval = self.interval_seconds.unwrap_or(1.0);
        self.age_seconds.is_some_and(|age| age > late_seconds(interval.max(1.0)))
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Component {
    pub name: String,
    #[serde(rename = "state")]
    pub status: String,
    /// The pending alerts.
    pub pending: Vec<serde::de::IgnoredAny>,
}

impl Component {
    /// Returns the status, or `pending` if the component is healthy only until an alert fires.
    pub fn display_status(&self) -> &str {
        match &*self.status {
            "healthy" if !self.pending.is_empty() => "pending",
            status => status,
        }
    }
}

/// The pending or firing alerts of one cause, described by the first of them.
#[derive(Clone, Debug, PartialEq)]
pub struct Alert {
    pub name: String,
    /// The node that caused the alerts, if known.
    pub node: Option<String>,
    /// The number of other alerts with the same cause.
    pub other_alerts: usize,
    /// The number of consensus groups that are affected, or 0 if that is unknown.
    pub groups: usize,
    /// The names of those groups, if they are few.
    pub group_names: Vec<String>,
    /// Whether any of these alerts is pending.
    pub has_pending: bool,
    pub state: String,
    pub severity: String,
    pub summary: String,
    pub description: String,
    /// The process's sentence about the node and the cause, if it has one.
    pub diagnosis: Option<String>,
    /// What to do about the diagnosed cause.
    pub advice: Option<String>,
    /// The labels that all the alerts share, apart from name, severity and component. Empty if
    /// `node` is set.
    pub labels: String,
    /// The time since the cause reached its state and its severity.
    pub age: Option<Duration>,
}

/// A panel with its data.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Panel {
    pub title: String,
    pub unit: String,
    /// The type of chart, such as `lines`, `heatmap` or `timeline`.
    pub kind: String,
    pub thresholds: Vec<Threshold>,
    /// The value and name of each state, for a panel that plots states.
    pub states: Vec<(f64, String)>,
    pub lines: Vec<Line>,
    /// The number of series that were left out of `lines`, which holds only the worst series.
    pub omitted_series: usize,
    /// The error of a failed query.
    pub error: Option<String>,
}

/// The condition of the alert named `alert`, such as `> 1.0`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Threshold {
    pub alert: String,
    pub operator: String,
    pub value: f64,
}

impl Threshold {
    pub fn is_met(&self, value: f64) -> bool {
        match &*self.operator {
            ">" => value > self.value,
            ">=" => value >= self.value,
            "<" => value < self.value,
            "<=" => value <= self.value,
            _ => false,
        }
    }
}

/// A named series of evenly spaced values, with the newest last.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Line {
    pub name: String,
    pub points: Vec<Option<f64>>,
    /// An index into [`Panel::thresholds`], if the line plots an alert's expression.
    pub threshold: Option<usize>,
}

impl Panel {
    /// Whether an alert's threshold is met by the newest value of the line.
    pub fn exceeds_threshold(&self, line: &Line) -> bool {
        let threshold = line.threshold.and_then(|index| self.thresholds.get(index));
        threshold.zip(line.last()).is_some_and(|(threshold, value)| threshold.is_met(value))
    }

    /// Returns the unit of a line, which is normally the panel's unit.
    ///
    /// If the panel mixes alerts' lines with other lines, an alert's line is shown as a plain
    /// number, because its expression may have a different unit. In a heatmap, all lines have the
    /// panel's unit.
    pub fn unit_of(&self, line: &Line) -> &str {
        let has_plain_lines = self.lines.iter().any(|other| other.threshold.is_none());
        if line.threshold.is_some() && has_plain_lines && self.kind != "heatmap" {
            "number"
        } else {
            &self.unit
        }
    }
}

impl Line {
    /// Returns the newest value. NaN, such as a quantile of an empty histogram, counts as missing.
    pub fn last(&self) -> Option<f64> {
        self.points.last().copied().flatten().filter(|value| !value.is_nan())
    }
}
