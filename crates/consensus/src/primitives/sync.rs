//! The synchronization types of the probe's own protocols. `loom-tests/tests/models/consensus.rs`
//! compiles the protocols' files with loom's types in place of this module.

pub(crate) use arc_swap::ArcSwap;
pub(crate) use std::sync::atomic::AtomicU64;
pub(crate) use tachometer_engine::adapter::light_barrier;
pub(crate) use tachometer_engine::adapter::probe::{self, Published};
pub(crate) use tachometer_support::sync::Mutex;
