//! Real clusters in one process, under load: Raft's with `openraft`, HotStuff's with `hotstuff_rs`, as the command `tacho` runs them.
//!
//! `raft` and `hotstuff` are the clusters, `load` their clients. `course` tells what disturbs them how long a run goes on, and `timeline`
//! has what was done. `clock` and `processor` are what time is measured with.

pub mod clock;
pub mod course;
pub mod cpu_time;
pub mod hotstuff;
pub mod load;
pub mod profiler;
pub mod raft;
pub mod timeline;
