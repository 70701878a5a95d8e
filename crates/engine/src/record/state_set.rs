//! `StateSet`: which one of some states holds.

use super::family::enums::LabelEnum;
use super::gauge;
use super::handle::HandleSlot;
use crate::Error;
use crate::registry::{Buckets, HeldSlot, Kind};
use std::fmt;
use std::marker::PhantomData;
use tachometer_kernel::record::GaugeChange;

/// Which one of some states holds: the role of a node, the phase of a job. The states are an enum that
/// [`labels!`](crate::labels) declares.
///
/// Each state is a series, labelled with the metric's own name, as OpenMetrics has it: 1 for the state that holds, 0 for the
/// others. OpenMetrics knows them as a `stateset`; for other formats they are gauges. The name must do as a label's name.
///
/// Like a gauge, it is shared by all threads and is part of the cut. Every snapshot has exactly one state of it at 1: the
/// first one, until another is set. Cost: one store to a shared cache line.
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
    place: HandleSlot,
    states: PhantomData<fn(S)>,
}

impl<S: LabelEnum> StateSet<S> {
    /// A handle for a `static`: registered in [`Registry::global`](crate::Registry::global) on its first use; see
    /// [`Gauge::new`](crate::Gauge::new).
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        StateSet { place: HandleSlot::unbound(name, help), states: PhantomData }
    }

    /// Registers a `static` handle now, so that its series are on the page before its first use.
    ///
    /// # Errors
    /// The name is invalid, as a label's too, or registered with another definition.
    pub fn register(&self) -> Result<(), Error> {
        self.place.register(Kind::StateSet, &Buckets::Auto, || states::<S>(&self.place.name()))
    }

    pub(crate) fn from_bound(bound: HeldSlot) -> Self {
        StateSet { place: HandleSlot::bound(bound), states: PhantomData }
    }

    /// The gauge that holds the index of the state.
    #[inline(always)]
    fn slot(&self) -> u32 {
        self.place.scalar(Kind::StateSet, || states::<S>(&self.place.name()))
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

    /// Whether it is in `state` now.
    #[inline]
    pub fn is(&self, state: S) -> bool {
        gauge::bits(self.slot()) == state.index() as u64
    }
}

/// The labels of each state's series, for a metric called `name`.
pub(crate) fn states<S: LabelEnum>(name: &str) -> Vec<Vec<(String, String)>> {
    S::VALUES.iter().map(|state| vec![(name.to_owned(), (*state).to_owned())]).collect()
}

impl<S: LabelEnum> Clone for StateSet<S> {
    /// The same state set; a `static` is registered if it was not.
    fn clone(&self) -> Self {
        self.slot();
        StateSet { place: self.place.duplicate(), states: PhantomData }
    }
}

impl<S: LabelEnum> fmt::Debug for StateSet<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateSet").field("place", &self.place).finish()
    }
}
