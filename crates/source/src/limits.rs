//! Limits of sources. Further limits are in [`tachometer_support::limits`].

/// The memory, in bytes, that parsing a scrape response may use per series of the source's series
/// limit. This is in addition to
/// [`MAX_INPUT_EXPANSION`](tachometer_support::input::limits::MAX_INPUT_EXPANSION).
pub const SOURCE_SERIES_BYTES: usize = 1 << 10;
