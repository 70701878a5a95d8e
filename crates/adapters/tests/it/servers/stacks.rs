//! One realistic server under load, with each plausible order of its layers.
//!
//! It has axum and tonic, tower-http, an interceptor, a `tracing` subscriber and a `global!`, and starts
//! child processes. Several threads serve it into one registry, each with its own clients and clock.
//! That clock moves only while all requests wait, so each has exactly the latency that its client logs.

use super::{Log, WAITING, connect, listen, read_status, send, until};
use crate::grpc::ByteCodec;
use axum::Router;
use axum::body::Body;
use axum::routing::{get, post};
use futures_util::{FutureExt as _, Stream, StreamExt as _, TryStreamExt as _, stream};
use http::{Method, StatusCode};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use tachometer::facade::{tower::HttpLayer, tracing::MetricsLayer};
use tachometer::{Counter, Engine, Metrics, Registry, Snapshot, TimerClock};
use test_support::manual_engine;
use test_support::process::{current_test_command, run_isolated_with};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, advance, sleep, sleep_until, timeout_at};
use tonic::service::{InterceptorLayer, Routes};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use tonic::{Code, Request, Response, Status, Streaming};
use tower::{Layer as _, ServiceBuilder, service_fn};
use tower_http::{compression::CompressionLayer, timeout::TimeoutLayer, trace::TraceLayer};
use tracing::{Instrument as _, Span, info_span};
use tracing_subscriber::{Layer as _, filter::LevelFilter, layer::SubscriberExt as _};

const THREADS: usize = 3;
const ROUNDS: usize = 2;
/// The clients that do the same at once on a thread.
const COPIES: usize = 3;

const QUICK: Duration = Duration::from_secs(1);
const LATENCY: Duration = Duration::from_millis(1_500);
const SLOW: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(4);
const FOREVER: Duration = Duration::from_secs(1_000_000);

#[derive(Metrics)]
struct StoreMetrics {
    /// Child processes that have succeeded.
    children: Counter,
}
tachometer::global!(static STORE: StoreMetrics);

/// Where the `HttpLayer` is.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Order {
    /// Outermost, with a call of `Router::layer` for each layer.
    LastOnRouter,
    /// First in a `ServiceBuilder`.
    First,
    /// Below tracing and compression, and above the timeout and the interceptor.
    Between,
    Innermost,
    /// Around axum's whole router.
    AroundRouter,
}

/// Counts in [`WAITING`] while it exists.
struct Waiting;

impl Waiting {
    fn begin() -> Waiting {
        WAITING.set(WAITING.get() + 1);
        Waiting
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        WAITING.set(WAITING.get() - 1);
    }
}

async fn work(duration: Duration) {
    let _waiting = Waiting::begin();
    sleep(duration).instrument(info_span!("query")).await;
}

/// Yields `first` at once, and `last` after `duration`.
fn two_items<T>(first: T, duration: Duration, last: T) -> impl Stream<Item = T> {
    stream::iter([first]).chain(work(duration).map(|()| last).into_stream())
}

async fn start_child() {
    // With a `PATH`, the standard library forks.
    assert!(Command::new("true").env("PATH", "/usr/bin:/bin").status().unwrap().success());
    STORE.children.inc();
    tokio::spawn(sleep(TIMEOUT).instrument(info_span!("mail")));
    work(QUICK).await;
}

fn pages() -> Router {
    let text = || "Long enough to be compressed. ".repeat(4);
    let events = move |duration, last: Result<String, &'static str>| {
        get(move || async move { Body::from_stream(two_items(Ok(text()), duration, last)) })
    };
    let upload = async |body: Body| {
        let _waiting = Waiting::begin();
        axum::body::to_bytes(body, usize::MAX).await.map_err(|_| StatusCode::BAD_REQUEST)
    };
    Router::new()
        .route("/ok", get(move || work(QUICK).map(move |()| text())))
        .route("/child", get(start_child))
        .route("/slow", get(|| work(SLOW)))
        .route("/fail", get(|| work(QUICK).map(|()| StatusCode::BAD_GATEWAY)))
        .route("/hang", get(|| work(FOREVER)))
        .route("/upload", post(upload))
        .route("/stream", events(SLOW, Ok(text())))
        .route("/stream/broken", events(SLOW, Err("broken")))
        .route("/stream/endless", events(FOREVER, Ok(text())))
}

async fn serve_call(call: http::Request<Body>) -> http::Response<tonic::body::Body> {
    let mut grpc = tonic::server::Grpc::new(ByteCodec);
    let failure = Err(Status::unavailable(""));
    let method = call.uri().path().trim_start_matches("/shop.Store/").to_owned();
    let (duration, last) = match &*method {
        "Get" => (QUICK, Ok(1)),
        "Fail" => (QUICK, failure),
        "Stream" => (SLOW, Ok(1)),
        "StreamBroken" => (SLOW, failure),
        _ => (FOREVER, Ok(1)),
    };
    if method == "StreamChat" {
        let chat = service_fn(async |request: Request<Streaming<u8>>| {
            tokio::spawn(request.into_inner().try_collect::<Vec<_>>());
            Ok(Response::new(work(FOREVER).map(|()| Ok(1)).into_stream()))
        });
        grpc.streaming(chat, call).await
    } else if method.starts_with("Stream") {
        let items = move || Response::new(two_items(Ok(0), duration, last.clone()));
        grpc.server_streaming(service_fn(move |_| std::future::ready(Ok(items()))), call).await
    } else {
        let answer = move |_| {
            let last = last.clone();
            work(duration).map(|()| last.map(Response::new))
        };
        grpc.unary(service_fn(answer), call).await
    }
}

fn authorize(call: Request<()>) -> Result<Request<()>, Status> {
    match call.metadata().get("authorization") {
        Some(_) => Ok(call),
        None => Err(Status::unauthenticated("")),
    }
}

fn span_of<B>(request: &http::Request<B>) -> Span {
    info_span!("request", path = request.uri().path())
}

/// Starts the servers for HTTP and for gRPC, and returns their addresses.
async fn start_servers(order: Order, ours: HttpLayer) -> (SocketAddr, SocketAddr) {
    let trace = TraceLayer::new_for_http().make_span_with(span_of::<Body>);
    let compress = CompressionLayer::new();
    let time_out = TimeoutLayer::with_status_code(StatusCode::REQUEST_TIMEOUT, TIMEOUT);
    let layer = ours.clone();
    let app = match order {
        Order::LastOnRouter => pages().layer(time_out).layer(compress).layer(trace).layer(layer),
        Order::First => pages().layer((layer, trace, compress, time_out)),
        Order::Between => pages().layer((trace, compress, layer, time_out)),
        Order::Innermost => pages().layer((trace, compress, time_out, layer)),
        Order::AroundRouter => {
            Router::new().fallback_service(layer.layer(pages().layer((trace, compress, time_out))))
        }
    };
    let (listener, http) = listen().await;
    tokio::spawn(axum::serve(listener, app).into_future());

    let (listener, grpc) = listen().await;
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    let calls = Router::new().route("/shop.Store/{*method}", post(serve_call));
    let trace = TraceLayer::new_for_grpc().make_span_with(span_of::<tonic::body::Body>);
    let intercept = InterceptorLayer::new(authorize);
    macro_rules! serve {
        ($calls:expr $(, $layer:expr)*) => {{
            let mut server = Server::builder().layer(ServiceBuilder::new()$(.layer($layer))*);
            tokio::spawn(server.add_routes(Routes::from($calls)).serve_with_incoming(incoming))
        }};
    }
    match order {
        Order::LastOnRouter => {
            let trace = TraceLayer::new_for_grpc().make_span_with(span_of::<Body>);
            serve!(calls.layer(intercept).layer(trace).layer(ours))
        }
        Order::First => serve!(calls, ours, trace, intercept),
        Order::Between | Order::AroundRouter => serve!(calls, trace, ours, intercept),
        Order::Innermost => serve!(calls, trace, intercept, ours),
    };
    (http, grpc)
}

/// What a client does besides waiting for the response.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Habit {
    Patient,
    /// It leaves when its request is due.
    Leaves,
    /// It states a deadline, and leaves then.
    HasDeadline,
    /// It states a shorter deadline, which tonic's client applies only to the head.
    OutstaysDeadline,
    /// It sends the rest of its upload when its request is due.
    UploadsSlowly,
    StallsUpload,
    Anonymous,
}

/// The path and the habit of each client, and when its request is due to end.
const CLIENTS: [(&str, Habit, Duration); 20] = [
    ("/ok", Habit::Patient, QUICK),
    ("/child", Habit::Patient, QUICK),
    ("/slow", Habit::Patient, SLOW),
    ("/fail", Habit::Patient, QUICK),
    ("/hang", Habit::Patient, TIMEOUT),
    ("/hang", Habit::Leaves, QUICK),
    ("/upload", Habit::UploadsSlowly, SLOW),
    ("/upload", Habit::StallsUpload, TIMEOUT),
    ("/stream", Habit::Patient, SLOW),
    ("/stream/broken", Habit::Patient, SLOW),
    ("/stream/endless", Habit::Leaves, SLOW),
    ("/shop.Store/Get", Habit::Patient, QUICK),
    ("/shop.Store/Get", Habit::Anonymous, Duration::ZERO),
    ("/shop.Store/Fail", Habit::Patient, QUICK),
    ("/shop.Store/Hang", Habit::HasDeadline, TIMEOUT),
    ("/shop.Store/Hang", Habit::Leaves, QUICK),
    ("/shop.Store/Stream", Habit::Patient, SLOW),
    ("/shop.Store/StreamBroken", Habit::Patient, SLOW),
    ("/shop.Store/StreamEndless", Habit::OutstaysDeadline, TIMEOUT),
    ("/shop.Store/StreamChat", Habit::HasDeadline, TIMEOUT),
];

fn is_grpc(path: &str) -> bool {
    path.starts_with("/shop.")
}

fn is_stream(path: &str) -> bool {
    path.to_lowercase().contains("/stream")
}

/// A line of the clients' log.
struct Entry {
    path: &'static str,
    habit: Habit,
    /// How the request has ended, in the words of the label `status`.
    status: String,
    took: Duration,
}

impl Entry {
    /// The result that the manual gives to this experience.
    fn result(&self) -> Option<&'static str> {
        let is_late = self.took > LATENCY && self.habit != Habit::UploadsSlowly;
        match (is_stream(self.path), &*self.status) {
            _ if self.habit == Habit::StallsUpload => None,
            (true, "200" | "cancelled") => Some("ok"),
            (true, "504") => Some("late"),
            (true, _) => Some("error"),
            (false, "502" | "503") => Some("error"),
            (false, _) if is_late => Some("late"),
            (false, "200") => Some("ok"),
            (false, "cancelled") => Some("cancelled"),
            // A mistake that middleware answers.
            (false, "401") => None,
            (false, status) => panic!("{} has ended with {status}", self.path),
        }
    }
}

async fn fetch(server: SocketAddr, path: &str, habit: Habit, due: Instant) -> String {
    let (method, rest) = match path {
        "/upload" => ("POST", "content-length: 2\r\n\r\na"),
        _ => ("GET", "accept-encoding: gzip\r\n\r\n"),
    };
    let mut socket = send(server, &format!("{method} {path}"), rest).await;
    if habit == Habit::UploadsSlowly {
        sleep_until(due).await;
        socket.write_all(b"b").await.unwrap();
    }
    let status = read_status(&mut socket).await;
    let _waiting = is_stream(path).then(Waiting::begin);
    let mut response = Vec::new();
    // A server can reset a connection whose upload it has not read.
    let _ = socket.read_to_end(&mut response).await;
    let text = String::from_utf8_lossy(&response);
    assert!(path != "/ok" || text.contains("content-encoding: gzip"), "{text}");
    if text.contains("transfer-encoding: chunked") && !text.ends_with("\r\n0\r\n\r\n") {
        return "error".to_owned();
    }
    status.to_string()
}

async fn call(channel: Channel, path: &'static str, habit: Habit) -> String {
    let pieces = if path.ends_with("Chat") { 2 } else { 1 };
    let mut request = Request::new(stream::iter([7]).chain(stream::pending()).take(pieces));
    match habit {
        Habit::HasDeadline => request.set_timeout(TIMEOUT),
        Habit::OutstaysDeadline => request.set_timeout(QUICK),
        _ => {}
    }
    if habit != Habit::Anonymous {
        request.metadata_mut().insert("authorization", "yes".parse().unwrap());
    }
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.unwrap();
    let messages = async {
        let response = client.streaming(request, path.parse().unwrap(), ByteCodec).await?;
        let _waiting = is_stream(path).then(Waiting::begin);
        response.into_inner().try_collect::<Vec<_>>().await
    };
    let status = match messages.await {
        Ok(_) => "200",
        Err(status) if status.code() == Code::Unavailable => "503",
        Err(status) if status.code() == Code::Unauthenticated => "401",
        Err(status) if status.message().contains("Timeout expired") => "504",
        Err(status) => panic!("{path}: {status}"),
    };
    status.to_owned()
}

/// Awaits `response`, unless the client leaves first.
async fn log(
    (path, habit, due): (&'static str, Habit, Duration),
    start: Instant,
    response: impl Future<Output = String>,
) -> Entry {
    let (patience, reason) = match habit {
        Habit::Leaves | Habit::OutstaysDeadline => (due, "cancelled"),
        Habit::HasDeadline => (due, "504"),
        _ => (FOREVER, "never"),
    };
    let status = timeout_at(start + patience, response).await.unwrap_or_else(|_| reason.to_owned());
    Entry { path, habit, status, took: start.elapsed() }
}

/// Starts all clients at once, and moves the clock to each time at which some are due.
async fn run_round(http: SocketAddr, grpc: SocketAddr) -> Vec<Entry> {
    let (start, mut clients, mut entries) = (Instant::now(), Vec::new(), Vec::new());
    let (channel, relay) = connect(grpc).await;
    for client @ (path, habit, due) in CLIENTS.repeat(COPIES) {
        let response = match is_grpc(path) {
            true => call(channel.clone(), path, habit).boxed(),
            false => fetch(http, path, habit, start + due).boxed(),
        };
        clients.push((path, due, tokio::spawn(log(client, start, response))));
    }
    for now in [Duration::ZERO, QUICK, SLOW, TIMEOUT] {
        advance(now - start.elapsed()).await;
        until(|| clients.iter().all(|(_, due, client)| *due > now || client.is_finished())).await;
        for (.., client) in clients.extract_if(.., |(_, due, _)| *due <= now) {
            entries.push(client.await.unwrap());
        }
        // tonic's client does not reset a call whose input is open.
        if clients.is_empty() {
            relay.abort();
        }
        // Each handler waits, and so does each client that has the head of a stream.
        let waiting: u32 = clients.iter().map(|(path, ..)| 1 + u32::from(is_stream(path))).sum();
        until(|| WAITING.get() == waiting).await;
    }
    entries
}

fn serve_clients(order: Order, layer: HttpLayer) -> Vec<Entry> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().start_paused(true).build().unwrap().block_on(async {
        // While a blocking task runs, tokio does not move its paused clock by itself.
        let (_running, stopped) = std::sync::mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || stopped.recv());
        let start = Instant::now();
        let _clock = TimerClock::install(move || start.elapsed());
        let (http, grpc) = start_servers(order, layer).await;
        let mut entries = Vec::new();
        for _ in 0..ROUNDS {
            entries.extend(run_round(http, grpc).await);
        }
        entries
    })
}

fn put_under_load(order: Order) -> Vec<Entry> {
    let spans = MetricsLayer::builder().field("path").build(Registry::global()).unwrap();
    let subscriber = tracing_subscriber::registry().with(spans.with_filter(LevelFilter::INFO));
    // Only the servers' threads have it, so that tachometer's warnings go to standard error.
    let dispatch = tracing::Dispatch::new(subscriber);
    let mut layer = HttpLayer::new(Registry::global()).unwrap().grpc_methods(true);
    for (path, ..) in CLIENTS {
        let method = if is_grpc(path) || path == "/upload" { Method::POST } else { Method::GET };
        layer = layer.latency(method, path, LATENCY);
    }
    let serve =
        || tracing::dispatcher::with_default(&dispatch, || serve_clients(order, layer.clone()));
    std::thread::scope(|scope| {
        let threads = [(); THREADS].map(|()| scope.spawn(serve));
        // A fork has to wait for a thread that registers a series, which allocates.
        while !threads.iter().all(|thread| thread.is_finished()) {
            Registry::new().counter("visits_total", "Visits.").unwrap().inc();
            std::thread::sleep(Duration::from_micros(200));
        }
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

/// The number and the total duration of some requests, by their labels.
type Totals = BTreeMap<Vec<String>, (u64, Duration)>;

fn add(totals: &mut Totals, labels: &[&str], took: Duration) {
    let total = totals.entry(labels.iter().map(|label| label.to_string()).collect()).or_default();
    *total = (total.0 + 1, total.1 + took);
}

fn recorded(now: &Snapshot, name: &str, filter: &[(&str, &str)], keys: &[&str]) -> Totals {
    let mut totals = Totals::new();
    for series in now.select(name, filter) {
        let labels: Vec<_> = keys.iter().map(|key| (*key, series.label(key).unwrap())).collect();
        let durations = now.histogram_with(name, &labels).unwrap();
        let total = (durations.count(), Duration::from_nanos(durations.sum() as u64));
        totals.insert(labels.iter().map(|(_, value)| value.to_string()).collect(), total);
    }
    totals
}

fn compare(order: Order, engine: &Engine, entries: &[Entry]) {
    let (mut requests, mut spans, mut outcomes) = (Totals::new(), Totals::new(), Log::default());
    for entry in entries {
        add(&mut spans, &[entry.path], entry.took);
        let (mut route, mut status, took) = (entry.path, &*entry.status, entry.took);
        let mut result = entry.result();
        // The manual states what each of these orders cannot see.
        match order {
            Order::Innermost if status == "401" => continue,
            Order::Innermost if status == "408" => status = "cancelled",
            Order::AroundRouter if !is_grpc(route) => {
                route = "unmatched";
                // That route has no latency.
                if status == "200" {
                    result = Some("ok");
                }
            }
            _ => {}
        }
        add(&mut requests, &[route, status], took);
        if let Some(result) = result {
            outcomes.add(route, result);
        }
    }
    let now = engine.refresh();
    let mut durations = recorded(&now, "http_request_duration_seconds", &[], &["route", "status"]);
    durations.retain(|_, (count, _)| *count > 0);
    assert_eq!(durations, requests);
    for (labels, (count, _)) in &requests {
        let (name, key) = match &*labels[1] {
            "cancelled" => ("http_requests_dropped_total", "reason"),
            _ => ("http_requests_total", "status"),
        };
        let counted = now.counter_with(name, &[("route", &labels[0]), (key, &labels[1])]);
        assert_eq!(counted, Ok(*count), "{labels:?}");
    }
    outcomes.compare(engine);
    let filter = [("span", "request")];
    assert_eq!(recorded(&now, "tracing_span_duration_seconds", &filter, &["path"]), spans);
    assert_eq!(now.up_down_counter("http_requests_in_flight"), Ok(0));
    assert_eq!(now.counter("children_total"), Ok((THREADS * ROUNDS * COPIES) as u64));
}

/// Compares the server with its clients' log, and expects one warning if there is any `advice`.
fn check(order: Order, advice: Option<&str>) {
    let mut command = current_test_command();
    // Without its caches, jemalloc takes a lock in each allocation, which a fork can then meet.
    command.env("_RJEM_MALLOC_CONF", "tcache:false");
    let stderr = run_isolated_with(command, || {
        let engine = manual_engine(Registry::global());
        assert_eq!(engine.refresh().counter("children_total"), Ok(0));
        compare(order, &engine, &put_under_load(order));
    });
    if let Some(stderr) = stderr {
        assert_eq!(stderr.lines().count(), usize::from(advice.is_some()), "{stderr}");
        assert!(stderr.contains(advice.unwrap_or_default()), "{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn the_last_layer_of_a_router_is_exact() {
    check(Order::LastOnRouter, None);
}

#[test]
#[ignore = "slow"]
fn the_first_layer_of_a_stack_is_exact() {
    check(Order::First, None);
}

#[test]
#[ignore = "slow"]
fn a_layer_between_tracing_and_the_layers_that_answer_is_exact() {
    check(Order::Between, None);
}

#[test]
#[ignore = "slow"]
fn the_innermost_layer_misses_refusals_and_sees_timeouts_as_late_cancellations() {
    check(Order::Innermost, None);
}

#[test]
fn a_layer_around_a_router_warns_that_it_sees_no_routes() {
    check(Order::AroundRouter, Some("router.layer("));
}
