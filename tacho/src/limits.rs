//! Limits on what `tacho` reads. Input beyond a limit is rejected with an error that names the
//! limit.

use tachometer::limits::DEFAULT_HISTORY_DISK_BYTES;

/// The maximum number of JSON values that `tacho top` reads from one response of the health, alerts
/// or bundles endpoint.
pub const MAX_TOP_RESPONSE_VALUES: usize = 1 << 20;
/// The maximum size of a scrape that `tacho diff` reads, before and after decompression.
pub const MAX_SCRAPE_BYTES: usize = 256 << 20;
/// The maximum number of lines in a scrape that `tacho diff` reads.
pub const MAX_SCRAPE_LINES: usize = 5_000_000;
/// The maximum number of labels on all lines of such a scrape together.
pub const MAX_SCRAPE_LABELS: usize = 20_000_000;
/// The memory that the parser may charge for such a scrape, beyond what it allows for any input of
/// that size. With that, it covers the maximum numbers of lines and labels.
pub const MAX_SCRAPE_EXTRA_MEMORY: usize = 3 << 29;
/// The maximum length of the name of a metric or label in such a scrape.
pub const MAX_SCRAPE_NAME_BYTES: usize = 2_048;
/// The number of bytes that `tacho open` may always extract, however small the archive is: twice
/// [`DEFAULT_HISTORY_DISK_BYTES`].
pub const MIN_ARCHIVE_BYTES: u64 = 2 * DEFAULT_HISTORY_DISK_BYTES;
/// The number of bytes that `tacho open` may extract per byte of an archive. The archive's size
/// times this factor is clamped to the range from [`MIN_ARCHIVE_BYTES`] to [`MAX_ARCHIVE_BYTES`].
pub const MAX_ARCHIVE_EXPANSION: u64 = 64;
/// The maximum number of bytes that `tacho open` extracts from an archive.
pub const MAX_ARCHIVE_BYTES: u64 = 16 << 30;
/// The maximum number of entries in an archive.
pub const MAX_ARCHIVE_ENTRIES: usize = 1 << 14;
/// The maximum size of the headers of one archive entry, including its name.
pub const MAX_ARCHIVE_HEADER_BYTES: u64 = 1 << 20;
