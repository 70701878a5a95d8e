//! The measuring side, which knows no crate: the contract a rival fulfils, the timed loop, the
//! plan of a run and its report.

pub mod lap;
pub mod machine;
pub mod measure;
mod messages;
pub mod page;
mod processor;
pub mod report;
pub mod rival;
mod scrape;
pub mod workload;

pub use lap::Lap;
pub use rival::{Format, Recording, Rival, Scrape, Update};
