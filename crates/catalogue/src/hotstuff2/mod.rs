//! Metrics for a HotStuff-2 replica: consensus, performance, network, storage and state.
//!
//! Each of these five areas has its own bundle. The bundles share one prefix and are registered
//! together. The series of a peer or validator exist for as long as its handles do:
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::hotstuff2::{HotStuffMetrics, Message, VotePhase};
//! let registry = Registry::new();
//! let hotstuff = HotStuffMetrics::register(&registry.scope([("replica", "1")])?)?;
//! hotstuff.consensus.current_view.set(17.0);
//! hotstuff.consensus.blocks_committed.inc();
//! hotstuff.storage.storage_size.set(48e6);
//!
//! // For a hot loop, store the handles of each peer.
//! let peer = hotstuff.peer("2");
//! peer.sent(Message::Vote).inc();
//! peer.latency.record(2_311_000);
//! let validator = hotstuff.validator("f00d");
//! validator.votes(VotePhase::Generic).inc();
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! `facade::consensus::Validator` records the consensus bundle from a few calls. It adds
//! [`ParticipationMetrics`], and a diagnosis.
//!
//! Durations are recorded in nanoseconds and exported in seconds. Recording rules
//! (`RuleFile::of_bundles`) derive throughput, ratios and efficiency from the counters of all five
//! bundles.
//!
//! Without a `Validator`, the alerts compare counters. `HotStuffCommitsStalled` never pages within
//! `alerts.max_block_time`. It takes 18 s and 18 blocks to learn the block time, also after a halt,
//! so the first slow block after a long catch-up can page briefly.

mod consensus;
mod labels;
#[doc(hidden)]
pub mod limits;
mod network;
mod participation;
mod performance;
mod silence;
mod state;
mod storage;

pub use consensus::ConsensusMetrics;
pub use labels::{
    ByzantineBehavior, CacheResult, Connection, ConnectionError, Disconnection, KeyType, Message,
    Outcome, SafetyViolation, StorageOperation, Validity, ViewChange, VotePhase,
};
pub use network::NetworkMetrics;
pub use participation::{Conduct, ParticipationMetrics};
pub use performance::PerformanceMetrics;
pub use state::StateMetrics;
pub use storage::StorageMetrics;

use crate::meaning::{Meaning, Pattern, Role, Topic};
use tachometer_engine::Unregister as _;
use tachometer_engine::declare::Bundle;
use tachometer_engine::{Counter, Error, FamilyOf, Histogram, LabelEnum, MetricBuilder, Registry};

/// The number of validators or peers for which a family has capacity.
const MAX_VALIDATORS: usize = 10_000;

/// Returns the limit of a family with a series for each validator and each value of `L`.
const fn limit_by<L: LabelEnum>() -> usize {
    MAX_VALIDATORS * L::VALUES.len()
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("HotStuffChainHalted", Role::Outage).about(Topic::Chain),
    Meaning::new("HotStuffSafetyViolation", Role::Damage).about(Topic::Safety),
    Meaning::new("HotStuffCommitsStalled", Role::Consequence).about(Topic::Chain),
    Meaning::new("HotStuffBlockTimeHigh", Role::Symptom).about(Topic::Chain),
    Meaning::new("HotStuffLivenessTimeouts", Role::Symptom).about(Topic::Absence),
    Meaning::new("HotStuffMessageLoss", Role::Symptom).about(Topic::Absence),
    Meaning::new("HotStuffViewChangesFrequent", Role::Symptom).about(Topic::Absence),
    Meaning::new("HotStuffViewsWasted", Role::Symptom).about(Topic::Absence),
    Meaning::new("HotStuffBandwidthFull", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffByzantineBehavior", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffDataAbsent", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffDataStale", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffOwnValidatorFailing", Role::Cluster).about(Topic::OwnValidator),
    Meaning::new("HotStuffOwnVotesMissing", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffPartitioned", Role::Cluster).about(Topic::Absence),
    Meaning::new("HotStuffPeerDisconnects", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffPeerLatencyHigh", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffPeerSilent", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffProposalsMissing", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffStorageErrors", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffStorageFull", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffTransactionsRefused", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffValidatorAbsent", Role::Cluster).about(Topic::Chain),
    Meaning::new("HotStuffVotesMissing", Role::Cluster).about(Topic::Chain),
];

pub(crate) const PATTERNS: &[Pattern] = &[("HotStuff*", Topic::Chain, None)];

/// All metrics of one HotStuff-2 replica. See the module documentation for an example.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct HotStuffMetrics {
    /// Blocks, views, votes and violations.
    pub consensus: ConsensusMetrics,
    /// Client-visible latency and throughput.
    pub performance: PerformanceMetrics,
    /// Messages, bytes and peers.
    pub network: NetworkMetrics,
    /// Storage size, operations, latency and caching.
    pub storage: StorageMetrics,
    /// The replicated state.
    pub state: StateMetrics,
}

impl HotStuffMetrics {
    /// The default prefix of every metric name.
    pub const PREFIX: &'static str = ConsensusMetrics::PREFIX;

    /// Registers every metric of the five bundles, or reuses an identical registration.
    ///
    /// # Errors
    /// Returns an error if a metric is already registered with a different definition, or if there
    /// are too many series.
    #[inline]
    pub fn register(registry: &Registry) -> Result<Self, Error> {
        Self::register_as(registry, Self::PREFIX, |metric| metric)
    }

    /// Registers every metric under `prefix`. `adjust` can change each metric's settings first.
    ///
    /// # Errors
    /// Returns the errors of [`register`](HotStuffMetrics::register), or an error if the prefix
    /// produces an invalid name.
    #[inline]
    pub fn register_as(
        registry: &Registry,
        prefix: &str,
        adjust: impl for<'a> Fn(MetricBuilder<'a>) -> MetricBuilder<'a>,
    ) -> Result<Self, Error> {
        Ok(HotStuffMetrics {
            consensus: ConsensusMetrics::register_as(registry, prefix, &adjust)?,
            performance: PerformanceMetrics::register_as(registry, prefix, &adjust)?,
            network: NetworkMetrics::register_as(registry, prefix, &adjust)?,
            storage: StorageMetrics::register_as(registry, prefix, &adjust)?,
            state: StateMetrics::register_as(registry, prefix, &adjust)?,
        })
    }

    /// Unregisters every metric of the five bundles. See [`Registry::unregister`].
    #[inline]
    pub fn unregister(&self) {
        self.consensus.unregister();
        self.performance.unregister();
        self.network.unregister();
        self.storage.unregister();
        self.state.unregister();
    }

    /// Returns the declarations of the five bundles.
    #[inline]
    pub fn declarations() -> Vec<Bundle> {
        Self::declarations_as(Self::PREFIX)
    }

    /// Returns the declarations of the five bundles, with another prefix.
    #[inline]
    pub fn declarations_as(prefix: &str) -> Vec<Bundle> {
        vec![
            ConsensusMetrics::declaration_as(prefix),
            PerformanceMetrics::declaration_as(prefix),
            NetworkMetrics::declaration_as(prefix),
            StorageMetrics::declaration_as(prefix),
            StateMetrics::declaration_as(prefix),
        ]
    }

    /// Returns the handles for a peer.
    ///
    /// The peer's series exist for as long as the handles do, so store the handles with the peer's
    /// state. After the last handle is dropped, the series are removed within two metrics
    /// snapshots, and the removal reaches push targets. New handles then start from zero.
    #[inline]
    pub fn peer(&self, peer: &str) -> PeerMetrics {
        let network = &self.network;
        PeerMetrics {
            messages_sent: counters_by::<Message>(&network.messages_sent, peer),
            messages_received: counters_by::<Message>(&network.messages_received, peer),
            bytes_sent: network.bytes_sent.member([peer]),
            bytes_received: network.bytes_received.member([peer]),
            latency: network.peer_latency.member([peer]),
        }
    }

    /// Removes all series of `peer`, including series that were updated directly through a field of
    /// [`NetworkMetrics`]. A series that still has a handle is removed when the handle is dropped.
    #[inline]
    pub fn forget_peer(&self, peer: &str) {
        self.network.forget("peer", peer);
    }

    /// Returns the handles for a validator. Its series have the same lifetime rules as those of a
    /// [`peer`](HotStuffMetrics::peer).
    #[inline]
    pub fn validator(&self, validator: &str) -> ValidatorMetrics {
        let consensus = &self.consensus;
        ValidatorMetrics {
            votes: counters_by::<VotePhase>(&consensus.votes_received, validator),
            behaviors: counters_by::<ByzantineBehavior>(&consensus.byzantine_behaviors, validator),
        }
    }
}

/// Returns the counters of `node`, one for each value of `L`. The family's first label takes the
/// values of `L`, and its second label identifies the node.
fn counters_by<L: LabelEnum>(
    family: &FamilyOf<Counter, [String; 2]>,
    node: &str,
) -> Box<[Counter]> {
    L::VALUES.iter().map(|value| family.member([value, node])).collect()
}

/// The handles for one peer. Created by [`HotStuffMetrics::peer`].
///
/// Store the handles with the code that communicates with the peer.
#[derive(Clone, Debug)]
pub struct PeerMetrics {
    /// Indexed by [`Message`].
    messages_sent: Box<[Counter]>,
    /// Indexed by [`Message`].
    messages_received: Box<[Counter]>,
    /// Bytes sent to the peer.
    pub bytes_sent: Counter,
    /// Bytes received from the peer.
    pub bytes_received: Counter,
    /// The time from a message to its response, in nanoseconds.
    pub latency: Histogram,
}

impl PeerMetrics {
    /// Returns the counter of messages of the given kind that were submitted for sending to the
    /// peer.
    #[inline]
    pub fn sent(&self, kind: Message) -> &Counter {
        &self.messages_sent[kind.index()]
    }

    /// Returns the counter of messages of the given kind that were received from the peer.
    #[inline]
    pub fn received(&self, kind: Message) -> &Counter {
        &self.messages_received[kind.index()]
    }
}

/// The handles for one validator. Created by [`HotStuffMetrics::validator`].
#[derive(Clone, Debug)]
pub struct ValidatorMetrics {
    /// Indexed by [`VotePhase`].
    votes: Box<[Counter]>,
    /// Indexed by [`ByzantineBehavior`].
    behaviors: Box<[Counter]>,
}

impl ValidatorMetrics {
    /// Returns the counter of the validator's votes in the given phase.
    #[inline]
    pub fn votes(&self, phase: VotePhase) -> &Counter {
        &self.votes[phase.index()]
    }

    /// Returns the counter of the validator's Byzantine behaviours of the given kind.
    #[inline]
    pub fn misbehaved(&self, kind: ByzantineBehavior) -> &Counter {
        &self.behaviors[kind.index()]
    }
}
