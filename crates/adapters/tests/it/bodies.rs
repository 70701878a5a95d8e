//! Tests how the HTTP layer records requests whose response body is streamed, fails or is dropped.

use axum::body::{Body, Bytes, to_bytes};
use http::{HeaderMap, Request, Response};
use http_body::{Body as _, Frame, SizeHint};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use tachometer::facade::tower::{FollowedBody, HttpLayer};
use tachometer::{Engine, Registry, Value};
use test_support::manual_engine;
use tonic::service::InterceptorLayer;
use tower::{Layer as _, ServiceExt as _, service_fn};

/// The result of one poll of a [`Scripted`] body.
#[derive(Clone, Copy, Debug)]
enum Step {
    Data(&'static str),
    /// Trailers with this `grpc-status`.
    Status(&'static str),
    /// The trailers of gRPC-Web, with this length and text.
    WebTrailers(u8, &'static str),
    Fail,
    Hang,
}
use Step::{Data, Fail, Hang, Status, WebTrailers};

/// A body that performs one step per poll. The second field is the exact size that the body
/// reports, if any.
struct Scripted(VecDeque<Step>, Option<u64>);

impl http_body::Body for Scripted {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        Poll::Ready(match self.0.pop_front() {
            None => None,
            Some(Data(text)) => Some(Ok(Frame::data(text.into()))),
            Some(Status(code)) => {
                let status = ("grpc-status".parse().unwrap(), code.parse().unwrap());
                Some(Ok(Frame::trailers(HeaderMap::from_iter([status]))))
            }
            Some(WebTrailers(length, text)) => {
                Some(Ok(Frame::data([&[0x80, 0, 0, 0, length], text.as_bytes()].concat().into())))
            }
            Some(Fail) => Some(Err(io::Error::other("the disk is gone"))),
            Some(Hang) => return Poll::Pending,
        })
    }

    fn size_hint(&self) -> SizeHint {
        self.1.map_or_else(SizeHint::new, SizeHint::with_exact)
    }
}

fn set_up() -> (Engine, HttpLayer) {
    let registry = Registry::new();
    (manual_engine(&registry), HttpLayer::new(&registry).unwrap())
}

fn in_flight(engine: &Engine) -> i64 {
    engine.refresh().up_down_counter("http_requests_in_flight").unwrap()
}

/// Returns the `status` label of the only request, or its `reason` label if it was dropped. Asserts
/// that the request has ended and that its duration was recorded.
fn outcome(engine: &Engine) -> String {
    let snapshot = engine.refresh();
    let counted = snapshot.series().filter(|series| matches!(series.value, Value::Counter(1..)));
    let outcome_label = |series: tachometer::SeriesView<'_>| {
        Some(series.label("status").or(series.label("reason"))?.to_owned())
    };
    let [outcome] =
        <[String; 1]>::try_from(counted.filter_map(outcome_label).collect::<Vec<_>>()).unwrap();
    let durations =
        snapshot.histogram_with("http_request_duration_seconds", &[("status", &outcome)]);
    assert_eq!((durations.unwrap().count(), in_flight(engine)), (1, 0));
    outcome
}

/// Polls `body` up to `polls` times, and then drops it. Stops early if a poll returns no frame.
fn poll_and_drop(mut body: impl http_body::Body + Unpin, polls: usize) {
    for _ in 0..polls {
        let polled = Pin::new(&mut body).poll_frame(&mut Context::from_waker(Waker::noop()));
        if !matches!(polled, Poll::Ready(Some(Ok(_)))) {
            break;
        }
    }
}

async fn respond(layer: &HttpLayer, body: Body) -> Response<FollowedBody<Body>> {
    let mut response = Some(Response::new(body));
    let service = service_fn(|_| std::future::ready(Ok::<_, Infallible>(response.take().unwrap())));
    layer.layer(service).oneshot(Request::new(())).await.unwrap()
}

#[tokio::test]
async fn the_outcome_of_a_request_depends_on_how_its_body_ends() {
    let plain = ("content-type", "text/plain");
    let grpc = ("content-type", "application/grpc+proto");
    let web = ("content-type", "application/grpc-web+proto");
    let web_text = ("content-type", "application/grpc-web-text");
    // Each case has a response header, the body's script, the number of polls, and the outcome.
    let cases: [(_, &[Step], usize, &str); 17] = [
        (plain, &[Data("a"), Data("b")], 3, "200"),
        (plain, &[Data("a"), Fail], 2, "error"),
        (plain, &[Data("a"), Hang], 2, "cancelled"),
        (plain, &[Data("a"), Data("b")], 1, "cancelled"),
        (plain, &[Data("a")], 0, "200"),
        // A server stops reading at the announced length.
        (("content-length", "2"), &[Data("a"), Data("b"), Hang], 2, "200"),
        (("content-length", "2"), &[Data("a")], 2, "error"),
        (grpc, &[Data("a"), Status("0")], 2, "200"),
        // Code 14 is `UNAVAILABLE`. An invalid or missing code counts as `UNKNOWN`, which is 500.
        (grpc, &[Data("a"), Status("14")], 2, "503"),
        (grpc, &[Status("99")], 1, "500"),
        (grpc, &[Data("a")], 2, "500"),
        (grpc, &[Data("a")], 0, "cancelled"),
        (("content-type", "application/grpc-web"), &[Data("a")], 2, "200"),
        (web, &[Data("a"), WebTrailers(16, "grpc-status:14\r\n")], 2, "503"),
        (web, &[Data("a"), WebTrailers(21, "a:b\r\ngrpc-status: 0\r\n")], 2, "200"),
        (web, &[WebTrailers(9, "grpc-status:14\r\n")], 2, "200"),
        (web_text, &[Data("YQ=="), Data("gAAAABBncnBjLXN0YXR1czoxNA0K")], 2, "503"),
    ];
    for ((name, value), steps, polls, expected) in cases {
        let response = |size| {
            let body = Scripted(steps.iter().copied().collect(), size);
            Response::builder().header(name, value).body(body).unwrap()
        };
        let (engine, layer) = set_up();
        let service = service_fn(|_| async { Ok::<_, Infallible>(response(None)) });
        let followed = layer.layer(service).oneshot(Request::new(())).await.unwrap();
        assert_eq!(in_flight(&engine), 1);
        poll_and_drop(followed.into_body(), polls);
        assert_eq!(outcome(&engine), expected, "{value} {steps:?}");

        // The layer sees through tonic's interceptor.
        let (engine, layer) = set_up();
        let service = service_fn(|_| async {
            Ok::<_, Infallible>(response(None).map(tonic::body::Body::new))
        });
        let layers = (layer, InterceptorLayer::new(Ok::<_, tonic::Status>));
        let intercepted = layers.layer(service).oneshot(Request::new(())).await.unwrap();
        poll_and_drop(intercepted.into_body(), polls);
        assert_eq!(outcome(&engine), expected, "intercepted: {value} {steps:?}");

        // An exact size does not mean that a body cannot fail.
        for size in [None, Some(2)] {
            let (engine, layer) = set_up();
            let service =
                service_fn(|_| async { Ok::<_, Infallible>(response(size).map(Body::new)) });
            let boxed = layer.layer(service).oneshot(Request::new(())).await.unwrap();
            assert_eq!((in_flight(&engine), boxed.body().size_hint().exact()), (1, size));
            poll_and_drop(boxed.into_body(), polls);
            assert_eq!(outcome(&engine), expected, "axum, {size:?}: {value} {steps:?}");
        }
    }
}

#[tokio::test]
async fn a_request_ends_with_the_last_frame_of_its_body() {
    let (engine, layer) = set_up();
    let mut body = respond(&layer, Body::from("whole")).await.into_body();
    assert_eq!(in_flight(&engine), 1);
    poll_and_drop(&mut body, 1);
    assert_eq!(outcome(&engine), "200");
}

#[tokio::test]
async fn a_failure_after_a_broken_upload_is_a_cancellation() {
    async fn upload<B: http_body::Body + Unpin>(body: B) -> String {
        let (engine, layer) = set_up();
        let service = service_fn(async |request: Request<B>| {
            poll_and_drop(request.into_body(), 2);
            Response::builder().header("grpc-status", 2).body(String::new())
        });
        layer.layer(service).oneshot(Request::new(body)).await.unwrap();
        outcome(&engine)
    }
    for (last, expected) in [(Fail, "cancelled"), (Data("b"), "500")] {
        let body = || Scripted([Data("a"), last].into(), None);
        assert_eq!(upload(Body::new(body())).await, expected);
        assert_eq!(upload(tonic::body::Body::new(body())).await, expected);
    }
}

#[tokio::test]
async fn data_and_errors_pass_through_unchanged() {
    let layer = set_up().1;
    let scripted = |steps: [Step; 2]| Body::new(Scripted(steps.into(), Some(2)));
    let whole = respond(&layer, scripted([Data("a"), Data("b")])).await.into_body();
    assert_eq!(to_bytes(Body::new(whole), 99).await.unwrap(), "ab");
    let mut broken = respond(&layer, scripted([Fail, Hang])).await.into_body();
    let polled = Pin::new(&mut broken).poll_frame(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(Some(Err(error))) = polled else { panic!("{polled:?}") };
    assert!(error.into_inner().is::<io::Error>());
}

#[tokio::test]
async fn the_grpc_status_header_is_recorded() {
    let (engine, layer) = set_up();
    // gRPC code 5 is `NOT_FOUND`, whose HTTP equivalent is 404.
    let service = service_fn(|_| async {
        Response::builder().header("grpc-status", "5").body(Body::empty())
    });
    let _response = layer.layer(service).oneshot(Request::new(())).await.unwrap();
    assert_eq!(outcome(&engine), "404");
}

#[tokio::test]
async fn a_broken_stream_is_an_error_above_a_layer_that_changes_its_type() {
    let (engine, layer) = set_up();
    let download = async || Body::new(Scripted([Data("a"), Fail].into(), None));
    let app = axum::Router::new().route("/", axum::routing::get(download));
    let app = app.layer((layer, tower_http::trace::TraceLayer::new_for_http()));
    let response = app.oneshot(Request::new(Body::empty())).await.unwrap();
    to_bytes(response.into_body(), 99).await.unwrap_err();
    assert_eq!(outcome(&engine), "error");
}
