//! An in-process openraft cluster that exercises the `raft` bundle, the catalogue's ready-made
//! metrics for Raft.
//!
//! The path of a write:
//!
//! ```text
//! client ─► proposals ─► openraft ─► log ──► network ─► openraft ─► log
//! (retries)  (batches)    (leader)   (disk)  (router)   (follower)  (disk)
//!                            └─► state_machine ─► response to the client
//! ```
//!
//! `load` runs the clients, while `kills`, `isolation` and `stalls` inject faults. `cluster`
//! starts, stops and isolates nodes. `node` assembles one node, and wraps its log, state machine,
//! network and `Raft` in the openraft adapter, which records the metrics. `probe` describes this
//! cluster's entries to the adapter, and `boundary` marks the adapter's code for the profiler.
//!
//! `cluster` runs one Raft group, and `groups` runs many groups on the same three nodes. `nodes`
//! defines a trait through which a fault can act on either.

pub mod arrivals;
mod boundary;
pub mod client;
pub mod cluster;
pub mod compaction;
pub mod config;
pub mod groups;
pub mod isolation;
pub mod kills;
pub mod load;
pub mod log;
pub mod network;
pub mod node;
pub mod nodes;
pub mod probe;
pub mod proposals;
pub mod router;
pub mod snapshots;
pub mod stalls;
pub mod state_machine;
pub mod types;
