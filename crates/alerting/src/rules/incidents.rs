//! What notifiers have told their receivers. A state file preserves this, so that an incident keeps
//! its identity after a restart, and a webhook is not told the same thing twice.
//!
//! An *incident* lasts from when an alert fires until no rule has a firing alert with its labels.

#![cfg_attr(
    not(all(feature = "history", feature = "notify")),
    allow(dead_code, reason = "a notifier records incidents, and a manager saves them")
)]

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_query::Labels;
use tachometer_support::sync::Mutex;

/// The file and the name of a rule group.
pub(crate) type GroupName = (String, String);

/// What receivers identify an incident by. It stays the same if the rule moves to another file or
/// group, or the process gets other labels.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Identity {
    #[serde(with = "label_map")]
    pub(crate) labels: Labels,
    /// The external labels, which identify the process that opened the incident.
    #[serde(with = "label_map")]
    pub(crate) sender: Labels,
    pub(crate) file: String,
    pub(crate) group: String,
    /// When the alert began firing, in milliseconds since the Unix epoch.
    pub(crate) starts_ms: i64,
    /// The group of an earlier alert with the same diagnosis, if that is another group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) joined_group: Option<GroupName>,
}

impl Identity {
    /// Returns the group in whose messages webhooks receive the alert.
    pub(crate) fn webhook_group(&self) -> GroupName {
        self.joined_group.clone().unwrap_or_else(|| (self.file.clone(), self.group.clone()))
    }

    /// Returns whether [`Identity::webhook_group`] is `name`.
    pub(crate) fn is_sent_in(&self, name: &GroupName) -> bool {
        let own = || self.file == name.0 && self.group == name.1;
        self.joined_group.as_ref().map_or_else(own, |joined| joined == name)
    }
}

/// The part of an incident that changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) is_over: bool,
    /// The webhooks that have accepted the firing alert, but not its resolution.
    pub(crate) open_at: BTreeSet<String>,
}

/// An incident. It is shared with the threads that deliver notifications about it.
#[derive(Debug)]
pub(crate) struct Incident {
    pub(crate) identity: Identity,
    progress: Mutex<Progress>,
    /// The flag of the [`Ledger`] that holds the incident.
    has_changed: Arc<AtomicBool>,
}

impl Incident {
    pub(crate) fn read<R>(&self, read: impl FnOnce(&Progress) -> R) -> R {
        read(&self.progress.lock())
    }

    pub(crate) fn update(&self, update: impl FnOnce(&mut Progress)) {
        update(&mut self.progress.lock());
        // Release pairs with `Ledgers::take_changed`, so that the next write includes this change.
        self.has_changed.store(true, Ordering::Release);
    }
}

/// An incident that is not the latest of a tracked alert, but that a webhook may still have open.
#[derive(Debug)]
pub(crate) struct Leftover {
    pub(crate) incident: Arc<Incident>,
    /// When this process queued the resolution, in milliseconds since the Unix epoch.
    pub(crate) resolved_ms: Option<i64>,
}

/// The incidents of one notifier.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) leftovers: Mutex<Vec<Leftover>>,
    /// The latest incident of each tracked alert.
    pub(crate) incidents: Mutex<HashMap<Labels, Arc<Incident>>>,
    has_changed: Arc<AtomicBool>,
}

impl Ledger {
    fn new_incident(&self, identity: Identity, progress: Progress) -> Arc<Incident> {
        let (progress, has_changed) = (Mutex::new(progress), self.has_changed.clone());
        Arc::new(Incident { identity, progress, has_changed })
    }

    /// Adds an incident for an alert that has none.
    pub(crate) fn insert(&self, identity: Identity, progress: Progress) -> Arc<Incident> {
        let incident = self.new_incident(identity, progress);
        self.incidents.lock().insert(incident.identity.labels.clone(), incident.clone());
        incident
    }

    /// Makes the incident of the alert with `labels`, whose resolution is queued, a leftover.
    pub(crate) fn retire(&self, labels: &Labels, now_ms: i64) {
        let incident = self.incidents.lock().remove(labels);
        let leftover = incident.map(|incident| Leftover { incident, resolved_ms: Some(now_ms) });
        self.leftovers.lock().extend(leftover);
    }
}

/// An incident as it is stored in the state file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SavedIncident {
    identity: Identity,
    progress: Progress,
}

/// The ledgers of a rule manager's notifiers, in the order in which the manager calls them.
#[derive(Debug, Default)]
pub(crate) struct Ledgers {
    ledgers: Mutex<Vec<Arc<Ledger>>>,
    claimed_count: Mutex<usize>,
}

impl Ledgers {
    /// Returns the first ledger that no notifier uses yet.
    pub(crate) fn claim(&self) -> Arc<Ledger> {
        let mut claimed_count = self.claimed_count.lock();
        *claimed_count += 1;
        self.get_or_create(*claimed_count - 1)
    }

    fn get_or_create(&self, index: usize) -> Arc<Ledger> {
        let mut ledgers = self.ledgers.lock();
        if ledgers.len() <= index {
            ledgers.resize_with(index + 1, Arc::default);
        }
        ledgers[index].clone()
    }

    /// Returns whether the progress of any incident has changed since the previous call.
    pub(crate) fn take_changed(&self) -> bool {
        // Acquire pairs with `Incident::update`.
        let take = |ledger: &&Arc<Ledger>| ledger.has_changed.swap(false, Ordering::Acquire);
        self.ledgers.lock().iter().filter(take).count() > 0
    }

    /// Returns the labels of the incidents that are not over.
    pub(crate) fn open(&self) -> HashSet<Labels> {
        let mut open = HashSet::new();
        for ledger in self.ledgers.lock().iter() {
            let incidents = ledger.incidents.lock();
            let incidents = incidents.iter().filter(|(_, one)| !one.read(|one| one.is_over));
            open.extend(incidents.map(|(labels, _)| labels.clone()));
        }
        open
    }

    pub(crate) fn save(&self) -> Vec<Vec<SavedIncident>> {
        let save = |incident: &Arc<Incident>| SavedIncident {
            identity: incident.identity.clone(),
            progress: incident.read(Progress::clone),
        };
        let save_all = |ledger: &Arc<Ledger>| {
            let mut saved: Vec<_> = ledger.incidents.lock().values().map(save).collect();
            saved.sort_by(|a, b| a.identity.labels.cmp(&b.identity.labels));
            let leftovers = ledger.leftovers.lock();
            let leftovers = leftovers.iter().rev().map(|leftover| save(&leftover.incident));
            saved.extend(leftovers.filter(|saved| !saved.progress.open_at.is_empty()));
            saved
        };
        self.ledgers.lock().iter().map(save_all).collect()
    }

    /// Adds the `saved` incidents. Those of alerts that already have one become leftovers.
    pub(crate) fn restore(&self, saved: Vec<Vec<SavedIncident>>) {
        for (index, incidents) in saved.into_iter().enumerate() {
            let ledger = self.get_or_create(index);
            for SavedIncident { identity, progress } in incidents {
                if ledger.incidents.lock().contains_key(&identity.labels) {
                    let incident = ledger.new_incident(identity, progress);
                    ledger.leftovers.lock().push(Leftover { incident, resolved_ms: None });
                } else {
                    ledger.insert(identity, progress);
                }
            }
        }
    }
}

/// Stores labels as a map from name to value.
mod label_map {
    use super::{BTreeMap, Labels};
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(labels: &Labels, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(labels.iter())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Labels, D::Error> {
        BTreeMap::<String, String>::deserialize(input).map(Labels::new)
    }
}
