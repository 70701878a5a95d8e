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

pub use crate::groups::Groups;
pub use crate::probe::{Node, Probe, Request, Role};
pub use crate::replica::clients::{PendingRead, PendingWrite, Reads, Writes};
pub use crate::replica::requests::{PendingRequest, Reply, Requests};
pub use crate::validator::Validator;
