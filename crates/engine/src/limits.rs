//! Limits of the engine: of registration, families and cuts. What happens at each is told in `tachometer::limits`.

use std::time::Duration;

pub use tachometer_kernel::limits::{
    ARENA_BYTES, BATCH_VALUES, MAX_HISTOGRAMS, MAX_PREEMPTION, MAX_SCALARS, MAX_SHARDS,
    MAX_STAGED_UPDATES, MAX_STRAGGLERS, SHARED_ARENA_BYTES,
};

/// Labels of one series, constant ones included.
pub const MAX_LABELS: usize = 32;
/// Bytes of a metric's or label's name.
pub const MAX_NAME_BYTES: usize = 256;
/// Bytes of a metric's help.
pub const MAX_HELP_BYTES: usize = 4096;
/// Bytes of a label's value.
pub const MAX_LABEL_VALUE_BYTES: usize = 4096;
/// `le` bounds of one histogram on a page.
pub const MAX_BUCKETS: usize = 512;
/// Series of one family unless it is given another limit.
pub const DEFAULT_FAMILY_LIMIT: usize = 1_000;
/// The highest limit that [`RegistrySettings`](crate::RegistrySettings) can give to all families.
pub const MAX_FAMILY_LIMIT: usize = 1 << 17;
/// The largest N of which one event is drawn: a sample of fewer says nothing.
pub const MAX_SAMPLE_EVERY: u32 = 1 << 20;
/// Refused registrations of static handles that are kept, with their reason, for the operator to see.
pub const MAX_REJECTED: usize = 64;
/// How long a snapshot waits for a thread that is stuck inside an update or a group.
pub const DEFAULT_CUT_TIMEOUT: Duration = Duration::from_millis(100);
/// Series by the name of a thread that held snapshots up.
pub const STRAGGLER_SERIES: usize = 64;
/// How long such a series stays after the thread went on.
pub const STRAGGLER_SERIES_IDLE: Duration = Duration::from_secs(15 * 60);
/// How long a snapshot waits for a gauge's callback, or for one that runs before snapshots.
pub const CALLBACK_TIMEOUT: Duration = Duration::from_millis(500);
/// Callbacks of one engine that can be blocked at once, each on its own thread.
pub const MAX_BLOCKED_CALLBACKS: usize = 16;
/// How long no data must be dropped before monitoring stops being reported as degraded. It is at least two snapshot intervals.
pub const DEGRADATION_QUIET: Duration = Duration::from_secs(30);
/// A degradation that returns within this time is flapping. It then ends only after it has been absent for twice
/// [`DEGRADATION_QUIET`], a time that doubles with each relapse up to this limit.
pub const DEGRADATION_RELAPSE: Duration = Duration::from_secs(10 * 60);
/// Sums over a label that keep the values of ended series, before those without a live series are forgotten.
pub const MAX_ENDED_SUMS: usize = 10_000;
/// How often the aggregator cuts unless told otherwise.
pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest interval that the aggregator accepts.
pub const MIN_INTERVAL: Duration = Duration::from_millis(1);
/// What the wall's clock may differ from the engine's time before it counts as set to another one.
pub const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);
/// How long the wall's clock must show another time before the engine follows it.
pub const CLOCK_PATIENCE: Duration = Duration::from_secs(5 * 60);
/// The longest way back that the engine's time goes by being a tenth slower, so that it never goes backwards. If the wall's clock
/// is further behind, the engine's time steps back.
pub const CLOCK_SLEW: Duration = Duration::from_secs(2 * 60 * 60);
/// Values that one histogram of a page that is read can have: 256 such histograms add up without overflow.
pub const MAX_JSON_COUNT: u64 = 1 << 55;
/// Bytes that all queries, answers and pages may take together, unless a [`Budget`](crate::Budget) says otherwise.
pub const DEFAULT_REQUESTS_BYTES: usize = 1 << 30;
/// The smallest budget of memory: half of it is enough for a small history.
pub const MIN_BUDGET_MEMORY: usize = 1 << 20;
/// The smallest budget of processor time: a millisecond a second.
pub const MIN_BUDGET_PROCESSOR: f64 = 0.001;
/// What rules and histories leave out within a budget of processor time: they still have a turn in each such time.
pub const LONGEST_STEP: Duration = Duration::from_secs(15);
/// The maximum number of different lists of bucket bounds that are accepted from other processes. Histograms with further lists are
/// exported with the default bounds, and a warning is logged.
pub const MAX_RECEIVED_BUCKET_LISTS: usize = 1_024;
