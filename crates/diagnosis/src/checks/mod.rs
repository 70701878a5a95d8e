//! Turns the [evidence](crate::evidence) into [findings](crate::finding). A cause is stated only
//! with evidence.
//!
//! 1. [`node`] finds what each node shows about itself.
//! 2. [`group`] weighs what the nodes report about each other, or [`chain`] if they are BFT
//!    validators.
//! 3. [`symptom`] chooses the finding that explains each alert. [`shared_series`] completes those
//!    of groups that share their series.

mod batches;
pub(crate) mod canary;
pub(crate) mod chain;
pub(crate) mod group;
pub(crate) mod node;
pub(crate) mod shared_series;
pub(crate) mod symptom;
