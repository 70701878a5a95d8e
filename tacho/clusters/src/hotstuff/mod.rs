//! An in-process hotstuff_rs cluster that exercises the `hotstuff2` bundles, the catalogue's
//! ready-made metrics for HotStuff.
//!
//! The path of a transaction:
//!
//! ```text
//! client ─► mempool of each replica ─► app ──► hotstuff_rs ──► network ─► hotstuff_rs ─► app
//!   ▲                                 (leader)                (switch)    (all)          └─► store
//!   └─ confirmations, from 2 replicas ◄── ledger ◄── events ◄──┘
//! ```
//!
//! `load` runs the clients. `cluster` starts and stops replicas, `replica` assembles one replica,
//! and `fault` injects faults periodically. `handles` registers each replica's metrics with a
//! constant `replica` label. `probe` passes events to them, and to tachometer's `Validator`.
//!
//! A replica records only what it could see as a process of its own. `links` finds partitions from
//! unanswered pings, and `witness` finds misbehaviour in the messages that the replica receives.
//!
//! # Metrics that this cluster cannot exercise
//!
//! The cluster reports each write to its store as an append, and each execution as an apply. It does
//! not time single keys, queries or messages. These metrics do not change here either, and are covered
//! only by the bundles' tests:
//!
//! - `hotstuff_contracts`: the application has only accounts.
//! - `hotstuff_bandwidth_limit_bytes` and the ratio derived from it: an in-memory network has no
//!   known bandwidth.
//! - `hotstuff_storage_errors_total` and failed operations: the in-memory store cannot fail.
//! - `hotstuff_safety_violations_total`: commits and certificates cannot conflict with at most one
//!   Byzantine replica. Locks and states are not compared.
//! - `hotstuff_storage_capacity_bytes`: it is not enforced, and `--crowd-storage` only lowers the
//!   reported value.
//! - `hotstuff_byzantine_behaviors_total`: `--byzantine-replica` causes only invalid signatures.
//! - `hotstuff_view_changes_total{reason="byzantine"}`: an invalid proposal looks like a missing
//!   one.
//! - Messages of the kind `nudge`, and votes of phases other than `generic`: these occur only while
//!   the validator set changes, which it never does here. For the same reason, peers are never
//!   added or removed.
//!
//! # Workarounds for hotstuff_rs 0.4
//!
//! - Timeouts are whole seconds (`config::VIEW_TIMEOUT`).
//! - Four replicas of equal power commit nothing while one is down (`config::VOTING_POWERS`).
//! - The unused part of a view's timeout carries over to later views (`config::EPOCH_VIEWS`).
//! - Two threads of each replica busy-poll (`priority`). A third would busy-poll if receiving a
//!   message did not block (`network`).
//! - Blocks that are read from the store lose their data (`store`).
//! - A timeout vote can crash a replica that rejoins (`network`).

pub mod app;
pub mod client;
pub mod cluster;
pub mod config;
pub mod events;
pub mod fault;
pub mod handles;
pub mod ledger;
pub mod links;
pub mod load;
pub mod mempool;
pub mod network;
pub mod priority;
pub mod probe;
pub mod replica;
pub mod store;
pub mod transaction;
mod witness;
