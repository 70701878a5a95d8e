//! The workloads, and the trait [`Rival`], through which each measured crate takes part in them.
//!
//! Criterion times the tight loops of [`measure`] and the scrapes of [`scrape`]. [`application`] and
//! [`shapes`] have tails and memory, so they run in fresh processes.

pub mod application;
pub mod exposition;
pub mod input;
mod lap;
pub mod measure;
mod messages;
mod rival;
pub mod scrape;
pub mod shapes;

pub use input::Source;
pub use lap::{Lap, poll_once};
pub use rival::{Bounds, Format, Recording, Rival, Scrape, Update};
