//! Limits of the history.
//!
//! A history stores past snapshots in *tiers* of different resolutions. A tier stores one *row* of
//! values per *step*, and retains it for the tier's *span*.

use std::time::Duration;

/// The maximum number of tiers in a history.
pub const MAX_HISTORY_TIERS: usize = 4;
/// The minimum step of a history tier.
pub const MIN_HISTORY_STEP: Duration = Duration::from_millis(1);
/// The maximum span of a history tier: ten years.
pub const MAX_HISTORY_SPAN: Duration = Duration::from_secs(10 * 366 * 24 * 60 * 60);
/// The default memory limit of a history. The default is lowered to a quarter of the process's
/// cgroup memory limit if that is less.
pub const DEFAULT_HISTORY_BYTES: usize = 256 << 20;
/// The lowest allowed memory limit of a history.
pub const MIN_HISTORY_BYTES: usize = 64 << 10;
/// The number of rows in a history block. The finest tier has one row per snapshot, and the other
/// tiers have one row per step. A block is compressed and evicted as a whole.
pub const HISTORY_BLOCK_ROWS: usize = 240;
/// The default disk space limit of a history.
pub const DEFAULT_HISTORY_DISK_BYTES: u64 = 1 << 30;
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
/// The minimum length of a gap in a history, such as the time for which the process was stopped.
///
/// The time between two snapshots is a gap if it exceeds both this value and twice the step of the
/// coarsest tier. However long a gap is, it adds only one such step to the age of rows, so rows do
/// not expire during a long outage.
pub const HISTORY_GAP: Duration = Duration::from_secs(5 * 60);
/// How long a reader waits for persisted history that is still being loaded from disk. The
/// application's startup and recording do not wait for it.
pub const HISTORY_PATIENCE: Duration = Duration::from_secs(60);
/// The maximum number of damaged parts of a persisted history that are reported individually.
pub const MAX_HISTORY_DAMAGE: usize = 1_000;
/// The default history tiers, as pairs of step and span.
pub const DEFAULT_HISTORY_TIERS: [(Duration, Duration); 2] = [
    (Duration::from_secs(1), Duration::from_secs(15 * 60)),
    (Duration::from_secs(15), Duration::from_secs(24 * 60 * 60)),
];

const _: () = assert!(HISTORY_BLOCK_ROWS <= u16::MAX as usize, "a block has a 16-bit row count");
const _: () =
    assert!(MAX_HISTORY_RECORD_BYTES <= u32::MAX as usize, "a record has a 32-bit length");
