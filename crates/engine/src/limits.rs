//! The engine's limits on registration, families, snapshots and resources. `tachometer::limits`
//! documents the behaviour at each limit.

use std::num::NonZeroU32;
use std::time::Duration;

pub use tachometer_kernel::limits::{
    ARENA_BYTES, BATCH_VALUES, MAX_HISTOGRAMS, MAX_PREEMPTION, MAX_SCALARS, MAX_SHARDS,
    MAX_STAGED_UPDATES, MAX_STRAGGLERS, SHARED_ARENA_BYTES,
};
pub use tachometer_model::limits::*;

/// The maximum number of labels on one series, including constant labels.
pub const MAX_LABELS: usize = 32;
/// The default limit on the number of series in a family.
pub const DEFAULT_FAMILY_LIMIT: usize = 50_000;
/// A family with the default limit is also full once its label values have this many bytes.
pub const DEFAULT_FAMILY_LABEL_BYTES: usize = 256 * DEFAULT_FAMILY_LIMIT;
/// A family with the default limit logs a warning when it reaches this many series.
pub const LARGE_FAMILY_SERIES: usize = 1_000;
/// The maximum number of a family's overflow series that keep some of its labels.
pub const MAX_OVERFLOW_SERIES: usize = 1_000;
/// The highest limit that [`RegistrySettings`](crate::RegistrySettings) can give to all families.
pub const MAX_FAMILY_LIMIT: usize = 1 << 17;
/// The largest N for sampling one event in N.
pub const MAX_SAMPLE_EVERY: u32 = 1 << 20;
/// The default of the configuration key `sample_every`, which makes a `Sampler` measure one event
/// in this many. The default is 1, so every event is measured.
pub const DEFAULT_SAMPLE_EVERY: NonZeroU32 = NonZeroU32::MIN;
/// The maximum number of rejected static handles that are kept for inspection, with their errors.
pub const MAX_REJECTED: usize = 64;
/// How many of a metric's slowest operations a snapshot keeps.
pub const SLOWEST_OPERATIONS: usize = 8;
/// How long a snapshot waits for a thread that is stuck inside an update or a group.
pub const DEFAULT_CUT_TIMEOUT: Duration = Duration::from_millis(100);
/// The maximum number of `tachometer_straggler_seconds` series, each of which names a thread that
/// delayed snapshots.
pub const STRAGGLER_SERIES: usize = 64;
/// How long a `tachometer_straggler_seconds` series remains after its thread continues.
pub const STRAGGLER_SERIES_IDLE: Duration = Duration::from_secs(15 * 60);
/// How long a snapshot waits for a gauge's callback, or for a `Registry::before_snapshots`
/// callback.
///
/// Callbacks often block on the same lock. So once one has timed out, that snapshot waits only 100
/// ms for each of the others, and once 16 have timed out, only 25 ms.
///
/// Each blocked callback holds a thread. While 4 callbacks of one metric are blocked, that metric's
/// other callbacks are skipped. While 256 are blocked in total, all callbacks are skipped. With a
/// manual clock, there is no timeout.
pub const CALLBACK_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the last result of a `Registry::collect` callback stays in snapshots while its next call
/// has not returned. A result that arrived since the previous snapshot is used at any age.
pub const MAX_COLLECTED_AGE: Duration = Duration::from_secs(10);
/// The maximum number of an engine's callbacks that can be blocked at once, each on its own thread.
pub const MAX_BLOCKED_CALLBACKS: usize = 256;
/// How long monitoring is reported as degraded after the last loss of data. The engine extends this
/// time to at least two snapshot intervals.
pub const DEGRADATION_QUIET: Duration = Duration::from_secs(30);
/// A degradation that returns within this time is flapping. It then ends only after it has been
/// absent for twice [`DEGRADATION_QUIET`]. The required absence doubles each time the degradation
/// returns, up to the value of this constant.
pub const DEGRADATION_RELAPSE: Duration = Duration::from_secs(10 * 60);
/// The maximum number of sums that keep the final values of ended series, when an export sums
/// series over a label. Beyond this limit, sums without a live series are dropped.
pub const MAX_ENDED_SUMS: usize = 10_000;
/// The default interval between snapshots.
pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest interval that the aggregator accepts.
pub const MIN_INTERVAL: Duration = Duration::from_millis(1);
/// How far the wall clock may differ from the engine's clock before the difference counts as a
/// jump.
pub const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);
/// How long a jump of the wall clock must last before the engine's clock adopts the new time.
pub const CLOCK_PATIENCE: Duration = Duration::from_secs(5 * 60);
/// The largest backward jump that the engine absorbs by running its clock 0.1 % slower. If the wall
/// clock is further behind, the engine's clock steps back.
pub const CLOCK_SLEW: Duration = Duration::from_secs(30);
/// The memory that all queries and responses may use together, unless a [`Budget`](crate::Budget)
/// overrides it.
pub const DEFAULT_REQUESTS_BYTES: usize = 1 << 30;
/// The smallest memory budget. Half of it is enough for a small history.
pub const MIN_BUDGET_MEMORY: usize = 1 << 20;
/// The smallest CPU budget: one millisecond per second.
pub const MIN_BUDGET_PROCESSOR: f64 = 0.001;
/// The longest time between rule evaluations, and between history rows, when the CPU budget slows
/// them down.
pub const LONGEST_STEP: Duration = Duration::from_secs(15);
