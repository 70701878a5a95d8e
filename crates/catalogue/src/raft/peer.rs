//! The handles of the Raft bundle that belong to one peer.

use super::{Outcome, RaftMetrics, Rpc, RpcError};
use tachometer_engine::{Counter, Gauge};

/// The handles for one peer. Created by [`RaftMetrics::peer`].
///
/// Store the handles with the code that communicates with the peer.
#[derive(Clone, Debug)]
pub struct PeerMetrics {
    /// Append-entries requests sent to the peer.
    pub append_entries_sent: Counter,
    /// Bytes of entries sent to the peer.
    pub append_entries_sent_bytes: Counter,
    /// Append-entries requests received from the peer.
    pub append_entries_received: Counter,
    /// The number of entries that the peer is missing.
    pub lag_entries: Gauge,
    /// The age of the oldest entry that the peer is missing, or zero if it is up to date.
    pub lag_seconds: Gauge,
    /// The Unix time of the peer's last response, in seconds. See
    /// [`RaftMetrics::follower_last_heartbeat`].
    pub last_heartbeat: Gauge,
    /// The index of the last entry that the peer is known to have.
    pub matched_index: Gauge,
    /// Entries known to have been replicated to the peer.
    pub entries_replicated: Counter,
    /// The counters of each type of RPC, indexed by [`Rpc`].
    requests: [RequestCounters; 3],
}

/// The counters for one type of RPC to one peer.
#[derive(Clone, Debug)]
pub struct RequestCounters {
    /// RPCs that received a response.
    pub ok: Counter,
    /// RPCs that failed.
    pub error: Counter,
    /// The failed RPCs, indexed by [`RpcError`].
    errors_by_reason: [Counter; 4],
}

impl RequestCounters {
    /// Counts a failed RPC and its reason.
    #[inline]
    pub fn failed(&self, error: RpcError) {
        // Update both counters together, so that a complete metrics snapshot includes both
        // increments or neither.
        let group = tachometer_engine::group();
        group.add(&self.error, 1);
        group.add(&self.errors_by_reason[error as usize], 1);
    }
}

impl PeerMetrics {
    /// Returns the counters for one type of RPC.
    #[inline]
    pub fn requests(&self, rpc: Rpc) -> &RequestCounters {
        &self.requests[rpc as usize]
    }
}

impl RaftMetrics {
    /// Returns the handles for a peer.
    ///
    /// The peer's series exist for as long as the handles do, so store the handles with the peer's
    /// state. After the last handle is dropped, the series are removed within two metrics
    /// snapshots, and the removal reaches push targets. New handles then start from zero.
    #[inline]
    pub fn peer(&self, peer: &str) -> PeerMetrics {
        use std::array::from_fn;
        use tachometer_engine::LabelEnum;
        let requests = from_fn(|index| {
            let rpc = Rpc::VALUES[index];
            let [ok, error] =
                from_fn(|index| self.rpc_requests.member([rpc, peer, Outcome::VALUES[index]]));
            let errors_by_reason =
                from_fn(|index| self.rpc_errors.member([rpc, peer, RpcError::VALUES[index]]));
            RequestCounters { ok, error, errors_by_reason }
        });
        PeerMetrics {
            append_entries_sent: self.append_entries_sent.member([peer]),
            append_entries_sent_bytes: self.append_entries_sent_bytes.member([peer]),
            append_entries_received: self.append_entries_received.member([peer]),
            lag_entries: self.follower_lag_entries.member([peer]),
            lag_seconds: self.follower_lag_seconds.member([peer]),
            last_heartbeat: self.follower_last_heartbeat.member([peer]),
            matched_index: self.follower_matched_index.member([peer]),
            entries_replicated: self.follower_entries_replicated.member([peer]),
            requests,
        }
    }

    /// Removes all series whose `peer`, `follower` or `node` label has the value `peer`. A series
    /// that still has a handle is removed when the handle is dropped.
    #[inline]
    pub fn forget_peer(&self, peer: &str) {
        for label in ["peer", "follower", "node"] {
            self.forget(label, peer);
        }
    }
}
