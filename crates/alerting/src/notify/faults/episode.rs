//! What webhooks have been told about one cluster since its first alert, and what is news to them.

use super::Fault;
use super::harm::Harm;
use crate::notify::notification::ReportedAlert;
use crate::rules::Rules;
use crate::rules::incidents::GroupName;
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_diagnosis::Diagnosis;

/// How long an announced fault or severity stands without an alert that confirms it.
pub(super) const LAPSE_MS: u64 = 5 * 60_000;

/// An episode ends after this long without an alert, so that a fault that comes and goes pages once.
pub(super) const CALM_MS: u64 = 60_000;

/// How long a further fault must be known before it is news. A recovery passes through several diagnoses.
const SETTLE_MS: u64 = 10_000;

/// If an announced fault is gone within this time, what replaces it is a correction, and does not wait.
const CORRECTION_MS: u64 = 15_000;

/// Is milder than the rank of any severity.
const NO_RANK: usize = usize::MAX;

/// The alerts of a cluster that are firing and not silenced.
#[derive(Default)]
pub(super) struct Situation<'a> {
    pub(super) worst: Option<&'a ReportedAlert>,
    /// The worst alert of each fault that shows now.
    pub(super) leads: BTreeMap<&'a Arc<Fault>, &'a ReportedAlert>,
    pages: Vec<&'a ReportedAlert>,
}

impl<'a> Situation<'a> {
    pub(super) fn add(&mut self, fault: &'a Arc<Fault>, reported: &'a ReportedAlert) {
        let rank = reported.rank();
        if rank < self.rank() {
            self.worst = Some(reported);
        }
        if reported.alert.labels.get("severity").is_some_and(crate::severity::pages) {
            self.pages.push(reported);
        }
        if self.leads.get(fault).is_none_or(|lead| rank < lead.rank())
            && fault.is_shown_by(Diagnosis::of(&reported.alert.annotations))
        {
            self.leads.insert(fault, reported);
        }
    }

    fn rank(&self) -> usize {
        self.worst.map_or(NO_RANK, ReportedAlert::rank)
    }
}

#[derive(Debug)]
struct Announcement {
    /// The rank of the severity. Lower is worse.
    rank: usize,
    /// When an alert last confirmed it.
    confirmed_ms: i64,
}

impl Announcement {
    fn has_lapsed(&self, now_ms: i64) -> bool {
        now_ms.abs_diff(self.confirmed_ms) >= LAPSE_MS
    }
}

#[derive(Debug)]
pub(super) struct Episode {
    /// The group that new alerts join.
    pub(super) group: GroupName,
    /// The leading diagnosis of the latest message that had one.
    pub(super) text: Option<String>,
    severity: Announcement,
    /// None of these is vague.
    faults: BTreeMap<Arc<Fault>, Announcement>,
    /// When each fault that is not yet announced was first diagnosed.
    unsettled: BTreeMap<Arc<Fault>, i64>,
    harm: Harm,
    /// Whether that has grown since the latest message.
    has_more_harm: bool,
    /// When the latest message was sent.
    announced_ms: i64,
    /// When an alert was last firing.
    firing_ms: i64,
}

impl Episode {
    pub(super) fn new(group: GroupName, now_ms: i64) -> Episode {
        let severity = Announcement { rank: NO_RANK, confirmed_ms: now_ms };
        Episode {
            group,
            text: None,
            severity,
            faults: BTreeMap::new(),
            unsettled: BTreeMap::new(),
            harm: Harm::default(),
            has_more_harm: false,
            announced_ms: now_ms,
            firing_ms: now_ms,
        }
    }

    /// Confirms the announcements that still hold, and returns the alerts that are news.
    pub(super) fn observe<'a>(
        &mut self,
        now_ms: i64,
        situation: &Situation<'a>,
        rules: &Rules,
    ) -> Vec<&'a ReportedAlert> {
        self.firing_ms = now_ms;
        self.has_more_harm |= self.harm.observe(now_ms, &situation.pages, rules);
        if situation.rank() <= self.severity.rank {
            self.severity.confirmed_ms = now_ms;
        }
        self.faults.retain(|fault, told| {
            if situation.leads.contains_key(fault) {
                told.confirmed_ms = now_ms;
            }
            !told.has_lapsed(now_ms)
        });

        self.unsettled.retain(|fault, since_ms| {
            situation.leads.contains_key(fault) || now_ms.abs_diff(*since_ms) < LAPSE_MS
        });

        let may_wait = self.has_standing_cause(now_ms);
        let mut news = Vec::new();
        for (&fault, lead) in &situation.leads {
            if self.is_news(fault) {
                let since_ms = *self.unsettled.entry(fault.clone()).or_insert_with(|| now_ms);
                if (fault.has_cause() && !may_wait) || now_ms.abs_diff(since_ms) >= SETTLE_MS {
                    news.push(*lead);
                }
            }
        }
        if situation.rank() < self.severity.rank {
            news.extend(situation.worst);
        }
        news
    }

    /// Whether receivers know a cause, and their latest message needs no correction.
    fn has_standing_cause(&self, now_ms: i64) -> bool {
        let is_gone =
            |told: &Announcement| (self.announced_ms..now_ms).contains(&told.confirmed_ms);
        let needs_correction = now_ms.abs_diff(self.announced_ms) <= CORRECTION_MS
            && self.faults.values().any(is_gone);
        !needs_correction && self.faults.keys().any(|fault| fault.has_cause())
    }

    pub(super) fn is_news(&self, fault: &Fault) -> bool {
        !fault.is_vague()
            && !self.faults.contains_key(fault)
            && !self.faults.keys().any(|told| told.implies(fault))
    }

    /// Whether `fault` was announced with at least the severity of `rank`.
    pub(super) fn has_announced(&self, fault: &Fault, rank: usize) -> bool {
        self.faults.get(fault).is_some_and(|told| told.rank <= rank)
    }

    /// Whether a message about more harm is due. The groups that fail one after another share one.
    pub(super) fn has_worsened(&self, now_ms: i64) -> bool {
        self.has_more_harm && now_ms.abs_diff(self.announced_ms) >= SETTLE_MS
    }

    /// Whether the severity has long been lower than receivers take it to be.
    pub(super) fn has_eased(&self, now_ms: i64) -> bool {
        self.severity.has_lapsed(now_ms)
    }

    pub(super) fn is_over(&self, now_ms: i64) -> bool {
        // An episode that was never announced has only restored resolutions, or silenced alerts.
        self.severity.rank == NO_RANK || now_ms.abs_diff(self.firing_ms) >= CALM_MS
    }

    /// Records that a message has described `situation`.
    pub(super) fn announce(&mut self, now_ms: i64, situation: &Situation<'_>) {
        self.announced_ms = now_ms;
        self.has_more_harm = false;
        self.severity = Announcement { rank: situation.rank(), confirmed_ms: now_ms };
        for (&fault, lead) in &situation.leads {
            if !fault.is_vague() {
                let told = Announcement { rank: lead.rank(), confirmed_ms: now_ms };
                self.faults.insert(fault.clone(), told);
            }
        }
        let leads = situation.leads.iter();
        let first = leads.min_by_key(|(fault, lead)| (!fault.has_cause(), lead.rank()));
        if let Some((fault, lead)) = first
            && let Some(diagnosis) = Diagnosis::of(&lead.alert.annotations)
            && (fault.has_cause() || self.text.is_none())
        {
            self.text = Some(diagnosis.text.to_owned());
        }
    }
}
