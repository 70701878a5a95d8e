//! The overhead of the HTTP layer per request: `cargo bench --bench http_layer`.
//!
//! "bare" is a service that responds immediately, and the "layer" cases wrap that service in the
//! layer. The "axum" cases send the request through a router, with and without the layer. In a
//! router, the layer also has to find the route template.

use axum::{Router, body::Body, routing::get};
use criterion::{Criterion, criterion_group, criterion_main};
use http::{Request, Response};
use std::convert::Infallible;
use std::future::{Future, Ready, ready};
use std::hint::black_box;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use tachometer::catalogue::event_store::EventStoreMetrics;
use tachometer::{Registry, facade::tower::HttpLayer};
use tower::{Layer as _, Service};

#[derive(Clone)]
struct ImmediateService;

impl Service<Request<()>> for ImmediateService {
    type Response = Response<()>;
    type Error = Infallible;
    type Future = Ready<Result<Response<()>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<()>) -> Self::Future {
        black_box(request);
        ready(Ok(Response::new(())))
    }
}

/// Polls a future that must already be ready.
fn poll_once<F: Future>(future: F) -> F::Output {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("the service responds immediately"),
    }
}

fn layers(criterion: &mut Criterion) {
    let registry = Registry::new();
    let store = EventStoreMetrics::register(&registry).expect("an empty registry");
    let default_layer = HttpLayer::new(&registry).expect("the names are unused");
    // This layer records in the metrics of the event store bundle.
    let event_store_layer = HttpLayer::event_store(&store);

    let mut bare = ImmediateService;
    criterion.bench_function("bare", |b| {
        b.iter(|| poll_once(bare.call(Request::new(()))).expect("the service is infallible"));
    });
    for (name, layer) in
        [("layer", &default_layer), ("layer of the event store", &event_store_layer)]
    {
        let mut service = layer.layer(ImmediateService);
        criterion.bench_function(name, |b| {
            b.iter(|| {
                poll_once(service.call(Request::new(()))).expect("the service is infallible")
            });
        });
    }

    let routes = || Router::new().route("/users/{id}", get(async || "a user"));
    for (name, mut router) in
        [("axum", routes()), ("axum with layer", routes().layer(event_store_layer))]
    {
        criterion.bench_function(name, |b| {
            b.iter(|| {
                let request = Request::builder().uri("/users/7").body(Body::empty());
                poll_once(router.call(request.expect("a request")))
                    .expect("the service is infallible")
            });
        });
    }
}

criterion_group!(benches, layers);
criterion_main!(benches);
