//! The limits of the crates built on tachometer's engine, and compile-time checks of the relations
//! between them.
//!
//! The table in `tachometer::limits` describes what happens when each limit is reached and where
//! that is reported. The engine's own limits are in `tachometer_engine::limits`.

#![warn(missing_docs)]

use std::num::NonZeroU32;
use std::time::Duration;

/// The number of handles of each type that a thread caches for the macros of the `metrics` crate.
pub const METRICS_THREAD_HANDLES: usize = 2_048;
/// The maximum number of checkpoints that track an openraft node's log (feature `openraft`).
///
/// They take 16 KiB and give the age and size of any entry with a resolution of 1/200 of the log.
pub const MAX_OPENRAFT_MARKS: usize = 512;
/// Unused, because an openraft node's log is not read at startup. Kept for compatibility.
pub const OPENRAFT_RESTORE_ENTRIES: u64 = 1_000;
/// The default of `sample_every` in the configuration: every event is measured. See `Sampler`.
pub const DEFAULT_SAMPLE_EVERY: NonZeroU32 = NonZeroU32::MIN;
/// The maximum size of a configuration file.
pub const MAX_CONFIG_BYTES: usize = 1 << 20;
/// The maximum size of a file that contains a password or token.
pub const MAX_SECRET_BYTES: usize = 1 << 20;
/// The maximum size of a PEM file. A system's certificate authority bundle is about 220 KB.
pub const MAX_PEM_BYTES: usize = 16 << 20;
/// The bytes of memory that a scrape response or backend response may use per byte of input, in
/// addition to [`MIN_DECODED_BYTES`].
pub const MAX_INPUT_EXPANSION: usize = 8;
/// The memory that a scrape response or backend response may use regardless of its size.
pub const MIN_DECODED_BYTES: usize = 16 << 20;
/// The maximum memory for a decoded JSON snapshot, run artifact's metrics or backend response.
///
/// A histogram needs 1 KiB (8 KiB with three significant figures) for each power-of-two range in
/// which it has values.
pub const MAX_DECODED_BYTES: usize = 768 << 20;
/// The memory that a scrape response may use for each series that its source is allowed, in
/// addition to [`MAX_INPUT_EXPANSION`].
pub const SOURCE_SERIES_BYTES: usize = 1 << 10;
/// The maximum number of attributes of an OTLP resource or scope. This is OpenTelemetry's default.
pub const MAX_OTLP_ATTRIBUTES: usize = 128;
/// The default maximum number of buckets of a native histogram sent by remote write. The Prometheus
/// client libraries recommend this value.
pub const DEFAULT_REMOTE_WRITE_BUCKETS: usize = 160;
/// The maximum size of an OTLP request before compression. gRPC servers, including the
/// OpenTelemetry Collector, accept 4 MiB by default.
pub const MAX_OTLP_REQUEST_BYTES: usize = 4_000_000;
/// The default maximum number of buckets in an OTLP exponential histogram point, including empty
/// buckets between occupied ones.
///
/// OpenTelemetry's own aggregation uses this value, so receivers expect it.
pub const DEFAULT_OTLP_BUCKETS: usize = 160;
/// The lowest allowed bucket limit for OTLP exponential histograms. At the coarsest scale there is
/// a boundary at 1, and values can lie on both sides of it.
pub const MIN_OTLP_BUCKETS: usize = 2;
/// The size of the cache in which a Prometheus protobuf or remote write encoder keeps encoded
/// histograms, so that it does not re-encode unchanged ones.
///
/// A native histogram with a few hundred buckets takes about 1 KiB.
pub const MAX_KEPT_BYTES: usize = 16 << 20;
/// The default maximum number of series in a remote write request.
pub const DEFAULT_REMOTE_WRITE_SERIES: usize = 2_000;
/// The default maximum size of a remote write request before compression.
pub const DEFAULT_REMOTE_WRITE_BYTES: usize = 1 << 20;
/// The highest allowed size limit for a remote write request. Receivers do not decode larger
/// requests.
pub const MAX_REMOTE_WRITE_BYTES: usize = 32 << 20;
/// The maximum number of staleness markers from abandoned requests that are kept to be sent again.
pub const MAX_REMOTE_WRITE_MARKERS: usize = 10_000;
/// The default maximum number of concurrent HTTP connections. Each uses a file descriptor and
/// [`MAX_HTTP_HEADER_BYTES`] of memory, but no thread.
pub const MAX_HTTP_CONNECTIONS: usize = 256;
/// The maximum number of connections beyond [`MAX_HTTP_CONNECTIONS`] that are being sent a
/// rejection at once.
pub const MAX_HTTP_REFUSALS: usize = 32;
/// The maximum number of distinct scrape responses that are being sent at once.
///
/// This limits the memory that stalled clients can hold. Scrapes that arrive together share a
/// response.
pub const MAX_HTTP_PAGES: usize = 8;
/// The default maximum number of distinct scrape responses (by format, encoding and filter) that
/// the listener renders before it polls its connections again. Other scrapes wait for the next
/// round.
pub const MAX_HTTP_RENDERS: usize = 4;
/// The maximum number of name and label filters in one scrape.
pub const MAX_HTTP_FILTERS: usize = 64;
/// The default maximum size of an HTTP request line and headers together.
pub const MAX_HTTP_HEADER_BYTES: usize = 8 << 10;
/// The maximum number of headers in an HTTP request.
pub const MAX_HTTP_HEADERS: usize = 64;
/// The maximum number of requests on one HTTP connection. The connection is then closed, and the
/// client must open another.
pub const MAX_HTTP_REQUESTS: u32 = 1_000;
/// The default timeout for receiving an HTTP request, measured from its first byte or, for a
/// connection's first request, from when the connection was accepted.
pub const HTTP_HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for an idle HTTP connection. It is longer than typical scrape intervals, so that
/// scrapers can reuse their connections.
pub const HTTP_IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// The timeout for an HTTP client to read one response.
pub const HTTP_WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a closing HTTP connection waits for the client to read the last response and to close.
pub const HTTP_LINGER: Duration = Duration::from_secs(1);
/// How long the listener stops accepting connections when the process has run out of file
/// descriptors.
pub const HTTP_ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The number of query threads per HTTP listener, in addition to its serving thread.
pub const HTTP_QUERY_THREADS: usize = 2;
/// The maximum number of application-defined endpoints per listener.
pub const MAX_HTTP_ENDPOINTS: usize = 64;
/// The maximum number of queries and calls to application-defined endpoints that one listener has
/// queued, running or being sent. Other requests do not wait for them.
pub const MAX_HTTP_QUERIES: usize = 64;
/// The maximum size of a query API request body. It fits a percent-encoded query of
/// [`MAX_QUERY_BYTES`] and other parameters.
pub const MAX_HTTP_FORM_BYTES: usize = 256 << 10;
/// The maximum number of parameters in a query API request.
pub const MAX_HTTP_PARAMETERS: usize = 256;
/// The maximum size of a query API response. It fits 50 series with [`MAX_QUERY_STEPS`] points
/// each.
pub const MAX_HTTP_ANSWER_BYTES: usize = 16 << 20;
/// The maximum size of the response to a PromQL query, which is held in memory only in chunks. It
/// fits 200 series with [`MAX_QUERY_STEPS`] points each.
pub const MAX_HTTP_QUERY_ANSWER_BYTES: usize = 64 << 20;
/// How long a query keeps running after its client has closed the connection. The client may have
/// closed only its sending half and still be waiting for the response.
pub const HTTP_LEAVE_PATIENCE: Duration = Duration::from_secs(1);
/// How long the listener waits for a query's result after the query's timeout, because a data
/// source may be slow to respond at all.
pub const HTTP_QUERY_GRACE: Duration = Duration::from_secs(30);
/// The number of threads per HTTP listener that forward queries to a backend. They spend most of
/// their time waiting.
pub const HTTP_BACKEND_THREADS: usize = 8;
/// The timeout for an idle connection to a query backend.
pub const BACKEND_IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest time range, in milliseconds, that is fetched from a query backend for local
/// evaluation: ten years.
pub const MAX_BACKEND_WINDOW_MS: i64 = 10 * 366 * 24 * 3_600_000;
/// The default window of `/metrics/aggregated`.
pub const DEFAULT_AGGREGATION_WINDOW: Duration = Duration::from_secs(300);
/// The maximum number of quantiles that an encoder exports per histogram.
pub const MAX_QUANTILES: usize = 32;
/// The maximum size of a measurement and its tags in the InfluxDB line protocol. InfluxDB accepts
/// 65,535 bytes.
pub const MAX_INFLUX_KEY_BYTES: usize = 65_000;
/// The maximum size of a Graphite name and its tags. Carbon closes the connection if a line exceeds
/// 16,384 bytes.
pub const MAX_GRAPHITE_PATH_BYTES: usize = 16_000;
/// The default maximum size of a StatsD datagram. It fits in a 1,500-byte Ethernet frame, with room
/// for tunnel headers.
pub const STATSD_DATAGRAM_BYTES: usize = 1_432;
/// The lowest allowed size limit for a StatsD datagram. It fits the longest name, a hash, a value
/// and a sample rate.
pub const MIN_STATSD_DATAGRAM_BYTES: usize = 512;
/// The maximum number of lines per histogram in one StatsD delta.
pub const MAX_STATSD_LINES: usize = 128;
/// The maximum size of a JSON document that is parsed.
pub const MAX_JSON_BYTES: usize = 64 << 20;
/// The maximum number of labels per series in a JSON snapshot, and of facts in a run artifact that
/// is read.
pub const MAX_JSON_MEMBERS: usize = 1 << 16;
/// The maximum number of JSON values in a health, alerts or bundles response that `tacho top`
/// reads.
pub const MAX_TOP_RESPONSE_VALUES: usize = 1 << 20;
/// The number of bytes that `tacho open` may extract from an archive of any size: twice
/// [`DEFAULT_HISTORY_DISK_BYTES`].
pub const MIN_ARCHIVE_BYTES: u64 = 2 * DEFAULT_HISTORY_DISK_BYTES;
/// The number of bytes that `tacho open` may extract per byte of an archive, if the total exceeds
/// [`MIN_ARCHIVE_BYTES`].
pub const MAX_ARCHIVE_EXPANSION: u64 = 64;
/// The maximum number of bytes that `tacho open` extracts from an archive.
pub const MAX_ARCHIVE_BYTES: u64 = 16 << 30;
/// The maximum number of entries in an archive.
pub const MAX_ARCHIVE_ENTRIES: usize = 1 << 14;
/// The maximum size of the headers of one archive entry, including its name.
pub const MAX_ARCHIVE_HEADER_BYTES: u64 = 1 << 20;
/// The minimum rate of generated load, in operations per second: about one every 11 days.
pub const MIN_LOAD_RATE: f64 = 1e-6;
/// The maximum rate of generated load, in operations per second: one per nanosecond.
pub const MAX_LOAD_RATE: f64 = 1e9;
/// The maximum number of nodes in a simulated network.
pub const MAX_NETWORK_NODES: usize = 1_024;
/// The maximum number of partitions in a simulated network.
pub const MAX_NETWORK_PARTITIONS: usize = 65_536;
/// The maximum number of lines in a list in an assertion message.
pub const MAX_TEST_LINES: usize = 24;
/// The maximum number of values that a timed-out wait reports.
pub const MAX_WAITED_VALUES: usize = 24;
/// The cut timeout of a test collector. It is long because a debugger or a stalled machine can stop a thread in
/// the middle of an update for a long time.
pub const TEST_CUT_TIMEOUT: Duration = Duration::from_secs(60);
/// The minimum interval between writes of a run artifact. The final result and panics are written
/// immediately.
pub const ARTIFACT_PERIOD: Duration = Duration::from_secs(1);
/// The maximum number of events in a run artifact.
pub const MAX_ARTIFACT_EVENTS: usize = 4_096;
/// The maximum number of memory readings in a run artifact. At one per minute, this covers almost
/// three days.
pub const MAX_ARTIFACT_READINGS: usize = 4_096;
/// The maximum number of facts in a run artifact.
pub const MAX_ARTIFACT_FACTS: usize = 256;
/// The maximum size of one string in a run artifact.
pub const MAX_ARTIFACT_TEXT_BYTES: usize = 1_024;
/// The maximum number of targets per pusher. Each has a thread and may need a file descriptor.
pub const MAX_PUSH_TARGETS: usize = 32;
/// The maximum number of removed series whose final values are waiting to be sent to a target.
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
/// The highest allowed size limit for a target's spool.
pub const MAX_PUSH_SPOOL_BYTES: usize = 1 << 30;
/// The number of bytes by which a spool file may exceed twice the size of its queued payloads
/// before it is compacted.
pub const PUSH_SPOOL_SLACK_BYTES: u64 = 1 << 20;
/// The default timeout for a pusher's final flush.
pub const DEFAULT_PUSH_FLUSH_LIMIT: Duration = Duration::from_secs(5);
/// The default maximum size of a UDP datagram. It fits in an Ethernet frame, even over IPv6 or a
/// tunnel.
pub const DEFAULT_PUSH_DATAGRAM_BYTES: usize = 1432;
/// The number of datagrams that are sent in one burst. A receive buffer of Linux's default size,
/// 208 KiB, holds about fifty.
pub const PUSH_DATAGRAMS_AT_ONCE: usize = 16;
/// The delay between bursts of datagrams. A single-threaded StatsD server processes a burst in a
/// few milliseconds.
pub const PUSH_DATAGRAMS_PAUSE: Duration = Duration::from_millis(10);
/// The maximum size of a request in a line-based format before compression. It fits the default
/// limits of nginx (1 MiB) and InfluxDB 3 (10 MiB).
pub const MAX_PUSH_LINES_BYTES: usize = 1_000_000;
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
/// The maximum length of a PromQL query, in bytes.
pub const MAX_QUERY_BYTES: usize = 64 << 10;
/// The maximum number of operators, calls, parentheses and brackets in a PromQL query, outside of
/// selectors.
pub const MAX_QUERY_OPERATIONS: usize = 1_000;
/// The maximum nesting depth of a PromQL expression. Each level uses stack space.
pub const MAX_QUERY_DEPTH: usize = 100;
/// The maximum compiled size of a regular expression in a PromQL query.
pub const MAX_QUERY_REGEX_BYTES: usize = 1 << 20;
/// The maximum number of regular expressions in the selectors of a PromQL query.
pub const MAX_QUERY_REGEXES: usize = 100;
/// The default timeout for evaluating a PromQL query.
pub const DEFAULT_QUERY_TIME_LIMIT: Duration = Duration::from_secs(30);
/// The default maximum number of samples that a PromQL query may read. Each bucket of a histogram
/// counts.
pub const DEFAULT_QUERY_SAMPLES: u64 = 50_000_000;
/// The default maximum memory for one request, covering all parts of its PromQL queries and the
/// response text.
pub const DEFAULT_QUERY_BYTES: usize = 256 << 20;
/// How often a query that waits for processor time looks whether it still has to, and whether whoever asked is still there.
#[doc(hidden)]
pub const QUERY_WAIT: Duration = Duration::from_millis(20);
/// The default maximum number of points in the result of a PromQL query or subexpression.
pub const DEFAULT_QUERY_POINTS: u64 = 5_000_000;
/// The maximum number of steps in a PromQL range query, as in Prometheus.
pub const MAX_QUERY_STEPS: u64 = 11_000;
/// The maximum number of steps in a subquery. This covers a day at one-second resolution.
pub const MAX_QUERY_SUBSTEPS: u64 = 100_000;
/// The maximum number of tiers in a history.
pub const MAX_HISTORY_TIERS: usize = 4;
/// The minimum step of a history tier.
pub const MIN_HISTORY_STEP: Duration = Duration::from_millis(1);
/// The maximum span of a history tier: ten years.
pub const MAX_HISTORY_SPAN: Duration = Duration::from_secs(10 * 366 * 24 * 60 * 60);
/// The default memory limit of a history, unless a quarter of the control group's limit is less.
pub const DEFAULT_HISTORY_BYTES: usize = 256 << 20;
/// The lowest allowed memory limit of a history.
pub const MIN_HISTORY_BYTES: usize = 64 << 10;
/// The number of rows in a history block. A row is a snapshot in the finest tier and a step in the
/// others. A block is compressed and evicted as a whole.
pub const HISTORY_BLOCK_ROWS: usize = 240;
/// The default disk space limit of a history.
pub const DEFAULT_HISTORY_DISK_BYTES: u64 = 1 << 30;
/// The lowest allowed disk space limit of a history.
pub const MIN_HISTORY_DISK_BYTES: u64 = 256 << 10;
/// How many segments of one size the bound of a history's bytes on disk is divided into.
#[doc(hidden)]
pub const HISTORY_SEGMENTS: u64 = 32;
/// The smallest and the largest size at which a segment of a history ends, unless four times its first row is more.
#[doc(hidden)]
pub const HISTORY_SEGMENT_BYTES: (usize, usize) = (16 << 10, 16 << 20);
/// A history segment is closed once it covers its tier's span divided by this number.
pub const HISTORY_SPAN_SEGMENTS: i64 = 8;
/// The maximum size of one history row on disk.
pub const MAX_HISTORY_RECORD_BYTES: usize = 256 << 20;
/// The maximum number of history rows queued for writing to disk.
pub const MAX_HISTORY_QUEUE_ROWS: usize = 1_024;
/// The maximum size of the history rows queued for writing to disk, not counting the last row.
pub const MAX_HISTORY_QUEUE_BYTES: usize = 32 << 20;
/// The interval at which a history is synced to disk. A power failure can lose this much data.
pub const HISTORY_LOG_SYNC: Duration = Duration::from_secs(5);
/// The delay before a history retries after a failed write to disk.
pub const HISTORY_LOG_RETRY: Duration = Duration::from_secs(5);
/// The minimum length of a gap in a history. Rows do not age during a gap.
///
/// The time between two snapshots is a gap if it exceeds both this value and twice the step of the
/// coarsest tier.
pub const HISTORY_GAP: Duration = Duration::from_secs(5 * 60);
/// How long a reader waits for persisted history that is still being loaded from disk. The
/// application's startup and recording do not wait for it.
pub const HISTORY_PATIENCE: Duration = Duration::from_secs(60);
/// The maximum number of damaged parts of a persisted history that are reported individually.
pub const MAX_HISTORY_DAMAGE: usize = 1_000;
/// The maximum number of rule files that a configuration lists.
pub const MAX_RULE_FILES: usize = 1_000;
/// Generations over which a history packs a closed block's columns: five sixths of those that the block took, within
/// these bounds. A block's packing is over before the next one closes.
#[doc(hidden)]
pub const HISTORY_PACKING_GENERATIONS: (u64, u64) = (200, 3_000);
/// Rows of numbers that wait, at most, before a history gives them to their series' columns.
#[doc(hidden)]
pub const HISTORY_STAGED_ROWS: usize = 32;
/// Generations over which a history compares the histograms of a coarser tier's row: as many as there are until the next,
/// less one, within these bounds.
#[doc(hidden)]
pub const HISTORY_HELD_GENERATIONS: (usize, usize) = (8, 16);
/// Numbers of a history's column that are packed in one piece while their block is open.
#[doc(hidden)]
pub const HISTORY_PIECE_ROWS: usize = 40;
/// Rows of the finest tier over which a history packs what its histograms had when a block began: until then each holds all of
/// a snapshot.
#[doc(hidden)]
pub const HISTORY_SETTLING_ROWS: usize = 48;
/// Generations over which the columns of a block that is too old leave a history.
#[doc(hidden)]
pub const HISTORY_AGING_GENERATIONS: usize = 32;
/// The least work of a generation's packing, in bytes of numbers: small histories are packed within a few generations.
#[doc(hidden)]
pub const HISTORY_PACKING_WORK: usize = 4 << 10;
/// The maximum size of a rule file.
pub const MAX_RULE_FILE_BYTES: usize = 1 << 20;
/// The maximum number of YAML values in a rule file. A value is counted again each time an alias
/// repeats it.
pub const MAX_RULE_FILE_NODES: usize = 100_000;
/// The maximum size of a rule file's text after aliases are expanded and each rule has its group's
/// labels. Expressions count eight times, because each is parsed into a tree.
pub const MAX_RULE_FILE_EXPANDED_BYTES: usize = 16 << 20;
/// The maximum total size of a rule file's compiled regular expressions. Each counts as at least 16
/// KiB.
pub const MAX_RULE_FILE_REGEX_BYTES: usize = 256 << 20;
/// The maximum total size of the expanded text and compiled regular expressions in all rule files
/// of one configuration.
pub const MAX_RULE_FILES_EXPANDED_BYTES: usize = 512 << 20;
/// The maximum nesting depth of a rule file's YAML. Rules need six levels.
pub const MAX_RULE_FILE_DEPTH: usize = 32;
/// The maximum nesting depth of actions and parentheses in a template.
pub const MAX_TEMPLATE_DEPTH: usize = 32;
/// The maximum nesting depth while a template is expanded, including the templates that it calls,
/// which may be recursive.
pub const MAX_TEMPLATE_LEVELS: usize = 4 * MAX_TEMPLATE_DEPTH;
/// The maximum size of an expanded template.
pub const MAX_TEMPLATE_BYTES: usize = 64 << 10;
/// The maximum number of actions, arguments and `range` iterations in one expansion of a template.
pub const MAX_TEMPLATE_STEPS: usize = 100_000;
/// The maximum number of pending and firing alerts per rule, regardless of its group's `limit`.
pub const MAX_RULE_ALERTS: usize = 10_000;
/// The maximum number of series recorded by rules, including `ALERTS` and `ALERTS_FOR_STATE`, that
/// are kept for later rules to read.
pub const MAX_RECORDED_SERIES: usize = 500_000;
/// The maximum memory for the series and samples that rules record. It is also limited to a quarter
/// of the control group's memory limit, and by the memory budget.
pub const MAX_RECORDED_BYTES: usize = 256 << 20;
/// The default time for which the results of recording rules are kept for later rules to read.
pub const DEFAULT_RECORDED_RETENTION: Duration = Duration::from_secs(3_600);
/// How long a resolved alert is retained, as in Prometheus.
pub const RESOLVED_RETENTION: Duration = Duration::from_secs(900);
/// The longest time without an evaluation after which alerts are still restored from saved state,
/// as in Prometheus.
pub const RULE_OUTAGE_TOLERANCE: Duration = Duration::from_secs(3_600);
/// The maximum duration in an alert threshold. It equals the retention of the default history.
pub const MAX_ALERT_TIME: Duration = Duration::from_secs(24 * 3_600);
/// The maximum number of silences.
pub const MAX_SILENCES: usize = 10_000;
/// The number of intervals without a snapshot after which rules are evaluated anyway, at the
/// current time.
pub const RULE_OVERDUE_INTERVALS: u32 = 3;
/// The maximum interval between checks for metrics that a rule refers to but that do not exist.
pub const RULE_METRICS_PERIOD: Duration = Duration::from_secs(15);
/// The interval at which rule state is saved while alerts are changing.
pub const RULE_STATE_PERIOD: Duration = Duration::from_secs(1);
/// The interval at which rule state is saved while alerts are pending or firing but unchanged.
/// After a restart, the saved time shows how long the process was down.
pub const RULE_STATE_REFRESH: Duration = Duration::from_secs(15);
/// The maximum size of a rule state file.
pub const MAX_RULE_STATE_BYTES: usize = 64 << 20;
/// The maximum number of alert changes that are buffered for event streams that reconnect or read
/// slowly.
pub const MAX_RULE_EVENTS: usize = 1_024;
/// The maximum total size of the alert changes that are buffered for event streams.
pub const MAX_RULE_EVENT_BYTES: usize = 4 << 20;
/// The maximum number of concurrent event streams per listener or router.
pub const MAX_HTTP_EVENT_STREAMS: usize = 64;
/// The size of a batch written to an event stream. The last event of a batch may extend beyond it.
pub const HTTP_EVENT_BATCH_BYTES: usize = 64 << 10;
/// The idle time after which an event stream is sent a comment, so that both ends can tell that the
/// connection is alive.
pub const HTTP_EVENT_HEARTBEAT: Duration = Duration::from_secs(15);
/// The maximum number of concurrent dashboard streams per listener.
pub const MAX_HTTP_LIVE_STREAMS: usize = 16;
/// The maximum number of queries and heat maps in one dashboard stream.
pub const MAX_HTTP_LIVE_QUERIES: usize = 200;
/// The maximum number of query results for one point in time that are shared between dashboard
/// viewers.
pub const MAX_HTTP_LIVE_SHARED: usize = 4 * MAX_HTTP_LIVE_QUERIES;
/// The timeout for all queries of one dashboard update together.
pub const HTTP_LIVE_TIME_LIMIT: Duration = Duration::from_secs(5);
/// The minimum interval between dashboard updates. Snapshots that scrapes trigger in between do not
/// cause an update.
pub const HTTP_LIVE_GAP: Duration = Duration::from_millis(500);
/// The minimum interval between dashboard updates when queries are forwarded to a backend.
pub const HTTP_LIVE_BACKEND_GAP: Duration = Duration::from_secs(5);
/// The time without a snapshot after which the dashboard is updated anyway.
pub const HTTP_LIVE_PATIENCE: Duration = Duration::from_secs(2);
/// The maximum number of columns in a heat map.
pub const MAX_HEATMAP_COLUMNS: usize = 1_000;
/// The maximum number of components in a health report, including `metrics` and `other`.
pub const MAX_HEALTH_COMPONENTS: usize = 64;
/// The maximum number of issues in each list of a component in a health report.
pub const MAX_HEALTH_ISSUES: usize = 50;
/// The maximum size of a string in a health report, such as an alert summary, a label value, an
/// expression or a check's message.
pub const MAX_HEALTH_TEXT_BYTES: usize = 1 << 10;
/// The maximum length of a component or check name, in bytes.
pub const MAX_HEALTH_NAME_BYTES: usize = 128;
/// The maximum number of application-defined health checks. Each runs on its own thread, so a check
/// that hangs does not block the others.
pub const MAX_HEALTH_CHECKS: usize = 64;
/// The minimum interval and timeout of a health check.
pub const MIN_HEALTH_INTERVAL: Duration = Duration::from_millis(1);
/// How long a component's series is kept after nothing refers to the component any more.
pub const HEALTH_SERIES_IDLE: Duration = Duration::from_secs(60);
/// The maximum number of endpoints per notifier. Each has its own thread.
///
/// An Alertmanager handler has one endpoint per address, and every other handler has one.
pub const MAX_NOTIFY_ENDPOINTS: usize = 32;
/// The default maximum number of alerts queued for one notifier endpoint, as in Prometheus.
pub const DEFAULT_NOTIFY_QUEUE: usize = 10_000;
/// The highest allowed queue limit for one notifier endpoint.
pub const MAX_NOTIFY_QUEUE: usize = 1_000_000;
/// The maximum number of alerts in one request to Alertmanager, as in Prometheus.
pub const MAX_NOTIFY_BATCH: usize = 64;
/// The maximum number of alerts in one webhook message.
pub const MAX_WEBHOOK_ALERTS: usize = 1_000;
/// The default delay before an alert is sent to Alertmanager again, as in Prometheus.
pub const DEFAULT_NOTIFY_RESEND_DELAY: Duration = Duration::from_secs(60);
/// The default timeout for a notification attempt, from name resolution to the end of the response
/// headers.
pub const DEFAULT_NOTIFY_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The minimum timeout, backoff and delay of a notification handler.
pub const MIN_NOTIFY_TIME: Duration = Duration::from_millis(10);
/// The default backoff after the first failed notification attempt. It doubles after each further
/// failure.
pub const DEFAULT_NOTIFY_RETRY_FIRST: Duration = Duration::from_millis(500);
/// The default maximum backoff between notification attempts. A server can request a longer one.
pub const DEFAULT_NOTIFY_RETRY_LONGEST: Duration = Duration::from_secs(30);
/// The maximum backoff that a notified server can request. An alert that is delayed for longer is
/// of little use.
pub const MAX_NOTIFY_RETRY_AFTER: Duration = Duration::from_secs(300);
/// The maximum size of a server's error message that is kept in a notification handler's status.
pub const MAX_NOTIFY_MESSAGE_BYTES: usize = 512;
/// The maximum size of a log line about an alert.
pub const MAX_NOTIFY_LINE_BYTES: usize = 16 << 10;
/// The default timeout for a notifier's final flush.
pub const DEFAULT_NOTIFY_FLUSH_LIMIT: Duration = Duration::from_secs(5);
/// The maximum number of sources. Each is polled on its own thread, so a source that hangs does not
/// block the others.
pub const MAX_SOURCES: usize = 1_000;
/// The maximum length of a source's name, in bytes.
pub const MAX_SOURCE_NAME_BYTES: usize = 128;
/// The default interval between polls of a source.
pub const DEFAULT_SOURCE_INTERVAL: Duration = Duration::from_secs(15);
/// The default timeout for polling a source, as in Prometheus.
pub const DEFAULT_SOURCE_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The minimum interval and timeout of a source.
pub const MIN_SOURCE_TIME: Duration = Duration::from_millis(1);
/// The maximum interval and timeout of a source.
pub const MAX_SOURCE_TIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The default number of intervals without a completed poll after which a source's series expire. A
/// failed poll ends them immediately, unless the source sets `stale_after`.
pub const SOURCE_STALE_INTERVALS: u32 = 3;
/// Has no effect: a source that fails is polled again at its usual interval.
pub const SOURCE_RETRY_LONGEST: Duration = Duration::from_secs(60);
/// The default maximum number of bytes that a poll reads, after decompression.
pub const DEFAULT_SOURCE_BYTES: usize = 16 << 20;
/// The default maximum number of series per source. Each bucket and quantile counts as a series.
pub const DEFAULT_SOURCE_SERIES: usize = 50_000;
/// How long the series that describe a source are kept after the source is removed.
pub const SOURCE_SERIES_IDLE: Duration = Duration::from_secs(60);
/// The maximum number of bytes of a command's or server's output that are included in an error.
pub const MAX_SOURCE_MESSAGE_BYTES: usize = 512;
/// The maximum number of metrics in a JSON mapping.
pub const MAX_MAPPING_METRICS: usize = 1_000;
/// The maximum number of steps in a path of a JSON mapping.
pub const MAX_MAPPING_STEPS: usize = 32;
/// The default history tiers, as pairs of step and span.
pub const DEFAULT_HISTORY_TIERS: [(Duration, Duration); 2] = [
    (Duration::from_secs(1), Duration::from_secs(15 * 60)),
    (Duration::from_secs(15), Duration::from_secs(24 * 60 * 60)),
];

/// The first characters of `text`, at most `bytes` long.
#[doc(hidden)]
pub fn cut(text: &str, bytes: usize) -> &str {
    let end = (0..=bytes.min(text.len())).rev().find(|&at| text.is_char_boundary(at));
    &text[..end.unwrap_or(0)]
}

const _: () = assert!(
    MAX_HTTP_EVENT_STREAMS < MAX_HTTP_CONNECTIONS,
    "streams of events leave connections for scrapes"
);
const _: () = assert!(
    MAX_HTTP_LIVE_STREAMS < MAX_HTTP_QUERIES && MAX_HTTP_LIVE_QUERIES < MAX_HTTP_PARAMETERS,
    "streams of the live page leave queries for others, and their forms can be read"
);
const _: () = assert!(DEFAULT_REMOTE_WRITE_BYTES <= MAX_REMOTE_WRITE_BYTES);
const _: () = assert!(
    HTTP_LINGER.as_secs() < HTTP_HEADER_TIMEOUT.as_secs()
        && HTTP_HEADER_TIMEOUT.as_secs() < HTTP_WRITE_TIMEOUT.as_secs()
        && HTTP_WRITE_TIMEOUT.as_secs() < HTTP_IDLE_TIMEOUT.as_secs(),
    "the less an HTTP client deserves it, the less time it gets"
);
const _: () = assert!(MAX_HTTP_RENDERS <= MAX_HTTP_PAGES, "the pages of one turn can all be kept");
const _: () = assert!(MAX_STATSD_LINES >= 64, "a line for each octave");
const _: () = assert!(
    MAX_HTTP_PAGES < MAX_HTTP_CONNECTIONS && MAX_HTTP_REFUSALS < MAX_HTTP_CONNECTIONS,
    "those who make trouble are a part of all HTTP connections"
);
const _: () = assert!(
    DEFAULT_PUSH_RETRY_FIRST.as_millis() < DEFAULT_PUSH_RETRY_LONGEST.as_millis()
        && DEFAULT_PUSH_RETRY_LONGEST.as_secs() <= MAX_PUSH_RETRY_AFTER.as_secs(),
    "pauses between attempts to push grow"
);
const _: () = assert!(
    MIN_NOTIFY_TIME.as_millis() < DEFAULT_NOTIFY_RETRY_FIRST.as_millis()
        && DEFAULT_NOTIFY_RETRY_FIRST.as_millis() < DEFAULT_NOTIFY_RETRY_LONGEST.as_millis()
        && DEFAULT_NOTIFY_RETRY_LONGEST.as_secs() <= MAX_NOTIFY_RETRY_AFTER.as_secs(),
    "pauses between attempts to notify grow"
);
const _: () = assert!(MAX_WEBHOOK_ALERTS < DEFAULT_NOTIFY_QUEUE, "a message fits a queue");
const _: () =
    assert!(MAX_PUSH_SPOOL_BYTES < u32::MAX as usize, "lengths in a spool's file are 32 bits wide");
const _: () =
    assert!(HISTORY_BLOCK_ROWS <= u16::MAX as usize, "rows of a block are counted in 16 bits");
const _: () = assert!(
    MAX_HISTORY_RECORD_BYTES <= u32::MAX as usize,
    "lengths of a history's records are 32 bits wide"
);
const _: () = assert!(
    HISTORY_SEGMENT_BYTES.0 as u64 * HISTORY_SEGMENTS / 2 <= MIN_HISTORY_DISK_BYTES,
    "the smallest bound has room for sixteen of the smallest segments"
);
const _: () =
    assert!(HISTORY_PACKING_GENERATIONS.0 < HISTORY_BLOCK_ROWS as u64, "packing keeps up");
const _: () = assert!(
    // An escaped byte is up to six; each event has two texts, each fact too.
    12 * MAX_ARTIFACT_TEXT_BYTES * (MAX_ARTIFACT_EVENTS + MAX_ARTIFACT_FACTS) < MAX_JSON_BYTES,
    "an artifact without its metrics can be read"
);
