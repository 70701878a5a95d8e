//! Defaults that a crate needs even if the crate that enforces them is not built.
//!
//! The configuration has every section in every build, and rules can run without a history. The
//! crate that enforces a value exports it from its module `limits`, which defines all its other limits.

use std::time::Duration;

/// The default memory limit of a history. The default is lowered to a quarter of the process's
/// cgroup memory limit if that is less.
pub const DEFAULT_HISTORY_BYTES: usize = 256 << 20;
/// The default disk space limit of a history.
pub const DEFAULT_HISTORY_DISK_BYTES: u64 = 1 << 30;
/// The name of the rules' state file in a history's directory, if no other file is configured.
pub const DEFAULT_RULE_STATE_FILE: &str = "tachometer-rules.json";
/// The default history tiers, as pairs of step and span.
pub const DEFAULT_HISTORY_TIERS: [(Duration, Duration); 2] = [
    (Duration::from_secs(1), Duration::from_secs(15 * 60)),
    (Duration::from_secs(15), Duration::from_secs(24 * 60 * 60)),
];
/// The minimum length of a gap in a history, such as the time for which the process was stopped.
///
/// The time between two snapshots is a gap if it exceeds both this value and twice the step of the
/// coarsest tier. However long a gap is, it adds only one such step to the age of rows, so rows do
/// not expire during a long outage.
pub const HISTORY_GAP: Duration = Duration::from_secs(5 * 60);

/// The default interval between pushes to a target.
pub const DEFAULT_PUSH_INTERVAL: Duration = Duration::from_secs(10);
/// The default timeout for a push attempt, from name resolution to the last byte of the response.
pub const DEFAULT_PUSH_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The default backoff after the first failed push attempt. It doubles after each further failure.
pub const DEFAULT_PUSH_RETRY_FIRST: Duration = Duration::from_millis(500);
/// The default maximum backoff between push attempts. A server can request a longer one.
pub const DEFAULT_PUSH_RETRY_LONGEST: Duration = Duration::from_secs(30);
/// The default maximum number of payloads queued for one target. At the default interval, this
/// covers an hour.
pub const DEFAULT_PUSH_SPOOL_ENTRIES: usize = 360;
/// The default maximum size of the payloads queued for one target.
pub const DEFAULT_PUSH_SPOOL_BYTES: usize = 16 << 20;
/// The default timeout for a pusher's final flush.
pub const DEFAULT_PUSH_FLUSH_LIMIT: Duration = Duration::from_secs(5);

/// The default timeout for evaluating a PromQL query.
pub const DEFAULT_QUERY_TIME_LIMIT: Duration = Duration::from_secs(30);
/// The default maximum number of samples that a PromQL query may read. Each bucket of a histogram
/// counts as a sample.
pub const DEFAULT_QUERY_SAMPLES: u64 = 50_000_000;
/// The default maximum memory for one query request. It covers the evaluation of all PromQL queries
/// in the request, and the text of the response.
pub const DEFAULT_QUERY_BYTES: usize = 256 << 20;

/// The default maximum number of concurrent HTTP connections. Each uses a file descriptor and
/// [`MAX_HTTP_HEADER_BYTES`] of memory, but no thread.
pub const MAX_HTTP_CONNECTIONS: usize = 256;
/// The default maximum number of distinct scrape responses that the listener renders before it
/// polls its connections again. Other scrapes wait for the next round. Responses are distinct if
/// they differ in format, encoding or filter.
pub const MAX_HTTP_RENDERS: usize = 4;
/// The default maximum size of an HTTP request line and headers together.
pub const MAX_HTTP_HEADER_BYTES: usize = 8 << 10;
/// The default timeout for receiving an HTTP request, measured from its first byte or, for a
/// connection's first request, from when the connection was accepted.
pub const HTTP_HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// The default interval between polls of a source.
pub const DEFAULT_SOURCE_INTERVAL: Duration = Duration::from_secs(15);
