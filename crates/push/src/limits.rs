//! Limits of push targets.
//!
//! A *pusher* encodes snapshots as *payloads* and sends them to its *targets*. A target's *spool*
//! is its queue of unsent payloads.

use std::time::Duration;

pub use tachometer_support::defaults::{
    DEFAULT_PUSH_FLUSH_LIMIT, DEFAULT_PUSH_INTERVAL, DEFAULT_PUSH_RETRY_FIRST,
    DEFAULT_PUSH_RETRY_LONGEST, DEFAULT_PUSH_SPOOL_BYTES, DEFAULT_PUSH_SPOOL_ENTRIES,
    DEFAULT_PUSH_TIME_LIMIT,
};

/// The maximum size of an OTLP request before compression. gRPC servers, including the
/// OpenTelemetry Collector, accept 4 MiB by default.
pub const MAX_OTLP_REQUEST_BYTES: usize = 4_000_000;
/// The maximum number of targets per pusher. Each has a thread and may need a file descriptor.
pub const MAX_PUSH_TARGETS: usize = 32;
/// The maximum number of removed series whose final values are waiting to be sent to a target.
///
/// The limit rises to the number of series in the largest snapshot so far, if that is higher. It
/// applies separately to two groups: gauges, and counters together with histograms.
pub const MAX_PUSH_GONE_SERIES: usize = 10_000;
/// The minimum interval and timeout of a push target.
pub const MIN_PUSH_INTERVAL: Duration = Duration::from_millis(10);
/// The maximum backoff that a push target's server can request.
pub const MAX_PUSH_RETRY_AFTER: Duration = Duration::from_secs(3600);
/// The highest allowed size limit for a target's spool, which is its queue of unsent payloads.
pub const MAX_PUSH_SPOOL_BYTES: usize = 1 << 30;
/// The slack in a spool file. The file is compacted once it is larger than twice the size of its
/// queued payloads plus this many bytes.
pub const PUSH_SPOOL_SLACK_BYTES: u64 = 1 << 20;
/// The default maximum size of a UDP datagram. It fits in an Ethernet frame, even over IPv6 or a
/// tunnel.
pub const DEFAULT_PUSH_DATAGRAM_BYTES: usize = 1432;
/// The number of datagrams that are sent in one burst. A receive buffer of Linux's default size,
/// 208 KiB, holds about fifty datagrams.
pub const PUSH_DATAGRAMS_AT_ONCE: usize = 16;
/// The delay between bursts of datagrams. A single-threaded StatsD server processes a burst in a
/// few milliseconds.
pub const PUSH_DATAGRAMS_PAUSE: Duration = Duration::from_millis(10);
/// The maximum size of a server's message about rejected points that is kept in the target's
/// status.
pub const MAX_PUSH_MESSAGE_BYTES: usize = 1 << 10;
/// The maximum size, before compression, of a request in a line-based format. It is below the
/// default request size limits of nginx (1 MiB) and InfluxDB 3 (10 MiB).
pub const MAX_PUSH_LINES_BYTES: usize = 1_000_000;

const _: () = assert!(
    DEFAULT_PUSH_RETRY_FIRST.as_millis() < DEFAULT_PUSH_RETRY_LONGEST.as_millis()
        && DEFAULT_PUSH_RETRY_LONGEST.as_secs() <= MAX_PUSH_RETRY_AFTER.as_secs(),
    "the backoff must grow"
);
const _: () = assert!(MAX_PUSH_SPOOL_BYTES < u32::MAX as usize, "a spool file has 32-bit lengths");
