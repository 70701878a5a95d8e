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
///
/// In a snapshot, a promoted group's counters end with its promotion. Listeners and push targets
/// move their final values to a constant series of the remainder, so the exported counters add up
/// to the true totals, and so do their increases.
///
/// # Which groups are promoted
///
/// A node sorts its troubled replicas by their kind of trouble, and by whom the trouble concerns,
/// such as one particular follower. It promotes up to three groups of each such class, and at most
/// 48 in all, besides the pinned ones.
///
/// | Trouble | The node chooses the groups |
/// |---|---|
/// | Failing, late or hanging requests | with the highest share of such requests |
/// | Slow appends, applies or round trips | that were slow most often |
/// | Frequent changes of leader | with the most changes |
/// | Any other | with the lowest hash of their name, so that all nodes usually choose the same |
///
/// Replicas that were removed from their groups without being told also lack a quorum, and can take
/// all three places for that trouble. So while it has capacity, the node promotes further replicas
/// without a quorum: one for each node that was the last leader of any of them. A group that was
/// lost together with its leader's node is then still named.
///
/// When a node reboots, its peers promote some groups when it stops, and others when it returns and
/// catches up.
///
/// # When a promotion ends
///
/// A group stays promoted for 60 s after its trouble ends, so that its alerts can resolve. A
/// replica that lacks a quorum does not get those 60 s, because its series would page even if a
/// leader on another node serves the group. Suppose that a node has just promoted `orders/7` for a
/// lost quorum, and chooses three other groups a second later. The series of `orders/7` then end at
/// once. But a group that has been chosen for 4 s may have fired an alert, so it stays promoted
/// while that trouble lasts.
///
/// `RaftOftenUnavailable`, and the gaps in service that `RaftLeaderUnstable` reports, need a minute
/// of a group's own series. If a leader was demoted and promoted again within that minute, the time
/// in between is not in its own counter. `raft_serving` must then also have been 0 in most of its
/// samples.
///
/// # Elections and former members
///
/// This section applies to the adapter for tikv's `raft`.
///
/// A replica in an ordinary election does not count as lacking a quorum. The election stops being
/// ordinary once no majority has answered the replica for two election timeouts, and after eight
/// election timeouts in any case. A leader that loses its quorum gets no such time.
///
/// The alerts compare a node's number of replicas with the number that leaders serve for that node.
/// A replica that was removed from its group without being told only warns, because the group's
/// leader goes on counting it as served. The leader does so for three election timeouts after the
/// removal, and again after each of the former member's requests for a vote. It also promotes up to
/// 32 groups that get such requests. A former learner asks for no votes, so it counts as unserved.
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
