//! Integration tests of pushing to servers that are down, slow, silent or misbehaving.
//!
//! The tests check that no payload is lost while the target's spool (its queue of unsent payloads)
//! has capacity, that no acknowledged payload is sent again, and that no target delays another.

mod connections;
mod delivery;
mod environment;
mod filter;
mod final_values;
mod flush;
mod grpc;
mod grpc_collector;
mod grpc_server;
mod handover;
mod lines;
mod node;
mod otlp;
mod otlp_end_markers;
mod parsers;
mod payloads;
mod protocols;
mod receivers;
mod refusals;
mod remote_write;
mod responses;
mod restarts;
mod retries;
mod settings;
mod spool;
mod tls;
#[cfg(unix)]
mod unix_datagrams;
