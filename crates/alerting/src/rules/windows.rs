//! Decides whether the windows that an alert reads are full. One that is not proves nothing.
//!
//! A *window* is the time that a selector reads, directly or through recording rules. It is full
//! for an alert if one of the alert's series was present at its start, and has lost no samples in
//! it to [downtime](uptime). A series belongs to an alert if they agree on the labels that both
//! have. Until then:
//!
//! - An alert from before the downtime does not end.
//! - An alert does not fire if the missing samples [could have caused it](bias), as with
//!   `rate(x[1m]) < 100`. An alert on a high rate or on a ratio does not wait.
//!
//! A series that does not return has ended, so every wait is bounded.

mod bias;
mod uptime;

pub(crate) use bias::{Windows, assign};
pub(crate) use uptime::Uptime;

use super::alert::{Alert, AlertState};
use super::evaluate::duration_to_ms;
use super::own_series::OwnSeries;
use super::presence::latest_times;
use super::rule_state::RuleState;
use crate::rules::limits::RULE_OUTAGE_TOLERANCE;
use bias::{Branch, Window};
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet};
use tachometer_query::{
    Answer, Content, Labels, Matcher, Series, Settings, Source, interval, is_stale,
};

/// A window that is longer than [`RULE_OUTAGE_TOLERANCE`] may lack this fraction of its samples.
/// Otherwise, a short restart each day would keep a window of a day from ever being full.
const LONG_WINDOW_TOLERANCE: f64 = 0.01;

/// How much of a window the series of an alert cover.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fill {
    /// The alert has no series now.
    Absent,
    Partial,
    Full,
}

/// Checks windows that end at one time.
#[derive(Clone, Copy)]
pub(crate) struct WindowCheck<'a> {
    pub(crate) source: &'a dyn Source,
    pub(crate) settings: &'a Settings,
    pub(crate) uptime: &'a Uptime,
    pub(crate) end_ms: i64,
}

/// When a rule's alerts were last cut off from their series, apart from downtime.
#[derive(Clone, Copy)]
pub(crate) struct Interruption {
    /// See [`RuleState::restored_ms`].
    pub(crate) restored_ms: Option<i64>,
    /// See [`RuleState::outdated_until_ms`].
    pub(crate) outdated_until_ms: Option<i64>,
}

impl Interruption {
    pub(crate) fn of(state: &RuleState) -> Interruption {
        Interruption { restored_ms: state.restored_ms, outdated_until_ms: state.outdated_until_ms }
    }

    /// Returns `restored_ms`, unless `alert` has only become pending since.
    fn restored_ms(self, alert: &Alert) -> Option<i64> {
        let is_older = Some(alert.active_at_ms) <= self.restored_ms.max(self.outdated_until_ms);
        self.restored_ms.filter(|_| is_older || alert.state == AlertState::Firing)
    }
}

impl WindowCheck<'_> {
    /// Returns the labels of the `alerts` that must not end, although the expression with these
    /// `windows` does not return them.
    pub(crate) fn undecided(
        &self,
        windows: &Windows,
        interruption: Interruption,
        alerts: &[&Alert],
    ) -> HashSet<Labels> {
        let mut undecided = HashSet::new();
        // A source that evaluates queries is a remote server, which this process cannot interrupt.
        if alerts.is_empty() || self.source.evaluates() {
            return undecided;
        }
        // After a long downtime, recorded series are absent until their rules have run again.
        let interval_ms = self.uptime.interval_ms();
        let delays_ms = windows.all.iter().map(|(window, _)| window.delay_ms(interval_ms));
        let delay_ms = delays_ms.fold(0, i64::max);
        // Each window reads all series of a metric. The longest is the last to fill, so it usually
        // leaves no alert for the others.
        let mut all = Vec::from_iter(&windows.all);
        all.sort_by_key(|(window, _)| (Reverse(window.length_ms(interval_ms)), metric_of(window)));
        let mut found = HashSet::new();
        for (window, hides_alerts) in all {
            // As in a query, the buckets of a native histogram add nothing to it.
            if metric_of(window).strip_suffix("_bucket").is_some_and(|name| found.contains(name)) {
                continue;
            }
            let whole_ms = window.length_ms(interval_ms);
            // Other windows have no bias, so a part of a long one is a fair sample.
            let longest_ms = if *hides_alerts { i64::MAX } else { long_window_ms() };
            let length_ms = whole_ms.min(longest_ms);
            let resumed_ms = self.uptime.resumed_ms(length_ms);
            // A restored alert allows its series one lookback period to return. A series that has
            // returned then needs up to one more window.
            let return_ms = length_ms.saturating_add(duration_to_ms(self.settings.lookback));
            let refill_ms = return_ms.saturating_add(length_ms);
            let waits = |alert: &Alert, fill| {
                let [after_downtime_ms, after_restore_ms] = match fill {
                    Fill::Absent => [length_ms.max(delay_ms), return_ms],
                    Fill::Partial => [refill_ms.max(delay_ms); 2],
                    Fill::Full => return false,
                };
                let is_within = |since_ms, wait_ms| self.end_ms.saturating_sub(since_ms) < wait_ms;
                (alert.active_at_ms < resumed_ms && is_within(resumed_ms, after_downtime_ms))
                    || (interruption.restored_ms(alert))
                        .is_some_and(|since_ms| is_within(since_ms, after_restore_ms))
            };

            let may_wait = |alert: &&&Alert| {
                let has_cleared = alert.keep_firing_since_ms
                    > Some(resumed_ms)
                        .max(interruption.restored_ms)
                        .max(interruption.outdated_until_ms);
                !has_cleared && !undecided.contains(&alert.labels) && waits(alert, Fill::Partial)
            };
            let candidates = Vec::from_iter(alerts.iter().filter(may_wait));
            if candidates.is_empty() {
                continue;
            }
            let names = label_names(windows, candidates.iter().map(|alert| &alert.labels));
            let present = OwnSeries::new(self.present(&window.matchers, self.end_ms), &names);
            let full = OwnSeries::new(self.full(&window.matchers, length_ms, whole_ms), &names);
            if candidates.iter().all(|alert| present.has(&alert.labels)) {
                found.insert(metric_of(window));
            }
            for alert in candidates {
                let fill = match (present.has(&alert.labels), full.has(&alert.labels)) {
                    (false, _) => Fill::Absent,
                    (true, false) => Fill::Partial,
                    (true, true) => Fill::Full,
                };
                undecided.extend(waits(alert, fill).then(|| alert.labels.clone()));
            }
        }
        undecided
    }

    /// Returns those `results` of the expression with these `windows` that may exist only because
    /// samples are missing. The results are label sets without a metric name.
    pub(crate) fn unproven(
        &self,
        windows: &Windows,
        results: impl Iterator<Item = Labels>,
    ) -> HashSet<Labels> {
        if windows.branches.is_empty() || self.source.evaluates() {
            return HashSet::new();
        }
        let results = Vec::from_iter(results);
        let lacking =
            Vec::from_iter(windows.branches.iter().map(|one| self.lacking(windows, one, &results)));
        let mut unproven: HashSet<_> = lacking.iter().flatten().copied().cloned().collect();
        // One alternative of an `or` is enough, if its own windows are full.
        for (Branch { query, .. }, lacking) in windows.branches.iter().zip(&lacking) {
            if let Some(query) = query
                && unproven.iter().any(|labels| !lacking.contains(labels))
                && let Ok(Answer::Vector(samples)) =
                    query.instant(self.source, self.end_ms, self.settings)
            {
                let returned = samples.iter().map(|sample| sample.labels.without_name());
                let proven: HashSet<_> = returned.filter(|one| !lacking.contains(one)).collect();
                unproven.retain(|labels| !proven.contains(labels));
            }
        }
        unproven
    }

    /// Whether something that began at `began_ms` is no older than the last evaluation before `time_ms`.
    pub(crate) fn is_just_before(&self, began_ms: i64, time_ms: i64) -> bool {
        (0..=self.uptime.interval_ms().max(1_000)).contains(&time_ms.saturating_sub(began_ms))
    }

    /// Returns the `results` for which a window of `branch` is not full.
    fn lacking<'r>(
        &self,
        windows: &Windows,
        branch: &Branch,
        results: &'r [Labels],
    ) -> HashSet<&'r Labels> {
        let mut lacking = HashSet::new();
        let names = label_names(windows, results.iter());
        for window @ Window { matchers, .. } in &branch.windows {
            if lacking.len() == results.len() {
                break;
            }
            let length_ms = window.length_ms(self.uptime.interval_ms());
            let interrupted = self.interrupted(matchers, length_ms);
            let full =
                OwnSeries::new(&self.full(matchers, length_ms, length_ms) - &interrupted, &names);
            let mut others = results.iter().filter(|labels| !full.has(labels)).peekable();
            if self.end_ms.saturating_sub(length_ms) < self.uptime.resumed_ms(length_ms) {
                lacking.extend(others);
            } else if others.peek().is_some() {
                // The process has watched the whole window, so the absence of a series is a fact.
                let present =
                    OwnSeries::new(&self.present(matchers, self.end_ms) | &interrupted, &names);
                lacking.extend(others.filter(|labels| present.has(labels)));
            }
        }
        lacking
    }

    /// Returns the selected series that are present at `time_ms`.
    fn present(&self, matchers: &[Matcher], time_ms: i64) -> HashSet<Labels> {
        let from_ms = time_ms.saturating_sub(duration_to_ms(self.settings.lookback));
        let latest = latest_times(self.source, matchers, from_ms, time_ms);
        latest.into_iter().map(|(labels, _)| labels).collect()
    }

    /// Returns the selected series that went missing within the last `length_ms`, as after a failed
    /// scrape. One that does so in three windows in a row is left out, so that its alerts can fire.
    fn interrupted(&self, matchers: &[Matcher], length_ms: i64) -> HashSet<Labels> {
        if !(1..=long_window_ms()).contains(&length_ms) {
            return HashSet::new();
        }
        let from_ms = self.end_ms.saturating_sub(3 * length_ms);
        let selected = self.source.select(matchers, from_ms, self.end_ms).unwrap_or_default();
        let interrupted = selected.iter().filter(|series| {
            let mut samples = Vec::new();
            series.floats(from_ms, self.end_ms, &mut samples);
            let ends = samples.iter().filter(|(_, value)| is_stale(*value));
            let ages: Vec<_> =
                ends.map(|(time_ms, _)| (self.end_ms - time_ms) / length_ms).collect();
            ages.contains(&0) && !(ages.contains(&1) && ages.contains(&2))
        });
        interrupted.map(|series| series.labels().clone()).collect()
    }

    /// Returns the selected series that cover the last `length_ms` of a window of `whole_ms`.
    fn full(&self, matchers: &[Matcher], length_ms: i64, whole_ms: i64) -> HashSet<Labels> {
        let tolerance = if whole_ms > long_window_ms() { LONG_WINDOW_TOLERANCE } else { 0.0 };
        let tolerance_ms = (length_ms as f64 * tolerance) as i64;
        let start_ms = self.end_ms.saturating_sub(length_ms);
        let present = self.present(matchers, start_ms.saturating_add(tolerance_ms));
        let resumed_ms = self.uptime.resumed_ms(length_ms);
        if length_ms == 0 || resumed_ms <= start_ms || present.is_empty() {
            return present;
        }
        // Only the samples show how much is missing, because the source may have those of an
        // earlier process, or may not depend on this process at all.
        let selected = self.source.select(matchers, start_ms, self.end_ms).unwrap_or_default();
        let full = selected.iter().filter(|series| {
            present.contains(series.labels())
                && missing_ms(&***series, start_ms, resumed_ms, self.end_ms) <= tolerance_ms
        });
        full.map(|series| series.labels().clone()).collect()
    }
}

fn metric_of(window: &Window) -> &str {
    window.matchers.iter().find_map(Matcher::metric).unwrap_or_default()
}

fn long_window_ms() -> i64 {
    duration_to_ms(RULE_OUTAGE_TOLERANCE)
}

/// Returns for how long `series` lacks samples between `start_ms` and `end_ms`. Only gaps that begin
/// before `resumed_ms` count, because later ones are not downtime of this process.
fn missing_ms(series: &dyn Series, start_ms: i64, resumed_ms: i64, end_ms: i64) -> i64 {
    let mut samples = Vec::new();
    series.floats(start_ms, end_ms, &mut samples);
    samples.retain(|(_, value)| !is_stale(*value));
    if series.content() != Content::Floats {
        series.counts(start_ms, end_ms, &mut samples);
    }
    let mut times = Vec::from_iter(samples.into_iter().map(|(time_ms, _)| time_ms));
    times.sort_unstable();
    // With fewer samples, the only step between them may be the downtime.
    let [first_ms, _, _, ..] = times[..] else { return end_ms.saturating_sub(start_ms) };
    if first_ms >= resumed_ms {
        return first_ms.saturating_sub(start_ms);
    }

    let usual_ms = interval::estimate_ms(times.iter().copied()).unwrap_or(0);
    let times = [&[start_ms][..], &times, &[end_ms]].concat();
    let early = times.windows(2).take_while(|pair| pair[0] < resumed_ms);
    let excess = early.map(|pair| pair[1].saturating_sub(pair[0]).saturating_sub(usual_ms));
    // A sample that is less than half a step late is not missing.
    excess.filter(|excess_ms| *excess_ms > usual_ms / 2).fold(0, i64::saturating_add)
}

/// Returns the names of the labels that `alerts` have taken over from their series.
fn label_names<'a>(
    windows: &Windows,
    alerts: impl Iterator<Item = &'a Labels>,
) -> BTreeSet<&'a str> {
    let names = alerts.flat_map(|labels| labels.iter().map(|(name, _)| name));
    names.filter(|name| !windows.rewritten.contains(*name)).collect()
}
