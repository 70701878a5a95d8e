//! A probe for any consensus loop with a leader and a replicated log. It knows no library.
//!
//! The loop tells a [`Node`] what happens, and the probe records the same metrics as the Raft
//! adapters, with the same panels, alerts and diagnosis:
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::raft::Rpc;
//! use tachometer::facade::consensus::{Probe, Role};
//!
//! let probe = Probe::register(&Registry::new())?.always_ticks();
//! let (mut node, writes) = (probe.start(1), probe.writes());
//! node.set_members(&[&[1, 2, 3]], &[]);
//! node.set_role(7, Role::Leader);
//! node.tick();
//!
//! let write = writes.start(); // A request has arrived, on any thread.
//! let request = node.sent(2, Rpc::AppendEntries, 100);
//! node.append_began(1..2, 100);
//! node.append_ended();
//! node.answered(2, Some(request));
//! node.matched(2, 1);
//! node.committed(1);
//! node.apply_began(1..2);
//! node.apply_ended(1);
//! write.succeeded(1);
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! Every call is optional. Leaving one out leaves its series empty and its cause unknown, and fires
//! no alert. A call that begins something needs the call that ends it.
//!
//! If the leader changes with every view, as in BFT protocols, use a [`Validator`] instead. If a node has
//! more than a few dozen groups, register their probes in [`Groups`].
//!
//! # Cost
//!
//! The calls that a write passes take no lock. They store plain words, from which a collector sets the
//! gauges before each snapshot, and they allocate only while a backlog is longer than ever before.
//! Changes of the role or the membership, truncations, purges and snapshots lock and allocate. So
//! does a tick after a peer has come or gone, and two ticks a second while the log grows.

#![cfg_attr(
    not(all(feature = "openraft-base", feature = "openraft-0-10")),
    allow(dead_code, reason = "the adapters for openraft use more")
)]

pub(crate) mod activity;
pub(crate) mod append_history;
mod arrivals;
pub(crate) mod clients;
pub(crate) mod condition;
mod dormant;
mod elections;
mod groups;
pub(crate) mod home;
pub(crate) mod link;
pub(crate) mod member;
pub(crate) mod members;
mod node;
pub(crate) mod operations;
pub(crate) mod presence;
mod probe;
mod progress;
pub(crate) mod queue;
pub(crate) mod replica;
mod requests;
pub(crate) mod sampling;
pub(crate) mod series;
pub(crate) mod stages;
#[cfg(test)]
pub(crate) mod stress;
mod summary;
mod symptoms;
pub(crate) mod sync;
pub(crate) mod tally;
mod time;
pub(crate) mod timeline;
mod validator;

pub use clients::{PendingRead, PendingWrite, Reads, Writes};
pub use groups::Groups;
pub use node::{Node, Request, Role};
pub use probe::Probe;
pub use requests::{PendingRequest, Reply, Requests};
pub use validator::Validator;

pub(crate) use time::{Instant, RunningTime, Span, now};

/// The value of the `current_leader` gauge on a node without a leader.
pub(crate) const NO_LEADER: f64 = -1.0;

/// The nanoseconds of a millisecond.
pub(crate) const MS: u64 = 1_000_000;

/// Work that blocks a node for this long is slow on any storage.
pub(crate) const STALL_NS: u64 = 50 * MS;
