//! Limits of the adapters.

/// The number of handles of each type that a thread caches for the macros of the `metrics` crate.
pub const METRICS_THREAD_HANDLES: usize = 2_048;
/// The maximum number of checkpoints that track an openraft node's log (feature `openraft`).
///
/// They take 16 KiB and give the age and size of any entry with a resolution of 1/200 of the log.
pub const MAX_OPENRAFT_MARKS: usize = 512;
/// Unused, because an openraft node's log is not read at startup. Kept for compatibility.
pub const OPENRAFT_RESTORE_ENTRIES: u64 = 1_000;
