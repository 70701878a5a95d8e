//! What the HTTP layer adds to a request, against a hand-written middleware on the `prometheus` crate:
//! `cargo bench --bench http_layer`.
//!
//! The cases take turns in short bursts. A burst counts only if its threads ran together without a pause,
//! so the result does not need an idle machine.

use axum::{Router, body::Body, extract::MatchedPath, routing::get};
use http::{Method, Request, Response};
use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGauge, Opts};
use std::convert::Infallible;
use std::hint::black_box;
use std::pin::{Pin, pin};
use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};
use tachometer::{Engine, Registry, facade::tower::HttpLayer};
use test_support::counting::{CountingAllocator, allocations};
use test_support::process::thread_time;
use tower::layer::{layer_fn, util::Identity};
use tower::{Layer as _, Service};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const ROUTE: &str = "/api/v1/users/{id}";
const RIVAL: &str = "prometheus by hand";
const ROUNDS: usize = 300;
const BURST: Duration = Duration::from_micros(300);
/// How long a thread may have been paused in a burst, and how far apart the threads may have begun it.
const MAX_PAUSE: Duration = Duration::from_micros(5);
const MAX_OFFSET: Duration = Duration::from_micros(20);
/// How long a thread spins for the others.
const PATIENCE: Duration = Duration::from_millis(2);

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

/// One thread's cases. The first is the baseline.
type Cases = Vec<(&'static str, Step)>;

/// Returns when the burst began, and the nanoseconds of a step unless the thread was paused.
fn burst(step: &mut Step) -> (Instant, Option<f64>) {
    let (cpu, began, mut count) = (thread_time(), Instant::now(), 0);
    while began.elapsed() < BURST {
        (0..32).for_each(|_| step());
        count += 32;
    }
    let wall = began.elapsed();
    let is_clean = thread_time() - cpu + MAX_PAUSE > wall;
    (began, is_clean.then(|| wall.as_nanos() as f64 / f64::from(count)))
}

fn measure(title: &str, threads: usize, cases: &(impl Fn() -> Cases + Sync)) {
    let (barrier, arrived) = (Barrier::new(threads), AtomicUsize::new(0));
    let run = || {
        let (mut cases, mut bursts) = (cases(), Vec::new());
        for _ in 0..ROUNDS {
            for (_, step) in &mut cases {
                barrier.wait();
                (0..30).for_each(|_| step());
                arrived.fetch_add(1, SeqCst);
                let (expected, since) = ((bursts.len() + 1) * threads, Instant::now());
                while arrived.load(SeqCst) < expected && since.elapsed() < PATIENCE {}
                bursts.push(burst(step));
            }
        }
        bursts
    };
    let all = std::thread::scope(|scope| {
        let handles = Vec::from_iter((0..threads).map(|_| scope.spawn(run)));
        Vec::from_iter(handles.into_iter().map(|handle| handle.join().expect("no panic")))
    });
    let mean_of_turn = |turn: usize| {
        let first = all.iter().map(|bursts| bursts[turn].0).min()?;
        let mut sum = 0.0;
        for (began, ns) in all.iter().map(|bursts| bursts[turn]) {
            sum += ns.filter(|_| began - first < MAX_OFFSET)?;
        }
        Some(sum / threads as f64)
    };

    let mut cases = cases();
    let mut medians = Vec::new();
    for case in 0..cases.len() {
        let turns = (case..all[0].len()).step_by(cases.len());
        let mut times = Vec::from_iter(turns.filter_map(mean_of_turn));
        times.sort_by(f64::total_cmp);
        medians.push((times.get(times.len() / 2).copied().unwrap_or(f64::NAN), times.len()));
    }
    let rival = cases.iter().position(|(name, _)| *name == RIVAL).expect("a rival");
    let bare = medians[0].0;
    println!("\n{title}, threads: {threads}");
    println!("{:28}      ns   added   ratio  allocations added  bursts", "");
    let mut bare_allocations = None;
    for ((name, step), (ns, bursts)) in cases.iter_mut().zip(&medians) {
        (0..100).for_each(|_| step());
        let count = allocations(step);
        let count = count - *bare_allocations.get_or_insert(count);
        let (added, ratio) = (ns - bare, (ns - bare) / (medians[rival].0 - bare));
        println!("{name:28}{ns:8.0}{added:8.0}{ratio:8.2}{count:19}{bursts:8}");
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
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
    let of_empty_service = || {
        vec![
            ("no layer", drive(empty(), request)),
            (RIVAL, drive(ByHandService(empty(), by_hand), request)),
            ("HttpLayer", drive(layer.layer(empty()), request)),
            ("HttpLayer with a latency", drive(timed.layer(empty()), request)),
        ]
    };
    let of_axum = || {
        let rival = layer_fn(move |inner| ByHandService(inner, by_hand));
        vec![
            ("no layer", in_axum(|router| router)),
            ("a layer that does nothing", in_axum(|router| router.layer(Identity::new()))),
            (RIVAL, in_axum(|router| router.layer(rival))),
            ("HttpLayer", in_axum(|router| router.layer(layer.clone()))),
            ("HttpLayer with a latency", in_axum(|router| router.layer(timed.clone()))),
        ]
    };
    for threads in [1, 2] {
        measure("An empty service", threads, &of_empty_service);
        measure("axum", threads, &of_axum);
    }
    Ok(())
}
