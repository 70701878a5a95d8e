//! The axum routes of the event store, and of the control plane, a service that monitors the store.

use crate::store::{Rejection, Store};
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, RawQuery, State};
use axum::http::{Method, StatusCode};
use axum::routing::{get, post};
use std::sync::Arc;
use std::time::Duration;
use tachometer::catalogue::event_store::{ControlPlaneMetrics, EventStoreMetrics};
use tachometer::facade::tower::HttpLayer;

/// How long a subscriber waits for the next event.
const LISTEN_TIMEOUT: Duration = Duration::from_millis(200);

type Reply = (StatusCode, String);

/// Builds the store's routes, with a layer that records every request.
pub fn store(metrics: &EventStoreMetrics) -> Router {
    let store = Arc::new(Store::new(metrics.clone()));
    // Ingests have the bundle's latency. The long poll, replays and compactions must have none.
    let layer = HttpLayer::event_store(metrics);
    let layer = layer.latency(Method::GET, "/api/v1/events", Duration::from_secs(2));
    Router::new()
        .route("/api/v1/schemas/{subject}", post(register_schema))
        .route("/api/v1/events", get(query).post(ingest))
        .route("/api/v1/entities/{entity}/total", get(total))
        .route("/api/v1/entities/{entity}/snapshots", post(take_snapshot))
        .route("/api/v1/replays/{projection}", post(replay))
        .route("/api/v1/compactions", post(compact))
        .route("/api/v1/listen/{from}", get(listen))
        .with_state(store)
        .fallback(|| async { StatusCode::NOT_FOUND })
        .layer(layer)
}

/// Builds the control plane's routes.
pub fn control_plane(metrics: &ControlPlaneMetrics) -> Router {
    Router::new()
        .route("/api/v1/dashboard/overview", get(|| async { "{\"cluster\":{\"nodes\":1}}" }))
        .layer(HttpLayer::control_plane(metrics))
}

fn ok(body: impl ToString) -> Reply {
    (StatusCode::OK, body.to_string())
}

fn ok_or_not_found(body: Option<impl ToString>) -> Reply {
    body.map_or((StatusCode::NOT_FOUND, String::new()), ok)
}

async fn register_schema(
    State(store): State<Arc<Store>>,
    Path(subject): Path<String>,
    body: Bytes,
) -> Reply {
    match serde_json::from_slice(&body) {
        Ok(required) => store.register_schema(&subject, required),
        Err(error) => return (StatusCode::BAD_REQUEST, error.to_string()),
    }
    (StatusCode::CREATED, String::new())
}

async fn ingest(State(store): State<Arc<Store>>, body: Bytes) -> Reply {
    match store.ingest(&body) {
        Ok(count) => (StatusCode::CREATED, count.to_string()),
        Err(Rejection::Malformed) => (StatusCode::BAD_REQUEST, "no event".to_owned()),
        Err(Rejection::SchemaViolation) => {
            (StatusCode::UNPROCESSABLE_ENTITY, "a field is missing".to_owned())
        }
    }
}

async fn query(State(store): State<Arc<Store>>, RawQuery(query): RawQuery) -> Reply {
    let query = query.unwrap_or_default();
    let (field, value) = query.split_once('=').unwrap_or(("", ""));
    ok(store.query(field, value))
}

async fn total(State(store): State<Arc<Store>>, Path(entity): Path<String>) -> Reply {
    ok_or_not_found(store.total(&entity))
}

async fn take_snapshot(State(store): State<Arc<Store>>, Path(entity): Path<String>) -> Reply {
    ok_or_not_found(store.take_snapshot(&entity))
}

async fn replay(State(store): State<Arc<Store>>, Path(projection): Path<String>) -> Reply {
    ok_or_not_found(store.replay(&projection))
}

async fn compact(State(store): State<Arc<Store>>) -> Reply {
    ok(store.compact())
}

async fn listen(State(store): State<Arc<Store>>, Path(from): Path<usize>) -> Reply {
    match tokio::time::timeout(LISTEN_TIMEOUT, store.listen(from)).await {
        Ok(Some(count)) => ok(count),
        Ok(None) => (StatusCode::CONFLICT, String::new()),
        Err(_) => (StatusCode::NO_CONTENT, String::new()),
    }
}
