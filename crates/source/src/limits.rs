//! Limits of sources. Those from earlier releases are in [`tachometer_support::limits`].

/// The memory that a scrape response may use for each series that its source is allowed, in
/// addition to [`MAX_INPUT_EXPANSION`](tachometer_support::input::limits::MAX_INPUT_EXPANSION).
pub const SOURCE_SERIES_BYTES: usize = 1 << 10;
