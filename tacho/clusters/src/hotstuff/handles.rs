//! One replica's metric handles: the ready-made HotStuff metrics of `tachometer::catalogue` with a
//! `replica` label, and the series that the replica records about each member of the cluster.

use std::array;
use std::sync::atomic::AtomicBool;

use tachometer::catalogue::hotstuff2::{HotStuffMetrics, PeerMetrics, ValidatorMetrics};
use tachometer::{Counter, EnumFamily, Registry, Stages, Unit, catalogue, labels};

use super::config::{REPLICAS, ReplicaId, STORAGE_BYTES};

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

/// The handles of one replica. Recording only reads this struct, so every CPU can keep a copy in
/// its cache.
#[derive(Debug)]
pub struct Handles {
    /// Whether recording is paused.
    pub is_paused: AtomicBool,
    pub metrics: HotStuffMetrics,
    /// Records the commit duration of each block, and lists the slowest blocks by height.
    pub block_stages: Stages<BlockStage>,
    /// The series for each member, indexed by its ID minus 1. The application never changes the
    /// validator set, so the array needs no lock.
    members: [Member; REPLICAS as usize],
}

/// The series that one replica records for a member of the cluster.
#[derive(Debug)]
pub struct Member {
    pub validator: ValidatorMetrics,
    /// `None` for the replica itself, which is not its own peer.
    pub peer: Option<PeerMetrics>,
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
        let block_stages = Stages::new(&metrics.consensus.block_commit_duration, &by_stage)?;
        let members = array::from_fn(|position| {
            let id = position as ReplicaId + 1;
            let name = id.to_string();
            Member {
                validator: metrics.validator(&name),
                peer: (id != replica).then(|| metrics.peer(&name)),
            }
        });
        Ok(Self { is_paused: AtomicBool::new(false), metrics, block_stages, members })
    }

    /// Returns the handles for `id`, if it is a member.
    #[inline]
    pub fn member(&self, id: ReplicaId) -> Option<&Member> {
        self.members.get(usize::try_from(id).ok()?.checked_sub(1)?)
    }
}

/// Returns the rules that ship with the catalogue's HotStuff metrics.
pub fn built_in_rules() -> anyhow::Result<Vec<tachometer::rules::RuleFile>> {
    let bundles = catalogue::hotstuff2::HotStuffMetrics::declarations();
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
        assert!(handles.member(REPLICAS).is_some());
        assert!(handles.member(0).is_none() && handles.member(REPLICAS + 1).is_none());
    }
}
