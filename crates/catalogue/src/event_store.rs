//! Metrics for an event store and its control plane. The metric names match those of the AllSource
//! event store, in which a core node stores events, and a projection builds a view from them.
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::event_store::EventStoreMetrics;
//! let store = EventStoreMetrics::register(&Registry::new())?;
//! store.events_ingested.inc();
//! store.events_ingested_by_type.at(["order.placed"]).inc();
//! store.ingestion_duration.record(1_200_000);
//! store.http_requests.at(["POST", "/api/v1/events", "201"]).inc();
//!
//! // For a hot loop, store the handles of each projection.
//! let orders = store.projection("orders");
//! orders.events_processed.inc();
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! The default prefix is `allsource_`. Use [`EventStoreMetrics::register_as`] for another prefix or
//! none. Durations are recorded in nanoseconds and exported in seconds.
//!
//! Some of AllSource's counter names do not end in `_total`. OpenMetrics requires that suffix for a
//! counter, so in that format these metrics have the type `unknown`. Prometheus's OTLP receiver adds
//! the suffix, and the Grafana panels read either name.
//!
//! Set the `endpoint` label to a route template such as `/api/v1/events/{id}`, never to a raw path.
//! The alerts also find it as `exported_endpoint`, where a Kubernetes ServiceMonitor moves it.
//!
//! Each route pages by itself if too many of its requests fail, are late or hang. An *ingest* is a
//! `POST` to a route that ends in `/events` or `/events/batch`, and is late after one second. No
//! other route has a latency, unless `HttpLayer::latency` states one. A store that records
//! `http_requests` without that layer is judged by status: 5xx, `error` and `panicked` fail, and an
//! ingest that is `cancelled` is late.
//!
//! # Storage
//!
//! `StorageNearCapacity` warns when 85% of [`EventStoreConditionMetrics::storage_capacity`] is in
//! use. It is silent for a store that does not set its capacity.
//!
//! # Projections that fall behind
//!
//! A projection that processes nothing may have stopped, or may have no events to process. To tell
//! which, record positions in [`EventStoreConditionMetrics`]. `ProjectionBehind` then warns of each
//! projection that stays more than a minute behind the log, also while it is rebuilt.
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::event_store::EventStoreConditionMetrics;
//! let condition = EventStoreConditionMetrics::register(&Registry::new())?;
//! // After an append:
//! condition.log_position.set(1_042.0);
//! // The series exists for as long as this handle, so keep it even if the projection's task ends.
//! let orders = condition.projection_position.member(["orders"]);
//! // After a batch, even if the projection skipped all of its events:
//! orders.set(1_040.0);
//! # Ok::<(), tachometer::Error>(())
//! ```

mod condition;
mod routes;

pub use condition::EventStoreConditionMetrics;
pub use routes::RouteMetrics;
#[doc(hidden)]
pub use routes::stated_latency;

use super::quantile_query;
use crate::charts::{count_or_estimate, events_in_5m};
use crate::meaning::{Meaning, Role};
use crate::served::Judges as _;
use routes::INGESTS;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::limits::MAX_FAMILY_LIMIT;
use tachometer_engine::{
    Buckets, Combine, Counter, FamilyOf, Gauge, Histogram, LabelEnum, Unit, UpDownCounter, bundle,
    labels,
};

labels! {
    /// The result of validating an event against its schema.
    #[non_exhaustive]
    pub enum Validation("result") {
        /// The event matches its schema.
        Valid = "valid",
        /// The event does not match its schema.
        Invalid = "invalid",
        /// The event could not be validated.
        Error = "error",
    }
}

/// The display names of the values of `control_plane_core_health_status`.
const HEALTH_STATES: &[(f64, &str)] = &[(0.0, "unhealthy"), (1.0, "healthy")];

/// `HighErrorRate` ignores rejected events while they are under this share of the ingested ones.
const TRICKLE_SHARE: f64 = 0.01;
/// Rejections are blamed on the clients if invalid requests account for this share of them. It is
/// below 1, because the counters of one event do not rise at the same instant.
const MISTAKEN_SHARE: f64 = 0.9;

/// PromQL for the fraction of the capacity that is in use. It is absent if the capacity is unknown.
const STORAGE_USAGE: &str = "allsource_storage_size_bytes / (allsource_storage_capacity_bytes > 0)";

/// PromQL for how far each projection is behind the position that the log had a minute ago. It
/// takes the minimum over that minute, so that a log whose position was reset shows no false
/// backlog.
const PROJECTION_BACKLOG: &str = "min_over_time(allsource_log_position[1m]) \
                                  - ignoring (projection) group_right () allsource_projection_position";

/// Returns PromQL for the rate of rejected events, unless they are very few or the mistakes of
/// clients.
fn ingestion_failures() -> String {
    let errors = "rate(allsource_ingestion_errors_total[1m])";
    let refused = INGESTS
        .map(|ingests| {
            format!("rate(allsource_http_requests_total{{status=~\"4..\", {ingests}}}[1m])")
        })
        .join(" or ");
    // Under a ServiceMonitor, `errors` has the target's `endpoint`, which the sum has lost.
    format!(
        "{errors} unless {errors} < {TRICKLE_SHARE} * rate(allsource_events_ingested_total[1m]) \
         unless {MISTAKEN_SHARE} * {errors} < sum without (subject, result) \
         (rate(allsource_schema_validations_total{{result=\"invalid\"}}[1m])) \
         unless ignoring (endpoint) {MISTAKEN_SHARE} * {errors} < ignoring (endpoint) \
         sum without (method, endpoint, exported_endpoint, status) ({refused})"
    )
}

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts. `plots`
// takes a PromQL query and a legend, which may be empty.
bundle! {
    /// Metrics of an event store.
    #[non_exhaustive]
    pub struct EventStoreMetrics("allsource_", "Event store"; beside RouteMetrics, EventStoreConditionMetrics) {
        "Ingestion":
        /// Events ingested.
        pub events_ingested: Counter = "events_ingested_total"
            => asks("How many events are ingested?"), titled("Ingestion rate"), headline();
        /// Events ingested, by event type.
        pub events_ingested_by_type: FamilyOf<Counter, [String; 1]> = "events_ingested_by_type", keys(["event_type"])
            => asks("Which event types are ingested?"), titled("Ingestion by type");
        /// Time to ingest an event or a batch, from its arrival until it is durable.
        pub ingestion_duration: Histogram = "ingestion_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does it take to ingest an event?"), titled("Ingestion latency"), headline(),
               alert(Alert::when_beyond(
                       "HighIngestionLatency",
                       quantile_query("0.95", "allsource_ingestion_duration_seconds", "5m"),
                       Bound::Above(0.1),
                   )
                   .hold(Duration::from_secs(300))
                   .component("storage")
                   .summary("Ingestion is slow")
                   .description("The 95th percentile of ingestion latency has been high for 5 \
                                 minutes: {{ $value | humanizeDuration }}.")
                   .action("Check the disk of the write-ahead log, compaction, and the event rate."));
        /// Events that could not be ingested.
        pub ingestion_errors: Counter = "ingestion_errors_total"
            => asks("Are events rejected?"), titled("Ingestion errors"), headline(),
               alert(Alert::when_beyond("HighErrorRate", ingestion_failures(), Bound::Above(0.01))
                   // The hold outlasts the one-minute window, so a single burst does not page.
                   .hold(Duration::from_secs(90))
                   .severity(Severity::Critical)
                   .component("storage")
                   .summary("Events cannot be ingested")
                   .description("{{ $value | printf \"%.2f\" }} events per second were rejected over the last minute.")
                   .action("Check the log for a full disk, a schema change, or a client that sends invalid events."));

        "Queries":
        /// Queries, by query type.
        pub queries: FamilyOf<Counter, [String; 1]> = "queries_total", keys(["query_type"])
            => asks("How many queries of each type does the store receive?"), titled("Queries");
        /// Query duration, by query type.
        pub query_duration: FamilyOf<Histogram, [String; 1]> =
            "query_duration_seconds", unit(Unit::Nanoseconds), keys(["query_type"]),
            buckets(Buckets::Compact)
            => asks("How long do queries take?"), titled("Query latency"), headline();
        /// Events returned by queries, by query type.
        pub query_results: FamilyOf<Counter, [String; 1]> = "query_results_total", keys(["query_type"])
            => asks("How many events do queries return?"), titled("Events returned");

        "Storage":
        /// Stored events.
        pub storage_events: Gauge = "storage_events_total"
            => asks("How many events are there?"), titled("Stored events");
        /// Entities that have events.
        pub storage_entities: Gauge = "storage_entities_total"
            => asks("How many entities are there?"), titled("Entities");
        /// Bytes stored.
        pub storage_size: Gauge = "storage_size_bytes", unit(Unit::Bytes)
            => asks("How much is stored, and is storage near its capacity?"), titled("Storage"), headline(),
               alert(Alert::when_beyond("StorageNearCapacity", STORAGE_USAGE, Bound::Above(0.85))
                   .plotted_apart("Storage in use", "What fraction of the capacity is in use?", PanelUnit::Ratio)
                   .hold(Duration::from_secs(60))
                   .component("storage")
                   .summary("Storage is near its capacity")
                   .description("{{ $value | humanizePercentage }} of the capacity is in use.")
                   .action("Run a compaction, delete data that is no longer needed, or add capacity.")),
               plots_apart(
                   "Storage growth",
                   "How fast does storage grow?",
                   PanelUnit::BytesPerSecond,
                   "deriv(allsource_storage_size_bytes[5m])",
                   "",
               );
        /// Parquet files.
        pub parquet_files: Gauge = "parquet_files_total"
            => asks("Does compaction keep up?"), titled("Parquet files");
        /// Segments of the write-ahead log.
        pub wal_segments: Gauge = "wal_segments_total"
            => asks("Is the write-ahead log flushed?"), titled("WAL segments");

        "Projections":
        /// Events that a projection processed.
        pub projection_events_processed: FamilyOf<Counter, [String; 1]> =
            "projection_events_processed", keys(["projection"])
            => asks("Do projections keep up?"), titled("Events projected"),
               alert(Alert::when_beyond("ProjectionBehind", PROJECTION_BACKLOG, Bound::Above(0.0))
                   .plotted_apart("Projection backlog", "How far is each projection behind the log of a minute ago?", PanelUnit::Number)
                   .hold(Duration::from_secs(60))
                   .component("projections")
                   .summary("Projection {{ $labels.projection }} has stopped or is behind")
                   .description("It is {{ $value | humanize }} positions behind where the log was a minute ago.")
                   .action("Check that the projection is running, and compare its rate with that of ingestion."));
        /// Events that a projection failed to process.
        pub projection_errors: FamilyOf<Counter, [String; 1]> = "projection_errors_total", keys(["projection"])
            => asks("Which projection is failing?"), titled("Projection errors in 5 minutes"), shown_in(PanelUnit::Number),
               alert(Alert::when_beyond(
                       "ProjectionErrors",
                       format!("round({})", events_in_5m("allsource_projection_errors_total")),
                       Bound::Above(0.0),
                   )
                   .component("projections")
                   .summary("Projection {{ $labels.projection }} is failing")
                   .description("{{ $value }} events could not be projected in the last 5 minutes.")
                   .action("Find the event in the log, fix the cause, then rebuild the projection with a replay.")),
               plots("increase(allsource_projection_errors_total[5m])", "{{projection}}");
        /// Time to project an event.
        pub projection_processing_duration: FamilyOf<Histogram, [String; 1]> =
            "projection_processing_duration_seconds", unit(Unit::Nanoseconds), keys(["projection"]),
            buckets(Buckets::Compact)
            => asks("Is a projection slow?"), titled("Projection time"), headline();

        "Schemas":
        /// Registered schemas.
        pub schemas_registered: Gauge = "schemas_registered_total"
            => asks("How many schemas are there?"), titled("Schemas");
        /// Events validated against a subject's schema, by result.
        pub schema_validations: FamilyOf<Counter, [String; 2]> = "schema_validations_total", keys(["subject", "result"])
            => asks("Do events match their schemas?"), titled("Schema validations"), headline(),
               plots("sum without (subject) (rate(allsource_schema_validations_total[$window]))", "{{result}}"),
               shown_in(PanelUnit::PerSecond);
        /// Time to validate an event against its schema.
        pub schema_validation_duration: Histogram =
            "schema_validation_duration_seconds", unit(Unit::Nanoseconds), buckets(Buckets::Compact)
            => asks("Is schema validation slow?"), titled("Schema validation time");

        "Replays":
        /// Replays started.
        pub replays_started: Counter = "replays_started_total"
            => asks("How many replays are running?"), titled("Running replays"), shown_in(PanelUnit::Number),
               plots(
                   "allsource_replays_started_total - allsource_replays_completed_total - allsource_replays_failed_total",
                   "",
               );
        /// Replays that completed successfully.
        pub replays_completed: Counter = "replays_completed_total"
            => asks("Do replays complete?"), titled("Replays completed"),
               plots("increase(allsource_replays_completed_total[$window])", ""), shown_in(PanelUnit::Number);
        /// Replays that failed.
        pub replays_failed: Counter = "replays_failed_total"
            => asks("Do replays fail?"), titled("Replays failed in 5 minutes"), shown_in(PanelUnit::Number),
               alert(Alert::when_beyond(
                       "ReplaysFailed",
                       format!("round({})", count_or_estimate("allsource_replays_failed_total", "5m")),
                       Bound::Above(0.0),
                   )
                   .component("replay")
                   .summary("Replays are failing")
                   .description("{{ $value }} replays failed in the last 5 minutes.")
                   .action("Check the log for the event at which they stopped.")),
               plots("increase(allsource_replays_failed_total[5m])", "");
        /// Events that were replayed.
        pub replay_events_processed: Counter = "replay_events_processed"
            => asks("How fast are replays?"), titled("Replay progress"), headline();
        /// Duration of a replay.
        pub replay_duration: Histogram =
            "replay_duration_seconds", unit(Unit::Nanoseconds), buckets(Buckets::Compact)
            => asks("How long do replays take?"), titled("Replay duration");

        "Pipelines":
        /// Registered pipelines.
        pub pipelines_registered: Gauge = "pipelines_registered_total"
            => asks("How many pipelines are there?"), titled("Pipelines");
        /// Events that a pipeline processed.
        pub pipeline_events_processed: FamilyOf<Counter, [String; 1]> = "pipeline_events_processed", keys(["pipeline"])
            => asks("Do pipelines keep up?"), titled("Events in pipelines");
        /// Events that a pipeline filtered out.
        pub pipeline_events_filtered: FamilyOf<Counter, [String; 1]> = "pipeline_events_filtered", keys(["pipeline"])
            => asks("How much do pipelines filter out?"), titled("Events filtered out");
        /// Time to process an event in a pipeline.
        pub pipeline_processing_duration: FamilyOf<Histogram, [String; 1]> =
            "pipeline_processing_duration_seconds", unit(Unit::Nanoseconds), keys(["pipeline"]),
            buckets(Buckets::Compact)
            => asks("Is a pipeline slow?"), titled("Pipeline time");

        "Snapshots":
        /// Entity snapshots created.
        pub snapshots_created: Counter = "snapshots_created_total"
            => asks("Are snapshots taken?"), titled("Snapshots taken"),
               plots("increase(allsource_snapshots_created_total[$window])", ""), shown_in(PanelUnit::Number);
        /// Time to create a snapshot.
        pub snapshot_creation_duration: Histogram =
            "snapshot_creation_duration_seconds", unit(Unit::Nanoseconds), buckets(Buckets::Compact)
            => asks("How long does it take to take a snapshot?"), titled("Snapshot duration");
        /// Stored snapshots.
        pub snapshots: Gauge = "snapshots_total"
            => asks("How many snapshots are there?"), titled("Stored snapshots");

        "Compaction":
        /// Compactions.
        pub compactions: Counter = "compactions_total"
            => asks("Is storage compacted?"), titled("Compactions"),
               plots("increase(allsource_compactions_total[$window])", ""), shown_in(PanelUnit::Number);
        /// Duration of a compaction.
        pub compaction_duration: Histogram = "compaction_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long do compactions take?"), titled("Compaction duration");
        /// Files that compactions merged into others.
        pub compaction_files_merged: Counter = "compaction_files_merged"
            => asks("How many files do compactions merge?"), titled("Files merged");
        /// Bytes that compactions saved.
        pub compaction_bytes_saved: Counter = "compaction_bytes_saved"
            => asks("How much space do compactions save?"), titled("Bytes saved"), shown_in(PanelUnit::BytesPerSecond);

        "WebSocket":
        /// Open WebSocket connections.
        pub websocket_connections_active: UpDownCounter = "websocket_connections_active"
            => asks("How many clients are connected?"), titled("Active WebSockets"), headline();
        /// WebSocket connections that were opened.
        pub websocket_connections: Counter = "websocket_connections_total"
            => asks("Do clients reconnect frequently?"), titled("WebSockets opened");
        /// Messages sent over WebSockets.
        pub websocket_messages_sent: Counter = "websocket_messages_sent"
            => asks("How many messages are sent to subscribers?"), titled("WebSocket messages");
        /// WebSocket errors.
        pub websocket_errors: Counter = "websocket_errors_total"
            => asks("Do WebSocket connections fail?"), titled("WebSocket errors"),
               alert(Alert::when_beyond("WebsocketErrors", "rate(allsource_websocket_errors_total[5m])", Bound::Above(0.1))
                   .hold(Duration::from_secs(60))
                   .component("network")
                   .summary("WebSocket connections are failing")
                   .description("{{ $value | printf \"%.3g\" }} errors per second over the last 5 minutes.")
                   .action("Check whether clients are slow or restarting, and check any proxies \
                            between them and the store."));

        "HTTP":
        /// Completed HTTP requests, by method, route and status.
        pub http_requests: FamilyOf<Counter, [String; 3]> = "http_requests_total", keys(["method", "endpoint", "status"])
            => asks("Which endpoints are requested, and which fail?"), titled("HTTP requests"),
               judges(routes::store()),
               plots_apart(
                   "Failed HTTP requests",
                   "What fraction of requests fails?",
                   PanelUnit::Ratio,
                   "label_replace(sum without (status) (rate(allsource_http_requests_total{status=~\"5..|error|panicked\"}[$window])) \
                    / sum without (status) (rate(allsource_http_requests_total[$window])), \
                    \"endpoint\", \"$1\", \"exported_endpoint\", \"(.+)\")",
                   "{{method}} {{endpoint}}",
               );
        /// Time from an HTTP request to its response, by method and route.
        pub http_request_duration: FamilyOf<Histogram, [String; 2]> =
            "http_request_duration_seconds", unit(Unit::Nanoseconds), keys(["method", "endpoint"]),
            buckets(Buckets::Compact)
            => asks("How long do clients wait?"), titled("HTTP latency"), headline();
        /// HTTP requests in progress.
        pub http_requests_in_flight: UpDownCounter = "http_requests_in_flight"
            => asks("Do requests pile up?"), titled("HTTP requests in flight");
    }
    derived {
        "Ingestion":
        /// Events ingested per second over the last minute, for the control plane's overview.
        "events_ingestion_rate" = "rate(allsource_events_ingested_total[1m])"
            => asks("How many events are ingested?"), titled("Ingestion rate over a minute"), shown_in(PanelUnit::PerSecond);
    }
}

bundle! {
    /// Metrics of an event store's control plane.
    #[non_exhaustive]
    pub struct ControlPlaneMetrics("allsource_", "Event store control plane"; beside RouteMetrics) {
        "HTTP":
        /// Completed HTTP requests to the control plane, by method, route and status.
        pub http_requests: FamilyOf<Counter, [String; 3]> =
            "control_plane_http_requests_total", keys(["method", "endpoint", "status"])
            => asks("Which endpoints are requested, and which fail?"), titled("Control plane requests"),
               judges(routes::control_plane());
        /// Time from an HTTP request to the control plane's response, by method and route.
        pub http_request_duration: FamilyOf<Histogram, [String; 2]> = "control_plane_http_request_duration_seconds",
            unit(Unit::Nanoseconds), keys(["method", "endpoint"]), buckets(Buckets::Compact)
            => asks("How fast does the control plane respond?"), titled("Control plane latency"), headline();

        "Core nodes":
        /// Whether the control plane considers a core node healthy: 1 or 0.
        pub core_health_status: FamilyOf<Gauge, [String; 1]> = "control_plane_core_health_status", keys(["node_id"]), limit(MAX_FAMILY_LIMIT)
            => asks("Which core node is down?"), titled("Core nodes"), combined(Combine::Min), headline(), states(HEALTH_STATES),
               alert(Alert::when_beyond("CoreNodeUnhealthy", "allsource_control_plane_core_health_status", Bound::Below(1.0))
                   .hold(Duration::from_secs(30))
                   .severity(Severity::Critical)
                   .component("host")
                   .summary("Core node {{ $labels.node_id }} is not healthy")
                   .description("The control plane has reported the node as unhealthy for 30 s.")
                   .action("Check that the node is running and responds at /health."));
        /// Events stored on a core node, as last read by the control plane.
        pub core_events: FamilyOf<Gauge, [String; 1]> = "control_plane_core_events_total", keys(["node_id"]), limit(MAX_FAMILY_LIMIT)
            => asks("How many events does each core node have?"), titled("Events per core node");
    }
}

/// The handles for one projection. Created by [`EventStoreMetrics::projection`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ProjectionMetrics {
    /// The number of events processed.
    pub events_processed: Counter,
    /// The number of events that failed to be processed.
    pub errors: Counter,
    /// The time to project an event, in nanoseconds.
    pub processing_duration: Histogram,
}

/// The handles for one pipeline. Created by [`EventStoreMetrics::pipeline`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PipelineMetrics {
    /// The number of events processed.
    pub events_processed: Counter,
    /// The number of events filtered out.
    pub events_filtered: Counter,
    /// The time to process an event, in nanoseconds.
    pub processing_duration: Histogram,
}

/// The control plane's handles for one core node. Created by [`ControlPlaneMetrics::core_node`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CoreNodeMetrics {
    /// 1 if the node is healthy, and 0 otherwise.
    pub health_status: Gauge,
    /// The number of events that the node has stored.
    pub events: Gauge,
}

impl EventStoreMetrics {
    /// Returns the handles for a projection.
    #[inline]
    pub fn projection(&self, projection: &str) -> ProjectionMetrics {
        ProjectionMetrics {
            events_processed: self.projection_events_processed.handle([projection]),
            errors: self.projection_errors.handle([projection]),
            processing_duration: self.projection_processing_duration.handle([projection]),
        }
    }

    /// Returns the handles for a pipeline.
    #[inline]
    pub fn pipeline(&self, pipeline: &str) -> PipelineMetrics {
        PipelineMetrics {
            events_processed: self.pipeline_events_processed.handle([pipeline]),
            events_filtered: self.pipeline_events_filtered.handle([pipeline]),
            processing_duration: self.pipeline_processing_duration.handle([pipeline]),
        }
    }

    /// Counts the validation of one event against the schema that is registered under `subject`.
    #[inline]
    pub fn validated(&self, subject: &str, result: Validation) {
        self.schema_validations.at([subject, Validation::VALUES[result.index()]]).inc();
    }
}

impl ControlPlaneMetrics {
    /// Returns the handles for a core node. The node's series exist for as long as the handles do,
    /// so keep the handles while the node belongs to the store.
    #[inline]
    pub fn core_node(&self, node: &str) -> CoreNodeMetrics {
        CoreNodeMetrics {
            health_status: self.core_health_status.member([node]),
            events: self.core_events.member([node]),
        }
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("ControlPlaneClientsDegraded", Role::Separate),
    Meaning::new("ControlPlaneClientsUnserved", Role::Separate).of_routes(),
    Meaning::new("CoreNodeUnhealthy", Role::Separate),
    Meaning::new("EventStoreClientsDegraded", Role::Separate),
    Meaning::new("HighErrorRate", Role::Separate),
    Meaning::new("HighIngestionLatency", Role::Separate),
    Meaning::new("HttpErrors", Role::Separate).of_routes(),
    Meaning::new("ProjectionBehind", Role::Separate),
    Meaning::new("ProjectionErrors", Role::Separate),
    Meaning::new("ReplaysFailed", Role::Separate),
    Meaning::new("StorageNearCapacity", Role::Separate),
    Meaning::new("WebsocketErrors", Role::Separate),
];
