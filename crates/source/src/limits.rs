//! Limits of sources.

use std::time::Duration;

pub use tachometer_support::defaults::DEFAULT_SOURCE_INTERVAL;

/// The maximum number of sources. Each is polled on its own thread, so a source that hangs does not
/// block the others.
pub const MAX_SOURCES: usize = 1_000;
/// The maximum length of a source's name, in bytes.
pub const MAX_SOURCE_NAME_BYTES: usize = 128;
/// The default timeout for polling a source, as in Prometheus.
pub const DEFAULT_SOURCE_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The minimum interval and timeout of a source.
pub const MIN_SOURCE_TIME: Duration = Duration::from_millis(1);
/// The maximum interval and timeout of a source.
pub const MAX_SOURCE_TIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The default number of intervals without a completed poll after which a source's series expire. A
/// failed poll ends the series immediately, unless the source's settings include `stale_after`.
pub const SOURCE_STALE_INTERVALS: u32 = tachometer_support::late::LATE_INTERVALS;
/// The default maximum number of bytes that a poll reads, after decompression.
pub const DEFAULT_SOURCE_BYTES: usize = 16 << 20;
/// The default maximum number of series per source. Each bucket and quantile counts as a series.
pub const DEFAULT_SOURCE_SERIES: usize = 50_000;
/// How long a source's `tachometer_source_*` series are kept after the source is removed.
pub const SOURCE_SERIES_IDLE: Duration = Duration::from_secs(60);
/// The maximum number of bytes of a command's or server's output that are included in an error.
pub const MAX_SOURCE_MESSAGE_BYTES: usize = 512;
/// The maximum number of metrics in a JSON mapping.
pub const MAX_MAPPING_METRICS: usize = 1_000;
/// The maximum number of steps in a path of a JSON mapping. For example, `nodes[*].cpu` has three.
pub const MAX_MAPPING_STEPS: usize = 32;
/// The memory, in bytes, that parsing a scrape response may use for each series that the source is
/// allowed to return. This is in addition to the memory that
/// [`MAX_INPUT_EXPANSION`](tachometer_support::input::limits::MAX_INPUT_EXPANSION) allows for each
/// byte of the response.
pub const SOURCE_SERIES_BYTES: usize = 1 << 10;
