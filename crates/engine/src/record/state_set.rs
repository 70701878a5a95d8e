//! `StateSet`: one active state out of a fixed set.

use super::family::enums::LabelEnum;
use super::gauge;
use super::handle::RawHandle;
use crate::registry::SlotGuard;
use crate::{Buckets, Error, Kind};
use std::fmt;
use std::marker::PhantomData;
use tachometer_kernel::record::GaugeChange;

/// One active state out of a fixed set, such as the role of a node or the phase of a job. Declare
/// the states as an enum with [`labels!`](crate::labels).
///
/// Each state is exported as a series whose value is 1 if the state is active and 0 otherwise. As
/// in OpenMetrics, the label that holds the state has the same name as the metric, so that name
/// must also be a valid label name. The type is `stateset` in OpenMetrics and gauge in other
/// formats.
///
/// Like a gauge, a state set is shared by all threads and is consistent with the other metrics in a
/// snapshot. Exactly one state is active in every snapshot, initially the first. Setting the state
/// costs one store to a shared cache line.
///
/// ```
/// use tachometer::{Engine, Registry, StateSet};
/// tachometer::labels! { enum Role("role") { Follower = "follower", Leader = "leader" } }
/// static ROLE: StateSet<Role> = StateSet::new("raft_role", "What the node is.");
/// ROLE.set(Role::Leader);
/// assert!(ROLE.is(Role::Leader));
/// let now = Engine::builder().start()?.refresh();
/// assert_eq!(now.gauge_with("raft_role", &[("raft_role", "leader")])?, 1.0);
/// assert_eq!(now.gauge_with("raft_role", &[("raft_role", "follower")])?, 0.0);
/// # Ok::<(), tachometer::Error>(())
/// ```
pub struct StateSet<S: LabelEnum> {
    /// Its slot holds the index of the active state.
    raw: RawHandle,
    states: PhantomData<fn(S)>,
}

impl<S: LabelEnum> StateSet<S> {
    /// Creates a handle for use in a `static`. It registers itself in
    /// [`Registry::global`](crate::Registry::global) on first use. See
    /// [`Gauge::new`](crate::Gauge::new).
    #[track_caller]
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        StateSet { raw: RawHandle::unbound(name, help), states: PhantomData }
    }

    /// Registers a `static` handle immediately, so that its series are exported before its first
    /// use.
    ///
    /// # Errors
    /// Returns an error if the name is not valid as both a metric name and a label name, or is
    /// already registered with a different definition.
    pub fn register(&self) -> Result<(), Error> {
        self.raw.register(Kind::StateSet, &Buckets::Auto, || state_labels::<S>(&self.raw.name()))
    }

    /// Unregisters the series of all states, as described for
    /// [`Registry::unregister`](crate::Registry::unregister).
    ///
    /// The series stay if another owner has registered them too, or if a `static` handle records
    /// in them.
    pub fn unregister(&self) {
        self.raw.unregister();
    }

    pub(crate) fn from_guard(guard: SlotGuard, registry: &crate::Registry) -> Self {
        StateSet { raw: RawHandle::owned(guard, registry), states: PhantomData }
    }

    /// Returns the slot (the storage index) of the gauge that holds the index of the active state.
    /// Registers a `static` if necessary.
    #[inline(always)]
    fn slot(&self) -> u32 {
        self.raw.scalar(Kind::StateSet, || state_labels::<S>(&self.raw.name()))
    }

    /// Sets the state.
    #[inline]
    pub fn set(&self, state: S) {
        let (slot, index) = (self.slot(), state.index());
        // A hand-written `LabelEnum` can return an index that is not a state.
        if index < S::VALUES.len() {
            gauge::change(slot, GaugeChange::Set(index as u64));
        }
    }

    /// Returns `true` if `state` is the active state.
    #[inline]
    pub fn is(&self, state: S) -> bool {
        gauge::bits(self.slot()) == state.index() as u64
    }
}

/// The labels of each state's series, for a metric called `name`.
pub(crate) fn state_labels<S: LabelEnum>(name: &str) -> Vec<Vec<(String, String)>> {
    S::VALUES.iter().map(|state| vec![(name.to_owned(), (*state).to_owned())]).collect()
}

impl<S: LabelEnum> Clone for StateSet<S> {
    /// Returns another handle to the same state set. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        self.slot();
        StateSet { raw: self.raw.duplicate(), states: PhantomData }
    }
}

impl<S: LabelEnum> fmt::Debug for StateSet<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateSet").field("raw", &self.raw).finish()
    }
}
