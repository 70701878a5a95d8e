//! The bucket layout of histograms and their cumulative counts.
//!
//! This module is plain data: it takes no part in the recording protocol.

#![forbid(unsafe_code)]

mod cells;
mod counts;
mod extremes;
mod shape;
mod shared;
mod splits;

pub use cells::Cells;
pub use counts::{Counts, Octave};
pub use extremes::Extremes;
pub use shape::Shape;
pub use shared::{LOG_VALUES, SharedCounts};
pub use splits::{Piece, Split, Splits};
