//! The roll-up: what rules and checks say, and how fresh that is, become components with a state. Pure: the time is an
//! argument.
//!
//! A report is prepared when something changed, and shared by all who ask until something does again. What changes with
//! every question (the time, ages) is not in it.

use super::METRICS;
use super::check::{Check, CheckSpec, millis};
use super::report::{ComponentReport, DegradationReport, HealthState, Issue, RulesReport};
use super::vitals::Vitals;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_engine::diagnostics::Degradation;
use tachometer_limits::MAX_HEALTH_ISSUES;

#[derive(Debug, Default)]
pub(super) struct RollUp {
    /// Components that always exist.
    pub(super) declared: Arc<BTreeSet<String>>,
    pub(super) checks: Vec<Check>,
    pub(super) told: Option<Told>,
    /// How often rules are to be evaluated, if the host said so.
    pub(super) rules_every: Option<Duration>,
    /// Since when each component, and the whole under the name "", is in its state.
    tracks: BTreeMap<String, (HealthState, i64)>,
    /// Rises with each answer of rules or checks.
    version: u64,
    prepared: Option<(Key, Arc<Prepared>)>,
}

/// What the rules said when they were evaluated last.
#[cfg_attr(not(feature = "rules"), allow(dead_code, reason = "nobody tells without rules"))]
#[derive(Debug, Default)]
pub(super) struct Told {
    /// Components that rules name, with or without alerts.
    pub(super) components: Vec<ComponentReport>,
    /// Without the age, which depends on the time of the question.
    pub(super) counts: RulesReport,
    /// The state of the worst firing alert.
    pub(super) worst_alert: HealthState,
    /// When, on the monotonic clock.
    pub(super) at: Duration,
}

/// What a prepared report depends on. Equal keys: the same report.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Key {
    version: u64,
    engine: &'static str,
    /// What has not reported yet.
    starting: Option<String>,
    rules_late: bool,
    degradations: Vec<Degradation>,
}

/// The part of a report that does not change with every question.
#[derive(Debug)]
pub(super) struct Prepared {
    pub(super) status: HealthState,
    /// The status without degraded monitoring, which decides readiness.
    pub(super) readiness: HealthState,
    pub(super) degraded: Vec<DegradationReport>,
    pub(super) since_ms: i64,
    /// What has not reported yet.
    pub(super) starting: Option<String>,
    pub(super) rules_late: bool,
    pub(super) counts: Option<RulesReport>,
    pub(super) components: Vec<ComponentReport>,
    json: OnceLock<String>,
}

impl Prepared {
    pub(super) fn json(&self) -> &str {
        // Structures of texts and numbers: nothing that JSON could refuse.
        self.json.get_or_init(|| serde_json::to_string(&self.components).unwrap_or_default())
    }

    /// Issues left out of all lists.
    pub(super) fn left_out(&self) -> usize {
        let of = |one: &ComponentReport| {
            one.issues_left_out
                + one.pending_left_out
                + one.silenced_left_out
                + one.informational_left_out
        };
        self.components.iter().map(of).sum()
    }
}

impl RollUp {
    pub(super) fn new(
        declared: BTreeSet<String>,
        checks: Vec<Check>,
        rules_every: Option<Duration>,
    ) -> RollUp {
        RollUp { declared: Arc::new(declared), checks, rules_every, ..RollUp::default() }
    }

    pub(super) fn changed(&mut self) {
        self.version += 1;
    }

    /// Takes what rules say now; gives what they said before. What differs in nothing but its time is rolled up already.
    #[cfg(feature = "rules")]
    pub(super) fn tell(&mut self, told: Told) -> Option<Told> {
        let evaluated_at_ms = told.counts.evaluated_at_ms;
        let same = self.told.as_ref().is_some_and(|before| {
            before.components == told.components
                && before.worst_alert == told.worst_alert
                && RulesReport { evaluated_at_ms, ..before.counts } == told.counts
        });
        if !same {
            self.changed();
        }
        self.told.replace(told)
    }

    /// The report at a time, and the numbers of the checks that hang since the one before; `onset_ms` is when what changed did so.
    pub(super) fn prepare(
        &mut self,
        vitals: &Vitals,
        onset_ms: i64,
    ) -> (Arc<Prepared>, Vec<usize>) {
        let checks = self.checks.iter_mut().enumerate();
        let hung = checks.filter_map(|(number, one)| one.look(vitals.now).then_some(number));
        let hung: Vec<usize> = hung.collect();
        self.version += u64::from(!hung.is_empty());
        let every = self.rules_every.unwrap_or(vitals.interval).max(vitals.rules_step);
        let late = |told: &Told| Vitals::is_late(vitals.now.elapsed, told.at, every);
        let key = Key {
            version: self.version,
            engine: vitals.vital.state(),
            starting: self.starting(vitals),
            // Who stopped the engine on purpose knows why its rules are not evaluated.
            rules_late: !vitals.is_ill() && self.told.as_ref().is_some_and(late),
            degradations: vitals.degradations.clone(),
        };
        if let Some((_, prepared)) = self.prepared.as_ref().filter(|(known, _)| *known == key) {
            return (prepared.clone(), hung);
        }
        let prepared = Arc::new(self.roll(&key, every, vitals, onset_ms));
        self.prepared = Some((key, prepared.clone()));
        (prepared, hung)
    }

    /// What has not reported yet.
    fn starting(&self, vitals: &Vitals) -> Option<String> {
        if vitals.is_ill() {
            return None;
        }
        if vitals.generation.is_none() {
            return Some("the first snapshot has not been taken yet".to_owned());
        }
        if self.rules_every.is_some() && self.told.is_none() {
            return Some("rules have not been evaluated yet".to_owned());
        }
        let CheckSpec { component, name, .. } =
            &self.checks.iter().find(|check| check.report.state.is_none())?.spec;
        Some(format!("the check {name:?} of {component:?} has not returned yet"))
    }

    fn roll(&mut self, key: &Key, every: Duration, vitals: &Vitals, onset_ms: i64) -> Prepared {
        let mut all: BTreeMap<&str, ComponentReport> = BTreeMap::new();
        let told = self.told.iter().flat_map(|told| &told.components);
        all.extend(told.map(|component| (&*component.name, component.clone())));
        for name in self.declared.iter() {
            at(&mut all, name);
        }
        let mut readiness = self.told.as_ref().map(|told| told.worst_alert).unwrap_or_default();
        for check in &self.checks {
            readiness = readiness.max(check.issue().map(|issue| issue.state).unwrap_or_default());
            let component = at(&mut all, &check.spec.component);
            component.checks.push(check.report.clone());
            component.issues.extend(check.issue());
        }
        let metrics = at(&mut all, METRICS);
        if let Some(what) = vitals.issue() {
            readiness = HealthState::Failing;
            metrics.issues.push(Issue::new(&what, HealthState::Failing, vitals.since_ms(onset_ms)));
        }
        for one in &key.degradations {
            metrics.issues.push(Issue::new(&one.what, HealthState::Warning, millis(one.since)));
        }
        if key.rules_late {
            let since_ms = self.told.as_ref().map_or(onset_ms, |told| told.counts.evaluated_at_ms);
            let what =
                format!("rules have not been evaluated for more than three intervals of {every:?}");
            metrics.issues.push(Issue::new(&what, HealthState::Failing, since_ms));
        }
        let mut components: Vec<_> = all.into_values().collect();
        let mut status = HealthState::Healthy;
        for component in &mut components {
            shorten(component);
            component.no_data &= component.checks.is_empty() && component.name != METRICS;
            status = status.max(component.state);
        }
        if key.starting.is_some() {
            status = HealthState::Failing;
        }
        let since_ms = self.track(&mut components, status, onset_ms);
        Prepared {
            status,
            readiness,
            degraded: key
                .degradations
                .iter()
                .take(MAX_HEALTH_ISSUES)
                .map(DegradationReport::of)
                .collect(),
            since_ms,
            starting: key.starting.clone(),
            rules_late: key.rules_late,
            counts: self.told.as_ref().map(|told| told.counts),
            components,
            json: OnceLock::new(),
        }
    }

    /// Sets since when each component is in its state; returns since when the whole is.
    fn track(
        &mut self,
        components: &mut [ComponentReport],
        status: HealthState,
        onset_ms: i64,
    ) -> i64 {
        let before = std::mem::take(&mut self.tracks);
        let mut note = |name: &str, state: HealthState| {
            let same = before.get(name).filter(|(known, _)| *known == state);
            let since_ms = same.map_or(onset_ms, |(_, since_ms)| *since_ms);
            self.tracks.insert(name.to_owned(), (state, since_ms));
            since_ms
        };
        for component in components {
            component.since_ms = note(&component.name, component.state);
        }
        note("", status)
    }
}

/// Returns the component `name`. Nothing is known about a new one.
fn at<'a, 'b>(
    all: &'a mut BTreeMap<&'b str, ComponentReport>,
    name: &'b str,
) -> &'a mut ComponentReport {
    let new =
        || ComponentReport { name: name.to_owned(), no_data: true, ..ComponentReport::default() };
    all.entry(name).or_insert_with(new)
}

/// The state of a component, and no more issues than a report shows: checks and stale data come to those of rules.
fn shorten(component: &mut ComponentReport) {
    let issues = &mut component.issues;
    let worst = issues.iter().map(|issue| issue.state).max().unwrap_or_default();
    component.state = component.state.max(worst);
    // Stable: what rules put in order stays in it.
    issues.sort_by_key(|issue| (Reverse(issue.state), issue.since_ms));
    component.issues_left_out += issues.len().saturating_sub(MAX_HEALTH_ISSUES);
    issues.truncate(MAX_HEALTH_ISSUES);
}
