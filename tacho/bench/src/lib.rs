//! What `tacho bench` times: every recording path, a cut and a page, each in turns with its hardware baseline.
//!
//! A crate of its own because it is compiled for speed whatever the rest of `tacho` is: recording is inlined into what records.

pub mod by_hand;
pub mod cut;
mod machine;
mod measure;
pub mod paths;
pub mod text;

pub use machine::Machine;
pub use measure::{CountingAllocator, Row, allocated, median};
