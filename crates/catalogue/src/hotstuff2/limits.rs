//! The limits that a `Validator`, its alerts and its diagnosis share. Times are in seconds.
//! This module is only for the other tachometer crates.

use crate::thresholds::Latencies;

/// The shares of a view's timeout that one durable write and one execution may take. A view has
/// several writes, such as those of a block and of two votes, but only one execution.
pub(crate) const WRITE_SHARE: f64 = 0.2;
pub(crate) const EXECUTION_SHARE: f64 = 0.5;

/// Returns the longest durable write that does not hold up a node whose views have this `timeout`.
pub fn write(timeout: f64) -> f64 {
    (WRITE_SHARE * timeout).max(Latencies::DEFAULT.append)
}

/// Like [`write()`], for the execution of a block.
pub fn execution(timeout: f64) -> f64 {
    (EXECUTION_SHARE * timeout).max(Latencies::DEFAULT.apply)
}

/// Returns PromQL for the validators on which the query `duration` is within this `share` of their
/// views' timeout. The timeout is the first operand, so that the evaluator skips the rest for Raft
/// nodes, which have none.
pub(crate) fn within_view(duration: &str, share: f64) -> String {
    format!("{share} * hotstuff_own_timeout_seconds >= ({duration})")
}

/// A validator is behind if it lacks more than [`BEHIND_BLOCKS`] of the blocks that a peer had this
/// long ago. Peers are not sampled at the same time, so their present heights cannot be compared.
pub const BEHIND_WINDOW: &str = "20s";
/// A validator may lack this many blocks without being behind. A leader commits the blocks in its
/// pipeline before the others learn of them.
pub const BEHIND_BLOCKS: f64 = 5.0;
