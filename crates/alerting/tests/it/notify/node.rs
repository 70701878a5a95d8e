//! A fixture that evaluates rules on demand, over values that the test sets.
//!
//! Tests name alerts by their `group` label, which identifies a Raft group, not a rule group.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tachometer::notify::{Callback, Notice, Notifier, NotifierBuilder};
use tachometer::query::{Distribution, Labels, Matcher, QueryError, Series, Source};
use tachometer::rules::{AlertState, RuleFile, RuleObserver, RuleSettings, Rules};
use tachometer::{Engine, Registry};
use test_support::{manual_engine_with_own_metrics, render_text};

/// The rules that most tests use.
pub const RULES: &str = "
groups:
- name: raft
  rules:
  - alert: NoLeader
    expr: leader == 0
    labels: {severity: critical}
    annotations: {summary: 'no leader in {{ $labels.group }}'}
";

/// A series that has the same value at every timestamp.
struct ConstantSeries(Labels, f64);

impl Series for ConstantSeries {
    fn labels(&self) -> &Labels {
        &self.0
    }

    fn floats(&self, _: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        out.push((to_ms, self.1));
    }

    fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}

/// The values of the gauge `leader`, keyed by its `group` label. They apply at every timestamp.
#[derive(Default)]
struct LeaderGauges(BTreeMap<String, f64>);

impl Source for LeaderGauges {
    fn select(
        &self,
        matchers: &[Matcher],
        _: i64,
        _: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let all = self.0.iter().map(|(group, value)| {
            ConstantSeries(Labels::new([("__name__", "leader"), ("group", group)]), *value)
        });
        let is_selected =
            |series: &ConstantSeries| matchers.iter().all(|matcher| matcher.matches(&series.0));
        Ok(all.filter(is_selected).map(|series| Arc::new(series) as Arc<dyn Series>).collect())
    }
}

/// A simulated node whose Raft groups lose and regain their leaders.
pub struct Node {
    pub engine: Engine,
    values: LeaderGauges,
    pub rules: Rules,
    /// The simulated time of the last evaluation, in Unix milliseconds.
    pub now_ms: i64,
}

/// Returns a node that evaluates [`RULES`].
pub fn node() -> Node {
    node_with(RULES, RuleSettings::default())
}

/// Returns a node that evaluates the rule file `text`.
pub fn node_with(text: &str, settings: RuleSettings) -> Node {
    Node {
        engine: manual_engine_with_own_metrics(&Registry::new()),
        values: LeaderGauges::default(),
        rules: rules(text, settings),
        now_ms: wall_ms(),
    }
}

pub fn rules(text: &str, settings: RuleSettings) -> Rules {
    Rules::new([RuleFile::parse("raft.yml", text).unwrap()], settings)
}

/// Returns the system's time in Unix milliseconds.
pub fn wall_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

impl Node {
    /// Returns a builder for a notifier that adds no `instance` label and does not flush on drop.
    pub fn notifier(&self) -> NotifierBuilder {
        Notifier::builder(&self.engine).external_label("instance", "").flush_within(Duration::ZERO)
    }

    /// Advances one second, evaluates the rules, and passes the result to `notifier`. The groups in
    /// `without_leader` have no leader. Every other group from earlier calls has a leader.
    pub fn step(&mut self, notifier: &Notifier, without_leader: &[&str]) {
        self.step_by(1_000, notifier, without_leader);
    }

    /// Like `step`, but advances by `by_ms`.
    pub fn step_by(&mut self, by_ms: i64, notifier: &Notifier, without_leader: &[&str]) {
        self.now_ms += by_ms;
        for value in self.values.0.values_mut() {
            *value = 1.0;
        }
        for group in without_leader {
            self.values.0.insert((*group).to_owned(), 0.0);
        }
        let evaluation = self.rules.evaluate(self.now_ms, &self.values);
        assert_eq!(evaluation.failures, 0);
        notifier.evaluated(self.now_ms, &evaluation, &self.rules);
    }

    /// Returns the value of one of the notifier's own metrics.
    pub fn metric(&self, name: &str, handler: &str, reason: Option<&str>) -> f64 {
        let samples = test_support::text_format::parse(&render_text(&self.engine));
        let has_label = |labels: &[(String, String)], name: &str, value: &str| {
            labels.iter().any(|(n, v)| n == name && v == value)
        };
        let is_match = |labels: &[(String, String)]| {
            has_label(labels, "handler", handler)
                && reason.is_none_or(|reason| has_label(labels, "reason", reason))
        };
        let found: Vec<_> =
            samples.iter().filter(|((n, labels), _)| n == name && is_match(labels)).collect();
        assert_eq!(found.len(), 1, "{name} of {handler}, {reason:?}: {found:?}");
        found[0].1.parse().unwrap()
    }
}

/// The group and new state of each notice that a callback received.
pub type Received = Arc<Mutex<Vec<(String, AlertState)>>>;

/// Returns a callback that records its notices.
pub fn recording_callback() -> (Callback, Received) {
    let received = Received::default();
    let sink = received.clone();
    let callback = move |notice: &Notice| {
        let group = notice.alert.labels.get("group").unwrap_or_default().to_owned();
        sink.lock().unwrap().push((group, notice.to));
    };
    (Callback::new(callback), received)
}
