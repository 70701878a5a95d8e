//! Real axum and tonic servers under real clients on loopback. The layer's outcomes must be the clients' log.
//!
//! A server and its clients run on one thread, whose timers stand still until the test moves them.

#[cfg(unix)]
mod blocked;
mod stacks;

use crate::grpc::ByteCodec;
use axum::body::{Body, Bytes};
use axum::error_handling::HandleErrorLayer;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse as _;
use axum::routing::{get, post};
use axum::{BoxError, Router};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::StatusCode;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tachometer::facade::tower::HttpLayer;
use tachometer::{Engine, Listener, Registry, TimerClock, Value};
use test_support::{manual_engine, run_isolated};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Code, Request, Response, Status, Streaming};
use tower::{ServiceBuilder, service_fn};

const TIMEOUT: Duration = Duration::from_millis(20);

thread_local! {
    static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// The handlers that have begun to wait for something that will not come.
    static WAITING: Cell<u32> = const { Cell::new(0) };
}

async fn hang<T>() -> T {
    WAITING.set(WAITING.get() + 1);
    pending().await
}

async fn until(condition: impl Fn() -> bool) {
    for _ in 0..60_000 {
        if condition() {
            return;
        }
        // tokio's own timers may be paused.
        tokio::task::spawn_blocking(|| std::thread::sleep(Duration::from_millis(1))).await.unwrap();
    }
    panic!("the server has not got there");
}

/// Returns once a handler has begun to wait.
async fn handler_waits() {
    until(|| WAITING.get() > 0).await;
    WAITING.set(0);
}

/// What the clients have experienced on each route.
#[derive(Default)]
struct Log(BTreeMap<(String, String), u64>);

impl Log {
    fn add(&mut self, route: &str, result: &str) {
        *self.0.entry((route.to_owned(), result.to_owned())).or_default() += 1;
    }

    /// Waits until only `open` requests are in flight, and compares the outcomes.
    async fn check(&self, engine: &Engine, open: i64) {
        until(|| engine.refresh().up_down_counter("http_requests_in_flight") == Ok(open)).await;
        self.compare(engine);
    }

    fn compare(&self, engine: &Engine) {
        let mut counted = BTreeMap::new();
        for series in engine.refresh().select("http_route_outcomes_total", &[]) {
            if let Value::Counter(count @ 1..) = series.value {
                let label = |name| series.label(name).unwrap().to_owned();
                *counted.entry((label("route"), label("result"))).or_default() += count;
            }
        }
        assert_eq!(counted, self.0);
    }
}

fn run(test: impl AsyncFn(&Engine, HttpLayer)) {
    let _clock = TimerClock::install(|| NOW.get());
    let registry = Registry::new();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(test(&manual_engine(&registry), HttpLayer::new(&registry).unwrap()));
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Sends the first line of a request, and `rest` after its first headers.
async fn send(address: SocketAddr, line: &str, rest: &str) -> TcpStream {
    let mut socket = TcpStream::connect(address).await.unwrap();
    let request = format!("{line} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n{rest}");
    socket.write_all(request.as_bytes()).await.unwrap();
    socket
}

async fn read_status(socket: &mut TcpStream) -> u16 {
    let mut start = [0; "HTTP/1.1 200".len()];
    socket.read_exact(&mut start).await.unwrap();
    str::from_utf8(&start[9..]).unwrap().parse().unwrap()
}

fn shop(layer: &HttpLayer) -> Router {
    let time_out = from_fn(async |request, next: Next| {
        let response = tokio::time::timeout(TIMEOUT, next.run(request)).await;
        response.unwrap_or_else(|_| StatusCode::REQUEST_TIMEOUT.into_response())
    });
    let shed = ServiceBuilder::new()
        .layer(HandleErrorLayer::new(async |_: BoxError| StatusCode::SERVICE_UNAVAILABLE))
        .load_shed()
        .concurrency_limit(0);
    let upload = async |body: Body| {
        WAITING.set(1);
        let bytes = axum::body::to_bytes(body, usize::MAX).await;
        bytes.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
    };
    let event = || stream::iter([Ok::<_, String>(Bytes::from("event"))]);
    let broken = move || async move {
        let end = stream::once(handler_waits()).map(|()| Err("broken".to_owned()));
        Body::from_stream(event().chain(end))
    };
    let users = || Router::new().route("/users/{id}", get(async || "a user")).layer(layer.clone());
    Router::new()
        .route("/fail", get(async || StatusCode::INTERNAL_SERVER_ERROR))
        .route("/ready", get(async || StatusCode::SERVICE_UNAVAILABLE))
        .route("/hang", get(hang::<()>))
        .route("/slow", get(pending::<()>).layer(time_out))
        .route("/busy", get(async || ()).layer(shed))
        .route("/upload", post(upload))
        .route(
            "/watch",
            get(move || async move { Body::from_stream(event().chain(stream::pending())) }),
        )
        .route("/broken", get(broken))
        .nest("/v1", users())
        .nest_service("/v2", users())
}

#[test]
fn axum_counts_what_its_clients_log() {
    run_isolated(|| {
        run(async |engine, layer| {
            let layer = layer.without_alerts("/ready");
            let own = Listener::builder().prefix("/own").router(engine).unwrap();
            let app = shop(&layer).merge(own).layer(layer);
            let (listener, address) = listen().await;
            tokio::spawn(axum::serve(listener, app).into_future());

            let mut log = Log::default();
            let canary = "user-agent: tachometer-canary\r\n\r\n";
            for (line, rest, status, route, result) in [
                ("GET /v1/users/7", "\r\n", 200, "/v1/users/{id}", Some("ok")),
                ("GET /v2/users/7", "\r\n", 200, "/v2/users/{id}", Some("ok")),
                ("GET /v1/users/7", canary, 200, "", None),
                ("PUT /v1/users/7", "\r\n", 405, "", None),
                ("GET /nowhere", "\r\n", 404, "", None),
                ("GET /ready", "\r\n", 503, "", None),
                ("GET /own/metrics", "\r\n", 200, "", None),
                ("GET /fail", "\r\n", 500, "/fail", Some("error")),
                ("GET /slow", "\r\n", 408, "/slow", Some("late")),
                ("GET /busy", "\r\n", 503, "/busy", Some("error")),
                ("POST /upload", "content-length: 2\r\n\r\nab", 200, "/upload", Some("ok")),
            ] {
                let mut socket = send(address, line, rest).await;
                assert_eq!(read_status(&mut socket).await, status, "{line}");
                socket.read_to_end(&mut Vec::new()).await.unwrap();
                if let Some(result) = result {
                    log.add(route, result);
                }
            }
            log.check(engine, 0).await;
            assert_eq!(engine.refresh().counter("http_requests_total"), Ok(11));

            WAITING.set(0);
            for (line, rest) in [
                ("GET /hang", "\r\n"),
                ("POST /upload", "content-length: 100\r\n\r\nab"),
                ("POST /upload", "transfer-encoding: chunked\r\n\r\n2\r\nab\r\n"),
            ] {
                let _socket = send(address, line, rest).await;
                handler_waits().await;
            }
            log.add("/hang", "cancelled");
            log.check(engine, 0).await;

            let mut watching = send(address, "GET /watch", "\r\n").await;
            let mut breaking = send(address, "GET /broken", "\r\n").await;
            for socket in [&mut watching, &mut breaking] {
                assert_eq!(read_status(socket).await, 200);
            }
            log.check(engine, 2).await;
            drop(watching);
            log.add("/watch", "ok");
            WAITING.set(1);
            let mut rest = String::new();
            let _ = breaking.read_to_string(&mut rest).await;
            assert!(!rest.ends_with("0\r\n\r\n"), "{rest:?}");
            log.add("/broken", "error");
            log.check(engine, 0).await;
        });
    });
}

/// A service as tonic generates it. Its messages are bytes.
#[derive(Clone)]
struct Shop;

impl tonic::server::NamedService for Shop {
    const NAME: &'static str = "shop.Shop";
}

impl tower::Service<http::Request<tonic::body::Body>> for Shop {
    type Response = http::Response<tonic::body::Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, call: http::Request<tonic::body::Body>) -> Self::Future {
        Box::pin(async move { Ok(serve(call).await) })
    }
}

async fn upload(request: Request<Streaming<u8>>) -> Result<Response<u8>, Status> {
    WAITING.set(1);
    Ok(Response::new(request.into_inner().try_collect::<Vec<_>>().await?.len() as u8))
}

async fn chat(request: Request<Streaming<u8>>) -> Result<Response<Streaming<u8>>, Status> {
    Ok(Response::new(request.into_inner()))
}

async fn serve(call: http::Request<tonic::body::Body>) -> http::Response<tonic::body::Body> {
    let mut grpc = tonic::server::Grpc::new(ByteCodec);
    match call.uri().path().trim_start_matches("/shop.Shop/") {
        "Upload" => grpc.client_streaming(service_fn(upload), call).await,
        "Chat" => grpc.streaming(service_fn(chat), call).await,
        "Fail" => Status::unavailable("").into_http(),
        "Hang" => hang().await,
        "Slow" => {
            NOW.set(NOW.get() + TIMEOUT);
            hang().await
        }
        _ => Status::unimplemented("").into_http(),
    }
}

/// Connects through a relay. Aborting the relay cuts the connection, as a client's crash does.
async fn connect(server: SocketAddr) -> (Channel, JoinHandle<()>) {
    let (listener, address) = listen().await;
    let relay = tokio::spawn(async move {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut server = TcpStream::connect(server).await.unwrap();
        let _ = copy_bidirectional(&mut client, &mut server).await;
    });
    (Endpoint::new(format!("http://{address}")).unwrap().connect().await.unwrap(), relay)
}

/// Sends one message, and more never come unless the upload `ends`.
async fn call(
    channel: Channel,
    method: &'static str,
    ends: bool,
    timeout: Option<Duration>,
) -> Result<Streaming<u8>, Status> {
    let messages = stream::iter([7]).chain(stream::pending()).take(if ends { 1 } else { 2 });
    let mut request = Request::new(messages);
    if let Some(timeout) = timeout {
        request.set_timeout(timeout);
    }
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.unwrap();
    let path = format!("/shop.Shop/{method}").parse().unwrap();
    Ok(client.streaming(request, path, ByteCodec).await?.into_inner())
}

async fn call_each_method(engine: &Engine, server: SocketAddr) {
    let mut log = Log::default();
    let (channel, relay) = connect(server).await;
    for (method, answer) in [("Upload", 1), ("Chat", 7)] {
        let messages = call(channel.clone(), method, true, None).await.unwrap();
        assert_eq!(messages.try_collect::<Vec<_>>().await.unwrap(), [answer]);
        log.add(&format!("/shop.Shop/{method}"), "ok");
    }
    for (method, code) in [("Fail", Code::Unavailable), ("Secret", Code::Unimplemented)] {
        assert_eq!(call(channel.clone(), method, true, None).await.unwrap_err().code(), code);
    }
    log.add("/shop.Shop/Fail", "error");
    log.check(engine, 0).await;
    assert!(!test_support::render_text(engine).contains("Secret"));

    // On a busy machine, a call can time out before it is sent.
    WAITING.set(0);
    while WAITING.get() == 0 {
        let status = call(channel.clone(), "Slow", true, Some(TIMEOUT)).await.unwrap_err();
        assert!(status.message().contains("Timeout expired"), "{status}");
    }
    call(channel.clone(), "Secret", true, None).await.unwrap_err();
    (0..WAITING.take()).for_each(|_| log.add("/shop.Shop/Slow", "late"));
    log.check(engine, 0).await;
    let exceeded = [("route", "/shop.Shop/Slow"), ("code", "DEADLINE_EXCEEDED")];
    assert!(engine.refresh().counter_with("http_grpc_responses_total", &exceeded).unwrap() > 0);

    let mut chat = call(channel.clone(), "Chat", false, None).await.unwrap();
    assert_eq!(chat.message().await.unwrap(), Some(7));
    log.check(engine, 1).await;
    for method in ["Upload", "Hang"] {
        tokio::spawn(call(channel.clone(), method, false, Some(1_000_000 * TIMEOUT)));
        handler_waits().await;
    }
    log.add("/shop.Shop/Chat", "ok");
    log.add("/shop.Shop/Hang", "cancelled");
    relay.abort();
    log.check(engine, 0).await;
}

#[test]
fn tonic_counts_what_its_clients_log() {
    run_isolated(|| {
        run(async |engine, layer| {
            let (listener, address) = listen().await;
            let server = Server::builder().layer(layer.grpc_methods(true)).add_service(Shop);
            tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
            call_each_method(engine, address).await;
        });
    });
}

#[test]
fn tonic_in_an_axum_router_counts_what_its_clients_log() {
    run_isolated(|| {
        run(async |engine, layer| {
            let (listener, address) = listen().await;
            let router = tonic::service::Routes::new(Shop).into_axum_router();
            let server =
                Server::builder().add_routes(router.layer(layer.grpc_methods(true)).into());
            tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
            call_each_method(engine, address).await;
        });
    });
}

#[test]
fn tonic_counts_the_calls_that_a_layer_sheds() {
    run_isolated(|| {
        run(async |engine, layer| {
            let (listener, address) = listen().await;
            let layers = ServiceBuilder::new().layer(layer.grpc_methods(true));
            let mut server = Server::builder().layer(layers.load_shed().concurrency_limit(1));
            tokio::spawn(server.add_service(Shop).serve_with_incoming(TcpIncoming::from(listener)));
            let (channel, _relay) = connect(address).await;
            tokio::spawn(call(channel.clone(), "Hang", true, None));
            handler_waits().await;
            let status = call(channel, "Chat", true, None).await.unwrap_err();
            assert_eq!(status.code(), Code::ResourceExhausted);
            let mut log = Log::default();
            log.add("/shop.Shop/Chat", "error");
            log.check(engine, 1).await;
        });
    });
}

#[test]
fn tonic_counts_the_status_that_a_layer_returns_as_an_error() {
    run_isolated(|| {
        run(async |engine, layer| {
            let (listener, address) = listen().await;
            let refuse = service_fn(async |call: http::Request<tonic::body::Body>| {
                let code = match call.uri().path() {
                    "/shop.Shop/Fail" => Code::Unavailable,
                    _ => Code::Unauthenticated,
                };
                Err::<http::Response<tonic::body::Body>, BoxError>(Status::new(code, "").into())
            });
            let layers = ServiceBuilder::new().layer(layer.grpc_methods(true));
            let mut server = Server::builder().layer(layers.layer_fn(move |_| refuse));
            tokio::spawn(server.add_service(Shop).serve_with_incoming(TcpIncoming::from(listener)));
            let (channel, _relay) = connect(address).await;
            for (method, code) in [("Fail", Code::Unavailable), ("Secret", Code::Unauthenticated)] {
                let status = call(channel.clone(), method, true, None).await.unwrap_err();
                assert_eq!(status.code(), code);
            }
            let mut log = Log::default();
            log.add("/shop.Shop/Fail", "error");
            log.check(engine, 0).await;
            let now = engine.refresh();
            let count = |status| now.counter_with("http_requests_total", &[("status", status)]);
            assert_eq!(["401", "503"].map(count), [Ok(1), Ok(1)]);
        });
    });
}

#[test]
fn a_method_counts_once_under_a_parent_that_only_knows_its_service() {
    run_isolated(|| {
        run(async |engine, layer| {
            let (listener, address) = listen().await;
            let router = tonic::service::Routes::new(Shop).into_axum_router();
            let router = router.layer(layer.clone().grpc_methods(true)).layer(layer);
            let server = Server::builder().add_routes(router.into());
            tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
            let (channel, _relay) = connect(address).await;
            call(channel, "Fail", true, None).await.unwrap_err();
            let mut log = Log::default();
            log.add("/shop.Shop/Fail", "error");
            log.check(engine, 0).await;
        });
    });
}
