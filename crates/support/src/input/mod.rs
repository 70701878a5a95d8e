//! Reads untrusted input within bounded memory.
//!
//! Reading an input has three steps, and this module bounds the memory of each:
//!
//! 1. [`read_file`] and [`read_at_most`] limit the bytes read, even from a device or decompressor.
//! 2. [`text`] handles byte order marks, and the `json` parser uses at most 2.5 times the input's
//!    size in memory.
//! 3. An [`Allowance`] bounds the values that the caller builds from the text or JSON.

mod allowance;
#[cfg(feature = "json")]
pub mod json;
pub mod limits;
mod read;
pub mod text;

pub use allowance::{Allowance, AllowanceExceeded};
pub use read::{read_at_most, read_file};
