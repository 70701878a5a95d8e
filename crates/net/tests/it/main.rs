//! Integration tests of `tachometer-net`.

mod url;
