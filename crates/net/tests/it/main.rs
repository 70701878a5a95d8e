//! Integration tests of `tachometer-net`.

#[cfg(feature = "client")]
mod addresses;
#[cfg(feature = "client")]
mod failover;
#[cfg(feature = "client")]
mod server;
#[cfg(all(unix, feature = "client"))]
mod unix_socket;
#[cfg(feature = "client")]
mod url;
