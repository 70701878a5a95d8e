//! A rule file, its groups and their rules. `parse.rs` parses them from Prometheus's YAML, and
//! `write.rs` serializes them.

use super::error::RuleErrors;
use super::stored_alerts::StoredAlert;
use super::template::Template;
use std::sync::Arc;
use std::time::Duration;
use tachometer_query::syntax::{Inspect, Node};
use tachometer_query::{Labels, METRIC_NAME, Query};

/// A parsed and validated rule file.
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
    /// The size of the file's text after YAML aliases are expanded, plus the size of its compiled
    /// regular expressions, as counted towards the limits. This is 0 if the file was not parsed.
    pub(crate) expanded_bytes: usize,
}

/// A group of rules that are evaluated together, in order.
#[derive(Clone, Debug)]
pub struct Group {
    pub(crate) name: String,
    pub(crate) interval: Option<Duration>,
    pub(crate) query_offset: Option<Duration>,
    pub(crate) limit: u64,
    /// The group's labels, which are also merged into the labels of each rule.
    pub(crate) labels: Vec<(String, String)>,
    pub(crate) rules: Vec<Rule>,
    /// Whether the rules were built from a bundle's declaration.
    pub(crate) is_from_bundle: bool,
    /// Whether its recorded series are right even while their ranges are not full.
    pub(crate) is_unbiased: bool,
}

/// A recording rule or an alerting rule.
#[derive(Clone, Debug)]
pub struct Rule {
    pub(crate) name: String,
    pub(crate) query: Query,
    /// The expression as the Prometheus API formats it.
    pub(crate) formatted: String,
    pub(crate) labels: Vec<(String, Template)>,
    pub(crate) is_alert: bool,
    /// The `for` duration. This and the following fields apply only to alerting rules.
    pub(crate) hold: Duration,
    pub(crate) keep_firing: Duration,
    pub(crate) annotations: Vec<(String, Template)>,
    /// Alerts that were read from another process's history. If set, the rule reports these alerts
    /// instead of the result of its expression.
    pub(crate) stored: Option<Arc<[StoredAlert]>>,
}

impl RuleFile {
    /// Parses a rule file, or Kubernetes `PrometheusRule` manifests. `name` identifies the file in
    /// error messages.
    ///
    /// # Errors
    ///
    /// Returns every error found, with its file, line, group and rule and what was expected. If the
    /// text is not valid YAML, only the first error is returned.
    pub fn parse(name: &str, text: &str) -> Result<RuleFile, RuleErrors> {
        super::parse::parse_file(name, text)
    }

    /// Returns the name that identifies the file in error messages.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the groups, in file order.
    pub fn groups(&self) -> &[Group] {
        &self.groups
    }
}

impl Group {
    pub(crate) fn new(name: String, rules: Vec<Rule>) -> Group {
        let (interval, query_offset, limit, labels, is_from_bundle) = Default::default();
        Group {
            name,
            interval,
            query_offset,
            limit,
            labels,
            rules,
            is_from_bundle,
            is_unbiased: false,
        }
    }

    /// Returns the group's name, which is unique within its file.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the evaluation interval, if the group sets one.
    pub fn interval(&self) -> Option<Duration> {
        self.interval
    }

    /// Returns the `query_offset`: how far in the past the rules are evaluated, to allow for late
    /// samples.
    pub fn query_offset(&self) -> Duration {
        self.query_offset.unwrap_or_default()
    }

    /// Returns the labels that are added to each rule in the group, unless the rule overrides them.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the maximum number of series or alerts per rule, or 0 if the group sets no limit.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// Returns the rules, in evaluation order.
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }
}

impl Rule {
    /// Whether the rule's severity is `critical` or higher.
    pub(crate) fn pages(&self) -> bool {
        self.labels().any(|(name, value)| name == "severity" && crate::severity::pages(value))
    }

    /// Creates a recording rule without labels.
    pub(crate) fn recording(name: String, query: Query) -> Rule {
        let formatted = query.root().to_string();
        let (is_alert, hold, keep_firing) = Default::default();
        let (labels, annotations, stored) = Default::default();
        Rule { name, query, formatted, labels, is_alert, hold, keep_firing, annotations, stored }
    }

    /// Replaces the expression with `root`, an edited copy of its syntax tree.
    pub(crate) fn set_expression(&mut self, root: &Node) {
        let text = root.to_string();
        // The text can only fail to parse by exceeding a size limit. The rule then keeps its
        // expression.
        if text != self.formatted
            && let Ok(query) = Query::parse(&text)
        {
            self.query = query;
            self.formatted = text;
        }
    }

    /// Puts the template `prefix` before the description of a built-in alert.
    pub(crate) fn prefix_description(&mut self, prefix: &str) {
        for (_, template) in self.annotations.iter_mut().filter(|(name, _)| name == "description") {
            let text = format!("{prefix}{}", template.text());
            *template = Template::parse(&text).expect("both templates are valid");
        }
    }

    /// Returns the labels that all series produced by the rule have in common.
    pub(crate) fn common_labels(&self) -> Labels {
        if self.is_alert {
            Labels::new([(METRIC_NAME, "ALERTS"), ("alertname", &self.name)])
        } else {
            Labels::new(self.labels().chain([(METRIC_NAME, &*self.name)]))
        }
    }

    /// Returns the name of the alert or of the recorded metric.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the rule's expression.
    pub fn query(&self) -> &Query {
        &self.query
    }

    /// Returns `true` for an alerting rule and `false` for a recording rule.
    pub fn is_alert(&self) -> bool {
        self.is_alert
    }

    /// Returns the `for` duration: how long the condition must hold before the alert fires. This is
    /// zero for recording rules.
    pub fn hold(&self) -> Duration {
        self.hold
    }

    /// Returns the `keep_firing_for` duration: how long the alert keeps firing after its condition
    /// clears.
    pub fn keep_firing(&self) -> Duration {
        self.keep_firing
    }

    /// Returns the labels that the rule adds, including those of its group, with templates
    /// unexpanded.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.iter().map(|(name, template)| (name.as_str(), template.text()))
    }

    /// Returns the annotations of the rule's alerts, with templates unexpanded.
    pub fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        self.annotations.iter().map(|(name, template)| (name.as_str(), template.text()))
    }
}
