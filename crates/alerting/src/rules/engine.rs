//! [`Rules`]: groups of rules with their alerts and recorded series, evaluated on demand.

use super::alert::{Alert, AlertState, Transition};
use super::confirmation::Evidence;
use super::diagnoser::Diagnoser;
use super::evaluate::{RuleContext, RuleOutput, Samples, duration_to_ms};
use super::file::{Group, Rule, RuleFile};
use super::handover::hand_over;
use super::incidents::Ledgers;
use super::orphans::Orphans;
use super::output::replace_series;
use super::presence::reads_any;
use super::recorded::{Layers, Overlay, Recorded};
use super::refresh::Refresh;
use super::replace::{EndingSeries, RemovedSeries};
use super::rule_state::{GroupState, RuleState};
use super::silence::{Silence, Silences};
use super::text_budget::TextBudget;
use super::tracked_source::TrackedSource;
use super::windows::{self, Uptime, WindowCheck};
use crate::rules::limits::DEFAULT_RECORDED_RETENTION;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::WeakRegistry;
use tachometer_query::bound::{Bind, BindingBudget, Inputs, Reading};
use tachometer_query::{Labels, QueryError, STALE, Sample, Settings, Source};

const AWAITS_INPUT: &str =
    "this rule reads the result of a recording rule whose samples cannot be read yet";

/// Settings for rule evaluation.
#[derive(Clone, Debug)]
pub struct RuleSettings {
    /// The evaluation interval for groups that do not set their own. Defaults to one second.
    pub interval: Duration,
    /// The settings and limits for evaluating each expression.
    pub query: Settings,
    /// How long recorded samples remain available to other rules. Defaults to
    /// [`DEFAULT_RECORDED_RETENTION`]. For a rule to look further back, the application must store
    /// the samples in [`Evaluation::recorded`](super::Evaluation::recorded).
    ///
    /// The retention is shortened if the samples exceed
    /// [`MAX_RECORDED_BYTES`](crate::rules::limits::MAX_RECORDED_BYTES) or the memory budget.
    pub recorded_retention: Duration,
    /// The value of `$externalLabels` in templates.
    pub external_labels: Labels,
    /// The value of `$externalURL` in templates, and the base URL for links in notifications. If it
    /// is empty, an HTTP listener that serves the rules fills in its own address.
    pub external_url: String,
}

impl Default for RuleSettings {
    fn default() -> Self {
        RuleSettings {
            interval: Duration::from_secs(1),
            query: Settings::default(),
            recorded_retention: DEFAULT_RECORDED_RETENTION,
            external_labels: Labels::empty(),
            external_url: String::new(),
        }
    }
}

/// Evaluation statistics for one rule.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct RuleStatus {
    /// The number of evaluations.
    pub evaluations: u64,
    /// The number of failed evaluations.
    pub failures: u64,
    /// The error from the last evaluation, if it failed.
    pub last_error: Option<String>,
    /// The time of the last evaluation, in milliseconds since the Unix epoch.
    pub last_ms: Option<i64>,
    /// The number of series produced by the last successful evaluation.
    pub series: usize,
    /// The duration of the last evaluation, measured with the clock in [`RuleSettings::query`].
    pub duration: Duration,
}

impl RuleStatus {
    /// Records an evaluation, which failed if there is an `error`.
    fn record(&mut self, now_ms: i64, duration: Duration, error: Option<String>) {
        self.evaluations += 1;
        self.failures += u64::from(error.is_some());
        self.last_error = error;
        self.last_ms = Some(now_ms);
        self.duration = duration;
    }
}

/// The result of one evaluation of all groups that were due.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Evaluation {
    /// The alert state changes, in order.
    pub transitions: Vec<Transition>,
    /// The recorded samples, for applications that store them: labels, time in milliseconds since
    /// the Unix epoch, and value. A staleness marker ([`STALE`]) ends a series.
    pub recorded: Vec<(Labels, i64, Sample)>,
    /// The number of groups that were due.
    pub groups: usize,
    /// The number of rules that failed. [`Rules::status`] has the errors.
    pub failures: u64,
}

impl Evaluation {
    /// Appends the transition of `alert` from the state `from` to its current state.
    pub(crate) fn push_transition(
        &mut self,
        time_ms: i64,
        group: String,
        rule: String,
        from: AlertState,
        alert: Alert,
        silences: &Silences,
    ) {
        let to = alert.state;
        let is_silenced = silences.any_covers(&alert, time_ms);
        self.transitions.push(Transition { time_ms, group, rule, from, to, alert, is_silenced });
    }

    /// Records `samples`, and a staleness marker for each `stale` series, so that later
    /// rules and the application can read them.
    fn record(&mut self, recorded: &Recorded, time_ms: i64, samples: Samples, stale: Vec<Labels>) {
        let mut table = recorded.write();
        let stale = stale.into_iter().map(|labels| (labels, Sample::Float(STALE)));
        self.recorded.extend(samples.into_iter().chain(stale).map(|(labels, sample)| {
            table.append(&labels, time_ms, sample.clone());
            (labels, time_ms, sample)
        }));
    }

    /// Ends the series of removed rules, each at the time at which its group would have queried.
    fn end_removed(&mut self, recorded: &Recorded, now_ms: i64, series: RemovedSeries) {
        for (labels, offset_ms) in series {
            self.record(recorded, now_ms.saturating_sub(offset_ms), Samples::new(), vec![labels]);
        }
    }
}

/// Receives the result of each rule evaluation, for example to send notifications or to update
/// health.
///
/// Observers are called on the evaluating thread while the rules are locked. Copy what you need and
/// do any slow work elsewhere.
pub trait RuleObserver: Send + Sync {
    /// Called after every evaluation of `rules`, even if nothing changed. `evaluation` is the
    /// result, and `now_ms` is its time in milliseconds since the Unix epoch.
    fn evaluated(&self, now_ms: i64, evaluation: &Evaluation, rules: &Rules);

    /// Called after the last evaluation when the process is shutting down. Implementations should
    /// deliver any pending notifications within about `timeout`.
    fn finish(&self, timeout: Duration) {
        let _ = timeout;
    }

    /// Called before a flush, to queue at once whatever waits to be sent again.
    #[doc(hidden)]
    fn retry_now(&self, _rules: &Rules) {}

    /// Called when a rule manager begins an evaluation.
    #[doc(hidden)]
    fn evaluation_began(&self) {}

    /// Returns, after [`finish`](Self::finish), whether a notification was lost.
    #[doc(hidden)]
    fn has_lost_notifications(&self) -> bool {
        false
    }
}

/// The rules of any number of files, evaluated on demand. See the [module documentation](super).
#[derive(Debug)]
pub struct Rules {
    pub(crate) groups: Vec<GroupState>,
    pub(crate) silences: Silences,
    /// The series that rules have recorded. Clones share the data, so they see later evaluations.
    pub(crate) recorded: Recorded,
    pub(crate) settings: RuleSettings,
    pub(crate) orphans: Orphans,
    /// The series that the next evaluation marks as stale.
    pub(crate) removed_series: RemovedSeries,
    /// Where notifiers record their incidents. A manager's state file saves them.
    #[cfg_attr(not(feature = "notify"), allow(dead_code, reason = "only a notifier reads this"))]
    pub(crate) ledgers: Arc<Ledgers>,
    /// Limits the total memory of the rules' bindings.
    binding_budget: BindingBudget,
    pub(crate) diagnoser: Box<dyn Diagnoser>,
    uptime: Uptime,
    /// Whether texts and diagnoses are brought up to date only if an alert changes its state.
    pub(crate) defers_explanations: bool,
    /// The total number of rule evaluations, including those of removed rules.
    pub(crate) evaluations: u64,
    /// The time of the last evaluation, as passed to [`Rules::advance_to`].
    #[cfg_attr(not(feature = "history"), allow(dead_code, reason = "only a manager has a clock"))]
    pub(crate) last_time_ms: Option<i64>,
    /// The application's registry, if a `RuleManager` has provided it. It is used to check
    /// whether the rules' input metrics exist.
    pub(crate) registry: Option<WeakRegistry>,
}

impl Rules {
    pub(crate) fn with_diagnoser(
        files: impl IntoIterator<Item = RuleFile>,
        settings: RuleSettings,
        mut diagnoser: Box<dyn Diagnoser>,
    ) -> Rules {
        let mut groups = GroupState::from_files(files, &settings);
        diagnoser.load(&mut groups);
        windows::assign(&mut groups);
        Rules {
            groups,
            silences: Silences::default(),
            recorded: Recorded::default(),
            settings,
            orphans: Orphans::default(),
            removed_series: RemovedSeries::new(),
            ledgers: Arc::default(),
            binding_budget: BindingBudget::default(),
            diagnoser,
            uptime: Uptime::default(),
            defers_explanations: false,
            evaluations: 0,
            last_time_ms: None,
            registry: None,
        }
    }

    /// Returns each rule with its group and its state, in evaluation order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Group, &Rule, &RuleState)> {
        self.groups.iter().flat_map(|GroupState { group, rules, .. }| {
            group.rules.iter().zip(rules).map(|(rule, state)| (&**group, rule, state))
        })
    }

    /// Returns the settings that the rules are evaluated with.
    pub fn settings(&self) -> &RuleSettings {
        &self.settings
    }

    /// Evaluates the groups that are due at `now_ms` (milliseconds since the Unix epoch) against
    /// `source` and previously recorded series.
    ///
    /// A group is due once per interval, with intervals aligned to the Unix epoch. Intervals in
    /// which this method was not called are skipped. A rule that fails is counted and keeps its
    /// alerts unchanged, and the other rules are still evaluated.
    ///
    /// A firing alert resolves only when its expression is observed to be false or its rule is
    /// removed. It does not resolve while a recording rule that it depends on is failing. After a
    /// start or downtime, a range that still lacks samples neither resolves an alert nor fires one
    /// on a low rate.
    ///
    /// A rule that exceeds its alert limit keeps its existing alerts, drops the new ones and counts
    /// as failed.
    pub fn evaluate(&mut self, now_ms: i64, source: &dyn Source) -> Evaluation {
        self.evaluate_due(Duration::ZERO, now_ms, source, None, /* is_fresh */ true, None)
    }

    /// Like [`Rules::evaluate`], for a caller that evaluates about once per `call_interval`. Groups
    /// whose interval is at most `call_interval` are always due. No alert resolves unless the
    /// source has new data (`is_fresh`). If `source` is filled from snapshots, `snapshot_ms` is the
    /// time of the latest one, and pending alerts need [confirmation](super::confirmation).
    ///
    /// `bind`, if set, lets each rule cache which series of `source` it selects. These caches (the
    /// bindings) are kept between calls, so `bind` must be the same in every call.
    pub(crate) fn evaluate_due(
        &mut self,
        call_interval: Duration,
        now_ms: i64,
        source: &dyn Source,
        bind: Option<&dyn Bind>,
        is_fresh: bool,
        snapshot_ms: Option<i64>,
    ) -> Evaluation {
        if is_fresh {
            self.uptime.advance_to(now_ms, call_interval);
        }
        let (budget, settings) = (&mut self.binding_budget, &self.settings.query);
        let mut reading = Reading { source, bind, budget, now_ms, settings };
        if self.diagnoser.prepare(&self.groups, &mut reading) {
            self.replace(self.files());
        }
        let evidence = snapshot_ms.map(|time_ms| Evidence::new(time_ms, now_ms, &self.groups));
        // Track the output series of rules that are failing, or that depend on a failing rule. A
        // rule that reads one of these series lacks input, so its alerts must not resolve.
        let failing = self.iter().filter(|(_, _, state)| state.status.last_error.is_some());
        let mut failing_outputs: HashSet<Labels> =
            failing.map(|(_, rule, _)| rule.common_labels()).collect();
        failing_outputs.extend(self.await_changed(now_ms, call_interval));

        let Rules {
            groups, silences, recorded, settings, orphans, binding_budget, diagnoser, ..
        } = self;
        let states = groups.iter().flat_map(|group| &group.rules);
        let binding_bytes: usize = states.map(|state| state.bindings.bytes()).sum();
        binding_budget.set_used(binding_bytes + diagnoser.binding_bytes());
        let overlay = Overlay { recorded, base: source };
        let overlay_bind = bind.map(|base| Layers { recorded: &*recorded, base });
        let mut evaluation = Evaluation::default();
        orphans.end_alerts(now_ms, silences, &mut evaluation);
        let (uptime, end_ms) = (&self.uptime, now_ms);
        let windows = WindowCheck { source: &overlay, settings: &settings.query, uptime, end_ms };
        hand_over(groups, windows, settings);
        let mut ending = EndingSeries::new(std::mem::take(&mut self.removed_series), groups);
        // The outputs of the recording rules that wait for a history to load. A rule that took them for absent
        // could fire falsely. A server fails query by query, and the other operands must then still page.
        let mut awaited_outputs = HashSet::new();
        let awaits = |rule: &Rule, state: &RuleState| {
            state.is_unavailable && !rule.is_alert && !source.evaluates()
        };
        let mut has_new_texts = false;
        let mut text_budget = TextBudget::new(groups);

        let elapsed = || settings.query.clock.elapsed();
        for group_state in &mut *groups {
            let interval = group_state.interval;
            let interval_number = Some(now_ms.div_euclid(duration_to_ms(interval).max(1)));
            // The group is not due, but failures still propagate through its rules.
            if group_state.interval_number == interval_number && interval > call_interval {
                for (rule, state) in group_state.group.rules.iter().zip(&group_state.rules) {
                    if reads_any(&rule.query, &failing_outputs) {
                        failing_outputs.insert(rule.common_labels());
                    }
                    if awaits(rule, state) {
                        awaited_outputs.insert(rule.common_labels());
                    }
                }
                continue;
            }

            group_state.interval_number = interval_number;
            evaluation.groups += 1;
            let group_started = elapsed();
            let group = &*group_state.group;
            let query_time_ms = now_ms.saturating_sub(duration_to_ms(group.query_offset()));
            let limit = group.limit;
            let refresh = match group.is_from_bundle {
                // A group with a longer interval could miss every evaluation that catches up.
                _ if self.defers_explanations && interval <= call_interval => Refresh::Later,
                true => Refresh::AsNeeded,
                false => Refresh::Always,
            };
            has_new_texts |= refresh != Refresh::Later;
            for (rule, state) in group.rules.iter().zip(&mut group_state.rules) {
                // Forget the rule's previous failure. It is added again below if it recurs.
                if !failing_outputs.is_empty() {
                    failing_outputs.remove(&rule.common_labels());
                }
                let reads_failing = reads_any(&rule.query, &failing_outputs);
                let lacks_input =
                    !is_fresh || reads_failing || Some(now_ms) < state.outdated_until_ms;

                let tracked = TrackedSource::new(&overlay);
                let source: &dyn Source = if rule.is_alert { &tracked } else { &overlay };
                let on_read = |has_data| tracked.record_read(|| has_data);
                let binding_inputs =
                    overlay_bind.as_ref().map(|bind| Inputs { source, bind, on_read: &on_read });
                let context = RuleContext {
                    source,
                    settings,
                    now_ms,
                    query_time_ms,
                    limit,
                    lacks_input,
                    evidence: evidence.as_ref(),
                    diagnoser: group.is_from_bundle.then_some(&**diagnoser),
                    is_from_bundle: group.is_from_bundle,
                    refresh,
                    windows: WindowCheck { end_ms: query_time_ms, ..windows },
                };
                let started = elapsed();
                let result = if reads_any(&rule.query, &awaited_outputs) {
                    state.is_unavailable = true;
                    Err(AWAITS_INPUT.to_owned())
                } else {
                    text_budget.with_allowance(state, |state, allowance| {
                        context.evaluate(rule, state, binding_inputs, binding_budget, allowance)
                    })
                };
                if awaits(rule, state) {
                    awaited_outputs.insert(rule.common_labels());
                }
                state.has_no_data = rule.is_alert && tracked.found_no_data();
                if reads_failing || result.is_err() {
                    failing_outputs.insert(rule.common_labels());
                }

                let error = match &result {
                    Ok(output) if output.omitted == 0 => output.problem.clone(),
                    Ok(output) => Some(context.limit_error(state, output.omitted)),
                    Err(error) => Some(error.clone()),
                };
                self.evaluations += 1;
                evaluation.failures += u64::from(error.is_some());
                state.status.record(now_ms, elapsed().saturating_sub(started), error);

                let Ok(RuleOutput { samples, changes, omitted, .. }) = result else { continue };
                state.omitted_alerts = omitted;
                state.status.series = samples.len();
                let is_positive = |(_, value): &(_, Sample)| value.as_float() > Some(0.0);
                if group.is_from_bundle && !rule.is_alert && samples.iter().any(is_positive) {
                    state.positive_ms = Some(now_ms);
                }
                for (from, alert) in changes {
                    let (group, rule) = (group.name.clone(), rule.name.clone());
                    evaluation.push_transition(now_ms, group, rule, from, alert, silences);
                }
                let stale = replace_series(&mut state.last_series, &samples);
                evaluation.record(recorded, query_time_ms, samples, stale);
                evaluation.end_removed(recorded, now_ms, ending.take_after(rule));
            }
            group_state.last_evaluation = Some((now_ms, elapsed().saturating_sub(group_started)));
        }

        if has_new_texts || (evaluation.groups > 0 && !evaluation.transitions.is_empty()) {
            let mut reading =
                Reading { source, bind, budget: binding_budget, now_ms, settings: &settings.query };
            let states = groups.iter_mut().flat_map(|group| &mut group.rules);
            let copies = evaluation.transitions.iter_mut().map(|transition| &mut transition.alert);
            let alerts = states.flat_map(|state| state.alerts.values_mut()).chain(copies);
            let active =
                alerts.filter(|it| it.is_active()).map(|it| (&it.labels, &mut it.annotations));
            diagnoser.annotate(active.collect(), &mut reading);
        }
        evaluation.end_removed(recorded, now_ms, ending.into_rest(groups));
        recorded.write().expire(now_ms, duration_to_ms(settings.recorded_retention));
        self.check_metrics(now_ms, source);
        evaluation
    }

    /// Returns a source that combines `source` with the recorded series, including `ALERTS` and
    /// `ALERTS_FOR_STATE`, for use in the application's own queries.
    pub fn source<'a>(&'a self, source: &'a dyn Source) -> Overlay<'a> {
        Overlay { recorded: &self.recorded, base: source }
    }

    /// Returns all pending, firing and recently resolved alerts, each with its group name and rule
    /// name.
    pub fn alerts(&self) -> impl Iterator<Item = (&str, &str, &Alert)> {
        self.iter().flat_map(|(group, rule, state)| {
            state.alerts.values().map(|alert| (group.name(), rule.name(), alert))
        })
    }

    /// Returns each group with its file name and the status of its rules, in evaluation order.
    pub fn status(&self) -> impl Iterator<Item = (&str, &Group, Vec<&RuleStatus>)> {
        self.groups.iter().map(|group_state| {
            let rules = group_state.rules.iter().map(|state| &state.status).collect();
            (group_state.file.as_str(), &*group_state.group, rules)
        })
    }

    /// Returns the number of recorded samples that were dropped instead of being kept for other
    /// rules.
    ///
    /// A sample is dropped if its series would exceed
    /// [`MAX_RECORDED_SERIES`](crate::rules::limits::MAX_RECORDED_SERIES) or the memory
    /// limit, or if it is not newer than the last sample of its series. The latter happens when the
    /// clock goes backwards or two rules record the same series.
    pub fn dropped(&self) -> u64 {
        self.recorded.read().dropped
    }

    /// Adds a silence and returns its ID. Also removes expired silences.
    ///
    /// # Errors
    ///
    /// Returns an error if the silence does not end after it starts, if it would match every alert,
    /// or if there are already [`MAX_SILENCES`](crate::rules::limits::MAX_SILENCES) silences.
    pub fn silence(&mut self, silence: Silence, now_ms: i64) -> Result<u64, QueryError> {
        self.silences.add(silence, now_ms)
    }

    /// Removes the silence with the given ID. Returns `true` if it existed.
    pub fn unsilence(&mut self, id: u64) -> bool {
        let count_before = self.silences.entries.len();
        self.silences.entries.retain(|(silence_id, _)| *silence_id != id);
        self.silences.entries.len() < count_before
    }

    /// Returns the silences with their IDs, including recently expired ones.
    pub fn silences(&self) -> impl Iterator<Item = (u64, &Silence)> {
        self.silences.entries.iter().map(|(id, silence)| (*id, silence))
    }

    /// Returns `true` if a silence covers `alert` at `now_ms`.
    pub fn is_silenced(&self, alert: &Alert, now_ms: i64) -> bool {
        self.silences.any_covers(alert, now_ms)
    }

    /// Returns the number of alerts in `state`.
    pub fn count(&self, state: AlertState) -> usize {
        self.alerts().filter(|(_, _, alert)| alert.state == state).count()
    }
}
