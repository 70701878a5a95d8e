//! A server whose runtime is blocked while its only request is being uploaded. A timeout counts only if
//! the client's data was waiting for the server.

use super::{Log, WAITING, handler_waits};
use axum::Router;
use axum::body::Body;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse as _;
use axum::routing::post;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use http::{Method, Request, StatusCode};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tachometer::facade::tower::HttpLayer;
use tachometer::{Engine, Registry, TimerClock};
use test_support::{manual_engine, run_isolated};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tonic::service::Routes;
use tonic::transport::Server;
use tower::{Layer as _, Service as _};
use tower_http::timeout::TimeoutLayer;

const LATENCY: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(4);

/// A listener with one connection. Unlike TCP, a Unix socket has its data as soon as that is written.
struct Connection(Option<UnixStream>);

impl axum::serve::Listener for Connection {
    type Io = UnixStream;
    type Addr = ();

    async fn accept(&mut self) -> (UnixStream, ()) {
        let Some(socket) = self.0.take() else { return std::future::pending().await };
        (socket, ())
    }

    fn local_addr(&self) -> std::io::Result<()> {
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
enum Timeout {
    /// tower-http's, which answers without polling the handler. The router then drops the handler.
    OnRouter,
    /// The same in one stack with the layer, where the handler outlasts the answer.
    InStack,
    /// tokio's, which polls the handler first.
    InMiddleware,
}

async fn upload(body: Body) {
    let mut pieces = body.into_data_stream();
    WAITING.set(1);
    while let Some(Ok(_)) = pieces.next().await {
        WAITING.set(1);
    }
}

fn app(timeout: Timeout, layer: HttpLayer) -> Router {
    let router = Router::new().route("/upload", post(upload));
    let time_out = TimeoutLayer::with_status_code(StatusCode::REQUEST_TIMEOUT, TIMEOUT);
    let middleware = from_fn(async |request, next: Next| {
        let response = tokio::time::timeout(TIMEOUT, next.run(request)).await;
        response.unwrap_or_else(|_| StatusCode::REQUEST_TIMEOUT.into_response())
    });
    match timeout {
        Timeout::OnRouter => router.layer(time_out).layer(layer),
        Timeout::InStack => router.layer((layer, time_out)),
        Timeout::InMiddleware => router.layer(middleware).layer(layer),
    }
}

/// Runs `test` with one clock for tokio and the layer, which only [`block`] moves.
fn run_paused(test: impl AsyncFnOnce(&Engine, HttpLayer)) {
    WAITING.set(0);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().start_paused(true).build().unwrap().block_on(async {
        // While a blocking task runs, tokio does not move its paused clock by itself.
        let (_running, stopped) = std::sync::mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || stopped.recv());
        let start = tokio::time::Instant::now();
        let _clock = TimerClock::install(move || start.elapsed());
        let registry = Registry::new();
        let layer = HttpLayer::new(&registry).unwrap().latency(Method::POST, "/upload", LATENCY);
        test(&manual_engine(&registry), layer).await;
    });
}

/// Sends `data` and lets `seconds` pass, without yielding to the runtime.
fn block(client: &UnixStream, data: &[u8], seconds: u64) {
    assert_eq!(client.try_write(data).unwrap(), data.len());
    // The first poll of `advance` moves the clock.
    assert!(tokio::time::advance(Duration::from_secs(seconds)).now_or_never().is_none());
}

async fn check(engine: &Engine, result: Option<&str>) {
    let mut log = Log::default();
    if let Some(result) = result {
        log.add("/upload", result);
    }
    log.check(engine, 0).await;
}

#[test]
fn a_timeout_counts_if_the_upload_has_waited_for_the_runtime() {
    run_isolated(|| {
        for timeout in [Timeout::OnRouter, Timeout::InStack, Timeout::InMiddleware] {
            // What the client sends after the first of three bytes, and the seconds of the block.
            for (rest, seconds, status, result) in
                [("b", 5, "408", Some("late")), ("", 5, "408", None), ("bc", 2, "200", Some("ok"))]
            {
                println!("{timeout:?} {rest:?}");
                run_paused(async |engine, layer| {
                    let (mut client, server) = UnixStream::pair().unwrap();
                    let server = axum::serve(Connection(Some(server)), app(timeout, layer));
                    tokio::spawn(server.into_future());
                    let head = b"POST /upload HTTP/1.1\r\nhost: test\r\ncontent-length: 3\r\n\r\na";
                    client.write_all(head).await.unwrap();
                    handler_waits().await;
                    block(&client, rest.as_bytes(), seconds);

                    let mut start = [0; "HTTP/1.1 200".len()];
                    client.read_exact(&mut start).await.unwrap();
                    assert!(start.ends_with(status.as_bytes()), "{start:?}");
                    check(engine, result).await;
                });
            }
        }
    });
}

/// Returns the start of a gRPC call with a deadline of four seconds. tonic's client would need the runtime
/// to send the rest.
fn start_of_call() -> Vec<u8> {
    let mut headers = Vec::new();
    for (name, value) in [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/upload"),
        ("content-type", "application/grpc"),
        ("grpc-timeout", "4S"),
    ] {
        headers.extend([0, name.len() as u8]);
        headers.extend(name.bytes());
        headers.push(value.len() as u8);
        headers.extend(value.bytes());
    }
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let empty_settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    let head_of_headers = [0, 0, headers.len() as u8, 1, 4, 0, 0, 0, 1];
    [&preface[..], &empty_settings, &head_of_headers, &headers].concat()
}

#[test]
fn a_missed_deadline_counts_if_the_upload_has_waited_for_the_runtime() {
    /// A frame of HTTP/2 with one byte of that call's message.
    const DATA: &[u8] = &[0, 0, 1, 0, 0, 0, 0, 0, 1, 0];
    /// The frame with which the client cancels it.
    const RESET: &[u8] = &[0, 0, 4, 3, 0, 0, 0, 0, 1, 0, 0, 0, 8];
    run_isolated(|| {
        // What the client sends during the block in which its deadline passes.
        for (rest, result) in [(DATA, Some("late")), (&[][..], None), (RESET, None)] {
            run_paused(async |engine, layer| {
                let (mut client, server) = UnixStream::pair().unwrap();
                let routes = Routes::from(Router::new().route("/upload", post(upload)));
                let incoming = stream::iter([std::io::Result::Ok(server)]).chain(stream::pending());
                let server = Server::builder().layer(layer.grpc_methods(true)).add_routes(routes);
                tokio::spawn(server.serve_with_incoming(incoming));
                client.write_all(&start_of_call()).await.unwrap();
                handler_waits().await;
                block(&client, DATA, 3);
                handler_waits().await;
                block(&client, rest, 2);
                check(engine, result).await;
            });
        }
    });
}

#[test]
fn a_future_that_has_given_up_an_upload_can_be_polled_again() {
    let body = Body::from_stream(stream::pending::<std::io::Result<String>>());
    let service = tower::service_fn(|request: Request<Body>| {
        let (mut reading, mut polls) = (Box::pin(upload(request.into_body())), 0);
        poll_fn(move |context| {
            polls += 1;
            match polls {
                1 => reading.poll_unpin(context).map(|()| Err(())),
                _ => Poll::Ready(Ok(StatusCode::REQUEST_TIMEOUT.into_response())),
            }
        })
    });
    let mut service = HttpLayer::new(&Registry::new()).unwrap().layer(service);
    let mut response = pin!(service.call(Request::new(body)));
    let are_ready = [(); 3].map(|()| response.as_mut().now_or_never().is_some());
    assert_eq!(are_ready, [false, true, false]);
}
