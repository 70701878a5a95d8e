//! Limits of the adapters.

/// The number of handles of each type that a thread caches for the macros of the `metrics` crate.
pub const METRICS_THREAD_HANDLES: usize = 2_048;
/// The maximum number of runs that are tracked for a Raft node's log. A run is a range of
/// consecutive entries whose append times and sizes are summarized together.
///
/// This many runs take 20 KiB, but a steady load needs far fewer.
/// The age of an entry is estimated from its run. The estimate is never
/// too high, and at most an eighth too low. Under load it can be another 16 ms too low, or more if
/// snapshots are over a second apart.
pub const MAX_OPENRAFT_MARKS: usize = 512;
/// The most routes of an `HttpLayer` that get series although they have only had 4xx responses.
/// Clients can choose such routes, so this is far below the limit of a family.
pub const MAX_MISTAKEN_ROUTES: usize = 200;
