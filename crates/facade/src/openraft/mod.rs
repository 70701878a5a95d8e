//! A real `openraft` node (0.9) records into [`RaftMetrics`]: three lines in its host.
//!
//! ```ignore
//! let probe = Probe::<TypeConfig>::register(&registry.scope([("group", "orders/0")])?, node_id)?;
//! let raft = Raft::new(
//!     node_id, config, probe.network(network), probe.log(log), probe.state_machine(machine),
//! ).await?;
//! let raft = probe.follow(raft); // a `Raft` that counts what comes in: use it from here on
//! ```
//!
//! `examples/openraft` is such a host, whole. What is recorded where:
//!
//! | hook | records |
//! |---|---|
//! | [`ProbedLog`] around `RaftLogStorage` | elections (from the votes that openraft saves: exact, where its metrics channel coalesces), changes of leader, appends, purges, commit index, weight of the log |
//! | [`ProbedStateMachine`] around `RaftStateMachine` | commit latency and batch, applying, snapshots taken, received and installed, changes of the membership |
//! | [`ProbedNetwork`] around `RaftNetworkFactory` | calls by peer, result, error and time, entries and bytes sent, votes granted, snapshots sent |
//! | [`ProbedRaft`] in the place of `Raft` | proposals, append-entries requests received and rejected, what asked for a snapshot |
//! | [`Probe::follow`] | before each snapshot the gauges: what `Raft::metrics` says, the lag of followers in entries and seconds |
//!
//! What the adapter cannot know of a host's entries (their bytes, the commands in them, when they were proposed), a host can
//! tell: [`Contents`]. Without that, an entry is one command, weighs what its type does, and commit latency runs from the
//! leader's append, which is after openraft's own queue.
//!
//! A member's series (`node_state{node}`, everything `{peer}` and `{follower}`) live with the membership: they come with the
//! first that is heard of the member, go when the membership no longer has it
//! ([`Family::member`](tachometer_engine::Family::member)), and come back with its return, from zero.
//!
//! Cost: of what happens for each entry or call, everything is counted and one in [`SAMPLE_EVERY`] is timed; handles are
//! kept, so nothing is looked up but the sender of an append-entries request. An append takes a lock of its node's own and
//! reads the clock once. A probe that is [`off`](Probe::off) costs one branch at each hook.

/// Implements `Debug` for a wrapper by what it wraps.
macro_rules! debug_as {
    ($wrapper:ident, $inner:ident) => {
        impl<C: openraft::RaftTypeConfig, T: std::fmt::Debug, K> std::fmt::Debug
            for $wrapper<C, T, K>
        {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let mut debug = f.debug_struct(stringify!($wrapper));
                debug.field(stringify!($inner), &self.$inner).finish_non_exhaustive()
            }
        }
    };
}

mod contents;
mod elections;
mod follow;
mod log;
mod marks;
mod members;
mod network;
mod node;
mod shared;
mod state_machine;
mod watch;

pub use contents::{Commit, Contents, Plain};
pub use log::{AppendTimer, Appending, ProbedLog};
pub use network::{ProbedLink, ProbedNetwork};
pub use node::ProbedRaft;
pub use state_machine::{ProbedSnapshotBuilder, ProbedStateMachine};

use openraft::{Raft, RaftTypeConfig};
use shared::ProbeState;
use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;
use tachometer_catalogue::raft::RaftMetrics;
use tachometer_engine::{Error, Registry, Sampler};
use watch::Followed;

/// One in this many appends, applications and append-entries calls is timed, and counts as so many.
pub const SAMPLE_EVERY: NonZeroU32 = NonZeroU32::new(32).unwrap();

/// One node's hook points; see the [module](self). A clone is the same probe, and it outlives a restart of its node.
pub struct Probe<C: RaftTypeConfig, K = Plain> {
    shared: Option<Arc<ProbeState<C, K>>>,
}

impl<C: RaftTypeConfig> Probe<C> {
    /// The hook points of `node`, whose series are registered in `registry`: in a
    /// [scope](tachometer_engine::Registry::scope) with the group as a constant label, if there are several groups.
    ///
    /// Probes in the same scope record into the same series. If several follow one `Raft`, each committed entry is counted once.
    ///
    /// # Errors
    /// As [`RaftMetrics::register`].
    pub fn register(registry: &Registry, node: C::NodeId) -> Result<Self, Error> {
        Self::with_contents(registry, node, Plain)
    }
}

impl<C: RaftTypeConfig, K: Contents<C>> Probe<C, K> {
    /// The same, told by `contents` what it cannot know of entries.
    ///
    /// # Errors
    /// As [`RaftMetrics::register`].
    pub fn with_contents(registry: &Registry, node: C::NodeId, contents: K) -> Result<Self, Error> {
        let metrics = RaftMetrics::register(registry)?;
        let shared = Arc::new(ProbeState::new(registry, metrics, node, contents));
        registry.before_snapshots_of(&shared.followed, Followed::update);
        Ok(Self { shared: Some(shared) })
    }

    /// Hook points that record nothing, for a host that can run without metrics.
    pub fn off() -> Self {
        Self { shared: None }
    }

    /// Whether anything is recorded.
    #[inline]
    pub fn is_on(&self) -> bool {
        shared::recording(&self.shared).is_some()
    }

    /// Has the hooks of entries and calls record nothing from now on, or go on: so that a cluster that runs can be compared with itself.
    /// Gauges stand still meanwhile, and what is appended then is missing in the weight of the log.
    pub fn pause(&self, is_paused: bool) {
        if let Some(shared) = &self.shared {
            shared.pause(is_paused);
        }
    }

    /// The handles, for what a host wants to record beside the hooks; `None` if nothing is recorded.
    pub fn metrics(&self) -> Option<&RaftMetrics> {
        Some(&self.shared.as_ref()?.metrics)
    }

    /// A network whose calls are recorded.
    pub fn network<N>(&self, network: N) -> ProbedNetwork<C, N, K> {
        ProbedNetwork { network, shared: self.shared.clone() }
    }

    /// A log whose appends, votes and purges are recorded.
    pub fn log<L>(&self, log: L) -> ProbedLog<C, L, K> {
        ProbedLog::new(log, self.shared.clone())
    }

    /// Times the appends of a log that makes entries durable after `append` has returned: see [`ProbedLog::times_itself`].
    pub fn append_timer(&self) -> AppendTimer {
        let histogram = self.metrics().map(|metrics| metrics.log_append_duration.clone());
        AppendTimer { histogram, sampler: Sampler::one_in(SAMPLE_EVERY) }
    }

    /// A state machine whose applications and snapshots are recorded.
    pub fn state_machine<M>(&self, machine: M) -> ProbedStateMachine<C, M, K> {
        let (shared, sampler) = (self.shared.clone(), Sampler::one_in(SAMPLE_EVERY));
        ProbedStateMachine { machine, shared, sampler }
    }

    /// Follows the metrics of `raft` until it stops, and gives what to use in its place.
    ///
    /// The metrics are read just before each snapshot. With openraft's `singlethreaded` feature only the calling thread may read
    /// them: snapshots made on it are current, and those made on other threads have gauges that a task updates every 100 ms.
    ///
    /// # Panics
    /// With `singlethreaded`, where the runtime of `C` cannot spawn a task.
    pub fn follow(&self, raft: Raft<C>) -> ProbedRaft<C, K> {
        if let Some(shared) = &self.shared {
            shared.follow(&raft);
        }
        ProbedRaft { raft, shared: self.shared.clone() }
    }
}

impl<C: RaftTypeConfig, K> Clone for Probe<C, K> {
    fn clone(&self) -> Self {
        Self { shared: self.shared.clone() }
    }
}

impl<C: RaftTypeConfig, K> fmt::Debug for Probe<C, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.shared.as_ref().map(|shared| &shared.node);
        f.debug_struct("Probe").field("node", &node).finish()
    }
}
