//! Finds the requests that hang, for the consensus probe and the HTTP layer.
//!
//! `loom-tests/tests/models/consensus.rs` compiles `open.rs` with its own types in place of these imports.

mod open;

pub(crate) use open::Open;

use arc_swap::ArcSwap;
use std::sync::Arc;
use tachometer_engine::adapter::TimerInstant as Instant;
use tachometer_engine::adapter::refs::{Owner, Ref};
use tachometer_support::sync::Mutex;

/// Whether `shared` has no clone. Unlike `Arc::strong_count`, this also acquires what the holders of earlier clones did.
fn is_unique<T>(shared: &mut Arc<T>) -> bool {
    Arc::get_mut(shared).is_some()
}
