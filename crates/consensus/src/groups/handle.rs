//! How a group's probe gets a row in its node's table of groups, and how it gives that row up.

use super::group::Group;
use super::table::Table;
use crate::series::Series;
use crate::series::summary::Clients;
use crate::timeline::Timeline;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use tachometer_engine::adapter::{Amendments, Carried};
use tachometer_engine::{Error, WeakRegistry};
use tachometer_support::sync::Mutex;

/// The data that [`Groups::group`](super::Groups::group) attaches to a scope, so that a probe that
/// is registered there joins the table.
pub(crate) struct GroupScope {
    table: AssertUnwindSafe<Arc<Table>>,
    name: Arc<str>,
    /// Why the name is invalid.
    error: Option<Error>,
    /// The latest row that was added through this scope. Without one, the scope only names its group.
    row: AssertUnwindSafe<Mutex<Option<Weak<Group>>>>,
}

impl GroupScope {
    pub(super) fn new(table: Arc<Table>, name: &str, error: Option<Error>) -> GroupScope {
        GroupScope {
            table: AssertUnwindSafe(table),
            name: name.into(),
            error,
            row: Default::default(),
        }
    }

    /// Returns the registry scope of the series that the node's groups share, and those series.
    pub fn remainder(&self) -> (WeakRegistry, Arc<Series>) {
        let remainder = &self.table.remainder;
        (remainder.scope.clone(), remainder.series.clone())
    }

    /// Adds the row of a new probe.
    pub fn add_row(&self, is_polled: bool) -> Result<RowHandle, Error> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        let group =
            Arc::new(Group::new(self.name.clone(), &self.table.remainder.series, is_polled));
        self.table.shards.insert(&group);
        *self.row.lock() = Some(Arc::downgrade(&group));
        Ok(RowHandle { table: AssertUnwindSafe(self.table.clone()), group })
    }
}

impl Carried for GroupScope {
    fn unregister(&self) -> bool {
        let own = self.row.lock().clone();
        let is_own = |group: &Arc<Group>| {
            own.as_ref().is_none_or(|own| std::ptr::eq(own.as_ptr(), Arc::as_ptr(group)))
        };
        match self.table.shards.remove(&self.name, is_own) {
            Some(group) => {
                group.collect();
                false
            }
            None => self.table.shards.with_row(&self.name, |_| ()).is_some(),
        }
    }
}

/// A probe's handle of its group's row in the node's table of groups.
pub(crate) struct RowHandle {
    table: AssertUnwindSafe<Arc<Table>>,
    group: Arc<Group>,
}

impl RowHandle {
    pub fn timeline(&self) -> &Arc<Timeline> {
        &self.group.timeline
    }

    pub fn add_collector<T: Send + Sync + 'static>(
        &self,
        owner: &Arc<T>,
        collect: impl Fn(&T) + Send + Sync + 'static,
        amend: fn(&T, &mut Amendments),
    ) {
        self.group.add_collector(owner, collect, amend);
    }

    /// Removes the row, unless a later probe has replaced it. The caller must hold no lock that a
    /// collector takes.
    pub fn remove(&self) {
        self.table.shards.remove(&self.group.name, |group| Arc::ptr_eq(group, &self.group));
    }
}

impl Drop for RowHandle {
    /// Marks the group's row as abandoned, and leaves its removal to the next scan of the table. It
    /// cannot be removed here, because this may run inside a scan that held the last reference to
    /// the probe.
    fn drop(&mut self) {
        self.timeline().summarize(|summary| {
            summary.is_abandoned = true;
            summary.reads = Clients::default();
            self.timeline().series().condition.reads_overdue.set(0.0);
        });
        self.timeline().on_changed();
    }
}
