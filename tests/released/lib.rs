//! An HTTP server for the frozen programs, and a compile-time check of 7d59e481's signatures.

#[cfg(feature = "all")]
pub mod server;

#[allow(warnings, clippy::all, clippy::pedantic, reason = "frozen code")]
#[rustfmt::skip]
mod surface {
    #[cfg(feature = "all")]
    mod all;
    #[cfg(not(feature = "all"))]
    mod bare;
}
