//! The lock-free core of tachometer: how threads record, and how a cut reads what they recorded. For `tachometer-engine`;
//! programs use the crate `tachometer`.
//!
//! Read [`shard`] first: it has the protocol and its proof. [`cut`] reads the shards of all threads at one point of their
//! order, [`publish`] hands out the latest snapshot, [`slots`] allocates cells to series, [`locks`] has the few locks of set-up
//! and cuts. [`sync`] is the only place that names atomics: under the cfg `tachometer_loom` they are loom's, and `loom-tests`
//! explores this very code. No other crate knows that cfg.

#![cfg_attr(tachometer_loom, allow(dead_code))]
#![allow(
    clippy::len_without_is_empty,
    clippy::new_without_default,
    reason = "only the engine uses it"
)]

#[cfg(not(target_pointer_width = "64"))]
compile_error!("tachometer reserves address space for each thread and needs a 64-bit system");

pub mod cut;
pub mod histogram;
pub mod limits;
#[cfg(not(tachometer_loom))]
pub mod locks;
#[cfg(not(tachometer_loom))]
mod numbers;
pub mod publish;
pub mod shard;
#[cfg(not(tachometer_loom))]
pub mod slots;
pub mod sync;
#[cfg(not(tachometer_loom))]
pub mod thread_time;
pub mod uptime;
