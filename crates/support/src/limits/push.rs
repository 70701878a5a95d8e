//! Limits of push targets.
//!
//! A *pusher* encodes snapshots as *payloads* and sends them to its *targets*. A target's *spool*
//! is its queue of unsent payloads.

use std::time::Duration;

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
/// The default interval between pushes to a target.
pub const DEFAULT_PUSH_INTERVAL: Duration = Duration::from_secs(10);
/// The minimum interval and timeout of a push target.
pub const MIN_PUSH_INTERVAL: Duration = Duration::from_millis(10);
/// The default timeout for a push attempt, from name resolution to the last byte of the response.
pub const DEFAULT_PUSH_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The default backoff after the first failed push attempt. It doubles after each further failure.
pub const DEFAULT_PUSH_RETRY_FIRST: Duration = Duration::from_millis(500);
/// The default maximum backoff between push attempts. A server can request a longer one.
pub const DEFAULT_PUSH_RETRY_LONGEST: Duration = Duration::from_secs(30);
/// The maximum backoff that a push target's server can request.
pub const MAX_PUSH_RETRY_AFTER: Duration = Duration::from_secs(3600);
/// The default maximum number of payloads queued for one target. At the default interval, this
/// covers an hour.
pub const DEFAULT_PUSH_SPOOL_ENTRIES: usize = 360;
/// The default maximum size of the payloads queued for one target.
pub const DEFAULT_PUSH_SPOOL_BYTES: usize = 16 << 20;
/// The highest allowed size limit for a target's spool, which is its queue of unsent payloads.
pub const MAX_PUSH_SPOOL_BYTES: usize = 1 << 30;
/// The slack in a spool file. The file is compacted once it is larger than twice the size of its
/// queued payloads plus this many bytes.
pub const PUSH_SPOOL_SLACK_BYTES: u64 = 1 << 20;
/// The default timeout for a pusher's final flush.
pub const DEFAULT_PUSH_FLUSH_LIMIT: Duration = Duration::from_secs(5);
/// The default maximum size of a UDP datagram. It fits in an Ethernet frame, even over IPv6 or a
/// tunnel.
pub const DEFAULT_PUSH_DATAGRAM_BYTES: usize = 1432;
/// The number of datagrams that are sent in one burst. A receive buffer of Linux's default size,
/// 208 KiB, holds about fifty datagrams.
pub const PUSH_DATAGRAMS_AT_ONCE: usize = 16;
/// The delay between bursts of datagrams. A single-threaded StatsD server processes a burst in a
/// few milliseconds.
pub const PUSH_DATAGRAMS_PAUSE: Duration = Duration::from_millis(10);
/// Has no effect, because each push target has its own thread.
pub const PUSH_TURN_BYTES: usize = 256 << 10;
/// The maximum size of the status line and headers of a push response.
pub const MAX_PUSH_RESPONSE_HEAD_BYTES: usize = 16 << 10;
/// The maximum number of headers in a proxy's response to a request for a tunnel.
pub const MAX_PUSH_RESPONSE_HEADERS: usize = 64;
/// The maximum number of bytes of a push response's body that are kept for inspection.
pub const MAX_PUSH_RESPONSE_BYTES: usize = 64 << 10;
/// The maximum size of a server's message about rejected points that is kept in the target's
/// status.
pub const MAX_PUSH_MESSAGE_BYTES: usize = 1 << 10;

const _: () = assert!(
    DEFAULT_PUSH_RETRY_FIRST.as_millis() < DEFAULT_PUSH_RETRY_LONGEST.as_millis()
        && DEFAULT_PUSH_RETRY_LONGEST.as_secs() <= MAX_PUSH_RETRY_AFTER.as_secs(),
    "the backoff must grow"
);
const _: () = assert!(MAX_PUSH_SPOOL_BYTES < u32::MAX as usize, "a spool file has 32-bit lengths");
