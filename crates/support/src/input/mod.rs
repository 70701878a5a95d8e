//! Reads untrusted input within bounded memory.
//!
//! A reader has three steps, and each is bounded here:
//!
//! 1. [`read_file`] and [`read_at_most`] limit the bytes read, even from a device or decompressor.
//! 2. [`text`] handles byte order marks, and the `json` parser uses at most 2.5 times the input's
//!    size in memory.
//! 3. An [`Allowance`] bounds what the reader builds from the result.

mod allowance;
#[cfg(feature = "json")]
pub mod json;
pub mod limits;
mod read;
pub mod text;

pub use allowance::{Allowance, Exceeded};
pub use read::{read_at_most, read_file};
