//! A rule file, its groups and their rules. `read.rs` makes them of Prometheus's YAML, `write.rs` the YAML of them.

use super::error::RuleErrors;
use super::template::Template;
use std::time::Duration;
use tachometer_query::{Labels, METRIC_NAME, Query};

/// A rule file, read and checked.
///
/// ```
/// use tachometer::rules::RuleFile;
/// let file = RuleFile::parse("raft.yml", "
/// groups:
/// - name: raft
///   interval: 5s
///   rules:
///   - record: job:commits:rate1m
///     expr: sum by (job) (rate(raft_commits_total[1m]))
///   - alert: NoCommits
///     expr: job:commits:rate1m == 0
///     for: 30s
///     labels: {severity: critical}
///     annotations: {summary: 'nothing commits in {{ $labels.job }}'}
/// ")?;
/// assert_eq!(file.groups()[0].name(), "raft");
///
/// let error = RuleFile::parse("raft.yml", "groups: [{name: raft, rules: [{alert: A, expr: up, for: 5 minutes}]}]");
/// let error = error.unwrap_err().to_string();
/// assert!(error.starts_with(r#"raft.yml:1: group "raft", rule 1, "A": for: "5 minutes" is no duration"#), "{error}");
/// # Ok::<(), tachometer::rules::RuleErrors>(())
/// ```
#[derive(Clone, Debug)]
pub struct RuleFile {
    pub(crate) name: String,
    pub(crate) groups: Vec<Group>,
    pub(crate) expanded_bytes: usize,
}

/// Rules that are evaluated together, one after the other.
#[derive(Clone, Debug)]
pub struct Group {
    pub(crate) name: String,
    pub(crate) interval: Option<Duration>,
    pub(crate) query_offset: Option<Duration>,
    pub(crate) limit: u64,
    /// Its rules have them, too.
    pub(crate) labels: Vec<(String, String)>,
    pub(crate) rules: Vec<Rule>,
}

/// One rule.
#[derive(Clone, Debug)]
pub struct Rule {
    pub(crate) name: String,
    pub(crate) query: Query,
    /// The expression as Prometheus's API shows it.
    #[doc(hidden)]
    pub formatted: String,
    pub(crate) labels: Vec<(String, Template)>,
    pub(crate) is_alert: bool,
    /// This and what follows is only of alerts.
    pub(crate) wait: Duration,
    pub(crate) keep_firing: Duration,
    pub(crate) annotations: Vec<(String, Template)>,
}

impl RuleFile {
    /// Reads a rule file; `name` is what errors call it.
    ///
    /// # Errors
    /// Each mistake that was found, with file, line, group and rule, and what was expected. Of a text that is no YAML,
    /// the first.
    pub fn parse(name: &str, text: &str) -> Result<RuleFile, RuleErrors> {
        super::read::file(name, text)
    }

    /// What errors call it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its groups, in the file's order.
    pub fn groups(&self) -> &[Group] {
        &self.groups
    }

    /// What parsing counted towards the limits on expanded text and regular expressions.
    #[doc(hidden)]
    pub fn expanded_bytes(&self) -> usize {
        self.expanded_bytes
    }
}

impl Group {
    pub(crate) fn new(name: String, rules: Vec<Rule>) -> Group {
        let (interval, query_offset, limit, labels) = Default::default();
        Group { name, interval, query_offset, limit, labels, rules }
    }

    /// Its name, one of a kind in its file.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// How often it is evaluated, if it says so.
    pub fn interval(&self) -> Option<Duration> {
        self.interval
    }

    /// How far back in time its rules are evaluated, for samples that come late: `query_offset`.
    pub fn query_offset(&self) -> Duration {
        self.query_offset.unwrap_or_default()
    }

    /// The labels that each of its rules has, unless that names them itself.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// How many series or alerts each of its rules may have; 0 for any number.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// Its rules, in the order of evaluation.
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }
}

impl Rule {
    /// A rule that records, without labels.
    pub(crate) fn recording(name: String, query: Query) -> Rule {
        let formatted = query.root().to_string();
        let (is_alert, wait, keep_firing) = Default::default();
        let (labels, annotations) = Default::default();
        Rule { name, query, formatted, labels, is_alert, wait, keep_firing, annotations }
    }

    /// What is known of the labels of the series that it makes.
    pub(crate) fn makes(&self) -> Labels {
        match self.is_alert {
            true => Labels::new([(METRIC_NAME, "ALERTS"), ("alertname", &self.name)]),
            false => Labels::new(self.labels().chain([(METRIC_NAME, &*self.name)])),
        }
    }

    /// The name of the alert, or of the metric that is recorded.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The expression.
    pub fn query(&self) -> &Query {
        &self.query
    }

    /// Whether it is an alert; otherwise it records.
    pub fn is_alert(&self) -> bool {
        self.is_alert
    }

    /// How long an alert must hold before it fires: `for`. Zero for recording rules.
    pub fn hold(&self) -> Duration {
        self.wait
    }

    /// How long an alert goes on firing after it no longer holds: `keep_firing_for`.
    pub fn keep_firing(&self) -> Duration {
        self.keep_firing
    }

    /// The labels that it adds, those of its group among them, before templates are expanded.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.iter().map(|(name, template)| (name.as_str(), template.text()))
    }

    /// The annotations of its alerts, before templates are expanded.
    pub fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        self.annotations.iter().map(|(name, template)| (name.as_str(), template.text()))
    }
}
