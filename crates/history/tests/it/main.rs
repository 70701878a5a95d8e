//! Integration tests of `tachometer-history`.

mod log;
mod memory;
mod packing;
mod stress;
mod windows;
