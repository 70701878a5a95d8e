//! Keeps alerts firing while the recording rules that a reload has added or edited fill their series.

use super::engine::Rules;
use super::evaluate::duration_to_ms;
use super::file::Rule;
use super::max_age::max_age_ms;
use super::presence::reads_any;
use super::replace::rules_of;
use crate::rules::limits::RULE_OUTAGE_TOLERANCE;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;
use tachometer_query::{Labels, Query};

/// The output of recording rules, by the number of milliseconds until it is complete.
type Delays = BTreeMap<i64, HashSet<Labels>>;

/// Returns the time until all inputs of `rule` are complete, or `None` if it reads none of `delays`.
fn input_delay_ms(rule: &Rule, delays: &Delays) -> Option<i64> {
    delays.iter().rev().find(|(_, outputs)| reads_any(&rule.query, outputs)).map(|(ms, _)| *ms)
}

impl Rules {
    /// Starts a [grace period](super::windows) for each alerting rule that depends on a changed
    /// recording rule, which the evaluation at `now_ms` is the first to run. Returns the outputs of
    /// the changed rules.
    pub(super) fn await_changed(
        &mut self,
        now_ms: i64,
        call_interval: Duration,
    ) -> HashSet<Labels> {
        let changed = self.iter().filter(|(.., state)| state.is_changed);
        let changed: HashSet<_> = changed.map(|(_, rule, _)| rule.common_labels()).collect();
        if changed.is_empty() {
            return changed;
        }
        // An output is current once its rule has run, and complete once the rule's ranges are full.
        let until_current = self.output_delays(&changed, call_interval, |_| 0);
        let delays = self.output_delays(&changed, call_interval, max_age_ms);
        // The grace period after a restart allows one lookback period for the first samples to
        // arrive. Here, that time is known.
        let start_ms = now_ms.saturating_sub(duration_to_ms(self.settings.query.lookback));
        for group in &mut self.groups {
            for (rule, state) in group.group.rules.iter().zip(&mut group.rules) {
                state.is_changed = false;
                let after_delay = |delays, from_ms: i64| {
                    let delay_ms = input_delay_ms(rule, delays).filter(|_| rule.is_alert);
                    delay_ms.map(|ms| from_ms.saturating_add(ms))
                };
                state.restored_ms = state.restored_ms.max(after_delay(&delays, start_ms));
                state.outdated_until_ms =
                    state.outdated_until_ms.max(after_delay(&until_current, now_ms));
            }
        }
        changed
    }

    /// Follows the `changed` outputs through all recording rules that read them. Each of those
    /// takes `fill_ms` of its query in addition to the time until it runs.
    fn output_delays(
        &self,
        changed: &HashSet<Labels>,
        call_interval: Duration,
        fill_ms: fn(&Query) -> i64,
    ) -> Delays {
        let mut others = Vec::from_iter(rules_of(&self.groups).filter(|(.., rule)| !rule.is_alert));
        let (mut pending, mut outputs) = (Vec::new(), changed.clone());
        loop {
            let count = pending.len();
            pending.extend(others.extract_if(.., |(.., rule)| reads_any(&rule.query, &outputs)));
            outputs.extend(pending[count..].iter().map(|(.., rule)| rule.common_labels()));
            if pending.len() == count {
                break;
            }
        }

        // The changed rules have run once this evaluation is over.
        let mut delays = Delays::new();
        delays.insert(1, changed.clone());
        while !pending.is_empty() {
            let outputs = pending.iter().map(|(.., rule)| rule.common_labels()).collect();
            let mut ready = Vec::from_iter(
                pending.extract_if(.., |(.., rule)| !reads_any(&rule.query, &outputs)),
            );
            if ready.is_empty() {
                // The remaining rules read each other.
                ready.append(&mut pending);
            }
            for (_, group, rule) in ready {
                // Allow two intervals, because an evaluation can be late.
                let interval = group.interval.max(call_interval).saturating_mul(2);
                let own_ms = duration_to_ms(interval.saturating_add(group.group.query_offset()));
                let delay_ms = (input_delay_ms(rule, &delays).unwrap_or(0))
                    .saturating_add(own_ms)
                    .saturating_add(fill_ms(&rule.query))
                    .min(duration_to_ms(RULE_OUTAGE_TOLERANCE));
                delays.entry(delay_ms).or_default().insert(rule.common_labels());
            }
        }
        delays
    }
}
