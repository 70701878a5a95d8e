//! How a probe joins a table, and what it shares with its row.

use super::table::Table;
use crate::recording::symptoms::Symptoms;
use crate::series::Series;
use crate::series::summary::Clients;
use crate::timeline::Timeline;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tachometer_engine::adapter::{Amendments, Carried};
use tachometer_engine::{Error, WeakRegistry};
use tachometer_support::sync::Mutex;

/// What the scope of a group carries.
pub(crate) struct Place {
    table: AssertUnwindSafe<Arc<Table>>,
    name: Arc<str>,
    /// Why the name is invalid.
    error: Option<Error>,
}

impl Place {
    pub(super) fn new(table: Arc<Table>, name: &str, error: Option<Error>) -> Place {
        Place { table: AssertUnwindSafe(table), name: name.into(), error }
    }

    /// Returns the shared series and their scope.
    pub fn remainder(&self) -> (WeakRegistry, Arc<Series>) {
        let remainder = &self.table.remainder;
        (remainder.scope.clone(), remainder.series.clone())
    }

    /// Adds the row of a new probe.
    pub fn take(&self, is_polled: bool) -> Result<Seat, Error> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        let symptoms = Arc::<Symptoms>::default();
        let timeline = Timeline::new(&self.table.remainder.series, Some(symptoms.clone()));
        let group = Arc::new(Group {
            name: self.name.clone(),
            timeline: Arc::new(timeline),
            symptoms,
            is_polled,
            collectors: Mutex::default(),
        });
        self.table.insert(&group);
        Ok(Seat { table: AssertUnwindSafe(self.table.clone()), group })
    }
}

impl Carried for Place {
    fn unregister(&self) {
        if let Some(group) = self.table.remove(&self.name, |_| true) {
            group.collect();
        }
    }
}

/// Collects, or amends a snapshot if it is given one.
type Collector = Box<dyn Fn(Option<&mut Amendments>) + Send + Sync>;

/// The part of a probe that does not depend on its adapter.
pub(super) struct Group {
    pub name: Arc<str>,
    pub timeline: Arc<Timeline>,
    pub symptoms: Arc<Symptoms>,
    /// Whether only the collectors can tell that the replica has changed.
    pub is_polled: bool,
    collectors: Mutex<Vec<Collector>>,
}

impl Group {
    /// Brings the replica's series and its summary up to date.
    pub fn collect(&self) {
        for collector in self.collectors.lock().iter() {
            collector(None);
        }
    }

    /// This has no timeout, so it does not wait for a collector, which may be blocked in the application's code.
    pub fn amend(&self, amendments: &mut Amendments) {
        let Some(collectors) = self.collectors.try_lock() else { return };
        for collector in collectors.iter() {
            collector(Some(amendments));
        }
    }
}

/// A probe's hold on its row.
pub(crate) struct Seat {
    table: AssertUnwindSafe<Arc<Table>>,
    group: Arc<Group>,
}

impl Seat {
    pub fn timeline(&self) -> &Arc<Timeline> {
        &self.group.timeline
    }

    pub fn add_collector<T: Send + Sync + 'static>(
        &self,
        owner: &Arc<T>,
        collect: impl Fn(&T) + Send + Sync + 'static,
        amend: fn(&T, &mut Amendments),
    ) {
        let owner = Arc::downgrade(owner);
        self.group.collectors.lock().push(Box::new(move |amendments| {
            let Some(owner) = owner.upgrade() else { return };
            match amendments {
                None => collect(&owner),
                Some(amendments) => amend(&owner, amendments),
            }
        }));
    }

    /// Removes the row, unless it is that of a later probe. The caller must hold no lock that a collector takes.
    pub fn leave(&self) {
        self.table.remove(&self.group.name, |group| Arc::ptr_eq(group, &self.group));
    }
}

impl Drop for Seat {
    /// A scan can hold the last reference to the probe, so this leaves the row to the next one.
    fn drop(&mut self) {
        self.timeline().summarize(|summary| {
            summary.is_abandoned = true;
            summary.requests = Clients::default();
            summary.reads = Clients::default();
            self.timeline().series().publish_no_clients();
        });
        self.timeline().on_changed();
    }
}
