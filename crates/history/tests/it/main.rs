//! Integration tests of `tachometer-history`.

mod counting;
mod durations;
mod flood;
mod heap;
mod log;
mod memory;
mod packing;
mod peaks;
mod stress;
mod windows;
