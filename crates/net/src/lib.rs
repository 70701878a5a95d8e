//! Networking support shared by tachometer's crates: URLs, secrets, retries, TLS, an HTTP client,
//! and threads that run application code.
//!
//! This is an internal crate. Applications should use `tachometer` instead.

#![warn(missing_docs)]

pub mod caller;
#[cfg(feature = "client")]
pub mod client;
#[cfg(feature = "client")]
pub mod delivery;
#[cfg(feature = "identity")]
pub mod identity;
pub mod limits;
pub mod reload;
pub mod secret;
pub mod settings;
#[cfg(feature = "tls")]
pub mod tls;
#[cfg(feature = "client")]
pub mod url;
