//! The engine's limits, what happens when each is reached, and where that is reported.
//!
//! A limit at which data is dropped, or a rule cannot be evaluated, also degrades monitoring: one line is logged when that starts and
//! one when it ends, `/health` lists it under `degraded`, and `tachometer_degradations` counts it. The application stays ready.
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`ARENA_BYTES`] of one thread, or the part of it that is writable so far | updates go to the storage that all threads share, which is slower but loses nothing | `tachometer_overflow_records_total` |
//! | [`ARENA_BYTES`] and [`MAX_SHARDS`], for exemplars | the value is recorded and its exemplar is dropped | `tachometer_dropped_exemplars_total` |
//! | [`MAX_SHARDS`] threads alive at once | further threads record in the shared storage, and [`prepare_thread`](crate::prepare_thread) returns an error | `tachometer_overflow_records_total` |
//! | [`MAX_SCALARS`], [`MAX_HISTOGRAMS`] in the process, and [`SHARED_ARENA_BYTES`] for all possible buckets of its histograms | registration returns [`Error::TooMany`](crate::Error::TooMany); new label values of a family go to its overflow series | the error, `tachometer_overflow_series_records_total` |
//! | [`BATCH_VALUES`] of one [`record_all`](crate::Histogram::record_all) | the remaining values may be in a later snapshot | nowhere: nothing is lost |
//! | the system has no memory for a histogram's buckets | the observation is lost | `tachometer_lost_records_total` |
//! | series of one family ([`DEFAULT_FAMILY_LIMIT`]) | further label sets share the series `overflow="true"` | `tachometer_overflow_series_records_total` |
//! | [`MAX_FAMILY_LIMIT`] that a registry's settings can give, [`MAX_SAMPLE_EVERY`] | an error when they are made; a sampler takes the limit | the error |
//! | [`MAX_LABELS`], [`MAX_NAME_BYTES`], [`MAX_HELP_BYTES`] | registration returns an error that names the limit | the error |
//! | [`MAX_LABEL_VALUE_BYTES`] | an error at registration; a family's value goes to its overflow series | `tachometer_overflow_series_records_total` |
//! | [`DEFAULT_CUT_TIMEOUT`], unless set, for a thread that blocks or spins inside an update or a group | the snapshot is published as incomplete, with every finished update | `tachometer_incomplete_cuts_total` |
//! | [`MAX_PREEMPTION`] beyond that timeout, for a thread that is waiting for a CPU | the same | `tachometer_incomplete_cuts_total` |
//! | [`MAX_STAGED_UPDATES`] of a group that opens during a cut | the group writes its updates directly, and the cut repeats if it overlaps the group; if that keeps happening, the snapshot is incomplete | `tachometer_incomplete_cuts_total` |
//! | [`MAX_STRAGGLERS`] threads that an incomplete snapshot names | the others are only counted | `tachometer_moving_shards_total` |
//! | [`STRAGGLER_SERIES`] for the names of such threads, each kept for [`STRAGGLER_SERIES_IDLE`] after the thread continues | further names share the series `overflow="true"` | `tachometer_overflow_series_records_total` |
//! | [`CALLBACK_TIMEOUT`] for a gauge's callback or one that runs before snapshots | snapshots continue without it, and its gauge is NaN until it returns | `tachometer_degradations` |
//! | [`MAX_BLOCKED_CALLBACKS`] of an engine, or a quarter of that for one metric | the other callbacks of the engine or metric are skipped | `tachometer_degradations` |
//! | [`DEGRADATION_QUIET`] without dropped data, or up to [`DEGRADATION_RELAPSE`] for a problem that keeps returning | monitoring is no longer reported as degraded | the log |
//! | [`CLOCK_TOLERANCE`] that the system's clock is off, for less than [`CLOCK_PATIENCE`] | the engine's time goes on | `tachometer_clock_jumps_total` |
//! | [`CLOCK_SLEW`] that the system's clock is behind | the engine's time steps back, as a tenth slower would take days | `tachometer_clock_off_seconds` |
//! | [`DEFAULT_REQUESTS_BYTES`] of memory for all queries, answers and pages, unless a [`Budget`](crate::Budget) says otherwise | cached scrape responses are dropped, then 503 for whoever asks for more; a part is left to rules, and one to pages | `tachometer_http_requests_total{code="503"}`, `tachometer_kept_bytes` |
//! | [`MIN_BUDGET_MEMORY`], [`MIN_BUDGET_PROCESSOR`] of a budget | applying it returns an error | the error |
//! | a budget of processor time | queries wait, then rules are evaluated and histories get rows less often, each at least every [`LONGEST_STEP`] | `/stats`, `tachometer_processor_seconds_total` |
//! | [`MAX_REJECTED`] refused static handles | further ones share the last entry | `tachometer_rejected_registrations` |
//! | [`METRICS_THREAD_HANDLES`] that a thread remembers (feature `metrics`) | the macro finds the handle in the recorder's own table: slower | nowhere |
//! | [`MAX_OPENRAFT_MARKS`] along a log (features `openraft` and `raft`) | each stands for twice the time: ages and weights within it are less exact | nowhere: nothing is lost |
//! | [`MAX_CONFIG_BYTES`] of a configuration file | it is refused | the error |
//! | [`MAX_SECRET_BYTES`] of a file with a secret, [`MAX_PEM_BYTES`] of a PEM file | it is refused | the error |
//! | [`MIN_DECODED_BYTES`] plus [`MAX_INPUT_EXPANSION`] times its size, at most [`MAX_DECODED_BYTES`], of memory for a backend's response | it is refused | `tachometer_backend_calls_total`, the error |
//! | the same for a source's page, plus [`SOURCE_SERIES_BYTES`] for each series that it may give | the poll fails | `tachometer_source_failures_total` |
//! | [`MAX_SOURCES`], [`MAX_SOURCE_NAME_BYTES`] (feature `source`, as all of the following) | adding one returns an error | the error |
//! | [`MIN_SOURCE_TIME`], [`MAX_SOURCE_TIME`] of intervals and time limits | adding the source returns an error | the error |
//! | [`DEFAULT_SOURCE_TIME_LIMIT`] for a poll, unless set | it has failed; what it still gives counts for nothing, and it is not polled again before it returns | `tachometer_source_failures_total{reason="timeout"}` |
//! | [`DEFAULT_SOURCE_BYTES`] of a poll, unpacked, unless set | it has failed | `tachometer_source_failures_total{reason="too_large"}` |
//! | [`DEFAULT_SOURCE_SERIES`] of a source, unless set | its poll has failed | `tachometer_source_failures_total{reason="too_many_series"}` |
//! | [`MAX_NAME_BYTES`], [`MAX_LABELS`], [`MAX_LABEL_VALUE_BYTES`] of a series that a source gives | the series is left out, for the engine and for receivers | `tachometer_source_left_out_total{reason="invalid"}` |
//! | [`MAX_HELP_BYTES`] of a help that a source gives | the engine shows its beginning | nowhere |
//! | [`SOURCE_STALE_INTERVALS`] without a completed poll, or one failed poll, unless `stale_after` is set | the series of the source end | `tachometer_source_age_seconds` |
//! | [`MAX_MAPPING_METRICS`], [`MAX_MAPPING_STEPS`] of a mapping of JSON | making it returns an error | the error |
//! | [`MAX_SOURCE_MESSAGE_BYTES`] of what a server or command says | an error shows its beginning, or its end | nowhere |
//! | [`MAX_OTLP_ATTRIBUTES`] of a resource or scope, [`MIN_OTLP_BUCKETS`] | `OtlpEncoder`'s setter returns an error that names the limit | the error |
//! | [`DEFAULT_REMOTE_WRITE_BUCKETS`] of a native histogram by remote write, unless set | its buckets become twice as wide until they are few enough; count and sum stay exact | the histogram's `schema` |
//! | [`MAX_OTLP_REQUEST_BYTES`] of a request that a target pushes | the rest goes into another request | `tachometer_push_sent_total` |
//! | [`DEFAULT_OTLP_BUCKETS`] of a histogram's point, unless set | its buckets become twice as wide until they are few enough; count, sum and extremes stay exact | the point's `scale` |
//! | [`MAX_KEPT_BYTES`] of an encoder | further histograms that did not change are encoded again each time | nowhere: the pages are the same |
//! | [`DEFAULT_REMOTE_WRITE_SERIES`], [`DEFAULT_REMOTE_WRITE_BYTES`] of a remote write request | the rest goes into another request | the number of requests |
//! | [`MAX_REMOTE_WRITE_MARKERS`] that a remote write target is still to get | those that ended first are not sent: such series end when the receiver's lookback is over | nowhere |
//! | [`MAX_HTTP_CONNECTIONS`] at once (feature `http`, as all of the following) | further ones get 503 and are closed, or only closed past [`MAX_HTTP_REFUSALS`] | `tachometer_http_connections_refused_total` |
//! | [`MAX_HTTP_HEADER_BYTES`], [`MAX_HTTP_HEADERS`] of a request | 431, and the connection is closed | `tachometer_http_requests_total{code="431"}` |
//! | [`HTTP_HEADER_TIMEOUT`] for a request | 408, and the connection is closed | `tachometer_http_requests_total{code="408"}` |
//! | [`HTTP_IDLE_TIMEOUT`], [`HTTP_WRITE_TIMEOUT`], [`MAX_HTTP_REQUESTS`] of a connection | it is closed | `tachometer_http_connections_closed_total` |
//! | [`MAX_HTTP_FILTERS`] of one scrape | 400 | `tachometer_http_requests_total{code="400"}` |
//! | [`MAX_RECEIVED_BUCKET_LISTS`] lists of bucket bounds from other processes | further histograms are exported with the default bounds | a warning in the log |
//! | [`MAX_ENDED_SUMS`] sums over a label that contain ended series | those without a live series are no longer exported | `tachometer_degradations` |
//! | [`MAX_HTTP_RENDERS`] different pages at once | further scrapes wait for the next turn | – |
//! | [`MAX_HTTP_PAGES`] being sent at once | the connections that still read the oldest are closed | `tachometer_http_connections_closed_total{limit="pages"}` |
//! | [`MAX_HTTP_QUERIES`] queries at once (features `http` and `promql`, as all of the following) | further ones get 503 `unavailable` | `tachometer_http_requests_total{path="/api/v1",code="503"}` |
//! | [`MAX_HTTP_FORM_BYTES`] of a call's body | 413, and the connection is closed | `tachometer_http_requests_total{code="413"}` |
//! | [`MAX_HTTP_PARAMETERS`] of a call | 400 | `tachometer_http_requests_total{code="400"}` |
//! | [`MAX_HTTP_ANSWER_BYTES`] of a call's answer, [`MAX_HTTP_QUERY_ANSWER_BYTES`] of a query's | 422 | `tachometer_http_requests_total{code="422"}` |
//! | [`MAX_HTTP_ENDPOINTS`] of the host's own | an error at `bind` | nowhere: the caller is told |
//! | [`HTTP_LEAVE_PATIENCE`] after a client closed, or its half of the connection | its query ends; whoever still reads gets 503 `canceled` | `tachometer_http_requests_total{path="/api/v1",code="503"}` |
//! | [`HTTP_QUERY_GRACE`] after a query's time limit | 503 `timeout`, and the connection is closed | `tachometer_http_requests_total{path="/api/v1",code="503"}` |
//! | [`HTTP_BACKEND_THREADS`] calls to a query backend at once (feature `backend`, as the following) | further ones wait | nowhere: they are answered |
//! | [`DEFAULT_QUERY_TIME_LIMIT`], [`MAX_HTTP_ANSWER_BYTES`] of a backend's answer, unless set | 503 `timeout`, 422 `execution` | `tachometer_backend_calls_total{outcome="timeout"}`, `{outcome="too_large"}` |
//! | [`MAX_BACKEND_WINDOW_MS`] of samples that are fetched | what is older is not seen | nowhere |
//! | [`MAX_QUANTILES`] of an encoder | an error when it is set up | the error |
//! | [`MAX_INFLUX_KEY_BYTES`], [`MAX_GRAPHITE_PATH_BYTES`] of a series | it goes by its name and a hash of its labels | the tag `collision` |
//! | [`STATSD_DATAGRAM_BYTES`] of a datagram | a datagram ends at a line; a series too long for one goes by its name and a hash of its labels | the tag `collision` |
//! | [`MAX_STATSD_LINES`] of a histogram in one delta | its buckets are combined until they fit | nowhere: counts stay exact |
//! | [`MAX_JSON_BYTES`], [`MAX_JSON_COUNT`] of a page that is read (feature `json`) | an error that says where | the error |
//! | [`MAX_DECODED_BYTES`] of memory for a JSON snapshot, [`MAX_JSON_MEMBERS`] labels of one of its series | it is refused before that memory is allocated | the error |
//! | [`MAX_PUSH_TARGETS`] of a pusher (feature `push`, as all of the following) | starting it returns an error | the error |
//! | [`MAX_PUSH_GONE_SERIES`] that went while a target was away | what further ones had in the end is not sent | `tachometer_push_dropped_total{reason="gone"}` |
//! | a target's spool: [`DEFAULT_PUSH_SPOOL_ENTRIES`], [`DEFAULT_PUSH_SPOOL_BYTES`], at most [`MAX_PUSH_SPOOL_BYTES`] | the oldest payload is dropped | `tachometer_push_dropped_total{reason="full"}` |
//! | a payload larger than its spool | it is dropped | `tachometer_push_dropped_total{reason="too_large"}` |
//! | [`DEFAULT_PUSH_TIME_LIMIT`] for an attempt | it ends, and is made again after a pause of [`DEFAULT_PUSH_RETRY_FIRST`] to [`DEFAULT_PUSH_RETRY_LONGEST`] | `tachometer_push_failures_total{reason="timeout"}` |
//! | [`PUSH_DATAGRAMS_AT_ONCE`] | the next ones follow after [`PUSH_DATAGRAMS_PAUSE`] | `tachometer_push_duration_seconds` |
//! | [`MAX_PUSH_RETRY_AFTER`] that a server asks for | the pause is this long and no longer | `tachometer_push_failures_total{reason="status"}` |
//! | [`MAX_PUSH_RESPONSE_HEAD_BYTES`] of a response's headers, [`MAX_PUSH_RESPONSE_HEADERS`] of a proxy's | the attempt ends, and is made again | `tachometer_push_failures_total{reason="malformed"}` |
//! | [`MAX_PUSH_LINES_BYTES`] of a request in a line-based format | the rest goes into another request | `tachometer_push_sent_total` |
//! | [`MAX_PUSH_RESPONSE_BYTES`] of a response's body | the rest is not read; the status stands | nowhere: nothing is lost |
//! | [`MAX_PUSH_MESSAGE_BYTES`] of what a server says about points that it rejects | the rest of the message is cut off | nowhere: the points are counted |
//! | [`DEFAULT_PUSH_FLUSH_LIMIT`] for the last flush | what is left is dropped, or stays in the spool's file | `tachometer_push_dropped_total{reason="shutdown"}`, and `Flush` |
//! | [`DEFAULT_HISTORY_BYTES`] of a history, or a quarter of the control group's limit, unless set (feature `history`) | retention is shortened; series are refused once they take two thirds, and those that rules read have priority | health, the log, `tachometer_history_dropped_chunks_total`, `tachometer_history_refused_series_total` |
//! | [`HISTORY_GAP`] between two generations of a history | in a longer gap rows do not age | [`Window::longest_gap`](crate::history::Window::longest_gap) |
//! | [`HISTORY_PATIENCE`] to read what a history's directory has | readers have what is there by then | `tachometer_history_log_replay_seconds` |
//! | [`DEFAULT_HISTORY_DISK_BYTES`] of a history's directory, unless set (feature `history`, as the next three) | the oldest segment of the coarsest tier is deleted, then of finer ones | health, the log, `tachometer_history_log_deleted_segments_total{reason="bytes"}` |
//! | [`MAX_HISTORY_QUEUE_ROWS`], [`MAX_HISTORY_QUEUE_BYTES`] that wait for the disk | rows are not written until it has caught up | health, the log, `tachometer_history_log_dropped_rows_total{reason="waiting"}` |
//! | [`MAX_HISTORY_RECORD_BYTES`] of one row | it is not written | health, the log, `tachometer_history_log_dropped_rows_total{reason="failed"}` |
//! | [`MAX_HISTORY_DAMAGE`] reports of damage | further damage is skipped without one | `tachometer_history_log_damaged_segments` |
//! | [`MAX_QUERY_BYTES`], [`MAX_QUERY_OPERATIONS`], [`MAX_QUERY_DEPTH`], [`MAX_QUERY_REGEXES`], [`MAX_QUERY_REGEX_BYTES`] of a PromQL query (feature `promql`, as all of the following) | it is refused | the error |
//! | [`DEFAULT_QUERY_TIME_LIMIT`], [`DEFAULT_QUERY_SAMPLES`], [`DEFAULT_QUERY_BYTES`] of memory for a request, over all of its parts | it ends with an error that says what to ask instead | the error |
//! | [`DEFAULT_QUERY_POINTS`], [`MAX_QUERY_STEPS`], [`MAX_QUERY_SUBSTEPS`] of an evaluation | the same | the error |
//! | [`MAX_RULE_FILES`] of a configuration | it is refused | the error |
//! | [`MAX_RULE_FILE_BYTES`], [`MAX_RULE_FILE_NODES`], [`MAX_RULE_FILE_EXPANDED_BYTES`], [`MAX_RULE_FILE_REGEX_BYTES`], [`MAX_RULE_FILE_DEPTH`], [`MAX_TEMPLATE_DEPTH`] of a rule file (feature `rules`, as all of the following) | it is refused | the error |
//! | [`MAX_RULE_FILES_EXPANDED_BYTES`] of all rule files of a configuration | the configuration is refused | the error |
//! | [`MAX_TEMPLATE_BYTES`], [`MAX_TEMPLATE_STEPS`], [`MAX_TEMPLATE_LEVELS`] of a template's expansion | the text is the error, in its place | the text itself |
//! | [`MAX_RULE_ALERTS`] of one alerting rule | as at its group's `limit`, the alerts that are there stay, new ones are left out, and the rule counts as failed | health, the log, `tachometer_rule_left_out_alerts`, `RuleStatus::failures` |
//! | [`MAX_RECORDED_SERIES`] of all rules together | further series are not kept for later rules; the caller still gets them | health, the log, `Rules::dropped` |
//! | [`MAX_RECORDED_BYTES`] of all rules together | the oldest recorded samples are dropped, and then further series | health, the log |
//! | [`MAX_ALERT_TIME`] of a threshold of alerts | it is refused | the error |
//! | [`MAX_SILENCES`] | a further one is refused | the error |
//! | [`RULE_OVERDUE_INTERVALS`] without a generation (features `rules` and `history`, as all of the following) | rules are evaluated at the clock's time, each interval | `tachometer_rule_overdue_evaluations_total` |
//! | [`RULE_METRICS_PERIOD`] between two looks for the metrics that a rule misses | a metric that comes later ends the note so much later, unless the rule has a result | nowhere: nothing is lost |
//! | [`RULE_STATE_PERIOD`], [`RULE_STATE_REFRESH`] between two writes of the rules' state | it is written later | nowhere: nothing is lost while the process runs |
//! | [`MAX_RULE_STATE_BYTES`] of the rules' state | it is not written; of a file, it is set aside as damaged | `tachometer_rule_state_failures_total` |
//! | [`MAX_RULE_EVENTS`], [`MAX_RULE_EVENT_BYTES`] that are kept for streams of events (feature `http`, as all of the following) | the oldest go; who wanted them is told how many, or is closed if it reads too slowly | `tachometer_http_connections_closed_total{limit="slow"}` |
//! | [`MAX_HTTP_EVENT_STREAMS`] at once | further ones get 503 | `tachometer_http_requests_total{path="/api/v1/events",code="503"}` |
//! | [`HTTP_EVENT_BATCH_BYTES`] for a stream of events at a time | the rest comes when those have gone | nowhere: nothing is lost |
//! | [`HTTP_EVENT_HEARTBEAT`] without an event | the stream has a comment | nowhere |
//! | [`MAX_HTTP_LIVE_STREAMS`] of the live page at once (feature `page`, as all of the following) | further ones get 503 | `tachometer_http_requests_total{path="/api/v1",code="503"}` |
//! | [`MAX_HTTP_LIVE_QUERIES`] of one stream | 400 | `tachometer_http_requests_total{path="/api/v1",code="400"}` |
//! | [`MAX_HTTP_LIVE_SHARED`] answers of one moment that streams share | further ones are evaluated for each stream | nowhere: nothing is lost |
//! | [`HTTP_LIVE_TIME_LIMIT`] for the queries of a tick | those that are left say so in the tick | the tick |
//! | [`HTTP_LIVE_GAP`], [`HTTP_LIVE_BACKEND_GAP`] between two ticks | generations in between have none | nowhere: the next has the newest values |
//! | [`HTTP_LIVE_PATIENCE`] without a generation | there is a tick all the same, which says how old the data are | nowhere |
//! | [`MAX_HEATMAP_COLUMNS`] of a heat map | 400 | `tachometer_http_requests_total{path="/api/v1",code="400"}` |
//! | [`MAX_HEALTH_COMPONENTS`] of a health report (feature `health`, as all of the following) | alerts of further ones count for `other`; a builder's setting is refused | `tachometer_health_left_out{what="components"}`, the report, the error |
//! | [`MAX_HEALTH_ISSUES`] of each list of a component | the worst and oldest are shown; the others count all the same | `tachometer_health_left_out{what="issues"}`, and the report |
//! | [`MAX_HEALTH_TEXT_BYTES`] of a text in it | it is cut, and ends with `…` | the text itself |
//! | [`MAX_HEALTH_CHECKS`], [`MAX_HEALTH_NAME_BYTES`] of a component's or check's name, [`MIN_HEALTH_INTERVAL`] | starting returns an error; an alert's component of a longer name is `other` | the error, the report |
//! | [`MAX_NOTIFY_ENDPOINTS`] of a notifier (feature `notify`, as all of the following) | starting it returns an error | the error |
//! | [`DEFAULT_NOTIFY_QUEUE`] alerts that wait for a handler, unless set | the oldest that say only that alerts resolved are dropped, then the oldest | `tachometer_notify_dropped_total{reason="full"}` |
//! | [`MAX_NOTIFY_BATCH`] alerts of a request to Alertmanager | the rest goes into further requests | nowhere: nothing is lost |
//! | [`MAX_WEBHOOK_ALERTS`] of a webhook's message | changed alerts go into further messages; of others, the message says how many it lacks | `truncatedAlerts` of the message |
//! | [`DEFAULT_NOTIFY_TIME_LIMIT`] for an attempt | it ends, and is made again after a pause of [`DEFAULT_NOTIFY_RETRY_FIRST`] to [`DEFAULT_NOTIFY_RETRY_LONGEST`] | `tachometer_notify_failures_total{reason="timeout"}` |
//! | [`MAX_NOTIFY_RETRY_AFTER`] that a server asks for | the pause is this long and no longer | `tachometer_notify_failures_total{reason="status"}` |
//! | [`MAX_NOTIFY_MESSAGE_BYTES`] of what a server says when it fails | the rest is not read | nowhere: the status stands |
//! | [`MAX_NOTIFY_LINE_BYTES`] of a line in the log | values of labels and annotations after that are left out, and the line ends in `cut=true` | the line itself |
//! | [`DEFAULT_NOTIFY_FLUSH_LIMIT`] for the last flush | what waits is dropped | `tachometer_notify_dropped_total{reason="shutdown"}`, and `notify::Flush` |
//! | [`MIN_LOAD_RATE`], [`MAX_LOAD_RATE`] of a load (feature `testing`, as all of the following) | it is refused | the error |
//! | [`MAX_NETWORK_NODES`], [`MAX_NETWORK_PARTITIONS`] of a test's network | it is refused | the error |
//! | [`MAX_TEST_LINES`] of what an assertion lists | the rest is counted | the message |
//! | [`MAX_WAITED_VALUES`] that a wait in vain tells | those in the middle are left out | the message, `testing::Waited::left_out` |
//! | [`MAX_ARTIFACT_EVENTS`] of a run (features `testing` and `json`, as all of the following) | the first half stays, of the others the latest | `dropped_events` of the artifact |
//! | [`MAX_ARTIFACT_READINGS`] of its memory | every second one goes, but for the first and the latest | nowhere: they lie further apart |
//! | [`MAX_ARTIFACT_FACTS`] | further ones are left out | `dropped_facts` of the artifact |
//! | [`MAX_ARTIFACT_TEXT_BYTES`] of a text in it | it is cut, and ends with `…` | the text itself |
//! | [`MAX_JSON_BYTES`] of an artifact, [`MAX_DECODED_BYTES`] of its metrics in memory | its metrics are left out | `metrics_left_out` of the artifact |
//! | [`ARTIFACT_PERIOD`] between two writes | what came meanwhile goes out with the next | nowhere: nothing is lost, but to a SIGKILL |

pub use tachometer_engine::limits::*;
pub use tachometer_export::limits::*;
pub use tachometer_facade::limits::*;
pub use tachometer_input::limits::*;
pub use tachometer_limits::*;
#[cfg(any(
    feature = "config",
    feature = "http",
    feature = "notify",
    feature = "push",
    feature = "source"
))]
pub use tachometer_net::limits::*;
#[cfg(feature = "push")]
pub use tachometer_push::limits::*;
#[cfg(feature = "rules")]
pub use tachometer_rules::limits::*;
#[cfg(feature = "source")]
pub use tachometer_source::limits::*;
