//! Where a replica is registered: in a scope with series of its own, or among the
//! [groups](crate::groups) of a node.

use crate::groups::{GroupScope, RowHandle};
use crate::series::Series;
use crate::timeline::Timeline;
use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tachometer_engine::adapter::{
    Amendments, add_amending_collector, add_weak_collector, carried, loosely_attached,
};
use tachometer_engine::{Collector, Error, Registry, WeakRegistry};

pub(crate) struct Registration {
    /// The scope of `series`.
    registry: WeakRegistry,
    /// The series into which the replica records while it is not promoted. The application may
    /// record into them too.
    pub series: Arc<Series>,
    row: Option<RowHandle>,
    /// The probes that have the same series, and the number of this one among them.
    probes: (Arc<ProbeCount>, u64),
}

/// The number of probes that were registered in a scope. Relaxed: it publishes no other data.
#[derive(Default)]
struct ProbeCount(AtomicU64);

impl Registration {
    /// Registers a replica in `registry`. If that came from `Groups::group`, the replica gets a row
    /// in the table of groups instead of series of its own. `is_polled` says that only the
    /// replica's collectors can tell whether it has changed.
    pub fn register(
        registry: &Registry,
        is_polled: bool,
    ) -> Result<(Registration, Arc<Timeline>), Error> {
        if let Some(scope) = carried::<GroupScope>(registry) {
            let row = scope.add_row(is_polled)?;
            let (registry, series) = scope.remainder();
            let timeline = row.timeline().clone();
            return Ok((
                Registration { registry, series, row: Some(row), probes: Default::default() },
                timeline,
            ));
        }
        let series = Series::register(registry)?;
        let timeline = Arc::new(Timeline::new(&series, None));
        let count = loosely_attached::<ProbeCount>(registry);
        let number = count.0.fetch_add(1, Relaxed) + 1;
        let (registry, probes) = (registry.downgrade(), (count, number));
        Ok((Registration { registry, series, row: None, probes }, timeline))
    }

    /// Returns `true` if a later probe sets the same gauges.
    pub fn is_replaced(&self) -> bool {
        self.probes.0.0.load(Relaxed) != self.probes.1
    }

    pub fn registry(&self) -> Option<Registry> {
        self.registry.upgrade()
    }

    /// Returns `true` if the replica is one of a node's groups.
    pub fn is_row(&self) -> bool {
        self.row.is_some()
    }

    /// Returns the one `T` that all probes in this registry scope share, because they set the same
    /// gauges. A replica in `Groups` gets a `T` of its own.
    pub fn common<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        match self.registry() {
            Some(registry) if !self.is_row() => loosely_attached(&registry),
            _ => Arc::default(),
        }
    }

    /// Calls `collect` before metrics snapshots, while `owner` exists. For a replica in `Groups`,
    /// it is called only when something may have changed. The result is then `None`, because the
    /// collector ends when the replica leaves the table of groups.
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

    /// Like [`Registration::add_collector`], but also calls `amend` to correct each snapshot after
    /// it is taken; see [`add_amending_collector`]. For a replica in `Groups`, `amend` is called
    /// only while it has series of its own.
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
