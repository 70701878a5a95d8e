//! The report types, which describe the state and the issues of the node and its components, and
//! their JSON form.

use super::check::unix_ms;
use crate::health::limits::MAX_HEALTH_TEXT_BYTES;
use serde::ser::SerializeStruct as _;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use tachometer_engine::diagnostics::Degradation;
use tachometer_support::input::text::truncate;

/// The health state of a component. States are ordered by severity, so the worst compares greatest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HealthState {
    /// There are no known problems, and the data is fresh.
    #[default]
    Healthy,
    /// The component works but needs attention.
    Warning,
    /// The component is only partly working.
    Critical,
    /// The component does not work, or its state cannot be determined.
    Failing,
}

impl HealthState {
    /// Returns the lowercase name of the state, as used in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            HealthState::Healthy => "healthy",
            HealthState::Warning => "warning",
            HealthState::Critical => "critical",
            HealthState::Failing => "failing",
        }
    }

    /// Returns the value used in `tachometer_health_state`, from 0 for healthy to 3 for failing.
    pub fn level(self) -> u8 {
        self as u8
    }
}

impl fmt::Display for HealthState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The health of the node at one point in time.
///
/// In JSON, times are seconds since the Unix epoch and durations are seconds. See
/// [`to_json`](HealthReport::to_json).
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct HealthReport {
    /// The state of the worst component. This is [`Failing`](HealthState::Failing) until the
    /// engine, every check and any expected rules have produced a first result.
    pub status: HealthState,
    /// The state of the engine: `running`, `by hand` (manual clock), `starting`, `late`, `died` or
    /// `stopped`.
    #[serde(rename = "state")]
    pub engine: &'static str,
    /// A one-line description of what is wrong, or `None` if nothing is.
    pub why: Option<String>,
    /// Whether the node is ready: all first results have arrived, and the status is better than
    /// [`HealthBuilder::unready_from`](super::HealthBuilder::unready_from). Readiness is not
    /// affected by degraded monitoring, or by rules that fail or are overdue.
    pub ready: bool,
    /// Whether `/health` returns status 200.
    #[serde(skip)]
    pub ok: bool,
    /// The time the current status began, in milliseconds since the Unix epoch. Serialized as
    /// `since`, in seconds.
    #[serde(rename = "since", serialize_with = "seconds")]
    pub since_ms: i64,
    /// The time the report was requested, in milliseconds since the Unix epoch. Serialized as
    /// `generated_at`, in seconds.
    #[serde(rename = "generated_at", serialize_with = "seconds")]
    pub generated_at_ms: i64,
    /// The sequence number of the engine's latest snapshot.
    pub generation: Option<u64>,
    /// The age of the engine's latest snapshot.
    #[serde(rename = "age_seconds", serialize_with = "optional_duration")]
    pub age: Option<Duration>,
    /// The expected interval between snapshots.
    #[serde(rename = "interval_seconds", serialize_with = "optional_duration")]
    pub interval: Option<Duration>,
    /// A summary of the last rule evaluation, if rules are evaluated.
    pub rules: Option<RulesReport>,
    /// The problems that degrade monitoring, oldest first. Each is also a warning of the `metrics`
    /// component. The list is omitted from the JSON if it is empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub degraded: Vec<DegradationReport>,
    /// The diagnoses of the firing alerts about a Raft cluster, the most important first. The list
    /// is empty in the JSON summary that clients without credentials receive.
    pub diagnoses: Vec<DiagnosisReport>,
    /// What could not be checked in a cluster, each with the call, the series or the setting that would
    /// show it. This does not affect the status. It is omitted from the JSON if it is empty, and from
    /// the summary.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<String>,
    /// The components, sorted by name. They are omitted from the JSON summary that clients without
    /// credentials receive.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub components: Vec<ComponentReport>,
}

/// The node and the cause behind alerts about a Raft cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DiagnosisReport {
    /// The Raft ID of the faulty node, or `None` if the evidence points to no single node.
    pub node: Option<String>,
    /// The `instance` label of that node's process, if it has one.
    pub instance: Option<String>,
    /// The cause, such as `down`, `paused`, `disk`, `state_machine` or `network`. It is `unknown`
    /// if the evidence does not decide.
    pub cause: String,
    /// One sentence with the node, the cause and the evidence.
    pub text: String,
    /// The consensus groups that its alerts name, such as `orders/7` or `topic=orders, partition=7`.
    /// It has at most [`MAX_HEALTH_ISSUES`](crate::health::limits::MAX_HEALTH_ISSUES) entries,
    /// and is omitted from the JSON if it is empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// Whether the alerts are also about groups that `groups` lacks, because of that limit or
    /// because they share their series. It is omitted from the JSON if it is `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_more_groups: bool,
}

/// A problem that degrades monitoring: data is dropped, or rules cannot be evaluated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DegradationReport {
    /// The affected part: `engine`, `history`, `rules`, `push`, `notify`, `source` or `http`.
    pub part: &'static str,
    /// A description of the problem. It is omitted from the JSON summary that clients without
    /// credentials receive.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub what: String,
    /// The time the problem began, in milliseconds since the Unix epoch. Serialized as `since`, in
    /// seconds.
    #[serde(rename = "since", serialize_with = "seconds")]
    pub since_ms: i64,
}

impl DegradationReport {
    pub(super) fn new(degradation: &Degradation) -> DegradationReport {
        DegradationReport {
            part: degradation.part.as_str(),
            what: truncate_text(&degradation.what),
            since_ms: unix_ms(degradation.since),
        }
    }
}

/// A summary of the last rule evaluation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct RulesReport {
    /// The time of the evaluation, in milliseconds since the Unix epoch. Serialized as
    /// `evaluated_at`, in seconds.
    #[serde(rename = "evaluated_at", serialize_with = "seconds")]
    pub evaluated_at_ms: i64,
    /// The time elapsed since the evaluation.
    #[serde(rename = "age_seconds", serialize_with = "duration")]
    pub age: Duration,
    /// The number of firing alerts that affect health.
    pub firing: usize,
    /// The number of pending alerts.
    pub pending: usize,
    /// The number of firing alerts that are silenced.
    pub silenced: usize,
    /// The number of firing alerts that are only informational.
    pub informational: usize,
    /// The number of rules that could not be evaluated.
    pub failing_rules: usize,
    /// The number of alerts with an unknown severity. They are treated as warnings.
    pub unknown_severities: usize,
    /// The number of alerts whose component would exceed the component limit. They are attributed
    /// to the component named `other`.
    pub components_left_out: usize,
}

/// The health of a component.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct ComponentReport {
    /// The component's name.
    pub name: String,
    /// The worst state among the component's issues and checks.
    pub state: HealthState,
    /// Whether nothing is known about the component: it has no checks and no alerts, and each of
    /// its alerting rules fails or lacks data. The component's `state` is then `"unknown"` in JSON,
    /// and does not affect the overall status. This field is omitted from JSON if it is `false`.
    pub no_data: bool,
    /// The time the current state began, in milliseconds since the Unix epoch. Serialized as
    /// `since`, in seconds.
    pub since_ms: i64,
    /// The current issues, worst first and then oldest first. Like the other lists of issues, it
    /// has at most [`MAX_HEALTH_ISSUES`](crate::health::limits::MAX_HEALTH_ISSUES) entries.
    pub issues: Vec<Issue>,
    /// The number of issues omitted from `issues`.
    pub issues_left_out: usize,
    /// The pending alerts. They do not affect the state.
    pub pending: Vec<Issue>,
    /// The number of alerts omitted from `pending`.
    pub pending_left_out: usize,
    /// The firing alerts that are silenced. They do not affect the state.
    pub silenced: Vec<Issue>,
    /// The number of alerts omitted from `silenced`.
    pub silenced_left_out: usize,
    /// The firing alerts with an informational severity. They do not affect the state.
    pub informational: Vec<Issue>,
    /// The number of alerts omitted from `informational`.
    pub informational_left_out: usize,
    /// The component's health checks.
    pub checks: Vec<CheckReport>,
}

impl Serialize for ComponentReport {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        // Twelve fields are always written, and `no_data` only if it is set.
        let mut out = out.serialize_struct("ComponentReport", 12 + usize::from(self.no_data))?;
        out.serialize_field("name", &self.name)?;
        if self.no_data {
            out.serialize_field("state", "unknown")?;
            out.serialize_field("no_data", &true)?;
        } else {
            out.serialize_field("state", &self.state)?;
        }

        out.serialize_field("since", &(self.since_ms as f64 / 1_000.0))?;
        out.serialize_field("issues", &self.issues)?;
        out.serialize_field("issues_left_out", &self.issues_left_out)?;
        out.serialize_field("pending", &self.pending)?;
        out.serialize_field("pending_left_out", &self.pending_left_out)?;
        out.serialize_field("silenced", &self.silenced)?;
        out.serialize_field("silenced_left_out", &self.silenced_left_out)?;
        out.serialize_field("informational", &self.informational)?;
        out.serialize_field("informational_left_out", &self.informational_left_out)?;
        out.serialize_field("checks", &self.checks)?;
        out.end()
    }
}

/// The latest result of a health check.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct CheckReport {
    /// The check's name.
    pub name: String,
    /// The state that the check contributes to its component, or `None` until it first returns or
    /// times out.
    pub state: Option<HealthState>,
    /// A description of the problem, or an empty string if there is none.
    pub what: String,
    /// The time the current state began, in milliseconds since the Unix epoch. Serialized as
    /// `since`, in seconds.
    #[serde(rename = "since", serialize_with = "optional_seconds")]
    pub since_ms: Option<i64>,
    /// The measured value.
    #[serde(serialize_with = "optional_number")]
    pub value: Option<f64>,
    /// The threshold that the value was compared with.
    pub threshold: Option<Threshold>,
    /// The time the check last returned, in milliseconds since the Unix epoch. Serialized as
    /// `answered_at`, in seconds.
    #[serde(rename = "answered_at", serialize_with = "optional_seconds")]
    pub answered_at_ms: Option<i64>,
    /// The duration of the last completed run.
    #[serde(rename = "took_seconds", serialize_with = "optional_duration")]
    pub took: Option<Duration>,
    /// The number of times the check was started.
    pub runs: u64,
    /// The number of times the check timed out.
    pub timeouts: u64,
    /// The number of times the check panicked.
    pub panics: u64,
}

impl HealthReport {
    /// Serializes the report as a single line of JSON, as served at `/health`.
    pub fn to_json(&self) -> String {
        // Cannot fail: the report holds only strings, numbers and maps with string keys.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Returns the component with the given name.
    pub fn component(&self, name: &str) -> Option<&ComponentReport> {
        self.components.iter().find(|component| component.name == name)
    }
}

/// A problem with a component. Strings are truncated at
/// [`MAX_HEALTH_TEXT_BYTES`](crate::health::limits::MAX_HEALTH_TEXT_BYTES).
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Issue {
    /// A human-readable description. For an alert, this is its `summary` annotation, falling back
    /// to `description` and then to its name.
    pub what: String,
    /// The state that the issue contributes to its component. For a pending or silenced alert, this
    /// is the state that it would contribute if it were firing and not silenced. For an
    /// informational alert, this is `Healthy`.
    pub state: HealthState,
    /// The time the issue began, in milliseconds since the Unix epoch. For an alert, this is when
    /// its condition began to hold. Serialized as `since`, in seconds.
    #[serde(rename = "since", serialize_with = "seconds")]
    pub since_ms: i64,
    /// The expression's value when the condition last held, or the value that the check measured.
    /// In JSON, NaN and infinities are the strings `"NaN"`, `"+Inf"` and `"-Inf"`.
    #[serde(serialize_with = "optional_number")]
    pub value: Option<f64>,
    /// The threshold that the value was compared with.
    pub threshold: Option<Threshold>,
    /// The alert's labels, except for `alertname`, `component` and `severity`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The rule that raised the issue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<IssueRule>,
    /// The name of the check that raised the issue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
}

/// A threshold that a value was compared with.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Threshold {
    /// The comparison that is true while the issue is active, such as `">"`.
    pub operator: &'static str,
    /// The threshold value. It is serialized like [`Issue::value`].
    #[serde(serialize_with = "number")]
    pub value: f64,
}

/// The rule that raised an issue.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct IssueRule {
    /// The name of the rule's group.
    pub group: String,
    /// The name of the alert or of the recorded metric.
    pub name: String,
    /// The rule's expression.
    pub expression: String,
    /// The alert's `severity` label, unmodified.
    pub severity: Option<String>,
}

impl Issue {
    /// Creates an issue without labels, a rule or a check.
    pub(super) fn new(what: &str, state: HealthState, since_ms: i64) -> Issue {
        Issue { what: truncate_text(what), state, since_ms, ..Issue::default() }
    }
}

/// Truncates `text` to [`MAX_HEALTH_TEXT_BYTES`], and appends `…` if anything was removed.
pub(super) fn truncate_text(text: &str) -> String {
    if text.len() <= MAX_HEALTH_TEXT_BYTES {
        return text.to_owned();
    }
    format!("{}…", truncate(text, MAX_HEALTH_TEXT_BYTES))
}

/// Serializes milliseconds as seconds.
fn seconds<S: Serializer>(ms: &i64, out: S) -> Result<S::Ok, S::Error> {
    out.serialize_f64(*ms as f64 / 1_000.0)
}

fn optional_seconds<S: Serializer>(ms: &Option<i64>, out: S) -> Result<S::Ok, S::Error> {
    ms.map(|ms| ms as f64 / 1_000.0).serialize(out)
}

/// Serializes a duration as seconds.
fn duration<S: Serializer>(duration: &Duration, out: S) -> Result<S::Ok, S::Error> {
    out.serialize_f64(duration.as_secs_f64())
}

fn optional_duration<S: Serializer>(
    duration: &Option<Duration>,
    out: S,
) -> Result<S::Ok, S::Error> {
    duration.map(|duration| duration.as_secs_f64()).serialize(out)
}

fn optional_number<S: Serializer>(value: &Option<f64>, out: S) -> Result<S::Ok, S::Error> {
    match value {
        Some(value) => number(value, out),
        None => out.serialize_none(),
    }
}

/// Serializes NaN and infinities as strings, because JSON has no such numbers.
fn number<S: Serializer>(value: &f64, out: S) -> Result<S::Ok, S::Error> {
    match *value {
        value if value.is_finite() => out.serialize_f64(value),
        value if value.is_nan() => out.serialize_str("NaN"),
        f64::INFINITY => out.serialize_str("+Inf"),
        _ => out.serialize_str("-Inf"),
    }
}
