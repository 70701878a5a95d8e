//! Tests of a real listener through raw loopback sockets.
//!
//! Long timeouts and the request limit are tested without sockets, in `src/tests.rs`.

pub mod fixture;
mod lifecycle;
mod overload;

mod requests;
mod scrapes;
mod streams;
