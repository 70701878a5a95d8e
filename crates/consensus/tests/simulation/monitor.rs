//! Monitors a simulated cluster as an application would: with an engine, a history and the alert
//! rules of the Raft bundles.

use std::collections::BTreeSet;
use std::sync::Arc;
pub use tachometer::catalogue::served::raft_group_bundles as bundles;
use tachometer::query::Labels;
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use tachometer::{Clock as _, Engine, History, ManualClock, Registry, Snapshot};
use tachometer_alerting::rules::status::evaluate_bound;
use test_support::manual_engine_with_clock;

pub struct Monitor {
    clock: ManualClock,
    engine: Engine,
    history: History,
    rules: Rules,
    /// Whether every operand is evaluated, as in Prometheus. An application's rules skip some, and are faster.
    is_eager: bool,
}

impl Monitor {
    pub fn new(registry: &Registry, clock: &ManualClock, is_eager: bool) -> Monitor {
        let engine = manual_engine_with_clock(registry, clock);
        let history = History::builder().start(&engine).unwrap();
        let file = RuleFile::of_bundles("raft.yml", &bundles()).unwrap();
        let rules = Rules::new([file], RuleSettings::default());
        Monitor { clock: clock.clone(), engine, history, rules, is_eager }
    }

    pub fn take_snapshot(&self) -> Arc<Snapshot> {
        self.engine.refresh()
    }

    pub fn evaluate_rules(&mut self) {
        let now_ms = self.clock.now().unix.as_millis() as i64;
        let evaluation = if self.is_eager {
            self.rules.evaluate(now_ms, &self.history)
        } else {
            evaluate_bound(&mut self.rules, now_ms, &self.history)
        };
        assert_eq!(evaluation.failures, 0, "{:?}", self.rules.status().collect::<Vec<_>>());
    }

    /// Returns the name and the labels of each alert in `state`.
    pub fn alerts(&self, state: AlertState) -> Vec<(&str, &Labels)> {
        let alerts = self.rules.alerts().filter(|(.., alert)| alert.state == state);
        alerts.map(|(_, name, alert)| (name, &alert.labels)).collect()
    }

    /// Returns the node and the cause in the diagnoses of the firing alerts, such as `2 disk`. An
    /// alert without a diagnosis contributes its name.
    pub fn diagnoses(&self) -> BTreeSet<String> {
        let firing = self.rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        let diagnoses = firing.map(|(_, name, alert)| {
            let node = alert.annotations.get("diagnosis_node").unwrap_or("no node");
            let cause = alert.annotations.get("diagnosis_cause");
            cause.map_or(name.to_owned(), |cause| format!("{node} {cause}"))
        });
        diagnoses.filter(|diagnosis| diagnosis != "RaftLeaderFlapping").collect()
    }
}
