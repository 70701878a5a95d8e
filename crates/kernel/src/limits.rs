//! Limits of the recording core.

use std::time::Duration;

/// The maximum address space that is reserved for one thread. The memory is neither writable nor
/// resident until it is needed.
///
/// Each thread after the first 64 reserves at most 32 MiB, and each thread after the first 1,024
/// reserves 8.4 MiB.
pub const ARENA_BYTES: usize = 256 << 20;
/// The maximum address space that is reserved for the storage that all threads share: 64 GiB, or 1
/// GiB in the portable back end.
pub const SHARED_ARENA_BYTES: usize = (if cfg!(tachometer_portable) { 1 } else { 64 }) << 30;
/// The maximum number of threads that have a shard (recording storage of their own) at the same
/// time.
pub const MAX_SHARDS: usize = 16_384;
/// The maximum number of counters, up-down counters and gauges in a process, over all registries.
/// The limit is lower if address space is scarce.
pub const MAX_SCALARS: usize = if cfg!(tachometer_loom) { 4 } else { 1 << 22 };
/// The maximum number of histograms in a process, over all registries. The limit is lower if
/// address space is scarce.
pub const MAX_HISTOGRAMS: usize = if cfg!(tachometer_loom) { 4 } else { 1 << 18 };
/// With at least this many histograms, each thread's journal (its queue of recorded histogram
/// values) is also drained between snapshots. Otherwise a burst could fill the journal. Further
/// values would then go directly into buckets, for which the thread has too little memory.
pub const MANY_HISTOGRAMS: usize = 128;
/// The maximum number of values in a batch that are guaranteed to be in the same snapshot.
pub const BATCH_VALUES: usize = 4_096;
/// The maximum number of stuck threads that a snapshot names.
pub const MAX_STRAGGLERS: usize = 8;
/// The longest that a snapshot waits, beyond its timeout, for a thread that the scheduler does not
/// run.
pub const MAX_PREEMPTION: Duration = Duration::from_secs(10);
/// The number of updates that a group is guaranteed to be able to hold back until it closes.
///
/// All updates of the same counter or gauge count as one update. In a batch of histogram values,
/// every four values count as one update.
pub const MAX_STAGED_UPDATES: usize = if cfg!(tachometer_loom) { 2 } else { 1 << 18 };
/// The most histograms, trackers and kinds of request to which one thread counts references at the
/// same time. Each can use only four entries of the thread's table, so a few may not fit earlier.
pub const MAX_THREAD_REFS: usize = if cfg!(tachometer_loom) { 1 } else { 1_024 };
