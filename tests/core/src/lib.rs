//! The part of tachometer's API that records and encodes, under the same paths.
//!
//! The tests and examples of the lowest crates depend on this crate under the name `tachometer`. The real one
//! depends on every other crate, so any edit would rebuild them.

pub use tachometer_catalogue as catalogue;
#[cfg(feature = "derive")]
pub use tachometer_derive::{__discard, Labels, Metrics};
pub use tachometer_engine::*;
pub use tachometer_export::*;

pub mod limits {
    pub use tachometer_engine::limits::*;
    pub use tachometer_export::limits::*;
}
