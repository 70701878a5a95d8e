//! Finds out when the trouble of a cluster gets worse, although its severity stays the same.
//!
//! That is so if it pages again after a calm time, if another group pages, or if a group pages in a
//! new way. The last two do not count if they have a cause, because a new cause is news by itself.

use super::episode::CALM_MS;
use crate::clusters::Clusters;
use crate::notify::notification::ReportedAlert;
use crate::rules::Rules;
use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash as _, Hasher as _};
use tachometer_catalogue::meaning::{Role, role};

/// The pages of one fault begin within this time, because their rules have different windows.
const ONSET_MS: u64 = 60_000;
/// Those about an outage need no window, so they are among the first.
const OUTAGE_ONSET_MS: u64 = 15_000;

/// The pages of one group since it was last calm.
#[derive(Debug)]
struct Pages {
    first_ms: i64,
    last_ms: i64,
    /// When the group last committed nothing. No page is worse than that, or surprising after it.
    outage_ms: Option<i64>,
    /// The name and the operation of each alert.
    kinds: Vec<[String; 2]>,
}

impl Pages {
    /// Adds a firing `page`, and returns whether it makes matters worse.
    fn add(&mut self, now_ms: i64, page: &ReportedAlert, has_cause: bool) -> bool {
        let label = |name| page.alert.labels.get(name).unwrap_or_default();
        let kind = [label("alertname"), label("operation")];
        let is_outage = role(kind[0]) == Some(Role::Outage);
        let follows_outage = self.outage_ms.is_some_and(|ms| now_ms.abs_diff(ms) < CALM_MS);
        let is_new = !self.kinds.iter().any(|known| *known == kind);

        self.last_ms = now_ms;
        if is_outage {
            self.outage_ms = Some(now_ms);
        }
        if is_new {
            self.kinds.push(kind.map(str::to_owned));
        }
        let onset_ms = if is_outage { OUTAGE_ONSET_MS } else { ONSET_MS };
        if follows_outage || now_ms.abs_diff(self.first_ms) < onset_ms {
            return false;
        }
        is_outage || (is_new && !has_cause)
    }
}

/// The groups of a cluster that page, or did so recently.
#[derive(Debug, Default)]
pub(super) struct Harm {
    /// The labels that have separated groups at any time. They are kept, because the roster forgets
    /// a label when the groups that differ in it are gone, and the others would then seem new.
    group_labels: Vec<String>,
    /// By a randomly keyed hash of those labels, so that a lookup allocates nothing.
    groups: HashMap<u64, Pages>,
    observed_ms: i64,
}

impl Harm {
    /// Takes note of all firing `pages`, and returns whether the harm has grown.
    pub(super) fn observe(&mut self, now_ms: i64, pages: &[&ReportedAlert], rules: &Rules) -> bool {
        self.learn_group_labels(pages, rules);
        // The time between two evaluations is not known to have been calm.
        let before_ms = std::mem::replace(&mut self.observed_ms, now_ms);
        self.groups.retain(|_, group| {
            group.last_ms == before_ms || now_ms.abs_diff(group.last_ms) < CALM_MS
        });

        let mut has_grown = self.groups.is_empty() && !pages.is_empty();
        for page in pages {
            let has_cause = page.fault.as_ref().is_some_and(|fault| fault.has_cause());
            let group = self.groups.entry(self.key_of(page)).or_insert_with(|| {
                has_grown |= !has_cause;
                Pages { first_ms: now_ms, last_ms: now_ms, outage_ms: None, kinds: Vec::new() }
            });
            has_grown |= group.add(now_ms, page, has_cause);
        }
        has_grown
    }

    fn learn_group_labels(&mut self, pages: &[&ReportedAlert], rules: &Rules) {
        if pages.is_empty() {
            return;
        }
        let naming = Clusters::of(rules).verdict.naming();
        for name in naming.group_labels(pages.iter().map(|page| &page.alert.labels)) {
            if !self.group_labels.iter().any(|known| known == name) {
                self.group_labels.push(name.to_owned());
            }
        }
    }

    fn key_of(&self, page: &ReportedAlert) -> u64 {
        let mut hasher = self.groups.hasher().build_hasher();
        for (name, value) in page.alert.labels.iter() {
            if self.group_labels.iter().any(|known| known == name) {
                (name, value).hash(&mut hasher);
            }
        }
        hasher.finish()
    }
}
