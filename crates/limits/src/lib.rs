//! Every limit of the crates above tachometer's engine, in one place: constants, and what must hold between them.
//!
//! What happens at each limit, and where it is counted, is told in the table of `tachometer::limits`. The engine's own limits
//! stand with it (`tachometer_engine::limits`).

use std::num::NonZeroU32;
use std::time::Duration;

/// Handles of each type that a thread remembers for the macros of the `metrics` crate.
pub const METRICS_THREAD_HANDLES: usize = 2_048;
/// Marks along the log of an openraft node (feature `openraft`), 16 KiB: enough for the age and weight of any entry within a
/// two-hundredth of the log.
pub const MAX_OPENRAFT_MARKS: usize = 512;
/// Has no effect: the log of an openraft node is not read at its start. It stays for programs that name it.
pub const OPENRAFT_RESTORE_ENTRIES: u64 = 1_000;
/// Of events that are too many to measure each, one in so many is, unless an operator says otherwise: see
/// `Sampler`.
pub const DEFAULT_SAMPLE_EVERY: NonZeroU32 = NonZeroU32::new(8).unwrap();
/// Bytes of a configuration file.
pub const MAX_CONFIG_BYTES: usize = 1 << 20;
/// Bytes of a file with a password or a token.
pub const MAX_SECRET_BYTES: usize = 1 << 20;
/// Bytes of a PEM file. A system's bundle of certificate authorities has about 220 KB.
pub const MAX_PEM_BYTES: usize = 16 << 20;
/// Bytes that a scraped page or a backend's response may take in memory for each of its own bytes, on top of
/// [`MIN_DECODED_BYTES`].
pub const MAX_INPUT_EXPANSION: usize = 8;
/// Bytes that a scraped page or a backend's response may take in memory, however short it is.
pub const MIN_DECODED_BYTES: usize = 16 << 20;
/// Bytes that a JSON snapshot, a run artifact's metrics or a backend's response may take in memory. A histogram takes 1 KiB (8 KiB
/// with three significant figures) for each power of two in which it has values.
pub const MAX_DECODED_BYTES: usize = 768 << 20;
/// Bytes that a scraped page may take in memory for each series that its source may give, on top of [`MAX_INPUT_EXPANSION`].
pub const SOURCE_SERIES_BYTES: usize = 1 << 10;
/// Attributes of an OTLP resource, and of its scope: OpenTelemetry's own default.
pub const MAX_OTLP_ATTRIBUTES: usize = 128;
/// Buckets of a native histogram by remote write, unless it is set otherwise: the figure that Prometheus's client libraries advise.
pub const DEFAULT_REMOTE_WRITE_BUCKETS: usize = 160;
/// Bytes of one OTLP request, before compression: gRPC servers, OpenTelemetry's collector among them, take 4 MiB unless told otherwise.
pub const MAX_OTLP_REQUEST_BYTES: usize = 4_000_000;
/// Buckets of one point of an OTLP exponential histogram, zeros in between included, unless it is
/// given another limit: what OpenTelemetry's own aggregation takes, so what every receiver expects.
pub const DEFAULT_OTLP_BUCKETS: usize = 160;
/// The smallest limit for them: the coarsest buckets end at 1, with values on both sides of it.
pub const MIN_OTLP_BUCKETS: usize = 2;
/// Bytes of histograms that did not change since they were encoded last, which an encoder of Prometheus protobuf or remote write
/// keeps so as not to encode them again. A native histogram of some hundred buckets has about 1 KiB.
pub const MAX_KEPT_BYTES: usize = 16 << 20;
/// Series of one remote write request unless the encoder is given another limit.
pub const DEFAULT_REMOTE_WRITE_SERIES: usize = 2_000;
/// Bytes of one remote write request, before compression, unless the encoder is given another limit.
pub const DEFAULT_REMOTE_WRITE_BYTES: usize = 1 << 20;
/// The largest number of bytes that can be allowed a remote write request: receivers decode no more.
pub const MAX_REMOTE_WRITE_BYTES: usize = 32 << 20;
/// Staleness markers that were in requests which were given up, and are to be sent again.
pub const MAX_REMOTE_WRITE_MARKERS: usize = 10_000;
/// HTTP connections that are served at once. Each costs a file descriptor and
/// [`MAX_HTTP_HEADER_BYTES`] of memory, and no thread.
pub const MAX_HTTP_CONNECTIONS: usize = 256;
/// HTTP connections over [`MAX_HTTP_CONNECTIONS`] that are being told so at once.
pub const MAX_HTTP_REFUSALS: usize = 32;
/// Different pages that HTTP clients are being sent at once, which bounds the memory that clients
/// who do not read can hold. Scrapes that arrive together share a page.
pub const MAX_HTTP_PAGES: usize = 8;
/// Different pages (format, coding, filter) that the HTTP listener makes before it looks at its
/// connections again, unless told otherwise. Whoever wants another one waits for the next turn.
pub const MAX_HTTP_RENDERS: usize = 4;
/// Names and labels by which one scrape may choose its series.
pub const MAX_HTTP_FILTERS: usize = 64;
/// Bytes of an HTTP request: its first line and its headers.
pub const MAX_HTTP_HEADER_BYTES: usize = 8 << 10;
/// Headers of an HTTP request.
pub const MAX_HTTP_HEADERS: usize = 64;
/// Requests that one HTTP connection may make; then it is closed and the client opens another.
pub const MAX_HTTP_REQUESTS: u32 = 1_000;
/// From an HTTP request's first byte (a connection's first one: from its acceptance) to its last.
pub const HTTP_HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an HTTP connection may stay without a request: longer than the usual scrape intervals,
/// so that a scraper keeps its connection.
pub const HTTP_IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// How long an HTTP client may take to read one response.
pub const HTTP_WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a closing HTTP connection waits for the client to read the last response and to close.
pub const HTTP_LINGER: Duration = Duration::from_secs(1);
/// How long the HTTP listener leaves new connections waiting when the process has no file
/// descriptor for them.
pub const HTTP_ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Threads that evaluate queries for one HTTP listener, beside the one that serves.
pub const HTTP_QUERY_THREADS: usize = 2;
/// Endpoints of the host's own at one listener.
pub const MAX_HTTP_ENDPOINTS: usize = 64;
/// Queries, and calls of endpoints of the host's own, that wait, are evaluated or are being sent at once, for one HTTP listener. Others do
/// not wait for them.
pub const MAX_HTTP_QUERIES: usize = 64;
/// Bytes of the body of a call of the query API: a query of [`MAX_QUERY_BYTES`], percent-encoded, and room beside it.
pub const MAX_HTTP_FORM_BYTES: usize = 256 << 10;
/// Parameters of a call of the query API.
pub const MAX_HTTP_PARAMETERS: usize = 256;
/// Bytes of an answer of the query API: [`MAX_QUERY_STEPS`] points each of 50 series.
pub const MAX_HTTP_ANSWER_BYTES: usize = 16 << 20;
/// Bytes of the answer to a PromQL query, of which only pieces are in memory: [`MAX_QUERY_STEPS`] points each of 200 series.
pub const MAX_HTTP_QUERY_ANSWER_BYTES: usize = 64 << 20;
/// How long a query goes on whose client has closed the connection: it may have closed its half alone, and wait for the answer.
pub const HTTP_LEAVE_PATIENCE: Duration = Duration::from_secs(1);
/// How long after its time limit a query's client still waits for the answer: a source may be slow to say anything at all.
pub const HTTP_QUERY_GRACE: Duration = Duration::from_secs(30);
/// Threads that hand queries on to a backend for one HTTP listener: they wait more than they work.
pub const HTTP_BACKEND_THREADS: usize = 8;
/// How long a connection to a query backend is kept without a call.
pub const BACKEND_IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest window, in milliseconds, that is fetched of a query backend to be evaluated here: ten years.
pub const MAX_BACKEND_WINDOW_MS: i64 = 10 * 366 * 24 * 3_600_000;
/// The window of `/metrics/aggregated`, unless asked for another one.
pub const DEFAULT_AGGREGATION_WINDOW: Duration = Duration::from_secs(300);
/// Quantiles that an encoder shows of each histogram.
pub const MAX_QUANTILES: usize = 32;
/// Bytes of a measurement and its tags in the Influx line protocol; InfluxDB takes 65,535.
pub const MAX_INFLUX_KEY_BYTES: usize = 65_000;
/// Bytes of a name and its tags for Graphite; carbon closes a connection after a line of 16,384.
pub const MAX_GRAPHITE_PATH_BYTES: usize = 16_000;
/// Bytes of a StatsD datagram unless told otherwise: what an Ethernet frame of 1,500 carries, with room for tunnels.
pub const STATSD_DATAGRAM_BYTES: usize = 1_432;
/// The smallest limit of a StatsD datagram: the longest name, a hash, a value and a rate have room in it.
pub const MIN_STATSD_DATAGRAM_BYTES: usize = 512;
/// Lines that one histogram becomes in one StatsD delta.
pub const MAX_STATSD_LINES: usize = 128;
/// Bytes of a JSON page that is read.
pub const MAX_JSON_BYTES: usize = 64 << 20;
/// Labels of one series in a JSON snapshot, and facts of a run artifact that is read.
pub const MAX_JSON_MEMBERS: usize = 1 << 16;
/// JSON values of a response with health, alerts or bundles that `tacho top` reads.
pub const MAX_TOP_RESPONSE_VALUES: usize = 1 << 20;
/// Bytes that `tacho open` unpacks from an archive, however small it is: twice [`DEFAULT_HISTORY_DISK_BYTES`].
pub const MIN_ARCHIVE_BYTES: u64 = 2 * DEFAULT_HISTORY_DISK_BYTES;
/// Bytes that `tacho open` unpacks for each byte of an archive, if that is more than [`MIN_ARCHIVE_BYTES`].
pub const MAX_ARCHIVE_EXPANSION: u64 = 64;
/// Bytes that `tacho open` unpacks from any archive.
pub const MAX_ARCHIVE_BYTES: u64 = 16 << 30;
/// Entries of an archive.
pub const MAX_ARCHIVE_ENTRIES: usize = 1 << 14;
/// Bytes of the headers of one entry of an archive, its name included.
pub const MAX_ARCHIVE_HEADER_BYTES: u64 = 1 << 20;
/// Operations a second of a load: one in 11 days.
pub const MIN_LOAD_RATE: f64 = 1e-6;
/// Operations a second of a load: one a nanosecond.
pub const MAX_LOAD_RATE: f64 = 1e9;
/// Nodes of a test's network.
pub const MAX_NETWORK_NODES: usize = 1_024;
/// Partitions of a test's network.
pub const MAX_NETWORK_PARTITIONS: usize = 65_536;
/// Lines of a list in a message of an assertion: what one reads.
pub const MAX_TEST_LINES: usize = 24;
/// Values that a wait in vain tells.
pub const MAX_WAITED_VALUES: usize = 24;
/// How long the cuts of a test's collector wait: as long as a busy machine may leave another test's thread without a processor in
/// the middle of a record.
pub const TEST_CUT_TIMEOUT: Duration = Duration::from_secs(60);
/// The time between two writes of a run's artifact. What it says at its end, and of a panic, is written at once.
pub const ARTIFACT_PERIOD: Duration = Duration::from_secs(1);
/// Events of a run's artifact.
pub const MAX_ARTIFACT_EVENTS: usize = 4_096;
/// Readings of the process's memory in a run's artifact: one a minute for almost three days.
pub const MAX_ARTIFACT_READINGS: usize = 4_096;
/// Facts of a run's artifact.
pub const MAX_ARTIFACT_FACTS: usize = 256;
/// Bytes of one text of a run's artifact.
pub const MAX_ARTIFACT_TEXT_BYTES: usize = 1_024;
/// Targets of one pusher. Each may need a descriptor, and a thread while its host's name is looked up.
pub const MAX_PUSH_TARGETS: usize = 32;
/// Series that went, of which a target is still to get what they had in the end.
pub const MAX_PUSH_GONE_SERIES: usize = 10_000;
/// How often a target is pushed to unless it is told otherwise.
pub const DEFAULT_PUSH_INTERVAL: Duration = Duration::from_secs(10);
/// The shortest interval and time limit that a push target accepts.
pub const MIN_PUSH_INTERVAL: Duration = Duration::from_millis(10);
/// How long an attempt to push may take, from the look-up of the name to the last byte of the
/// response.
pub const DEFAULT_PUSH_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The pause after a first attempt that failed; it doubles with each further one.
pub const DEFAULT_PUSH_RETRY_FIRST: Duration = Duration::from_millis(500);
/// The longest pause between attempts, unless the server asks for a longer one.
pub const DEFAULT_PUSH_RETRY_LONGEST: Duration = Duration::from_secs(30);
/// The longest pause that a server can ask for.
pub const MAX_PUSH_RETRY_AFTER: Duration = Duration::from_secs(3600);
/// Payloads that wait for one target: an hour of them at the default interval.
pub const DEFAULT_PUSH_SPOOL_ENTRIES: usize = 360;
/// Bytes that wait for one target.
pub const DEFAULT_PUSH_SPOOL_BYTES: usize = 16 << 20;
/// The most bytes that a target's spool can be given.
pub const MAX_PUSH_SPOOL_BYTES: usize = 1 << 30;
/// Bytes of settled payloads that a spool's file may hold beside as many bytes as wait.
pub const PUSH_SPOOL_SLACK_BYTES: u64 = 1 << 20;
/// How long the last flush may take.
pub const DEFAULT_PUSH_FLUSH_LIMIT: Duration = Duration::from_secs(5);
/// Bytes of a UDP datagram: what an Ethernet frame carries over IPv6 or a tunnel.
pub const DEFAULT_PUSH_DATAGRAM_BYTES: usize = 1432;
/// Datagrams that are sent at once: a receiver's buffer, 208 KiB on Linux unless told otherwise, holds some fifty.
pub const PUSH_DATAGRAMS_AT_ONCE: usize = 16;
/// The pause after them: a StatsD server on one thread reads what they carry in a few milliseconds.
pub const PUSH_DATAGRAMS_PAUSE: Duration = Duration::from_millis(10);
/// Bytes that are read from one target before the others have their turn.
pub const PUSH_TURN_BYTES: usize = 256 << 10;
/// Bytes of the head of a response to a push.
pub const MAX_PUSH_RESPONSE_HEAD_BYTES: usize = 16 << 10;
/// Headers of a response to a push.
pub const MAX_PUSH_RESPONSE_HEADERS: usize = 64;
/// Bytes of a response's body that are kept for the protocol to look at.
pub const MAX_PUSH_RESPONSE_BYTES: usize = 64 << 10;
/// Bytes of what a server says about points that it rejects that are kept for the target's status.
pub const MAX_PUSH_MESSAGE_BYTES: usize = 1 << 10;
/// Bytes of a PromQL query.
pub const MAX_QUERY_BYTES: usize = 64 << 10;
/// Operators, calls, parentheses and brackets of a PromQL query, outside of selectors.
pub const MAX_QUERY_OPERATIONS: usize = 1_000;
/// How deep a PromQL query's expressions may nest: each level takes some of the stack.
pub const MAX_QUERY_DEPTH: usize = 100;
/// Bytes of a regular expression of a PromQL query, once compiled.
pub const MAX_QUERY_REGEX_BYTES: usize = 1 << 20;
/// Regular expressions in the selectors of a PromQL query.
pub const MAX_QUERY_REGEXES: usize = 100;
/// How long the evaluation of a PromQL query may take, unless told otherwise.
pub const DEFAULT_QUERY_TIME_LIMIT: Duration = Duration::from_secs(30);
/// Samples that the evaluation of a PromQL query may touch, unless told otherwise. A histogram counts by its buckets.
pub const DEFAULT_QUERY_SAMPLES: u64 = 50_000_000;
/// Bytes of memory that a request may take for its PromQL queries, over all of their parts, and for the text of the answer, unless told
/// otherwise.
pub const DEFAULT_QUERY_BYTES: usize = 256 << 20;
/// How often a query that waits for processor time looks whether it still has to, and whether whoever asked is still there.
#[doc(hidden)]
pub const QUERY_WAIT: Duration = Duration::from_millis(20);
/// Points that a PromQL query, or a part of it, may result in, unless told otherwise.
pub const DEFAULT_QUERY_POINTS: u64 = 5_000_000;
/// Steps of a PromQL range query, as Prometheus has it.
pub const MAX_QUERY_STEPS: u64 = 11_000;
/// Steps of a subquery: a day by the second.
pub const MAX_QUERY_SUBSTEPS: u64 = 100_000;
/// Tiers that a history can have.
pub const MAX_HISTORY_TIERS: usize = 4;
/// The shortest step of a history's tier.
pub const MIN_HISTORY_STEP: Duration = Duration::from_millis(1);
/// The longest span of a history's tier: ten years.
pub const MAX_HISTORY_SPAN: Duration = Duration::from_secs(10 * 366 * 24 * 60 * 60);
/// Bytes that a history may take unless told otherwise.
pub const DEFAULT_HISTORY_BYTES: usize = 256 << 20;
/// The smallest bound on a history's bytes.
pub const MIN_HISTORY_BYTES: usize = 64 << 10;
/// Rows of one block of a history: generations in the finest tier, steps in the others. A block is packed, and leaves,
/// as a whole.
pub const HISTORY_BLOCK_ROWS: usize = 240;
/// Bytes that a history may take on disk unless told otherwise.
pub const DEFAULT_HISTORY_DISK_BYTES: u64 = 1 << 30;
/// The smallest bound on a history's bytes on disk.
pub const MIN_HISTORY_DISK_BYTES: u64 = 256 << 10;
/// How many segments of one size the bound of a history's bytes on disk is divided into.
#[doc(hidden)]
pub const HISTORY_SEGMENTS: u64 = 32;
/// The smallest and the largest size at which a segment of a history ends, unless four times its first row is more.
#[doc(hidden)]
pub const HISTORY_SEGMENT_BYTES: (usize, usize) = (16 << 10, 16 << 20);
/// The part of its tier's span (one in so many) after which a segment of a history ends.
pub const HISTORY_SPAN_SEGMENTS: i64 = 8;
/// Bytes of one row of a history on disk.
pub const MAX_HISTORY_RECORD_BYTES: usize = 256 << 20;
/// Rows of a history that may wait for the disk.
pub const MAX_HISTORY_QUEUE_ROWS: usize = 1_024;
/// Bytes of rows that may wait for the disk, but for the last one.
pub const MAX_HISTORY_QUEUE_BYTES: usize = 32 << 20;
/// How often what was written of a history is synced: what a loss of power may cost.
pub const HISTORY_LOG_SYNC: Duration = Duration::from_secs(5);
/// How long after the disk refused a row of a history the next attempt is made.
pub const HISTORY_LOG_RETRY: Duration = Duration::from_secs(5);
/// More than this between two generations of a history, and more than twice its coarsest tier's step, is a gap: rows do not age in it.
pub const HISTORY_GAP: Duration = Duration::from_secs(5 * 60);
/// How long who reads a history waits for its past, while that is still being read from the disk. The host never does.
pub const HISTORY_PATIENCE: Duration = Duration::from_secs(60);
/// Damaged parts of a history on disk that are told one by one.
pub const MAX_HISTORY_DAMAGE: usize = 1_000;
/// Rule files that a configuration names.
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
/// The part of a history's bytes (one in so many) that it may take besides, to remember the series of names that queries ask for; and as
/// much for what windows of histograms came to.
#[doc(hidden)]
pub const HISTORY_KNOWN_PART: usize = 64;
/// The least work of a generation's packing, in bytes of numbers: small histories are packed within a few generations.
#[doc(hidden)]
pub const HISTORY_PACKING_WORK: usize = 4 << 10;
/// Bytes of a rule file.
pub const MAX_RULE_FILE_BYTES: usize = 1 << 20;
/// Values of a rule file's YAML, those that its aliases repeat counted each time.
pub const MAX_RULE_FILE_NODES: usize = 100_000;
/// Bytes of a rule file's text once aliases are expanded and each rule has its group's labels. Expressions count eight times,
/// because each is parsed into a tree.
pub const MAX_RULE_FILE_EXPANDED_BYTES: usize = 16 << 20;
/// Bytes of a rule file's compiled regular expressions. Each counts as at least 16 KiB.
pub const MAX_RULE_FILE_REGEX_BYTES: usize = 256 << 20;
/// Bytes of expanded text and compiled regular expressions in all rule files of one configuration.
pub const MAX_RULE_FILES_EXPANDED_BYTES: usize = 512 << 20;
/// How deep a rule file's YAML may nest; rules need six levels.
pub const MAX_RULE_FILE_DEPTH: usize = 32;
/// How deep actions and parentheses of a template may nest.
pub const MAX_TEMPLATE_DEPTH: usize = 32;
/// How deep they may nest while it is expanded, with those of the templates that it calls, which may call themselves.
pub const MAX_TEMPLATE_LEVELS: usize = 4 * MAX_TEMPLATE_DEPTH;
/// Bytes that a template may expand to.
pub const MAX_TEMPLATE_BYTES: usize = 64 << 10;
/// Actions, arguments and turns of `range` in one expansion of a template.
pub const MAX_TEMPLATE_STEPS: usize = 100_000;
/// Alerts that one rule may have, pending and firing, whatever its group's `limit` says.
pub const MAX_RULE_ALERTS: usize = 10_000;
/// Series that rules record, `ALERTS` and `ALERTS_FOR_STATE` among them, that are kept for later rules.
pub const MAX_RECORDED_SERIES: usize = 100_000;
/// How long what rules record is kept for later rules, unless told otherwise.
pub const DEFAULT_RECORDED_RETENTION: Duration = Duration::from_secs(3_600);
/// How long an alert that resolved is remembered, as Prometheus has it.
pub const RESOLVED_RETENTION: Duration = Duration::from_secs(900);
/// After how long without an evaluation the alerts of a saved state are no longer taken up, as Prometheus has it.
pub const RULE_OUTAGE_TOLERANCE: Duration = Duration::from_secs(3_600);
/// The longest time that a threshold of an alert configuration may have: the default history reaches no further back.
pub const MAX_ALERT_TIME: Duration = Duration::from_secs(24 * 3_600);
/// Silences at a time.
pub const MAX_SILENCES: usize = 10_000;
/// Intervals without a generation after which rules are evaluated all the same, at the clock's time.
pub const RULE_OVERDUE_INTERVALS: u32 = 3;
/// How often, at least, rules look for metrics that are not there.
pub const RULE_METRICS_PERIOD: Duration = Duration::from_secs(15);
/// How often the state of rules is written while alerts change.
pub const RULE_STATE_PERIOD: Duration = Duration::from_secs(1);
/// How often it is written while alerts are pending or fire and nothing changes: it says how long the process was away.
pub const RULE_STATE_REFRESH: Duration = Duration::from_secs(15);
/// Bytes of a file with the state of rules.
pub const MAX_RULE_STATE_BYTES: usize = 64 << 20;
/// Changes of alerts that are kept for streams of events that come back, or read slowly.
pub const MAX_RULE_EVENTS: usize = 1_024;
/// Bytes of changes of alerts that are kept so.
pub const MAX_RULE_EVENT_BYTES: usize = 4 << 20;
/// Streams of events at once, of one listener or router.
pub const MAX_HTTP_EVENT_STREAMS: usize = 64;
/// Bytes that a stream of events is given at a time; one more event may begin below it.
pub const HTTP_EVENT_BATCH_BYTES: usize = 64 << 10;
/// After how long without an event a stream has a comment, so that both ends see that the other is there.
pub const HTTP_EVENT_HEARTBEAT: Duration = Duration::from_secs(15);
/// Streams of the live page at once, of one listener.
pub const MAX_HTTP_LIVE_STREAMS: usize = 16;
/// Queries and heat maps of one stream of the live page.
pub const MAX_HTTP_LIVE_QUERIES: usize = 200;
/// Answers of one moment that viewers of the live page share.
pub const MAX_HTTP_LIVE_SHARED: usize = 4 * MAX_HTTP_LIVE_QUERIES;
/// How long the queries of one tick of the live page may take together.
pub const HTTP_LIVE_TIME_LIMIT: Duration = Duration::from_secs(5);
/// The shortest time between two ticks of the live page: generations that scrapes ask for in between have none.
pub const HTTP_LIVE_GAP: Duration = Duration::from_millis(500);
/// The same, where each query goes to a backend.
pub const HTTP_LIVE_BACKEND_GAP: Duration = Duration::from_secs(5);
/// After how long without a generation the live page gets a tick all the same.
pub const HTTP_LIVE_PATIENCE: Duration = Duration::from_secs(2);
/// Columns of a heat map.
pub const MAX_HEATMAP_COLUMNS: usize = 1_000;
/// Components of a health report, `metrics` and `other` among them.
pub const MAX_HEALTH_COMPONENTS: usize = 64;
/// Issues that each list of a component has in a health report.
pub const MAX_HEALTH_ISSUES: usize = 50;
/// Bytes of a text in a health report: an alert's summary, a label's value, an expression, what a check says.
pub const MAX_HEALTH_TEXT_BYTES: usize = 1 << 10;
/// Bytes of the name of a component, or of a check.
pub const MAX_HEALTH_NAME_BYTES: usize = 128;
/// Checks of the host. Each has a thread, so that one that hangs holds up no other.
pub const MAX_HEALTH_CHECKS: usize = 64;
/// The shortest interval and time limit of a check.
pub const MIN_HEALTH_INTERVAL: Duration = Duration::from_millis(1);
/// How long the series of a component stays that nobody names any more.
pub const HEALTH_SERIES_IDLE: Duration = Duration::from_secs(60);
/// Endpoints of one notifier: each handler is one, one of Alertmanagers as many as it has addresses. Each has a thread.
pub const MAX_NOTIFY_ENDPOINTS: usize = 32;
/// Alerts that wait for one endpoint of a notifier, as many as Prometheus keeps.
pub const DEFAULT_NOTIFY_QUEUE: usize = 10_000;
/// The most alerts that can be allowed to wait for one endpoint of a notifier.
pub const MAX_NOTIFY_QUEUE: usize = 1_000_000;
/// Alerts of one request to Alertmanager, as Prometheus has it.
pub const MAX_NOTIFY_BATCH: usize = 64;
/// Alerts of one message to a webhook.
pub const MAX_WEBHOOK_ALERTS: usize = 1_000;
/// After how long Alertmanager is told again of an alert, unless told otherwise, as Prometheus does.
pub const DEFAULT_NOTIFY_RESEND_DELAY: Duration = Duration::from_secs(60);
/// How long an attempt to notify may take, from the look-up of the name to the end of the answer's head.
pub const DEFAULT_NOTIFY_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The shortest time limit, pause and delay that a handler of notifications accepts.
pub const MIN_NOTIFY_TIME: Duration = Duration::from_millis(10);
/// The pause after a first attempt to notify that failed; it doubles with each further one.
pub const DEFAULT_NOTIFY_RETRY_FIRST: Duration = Duration::from_millis(500);
/// The longest pause between attempts to notify, unless the server asks for a longer one.
pub const DEFAULT_NOTIFY_RETRY_LONGEST: Duration = Duration::from_secs(30);
/// The longest pause that a server which is notified can ask for: whoever waits longer for an alert has no alert.
pub const MAX_NOTIFY_RETRY_AFTER: Duration = Duration::from_secs(300);
/// Bytes of what a server says when it does not take a notification that are kept for the handler's status.
pub const MAX_NOTIFY_MESSAGE_BYTES: usize = 512;
/// Bytes of a line in the log about an alert.
pub const MAX_NOTIFY_LINE_BYTES: usize = 16 << 10;
/// How long the last flush of notifications may take.
pub const DEFAULT_NOTIFY_FLUSH_LIMIT: Duration = Duration::from_secs(5);
/// Sources at a time. Each has a thread, so that one that hangs holds up no other.
pub const MAX_SOURCES: usize = 1_000;
/// Bytes of a source's name.
pub const MAX_SOURCE_NAME_BYTES: usize = 128;
/// From one poll of a source to the next, unless told otherwise.
pub const DEFAULT_SOURCE_INTERVAL: Duration = Duration::from_secs(15);
/// How long a poll of a source may take, unless told otherwise, as Prometheus has it.
pub const DEFAULT_SOURCE_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The shortest interval and time limit of a source.
pub const MIN_SOURCE_TIME: Duration = Duration::from_millis(1);
/// The longest interval and time limit of a source.
pub const MAX_SOURCE_TIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// Intervals without a good poll after which the series of a source end.
pub const SOURCE_STALE_INTERVALS: u32 = 3;
/// The longest pause after polls that failed, unless the interval is longer: eight intervals, and at most this.
pub const SOURCE_RETRY_LONGEST: Duration = Duration::from_secs(60);
/// Bytes that a poll of a source may read, after unpacking, unless told otherwise.
pub const DEFAULT_SOURCE_BYTES: usize = 16 << 20;
/// Series that a source may give, each bucket and quantile counted, unless told otherwise.
pub const DEFAULT_SOURCE_SERIES: usize = 50_000;
/// How long the series about a source stay after it was removed.
pub const SOURCE_SERIES_IDLE: Duration = Duration::from_secs(60);
/// Bytes of what a command says, or a server, that are kept for an error.
pub const MAX_SOURCE_MESSAGE_BYTES: usize = 512;
/// Metrics of a mapping of JSON.
pub const MAX_MAPPING_METRICS: usize = 1_000;
/// Steps of a path in a mapping of JSON.
pub const MAX_MAPPING_STEPS: usize = 32;
/// Tiers of a history unless told otherwise, each with its step and its span.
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
