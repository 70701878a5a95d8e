//! [`Rules`]: groups of rules with their alerts and recorded series, evaluated when the host says so.

use super::alert::{Alert, AlertState, Transition};
use super::evaluate::{Context, millis};
use super::file::{Group, RuleFile};
use super::missing::Metrics;
use super::named::{Named, ended};
use super::recorded::{Overlay, Recorded};
use super::replace::Removed;
use super::seen::reads_any;
use super::silence::{Silence, Silences};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::WeakRegistry;
use tachometer_limits::DEFAULT_RECORDED_RETENTION;
use tachometer_query::{Labels, QueryError, STALE, Sample, Settings, Source};

/// How rules are evaluated.
#[derive(Clone, Debug)]
pub struct RuleSettings {
    /// How often groups are evaluated that do not say; a second.
    pub interval: Duration,
    /// How expressions are evaluated, and what one may cost.
    pub query: Settings,
    /// How long what rules record is kept for later rules; see [`DEFAULT_RECORDED_RETENTION`]. A rule that looks
    /// further back needs a host that keeps it: [`Evaluation::recorded`](super::Evaluation::recorded).
    pub recorded_retention: Duration,
    /// `$externalLabels` of templates.
    pub external_labels: Labels,
    /// `$externalURL` of templates, and what links of notifications begin with. If it is empty, a listener that shows the rules puts its
    /// own address here.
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

/// Evaluations of a rule: how many, how many failed, and the last one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RuleStatus {
    /// How often it was evaluated.
    pub evaluations: u64,
    /// How often that failed.
    pub failures: u64,
    /// The error of the last evaluation, if it failed.
    pub last_error: Option<String>,
    /// When it was evaluated last, in milliseconds since 1970.
    pub last_ms: Option<i64>,
    /// How many series it recorded then.
    pub series: usize,
    /// How long that took, by the clock of [`RuleSettings::query`].
    pub duration: Duration,
}

/// The result of one evaluation of all groups that were due.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Evaluation {
    /// Changes of alerts, in order.
    pub transitions: Vec<Transition>,
    /// Recorded samples, for a host that stores them: series, time in milliseconds since 1970, and value. A series
    /// ends with the stale marker ([`STALE`]).
    pub recorded: Vec<(Labels, i64, Sample)>,
    /// How many groups were due.
    pub groups: usize,
    /// How many rules failed; [`Rules::status`] says why.
    pub failures: u64,
}

impl Evaluation {
    /// Adds a change of an alert, given its group and rule.
    pub(crate) fn changed(
        &mut self,
        time_ms: i64,
        (group, rule): (String, String),
        from: AlertState,
        alert: Alert,
        silences: &Silences,
    ) {
        let (to, is_silenced) = (alert.state, silences.cover(&alert, time_ms));
        self.transitions.push(Transition { time_ms, group, rule, from, to, alert, is_silenced });
    }

    /// Records a sample, for later rules and for the host.
    fn record(&mut self, recorded: &Recorded, labels: Labels, time_ms: i64, sample: Sample) {
        recorded.write().append(&labels, time_ms, sample.clone());
        self.recorded.push((labels, time_ms, sample));
    }
}

/// Receives each evaluation of rules: notification handlers, the roll-up of health.
///
/// It is called on the thread that evaluates, with the rules locked: copy what is needed and do longer work elsewhere.
pub trait RuleObserver: Send + Sync {
    /// `rules` were evaluated at `now_ms`, in milliseconds since 1970, with the result `evaluation`. Called for each
    /// evaluation, also when nothing changed.
    fn evaluated(&self, now_ms: i64, evaluation: &Evaluation, rules: &Rules);

    /// The process ends, and this was the last evaluation: tells whom there is to tell, in about this time.
    fn finish(&self, limit: Duration) {
        let _ = limit;
    }
}

/// The alerts and the status of a rule.
#[derive(Clone, Debug, Default)]
pub struct RuleState {
    pub alerts: BTreeMap<Labels, Alert>,
    /// Alerts that had no place in the last evaluation.
    pub left_out: usize,
    /// When alerts of an earlier process were taken over.
    pub(crate) restored_ms: Option<i64>,
    /// The series of its last evaluation, to end those that it no longer records.
    pub(crate) previous: Arc<[Labels]>,
    /// Of a recording rule.
    pub(crate) named: Named,
    pub status: RuleStatus,
    pub metrics: Metrics,
}

/// A group, and the state of its rules. A clone copies references and numbers, not texts: readers that must not wait for an
/// evaluation have one of the last.
#[derive(Clone, Debug)]
pub struct GroupState {
    pub file: String,
    pub group: Arc<Group>,
    /// The group's own, or that of the settings.
    pub interval: Duration,
    /// One for each rule of the group.
    pub rules: Vec<RuleState>,
    /// Which of the intervals since 1970 it was last evaluated in.
    pub(crate) slot: Option<i64>,
    /// When it was evaluated last, in milliseconds since 1970, and how long that took.
    pub last: Option<(i64, Duration)>,
}

impl GroupState {
    /// The groups of files, none of which was evaluated yet.
    pub(crate) fn of(
        files: impl IntoIterator<Item = RuleFile>,
        settings: &RuleSettings,
    ) -> Vec<GroupState> {
        let of_file = |RuleFile { name, groups, .. }: RuleFile| {
            groups.into_iter().map(move |group| GroupState {
                file: name.clone(),
                interval: group.interval.unwrap_or(settings.interval),
                rules: vec![RuleState::default(); group.rules.len()],
                group: Arc::new(group),
                slot: None,
                last: None,
            })
        };
        files.into_iter().flat_map(of_file).collect()
    }
}

/// Rules of any number of files, evaluated when the host says so. See the [module](super).
#[derive(Debug)]
pub struct Rules {
    #[doc(hidden)]
    pub groups: Vec<GroupState>,
    pub(crate) silences: Silences,
    /// What rules recorded; later evaluations go on writing to a clone.
    pub(crate) recorded: Recorded,
    #[doc(hidden)]
    pub settings: RuleSettings,
    pub(crate) removed: Removed,
    /// Evaluations of all rules, removed ones among them.
    pub(crate) evaluations: u64,
    /// The time of the last generation, as [`Rules::pass`] was told.
    #[cfg_attr(
        not(feature = "history"),
        allow(dead_code, reason = "only a manager tells the time by itself")
    )]
    pub(crate) passed_ms: Option<i64>,
    /// What the process registers, if a manager knows it.
    pub(crate) registry: Option<WeakRegistry>,
}

impl Rules {
    /// Rules of these files, none of which was evaluated yet. To load files again: [`Rules::replace`].
    pub fn new(files: impl IntoIterator<Item = RuleFile>, settings: RuleSettings) -> Rules {
        let groups = GroupState::of(files, &settings);
        let (silences, recorded, removed, evaluations, passed_ms, registry) = Default::default();
        Rules { groups, silences, recorded, settings, removed, evaluations, passed_ms, registry }
    }

    /// Evaluates the groups that are due, at `now_ms` milliseconds since 1970, over `source` and what rules recorded
    /// before.
    ///
    /// A group is due once in each of its intervals, counted from 1970; intervals in which this was not called are left
    /// out. A rule that fails is counted and keeps its alerts as they were; the others go on.
    ///
    /// A firing alert resolves only when its expression was seen to be false, or its rule is removed: not while a rule
    /// fails that records what it reads, nor after a restart before there are samples for as long as it looks back. A
    /// rule with more alerts than its limit keeps those that it has, leaves new ones out, and counts as failed.
    pub fn evaluate(&mut self, now_ms: i64, source: &dyn Source) -> Evaluation {
        self.evaluate_each(Duration::ZERO, now_ms, source, true)
    }

    /// As [`Rules::evaluate`], for a caller that evaluates each `tick`, though not exactly: groups whose interval is
    /// no longer than that are always due. Where the source has got nothing new (`is_fresh`), no alert ends.
    pub(crate) fn evaluate_each(
        &mut self,
        tick: Duration,
        now_ms: i64,
        source: &dyn Source,
        is_fresh: bool,
    ) -> Evaluation {
        let Rules { groups, silences, recorded, settings, removed, evaluations, .. } = self;
        let mut out = Evaluation::default();
        removed.report(now_ms, silences, &mut out);
        let clock = settings.query.clock.clone();
        let elapsed = || clock.elapsed();
        // What rules should have recorded that fail, or that read such series.
        let rules = groups.iter().flat_map(|one| one.group.rules.iter().zip(&one.rules));
        let failing = rules.filter(|(_, state)| state.status.last_error.is_some());
        let mut missing: HashSet<Labels> = failing.map(|(rule, _)| rule.makes()).collect();
        for running in &mut *groups {
            let interval = running.interval;
            let slot = Some(now_ms.div_euclid(millis(interval).max(1)));
            if running.slot == slot && interval > tick {
                for rule in &running.group.rules {
                    if reads_any(&rule.query, &missing) {
                        missing.insert(rule.makes());
                    }
                }
                continue;
            }
            running.slot = slot;
            out.groups += 1;
            let group_began = elapsed();
            let at_ms = now_ms.saturating_sub(millis(running.group.query_offset()));
            for (rule, state) in running.group.rules.iter().zip(&mut running.rules) {
                let limit = running.group.limit;
                let overlay = Overlay { recorded, base: source };
                if !missing.is_empty() {
                    missing.remove(&rule.makes());
                }
                let reads_missing = reads_any(&rule.query, &missing);
                let is_blind = !is_fresh || reads_missing;
                let restored_ms = state.restored_ms;
                let context = Context {
                    source: &overlay,
                    settings,
                    now_ms,
                    at_ms,
                    limit,
                    is_blind,
                    restored_ms,
                };
                let began = elapsed();
                let result = match rule.is_alert() {
                    true => context.alert(rule, &mut state.alerts),
                    false => {
                        let samples = context.record(rule, &mut state.named);
                        samples.map(|samples| (samples, Vec::new(), 0))
                    }
                };
                if reads_missing || result.is_err() {
                    missing.insert(rule.makes());
                }
                state.status.duration = elapsed().saturating_sub(began);
                state.status.evaluations += 1;
                *evaluations += 1;
                state.status.last_ms = Some(now_ms);
                let (samples, changes, left_out) = match result {
                    Ok(result) => result,
                    Err(error) => {
                        state.status.failures += 1;
                        state.status.last_error = Some(error);
                        out.failures += 1;
                        continue;
                    }
                };
                state.status.last_error = None;
                state.left_out = left_out;
                if left_out > 0 {
                    let most = context.most_alerts();
                    let all =
                        state.alerts.values().filter(|one| one.is_active()).count() + left_out;
                    state.status.failures += 1;
                    state.status.last_error = Some(format!(
                        "exceeded limit of {most} with {all} alerts: those that were there stay, {left_out} are left out"
                    ));
                    out.failures += 1;
                }
                state.status.series = samples.len();
                for (from, alert) in changes {
                    let (group, rule) = (running.group.name.clone(), rule.name.clone());
                    out.changed(now_ms, (group, rule), from, alert, silences);
                }
                let ended = ended(&mut state.previous, &samples);
                let ended = ended.into_iter().map(|labels| (labels, Sample::Float(STALE)));
                for (labels, sample) in samples.into_iter().chain(ended) {
                    out.record(recorded, labels, at_ms, sample);
                }
            }
            running.last = Some((now_ms, elapsed().saturating_sub(group_began)));
        }
        for labels in removed.ended(groups) {
            out.record(recorded, labels, now_ms, Sample::Float(STALE));
        }
        recorded.write().expire(now_ms.saturating_sub(millis(settings.recorded_retention)));
        self.look_for_metrics(now_ms, source);
        out
    }

    /// `source` with what rules recorded, `ALERTS` and `ALERTS_FOR_STATE` included, for queries of the host.
    pub fn source<'a>(&'a self, source: &'a dyn Source) -> Overlay<'a> {
        Overlay { recorded: &self.recorded, base: source }
    }

    /// All alerts: pending, firing, and those that resolved lately; each with its group and rule.
    pub fn alerts(&self) -> impl Iterator<Item = (&str, &str, &Alert)> {
        self.groups.iter().flat_map(|running| {
            let rules = running.group.rules.iter().zip(&running.rules);
            rules.flat_map(|(rule, state)| {
                state.alerts.values().map(|alert| (running.group.name(), rule.name(), alert))
            })
        })
    }

    /// The groups with their files and the status of their rules, in the order of evaluation.
    pub fn status(&self) -> impl Iterator<Item = (&str, &Group, Vec<&RuleStatus>)> {
        self.groups.iter().map(|running| {
            let rules = running.rules.iter().map(|state| &state.status).collect();
            (running.file.as_str(), &*running.group, rules)
        })
    }

    /// How many samples of rules were not kept for later rules: of series beyond
    /// [`MAX_RECORDED_SERIES`](tachometer_limits::MAX_RECORDED_SERIES), or not later than those that are there (the
    /// clock went back, or two rules record the same series).
    pub fn dropped(&self) -> u64 {
        self.recorded.read().dropped
    }

    /// Silences alerts; gives the silence's number. Silences that ended are forgotten.
    ///
    /// # Errors
    /// It ends before it starts, covers every alert, or there are [`MAX_SILENCES`](tachometer_limits::MAX_SILENCES)
    /// already.
    pub fn silence(&mut self, silence: Silence, now_ms: i64) -> Result<u64, QueryError> {
        self.silences.add(silence, now_ms)
    }

    /// Removes a silence; whether there was one of this number.
    pub fn unsilence(&mut self, number: u64) -> bool {
        let before = self.silences.all.len();
        self.silences.all.retain(|(known, _)| *known != number);
        self.silences.all.len() < before
    }

    /// The silences, each with its number; those that ended lately among them.
    pub fn silences(&self) -> impl Iterator<Item = (u64, &Silence)> {
        self.silences.all.iter().map(|(number, silence)| (*number, silence))
    }

    /// Whether a silence covers an alert now.
    pub fn is_silenced(&self, alert: &Alert, now_ms: i64) -> bool {
        self.silences.cover(alert, now_ms)
    }

    /// How many alerts are in a state.
    pub fn count(&self, state: AlertState) -> usize {
        self.alerts().filter(|(_, _, alert)| alert.state == state).count()
    }
}
