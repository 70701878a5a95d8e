//! Decodes each export format into samples.

mod lines;
mod messages;
mod otlp;

pub use lines::{csv, graphite, influx, statsd, text};
pub use messages::{json, protobuf, remote_write};
pub use otlp::otlp;
