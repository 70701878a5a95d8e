//! The harness, which is independent of any measured crate: the `Rival` trait, the timed loop, the
//! workloads and the report.

pub mod exposition;
pub mod lap;
pub mod machine;
pub mod measure;
mod messages;
mod processor;
pub mod report;
pub mod rival;
mod scrape;
pub mod workload;

pub use lap::{Lap, poll_once};
pub use rival::{Bounds, Format, Recording, Rival, Scrape, Update};
pub use workload::Source;
