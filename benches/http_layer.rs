//! What the HTTP layer adds to a request, against a hand-written middleware on the `prometheus` crate:
//! `cargo bench --bench http_layer`.
//!
//! A layer adds the difference between its time and that of the row "no layer".

use axum::{Router, body::Body, extract::MatchedPath, routing::get};
use bench_harness::{CountingAllocator, Place, Tables, Worker, on_threads, threads_column};
use http::{Method, Request, Response};
use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGauge, Opts};
use std::convert::Infallible;
use std::hint::black_box;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};
use tachometer::{Engine, Registry, facade::tower::HttpLayer};
use tower::layer::{layer_fn, util::Identity};
use tower::{Layer as _, Service};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const ROUTE: &str = "/api/v1/users/{id}";
const RIVAL: &str = "prometheus by hand";

/// The three metrics that such a middleware has. It knows no outcomes, bodies or cancellations.
struct ByHand {
    requests: IntCounterVec,
    durations: HistogramVec,
    in_flight: IntGauge,
}

#[derive(Clone)]
struct ByHandService<S>(S, &'static ByHand);

pin_project_lite::pin_project! {
    struct ByHandFuture<F> {
        #[pin]
        inner: F,
        metrics: &'static ByHand,
        method: Method,
        route: Option<MatchedPath>,
        start: Instant,
    }
}

impl<S: Service<Request<B>, Response = Response<R>>, B, R> Service<Request<B>>
    for ByHandService<S>
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = ByHandFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        self.1.in_flight.inc();
        let (method, route) = (request.method().clone(), request.extensions().get().cloned());
        let start = Instant::now();
        ByHandFuture { inner: self.0.call(request), metrics: self.1, method, route, start }
    }
}

impl<F: Future<Output = Result<Response<R>, E>>, R, E> Future for ByHandFuture<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let response = ready!(this.inner.poll(context))?;
        let status = response.status();
        let route = this.route.as_ref().map_or("unmatched", MatchedPath::as_str);
        let labels = [this.method.as_str(), route, status.as_str()];
        let ByHand { requests, durations, in_flight } = this.metrics;
        requests.with_label_values(&labels).inc();
        durations.with_label_values(&labels).observe(this.start.elapsed().as_secs_f64());
        in_flight.dec();
        Poll::Ready(Ok(response))
    }
}

/// Is pending once, so that a request stays in flight.
struct Once<T>(bool, fn() -> T);

impl<T> Future for Once<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<T> {
        if std::mem::replace(&mut self.0, true) { Poll::Ready(self.1()) } else { Poll::Pending }
    }
}

fn empty() -> impl Service<Request<()>, Response = Response<String>, Error = Infallible> {
    tower::service_fn(|request| {
        black_box(request);
        Once(false, || Ok(Response::new(String::new())))
    })
}

/// Ends a request, reads its body, and starts the next.
type Step = Box<dyn FnMut()>;

fn drive<S, B: 'static, R>(mut service: S, request: fn() -> Request<B>) -> Step
where
    S: Service<Request<B>, Response = Response<R>, Error = Infallible> + 'static,
    R: http_body::Body,
{
    let mut place = Box::pin(None::<S::Future>);
    Box::new(move || {
        let context = &mut Context::from_waker(Waker::noop());
        if let Some(future) = place.as_mut().as_pin_mut() {
            let Poll::Ready(Ok(response)) = future.poll(context) else { unreachable!() };
            let mut body = pin!(response.into_body());
            while !body.is_end_stream()
                && matches!(body.as_mut().poll_frame(context), Poll::Ready(Some(_)))
            {}
        }
        place.set(Some(service.call(request())));
        assert!(place.as_mut().as_pin_mut().expect("it was just set").poll(context).is_pending());
    })
}

/// As in `axum::serve`, each connection has a router whose handlers have become routes.
fn in_axum(add_layer: impl FnOnce(Router) -> Router) -> Step {
    let router = add_layer(Router::new().route(ROUTE, get(|| Once(false, || "a user"))));
    drive(router.with_state::<()>(()), || {
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = http::Uri::from_static("/api/v1/users/7");
        request
    })
}

/// The name of a row, and a function that gives a thread its step.
type Case<'a> = (&'a str, &'a (dyn Fn() -> Step + Sync));

fn measure(tables: &mut Tables, service: &str, cases: &[Case<'_>]) {
    for count in [1, 2] {
        let column = &format!("{service}, {}", threads_column(count));
        for (row, new_step) in cases {
            let work = |worker: &Worker| {
                let mut step = new_step();
                worker.serve(|_| step());
            };
            on_threads(count, work, |threads| {
                tables.time(Place { table: "A request", row, column }, |calls| threads.time(calls));
            });
        }
    }
}

fn main() -> bench_harness::Result {
    let mut tables = Tables::from_args();
    let registry = Registry::new();
    let _engine = Engine::builder().registry(&registry).start()?;
    let layer = HttpLayer::new(&registry)?;
    let latency = Duration::from_secs(9);
    let timed = layer.clone().latency(Method::GET, ROUTE, latency);
    let timed = timed.latency(Method::GET, "unmatched", latency);
    let labels = ["method", "route", "status"];
    let by_hand: &ByHand = Box::leak(Box::new(ByHand {
        requests: IntCounterVec::new(Opts::new("requests_total", "Requests."), &labels)?,
        durations: HistogramVec::new(HistogramOpts::new("seconds", "Durations."), &labels)?,
        in_flight: IntGauge::new("in_flight", "Requests in progress.")?,
    }));

    let request = || Request::new(());
    let of_empty_service: [Case<'_>; 4] = [
        ("no layer", &|| drive(empty(), request)),
        (RIVAL, &|| drive(ByHandService(empty(), by_hand), request)),
        ("HttpLayer", &|| drive(layer.layer(empty()), request)),
        ("HttpLayer with a latency", &|| drive(timed.layer(empty()), request)),
    ];
    measure(&mut tables, "empty service", &of_empty_service);
    let rival = layer_fn(move |inner| ByHandService(inner, by_hand));
    let of_axum: [Case<'_>; 5] = [
        ("no layer", &|| in_axum(|router| router)),
        ("a layer that does nothing", &|| in_axum(|router| router.layer(Identity::new()))),
        (RIVAL, &|| in_axum(|router| router.layer(rival))),
        ("HttpLayer", &|| in_axum(|router| router.layer(layer.clone()))),
        ("HttpLayer with a latency", &|| in_axum(|router| router.layer(timed.clone()))),
    ];
    measure(&mut tables, "axum", &of_axum);
    print!("{tables}");
    Ok(())
}
