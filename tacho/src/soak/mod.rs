//! `tacho soak`: runs a workload for a long time, and fails if the run exceeds a limit on memory
//! growth, errors or latency. A random seed determines the load and the injected faults.
//!
//! A [`workload::Workload`] generates the load and records each operation in
//! [`operations::Operations`]. `run` starts any workload, checks it regularly and stops it.
//! [`cluster`] has the code shared by the cluster workloads, [`limits`] checks the limits, and
//! [`faults`] plans the Raft faults.

pub mod args;
pub mod cluster;
pub mod faults;
pub mod hotstuff;
pub mod limits;
pub mod operations;
pub mod progress;
pub mod raft;
pub mod record;
pub mod report;
pub mod run;
pub mod schedule;
pub mod workload;

pub use args::SoakArgs;
pub use run::run;
