//! A small in-memory event store. It validates, logs, projects, filters, replays and compacts
//! events, and records each of these steps in tachometer's ready-made `EventStoreMetrics`.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tachometer::catalogue::event_store::{
    EventStoreMetrics, PipelineMetrics, ProjectionMetrics, Validation,
};
use tokio::sync::watch;

/// The size at which a segment of the write-ahead log is closed and becomes a file.
const SEGMENT_BYTES: usize = 4 << 10;

/// The header of each closed segment. Compaction saves space by keeping only one header.
const FILE_HEADER: &[u8; 32] = b"event store in miniature, file\r\n";

/// The pipeline filters out orders below this amount.
const LARGE_ORDER_AMOUNT: i64 = 500;

struct Event {
    kind: String,
    entity: String,
    amount: Option<i64>,
}

#[derive(Default)]
struct Inner {
    events: Vec<Event>,
    entities: BTreeSet<String>,
    /// The open segment of the write-ahead log.
    segment: Vec<u8>,
    /// The closed segments.
    files: Vec<Vec<u8>>,
    /// The required fields for each event type.
    schemas: BTreeMap<String, Vec<String>>,
    /// The projection: the sum of the amounts of each entity.
    totals: BTreeMap<String, i64>,
    /// Each entity's total at its last snapshot.
    snapshots: BTreeMap<String, i64>,
}

/// The event store and its metrics.
pub struct Store {
    metrics: EventStoreMetrics,
    /// The metrics of the projection that sums each entity's amounts.
    projection: ProjectionMetrics,
    /// The metrics of the pipeline that selects large orders.
    pipeline: PipelineMetrics,
    inner: Mutex<Inner>,
    /// The number of events, which subscribers watch.
    event_count: watch::Sender<usize>,
}

/// The reason why an event was rejected.
#[derive(Debug)]
pub enum Rejection {
    Malformed,
    SchemaViolation,
}

impl Store {
    pub fn new(metrics: EventStoreMetrics) -> Store {
        let projection = metrics.projection("totals");
        let pipeline = metrics.pipeline("large_orders");
        metrics.pipelines_registered.set(1.0);
        let (inner, event_count) = (Mutex::default(), watch::Sender::new(0));
        Store { metrics, projection, pipeline, inner, event_count }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Requires future events of type `subject` to have the fields in `required`.
    pub fn register_schema(&self, subject: &str, required: Vec<String>) {
        let mut inner = self.inner();
        inner.schemas.insert(subject.to_owned(), required);
        self.metrics.schemas_registered.set(inner.schemas.len() as f64);
    }

    /// Stores the event in `body`, and returns the number of events in the store.
    pub fn ingest(&self, body: &[u8]) -> Result<usize, Rejection> {
        let _timer = self.metrics.ingestion_duration.start();
        let stored = self.parse(body).and_then(|(event, value)| self.store(event, &value, body));
        match &stored {
            Ok(count) => {
                self.metrics.events_ingested.inc();
                // Concurrent requests can arrive here out of order, so only raise the count.
                self.event_count.send_if_modified(|latest| {
                    let is_later = *count > *latest;
                    *latest = (*latest).max(*count);
                    is_later
                });
            }
            Err(_) => self.metrics.ingestion_errors.inc(),
        }
        stored
    }

    fn parse(&self, body: &[u8]) -> Result<(Event, Value), Rejection> {
        let value: Value = serde_json::from_slice(body).map_err(|_| Rejection::Malformed)?;
        let text = |field: &str| value.get(field).and_then(Value::as_str).map(str::to_owned);
        let (kind, entity) = text("type").zip(text("entity")).ok_or(Rejection::Malformed)?;
        let amount = value.get("amount").and_then(Value::as_i64);
        Ok((Event { kind, entity, amount }, value))
    }

    fn store(&self, event: Event, value: &Value, body: &[u8]) -> Result<usize, Rejection> {
        let mut inner = self.inner();
        if let Some(required) = inner.schemas.get(&event.kind) {
            let timer = self.metrics.schema_validation_duration.start();
            let is_valid = required.iter().all(|field| value.get(field).is_some());
            timer.stop();
            let result = if is_valid { Validation::Valid } else { Validation::Invalid };
            self.metrics.validated(&event.kind, result);
            if !is_valid {
                return Err(Rejection::SchemaViolation);
            }
        }
        self.append_to_log(&mut inner, body);
        self.project(&mut inner, &event);
        self.filter(&event);
        self.metrics.events_ingested_by_type.at([&event.kind]).inc();
        inner.entities.insert(event.entity.clone());
        inner.events.push(event);
        self.metrics.storage_entities.set(inner.entities.len() as f64);
        self.metrics.storage_events.set(inner.events.len() as f64);
        Ok(inner.events.len())
    }

    fn append_to_log(&self, inner: &mut Inner, body: &[u8]) {
        inner.segment.extend_from_slice(body);
        inner.segment.push(b'\n');
        if inner.segment.len() >= SEGMENT_BYTES {
            let segment = std::mem::take(&mut inner.segment);
            inner.files.push([FILE_HEADER, &segment[..]].concat());
        }
        self.update_size_gauges(inner);
    }

    fn update_size_gauges(&self, inner: &Inner) {
        let files: usize = inner.files.iter().map(Vec::len).sum();
        self.metrics.storage_size.set((files + inner.segment.len()) as f64);
        self.metrics.parquet_files.set(inner.files.len() as f64);
        // The open segment always exists.
        self.metrics.wal_segments.set(1.0);
    }

    /// Adds the amount to the entity's total. An event without an amount is a projection error.
    fn project(&self, inner: &mut Inner, event: &Event) {
        let _timer = self.projection.processing_duration.start();
        self.projection.events_processed.inc();
        match event.amount {
            Some(amount) => *inner.totals.entry(event.entity.clone()).or_default() += amount,
            None => self.projection.errors.inc(),
        }
    }

    /// Runs the pipeline of large orders, which only counts the events that it would drop.
    fn filter(&self, event: &Event) {
        let _timer = self.pipeline.processing_duration.start();
        self.pipeline.events_processed.inc();
        if event.amount.is_none_or(|amount| amount < LARGE_ORDER_AMOUNT) {
            self.pipeline.events_filtered.inc();
        }
    }

    /// Counts the events whose `field`, which is `entity` or `type`, equals `value`. With any other
    /// `field`, counts all events.
    pub fn query(&self, field: &str, value: &str) -> usize {
        let query_type = match field {
            "entity" | "type" => field,
            _ => "all",
        };
        let start = Instant::now();
        let inner = self.inner();
        let is_wanted = |event: &&Event| match query_type {
            "entity" => event.entity == value,
            "type" => event.kind == value,
            _ => true,
        };
        let found = inner.events.iter().filter(is_wanted).count();
        self.metrics.query_duration.at([query_type]).record_duration(start.elapsed());
        self.metrics.queries.at([query_type]).inc();
        self.metrics.query_results.at([query_type]).add(found as u64);
        found
    }

    /// Returns the projected total of an entity.
    pub fn total(&self, entity: &str) -> Option<i64> {
        self.inner().totals.get(entity).copied()
    }

    /// Rebuilds a projection from all events, and returns their number. Returns `None` if there is
    /// no such projection.
    pub fn replay(&self, projection: &str) -> Option<usize> {
        self.metrics.replays_started.inc();
        if projection != "totals" {
            self.metrics.replays_failed.inc();
            return None;
        }
        let _timer = self.metrics.replay_duration.start();
        let mut inner = self.inner();
        inner.totals.clear();
        let events = std::mem::take(&mut inner.events);
        for event in events.iter() {
            self.project(&mut inner, event);
        }
        inner.events = events;
        self.metrics.replay_events_processed.add(inner.events.len() as u64);
        self.metrics.replays_completed.inc();
        Some(inner.events.len())
    }

    /// Takes a snapshot of an entity's total. Returns `None` if there is no such entity.
    pub fn take_snapshot(&self, entity: &str) -> Option<i64> {
        let timer = self.metrics.snapshot_creation_duration.start();
        let mut inner = self.inner();
        let total = *inner.totals.get(entity)?;
        inner.snapshots.insert(entity.to_owned(), total);
        timer.stop();
        self.metrics.snapshots_created.inc();
        self.metrics.snapshots.set(inner.snapshots.len() as f64);
        Some(total)
    }

    /// Merges all files into one, and returns how many there were.
    pub fn compact(&self) -> usize {
        let _timer = self.metrics.compaction_duration.start();
        let mut inner = self.inner();
        let files = std::mem::take(&mut inner.files);
        if !files.is_empty() {
            let bodies = files.iter().map(|file| &file[FILE_HEADER.len()..]);
            inner
                .files
                .push(bodies.fold(FILE_HEADER.to_vec(), |all, body| [&all[..], body].concat()));
        }
        let saved_bytes = files.len().saturating_sub(1) * FILE_HEADER.len();
        self.metrics.compactions.inc();
        self.metrics.compaction_files_merged.add(files.len() as u64);
        self.metrics.compaction_bytes_saved.add(saved_bytes as u64);
        self.update_size_gauges(&inner);
        files.len()
    }

    /// Waits until there are more than `from` events, and returns their number. Returns `None` if
    /// `from` exceeds the current number of events.
    pub async fn listen(&self, from: usize) -> Option<usize> {
        let _connection = Connection::open(&self.metrics);
        let mut event_count = self.event_count.subscribe();
        if *event_count.borrow() < from {
            self.metrics.websocket_errors.inc();
            return None;
        }
        let count = *event_count.wait_for(|count| *count > from).await.ok()?;
        self.metrics.websocket_messages_sent.inc();
        Some(count)
    }
}

/// Counts a subscriber until its request ends or is dropped.
struct Connection<'a>(&'a EventStoreMetrics);

impl<'a> Connection<'a> {
    fn open(metrics: &'a EventStoreMetrics) -> Self {
        // A group makes both updates appear in the same snapshot.
        let group = tachometer::group();
        group.add(&metrics.websocket_connections, 1);
        group.add_signed(&metrics.websocket_connections_active, 1);
        Self(metrics)
    }
}

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        self.0.websocket_connections_active.dec();
    }
}
