//! Keeps components within the memory and CPU time of the process's [`Budget`](crate::Budget).
//!
//! A component holds a [`Claim`] for the memory that it keeps, and a [`Reservation`] for temporary
//! memory. It measures its CPU time with [`CpuGuard`], and slows down according to its
//! [`Throttle`]. [`MemoryUsage`], [`CpuUsage`] (CPU time) and [`ShardUse`] report the current use.

pub use crate::budget::allowance::Allowance;
pub use crate::budget::cgroup::{Cgroup, Throttling, within_cgroup};
pub use crate::budget::cpu::{CpuGuard, CpuUsage, Throttle, Work, query_wait};
pub use crate::budget::memory::{
    Cache, Claim, MemoryPart, MemoryUsage, Reservation, register_cache,
};
pub use crate::process::ShardUse;
pub use tachometer_kernel::stat_field;
