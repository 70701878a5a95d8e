//! Limits of sources. Further limits are in [`tachometer_support::limits`].

/// The memory, in bytes, that parsing a scrape response may use for each series that the source is
/// allowed to return. This is in addition to the memory that
/// [`MAX_INPUT_EXPANSION`](tachometer_support::input::limits::MAX_INPUT_EXPANSION) allows for each
/// byte of the response.
pub const SOURCE_SERIES_BYTES: usize = 1 << 10;
