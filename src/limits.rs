//! The limits of tachometer, what happens when each is reached, and where that is reported.
//!
//! If reaching a limit drops data or prevents a rule's evaluation, monitoring counts as degraded.
//! One line is logged when the degradation starts and one when it ends, `/health` lists it under
//! `degraded`, and `tachometer_degradations` counts it. The application's readiness is unaffected.
//!
//! A limit whose name starts with `DEFAULT_` can be configured. In the tables, "An error" means
//! that the caller receives an error that names the limit. A limit of an optional component needs
//! that component's feature.
//!
//! The tables use these terms:
//!
//! - A *family* is a metric with one series for each set of label values. Its *overflow series*,
//!   which have the label `overflow="true"`, take the updates for label values beyond its limits.
//! - A *group* in the first table is a set of updates that [`group`](fn@crate::group) puts into one
//!   snapshot.
//! - A *cut* is the step of a snapshot that reads a consistent state from all threads.
//! - A *spool* is a push target's queue of unsent payloads.
//! - A *tier* is one resolution of the history, and a *row* holds a tier's samples for one time.
//!
//! # Recording and snapshots
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`ARENA_BYTES`] of one thread, or the part of it that is writable so far | Updates go to the storage that all threads share, which is slower but loses nothing. | `tachometer_overflow_records_total` |
//! | [`ARENA_BYTES`] and [`MAX_SHARDS`], when a value has an exemplar | The value is recorded and its exemplar is dropped. | `tachometer_dropped_exemplars_total` |
//! | [`MAX_SHARDS`] live threads | Further threads record in the shared storage, and [`prepare_thread`](crate::prepare_thread) returns an error. | `tachometer_overflow_records_total` |
//! | [`MAX_SCALARS`] and [`MAX_HISTOGRAMS`] per process, and [`SHARED_ARENA_BYTES`] for all possible buckets of its histograms | Registration returns [`Error::TooMany`](crate::Error::TooMany). New label values of a family go to its overflow series. A float histogram that lacks only HDR buckets has exact counts at its bounds, but no recent quantiles. | An error, `tachometer_overflow_series_records_total` |
//! | 1,024 series of which one thread has owned timers, owned operations or requests open, or fewer if they collide in its table | Further ones use a reference count that threads share, which is slower but loses nothing. | The log |
//! | [`BATCH_VALUES`] per [`record_all`](crate::Histogram::record_all) | The remaining values may appear in a later snapshot. | – |
//! | The system has no memory for a histogram's buckets | The observation is lost. | `tachometer_lost_records_total` |
//! | [`DEFAULT_FAMILY_LIMIT`] series per family, or [`DEFAULT_FAMILY_LABEL_BYTES`] of label values under that limit | Further label sets share series with `overflow="true"`, which keep the labels that are enums or booleans. Gauges and the totals of `advance_to` are dropped. | `tachometer_overflow_series_records_total` |
//! | [`LARGE_FAMILY_SERIES`] in a family with the default limit | The family keeps growing. | A log line, which names the label with the most values |
//! | [`MAX_OVERFLOW_SERIES`] that keep labels, per family | Further updates go to an overflow series that keeps no label. | `tachometer_overflow_series_records_total` |
//! | [`MAX_FAMILY_LIMIT`] and [`MAX_SAMPLE_EVERY`] in a registry's settings | The settings are rejected. A sampler uses the limit instead. | An error |
//! | [`MAX_LABELS`], [`MAX_NAME_BYTES`], [`MAX_HELP_BYTES`] | Registration fails. | An error |
//! | [`MAX_BUCKETS`], or [`MAX_ADAPTER_BUCKETS`] in an adapter | Registration fails. | An error |
//! | [`MAX_LABEL_VALUE_BYTES`] | Registration fails. A family records in its overflow series instead. | An error, `tachometer_overflow_series_records_total` |
//! | [`MAX_REJECTED`] rejected static handles | Further handles share the last entry. | `tachometer_rejected_registrations` |
//! | [`DEFAULT_CUT_TIMEOUT`] for a thread that blocks or spins inside an update or a group | The snapshot is published as incomplete, with every finished update. | `tachometer_incomplete_cuts_total` |
//! | [`MAX_PREEMPTION`] beyond that timeout, for a thread that is waiting for a CPU | The snapshot is published as incomplete. | `tachometer_incomplete_cuts_total` |
//! | [`MAX_STAGED_UPDATES`] of a group that opens during a cut | The group writes its updates directly, and the cut repeats if it overlaps the group. If that keeps happening, the snapshot is incomplete. | `tachometer_incomplete_cuts_total` |
//! | [`MAX_STRAGGLERS`] threads named by an incomplete snapshot | Further threads are only counted. | `tachometer_moving_shards_total` |
//! | [`STRAGGLER_SERIES`] series that name a thread which delayed a snapshot, each kept for [`STRAGGLER_SERIES_IDLE`] after the thread resumes | Further names are left out. | `tachometer_overflow_series_records_total` |
//! | [`CALLBACK_TIMEOUT`] for a gauge's callback, or a callback that runs before snapshots | Snapshots continue without the callback, and its gauge is NaN until the callback returns. | `tachometer_degradations` |
//! | [`MAX_COLLECTED_AGE`] for the last result of a [collector](crate::Registry::collect) that is blocked | Its series are left out until it returns. | `tachometer_degradations` |
//! | [`MAX_BLOCKED_CALLBACKS`] callbacks blocked at once in an engine, or 4 in one metric | The other callbacks of the engine or metric are skipped. | `tachometer_degradations` |
//! | [`DEGRADATION_QUIET`] without dropped data, or up to [`DEGRADATION_RELAPSE`] for a recurring problem | Monitoring is no longer reported as degraded. | The log |
//! | The system clock is off by [`CLOCK_TOLERANCE`], for less than [`CLOCK_PATIENCE`] | The engine's time ignores the jump. | `tachometer_clock_jumps_total` |
//! | The system clock is behind by more than [`CLOCK_SLEW`] | The engine's time steps back, because catching up by running 0.1% slower would take too long. | `tachometer_clock_off_seconds` |
//! | [`METRICS_THREAD_HANDLES`] cached per thread (`metrics` feature) | The macro looks the handle up in the recorder's table, which is slower. | – |
//! | 10,000 expired counters that were set with `absolute` (`metrics` feature) | The oldest total is forgotten, so that counter's next value is a baseline. | The log |
//! | An adapter's limit of series per metric, by default [`DEFAULT_FAMILY_LIMIT`] | Further label sets share series with `overflow="true"`, which keep boolean attributes and levels. They are dropped if they are gauges, totals, or observed by a callback. | `tachometer_facade_refused_total{reason="limit"}` |
//! | 10,000 gauges or up-down counters of one metric that are beyond an adapter's limit and not zero | A new gauge is NaN until it is set. An up-down counter gets no new series. | `tachometer_facade_refused_total{reason="limit"}` |
//! | [`MAX_MISTAKEN_ROUTES`], or a fifth of the family limit if that is less, for the routes of an `HttpLayer` that have only had 4xx responses | Such requests to further routes have `route="other"`. | A log line |
//! | [`MAX_STAGES`] of an operation | [`Stages::with_timing`](crate::Stages::with_timing) fails. | An error |
//! | [`SLOWEST_OPERATIONS`] per metric and snapshot | Faster operations are only recorded in the metrics. | – |
//! | 56 concurrent insertions into a metric's slowest operations | Further operations are only recorded in the metrics. | The log |
//! | 131,072 requests to one peer without a response (`raft` feature) | The oldest request counts as timed out. | `raft_rpc_errors_total` |
//! | 131,072 calls of `read_index` in progress (`raft` feature) | The oldest read counts as failed. | `raft_reads_total` |
//! | 4,096 uncommitted or unapplied batches on a Raft leader, 16,384 proposals, appends or applies in progress, or 63 pending requests in a stream | Further batches share the times of an earlier one, and further requests are not timed. | `raft_dropped_timings_total` |
//! | [`MAX_OPENRAFT_MARKS`] ranges of consecutive entries tracked per log (the Raft adapters) | Old ranges are merged, so the ages and sizes of old entries are less exact. | – |
//!
//! # Budgets and configuration
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`DEFAULT_REQUESTS_BYTES`] of memory for all queries and responses, or what a [`Budget`](crate::Budget) allows | The caches of scrapes are dropped, and then requests get status 503. One share is reserved for rules, and one for scrapes. | `tachometer_http_requests_total{code="503"}`, `tachometer_kept_bytes` |
//! | [`MIN_BUDGET_MEMORY`], [`MIN_BUDGET_PROCESSOR`] | The budget is rejected. | An error |
//! | A budget of CPU time | Queries wait. Then rules are evaluated and history rows are stored less often, but at least every [`LONGEST_STEP`]. | `/stats`, `tachometer_processor_seconds_total` |
//! | [`MAX_CONFIG_BYTES`] per configuration file, [`MAX_SECRET_BYTES`] per file with a secret, [`MAX_PEM_BYTES`] per PEM file | The file is rejected. | An error |
//! | [`MAX_RULE_FILES`], and [`MAX_RULE_FILES_EXPANDED_BYTES`] for all of them | The configuration is rejected. | An error |
//!
//! # Encoders
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_QUANTILES`] per encoder, [`MAX_OTLP_ATTRIBUTES`] per resource or scope, [`MIN_OTLP_BUCKETS`] | The setting is rejected. | An error |
//! | [`DEFAULT_OTLP_BUCKETS`] or [`DEFAULT_REMOTE_WRITE_BUCKETS`] per histogram | Buckets double in width until they fit. The count, the sum and OTLP's extremes stay exact. | The histogram's `scale` or `schema` |
//! | [`MAX_KEPT_BYTES`] cached per encoder | Further unchanged histograms are encoded again each time. The output is the same. | – |
//! | [`DEFAULT_REMOTE_WRITE_SERIES`] or [`DEFAULT_REMOTE_WRITE_BYTES`] per remote write request | The rest goes into another request. | The number of requests |
//! | [`MAX_REMOTE_WRITE_MARKERS`] staleness markers to be sent again | The oldest markers are not sent. Their series end once the receiver's lookback period has passed. | – |
//! | [`MAX_RECEIVED_BUCKET_LISTS`] lists of bucket bounds from other processes | Further histograms are exported with the default bounds. | The log |
//! | [`MAX_INFLUX_KEY_BYTES`] or [`MAX_GRAPHITE_PATH_BYTES`] per series | The series is identified by its name and a hash of its labels. | The `collision` tag |
//! | [`STATSD_DATAGRAM_BYTES`] per datagram | The datagram ends after a whole line. A series that cannot fit is identified by its name and a hash of its labels. | The `collision` tag |
//! | [`MAX_STATSD_LINES`] per histogram in one delta | Buckets are merged until they fit. Counts stay exact. | – |
//! | [`MAX_JSON_BYTES`], [`MAX_JSON_COUNT`] in a JSON snapshot that is parsed (`json` feature) | The snapshot is rejected. | An error with the location |
//! | [`MAX_DECODED_BYTES`] of memory for a JSON snapshot, [`MAX_JSON_MEMBERS`] labels per series | The snapshot is rejected before that memory is allocated. | An error |
//!
//! # The listener (`http` feature)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_HTTP_CONNECTIONS`] concurrent connections | An excess connection that sends a request replaces an idle connection. If there is none, the request gets status 503, unless it is a health probe. With more than [`MAX_HTTP_REFUSALS`] excess connections, the oldest is closed. | `tachometer_http_connections_refused_total` |
//! | [`MAX_HTTP_HEADER_BYTES`] or [`MAX_HTTP_HEADERS`] per request | The status is 431, and the connection is closed. | `tachometer_http_requests_total{code="431"}` |
//! | [`HTTP_HEADER_TIMEOUT`] for receiving a request | The status is 408, and the connection is closed. | `tachometer_http_requests_total{code="408"}` |
//! | [`HTTP_IDLE_TIMEOUT`], [`HTTP_WRITE_TIMEOUT`], [`MAX_HTTP_REQUESTS`] per connection | The connection is closed. | `tachometer_http_connections_closed_total` |
//! | [`MAX_HTTP_FILTERS`] per scrape | The status is 400. | `tachometer_http_requests_total{code="400"}` |
//! | [`MAX_ENDED_SUMS`] sums over a label that include the values of ended series | Sums without a live series are no longer exported. | `tachometer_degradations` |
//! | [`MAX_HTTP_RENDERS`] distinct scrape responses rendered at once | Further scrapes wait until the listener has polled its connections again. | – |
//! | [`MAX_HTTP_PAGES`] distinct scrape responses being sent | The connections that are still reading the oldest response are closed. | `tachometer_http_connections_closed_total{limit="pages"}` |
//! | [`MAX_HTTP_ENDPOINTS`] custom endpoints | `bind` fails. | An error |
//!
//! # Queries (`promql` feature, and `http` or `backend` for their endpoints)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_QUERY_BYTES`], [`MAX_QUERY_OPERATIONS`], [`MAX_QUERY_DEPTH`], [`MAX_QUERY_REGEXES`], [`MAX_QUERY_REGEX_BYTES`] | The query is rejected. | An error |
//! | [`DEFAULT_QUERY_TIME_LIMIT`], [`DEFAULT_QUERY_SAMPLES`], [`DEFAULT_QUERY_BYTES`] of memory for all parts of a request | The query fails. | An error that suggests a cheaper query |
//! | [`DEFAULT_QUERY_POINTS`], [`MAX_QUERY_STEPS`], [`MAX_QUERY_SUBSTEPS`] per evaluation | The query fails. | An error that suggests a cheaper query |
//! | [`MAX_HTTP_QUERIES`] concurrent queries | Further queries get status 503, `unavailable`. | `tachometer_http_requests_total{path="/api/v1",code="503"}` |
//! | [`MAX_HTTP_FORM_BYTES`] per request body | The status is 413, and the connection is closed. | `tachometer_http_requests_total{code="413"}` |
//! | [`MAX_HTTP_PARAMETERS`] per request | The status is 400. | `tachometer_http_requests_total{code="400"}` |
//! | [`MAX_HTTP_QUERY_ANSWER_BYTES`] per response to a query, [`MAX_HTTP_ANSWER_BYTES`] per other response | The status is 422. | `tachometer_http_requests_total{code="422"}` |
//! | [`HTTP_LEAVE_PATIENCE`] after a client closes or half-closes its connection | The query is canceled. A client that is still reading gets status 503, `canceled`. | `tachometer_http_requests_total{path="/api/v1",code="503"}` |
//! | [`HTTP_QUERY_GRACE`] after a query's timeout | The status is 503, `timeout`, and the connection is closed. | `tachometer_http_requests_total{path="/api/v1",code="503"}` |
//! | [`HTTP_BACKEND_THREADS`] concurrent requests to a backend | Further requests wait. | – |
//! | [`DEFAULT_QUERY_TIME_LIMIT`] and [`MAX_HTTP_ANSWER_BYTES`] for a backend's response, unless configured | The status is 503, `timeout`, or 422, `execution`. | `tachometer_backend_calls_total{outcome="timeout"}`, `{outcome="too_large"}` |
//! | Memory for a backend's response: [`MIN_DECODED_BYTES`] plus [`MAX_INPUT_EXPANSION`] times its size, at most [`MAX_DECODED_BYTES`] | The response is rejected. | An error, `tachometer_backend_calls_total` |
//! | [`MAX_BACKEND_WINDOW_MS`] of samples fetched from a backend | Older samples are ignored. | – |
//!
//! # The dashboard (`page` feature)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_HTTP_LIVE_STREAMS`] concurrent streams | Further streams get status 503. | `tachometer_http_requests_total{path="/api/v1",code="503"}` |
//! | [`MAX_HTTP_LIVE_QUERIES`] per stream, [`MAX_HEATMAP_COLUMNS`] per heat map | The status is 400. | `tachometer_http_requests_total{path="/api/v1",code="400"}` |
//! | [`MAX_HTTP_LIVE_SHARED`] results shared between streams | Further queries are evaluated separately for each stream. | – |
//! | [`HTTP_LIVE_TIME_LIMIT`] for the queries of one update | The remaining queries fail. | The update |
//! | [`HTTP_LIVE_GAP`] or [`HTTP_LIVE_BACKEND_GAP`] between updates | Snapshots in between cause no update. The next update has the latest values. | – |
//! | [`HTTP_LIVE_PATIENCE`] without a snapshot | An update is sent anyway, with the age of the data. | – |
//!
//! # Push targets (`push` feature)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_PUSH_TARGETS`] per pusher | The pusher does not start. | An error |
//! | [`MAX_PUSH_GONE_SERIES`] series removed between two deliveries to a target, or as many as the largest snapshot had | The final values of further series are not sent. | `tachometer_push_dropped_total{reason="gone"}` |
//! | 1,000 OTLP end markers to be sent again with one snapshot, or as many as the largest snapshot had series; 1,000 snapshots with undelivered markers | The excess markers are not sent again. Their series end once the receiver's lookback period has passed. | The log, once |
//! | [`DEFAULT_PUSH_SPOOL_ENTRIES`] or [`DEFAULT_PUSH_SPOOL_BYTES`] per spool, at most [`MAX_PUSH_SPOOL_BYTES`] | The oldest payload is dropped. | `tachometer_push_dropped_total{reason="full"}` |
//! | A payload is larger than its spool | The payload is dropped. | `tachometer_push_dropped_total{reason="too_large"}` |
//! | [`DEFAULT_PUSH_TIME_LIMIT`] per attempt | The attempt is retried after a backoff of [`DEFAULT_PUSH_RETRY_FIRST`] to [`DEFAULT_PUSH_RETRY_LONGEST`]. | `tachometer_push_failures_total{reason="timeout"}` |
//! | [`MAX_PUSH_RETRY_AFTER`] requested by a server | The backoff is capped at the limit. | `tachometer_push_failures_total{reason="status"}` |
//! | [`PUSH_DATAGRAMS_AT_ONCE`] | The next datagrams follow after [`PUSH_DATAGRAMS_PAUSE`]. | `tachometer_push_duration_seconds` |
//! | [`MAX_OTLP_REQUEST_BYTES`] per OTLP request, [`MAX_PUSH_LINES_BYTES`] per request in a line-based format | The rest goes into another request. | `tachometer_push_sent_total` |
//! | [`MAX_PUSH_RESPONSE_HEAD_BYTES`] of response headers, [`MAX_PUSH_RESPONSE_HEADERS`] from a proxy | The attempt fails and is retried. | `tachometer_push_failures_total{reason="malformed"}` |
//! | [`MAX_PUSH_RESPONSE_BYTES`] of a response body | The rest is not read. The status decides the outcome. | – |
//! | [`MAX_PUSH_MESSAGE_BYTES`] of a server's message about rejected points | The message is truncated. The points are still counted. | – |
//! | [`DEFAULT_PUSH_FLUSH_LIMIT`] for the final flush | The remaining payloads are dropped, or stay in the spool file. | `tachometer_push_dropped_total{reason="shutdown"}`, `push::Flush` |
//!
//! # Sources (`source` feature)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_SOURCES`], [`MAX_SOURCE_NAME_BYTES`], and [`MIN_SOURCE_TIME`] to [`MAX_SOURCE_TIME`] for intervals and timeouts | The source is not added. | An error |
//! | [`DEFAULT_SOURCE_TIME_LIMIT`] per poll | The poll fails, and a late result is discarded. The source is not polled again until that poll returns. | `tachometer_source_failures_total{reason="timeout"}` |
//! | [`DEFAULT_SOURCE_BYTES`] per poll, after decompression | The poll fails. | `tachometer_source_failures_total{reason="too_large"}` |
//! | [`DEFAULT_SOURCE_SERIES`] per source | The poll fails. | `tachometer_source_failures_total{reason="too_many_series"}` |
//! | Memory for a response: as for a backend, plus [`SOURCE_SERIES_BYTES`] for each series that the source is allowed | The poll fails. | `tachometer_source_failures_total` |
//! | [`MAX_NAME_BYTES`], [`MAX_LABELS`], [`MAX_LABEL_VALUE_BYTES`] for a polled series | Neither the engine nor receivers get the series. | `tachometer_source_left_out_total{reason="invalid"}` |
//! | [`MAX_HELP_BYTES`] for a polled help text | The engine truncates the text. | – |
//! | [`SOURCE_STALE_INTERVALS`] without a completed poll, or one failed poll, unless `stale_after` is set | The series of the source end. | `tachometer_source_age_seconds` |
//! | [`MAX_MAPPING_METRICS`], [`MAX_MAPPING_STEPS`] | The JSON mapping is rejected. | An error |
//! | [`MAX_SOURCE_MESSAGE_BYTES`] of a server's or command's message | The error shows only the beginning or the end of the message. | – |
//!
//! # History (`history` feature)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`DEFAULT_HISTORY_BYTES`], or a quarter of the control group's memory limit | Retention is shortened. New series are rejected once the series themselves use two thirds of the limit. Series that rules read have priority. | Health, the log, `tachometer_history_dropped_chunks_total`, `tachometer_history_refused_series_total` |
//! | [`HISTORY_GAP`] between two snapshots | Rows do not age during a longer gap. | [`Window::longest_gap`] |
//! | An eighth of the memory limit for the slowest operations, and 4 per metric in each step of a coarser tier | The oldest operations are dropped. A step keeps its slowest operations. | – |
//! | [`HISTORY_PATIENCE`] for loading persisted history | A read fails if part of its range is missing. | `tachometer_history_log_replay_seconds` |
//! | [`DEFAULT_HISTORY_DISK_BYTES`] per directory | The oldest segments are deleted, starting with the coarsest tier. | Health (unless the limit and the tiers are the defaults), the log, `tachometer_history_log_deleted_segments_total{reason="bytes"}` |
//! | [`MAX_HISTORY_QUEUE_ROWS`] or [`MAX_HISTORY_QUEUE_BYTES`] queued for the disk | Further rows are not written until the disk has caught up. An engine with a manual clock waits instead. | Health, the log, `tachometer_history_log_dropped_rows_total{reason="waiting"}` |
//! | [`MAX_HISTORY_RECORD_BYTES`] per row | The row is not written. | Health, the log, `tachometer_history_log_dropped_rows_total{reason="failed"}` |
//! | [`MAX_HISTORY_DAMAGE`] reports of damage | Further damage is skipped without a report. | `tachometer_history_log_damaged_segments` |
//!
//! # Rules (`rules` feature, and `history` for a rule manager or `http` for event streams)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_RULE_FILE_BYTES`], [`MAX_RULE_FILE_NODES`], [`MAX_RULE_FILE_EXPANDED_BYTES`], [`MAX_RULE_FILE_REGEX_BYTES`], [`MAX_RULE_FILE_DEPTH`], [`MAX_TEMPLATE_DEPTH`] | The rule file is rejected. | An error |
//! | [`MAX_TEMPLATE_BYTES`], [`MAX_TEMPLATE_STEPS`], [`MAX_TEMPLATE_LEVELS`] per expansion | The template expands to an error message. | The expanded text |
//! | [`MAX_RULE_ALERTS`] per alerting rule | Existing alerts stay, new ones are omitted, and the rule counts as failed, as when a group's `limit` is exceeded. | Health, the log, `tachometer_rule_left_out_alerts`, `RuleStatus::failures` |
//! | 64 MiB of alerts' labels and annotations per rule, and 256 MiB for all rules | Further alerts have no annotations, and the rule counts as failed. If it adds more than 1 KiB of labels to an alert, its alerts are not updated. | Health, the log, `RuleStatus::failures` |
//! | [`MAX_RECORDED_SERIES`] for all rules | Further series are returned to the caller, but are not kept for later rules. | Health, the log, `Rules::dropped` |
//! | [`MAX_RECORDED_BYTES`] for all rules | The oldest recorded samples are dropped, and then new series. | Health, the log |
//! | [`MAX_ALERT_TIME`] in an alert threshold, [`MAX_SILENCES`] | The threshold or silence is rejected. | An error |
//! | [`RULE_OVERDUE_INTERVALS`] without a snapshot | Rules are evaluated at the current time, once per interval. | `tachometer_rule_overdue_evaluations_total` |
//! | [`RULE_METRICS_PERIOD`] between checks for a rule's missing metrics | The note about a missing metric stays until the next check, unless the rule has a result. | – |
//! | [`RULE_STATE_PERIOD`] or [`RULE_STATE_REFRESH`] between writes of rule state | The state is written later. Nothing is lost while the process runs. | – |
//! | [`MAX_RULE_STATE_BYTES`] of rule state | The state is not written. A larger file is set aside as damaged. | `tachometer_rule_state_failures_total` |
//! | [`MAX_RULE_EVENTS`] or [`MAX_RULE_EVENT_BYTES`] buffered for event streams | The oldest events are dropped. A client is told how many it missed, or is disconnected if it reads too slowly. | `tachometer_http_connections_closed_total{limit="slow"}` |
//! | [`MAX_HTTP_EVENT_STREAMS`] concurrent event streams | Further streams get status 503. | `tachometer_http_requests_total{path="/api/v1/events",code="503"}` |
//! | [`HTTP_EVENT_BATCH_BYTES`] per write to an event stream | The rest follows once the batch has been sent. | – |
//! | [`HTTP_EVENT_HEARTBEAT`] without an event | The stream is sent a comment. | – |
//!
//! # Health (`health` feature)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_HEALTH_COMPONENTS`] per report | Alerts of further components are assigned to `other`. A builder with too many components fails to start. | `tachometer_health_left_out{what="components"}`, the report, an error |
//! | [`MAX_HEALTH_ISSUES`] in each list of a component | The worst and oldest issues are listed. The other issues still affect the state. | `tachometer_health_left_out{what="issues"}`, the report |
//! | [`MAX_HEALTH_TEXT_BYTES`] per string | The string is truncated and ends with `…`. | The report |
//! | [`MAX_HEALTH_CHECKS`], [`MIN_HEALTH_INTERVAL`], [`MAX_HEALTH_NAME_BYTES`] per name of a component or check | The builder fails to start. An alert whose component has a longer name is assigned to `other`. | An error, the report |
//!
//! # Notifications (`notify` feature)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MAX_NOTIFY_ENDPOINTS`] per notifier | The notifier does not start. | An error |
//! | [`DEFAULT_NOTIFY_QUEUE`] alerts queued per handler | The oldest notifications of resolved alerts are dropped first, and then the oldest of the others. | `tachometer_notify_dropped_total{reason="full"}` |
//! | [`MAX_NOTIFY_BATCH`] alerts per request to Alertmanager | The rest goes into further requests. | – |
//! | [`MAX_WEBHOOK_ALERTS`] per webhook message | Changed alerts go into further messages. Unchanged ones are omitted and counted. | The message's `truncatedAlerts` |
//! | [`DEFAULT_NOTIFY_TIME_LIMIT`] per attempt | The attempt is retried after a backoff of [`DEFAULT_NOTIFY_RETRY_FIRST`] to [`DEFAULT_NOTIFY_RETRY_LONGEST`]. | `tachometer_notify_failures_total{reason="timeout"}` |
//! | [`DEFAULT_NOTIFY_TIME_LIMIT`] for a call of a callback | The call continues, and further notifications wait for it. | Health, the log |
//! | [`MAX_NOTIFY_RETRY_AFTER`] requested by a server | The backoff is capped at the limit. | `tachometer_notify_failures_total{reason="status"}` |
//! | [`MAX_NOTIFY_MESSAGE_BYTES`] of a server's error message | The message is truncated. The status decides the outcome. | – |
//! | [`MAX_NOTIFY_LINE_BYTES`] per log line | Further labels and annotations are omitted, and the line ends with `cut=true`. | The line |
//! | [`DEFAULT_NOTIFY_FLUSH_LIMIT`] for the final flush | The remaining notifications are dropped. | `tachometer_notify_dropped_total{reason="shutdown"}`, `notify::Flush` |
//!
//! # Test utilities (`testing` feature, and `json` for run artifacts)
//!
//! | Limit | At the limit | Reported in |
//! |---|---|---|
//! | [`MIN_LOAD_RATE`], [`MAX_LOAD_RATE`], [`MAX_NETWORK_NODES`], [`MAX_NETWORK_PARTITIONS`] | The load or network is rejected. | An error |
//! | [`MAX_TEST_LINES`] in a list of an assertion message | The remaining lines are only counted. | The message |
//! | [`MAX_WAITED_VALUES`] reported by a wait that times out | The values in the middle are omitted. | The message, `testing::Waited::left_out` |
//! | [`MAX_SOAK_WINDOWS`] in the report of a soak test | Neighbouring windows are merged, after each has been judged. | The start and end of each window |
//! | [`MAX_ARTIFACT_EVENTS`] per run | The earliest and the latest events are kept, in equal numbers. | The artifact's `dropped_events` |
//! | [`MAX_ARTIFACT_READINGS`] of memory usage | Every other reading is dropped, except the first and the latest. | – |
//! | [`MAX_ARTIFACT_FACTS`] named values (facts) per run | Further facts are dropped. | The artifact's `dropped_facts` |
//! | [`MAX_ARTIFACT_TEXT_BYTES`] per string | The string is truncated and ends with `…`. | The artifact |
//! | [`MAX_JSON_BYTES`] per artifact, [`MAX_DECODED_BYTES`] of memory for its metrics | The metrics are omitted. | The artifact's `metrics_left_out` |
//! | [`ARTIFACT_PERIOD`] between writes | Changes go into the next write. They are lost only if the process receives a `SIGKILL` first. | – |
//!
//! [`Window::longest_gap`]: crate::history::Window::longest_gap

// The tables also link to the limits of features that are off.
#![cfg_attr(
    not(all(feature = "full", feature = "testing")),
    allow(rustdoc::broken_intra_doc_links)
)]

pub use tachometer_adapters::limits::*;
#[cfg(feature = "health")]
pub use tachometer_alerting::health::limits::*;
#[cfg(feature = "notify")]
pub use tachometer_alerting::notify::limits::*;
#[cfg(feature = "rules")]
pub use tachometer_alerting::rules::limits::*;
#[cfg(feature = "config")]
pub use tachometer_config::limits::*;
pub use tachometer_engine::limits::*;
pub use tachometer_export::limits::*;
#[cfg(feature = "history")]
pub use tachometer_history::limits::*;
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
#[cfg(feature = "promql")]
pub use tachometer_query::limits::*;
#[cfg(feature = "http")]
pub use tachometer_serve::limits::*;
#[cfg(feature = "source")]
pub use tachometer_source::limits::*;
pub use tachometer_support::input::limits::*;
#[cfg(feature = "testing")]
pub use tachometer_testing::limits::*;
