//! The limits that the built-in alerts and the diagnosis share.

/// The latency, in seconds, that the clients of a Raft group expect unless a setting says
/// otherwise.
pub const DEFAULT_LATENCY: f64 = 0.25;
/// The recorded series that holds the expected latency, if it is not [`DEFAULT_LATENCY`].
pub const EXPECTED_LATENCY_SERIES: &str = "raft:expected_latency:seconds";

/// The share of a peer's requests that may fail.
pub const ERROR_SHARE: f64 = 0.05;
/// The share of the time for which a process may be paused.
pub const PAUSED_SHARE: f64 = 0.1;
/// The seconds per second for which the threads of a process may wait for a CPU or for their quota.
pub const STARVED_SHARE: f64 = 0.25;
/// A node counts as slow if it takes over this many times as long as its peers.
pub const PEER_RATIO: f64 = 5.0;

/// The share of a leader's writes or reads that may fail.
pub const FAILED_SHARE: f64 = 0.1;
/// Writes count as waiting for a stage if it takes this share of their time, and for a follower if
/// it causes this share of the waits for a quorum.
pub const WAITED_SHARE: f64 = 0.25;
/// A follower's slow append or apply is blamed only if the median commit takes at least this share
/// of that operation's median. Faster commits cannot have waited for it.
pub const AWAITED_SHARE: f64 = 0.8;
/// Routine operations can cause up to this many changes of leader within a few minutes.
pub const LEADER_CHANGES: f64 = 3.0;

/// The longest durations, in seconds, that are not slow.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Latencies {
    /// A write, a commit or a read.
    pub request: f64,
    /// An append to the log, or a turn of a loop that may be one.
    pub append: f64,
    /// An apply of a batch.
    pub apply: f64,
    /// A round trip to a follower.
    pub round_trip: f64,
    /// The age of the oldest entry that a follower lacks.
    pub lag: f64,
    /// The least duration at which an operation or a round trip is reported for being much slower
    /// than those of other nodes.
    pub noticeable: f64,
}

impl Latencies {
    /// The limits for [`DEFAULT_LATENCY`].
    pub const DEFAULT: Latencies = Latencies::expecting(DEFAULT_LATENCY);

    /// Returns the limits for clients that expect a response within `seconds`.
    #[inline]
    pub const fn expecting(seconds: f64) -> Latencies {
        Latencies {
            request: seconds,
            append: seconds * 2.0 / 5.0,
            apply: seconds,
            round_trip: seconds * 4.0 / 5.0,
            // Allow at least a second: an idle leader learns of a follower's progress only with its
            // next heartbeat.
            lag: (seconds * 4.0).max(1.0),
            noticeable: seconds / 100.0,
        }
    }
}
