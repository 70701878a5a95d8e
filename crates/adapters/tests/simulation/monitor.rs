//! Monitors a simulated cluster as an application would: with an engine, a history and the alert
//! rules of the Raft bundles.

use crate::environment::Id;
use crate::truth::{Tally, series_of};
use std::collections::BTreeMap;
use tachometer::declare::Bundle;
use tachometer::query::Labels;
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules, causes_by_state};
use tachometer::{Clock as _, Engine, History, ManualClock, Registry, catalogue};
use test_support::manual_engine_with_clock;

pub struct Monitor {
    clock: ManualClock,
    engine: Engine,
    history: History,
    rules: Rules,
}

/// Returns the declarations of the Raft bundles.
pub fn bundles() -> Vec<Bundle> {
    catalogue::declarations().into_iter().filter(|bundle| bundle.prefix() == "raft_").collect()
}

impl Monitor {
    pub fn new(registry: &Registry, clock: &ManualClock) -> Monitor {
        let engine = manual_engine_with_clock(registry, clock);
        let history = History::builder().start(&engine).unwrap();
        let file = RuleFile::of_bundles("raft.yml", &bundles()).unwrap();
        let rules = Rules::new([file], RuleSettings::default());
        Monitor { clock: clock.clone(), engine, history, rules }
    }

    /// Takes a snapshot, evaluates the rules, and returns the series of each replica.
    pub fn observe(&mut self) -> BTreeMap<Id, Tally> {
        let snapshot = self.engine.refresh();
        let evaluation =
            self.rules.evaluate(self.clock.now().unix.as_millis() as i64, &self.history);
        assert_eq!(evaluation.failures, 0, "{:?}", self.rules.status().collect::<Vec<_>>());
        series_of(&snapshot)
    }

    /// Returns the name and the labels of each alert in `state`.
    pub fn alerts(&self, state: AlertState) -> Vec<(&str, &Labels)> {
        let alerts = self.rules.alerts().filter(|(.., alert)| alert.state == state);
        alerts.map(|(_, name, alert)| (name, &alert.labels)).collect()
    }

    /// Returns the nodes that the dashboard would name as the causes of the firing alerts, such as
    /// `replica 2`.
    pub fn culprits(&self) -> Vec<String> {
        let firing = self.alerts(AlertState::Firing).into_iter();
        let firing: Vec<_> = firing.map(|(_, labels)| (labels, AlertState::Firing)).collect();
        causes_by_state(&firing).into_iter().filter_map(|cause| cause.node).collect()
    }
}
