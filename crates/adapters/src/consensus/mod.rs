//! The logic that the adapters for Raft libraries share. Each adapter translates its library's
//! calls into these types.

#![cfg_attr(
    not(all(feature = "openraft-base", feature = "openraft-0-10", feature = "raft-base")),
    allow(dead_code, reason = "each adapter uses a part")
)]

pub(crate) mod append_history;
pub(crate) mod condition;
pub(crate) mod leader;
pub(crate) mod link;
pub(crate) mod member;
pub(crate) mod members;
pub(crate) mod operations;
pub(crate) mod response_timer;
pub(crate) mod writes;

use tachometer_catalogue::raft::{ElectionResult, RaftMetrics};
use tachometer_engine::Stamp;

/// The value of the `current_leader` gauge on a node without a leader.
pub(crate) const NO_LEADER: f64 = -1.0;

/// Records the result and the duration of an election in which this node was a candidate.
pub(crate) fn record_election(metrics: &RaftMetrics, started: Stamp, is_won: bool) {
    let result = if is_won { ElectionResult::Won } else { ElectionResult::Lost };
    // A group of updates appears in a metrics snapshot either completely or not at all.
    let group = tachometer_engine::group();
    group.add(metrics.elections.at(result), 1);
    group.record(&metrics.election_duration, started.elapsed_ns());
}
