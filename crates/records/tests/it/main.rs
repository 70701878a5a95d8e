//! Integration tests of `tachometer-records`.

mod owner;
mod records;
mod staged;
