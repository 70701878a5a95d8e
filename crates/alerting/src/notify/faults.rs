//! Makes the trouble of one cluster one page at a webhook, however many alerts and rule groups it has.
//!
//! The alerts that have a [`Fault`] in the same cluster form an [`Episode`], and join the rule group of its
//! first alert. Their changes are held until there is news: the episode begins, it gets worse, it has
//! a fault that was not yet announced, or it ends. They also go out with any other message of that group.
//!
//! Nothing that matters is held for longer than [`LAPSE_MS`]. After that, a page is closed even if a
//! warning remains, and so is a fault beside another. An alert that no announced fault explains is sent.

mod episode;
mod fault;
mod harm;

pub(super) use fault::Fault;

use super::notification::{Headline, ReportedAlert};
use crate::notify::limits::MAX_WEBHOOK_ALERTS;
use crate::rules::incidents::GroupName;
use crate::rules::{Alert, Rules};
use episode::{Episode, LAPSE_MS, Situation};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tachometer_catalogue::meaning::{Role, is_about_safety, role};
use tachometer_diagnosis::Diagnosis;
use tachometer_query::Labels;

/// The changes that are due, by the group in which they are sent.
pub(super) type Changes = BTreeMap<GroupName, Vec<ReportedAlert>>;

/// The situation of each cluster that has a firing alert.
type Situations<'a> = HashMap<&'a Labels, Situation<'a>>;

/// The latest unsent change of an alert.
#[derive(Debug)]
struct Held {
    change: ReportedAlert,
    /// The time of its first unsent change.
    since_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct Faults {
    /// By the labels of the cluster.
    episodes: HashMap<Labels, Episode>,
    /// By the labels of the alert.
    held: BTreeMap<Labels, Held>,
    /// The first line about each fault that is diagnosed now, or whose cluster has no alert left.
    headlines: HashMap<Arc<Fault>, Headline>,
}

fn group_of(reported: &ReportedAlert) -> GroupName {
    reported.incident.identity.webhook_group()
}

/// Whether the alert with this name says that data is lost, or that replicas may disagree.
fn cannot_wait(alert: &str) -> bool {
    role(alert) == Some(Role::Damage) || is_about_safety(alert)
}

impl Faults {
    /// Returns the group in which to send `alert`, which has started firing in the group `own`.
    pub(super) fn group_for(
        &mut self,
        now_ms: i64,
        alert: &Alert,
        own: &GroupName,
        rules: &Rules,
    ) -> GroupName {
        // The alert replaces its held resolution, so it must keep that group open.
        if let Some(held) = self.held.get(&alert.labels) {
            return group_of(&held.change);
        }
        let Some(fault) = Fault::of(alert, rules) else { return own.clone() };
        let episode = self.episodes.entry(fault.cluster);
        episode.or_insert_with(|| Episode::new(own.clone(), now_ms)).group.clone()
    }

    /// Returns the changes to send after an evaluation. `firing` has all alerts that were reported
    /// as firing.
    pub(super) fn select<'a>(
        &mut self,
        now_ms: i64,
        changed: Vec<ReportedAlert>,
        firing: impl Iterator<Item = &'a ReportedAlert>,
        rules: &Rules,
    ) -> Changes {
        let mut due = self.hold(now_ms, changed);
        let situations = self.survey(firing);
        let urgent = self.find_news(now_ms, &situations, rules);
        self.write_headlines(&situations);
        self.episodes.retain(|cluster, episode| {
            situations.contains_key(cluster) || !episode.is_over(now_ms)
        });

        // A full message of resolutions is sent, which bounds the memory if labels keep changing.
        let resolved = self.held.values().filter(|held| !held.change.is_firing()).count();
        let is_full = resolved >= MAX_WEBHOOK_ALERTS;
        for held in self.held.values() {
            let is_due = is_full || self.is_due(now_ms, held, &urgent);
            if is_due && !held.change.is_silenced {
                due.entry(group_of(&held.change)).or_default();
            }
        }

        for cluster in self.release(&mut due).union(&urgent) {
            match (self.episodes.get_mut(cluster), situations.get(cluster)) {
                (Some(episode), Some(situation)) => episode.announce(now_ms, situation),
                _ => drop(self.episodes.remove(cluster)),
            }
        }
        due
    }

    /// Holds the changes that have a fault, and returns the others. Some [`cannot_wait`].
    fn hold(&mut self, now_ms: i64, changed: Vec<ReportedAlert>) -> Changes {
        let mut due = Changes::new();
        for change in changed {
            let labels = &change.alert.labels;
            if change.fault.is_none() {
                if change.is_firing() {
                    self.held.remove(labels);
                }
                due.entry(group_of(&change)).or_default().push(change);
                continue;
            }
            if change.is_firing() && labels.get("alertname").is_some_and(cannot_wait) {
                due.entry(group_of(&change)).or_default();
            }
            let since_ms = self.held.get(labels).map_or(now_ms, |held| held.since_ms);
            self.held.insert(labels.clone(), Held { change, since_ms });
        }
        due
    }

    /// Sorts the `firing` alerts by cluster. Updates those that are held, and drops those that no
    /// longer fire.
    fn survey<'a>(&mut self, firing: impl Iterator<Item = &'a ReportedAlert>) -> Situations<'a> {
        let mut situations = Situations::new();
        let mut still_firing = HashSet::new();
        for reported in firing {
            let Some(fault) = &reported.fault else { continue };
            if let Some(held) = self.held.get_mut(&reported.alert.labels) {
                held.change = reported.clone();
                still_firing.insert(&reported.alert.labels);
            }
            let situation = situations.entry(&fault.cluster).or_default();
            if !reported.is_silenced {
                situation.add(fault, reported);
            }
        }
        self.held.retain(|labels, held| !held.change.is_firing() || still_firing.contains(labels));
        situations
    }

    /// Returns the clusters that have firing alerts and need a message.
    fn find_news(
        &mut self,
        now_ms: i64,
        situations: &Situations<'_>,
        rules: &Rules,
    ) -> HashSet<Labels> {
        let mut urgent = HashSet::new();
        for (&cluster, situation) in situations {
            if let Some(worst) = situation.worst
                && !self.episodes.contains_key(cluster)
            {
                self.episodes.insert(cluster.clone(), Episode::new(group_of(worst), now_ms));
            }
            let Some(episode) = self.episodes.get_mut(cluster) else { continue };
            let news = episode.observe(now_ms, situation, rules);
            if !news.is_empty() || episode.has_worsened(now_ms) || episode.has_eased(now_ms) {
                urgent.insert(cluster.clone());
            }
            // The diagnosis may be all that has changed.
            for lead in news {
                let change = ReportedAlert { is_repeat: false, ..lead.clone() };
                let held = Held { change, since_ms: now_ms };
                self.held.entry(lead.alert.labels.clone()).or_insert(held);
            }
        }
        urgent
    }

    fn is_due(&self, now_ms: i64, held: &Held, urgent: &HashSet<Labels>) -> bool {
        let Some(fault) = &held.change.fault else { return true };
        let Some(episode) = self.episodes.get(&fault.cluster) else { return true };
        let is_old = now_ms.abs_diff(held.since_ms) >= LAPSE_MS;
        urgent.contains(&fault.cluster)
            || (is_old && !episode.has_announced(fault, held.change.rank()))
    }

    fn write_headlines(&mut self, situations: &Situations<'_>) {
        self.headlines.clear();
        for (&cluster, situation) in situations {
            let Some(episode) = self.episodes.get(cluster) else { continue };
            for (&fault, lead) in &situation.leads {
                let Some(diagnosis) = Diagnosis::of(&lead.alert.annotations) else { continue };
                let headline = Headline::firing(diagnosis, lead.rank(), episode.is_news(fault));
                self.headlines.insert(fault.clone(), headline);
            }
        }
        for Held { change, .. } in self.held.values() {
            let Some(fault) = &change.fault else { continue };
            if situations.contains_key(&fault.cluster) || self.headlines.contains_key(fault) {
                continue;
            }
            let told = self.episodes.get(&fault.cluster).and_then(|it| it.text.as_deref());
            // An earlier process may have announced the fault.
            let own = Diagnosis::of(&change.alert.annotations).map(|diagnosis| diagnosis.text);
            if let Some(text) = told.or(own) {
                self.headlines.insert(fault.clone(), Headline::resolved(text));
            }
        }
    }

    /// Returns the held changes.
    pub(super) fn flush(&mut self) -> Changes {
        let mut due = Changes::new();
        for held in self.held.values().filter(|held| !held.change.is_silenced) {
            due.entry(group_of(&held.change)).or_default();
        }
        self.release(&mut due);
        due
    }

    /// Adds the held changes of each group that is in `due`, and returns their clusters.
    fn release(&mut self, due: &mut Changes) -> HashSet<Labels> {
        let mut clusters = HashSet::new();
        if due.is_empty() {
            return clusters;
        }
        self.held.retain(|_, Held { change, .. }| match due.get_mut(&group_of(change)) {
            Some(changes) if !change.is_silenced => {
                clusters.extend(change.fault.as_ref().map(|fault| fault.cluster.clone()));
                changes.push(change.clone());
                false
            }
            _ => true,
        });
        clusters
    }

    /// Returns the first lines of a message, one for each fault. Those with changes come first.
    pub(super) fn headlines(
        &self,
        changed: &[ReportedAlert],
        still_firing: &[ReportedAlert],
    ) -> Vec<Headline> {
        let mut texts = HashSet::new();
        let mut of_alerts = |alerts: &[ReportedAlert]| {
            let mut faults: Vec<_> = alerts.iter().filter_map(|one| one.fault.as_ref()).collect();
            faults.sort();
            faults.dedup();
            let found = faults.into_iter().filter_map(|fault| self.headlines.get(fault));
            let mut found: Vec<_> =
                found.filter(|one| texts.insert(one.text.clone())).cloned().collect();
            found.sort_by_key(|headline| (!headline.is_news, headline.rank));
            found
        };
        [of_alerts(changed), of_alerts(still_firing)].concat()
    }
}
