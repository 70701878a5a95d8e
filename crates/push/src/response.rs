//! Parsers for what a server sends in addition to its status.

#[cfg(feature = "grpc")]
pub use crate::grpc::details::{message as grpc_message, retry_delay as grpc_retry_delay};
pub use crate::otlp::partial_success as otlp_answer;

/// Decodes up to `max_chars` characters of the `grpc-message` for a request that had no secrets.
#[cfg(feature = "grpc")]
pub fn grpc_text(encoded: &[u8], max_chars: usize) -> String {
    crate::grpc::details::text(encoded, &Default::default(), max_chars)
}
