//! Makes one faulty node one webhook message, however many alerts and rule groups it has.
//!
//! A *fault* is what a [`Diagnosis`] is about. Its alerts join the rule group of its first alert.
//! Once it has been announced, their changes are held until there is news: the severity rises, the
//! cause changes, or the last alert resolves. They also go out with any other message of that group.
//!
//! Receivers take the announced severity to last. If no alert has had that severity and the
//! diagnosis for [`LAPSE_MS`], the held changes are sent, so that a page is closed even if a warning
//! remains, and the next outage is news again.

use super::notification::{Headline, ReportedAlert};
use crate::rules::Alert;
use crate::rules::incidents::GroupName;
use crate::rules::status::Diagnosis;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use tachometer_query::Labels;
use tachometer_support::labels::CLUSTER_LABELS;
use tachometer_support::limits::MAX_WEBHOOK_ALERTS;

/// How long an announcement stands without an alert that confirms it.
const LAPSE_MS: u64 = 5 * 60_000;

/// Identifies a fault: by its node, or else by its cause. The sentence does not, because its figures
/// change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct FaultId(Arc<[String]>);

impl FaultId {
    pub(super) fn of(alert: &Alert) -> Option<FaultId> {
        let Diagnosis { node, instance, cause, .. } = Diagnosis::of(&alert.annotations)?;
        // Node IDs and causes repeat between clusters. The alerts about one instance may lack these labels.
        let cluster =
            CLUSTER_LABELS.map(|name| alert.labels.get(name).filter(|_| instance.is_none()));
        let parts = [node, instance, node.is_none().then_some(cause)].into_iter().chain(cluster);
        Some(FaultId(parts.map(|part| part.unwrap_or_default().to_owned()).collect()))
    }
}

/// What webhooks have been told about a fault.
#[derive(Debug)]
struct Announcement {
    cause: String,
    text: String,
    /// The rank of the severity. Lower is worse.
    rank: usize,
    /// When an alert last had the diagnosis and that severity.
    confirmed_ms: i64,
}

/// The changes that are due, by the group in which they are sent.
pub(super) type Changes = BTreeMap<GroupName, Vec<ReportedAlert>>;

#[derive(Debug, Default)]
pub(super) struct Faults {
    announced: HashMap<FaultId, Announcement>,
    /// The group that new alerts of each fault join.
    groups: HashMap<FaultId, GroupName>,
    /// The latest unsent change of each alert.
    held: BTreeMap<Labels, ReportedAlert>,
    /// The first line about each fault that is diagnosed in this evaluation, or has ended in it.
    headlines: HashMap<FaultId, Headline>,
}

impl Faults {
    /// Returns the group in which to send `alert`, which has started firing in the group `own`.
    pub(super) fn group_for(&mut self, alert: &Alert, own: &GroupName) -> GroupName {
        // The alert replaces its held resolution, so it must keep that group open.
        let held = self.held.get(&alert.labels).map(|held| held.incident.identity.webhook_group());
        let Some(id) = FaultId::of(alert) else { return held.unwrap_or_else(|| own.clone()) };
        let first = self.groups.entry(id).or_insert_with(|| own.clone());
        held.unwrap_or_else(|| first.clone())
    }

    /// Returns the changes to send after an evaluation. `firing` has all alerts that were reported
    /// as firing. Those in `dropped` were lost from a queue, and are not held.
    pub(super) fn select<'a>(
        &mut self,
        now_ms: i64,
        changed: Vec<ReportedAlert>,
        firing: impl Iterator<Item = &'a ReportedAlert>,
        dropped: &HashSet<Labels>,
    ) -> Changes {
        let mut due = Changes::new();
        for change in changed {
            let labels = &change.alert.labels;
            if change.fault.is_some() {
                self.held.insert(labels.clone(), change);
            } else {
                if change.is_firing() {
                    self.held.remove(labels);
                }
                due.entry(change.incident.identity.webhook_group()).or_default().push(change);
            }
        }

        // The worst alert that has the diagnosis now, of each fault that has a firing alert.
        let mut leads: BTreeMap<&FaultId, Option<&ReportedAlert>> = BTreeMap::new();
        let mut still_held = Vec::new();
        for reported in firing {
            let Some(id) = &reported.fault else { continue };
            if self.held.contains_key(&reported.alert.labels) {
                still_held.push((reported.alert.labels.clone(), reported.clone()));
            }
            let lead = leads.entry(id).or_default();
            if !reported.is_silenced
                && lead.is_none_or(|lead| reported.rank() < lead.rank())
                && FaultId::of(&reported.alert).as_ref() == Some(id)
            {
                *lead = Some(reported);
            }
        }
        // This updates the held firing alerts, and drops those that have ended while silenced.
        self.held.retain(|_, held| !held.is_firing());
        self.held.extend(still_held);

        self.headlines.clear();
        // An earlier process may have announced a fault that has ended.
        for held in self.held.values() {
            if let Some(id) = held.fault.as_ref().filter(|id| !leads.contains_key(id))
                && let Some(diagnosis) = Diagnosis::of(&held.alert.annotations)
            {
                self.headlines.insert(id.clone(), Headline::resolved(diagnosis.text));
            }
        }
        let quiet = self.announce(now_ms, &leads);
        // A full message of resolutions is sent, which bounds the memory if labels keep changing.
        let resolved = self.held.values().filter(|held| !held.is_firing()).count();
        let is_quiet = |id: &FaultId| resolved < MAX_WEBHOOK_ALERTS && quiet.contains(id);
        self.release(due, |held| {
            dropped.contains(&held.alert.labels) || !held.fault.as_ref().is_some_and(is_quiet)
        })
    }

    /// Updates the announcements, and returns the faults of which there is no news.
    fn announce(
        &mut self,
        now_ms: i64,
        leads: &BTreeMap<&FaultId, Option<&ReportedAlert>>,
    ) -> HashSet<FaultId> {
        self.groups.retain(|id, _| leads.contains_key(id));
        self.announced.retain(|id, told| {
            let has_lapsed = now_ms.abs_diff(told.confirmed_ms) >= LAPSE_MS;
            let is_over = leads.get(id).is_none_or(|lead| lead.is_none() && has_lapsed);
            if is_over {
                self.headlines.insert(id.clone(), Headline::resolved(&told.text));
            }
            !is_over
        });

        let mut quiet: HashSet<_> = self.announced.keys().cloned().collect();
        for (&id, lead) in leads {
            let Some(lead) = lead else { continue };
            let Some(diagnosis) = Diagnosis::of(&lead.alert.annotations) else { continue };
            let (Diagnosis { cause, text, .. }, labels) = (diagnosis, &lead.alert.labels);
            let rank = lead.rank();
            self.headlines.insert(id.clone(), Headline::firing(diagnosis, rank));
            self.groups.entry(id.clone()).or_insert_with(|| lead.incident.identity.webhook_group());
            // Evidence often fades before the alerts do, so `unknown` is not a new cause.
            let is_known = |told: &&mut Announcement| {
                rank >= told.rank && (cause == told.cause || cause == "unknown")
            };
            if let Some(told) = self.announced.get_mut(id).filter(is_known) {
                if now_ms.abs_diff(told.confirmed_ms) >= LAPSE_MS && rank != told.rank {
                    quiet.remove(id);
                    told.rank = rank;
                }
                if rank == told.rank {
                    told.confirmed_ms = now_ms;
                }
                continue;
            }
            quiet.remove(id);
            let (cause, text) = (cause.to_owned(), text.to_owned());
            self.announced
                .insert(id.clone(), Announcement { cause, text, rank, confirmed_ms: now_ms });
            // The news may be all that has changed.
            let repeated = || ReportedAlert { is_repeat: false, ..ReportedAlert::clone(lead) };
            self.held.entry(labels.clone()).or_insert_with(repeated);
        }
        quiet
    }

    /// Returns the held changes.
    pub(super) fn flush(&mut self) -> Changes {
        self.release(Changes::new(), |_| true)
    }

    /// Adds the held changes of each group that is in `due`, or has a change that `is_due`.
    fn release(&mut self, mut due: Changes, is_due: impl Fn(&ReportedAlert) -> bool) -> Changes {
        let group = |held: &ReportedAlert| held.incident.identity.webhook_group();
        let urgent = self.held.values().filter(|held| !held.is_silenced && is_due(held));
        let groups: BTreeSet<_> = urgent.map(group).chain(due.keys().cloned()).collect();
        if !groups.is_empty() {
            self.held.retain(|_, held| {
                let stays = held.is_silenced || !groups.contains(&group(held));
                if !stays {
                    due.entry(group(held)).or_default().push(held.clone());
                }
                stays
            });
        }
        // Receivers that learn of a resolution know only the severity that remains.
        let resolved = due.values().flatten().filter(|change| !change.is_firing());
        for id in resolved.filter_map(|change| change.fault.as_ref()) {
            if let Some(told) = self.announced.get_mut(id) {
                let remaining = self.headlines.get(id).map_or(usize::MAX, |headline| headline.rank);
                told.rank = told.rank.max(remaining);
            }
        }
        due
    }

    /// Returns the first lines of a message, one for each fault. Those with changes come first.
    pub(super) fn headlines(
        &self,
        changed: &[ReportedAlert],
        still_firing: &[ReportedAlert],
    ) -> Vec<Headline> {
        let mut texts = HashSet::new();
        let mut of_alerts = |alerts: &[ReportedAlert]| {
            let ids: BTreeSet<_> = alerts.iter().filter_map(|one| one.fault.as_ref()).collect();
            let found = ids.into_iter().filter_map(|id| self.headlines.get(id));
            let mut found: Vec<_> =
                found.filter(|one| texts.insert(one.text.clone())).cloned().collect();
            found.sort_by_key(|headline| headline.rank);
            found
        };
        [of_alerts(changed), of_alerts(still_firing)].concat()
    }
}
