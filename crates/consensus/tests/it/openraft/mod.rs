//! Tests of the openraft 0.9 adapter on real nodes.

mod cluster;
mod disabled;
#[path = "../../../../../examples/openraft/store.rs"]
mod example;
mod failure;
mod flushes;
mod follow;
mod groups;
mod membership;
#[path = "../../../../../examples/openraft/network.rs"]
mod network;
mod recovery;
mod start;
mod storage;
mod store;
mod writes;

use std::time::Duration;

/// A timeout that is long enough for a loaded machine.
const TIMEOUT: Duration = Duration::from_secs(60);
