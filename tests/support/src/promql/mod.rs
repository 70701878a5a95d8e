//! Series for queries, in memory and in a real Prometheus.

pub mod data;
pub mod memory;
pub mod remote;
