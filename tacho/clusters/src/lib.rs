//! The Raft (`openraft`) and HotStuff (`hotstuff_rs`) clusters that `tacho` runs in one process.
//!
//! `raft` and `hotstuff` are the clusters, and `load` runs their clients. `context` stops fault
//! injection when the run ends, and `timeline` records the faults. `clock`, `cpu_time` and
//! `profiler` measure time.

pub mod clock;
pub mod context;
pub mod cpu_time;
pub mod hotstuff;
pub mod load;
pub mod open_files;
pub mod profiler;
pub mod raft;
pub mod timeline;
