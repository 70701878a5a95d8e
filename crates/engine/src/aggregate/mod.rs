//! From shards to snapshots: the cut, the merge, and the thread that makes a generation of them each interval.

mod alarm;
mod callbacks;
pub(crate) mod core;
pub(crate) mod engine;
#[doc(hidden)]
pub mod generation;
pub(crate) mod handle;
mod histograms;
mod losses;
pub(crate) mod own;
mod paired;
#[doc(hidden)]
pub mod pulse;
mod sources;
mod steady;
mod stragglers;
#[doc(hidden)]
pub mod subscribe;
pub(crate) mod time;
