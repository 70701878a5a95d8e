//! The bucket layout of histograms and their cumulative counts.
//!
//! This module is plain data: it has no atomics and depends on no other part of the kernel.

#![forbid(unsafe_code)]

mod cells;
mod counts;
mod extremes;
mod shape;

pub use cells::Cells;
pub use counts::{Counts, Octave};
pub use extremes::Extremes;
pub use shape::Shape;
