//! Integration tests of `tachometer-net`.

#[cfg(all(unix, feature = "client"))]
mod unix_socket;
mod url;
