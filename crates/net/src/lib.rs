//! Shared by the crates of tachometer that talk to other processes: URLs, secrets, retries, TLS, the HTTP
//! client, and threads that call a host's code. An internal crate: programs use the front, `tachometer`.

pub mod caller;
#[cfg(feature = "client")]
pub mod client;
pub mod retry;
pub mod secret;
#[cfg(feature = "tls")]
pub mod tls;
pub mod url;
