//! Parsers for the bodies and headers of gRPC and OTLP responses. They are public so that they can
//! be fuzzed.

#[cfg(feature = "grpc")]
pub use crate::grpc::details::{message as grpc_message, retry_delay as grpc_retry_delay};
pub use crate::otlp::partial_success as otlp_partial_success;

/// Decodes up to `max_chars` characters of a `grpc-message` header. No secrets are redacted.
#[cfg(feature = "grpc")]
pub fn grpc_text(encoded: &[u8], max_chars: usize) -> String {
    crate::grpc::details::decode_status_message(encoded, &Default::default(), max_chars)
}
