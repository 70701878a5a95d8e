//! A test fixture: an engine with a manual clock, its history, and rules that are evaluated each
//! second.

use std::ops::RangeInclusive;
use std::time::Duration;
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules, causes_by_state};
use tachometer::{Engine, History, ManualClock, Registry};
use test_support::manual_engine_with_clock;

const START: Duration = Duration::from_secs(1_700_000_000);

/// An alert that fired.
#[derive(Clone, Debug, PartialEq)]
pub struct Incident {
    pub rule: String,
    /// The labels other than `alertname`, `severity` and `component`, such as `group=a,peer=2`.
    pub labels: String,
    /// When the alert fired, in seconds since the start.
    pub fired: i64,
    /// When the alert resolved, in seconds since the start.
    pub resolved: Option<i64>,
}

/// Evaluates a rule file second by second, and collects the alerts that fire.
pub struct Lab {
    clock: ManualClock,
    engine: Engine,
    history: History,
    rules: Rules,
    /// Seconds since the start.
    pub second: i64,
    pub incidents: Vec<Incident>,
}

impl Lab {
    /// Starts an engine for `registry`, to which metrics can still be added afterwards.
    pub fn new(registry: &Registry, file: RuleFile) -> Lab {
        let clock = ManualClock::at(START);
        let engine = manual_engine_with_clock(registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        let rules = Rules::new([file], RuleSettings::default());
        Lab { clock, engine, history, rules, second: 0, incidents: Vec::new() }
    }

    /// Advances by a second, takes a snapshot, and evaluates the rules.
    pub fn step(&mut self) {
        self.clock.advance(Duration::from_secs(1));
        self.engine.refresh();
        self.second += 1;
        self.evaluate();
    }

    /// Advances by a second and evaluates the rules, without a snapshot.
    pub fn step_without_snapshot(&mut self) {
        self.clock.advance(Duration::from_secs(1));
        self.second += 1;
        self.evaluate();
    }

    /// Advances the clock without snapshots or evaluations, as if the machine were suspended.
    pub fn suspend(&mut self, seconds: i64) {
        self.clock.advance(Duration::from_secs(seconds as u64));
        self.second += seconds;
    }

    /// The engine's time, in seconds since the Unix epoch.
    pub fn unix_seconds(&self) -> f64 {
        START.as_secs_f64() + self.second as f64
    }

    /// The nodes that `causes_by_state` names as the causes of the firing alerts.
    pub fn blamed_nodes(&self) -> Vec<String> {
        let alerts = self.rules.alerts().map(|(_, _, alert)| (&alert.labels, alert.state));
        let firing: Vec<_> = alerts.filter(|(_, state)| *state == AlertState::Firing).collect();
        causes_by_state(&firing).into_iter().filter_map(|cause| cause.node).collect()
    }

    fn evaluate(&mut self) {
        let now_ms = START.as_millis() as i64 + self.second * 1_000;
        let evaluation = self.rules.evaluate(now_ms, &self.history);
        assert_eq!(evaluation.failures, 0, "{:?}", self.rules.status().collect::<Vec<_>>());
        for change in evaluation.transitions {
            let mut texts = change.alert.annotations.iter();
            if let Some((name, text)) = texts.find(|(_, text)| text.contains("<error")) {
                panic!("{} has a template error in {name}: {text}", change.rule);
            }
            let rule_labels = ["alertname", "severity", "component"];
            let labels = change.alert.labels.iter().filter(|(name, _)| !rule_labels.contains(name));
            let labels: Vec<_> = labels.map(|(name, value)| format!("{name}={value}")).collect();
            let labels = labels.join(",");
            match change.to {
                AlertState::Firing => self.incidents.push(Incident {
                    rule: change.rule,
                    labels,
                    fired: self.second,
                    resolved: None,
                }),
                AlertState::Resolved => {
                    let candidates = self.incidents.iter_mut().rev();
                    let mut candidates =
                        candidates.filter(|i| i.rule == change.rule && i.labels == labels);
                    candidates.next().expect("a resolved alert has an incident").resolved =
                        Some(self.second);
                }
                AlertState::Pending | AlertState::Inactive => {}
            }
        }
    }

    /// Asserts that exactly one incident matches each entry of `expected`.
    ///
    /// An entry has the rule, the labels, the range of seconds in which the alert must fire, and
    /// the range in which it must resolve. An unresolved alert counts as resolving at `i64::MAX`.
    #[track_caller]
    pub fn check(&self, expected: &[(&str, &str, RangeInclusive<i64>, RangeInclusive<i64>)]) {
        let mut mismatches = Vec::new();
        for (rule, labels, fires, resolves) in expected {
            let (fired, resolved) = self.incident(rule, labels);
            let resolved = resolved.unwrap_or(i64::MAX);
            if !fires.contains(&fired) || !resolves.contains(&resolved) {
                let text = format!("{rule}: {fired} to {resolved}, not {fires:?} to {resolves:?}");
                mismatches.push(text);
            }
        }
        assert!(mismatches.is_empty(), "{mismatches:#?}");
    }

    /// The seconds at which the only incident of a rule with these labels fired and resolved.
    #[track_caller]
    pub fn incident(&self, rule: &str, labels: &str) -> (i64, Option<i64>) {
        let found = self.incidents.iter().filter(|i| i.rule == rule && i.labels == labels);
        let found: Vec<_> = found.collect();
        let [incident] = found[..] else { panic!("{rule}: {:#?}", self.incidents) };
        (incident.fired, incident.resolved)
    }
}
