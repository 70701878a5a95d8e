//! The limits on late data, from the youngest sample that is missed to the oldest that is remembered.
//!
//! The history, the rules, the diagnosis and a fleet must agree on them, or one would take a node for dead
//! while another takes it for healthy. An *interval* is the time between two scrapes or pushes.

use std::time::Duration;

/// How much older than one interval a server's newest sample may be, because storing a scrape takes time.
pub const INGESTION_TIME: Duration = Duration::from_secs(2);

/// The shortest window of a rate, in intervals. It still has two samples if one is late or missing.
pub const WINDOW_INTERVALS: u32 = 4;
/// A sample is *late* from this age in intervals, because the shortest window then has no second one. A single
/// missing sample is not enough.
pub const LATE_INTERVALS: u32 = WINDOW_INTERVALS - 1;
/// A node is *silent* from this age in intervals. That is noticed before its windows lose their rates, which
/// would end its alerts.
pub const SILENT_INTERVALS: u32 = LATE_INTERVALS - 1;
/// For so many intervals after its series have ended, a node stays silent. The alert on its absence has fired
/// by then.
pub const HANDOVER_INTERVALS: u32 = 4;

/// The age at which the samples of a process that takes one each second are stale. Rules for a longer interval
/// raise it to [`LATE_INTERVALS`].
pub const STALE_AGE: Duration = Duration::from_secs(10);
/// How far the end of a recorded history may trail that of another, because processes do not stop at once.
pub const MAX_END_LAG: Duration = Duration::from_secs(5);

/// The age at which values that a relay repeats, such as a Pushgateway, are those of a dead node. Pushes may
/// be much rarer than scrapes. See [`max_relayed_seconds`].
pub const MAX_RELAYED_AGE: Duration = Duration::from_secs(120);

/// The age up to which a query takes a sample for current, as in Prometheus.
pub const LOOKBACK: Duration = Duration::from_secs(300);
/// An age that is safely within the [`LOOKBACK`]. A history repeats the samples of a scrape after this time,
/// and a node that has been silent for this time still has series, so it cannot seem to have left.
pub const RECENT: Duration = Duration::from_secs(LOOKBACK.as_secs() - 60);
/// The longest interval whose shortest window fits into [`RECENT`].
pub const LONGEST_INTERVAL: Duration =
    Duration::from_secs(RECENT.as_secs() / WINDOW_INTERVALS as u64);

/// For how many hours rules remember nodes while their own server is down.
pub const RESTART_HOURS: u64 = 1;
/// For how many hours a node or a service that has left is missed. It may have been removed on purpose.
pub const MEMORY_HOURS: u64 = 24;
/// [`MEMORY_HOURS`] in seconds.
pub const MEMORY_SECONDS: u64 = MEMORY_HOURS * 3_600;

/// Returns the age from which a sample is late at this `interval`. Both are in seconds.
#[inline]
pub fn late_seconds(interval: f64) -> f64 {
    f64::from(LATE_INTERVALS) * interval
}

/// Returns [`MAX_RELAYED_AGE`] in seconds, or more if such a sample is not yet late at this `interval`.
#[inline]
pub fn max_relayed_seconds(interval: f64) -> f64 {
    MAX_RELAYED_AGE.as_secs_f64().max(late_seconds(interval))
}
