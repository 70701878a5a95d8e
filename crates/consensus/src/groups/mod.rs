//! Many Raft groups on one node, which share their series.
//!
//! Each group has the ordinary probe, and a [row] in the node's [table]. Before each snapshot, a
//! scan looks at a few words of each probe, and runs the collectors of those that have done
//! anything but exchange heartbeats. The scan's [totals] count the rows by [trouble], and pick a
//! few *examples* of each trouble. The examples get series of their own; see [promotion].
//!
//! The scan decides no alert. It only has to find a trouble before any rule would, so that the
//! group has its series in time.

mod group;
mod handle;
mod nodes;
mod outcomes;
mod promotion;
mod remainder;
mod replica_state;
mod row;
mod shards;
mod table;
mod totals;
mod trouble;

pub(crate) use handle::{GroupScope, RowHandle};

use group::scope_of;
use std::sync::Arc;
use table::Table;
use tachometer_engine::adapter::{carrying, shared};
use tachometer_engine::{Error, Registry};
use tachometer_support::sync::Mutex;

/// The Raft groups of one node, if it has more than a few dozen.
///
/// The groups record into one set of counters and histograms, with the labels `group="(other)"` and
/// `remainder="true"`, and `raft_groups` counts them by their condition. A few groups with each
/// kind of trouble are *promoted*: they get series of their own, so that alerts and the diagnosis
/// name them.
///
/// ```
/// use tachometer::Registry;
/// use tachometer::facade::consensus::{Groups, Probe};
///
/// let groups = Groups::register(&Registry::new())?;
/// let probe = Probe::register(&groups.group("orders/7"))?;
/// let node = probe.start(1);
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// This works with the probes of all Raft adapters. A node must have the same Raft ID in all of its
/// groups, and a group the same name on all nodes. Clones refer to the same groups.
#[derive(Clone)]
pub struct Groups {
    registry: Registry,
    table: Arc<Table>,
}

tachometer_engine::debug! { Groups { registry } }

impl Groups {
    /// Registers the shared series in `registry`, or returns the groups that it already has. If the
    /// process has several nodes, give each a [scope](Registry::scope).
    ///
    /// # Errors
    /// Fails like [`Probe::register`](crate::consensus::Probe::register), and if `registry` has the
    /// label `group` or `remainder`.
    pub fn register(registry: &Registry) -> Result<Groups, Error> {
        let (existing, view) = shared(registry, "", |_| Mutex::<Option<Arc<Table>>>::default());
        let mut existing = existing.lock();
        let table = match &*existing {
            Some(table) => table.clone(),
            None => existing.insert(Table::register(&view)?).clone(),
        };
        Ok(Groups { registry: registry.clone(), table })
    }

    /// Returns the scope in which to register the probe of the group `name`. That call reports an
    /// invalid name. A second probe of a group replaces the first.
    ///
    /// The group ends when its probe or this scope is unregistered, unless a probe that was
    /// registered through another call of this method has replaced that probe. A member that is only dropped
    /// stays, and counts as stopped. Anything else in this scope, including a probe in a nested
    /// scope, has series of its own.
    pub fn group(&self, name: impl AsRef<str>) -> Registry {
        let name = name.as_ref();
        let (scope, error) = match scope_of(&self.registry, name) {
            Ok(scope) => (scope, None),
            Err(error) => (Registry::new(), Some(error)),
        };
        carrying(scope, GroupScope::new(self.table.clone(), name, error))
    }

    /// Promotes the group `name` from the next snapshot on, whatever its condition. It need not
    /// exist yet.
    pub fn pin(&self, name: impl AsRef<str>) {
        self.table.pinned.lock().insert(name.as_ref().into());
    }

    /// Undoes [`pin`](Self::pin). This does not affect a group that the configuration pins.
    pub fn unpin(&self, name: impl AsRef<str>) {
        self.table.pinned.lock().remove(name.as_ref());
    }
}
