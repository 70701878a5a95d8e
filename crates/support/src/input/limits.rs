//! Limits on the memory that decoded input may use.
//!
//! A *backend* is a remote server to which PromQL queries are forwarded. A *run artifact* is the
//! JSON file that records a test run.

/// The bytes of memory that a scrape response or backend response may use per byte of input, in
/// addition to [`MIN_DECODED_BYTES`].
pub const MAX_INPUT_EXPANSION: usize = 8;
/// The memory that a scrape response or backend response may use regardless of its size.
pub const MIN_DECODED_BYTES: usize = 16 << 20;
/// The maximum memory for the decoded form of a JSON snapshot, a backend response or the metrics of
/// a run artifact.
///
/// For scale, a decoded histogram needs 1 KiB (8 KiB with three significant figures) for each
/// power-of-two range in which it has values.
pub const MAX_DECODED_BYTES: usize = 768 << 20;
