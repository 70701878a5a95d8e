//! `tacho` runs a real Raft or HotStuff cluster under load and shows what the `tachometer` engine sees of it.
//!
//! `cli` reads the command line, and `command` does what it says. `run` and `compare` are the two things that the commands `raft` and
//! `hotstuff` do, with any `system`; the clusters themselves are a crate of their own, `tacho-clusters`. `soak` runs a workload for long, and
//! `artifact` shows what it left; `bench` measures the engine alone; `query` asks a process that runs, `top` looks at one, `open` at what one
//! left, and `fleet` reads many; `generate` writes files for Grafana and Prometheus. `monitor` is the engine that measures a run; `report`
//! turns its last snapshot into figures.

pub use tacho_clusters::{clock, hotstuff, load, processor, raft, timeline};

pub mod access;
pub mod alerts;
pub mod artifact;
pub mod bench;
pub mod cli;
pub mod command;
pub mod compare;
pub mod fleet;
pub mod generate;
mod limits;
pub mod listen;
pub mod live;
pub mod monitor;
pub mod open;
mod output;
pub mod query;
pub mod report;
pub mod run;
pub mod settings;
pub mod soak;
pub mod summary;
pub mod system;
pub mod terminal;
pub mod text;
pub mod top;
