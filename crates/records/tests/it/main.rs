//! Integration tests of `tachometer-log`.

mod owner;
mod records;
mod staged;
