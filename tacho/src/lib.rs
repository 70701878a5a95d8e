//! `tacho` runs a real Raft or HotStuff cluster under load and monitors it with `tachometer`.
//!
//! `cli` parses the command line and `command` dispatches it. The `raft` and `hotstuff` commands
//! use `run`, `compare` or `overhead` on a `system`; the clusters themselves are in the
//! `tacho-clusters` crate. `monitor` holds the engine that measures a run, and `report`
//! summarizes its last snapshot.
//!
//! `soak` runs a long workload, and `artifact` shows its results. `bench` measures the engine
//! alone. `query`, `slowest` and `top` inspect a running process, `open` serves a persisted
//! history, and `fleet` scrapes many processes. `diagnose` names a cluster's faulty nodes.
//! `generate` writes files for Grafana and Prometheus, and `diff` compares two scrapes.

pub use tacho_clusters::{clock, cpu_time, hotstuff, load, profiler, raft, timeline};

pub mod access;
pub mod alerts;
pub mod artifact;
pub mod bench;
pub mod cli;
pub mod command;
pub mod compare;
pub mod diagnose;
pub mod diff;
pub mod fleet;
pub mod generate;
mod limits;
pub mod listen;
mod mapping;
mod mirror;
pub mod monitor;
pub mod open;
mod output;
pub mod overhead;
mod promotions;
pub mod query;
pub mod report;
pub mod run;
pub mod settings;
pub mod slowest;
pub mod soak;
pub mod status_line;
pub mod summary;
pub mod system;
pub mod terminal;
pub mod text;
mod time;
pub mod top;
mod unheard;
mod usage;
