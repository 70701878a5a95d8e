//! Turns shards into snapshots: the consistent cut, the merge, and the thread that runs them at
//! each interval.

mod alarm;
mod callbacks;
pub(crate) mod core;
pub(crate) mod engine;
pub(crate) mod explicit;
mod generation;
pub(crate) mod handle;
mod histograms;
pub(crate) mod losses;
pub(crate) mod own;
mod paired;
pub(crate) mod pulse;
mod sources;
mod stragglers;
pub(crate) mod subscribe;
pub(crate) mod tick;
