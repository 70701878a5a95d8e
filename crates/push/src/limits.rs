//! Limits of push targets. Further limits are in [`tachometer_support::limits`].

/// The maximum size, before compression, of a request in a line-based format. It is below the
/// default request size limits of nginx (1 MiB) and InfluxDB 3 (10 MiB).
pub const MAX_PUSH_LINES_BYTES: usize = 1_000_000;
