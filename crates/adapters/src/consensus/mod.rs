//! The logic that the adapters for Raft libraries share. Each adapter translates its library's
//! calls into these types.

#![cfg_attr(
    not(all(feature = "openraft-base", feature = "openraft-0-10", feature = "raft-base")),
    allow(dead_code, reason = "each adapter uses a part")
)]

pub(crate) mod leader;
pub(crate) mod marks;
pub(crate) mod member;
pub(crate) mod members;
pub(crate) mod operations;
pub(crate) mod silence;
pub(crate) mod writes;

/// The value of `current_leader` on a node without a leader.
pub(crate) const NO_LEADER: f64 = -1.0;
