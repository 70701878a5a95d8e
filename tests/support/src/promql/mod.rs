//! Support for PromQL tests: test series, an in-memory query source, and a client for a real
//! Prometheus server.

pub mod data;
pub mod memory;
pub mod remote;
