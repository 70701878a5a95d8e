//! The benchmarks of `tacho bench`, which time each way to record a value, a snapshot and a scrape.
//! Each benchmark alternates between the engine and a baseline, the code that it is compared with.
//!
//! This is a separate crate so that it is always optimized, whatever profile the rest of `tacho`
//! uses. Recording is inlined into the caller, so the caller's settings determine its speed.

pub mod cut;
pub mod lower_bound;
mod machine;
mod measure;
pub mod paths;
pub mod text;

pub use machine::Machine;
pub use measure::{CountingAllocator, Row, UPDATE_LIMIT_NS, Work, allocation_count, median};
