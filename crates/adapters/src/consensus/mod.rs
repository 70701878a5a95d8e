//! The logic that the adapters for Raft libraries share. Each adapter translates its library's
//! calls into these types.

#![cfg_attr(
    not(all(feature = "openraft-base", feature = "openraft-0-10", feature = "raft-base")),
    allow(dead_code, reason = "each adapter uses a part")
)]

pub(crate) mod activity;
pub(crate) mod append_history;
pub(crate) mod condition;
pub(crate) mod leader;
pub(crate) mod link;
pub(crate) mod member;
pub(crate) mod members;
pub(crate) mod operations;
pub(crate) mod response_timer;
pub(crate) mod stages;
pub(crate) mod timeline;

use tachometer_catalogue::raft::{ElectionResult, RaftMetrics};
use tachometer_engine::Stamp;

/// The value of the `current_leader` gauge on a node without a leader.
pub(crate) const NO_LEADER: f64 = -1.0;

/// Returns `true` if a pause of the process that is long enough to be measured fits into `ns`.
#[inline]
fn may_include_pause(ns: u64) -> bool {
    ns >= 100_000_000
}

/// Returns for how many of the last `ns` nanoseconds this process did not run. Only the collector of
/// process metrics measures that.
#[inline]
fn paused_ns(ns: u64) -> u64 {
    #[cfg(not(all(feature = "process", unix)))]
    let within_last = |_| 0;
    #[cfg(all(feature = "process", unix))]
    let within_last = crate::pauses::within_last;
    if may_include_pause(ns) { within_last(ns) } else { 0 }
}

/// Returns the nanoseconds from `start` until `now` in which this process ran. A peer is only
/// charged for those.
#[inline]
pub(crate) fn running_ns(start: Stamp, now: Stamp) -> u64 {
    let ns = now.ns_since(start);
    ns - paused_ns(ns)
}

/// Records the result and the duration of an election in which this node was a candidate.
pub(crate) fn record_election(metrics: &RaftMetrics, started: Stamp, is_won: bool) {
    let result = if is_won { ElectionResult::Won } else { ElectionResult::Lost };
    // A group of updates appears in a metrics snapshot either completely or not at all.
    let group = tachometer_engine::group();
    group.add(metrics.elections.at(result), 1);
    group.record(&metrics.election_duration, started.elapsed_ns());
}
