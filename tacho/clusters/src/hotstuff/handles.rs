//! One replica's metric handles: the ready-made HotStuff metrics of `tachometer::catalogue` with a
//! `replica` label, and the series that the replica records about each member of the cluster.

use std::array;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tachometer::catalogue::hotstuff2::{HotStuffMetrics, PeerMetrics};
use tachometer::facade::consensus::{Requests, Validator};
use tachometer::{Counter, EnumFamily, Registry, Stages, Unit, catalogue, labels};

use super::config::{REPLICAS, ReplicaId, STORAGE_BYTES, VOTING_POWERS};

labels! {
    /// A stage between a block's insertion and its commit. Each takes one view if no view fails.
    pub enum BlockStage("stage") {
        /// Until the replica has a certificate for the block.
        Certify = "certify",
        /// Until it locks that certificate.
        Lock = "lock",
        /// Until it commits the block.
        Commit = "commit",
    }
}

/// The handles of one replica. Most hooks need only the first two fields.
#[derive(Debug)]
#[repr(C)]
pub struct Handles {
    /// Whether recording is paused.
    pub is_paused: AtomicBool,
    /// `None` while the replica is stopped. hotstuff_rs has several threads, which share it.
    pub validator: Mutex<Option<Validator>>,
    pub metrics: HotStuffMetrics,
    /// The validator's handle for clients, which thus need not wait for the validator's lock.
    pub(super) requests: Mutex<Option<Requests>>,
    /// Records the commit duration of each block, and lists the slowest blocks by height.
    pub block_stages: Stages<BlockStage>,

    /// The series for each other replica, by its position.
    peers: [Option<PeerMetrics>; REPLICAS as usize],
    pub registry: Registry,
    id: ReplicaId,
}

impl Handles {
    /// Registers all series of `replica`. All replicas run in one process, so the `replica` label
    /// distinguishes their series.
    pub fn register(registry: &Registry, replica: ReplicaId) -> Result<Self, tachometer::Error> {
        let registry = registry.scope([("replica", replica.to_string().as_str())])?;
        let metrics = HotStuffMetrics::register(&registry)?;
        metrics.storage.storage_capacity.set(STORAGE_BYTES as f64);
        let help = "Time that blocks spent in each stage between their insertion and their commit.";
        let by_stage = registry.metric("hotstuff_block_stage_seconds_total", help);
        let by_stage: EnumFamily<Counter, BlockStage> =
            by_stage.unit(Unit::Nanoseconds).enum_family()?;
        let block_stages =
            Stages::with_timing(&metrics.consensus.block_commit_duration, &by_stage)?;
        let peers = array::from_fn(|position| {
            let id = position as ReplicaId + 1;
            (id != replica).then(|| metrics.peer(&id.to_string()))
        });
        let (is_paused, validator, requests) = Default::default();
        let handles = Self {
            is_paused,
            metrics,
            block_stages,
            validator,
            requests,
            peers,
            registry,
            id: replica,
        };
        handles.set_running(true)?;
        Ok(handles)
    }

    pub fn set_running(&self, is_running: bool) -> Result<(), tachometer::Error> {
        let mut validator = self.validator.lock();
        if !is_running {
            *validator = None;
            *self.requests.lock() = None;
        } else if validator.is_none() {
            let started = validator.insert(Validator::register(&self.registry, self.id)?);
            started.set_validators((1..=REPLICAS).zip(VOTING_POWERS));
            *self.requests.lock() = Some(started.requests());
        }
        Ok(())
    }

    /// Returns the handles for `id`, if it is another replica.
    #[inline]
    pub fn peer(&self, id: ReplicaId) -> Option<&PeerMetrics> {
        self.peers.get(usize::try_from(id).ok()?.checked_sub(1)?)?.as_ref()
    }
}

/// Returns the rules of the bundles that a replica registers.
pub fn built_in_rules() -> anyhow::Result<Vec<tachometer::rules::RuleFile>> {
    let mut bundles = catalogue::declarations();
    bundles.retain(|bundle| ["hotstuff_", "raft_"].contains(&bundle.prefix()));
    // A replica has no Raft groups, so these rules would only report missing metrics.
    let counts = catalogue::raft::RaftGroupsMetrics::declaration();
    bundles.retain(|bundle| bundle.title() != counts.title());
    Ok(vec![tachometer::rules::RuleFile::of_bundles("hotstuff.yml", &bundles)?])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_has_its_own_series() {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let handles = Handles::register(&registry, 1).expect("the metrics register");
        let snapshot = engine.refresh();
        let has = |label: &str, value: &str| {
            snapshot.series().any(|series| series.label(label) == Some(value))
        };
        assert!(has("peer", "2") && has("validator", "2"));
        // A replica is not its own peer, but it does vote.
        assert!(!has("peer", "1") && has("validator", "1"));
        assert!(handles.peer(REPLICAS).is_some());
        assert!(handles.peer(0).is_none() && handles.peer(REPLICAS + 1).is_none());
    }
}
