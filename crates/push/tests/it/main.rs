//! Pushing to servers that are down, slow, silent, mad or picky: nothing is lost within the spool's bound, nothing that was
//! acknowledged is sent again, and no target holds another up.

mod answers;
mod connections;
mod delivery;
mod grpc;
mod grpc_server;
mod lines;
mod node;
mod otlp;
mod parsers;
mod payloads;
mod protocols;
mod receivers;
mod remote_write;
mod responses;
mod restarts;
mod settings;
mod spool;
mod tls;
