//! [`RulesState`]: the alerts and silences to preserve across a restart. The application stores it
//! in any serde format.

use super::alert::{Alert, AlertState};
use super::engine::{GroupState, Rules};
use super::evaluate::duration_to_ms;
use super::silence::Silence;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tachometer_query::{Labels, MatchOp, Matcher};
use tachometer_support::limits::{HISTORY_GAP, RULE_OUTAGE_TOLERANCE};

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
    /// The rule's index in the group. `rule` and `expr` verify that it is still the same rule.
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
pub struct Restored {
    /// The number of alerts restored.
    pub alerts: usize,
    /// The number of alerts discarded because their rule was removed or the state is too old.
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
fn adjust_for_gap(alert: &mut Alert, elapsed_ms: i64) {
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
        for GroupState { file, group, rules, .. } in &self.groups {
            for (index, (rule, state)) in group.rules.iter().zip(rules).enumerate() {
                alerts.extend(state.alerts.values().map(|alert| SavedAlert {
                    file: file.clone(),
                    group: group.name.clone(),
                    index,
                    rule: rule.name.clone(),
                    expr: rule.query.text().to_owned(),
                    labels: to_map(&alert.labels),
                    annotations: to_map(&alert.annotations),
                    state: alert.state,
                    value_bits: alert.value.to_bits(),
                    active_at_ms: alert.active_at_ms,
                    fired_at_ms: alert.fired_at_ms,
                    resolved_at_ms: alert.resolved_at_ms,
                    keep_firing_since_ms: alert.keep_firing_since_ms,
                }));
            }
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
    pub fn restore(&mut self, state: RulesState, now_ms: i64) -> Restored {
        let mut restored = Restored::default();
        let downtime_ms = now_ms.saturating_sub(state.saved_at_ms);
        for saved in state.alerts {
            let is_recent = downtime_ms <= duration_to_ms(RULE_OUTAGE_TOLERANCE);
            let indices = if is_recent { self.find_rule(&saved) } else { None };
            let Some((group, rule)) = indices else {
                restored.forgotten += 1;
                continue;
            };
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
            let state = &mut self.groups[group].rules[rule];
            state.restored_ms = Some(now_ms);
            state.alerts.entry(alert.labels.clone()).or_insert(alert);
            restored.alerts += 1;
        }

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

    /// Returns the indices of the group and rule that a saved alert belongs to.
    ///
    /// Among the rules with the alert's name, a rule with the same expression is preferred. If
    /// there is none, a rule with a different expression is accepted, as in [`Rules::replace`].
    fn find_rule(&self, saved: &SavedAlert) -> Option<(usize, usize)> {
        let mut groups = self.groups.iter();
        let group =
            groups.position(|group| group.file == saved.file && group.group.name == saved.group)?;
        let rules = &self.groups[group].group.rules;
        let has_same_name = |index: &usize| {
            rules.get(*index).is_some_and(|rule| rule.is_alert() && rule.name == saved.rule)
        };
        let candidates = || [saved.index].into_iter().chain(0..rules.len()).filter(has_same_name);
        let exact_match = candidates().find(|index| rules[*index].query.text() == saved.expr);
        Some((group, exact_match.or_else(|| candidates().next())?))
    }
}
