//! Utilities that the crates of tachometer share. Applications use the crate `tachometer`.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod changes;
pub mod defaults;
pub mod fnv;
pub mod input;
pub mod late;
pub mod map;
pub mod own_requests;
pub mod sync;
pub mod uninherited;
pub mod varint;
pub mod worker;
