//! Finds the requests that hang, for the consensus probe and the HTTP layer.
//!
//! `loom-tests/tests/models/consensus.rs` compiles `open.rs` with its own types in place of these imports.

mod open;

pub(crate) use open::Open;

use arc_swap::ArcSwap;
use tachometer_engine::adapter::TimerInstant as Instant;
use tachometer_support::sync::Mutex;
