//! One of a node's many Raft groups: its registry scope, and the state that its probe shares with
//! its row in the node's table of groups.

use crate::recording::symptoms::Symptoms;
use crate::series::Series;
use crate::timeline::Timeline;
use std::sync::Arc;
use tachometer_catalogue::raft::rows::{OTHER_GROUPS, is_group_name};
use tachometer_engine::adapter::Amendments;
use tachometer_engine::{Error, Registry};
use tachometer_support::sync::Mutex;

/// The label with the name of a group.
pub(super) const LABEL: &str = "group";

pub(super) fn scope_of(registry: &Registry, group: &str) -> Result<Registry, Error> {
    if !is_group_name(group) {
        let reason = format!("a group needs a name other than \"\" and {OTHER_GROUPS:?}");
        return Err(Error::InvalidName { name: group.to_owned(), reason });
    }
    registry.scope([(LABEL, group)])
}

/// A probe's collector. It collects if it is called with `None`, and otherwise amends a snapshot.
type Collector = Box<dyn Fn(Option<&mut Amendments>) + Send + Sync>;

/// The part of a probe that does not depend on its adapter.
pub(super) struct Group {
    pub name: Arc<str>,
    pub timeline: Arc<Timeline>,
    pub symptoms: Arc<Symptoms>,
    /// Whether the replica does not report its own changes, as with openraft. Its collectors must
    /// then run in every scan of the table of groups.
    pub is_polled: bool,
    collectors: Mutex<Vec<Collector>>,
}

impl Group {
    /// Returns a group that records into the shared `series`.
    pub fn new(name: Arc<str>, series: &Arc<Series>, is_polled: bool) -> Group {
        let symptoms = Arc::<Symptoms>::default();
        let timeline = Arc::new(Timeline::new(series, Some(symptoms.clone())));
        Group { name, timeline, symptoms, is_polled, collectors: Mutex::default() }
    }

    pub fn add_collector<T: Send + Sync + 'static>(
        &self,
        owner: &Arc<T>,
        collect: impl Fn(&T) + Send + Sync + 'static,
        amend: fn(&T, &mut Amendments),
    ) {
        let owner = Arc::downgrade(owner);
        self.collectors.lock().push(Box::new(move |amendments| {
            let Some(owner) = owner.upgrade() else { return };
            match amendments {
                None => collect(&owner),
                Some(amendments) => amend(&owner, amendments),
            }
        }));
    }

    /// Brings the replica's series and its summary up to date.
    pub fn collect(&self) {
        for collector in self.collectors.lock().iter() {
            collector(None);
        }
    }

    /// Lets the group's collectors correct a metrics snapshot that has just been taken, unless they
    /// are running. This step has no timeout, so it must not wait for a collector that may be
    /// blocked in the application's code.
    pub fn amend(&self, amendments: &mut Amendments) {
        let Some(collectors) = self.collectors.try_lock() else { return };
        for collector in collectors.iter() {
            collector(Some(amendments));
        }
    }
}
