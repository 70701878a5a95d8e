//! An event store built with axum, under load from clients over real connections. The `tower` layer
//! records the store's HTTP metrics, and the request handlers record the rest. All of the metrics
//! are ready-made ones from `tachometer::catalogue::event_store`, and have the prefix `allsource_`.
//!
//! `cargo run --release --example event_store --features axum -- --for 10s`
//!
//! The metrics are served at `/metrics` during the run. At the end, the example fails unless every
//! count matches what the clients did. Clients subscribe by long polling, because WebSockets would
//! need many more dependencies.

mod client;
mod routes;
mod scrape;
mod store;

use client::{Client, Error, RequestLabels};
use scrape::Scrape;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tachometer::catalogue::event_store::{ControlPlaneMetrics, EventStoreMetrics};
use tachometer::{Engine, Registry, serve};

/// The number of concurrent clients.
const CLIENTS: u64 = 4;

/// The only route of the control plane, a second service that monitors the store.
const OVERVIEW: &str = "/api/v1/dashboard/overview";

fn main() -> Result<(), Error> {
    let run_time = run_time()?;
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).start()?;
    let store = EventStoreMetrics::register(&registry)?;
    let control = ControlPlaneMetrics::register(&registry)?;

    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    // The metrics routes are merged outside the layer, so scrapes do not count as requests to the
    // store.
    let store_address = serve_on(&runtime, routes::store(&store).merge(serve::router(&engine)?))?;
    let control_address = serve_on(&runtime, routes::control_plane(&control))?;
    println!("http://{store_address}/metrics");

    let start = Instant::now();
    let mut counts = run_clients(store_address, start + run_time)?;
    let requests: u64 = counts.values().sum();
    let seconds = start.elapsed().as_secs_f64();
    println!("{requests} requests in {seconds:.1} s: {:.0} a second", requests as f64 / seconds);

    // Act as the control plane: poll the store, its only "core node", and record the result.
    let node = control.core_node("core-1");
    let mut client = Client::new(format!("http://{store_address}"));
    let (status, count) = client.request("GET", "/api/v1/events", "/api/v1/events", "")?;
    node.health_status.set(f64::from(u8::from(status == 200)));
    node.events.set(count.parse()?);
    add_counts(&mut counts, client.counts);
    let mut client = Client::new(format!("http://{control_address}"));
    client.request("GET", OVERVIEW, OVERVIEW, "")?;

    engine.refresh();
    let (_, text) = Client::new(format!("http://{store_address}"))
        .request("GET", "/metrics", "/metrics", "")?;
    let scrape = Scrape::parse(&text);
    check_http(&scrape, &counts)?;
    scrape.check_value("allsource_control_plane_http_requests_total", &[OVERVIEW, "200"], 1)?;
    check_store(&scrape, &counts)?;
    check_every_metric_is_recorded(&scrape)?;
    println!("{} counts on the page are what the clients did", scrape.comparison_count());
    Ok(())
}

/// Returns the duration given with `--for`, which defaults to 2 s.
fn run_time() -> Result<Duration, Error> {
    let mut arguments = std::env::args().skip(1);
    let text = match (arguments.next().as_deref(), arguments.next()) {
        (None, _) => "2s".to_owned(),
        (Some("--for"), Some(run_time)) => run_time,
        _ => return Err("usage: event_store [--for 10s]".into()),
    };
    let seconds = text.strip_suffix('s').unwrap_or(&text).parse::<f64>();
    Ok(Duration::try_from_secs_f64(seconds.map_err(|_| format!("{text} is no time: 10s is"))?)?)
}

fn serve_on(runtime: &tokio::runtime::Runtime, router: axum::Router) -> Result<SocketAddr, Error> {
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))?;
    let address = listener.local_addr()?;
    runtime.spawn(async move { axum::serve(listener, router).await });
    Ok(address)
}

/// Runs all clients until `end`, and returns their combined counts.
fn run_clients(address: SocketAddr, end: Instant) -> Result<BTreeMap<RequestLabels, u64>, Error> {
    let mut counts = BTreeMap::new();
    std::thread::scope(|scope| {
        let client = |number| {
            let client = Client::new(format!("http://{address}"));
            scope.spawn(move || client.work(number, end))
        };
        let clients: Vec<_> = (0..CLIENTS).map(client).collect();
        for client in clients {
            add_counts(&mut counts, client.join().map_err(|_| "a client panicked")??);
        }
        Ok(counts)
    })
}

fn add_counts(totals: &mut BTreeMap<RequestLabels, u64>, more: BTreeMap<RequestLabels, u64>) {
    for (labels, count) in more {
        *totals.entry(labels).or_default() += count;
    }
}

/// Checks that every request is counted once under its route template, has a duration, and is no
/// longer in flight.
fn check_http(scrape: &Scrape, counts: &BTreeMap<RequestLabels, u64>) -> Result<(), Error> {
    let mut by_route = BTreeMap::<_, u64>::new();
    for ((method, route, status), count) in counts {
        let labels = [*method, route, &status.to_string()];
        scrape.check_value("allsource_http_requests_total", &labels, *count)?;
        *by_route.entry((*method, *route)).or_default() += count;
    }
    for ((method, route), count) in &by_route {
        let name = "allsource_http_request_duration_seconds_count";
        scrape.check_value(name, &[method, route], *count)?;
    }
    scrape.check_value("allsource_http_requests_in_flight", &[], 0)?;
    // Unknown paths and methods must not create series.
    scrape.check_series_count("allsource_http_requests_total", counts.len())?;
    scrape.check_series_count("allsource_http_request_duration_seconds_count", by_route.len())
}

/// Checks that the store's metrics match the responses that the clients received.
fn check_store(scrape: &Scrape, counts: &BTreeMap<RequestLabels, u64>) -> Result<(), Error> {
    let count_of =
        |method, route, status| counts.get(&(method, route, status)).copied().unwrap_or(0);
    let events = count_of("POST", "/api/v1/events", 201);
    let invalid = count_of("POST", "/api/v1/events", 422);
    let malformed = count_of("POST", "/api/v1/events", 400);
    let replays = count_of("POST", "/api/v1/replays/{projection}", 200);
    let failed_replays = count_of("POST", "/api/v1/replays/{projection}", 404);
    let successful_listens = count_of("GET", "/api/v1/listen/{from}", 200);
    let conflicts = count_of("GET", "/api/v1/listen/{from}", 409);
    let timed_out_listens = count_of("GET", "/api/v1/listen/{from}", 204);
    let replayed_events = scrape.sum("allsource_replay_events_processed");
    for (name, expected) in [
        ("events_ingested_total", events),
        ("events_ingested_by_type", events),
        ("ingestion_errors_total", invalid + malformed),
        ("ingestion_duration_seconds_count", events + invalid + malformed),
        ("queries_total", count_of("GET", "/api/v1/events", 200)),
        ("query_duration_seconds_count", count_of("GET", "/api/v1/events", 200)),
        ("storage_events_total", events),
        ("storage_entities_total", CLIENTS),
        ("schemas_registered_total", 1),
        ("pipeline_events_processed", events),
        ("projection_events_processed", events + replayed_events),
        ("replays_started_total", replays + failed_replays),
        ("replays_completed_total", replays),
        ("replays_failed_total", failed_replays),
        ("replay_duration_seconds_count", replays),
        ("snapshots_created_total", count_of("POST", "/api/v1/entities/{entity}/snapshots", 200)),
        ("snapshots_total", CLIENTS),
        ("compactions_total", count_of("POST", "/api/v1/compactions", 200)),
        ("websocket_connections_total", successful_listens + conflicts + timed_out_listens),
        ("websocket_connections_active", 0),
        ("websocket_messages_sent", successful_listens),
        ("websocket_errors_total", conflicts),
        ("control_plane_core_events_total", events),
        ("control_plane_core_health_status", 1),
    ] {
        scrape.check_sum(&format!("allsource_{name}"), expected)?;
    }
    scrape.check_value("allsource_schema_validations_total", &["placed", "invalid"], invalid)
}

/// Checks that every metric of the store and of the control plane has recorded a nonzero value.
fn check_every_metric_is_recorded(scrape: &Scrape) -> Result<(), Error> {
    // At the end, no request is in flight and no client is subscribed.
    let is_expected_zero =
        |name: &&str| matches!(*name, "http_requests_in_flight" | "websocket_connections_active");
    let names = EventStoreMetrics::NAMES.iter().chain(ControlPlaneMetrics::NAMES);
    let unrecorded: Vec<&str> = names
        .filter(|name| !is_expected_zero(name) && !scrape.has_nonzero(&format!("allsource_{name}")))
        .copied()
        .collect();
    if unrecorded.is_empty() {
        Ok(())
    } else {
        Err(format!("never recorded: {unrecorded:?}").into())
    }
}
