//! Where a replica is registered: in a scope with series of its own, or among the
//! [groups](crate::groups) of a node.

use crate::groups::{GroupScope, RowHandle};
use crate::series::Series;
use crate::timeline::Timeline;
use std::any::Any;
use std::sync::Arc;
use tachometer_engine::adapter::{
    Amendments, add_amending_collector, add_weak_collector, attached, carried,
};
use tachometer_engine::{Collector, Error, Registry, WeakRegistry};

pub(crate) struct Registration {
    /// The scope of `series`.
    registry: WeakRegistry,
    /// The series into which the replica records while it is not promoted. The application may
    /// record into them too.
    pub series: Arc<Series>,
    row: Option<RowHandle>,
}

impl Registration {
    /// Registers a replica in `registry`, as a row if that is the scope of a group. `is_polled`
    /// says that only the replica's collectors can tell whether it has changed.
    pub fn register(
        registry: &Registry,
        is_polled: bool,
    ) -> Result<(Registration, Arc<Timeline>), Error> {
        if let Some(scope) = carried::<GroupScope>(registry) {
            let row = scope.add_row(is_polled)?;
            let (registry, series) = scope.remainder();
            let timeline = row.timeline().clone();
            return Ok((Registration { registry, series, row: Some(row) }, timeline));
        }
        let series = Series::register(registry)?;
        let timeline = Arc::new(Timeline::new(&series, None));
        Ok((Registration { registry: registry.downgrade(), series, row: None }, timeline))
    }

    pub fn registry(&self) -> Option<Registry> {
        self.registry.upgrade()
    }

    /// Returns `true` if the replica is one of a node's groups.
    pub fn is_row(&self) -> bool {
        self.row.is_some()
    }

    /// Returns the one `T` that all probes with the same gauges share. A row shares it with no
    /// other.
    pub fn common<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        match self.registry() {
            Some(registry) if !self.is_row() => attached(&registry, "", T::default),
            _ => Arc::default(),
        }
    }

    /// Calls `collect` before snapshots, while `owner` exists. For a row, the scan calls it only
    /// when needed, and the result is `None`, because the collector ends with the row.
    pub fn add_collector<T: Send + Sync + 'static>(
        &self,
        owner: &Arc<T>,
        collect: fn(&T),
    ) -> Option<Collector> {
        let Some(row) = &self.row else {
            return Some(add_weak_collector(&self.registry()?, owner, collect));
        };
        row.add_collector(owner, collect, |_, _| ());
        None
    }

    /// Like [`Registration::add_collector`], for [`add_amending_collector`]. A row is amended while
    /// it is promoted.
    pub fn add_amending_collector<T: Send + Sync + 'static>(
        &self,
        owner: &Arc<T>,
        collect: fn(&T) -> bool,
        amend: fn(&T, &mut Amendments),
    ) -> Option<Collector> {
        let Some(row) = &self.row else {
            return Some(add_amending_collector(&self.registry()?, owner, collect, amend));
        };
        row.add_collector(owner, move |owner| _ = collect(owner), amend);
        None
    }

    pub fn unregister(&self) {
        match &self.row {
            Some(row) => row.remove(),
            None => self.series.unregister(),
        }
    }
}
