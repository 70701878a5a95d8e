//! What a process says, as one page shows it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Deserialize;

/// How long an answer may take before that is said.
const SILENCE: Duration = Duration::from_secs(4);
/// An engine that is driven by hand, and that is no further behind, goes on.
const ENDED: Duration = Duration::from_secs(3);

/// All that was asked for, at one moment.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub url: String,
    /// Why there is nothing newer than this, if so.
    pub lost: Option<String>,
    /// How long nothing was heard, neither an answer nor that there is none.
    pub silence: Duration,
    pub health: Health,
    pub alerts: Vec<Alert>,
    /// The reason why the alerts could not be read.
    pub alerts_error: Option<String>,
    /// What can be looked at, in order: the headlines first.
    pub tabs: Vec<String>,
    /// The panels of the tab that was asked for.
    pub panels: Vec<Panel>,
    /// What the person's own expression came to, or what is wrong with it.
    pub answer: Option<Result<Panel, String>>,
}

/// What `/health` says.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Health {
    /// `healthy`, `warning`, `critical` or `failing`; of an engine without rules and checks, what the status is.
    pub status: String,
    /// The engine: `running`, or `by hand` where a history is shown that was opened.
    pub state: String,
    pub why: Option<String>,
    pub generation: Option<u64>,
    /// When it said so, in seconds since 1970: of a history that was opened, its end.
    pub generated_at: Option<f64>,
    pub age_seconds: Option<f64>,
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
    pub what: String,
}

impl View {
    /// The status to show. It is the process's own, unless that claims more than is known.
    pub fn status(&self) -> &str {
        let health = &self.health;
        if !["healthy", "ok", "degraded"].contains(&&*health.status) {
            return &health.status;
        }
        let is_problem = |alert: &&Alert| {
            alert.state == "firing" && !["none", "info"].contains(&&*alert.severity)
        };
        match self.alerts.iter().find(is_problem).filter(|_| health.rules.is_none()) {
            Some(alert) if ["page", "critical"].contains(&&*alert.severity) => "critical",
            Some(_) => "warning",
            None if self.alerts_error.is_some() || health.is_stale() => "unknown",
            None if !health.degraded.is_empty() => "degraded",
            None if self.alerts.iter().any(|alert| alert.has_pending) => "pending",
            None => &health.status,
        }
    }

    /// Whether an answer is late: the process stands still, or the network does.
    pub fn is_silent(&self) -> bool {
        self.silence > SILENCE
    }
}

impl Health {
    /// Now, as the process has it.
    pub fn now(&self) -> Duration {
        let own = self.generated_at.and_then(|at| Duration::try_from_secs_f64(at).ok());
        own.unwrap_or_else(|| SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
    }

    /// The end of a history that was opened, and how long ago it was: its engine has no thread.
    pub fn ended(&self) -> Option<(SystemTime, Duration)> {
        let end = UNIX_EPOCH + self.now();
        let ago = SystemTime::now().duration_since(end).unwrap_or_default();
        (self.state == "by hand" && ago > ENDED).then_some((end, ago))
    }

    /// Whether the newest data are older than they may be.
    pub fn is_stale(&self) -> bool {
        let interval = self.interval_seconds.unwrap_or(1.0);
        self.age_seconds.is_some_and(|age| age > (3.0 * interval).max(3.0))
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Component {
    pub name: String,
    #[serde(rename = "state")]
    pub status: String,
    /// Earlier releases report an unknown component as healthy, with this flag.
    pub no_data: bool,
}

impl Component {
    /// Its status, or `unknown` if it is healthy only because its rules have no data.
    pub fn shown(&self) -> &str {
        if self.no_data && self.status == "healthy" { "unknown" } else { &self.status }
    }
}

/// Alerts of one cause that are pending or fire, as the first of them tells it.
#[derive(Clone, Debug, PartialEq)]
pub struct Alert {
    pub name: String,
    /// The node that it comes from, if that is known.
    pub node: Option<String>,
    /// How many others have the same cause.
    pub others: usize,
    /// The number of consensus groups that are affected.
    pub groups: usize,
    /// Whether any alert of the cause is pending.
    pub has_pending: bool,
    pub state: String,
    pub severity: String,
    pub summary: String,
    /// Labels beside name and severity, of one without a node.
    pub labels: String,
    /// How long it has been so, in seconds.
    pub age: Option<f64>,
}

/// A panel with what it plots.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Panel {
    pub title: String,
    pub question: String,
    pub unit: String,
    pub kind: String,
    pub thresholds: Vec<Threshold>,
    pub states: Vec<(f64, String)>,
    pub lines: Vec<Line>,
    /// The number of further series that are not in `lines`, because they are not among the worst.
    pub omitted: usize,
    /// Why there are no lines, if that is an error.
    pub error: Option<String>,
}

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

/// A series: what it is called, and its values at even steps, the newest last.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Line {
    pub name: String,
    pub points: Vec<Option<f64>>,
    /// The threshold that is about it, by its number: the line is of an alert's own expression.
    pub threshold: Option<usize>,
}

impl Panel {
    /// Whether an alert's threshold is met by the newest value of the line.
    pub fn is_beyond(&self, line: &Line) -> bool {
        let threshold = line.threshold.and_then(|nth| self.thresholds.get(nth));
        threshold.zip(line.last()).is_some_and(|(threshold, value)| threshold.is_met(value))
    }

    /// In what the values of the line are: what an alert watches may be something else than the other lines are.
    pub fn unit_of(&self, line: &Line) -> &str {
        let has_others = self.lines.iter().any(|other| other.threshold.is_none());
        match line.threshold.is_some() && has_others && self.kind != "heatmap" {
            true => "number",
            false => &self.unit,
        }
    }
}

impl Line {
    pub fn last(&self) -> Option<f64> {
        self.points.last().copied().flatten()
    }
}
