//! Keeps components within the memory and CPU time of the process's [`Budget`](crate::Budget).
//!
//! A component holds a [`Claim`] for the memory that it keeps, and a [`Reservation`] for temporary
//! memory. It measures its CPU time with [`Working`], and slows down according to its [`Pace`].
//! [`Memory`], [`Processor`] (CPU time) and [`ShardUse`] report the current use.

pub use crate::budget::allowance::Allowance;
pub use crate::budget::cgroup::within_cgroup;
pub use crate::budget::cpu::{Pace, Processor, Work, Working, query_wait};
pub use crate::budget::memory::{Cache, Claim, Memory, MemoryPart, Reservation, register_cache};
pub use crate::process::ShardUse;
