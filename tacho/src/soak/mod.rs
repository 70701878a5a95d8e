//! `tacho soak`: runs a workload for a long time, and fails if the run exceeds a limit on memory
//! growth, errors or latency. A random seed determines the load and the injected faults.
//!
//! A [`workload::Workload`] generates the load and records each operation in
//! [`operations::Operations`]. [`runner`] runs it on threads of its own, while `run` observes it
//! and has [`tachometer::testing::Soak`] judge it. [`cluster`] has the code shared by the cluster
//! workloads, and [`faults`] plans the Raft faults.

pub mod allocator;
pub mod args;
pub mod cluster;
pub mod faults;
pub mod growth;
pub mod hotstuff;
pub mod operations;
pub mod progress;
pub mod raft;
pub mod record;
pub mod report;
pub mod run;
pub mod runner;
pub mod schedule;
pub mod windows;
pub mod workload;

pub use args::SoakArgs;
pub use run::run;
