//! Remembers what handlers were told of each alert, and finds out what is due after an evaluation. It runs on the thread that
//! evaluates rules, and only looks at each alert and copies what is due.
//!
//! For Alertmanager as Prometheus's `rules/alerting.go` has it: an alert that fires is sent at once, and again after
//! each delay; one that resolved at once, and again until the rules forget it. Other handlers are told of changes.
//! Silenced alerts are left out of both; of one that still fires when its silence ends, all are told then.

use super::notice::{Change, Notice, Posting, Told, starts_ms, with_external};
use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tachometer_net::url::percent_encode;
use tachometer_query::Labels;
use tachometer_rules::status::{groups, millis};
use tachometer_rules::{Alert, AlertState, Evaluation, Rules};

/// What handlers want to be told of.
#[derive(Clone, Debug, Default)]
pub(super) struct Wants {
    /// The resend delay of each Alertmanager, in milliseconds.
    pub(super) resends_ms: Vec<i64>,
    /// Whether somebody wants whole groups.
    pub(super) groups: bool,
    /// Whether somebody wants to hear of pending alerts.
    pub(super) pending: bool,
    /// The external labels that apply unless the rules' settings have others of the same name.
    pub(super) labels: Labels,
}

/// What is to be told after one evaluation.
#[derive(Debug, Default)]
pub(super) struct Due {
    /// For each Alertmanager, in the order of [`Wants::resends_ms`].
    pub(super) postings: Vec<Vec<Arc<Posting>>>,
    pub(super) notices: Vec<Arc<Notice>>,
    pub(super) changes: Vec<Change>,
}

#[derive(Debug, Default)]
pub(super) struct Tracker {
    wants: Wants,
    told: BTreeMap<Place, HashMap<Labels, Known>>,
    evaluations: u64,
}

/// A rule, by the names of its file and its group. `number` counts the earlier rules of the same name, so
/// that a reload can add or remove other rules without changing it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    file: String,
    group: String,
    number: usize,
    rule: String,
}

/// What was told of an alert.
#[derive(Debug)]
struct Known {
    /// The last evaluation that had it.
    seen: u64,
    fired_at_ms: Option<i64>,
    /// As it was when handlers were told that it fires; `None` if they were not, or were told that it resolved.
    told: Option<Told>,
    /// When it was last sent to each Alertmanager.
    sent_ms: Vec<Option<i64>>,
}

/// What changed, by file and group.
type Changed = BTreeMap<(String, String), Vec<Told>>;

impl Tracker {
    pub(super) fn new(wants: Wants) -> Tracker {
        Tracker { wants, ..Tracker::default() }
    }

    /// What is to be told after this evaluation. Of the alerts in `missed`, a handler does not know that they fire.
    pub(super) fn evaluated(
        &mut self,
        now_ms: i64,
        evaluation: &Evaluation,
        rules: &Rules,
        missed: &HashSet<Labels>,
    ) -> Due {
        self.evaluations += 1;
        let mut due = Due::default();
        due.postings.resize_with(self.wants.resends_ms.len(), Vec::new);
        if self.wants.pending {
            due.notices.extend(pending(evaluation, rules));
        }
        let mut changed = Changed::new();
        let external = with_external(&rules.settings().external_labels, &self.wants.labels);
        for running in groups(rules) {
            let of_group = running.group.rules().iter().zip(&running.rules).enumerate();
            for (index, (rule, state)) in
                of_group.filter(|(_, (_, state))| !state.alerts.is_empty())
            {
                let earlier = running.group.rules()[..index].iter();
                let number = earlier.filter(|other| other.name() == rule.name()).count();
                let (group, name) = (running.group.name().to_owned(), rule.name().to_owned());
                let place = Place { file: running.file.clone(), group, number, rule: name };
                let link = OnceCell::new();
                let of_rule = OfRule {
                    now_ms,
                    rules,
                    missed,
                    external: &external,
                    interval_ms: millis(running.interval),
                    evaluations: self.evaluations,
                    place: &place,
                    link: &|| {
                        let external_url = &rules.settings().external_url;
                        let url = || generator_url(external_url, rule.query().text());
                        link.get_or_init(url).clone()
                    },
                };
                let told = self.told.entry(place.clone()).or_default();
                for alert in state.alerts.values() {
                    of_rule.alert(&self.wants, told, alert, &mut due, &mut changed);
                }
            }
        }
        self.forget(now_ms, rules, &mut due);
        if self.wants.groups {
            let changes = changed.into_iter().map(|((file, group), changed)| {
                let others = self.others(&file, &group, &changed, rules, now_ms);
                let (file, group) = (file.into(), group.into());
                let external_url = rules.settings().external_url.trim_end_matches('/').into();
                let external_labels = external.clone();
                Change { file, group, changed, others, external_url, external_labels }
            });
            due.changes.extend(changes);
        }
        due
    }

    /// Forgets alerts that this evaluation no longer has. Of those that were told of as firing, the rule is gone: it is told
    /// that they are inactive. Whether it still burns nobody knows, so nobody is told that it resolved.
    fn forget(&mut self, now_ms: i64, rules: &Rules, due: &mut Due) {
        self.told.retain(|place, alerts| {
            alerts.retain(|_, known| {
                if known.seen == self.evaluations {
                    return true;
                }
                if let Some(mut told) = known.told.take()
                    && !rules.is_silenced(&told.alert, now_ms)
                {
                    told.alert.state = AlertState::Inactive;
                    due.notices.push(place.notice(now_ms, AlertState::Firing, &told.alert));
                }
                false
            });
            !alerts.is_empty()
        });
    }

    /// What of a group's alerts fires, beside what changed.
    fn others(
        &self,
        file: &str,
        group: &str,
        changed: &[Told],
        rules: &Rules,
        now_ms: i64,
    ) -> Vec<Told> {
        let of_group = self.told.iter().filter(|(at, _)| at.file == file && at.group == group);
        let told = of_group.flat_map(|(_, alerts)| alerts.values()).filter_map(|k| k.told.as_ref());
        let changed: HashSet<_> =
            changed.iter().map(|told| (&told.alert.labels, &told.generator_url)).collect();
        let is_other = |told: &&Told| {
            !changed.contains(&(&told.alert.labels, &told.generator_url))
                && !rules.is_silenced(&told.alert, now_ms)
        };
        told.filter(is_other).cloned().collect()
    }
}

impl Place {
    fn notice(&self, time_ms: i64, from: AlertState, alert: &Alert) -> Arc<Notice> {
        let Place { file, group, rule, .. } = self.clone();
        Arc::new(Notice { time_ms, file, group, rule, from, to: alert.state, alert: alert.clone() })
    }

    /// What changed in its group.
    fn among<'a>(&self, changed: &'a mut Changed) -> &'a mut Vec<Told> {
        changed.entry((self.file.clone(), self.group.clone())).or_default()
    }
}

/// One evaluation, seen from one rule.
struct OfRule<'a> {
    now_ms: i64,
    rules: &'a Rules,
    missed: &'a HashSet<Labels>,
    external: &'a Labels,
    interval_ms: i64,
    evaluations: u64,
    place: &'a Place,
    link: &'a dyn Fn() -> Arc<str>,
}

impl OfRule<'_> {
    fn alert(
        &self,
        wants: &Wants,
        known: &mut HashMap<Labels, Known>,
        alert: &Alert,
        due: &mut Due,
        changed: &mut Changed,
    ) {
        let fires = match alert.state {
            AlertState::Firing => true,
            AlertState::Resolved => false,
            AlertState::Pending | AlertState::Inactive => return,
        };
        let known = known.entry(alert.labels.clone()).or_insert_with(|| Known {
            seen: 0,
            fired_at_ms: alert.fired_at_ms,
            told: None,
            sent_ms: vec![None; wants.resends_ms.len()],
        });
        known.seen = self.evaluations;
        if known.fired_at_ms != alert.fired_at_ms {
            known.fired_at_ms = alert.fired_at_ms;
            known.told = None;
            known.sent_ms.fill(None);
        }
        let silent = OnceCell::new();
        let is_silent = || *silent.get_or_init(|| self.rules.is_silenced(alert, self.now_ms));
        // In the first evaluation, nobody knows what was told before the process began: rather twice than never.
        let first = self.evaluations == 1;
        let told = || Told { alert: alert.clone(), generator_url: (self.link)() };
        let change = match known.told.is_some() {
            false if fires && !is_silent() => {
                known.told = Some(told());
                true
            }
            false => !fires && first && alert.resolved_at_ms == Some(self.now_ms) && !is_silent(),
            true if fires => self.missed.contains(&alert.labels) && !is_silent(),
            true => {
                known.told = None;
                !is_silent()
            }
        };
        if change {
            let from = if fires { AlertState::Pending } else { AlertState::Firing };
            due.notices.push(self.place.notice(self.now_ms, from, alert));
            self.place.among(changed).push(told());
        }
        for (at, (sent, resend_ms)) in known.sent_ms.iter_mut().zip(&wants.resends_ms).enumerate() {
            let needed = match *sent {
                None => fires || first,
                // A clock that went back says nothing of how long ago that was.
                Some(sent) => {
                    alert.resolved_at_ms.is_some_and(|resolved| resolved > sent)
                        || self.now_ms < sent
                        || self.now_ms - sent > *resend_ms
                }
            };
            if needed && !is_silent() {
                *sent = Some(self.now_ms);
                due.postings[at].push(Arc::new(self.posting(alert, *resend_ms)));
            }
        }
    }

    fn posting(&self, alert: &Alert, resend_ms: i64) -> Posting {
        // As there: two more evaluations, or attempts to send, may fail.
        let until = 4_i64.saturating_mul(resend_ms.max(self.interval_ms));
        let ends_ms = alert.resolved_at_ms.unwrap_or(self.now_ms.saturating_add(until));
        Posting {
            labels: with_external(&alert.labels, self.external),
            annotations: alert.annotations.clone(),
            starts_ms: starts_ms(alert),
            ends_ms,
            generator_url: (self.link)(),
            is_resolved: alert.state == AlertState::Resolved,
        }
    }
}

/// Alerts that became pending, or are no longer without having fired.
fn pending(evaluation: &Evaluation, rules: &Rules) -> impl Iterator<Item = Arc<Notice>> {
    let wanted = |state| matches!(state, AlertState::Pending | AlertState::Inactive);
    let transitions = evaluation.transitions.iter();
    transitions.filter(move |change| wanted(change.to) && !change.is_silenced).map(|change| {
        let file = groups(rules).iter().find(|running| running.group.name() == change.group);
        let file = file.map_or(String::new(), |running| running.file.clone());
        let (group, rule) = (change.group.clone(), change.rule.clone());
        let place = Place { file, group, number: 0, rule };
        place.notice(change.time_ms, change.from, &change.alert)
    })
}

/// Where a rule's expression can be looked at, as Prometheus says it: its graph page.
fn generator_url(external_url: &str, expr: &str) -> Arc<str> {
    let mut encoded = String::with_capacity(expr.len() * 2);
    percent_encode(expr, &mut encoded);
    // As a form has it, which is Go's way.
    let encoded = encoded.replace("%20", "+");
    format!("{}/graph?g0.expr={encoded}&g0.tab=1", external_url.trim_end_matches('/')).into()
}
