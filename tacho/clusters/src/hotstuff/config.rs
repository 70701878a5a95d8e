//! The configuration of a cluster, and the limits on its size.
//!
//! HotStuff runs in *views*. In each view, one replica leads: it proposes a block, and the replicas
//! vote on that block. The votes of a quorum form a *certificate*.

use std::time::Duration;

use hotstuff_rs::replica::Configuration;
use hotstuff_rs::types::crypto_primitives::{SigningKey, VerifyingKey};
use hotstuff_rs::types::data_types::{BufferSize, ChainID, EpochLength, Power};
use hotstuff_rs::types::update_sets::{AppStateUpdates, ValidatorSetUpdates};
use hotstuff_rs::types::validator_set::{ValidatorSet, ValidatorSetState};
use tachometer::Registry;

/// A replica's number, from 1 to [`REPLICAS`], in the order in which replicas lead.
pub type ReplicaId = u64;

/// Four replicas tolerate one fault.
pub const REPLICAS: u64 = 4;

/// The number of replicas that may crash or be Byzantine.
pub const MAX_FAULTY: usize = 1;

/// Each replica's voting power, which also determines how often it leads. Of every seven views, the
/// last replica leads one, and each other replica leads two.
///
/// A block commits when three consecutive views have a certificate. Each certificate needs the
/// leaders of its own view and of the next, so a commit needs live leaders in four consecutive
/// views. With equal powers, that never happens while one of the four replicas is down. With these
/// powers, six consecutive views have a live leader while [`LIGHTEST_REPLICA`] is down.
pub const VOTING_POWERS: [u64; REPLICAS as usize] = [2, 2, 2, 1];

/// Returns the position of a replica among the validators.
pub fn position(id: ReplicaId) -> usize {
    id as usize - 1
}

/// Returns the leader that hotstuff_rs chooses for `view`, which it does not report.
pub fn leader(view: u64) -> ReplicaId {
    view % VOTING_POWERS.iter().sum::<u64>() % REPLICAS + 1
}

/// The replica with the least voting power. The others keep committing while it is down.
pub const LIGHTEST_REPLICA: ReplicaId = REPLICAS;

/// The timeout of a view. hotstuff_rs truncates it to whole seconds, so a shorter one would be
/// zero.
pub const VIEW_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of views in an *epoch*, after which the replicas vote to synchronize their views.
///
/// Within an epoch, the unused part of one view's timeout carries over to the next view. With a
/// longer epoch, a view that fails after many fast views would therefore wait for the sum of all
/// their timeouts.
const EPOCH_VIEWS: u32 = 1;

/// The interval at which a replica advertises its block height, so that a lagging replica can
/// choose a peer to fetch the missing blocks from.
const ADVERTISE_INTERVAL: Duration = Duration::from_millis(250);

/// If a replica sees no new certificate for this long, it requests blocks from a peer (a *sync*).
const SYNC_AFTER: Duration = Duration::from_secs(2);

/// The maximum number of blocks in one sync response.
const MAX_SYNC_BLOCKS: u32 = 200;

/// The maximum number of transactions in one block.
pub const MAX_BLOCK_TRANSACTIONS: usize = 1_024;

/// The capacity of a replica's mempool. Further transactions are rejected, and their clients retry.
pub const MEMPOOL_CAPACITY: usize = 16_384;

/// How long a leader without transactions waits for one before it proposes an empty block.
pub const IDLE_BLOCK_INTERVAL: Duration = Duration::from_millis(20);

/// The number of committed blocks that a replica keeps for lagging peers. Older ones are pruned.
pub const RETAINED_BLOCKS: u64 = 10_000;

/// The reported storage capacity. It is not enforced.
pub const STORAGE_BYTES: u64 = 256 << 20;

/// The maximum downtime of a replica. Its peers must retain blocks for at least this long, so that
/// it can catch up. The assertion below checks this for a rate of one block per 10 ms.
pub const MAX_DOWNTIME: Duration = Duration::from_secs(60);

const _: () = assert!(MAX_DOWNTIME.as_millis() / 10 < RETAINED_BLOCKS as u128);

/// The configuration of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The registry for the replicas' metrics. With `None`, nothing is recorded and no clock is
    /// read.
    pub metrics: Option<Registry>,
}

/// The keys of all replicas.
#[derive(Debug)]
pub struct Members {
    keys: Vec<SigningKey>,
}

impl Members {
    /// Creates a fixed set of keys, which are not secret.
    pub fn new() -> Self {
        let mut keys: Vec<SigningKey> =
            (1..=REPLICAS as u8).map(|seed| SigningKey::from_bytes(&[seed; 32])).collect();
        // hotstuff_rs orders validators by key, and they lead in that order.
        keys.sort_by_key(|key| key.verifying_key().to_bytes());
        Self { keys }
    }

    /// The key that `id` signs with.
    pub fn signing_key(&self, id: ReplicaId) -> SigningKey {
        self.keys[id as usize - 1].clone()
    }

    /// The public key of `id`.
    pub fn key(&self, id: ReplicaId) -> VerifyingKey {
        self.keys[id as usize - 1].verifying_key()
    }

    /// Returns the replica that owns `key`, or `None` if it is unknown.
    pub fn id(&self, key: &VerifyingKey) -> Option<ReplicaId> {
        let index = self.keys.iter().position(|candidate| candidate.verifying_key() == *key)?;
        Some(index as ReplicaId + 1)
    }

    /// Returns the initial state: no data, and all members as validators.
    pub fn genesis(&self) -> (AppStateUpdates, ValidatorSetState) {
        let mut updates = ValidatorSetUpdates::new();
        for (key, power) in self.keys.iter().zip(VOTING_POWERS) {
            updates.insert(key.verifying_key(), Power::new(power));
        }
        let mut validators = ValidatorSet::new();
        validators.apply_updates(&updates);
        // The previous set equals the current set, and no update of the set is in progress.
        let state = ValidatorSetState::new(validators.clone(), validators, None, true);
        (AppStateUpdates::new(), state)
    }

    /// Returns the hotstuff_rs configuration of replica `id`.
    pub(crate) fn configuration(&self, id: ReplicaId) -> Configuration {
        Configuration::builder()
            .me(self.signing_key(id))
            .chain_id(ChainID::new(1))
            .block_sync_request_limit(MAX_SYNC_BLOCKS)
            .block_sync_server_advertise_time(ADVERTISE_INTERVAL)
            .block_sync_response_timeout(Duration::from_secs(1))
            .block_sync_blacklist_expiry_time(Duration::from_secs(2))
            .block_sync_trigger_min_view_difference(16)
            .block_sync_trigger_timeout(SYNC_AFTER)
            // Make the buffer practically unlimited. hotstuff_rs never decreases its count of
            // buffered bytes, so it would eventually reach a real limit and drop messages.
            .progress_msg_buffer_capacity(BufferSize::new(1 << 40))
            .epoch_length(EpochLength::new(EPOCH_VIEWS))
            .max_view_time(VIEW_TIMEOUT)
            .log_events(false)
            .build()
    }
}

impl Default for Members {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_map_to_replica_ids() {
        let members = Members::new();
        for id in 1..=REPLICAS {
            assert_eq!(members.id(&members.key(id)), Some(id));
        }
        assert_eq!(members.id(&SigningKey::from_bytes(&[99; 32]).verifying_key()), None);
        let (_, state) = members.genesis();
        let order: Vec<_> =
            state.committed_validator_set().validators().map(|key| members.id(key)).collect();
        assert_eq!(order, [Some(1), Some(2), Some(3), Some(4)]);
    }

    #[test]
    fn any_three_replicas_form_a_quorum() {
        let total: u64 = VOTING_POWERS.iter().sum();
        for power in VOTING_POWERS {
            assert!(total - power > total * 2 / 3, "without {power} of {total}");
        }
    }
}
