//! Limits on names, labels and histograms. `tachometer::limits` describes what happens when each
//! limit is reached.

/// The maximum length of a metric or label name, in bytes.
pub const MAX_NAME_BYTES: usize = 256;
/// The maximum length of a metric's help text, in bytes.
pub const MAX_HELP_BYTES: usize = 4096;
/// The maximum length of a label value, in bytes.
pub const MAX_LABEL_VALUE_BYTES: usize = 4096;
/// The maximum number of `le` bounds that a histogram exports.
pub const MAX_BUCKETS: usize = 512;
/// The maximum number of bounds of a histogram that is recorded through the interface of another
/// library.
pub const MAX_ADAPTER_BUCKETS: usize = 1 << 16;
/// The maximum number of values in a histogram that is decoded from JSON or from HdrHistogram's
/// format. The counts of 256 such histograms can be added without overflow.
pub const MAX_JSON_COUNT: u64 = 1 << 55;
/// The maximum number of different lists of bucket bounds that are accepted from other processes.
/// Histograms with further lists are exported with the default bounds, and a warning is logged.
pub const MAX_RECEIVED_BUCKET_LISTS: usize = 1_024;
/// The maximum number of separately timed stages of an operation.
pub const MAX_STAGES: usize = 8;
