//! The HTTP layer and response bodies that are streamed, fail or are abandoned.

use axum::body::{Body, Bytes, to_bytes};
use http::{HeaderMap, Request, Response};
use http_body::{Body as _, Frame, SizeHint};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use tachometer::facade::tower::HttpLayer;
use tachometer::{Engine, Registry, Value};
use test_support::manual_engine;
use tower::{Layer as _, ServiceExt as _, service_fn};

#[derive(Clone, Copy, Debug)]
enum Step {
    Data(&'static str),
    Status(&'static str),
    Fail,
    Hang,
}
use Step::{Data, Fail, Hang, Status};

/// A body that follows a script. The second field is the exact size that it reports, if any.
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

/// The status or reason of the only request, which must have ended and have a duration.
fn outcome(engine: &Engine) -> String {
    let snapshot = engine.refresh();
    let counted = snapshot.series().filter(|series| matches!(series.value, Value::Counter(1..)));
    let outcome = |series: tachometer::SeriesView<'_>| {
        Some(series.label("status").or(series.label("reason"))?.to_owned())
    };
    let [outcome] =
        <[String; 1]>::try_from(counted.filter_map(outcome).collect::<Vec<_>>()).unwrap();
    let durations =
        snapshot.histogram_with("http_request_duration_seconds", &[("status", &outcome)]);
    assert_eq!((durations.unwrap().count(), in_flight(engine)), (1, 0));
    outcome
}

/// Polls `body` up to `polls` times, while it returns frames, and then drops it.
fn read(mut body: impl http_body::Body + Unpin, polls: usize) {
    for _ in 0..polls {
        let polled = Pin::new(&mut body).poll_frame(&mut Context::from_waker(Waker::noop()));
        if !matches!(polled, Poll::Ready(Some(Ok(_)))) {
            break;
        }
    }
}

async fn respond(layer: &HttpLayer, body: Body) -> Response<Body> {
    let mut response = Some(Response::new(body));
    let service = service_fn(|_| std::future::ready(Ok::<_, Infallible>(response.take().unwrap())));
    layer.layer(service).oneshot(Request::new(())).await.unwrap()
}

#[tokio::test]
async fn the_outcome_of_a_request_depends_on_how_its_body_ends() {
    let (plain, grpc) =
        (("content-type", "text/plain"), ("content-type", "application/grpc+proto"));
    // Each case has a response header, the body's script, the number of polls, and the outcome.
    let cases: [(_, &[Step], usize, &str); 13] = [
        (plain, &[Data("a"), Data("b")], 3, "200"),
        (plain, &[Data("a"), Fail], 2, "error"),
        (plain, &[Data("a"), Hang], 2, "cancelled"),
        (plain, &[Data("a"), Data("b")], 1, "cancelled"),
        (plain, &[Data("a")], 0, "200"),
        // A server stops reading at the announced length.
        (("content-length", "2"), &[Data("a"), Data("b"), Hang], 2, "200"),
        (("content-length", "2"), &[Data("a")], 2, "error"),
        (grpc, &[Data("a"), Status("0")], 2, "200"),
        (grpc, &[Data("a"), Status("14")], 2, "503"),
        (grpc, &[Status("99")], 1, "500"),
        (grpc, &[Data("a")], 2, "500"),
        (grpc, &[Data("a")], 0, "cancelled"),
        (("content-type", "application/grpc-web"), &[Data("a")], 2, "200"),
    ];
    for ((name, value), steps, polls, expected) in cases {
        let response = |size| {
            let body = Scripted(steps.iter().copied().collect(), size);
            Response::builder().header(name, value).body(body).unwrap()
        };
        let (engine, layer) = set_up();
        let service = service_fn(|_| async { Ok::<_, Infallible>(response(None)) });
        let followed =
            layer.follow_bodies().layer(service).oneshot(Request::new(())).await.unwrap();
        assert_eq!(in_flight(&engine), 1);
        read(followed.into_body(), polls);
        assert_eq!(outcome(&engine), expected, "{value} {steps:?}");

        for size in [None, Some(2)] {
            let (engine, layer) = set_up();
            let service =
                service_fn(|_| async { Ok::<_, Infallible>(response(size).map(Body::new)) });
            let boxed: Response<Body> =
                layer.layer(service).oneshot(Request::new(())).await.unwrap();
            assert_eq!((in_flight(&engine), boxed.body().size_hint().exact()), (1, size));
            read(boxed.into_body(), polls);
            assert_eq!(outcome(&engine), expected, "axum, {size:?}: {value} {steps:?}");
        }
    }
}

#[tokio::test]
async fn a_body_in_memory_ends_with_the_head() {
    let (engine, layer) = set_up();
    let response = respond(&layer, Body::from("whole")).await;
    assert_eq!(outcome(&engine), "200");
    assert_eq!(to_bytes(response.into_body(), 99).await.unwrap(), "whole");
}

#[tokio::test]
async fn data_and_errors_pass_through_unchanged() {
    let layer = set_up().1;
    let scripted = |steps: [Step; 2]| Body::new(Scripted(steps.into(), Some(2)));
    let whole = respond(&layer, scripted([Data("a"), Data("b")])).await.into_body();
    assert_eq!(to_bytes(whole, 99).await.unwrap(), "ab");
    let mut broken = respond(&layer, scripted([Fail, Hang])).await.into_body();
    let polled = Pin::new(&mut broken).poll_frame(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(Some(Err(error))) = polled else { panic!("{polled:?}") };
    assert!(error.into_inner().is::<io::Error>());
}

#[tokio::test]
async fn a_borrowed_body_still_works_and_the_status_in_the_head_is_read() {
    let (text, (engine, layer)) = (String::from("borrowed"), set_up());
    let service =
        service_fn(|_| async { Response::builder().header("grpc-status", "5").body(&*text) });
    let response: Response<&str> = layer.layer(service).oneshot(Request::new(())).await.unwrap();
    assert_eq!((*response.body(), &*outcome(&engine)), ("borrowed", "404"));
}
