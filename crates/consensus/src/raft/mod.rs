//! Records the metrics of a node of tikv's `raft` 0.7 in
//! [`RaftMetrics`](tachometer_catalogue::raft::RaftMetrics).
//!
//! Wrap the `RawNode` with [`Probe::follow`]. The wrapper has the same methods, so the
//! application's `Ready` loop needs no changes:
//!
//! ```
//! use raft::{Config, RawNode, storage::MemStorage};
//! use tachometer::{Registry, facade::raft::Probe};
//! # let logger = slog::Logger::root(slog::Discard, slog::o!());
//! # let registry = Registry::new();
//! let storage = MemStorage::new_with_conf_state(([1], []));
//! let probe = Probe::register(&registry.scope([("group", "orders/0")])?)?;
//! let mut node = probe.follow(RawNode::new(&Config::new(1), storage, &logger)?);
//! node.campaign()?;
//! let ready = node.ready();
//! # let _ = ready;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! `examples/raft` runs three nodes. The adapter is built on the [probe for any
//! loop](crate::consensus), and costs what that does. These calls are optional, and tell it what a
//! wrapper cannot see:
//!
//! | Call | Says |
//! |---|---|
//! | [`ProbedNode::propose_after`] | How long a request has waited before its proposal |
//! | [`Probe::writes`], [`Probe::reads`] | When each request arrived, and how it ended |
//! | [`ProbedNode::appending`], [`ProbedNode::applying`] | Where the loop does which |
//! | [`Probe::always_ticks`], [`ProbedNode::idle`] | Whether a loop that stops ticking is stuck |
//! | [`ProbedNode::snapshot_created`] | That the application has taken a snapshot |
//!
//! A call bypasses the wrapper if it uses the `raft` field, as in `node.raft.step(message)`, or a
//! `&mut RawNode`. Such a call is not recorded, but the gauges show its effects after the next
//! tick. If your own node type derefs to `RawNode`, all calls do that, so make [`ProbedNode`] its
//! target. Until then, the probe sees only the role, the members and the indexes, and health lists
//! the node as unchecked.
//!
//! # Outcomes
//!
//! `raft` sends one-way messages and does not report the outcome of a proposal, so the adapter
//! infers the outcomes of requests and proposals:
//!
//! - A request succeeds when its response is passed to `step`. It fails when the application
//!   reports the peer as unreachable, or when an election timeout passes without a response.
//! - A proposal is counted by the leader that appends it, including one that a follower forwarded.
//!   It succeeds when it is committed. It fails if another entry replaces it, if it is not
//!   committed within the [proposal timeout](Probe::proposal_timeout), or if the node is dropped. A
//!   proposal that `raft` refuses fails on the node that refused it.
//! - A read begins with `read_index`, and succeeds when its index is applied. It fails after the
//!   proposal timeout.
//!
//! The leader times each proposal by [stage](tachometer_catalogue::raft::WriteStage), until its
//! entry is applied.
//!
//! # Appends and applies
//!
//! An append or an apply is in progress until the application reports it as done, and
//! [`RaftOperationMetrics`](tachometer_catalogue::raft::RaftOperationMetrics) shows if it hangs.
//! Call `advance_apply` or `advance_apply_to` after applying the entries of a `LightReady`.
//! Otherwise, those entries count as a stalled apply. If a method of the wrapper hangs, for example
//! while `raft` reads the storage, the call counts as a stalled `ready` operation.
//!
//! For a `Ready` with both new and committed entries, `advance_append` and `advance_append_async`
//! end the append and begin the apply. `advance` ends both at once. Unless the loop marks where it
//! does which, that time counts for both, or for neither if it is over 50 ms.
//!
//! A loop that applies entries before `advance_append` must therefore call
//! [`ProbedNode::appending`] and [`ProbedNode::applying`].
//!
//! # One sync for many groups
//!
//! If a loop writes the entries of many Raft groups with one sync, each of them waits for the whole
//! sync. Place the calls like this:
//!
//! 1. For each group, take its `Ready`, call `appending()`, and add its entries to the batch.
//! 2. Write and sync the batch.
//! 3. For each group, call `advance_append`. Finish this for all groups before the next step, or
//!    one group's apply counts as another's append.
//! 4. For each group, call `applying()`, apply its entries, and call `advance_apply`.
//!
//! # Forks
//!
//! The adapter must use the same `raft` and `raft-proto` crates as the node, so an application that
//! uses a fork patches both. Two cases need more:
//!
//! - A patch cannot rename a package. If the fork has other package names, write two small crates
//!   named `raft` and `raft-proto`, of version 0.7, that re-export the fork's crates and forward
//!   their features. Patch those in.
//! - Cargo ignores the patches of a dependency. So a published library that uses a fork cannot use
//!   this adapter, and should call the probe for any loop, which needs no Raft crate.
//!
//! # Types and limits
//!
//! An application stores the [`Probe`], and a [`ProbedNode<S>`] in place of its
//! `RawNode<S>`. The handles for clients are those of [`consensus`](crate::consensus), whose limits
//! apply here too.
//!
//! - If `tick` goes through the wrapper and `step` does not, the leader seems to get no responses,
//!   and pages.
//! - Proposals that are less than 10 µs apart are timed together.
//! - A call that reads entries for over 1 ms counts as a wait for the log. An apply of over 20 ms,
//!   during which the loop handles nothing, counts as the cause of a late commit.
//! - A round trip excludes the last append or apply of 50 ms or more, but up to two tick intervals
//!   of any other stall remain in it.

mod election;
mod node;
mod observer;
mod probe;
mod proposals;
mod reads;
mod requests;
mod work;

pub use node::ProbedNode;
pub use probe::Probe;

use observer::Observer;
use raft::{RawNode, Storage};

impl Probe {
    /// Returns a wrapper to use in place of `node`. The node counts as running until the wrapper is
    /// dropped, or the probe follows another node.
    pub fn follow<T: Storage>(&self, node: RawNode<T>) -> ProbedNode<T> {
        let mut probe = self.probe.start(node.raft.id);
        let observer = Observer::new(self.clone(), &mut probe, &node.raft);
        ProbedNode { node, probe, observer }
    }
}
