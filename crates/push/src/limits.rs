//! Limits of push targets. Further limits are in [`tachometer_support::limits`].

/// The maximum size of a request in a line-based format before compression. It fits the default
/// limits of nginx (1 MiB) and InfluxDB 3 (10 MiB).
pub const MAX_PUSH_LINES_BYTES: usize = 1_000_000;
