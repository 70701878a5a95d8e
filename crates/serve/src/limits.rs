//! Limits of the HTTP listener, its API and the dashboard.
//!
//! A *backend* is a remote server to which the listener forwards queries. An *event stream* sends
//! alert changes to a client, and a *dashboard stream* sends query results to one viewer. The
//! limits of dashboard streams have `LIVE` in their names.

use std::time::Duration;

pub use tachometer_support::defaults::{
    HTTP_HEADER_TIMEOUT, MAX_HTTP_CONNECTIONS, MAX_HTTP_HEADER_BYTES, MAX_HTTP_RENDERS,
};

/// The maximum number of connections beyond [`MAX_HTTP_CONNECTIONS`] that are open at once. Such a
/// connection may send a health probe. Any other request is refused, unless a regular connection
/// has closed in the meantime.
pub const MAX_HTTP_REFUSALS: usize = 32;
/// The maximum number of scrape responses that are being sent at once.
///
/// This limits the memory that stalled clients can hold. Scrapes that arrive together share a
/// response.
pub const MAX_HTTP_PAGES: usize = 8;
/// The maximum number of name and label filters in one scrape.
pub const MAX_HTTP_FILTERS: usize = 64;
/// The maximum number of headers in an HTTP request.
pub const MAX_HTTP_HEADERS: usize = 64;
/// The maximum number of requests on one HTTP connection. The connection is then closed, and the
/// client must open another.
pub const MAX_HTTP_REQUESTS: u32 = 1_000;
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
/// The maximum number of queries that one listener has in progress: queued, running, or sending
/// their response. Calls to application-defined endpoints count as queries. Other requests, such as
/// scrapes, do not wait for queries.
pub const MAX_HTTP_QUERIES: usize = 64;
/// The maximum size of a query API request body. It fits a percent-encoded query of
/// `MAX_QUERY_BYTES` and other parameters.
pub const MAX_HTTP_FORM_BYTES: usize = 256 << 10;
/// The maximum number of parameters in a query API request.
pub const MAX_HTTP_PARAMETERS: usize = 256;
/// The maximum size of an API response. It fits 50 series with
/// `MAX_QUERY_STEPS` points each. The result of a PromQL query is
/// limited by [`MAX_HTTP_QUERY_ANSWER_BYTES`] instead.
pub const MAX_HTTP_ANSWER_BYTES: usize = 16 << 20;
/// The maximum size of the response to a PromQL query, which is held in memory only in chunks. The
/// limit fits 200 series with `MAX_QUERY_STEPS` points each.
pub const MAX_HTTP_QUERY_ANSWER_BYTES: usize = 64 << 20;
/// How long a query keeps running after its client appears to have closed the connection. The
/// client may have closed only its sending half and still be waiting for the response.
pub const HTTP_LEAVE_PATIENCE: Duration = Duration::from_secs(1);
/// How long the listener keeps waiting for a query's result after the query's timeout. A query can
/// overrun, because it cannot check its timeout while its data source blocks.
pub const HTTP_QUERY_GRACE: Duration = Duration::from_secs(30);
/// The number of threads per HTTP listener that forward queries to a backend. They spend most of
/// their time waiting.
pub const HTTP_BACKEND_THREADS: usize = 8;
/// The longest time range, in milliseconds, that is fetched from a query backend for local
/// evaluation: ten years.
pub const MAX_BACKEND_WINDOW_MS: i64 = 10 * 366 * 24 * 3_600_000;
/// The default window of `/metrics/aggregated`.
pub const DEFAULT_AGGREGATION_WINDOW: Duration = Duration::from_secs(300);
/// The maximum number of alert changes that are buffered for event streams that reconnect or read
/// slowly.
pub const MAX_RULE_EVENTS: usize = 1_024;
/// The maximum total size of the alert changes that are buffered for event streams.
pub const MAX_RULE_EVENT_BYTES: usize = 4 << 20;
/// The maximum number of concurrent event streams per listener or router.
pub const MAX_HTTP_EVENT_STREAMS: usize = 64;
/// The size of a batch written to an event stream. The last event of a batch may extend beyond it.
pub const HTTP_EVENT_BATCH_BYTES: usize = 64 << 10;
/// The idle time after which an event stream is sent a comment, so that both ends can detect a dead
/// connection.
pub const HTTP_EVENT_HEARTBEAT: Duration = Duration::from_secs(15);
/// The maximum number of concurrent dashboard streams per listener.
pub const MAX_HTTP_LIVE_STREAMS: usize = 16;
/// The maximum number of queries and heat maps in one dashboard stream.
pub const MAX_HTTP_LIVE_QUERIES: usize = 200;
/// The maximum number of query results that are cached for one dashboard update, so that viewers
/// share them.
pub const MAX_HTTP_LIVE_SHARED: usize = 4 * MAX_HTTP_LIVE_QUERIES;
/// The timeout for all queries of one dashboard update together.
pub const HTTP_LIVE_TIME_LIMIT: Duration = Duration::from_secs(5);
/// The minimum interval between dashboard updates. Each new snapshot normally causes an update.
/// This limit keeps additional snapshots, such as those taken for scrapes, from causing more.
pub const HTTP_LIVE_GAP: Duration = Duration::from_millis(500);
/// The minimum interval between dashboard updates when queries are forwarded to a backend.
pub const HTTP_LIVE_BACKEND_GAP: Duration = Duration::from_secs(5);
/// The time without a snapshot after which the dashboard is updated anyway.
pub const HTTP_LIVE_PATIENCE: Duration = Duration::from_secs(2);
/// The maximum number of columns in a heat map.
pub const MAX_HEATMAP_COLUMNS: usize = 1_000;

const _: () = assert!(
    MAX_HTTP_EVENT_STREAMS < MAX_HTTP_CONNECTIONS,
    "event streams must leave connections for scrapes"
);
// A client opens a dashboard stream by sending a form that has one parameter for each query.
const _: () = assert!(
    MAX_HTTP_LIVE_STREAMS < MAX_HTTP_QUERIES && MAX_HTTP_LIVE_QUERIES < MAX_HTTP_PARAMETERS,
    "dashboard streams must leave capacity for queries, and their forms must be accepted"
);
const _: () = assert!(
    HTTP_LINGER.as_secs() < HTTP_HEADER_TIMEOUT.as_secs()
        && HTTP_HEADER_TIMEOUT.as_secs() < HTTP_WRITE_TIMEOUT.as_secs()
        && HTTP_WRITE_TIMEOUT.as_secs() < HTTP_IDLE_TIMEOUT.as_secs(),
    "a client that misbehaves must time out before one that is idle"
);
const _: () = assert!(MAX_HTTP_RENDERS <= MAX_HTTP_PAGES, "all responses of one round must fit");
const _: () = assert!(
    MAX_HTTP_PAGES < MAX_HTTP_CONNECTIONS && MAX_HTTP_REFUSALS < MAX_HTTP_CONNECTIONS,
    "stalled and rejected clients must not take all connections"
);
