//! [`RulesState`]: the alerts and silences to preserve across a restart. The application stores it
//! in any serde format.

use super::alert::{Alert, AlertState};
use super::engine::Rules;
use super::evaluate::duration_to_ms;
use super::handover::alert_rules_by_name;
use super::orphans::{Origin, Orphan, Orphans, may_select, shared_label_count};
use super::silence::Silence;
use crate::rules::limits::RULE_OUTAGE_TOLERANCE;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tachometer_query::{Labels, MatchOp, Matcher};
use tachometer_support::defaults::HISTORY_GAP;

/// The alerts and silences at one point in time. Created by [`Rules::state`] and consumed by
/// [`Rules::restore`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RulesState {
    /// The time the state was captured, in milliseconds since the Unix epoch.
    pub saved_at_ms: i64,
    alerts: Vec<SavedAlert>,
    silences: Vec<SavedSilence>,
    #[serde(rename = "next_silence")]
    last_silence_id: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct SavedAlert {
    file: String,
    group: String,
    /// The rule's index in the group.
    #[serde(rename = "number")]
    index: usize,
    rule: String,
    expr: String,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    state: AlertState,
    /// The alert's value as [`f64::to_bits`], because JSON cannot represent NaN.
    value_bits: u64,
    active_at_ms: i64,
    fired_at_ms: Option<i64>,
    resolved_at_ms: Option<i64>,
    keep_firing_since_ms: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct SavedSilence {
    #[serde(rename = "number")]
    id: u64,
    /// Name, operator and value.
    matchers: Vec<(String, String, String)>,
    starts_ms: i64,
    ends_ms: i64,
    created_by: String,
    comment: String,
}

/// A summary of what [`Rules::restore`] restored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restored {
    /// The number of alerts restored.
    pub alerts: usize,
    /// The number of alerts not restored, because the state is too old or their rule is not loaded.
    pub forgotten: usize,
    /// The number of unexpired silences restored.
    pub silences: usize,
}

fn to_map(labels: &Labels) -> BTreeMap<String, String> {
    labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Adjusts an alert for a gap of `elapsed_ms` without evaluations, for example while the process
/// was stopped or the machine suspended. The gap does not count towards the rule's `for` duration.
///
/// A negative `elapsed_ms` means that the clock was set back. All of the alert's times then move
/// back by the same amount, so that their ages stay the same.
pub(crate) fn adjust_for_gap(alert: &mut Alert, elapsed_ms: i64) {
    if elapsed_ms < 0 || alert.state == AlertState::Pending {
        alert.active_at_ms = alert.active_at_ms.saturating_add(elapsed_ms);
    }
    let Alert { fired_at_ms, resolved_at_ms, keep_firing_since_ms, .. } = alert;
    for time in [fired_at_ms, resolved_at_ms, keep_firing_since_ms].into_iter().flatten() {
        *time = time.saturating_add(elapsed_ms.min(0));
    }
}

impl Rules {
    /// Captures the current alerts and silences.
    pub fn state(&self, now_ms: i64) -> RulesState {
        let mut alerts = Vec::new();
        let mut save = |origin: &Origin, rule_alerts: &BTreeMap<Labels, Alert>| {
            alerts.extend(rule_alerts.values().map(|alert| SavedAlert {
                file: origin.file.clone(),
                group: origin.group.clone(),
                index: origin.index,
                rule: origin.rule.clone(),
                expr: origin.expr.clone(),
                labels: to_map(&alert.labels),
                annotations: to_map(&alert.annotations),
                state: alert.state,
                value_bits: alert.value.to_bits(),
                active_at_ms: alert.active_at_ms,
                fired_at_ms: alert.fired_at_ms,
                resolved_at_ms: alert.resolved_at_ms,
                keep_firing_since_ms: alert.keep_firing_since_ms,
            }));
        };
        for group in &self.groups {
            for (index, state) in group.rules.iter().enumerate() {
                if !state.alerts.is_empty() {
                    save(&Origin::new(group, index), &state.alerts);
                }
            }
        }
        for orphan in &self.orphans.0 {
            save(&orphan.origin, &orphan.alerts);
        }

        let save_matcher =
            |m: &Matcher| (m.name().to_owned(), m.op().as_str().to_owned(), m.value().to_owned());
        let silences = self.silences().map(|(id, silence)| SavedSilence {
            id,
            matchers: silence.matchers.iter().map(save_matcher).collect(),
            starts_ms: silence.starts_ms,
            ends_ms: silence.ends_ms,
            created_by: silence.created_by.clone(),
            comment: silence.comment.clone(),
        });
        let last_silence_id = self.silences.last_id;
        RulesState { saved_at_ms: now_ms, alerts, silences: silences.collect(), last_silence_id }
    }

    /// Restores a saved state. Call this after a restart, before the first evaluation. Existing
    /// alerts and silences are kept.
    ///
    /// Firing alerts keep firing until an evaluation observes that their condition has cleared. For
    /// pending alerts, the downtime does not count towards `for`. If the state is older than
    /// [`RULE_OUTAGE_TOLERANCE`], only the silences are restored.
    ///
    /// Alerts find their rules as in [`Rules::replace`]. An alert whose rule is not loaded waits
    /// for it, also for [`RULE_OUTAGE_TOLERANCE`], and then ends as if the rule had been removed.
    pub fn restore(&mut self, state: RulesState, now_ms: i64) -> Restored {
        let mut restored = Restored::default();
        let downtime_ms = now_ms.saturating_sub(state.saved_at_ms);
        let tolerance_ms = duration_to_ms(RULE_OUTAGE_TOLERANCE);
        let saved_count = state.alerts.len();
        let mut by_origin = BTreeMap::<Origin, BTreeMap<Labels, Alert>>::new();
        for saved in state.alerts.into_iter().filter(|_| downtime_ms <= tolerance_ms) {
            let mut alert = Alert {
                labels: Labels::new(saved.labels),
                annotations: Labels::new(saved.annotations),
                state: saved.state,
                value: f64::from_bits(saved.value_bits),
                active_at_ms: saved.active_at_ms,
                fired_at_ms: saved.fired_at_ms,
                resolved_at_ms: saved.resolved_at_ms,
                keep_firing_since_ms: saved.keep_firing_since_ms,
            };
            adjust_for_gap(&mut alert, downtime_ms);
            let SavedAlert { file, group, index, rule, expr, .. } = saved;
            let alerts = by_origin.entry(Origin { file, group, index, rule, expr }).or_default();
            alerts.insert(alert.labels.clone(), alert);
            restored.alerts += 1;
        }
        let restored_ms = Some(now_ms);
        let wait_until_ms = Some(now_ms.saturating_add(tolerance_ms));
        let orphan = |(origin, alerts)| Orphan { origin, alerts, restored_ms, wait_until_ms };
        let mut orphans = Orphans(by_origin.into_iter().map(orphan).collect());
        orphans.place(&mut self.groups);
        restored.alerts -= orphans.0.iter().map(|orphan| orphan.alerts.len()).sum::<usize>();
        restored.forgotten = saved_count - restored.alerts;
        self.orphans.0.extend(orphans.0);
        self.await_open_incidents(now_ms);

        self.silences.last_id = self.silences.last_id.max(state.last_silence_id);
        for saved in state.silences.into_iter().filter(|saved| saved.ends_ms > now_ms) {
            let matcher = |(name, op, value): &(String, String, String)| {
                use MatchOp::{Equal, NotEqual, NotRegex, Regex};
                let ops = [Equal, NotEqual, Regex, NotRegex];
                let op = ops.into_iter().find(|candidate| candidate.as_str() == op)?;
                Matcher::new(name, op, value).ok()
            };
            let SavedSilence { mut id, matchers, starts_ms, ends_ms, created_by, comment } = saved;
            let Some(matchers) = matchers.iter().map(matcher).collect() else { continue };
            if self.silences().any(|(existing_id, _)| existing_id == id) {
                self.silences.last_id += 1;
                id = self.silences.last_id;
            }
            let silence = Silence { matchers, starts_ms, ends_ms, created_by, comment };
            self.silences.entries.push((id, silence));
            restored.silences += 1;
        }
        restored
    }

    /// Gives each open incident that has no firing alert, as after a long downtime, to the rules
    /// that may continue it.
    fn await_open_incidents(&mut self, now_ms: i64) {
        let mut open = self.ledgers.open();
        for (.., alert) in self.alerts().filter(|(.., alert)| alert.state == AlertState::Firing) {
            open.remove(&alert.labels);
        }
        let by_name = alert_rules_by_name(&self.groups);
        for labels in open {
            let candidates = labels.get("alertname").and_then(|name| by_name.get(name));
            for &(group, index) in candidates.into_iter().flatten() {
                let group = &mut self.groups[group];
                let (rule, state) = (&group.group.rules[index], &mut group.rules[index]);
                if shared_label_count(rule, &labels).is_some() && may_select(rule, &labels) {
                    let stand_in = Alert::new(labels.clone(), AlertState::Firing, now_ms);
                    state.undecided.insert(labels.clone(), stand_in);
                    state.restored_ms = Some(now_ms);
                }
            }
        }
    }

    /// Whether a rule still lacks the samples to tell if the incident with `labels` continues.
    #[cfg(feature = "notify")]
    pub(crate) fn is_undecided(&self, labels: &Labels) -> bool {
        self.iter().any(|(.., state)| state.undecided.contains_key(labels))
    }

    /// Advances the time to `now_ms`, and adjusts the alerts if the time has moved backwards, or
    /// forwards by more than `HISTORY_GAP`.
    #[cfg_attr(not(feature = "history"), allow(dead_code, reason = "only a manager has a clock"))]
    pub(crate) fn advance_to(&mut self, now_ms: i64) {
        let elapsed_ms =
            self.last_time_ms.replace(now_ms).map_or(0, |last| now_ms.saturating_sub(last));
        if !(0..=duration_to_ms(HISTORY_GAP)).contains(&elapsed_ms) {
            let rules = self.groups.iter_mut().flat_map(|group| &mut group.rules);
            for alert in rules.flat_map(|rule| rule.alerts.values_mut()) {
                adjust_for_gap(alert, elapsed_ms);
            }
            self.recorded.write().shift(elapsed_ms.min(0));
        }
    }
}
