//! Limits of the history.
//!
//! A history stores past snapshots in *tiers* of different resolutions. A tier stores one *row* of
//! values per *step*, and retains it for the tier's *span*.

use std::time::Duration;
use tachometer_engine::limits::{MAX_HISTOGRAMS, SLOWEST_OPERATIONS};

pub use tachometer_support::defaults::{
    DEFAULT_HISTORY_BYTES, DEFAULT_HISTORY_DISK_BYTES, DEFAULT_HISTORY_TIERS, HISTORY_GAP,
};

/// The maximum number of tiers in a history.
pub const MAX_HISTORY_TIERS: usize = 4;
/// The minimum step of a history tier.
pub const MIN_HISTORY_STEP: Duration = Duration::from_millis(1);
/// The maximum span of a history tier: ten years.
pub const MAX_HISTORY_SPAN: Duration = Duration::from_secs(10 * 366 * 24 * 60 * 60);
/// The lowest allowed memory limit of a history.
pub const MIN_HISTORY_BYTES: usize = 64 << 10;
/// The number of rows in a history block. The finest tier has one row per snapshot, and the other
/// tiers have one row per step. A block is compressed and evicted as a whole.
pub const HISTORY_BLOCK_ROWS: usize = 240;
/// The lowest allowed disk space limit of a history.
pub const MIN_HISTORY_DISK_BYTES: u64 = 256 << 10;
/// The number of files, called segments, into which a tier's span is divided on disk. A segment is
/// closed once it covers the span divided by this number.
pub const HISTORY_SPAN_SEGMENTS: i64 = 8;
/// The maximum size of one history row on disk.
pub const MAX_HISTORY_RECORD_BYTES: usize = 256 << 20;
/// The maximum number of history rows queued for writing to disk.
pub const MAX_HISTORY_QUEUE_ROWS: usize = 1_024;
/// The maximum size of the history rows queued for writing to disk, not counting the last row.
pub const MAX_HISTORY_QUEUE_BYTES: usize = 32 << 20;
/// The interval at which a history is synced to disk. A power failure can lose this much data.
pub const HISTORY_LOG_SYNC: Duration = Duration::from_secs(5);
/// The delay before a history retries after a failed write to disk.
pub const HISTORY_LOG_RETRY: Duration = Duration::from_secs(5);
/// How long a reader waits for persisted history that is still being loaded from disk. The
/// application's startup and recording do not wait for it.
pub const HISTORY_PATIENCE: Duration = Duration::from_secs(60);
/// The maximum number of damaged parts of a persisted history that are reported individually.
pub const MAX_HISTORY_DAMAGE: usize = 1_000;

/// How long the end of the process waits for the history to reach the disk.
pub(crate) const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of segments (files of the log) into which the disk space limit is divided.
pub(crate) const SEGMENTS_PER_LOG: u64 = 32;
/// The lower and upper bounds on the size at which a segment is closed. Regardless of these bounds,
/// a segment may grow to four times the size of its first row.
pub(crate) const MIN_SEGMENT_BYTES: usize = 16 << 10;
pub(crate) const MAX_SEGMENT_BYTES: usize = 16 << 20;
/// The minimum and maximum number of snapshots over which a closed block is compressed. Within
/// these bounds, compression takes five sixths of the duration of a block, so it finishes before
/// the next block closes.
pub(crate) const MIN_COMPRESSION_SNAPSHOTS: u64 = 200;
pub(crate) const MAX_COMPRESSION_SNAPSHOTS: u64 = 3_000;
/// The maximum number of rows of scalars that are buffered before they are appended to their
/// columns.
pub(crate) const MAX_STAGED_ROWS: usize = 32;
/// When a coarser tier adds a row, each histogram must be compared with its previous value. This is
/// the minimum and maximum number of snapshots over which that work is spread. Within these bounds,
/// the work ends one snapshot before the next row.
pub(crate) const MIN_DEFERRAL_SNAPSHOTS: usize = 8;
pub(crate) const MAX_DEFERRAL_SNAPSHOTS: usize = 16;
/// The number of rows of the finest tier over which a block's bases are compressed. A base is the
/// value of a histogram at the start of the block. Until it is compressed, it keeps a whole
/// `HistogramSnapshot` alive.
pub(crate) const BASE_COMPRESSION_ROWS: usize = 48;
/// The number of snapshots over which the columns of an expired block are freed.
pub(crate) const EXPIRY_SNAPSHOTS: usize = 32;
/// The minimum compression work per snapshot, so that a small block is compressed quickly. One unit
/// is the work of compressing one byte of scalars.
pub(crate) const MIN_COMPRESSION_WORK: usize = 4 << 10;
/// The maximum number of label sets that are remembered while a log is loaded, so that series can
/// share them. The cache is cleared when it reaches this limit.
pub(crate) const MAX_SHARED_LABEL_SETS: usize = 1 << 17;
/// For this long after the start, even rules and the query API wait for the log to load.
pub(crate) const LOADING_GRACE: Duration = Duration::from_millis(500);
/// A log of up to this size is loaded within milliseconds, so new rows wait for that.
pub(crate) const SMALL_LOG_BYTES: u64 = 1 << 20;
/// The size of the newest segments of the finest tier that are loaded ahead of a large log.
pub(crate) const RECENT_LOG_BYTES: u64 = 32 << 20;
/// The number of slowest operations that a row of a coarser tier keeps per metric.
pub(crate) const COARSE_SLOWEST_OPERATIONS: usize = 4;
/// The stored slowest operations may use at most `1 / SLOWEST_DIVISOR` of the memory limit.
pub(crate) const SLOWEST_DIVISOR: usize = 8;
/// The maximum number of slowest operations that are read from a row of the log. No valid row has
/// more, because the number of histograms in a process is limited.
pub(crate) const MAX_ROW_OPERATIONS: usize = MAX_HISTOGRAMS * SLOWEST_OPERATIONS;

const _: () = assert!(
    MIN_SEGMENT_BYTES as u64 * SEGMENTS_PER_LOG / 2 <= MIN_HISTORY_DISK_BYTES,
    "the lowest disk limit must fit sixteen of the smallest segments"
);
const _: () =
    assert!(MIN_COMPRESSION_SNAPSHOTS < HISTORY_BLOCK_ROWS as u64, "compression must keep up");
const _: () = assert!(HISTORY_BLOCK_ROWS <= u16::MAX as usize, "a block has a 16-bit row count");
const _: () =
    assert!(MAX_HISTORY_RECORD_BYTES <= u32::MAX as usize, "a record has a 32-bit length");
