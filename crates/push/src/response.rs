//! Parsers for what a server sends in addition to its status.

#[cfg(feature = "grpc")]
pub use crate::grpc::details::{
    message as grpc_message, retry_delay as grpc_retry_delay, text as grpc_text,
};
pub use crate::otlp::partial_success as otlp_answer;
