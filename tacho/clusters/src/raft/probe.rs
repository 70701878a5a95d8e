//! A node's probe, which records its metrics. The probe consists of tachometer's openraft adapter
//! and a histogram of client latency, which the adapter does not measure.
//!
//! A disabled probe costs one branch. It returns [`Stamp::NONE`] without reading the clock.
//!
//! Each command is timestamped when it is proposed, and its latencies are measured from that time:
//! until its commit, and until its response. If `sample_every` is above one, only one command in
//! `sample_every` is timed, and its latencies are recorded `sample_every` times. A command that a
//! client with a fixed rate sends late has the time at which it was due, and one that it
//! sends again keeps its first time.
//!
//! With sampled timing, clients timestamp fewer commands while the adapter samples; see [`super::arrivals`].

use std::any::type_name;
use std::error::Error;
use std::num::NonZeroU32;

use openraft::AnyError;
use openraft::error::Unreachable;
use tachometer::facade::consensus::{Groups, PendingRequest, PendingWrite, Requests, Writes};
use tachometer::facade::openraft::{Commit, Contents, Probe};
use tachometer::{Histogram, Registry, Unit};

pub use tachometer::catalogue::raft::{RpcError, SnapshotTrigger};

use super::arrivals::{Gatherer, Weight};
use super::config::ClusterConfig;
use super::router::Isolated;
use super::types::{Batch, Entry, NodeId, Types, commands_of, payload_bytes};
use crate::clock::Stamp;

/// The number of histograms that a [`NodeProbe`] registers.
pub const HISTOGRAMS_PER_NODE: u64 = 13;

/// The number of histograms that [`NodeProbe::with_requests`] adds.
pub(super) const REQUEST_HISTOGRAMS: u64 = 2;

/// Describes this cluster's entries to the adapter. An entry holds many commands, some of which are
/// timestamped.
#[derive(Clone, Copy, Debug)]
pub struct Commands {
    weight: Weight,
}

impl Contents<Types> for Commands {
    const STAMPED: bool = true;

    fn proposed(&self, batch: &Batch) -> u64 {
        batch.commands().len() as u64
    }

    fn commands(&self, entry: &Entry) -> u64 {
        commands_of(entry).len() as u64
    }

    fn bytes(&self, entry: &Entry) -> u64 {
        payload_bytes(entry)
    }

    #[inline]
    fn proposed_at(&self, entry: &Entry, commit: &Commit<'_>) {
        for (stamp, weight) in self.weight.arrivals(commands_of(entry)) {
            commit.proposed_at(stamp, weight);
        }
    }

    /// Classifies a failed RPC as a network error if a node is isolated, and otherwise as a refused
    /// connection. openraft keeps only the name of the cause's type, so this compares names.
    fn unreachable(&self, error: &Unreachable) -> RpcError {
        let cause = error.source().and_then(|cause| cause.downcast_ref::<AnyError>());
        match cause.and_then(AnyError::get_type) {
            Some(name) if name == type_name::<Isolated>() => RpcError::Network,
            _ => RpcError::ConnectionRefused,
        }
    }
}

/// One node's instrumentation. Clones share their state.
#[derive(Clone, Debug)]
pub struct NodeProbe {
    /// The hooks for the node's network, log, state machine and `Raft`.
    pub hooks: Probe<Types, Commands>,
    /// Reports the writes, because they wait in a queue before openraft sees them.
    writes: Writes,
    requests: Option<Requests>,
    /// The histogram of the time from a write's first proposal to its response.
    write_latency: Option<Histogram>,
    weight: Weight,
    /// The scoped registry that holds all series of this replica.
    scope: Option<Registry>,
}

impl NodeProbe {
    /// Creates a probe that records into `registry`. Clients must timestamp one command in
    /// `sample_every`.
    pub fn register(
        registry: &Registry,
        group: &str,
        node: NodeId,
        sample_every: NonZeroU32,
    ) -> Result<Self, tachometer::Error> {
        Self::with_weight(registry, None, group, node, Weight::Fixed(sample_every.get().into()))
    }

    /// Creates the probe of `node` in a cluster. With sampled timing, clients may timestamp any share of their commands.
    pub(super) fn configured(
        config: &ClusterConfig,
        node: NodeId,
    ) -> Result<Self, tachometer::Error> {
        let Some(registry) = &config.metrics else { return Ok(Self::off()) };
        let (shared, group) = (config.shared_series.get(&node), config.group_name());
        if config.sampled_timing.is_none() {
            let weight = Weight::Fixed(config.sample_every.get().into());
            return Self::with_weight(registry, shared, &group, node, weight);
        }
        let probe = Self::with_weight(registry, shared, &group, node, Weight::Shared)?;
        Ok(Self { hooks: probe.hooks.sampled_timing(), ..probe })
    }

    fn with_weight(
        registry: &Registry,
        shared: Option<&Groups>,
        group: &str,
        node: NodeId,
        weight: Weight,
    ) -> Result<Self, tachometer::Error> {
        // All replicas share the process, so a label distinguishes them.
        let replica = node.to_string();
        let node_scope = registry.scope([("replica", &replica)])?;
        let registry = match shared {
            Some(groups) => groups.group(group),
            None => registry.scope([("group", group), ("replica", &replica)])?,
        };
        let help = "A client's write, from its first proposal to its response.";
        let latency_scope = if shared.is_some() { &node_scope } else { &registry };
        let write_latency = latency_scope.metric("tacho_write_duration_seconds", help);
        let hooks = Probe::with_contents(&registry, node, Commands { weight })?;
        Ok(Self {
            writes: hooks.writes(),
            hooks,
            requests: None,
            write_latency: Some(write_latency.unit(Unit::Nanoseconds).histogram()?),
            weight,
            scope: Some(registry),
        })
    }

    /// Creates a probe that records nothing.
    pub fn off() -> Self {
        let hooks = Probe::off();
        Self {
            writes: hooks.writes(),
            hooks,
            requests: None,
            write_latency: None,
            weight: Weight::Fixed(1),
            scope: None,
        }
    }

    /// Also reports how clients are answered.
    pub(super) fn with_requests(self) -> Self {
        Self { requests: Some(self.hooks.requests()), ..self }
    }

    /// Reports a whole batch as one request, if the probe is recording.
    #[inline]
    pub(super) fn start_request(&self) -> Option<PendingRequest> {
        self.requests.as_ref().filter(|_| self.is_recording()).map(Requests::start_write)
    }

    /// Unregisters all series of this replica.
    pub fn unregister(&self) {
        if let Some(scope) = &self.scope {
            scope.unregister();
        }
    }

    /// Returns whether the probe is enabled and not paused.
    #[inline]
    pub fn is_recording(&self) -> bool {
        self.hooks.is_on()
    }

    /// Returns the current time, or [`Stamp::NONE`] if the probe is not recording.
    #[inline]
    pub fn stamp(&self) -> Stamp {
        if self.is_recording() { Stamp::now() } else { Stamp::NONE }
    }

    /// Returns whether the adapter estimates the durations of ordinary writes.
    #[inline]
    pub(super) fn is_sampling(&self) -> bool {
        self.writes.is_sampling()
    }

    /// Prepares the timestamps of a batch for the hooks.
    #[inline]
    pub(super) fn gather(&self, gatherer: &mut Gatherer, batch: &mut Batch) {
        if self.weight == Weight::Shared && self.is_recording() {
            gatherer.gather(batch.commands_mut(), Stamp::now());
        }
    }

    /// Reports that `batch` is proposed as one entry, if the probe is recording.
    #[inline]
    pub fn start_batch(&self, batch: &Batch) -> Option<(PendingWrite, Batch)> {
        self.is_recording()
            .then(|| (self.writes.start().commands(batch.commands().len() as u64), batch.clone()))
    }

    /// Reports that a batch was applied as the entry at `index`.
    #[inline]
    pub fn batch_succeeded(&self, (write, batch): (PendingWrite, Batch), index: u64) {
        write.succeeded_each(index, self.weight.arrivals(batch.commands()));
    }

    /// Records the latency of a timestamped write, including its retries, `weight` times.
    #[inline]
    pub fn write_finished(&self, first_proposed_at: Stamp, weight: u64) {
        if let Some(write_latency) = &self.write_latency {
            write_latency.record_n(Stamp::now().ns_since(first_proposed_at), weight);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tachometer::{Engine, Kind, ManualClock};

    use super::*;

    #[test]
    fn a_probe_registers_the_stated_number_of_histograms() {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let probe = NodeProbe::register(&registry, "demo/0", 1, NonZeroU32::MIN).unwrap();
        let histograms = || {
            let snapshot = engine.refresh();
            let replica_series =
                snapshot.series().filter(|series| series.label("replica").is_some());
            replica_series.filter(|series| series.definition.kind == Kind::Histogram).count() as u64
        };
        assert_eq!(histograms(), HISTOGRAMS_PER_NODE);
        let _probe = probe.with_requests();
        assert_eq!(histograms(), HISTOGRAMS_PER_NODE + REQUEST_HISTOGRAMS);
    }
}
