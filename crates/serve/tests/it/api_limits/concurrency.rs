//! Slow queries, too many queries, and clients that disconnect.

use super::{engine, error_kind, long_timeout, serve};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;
use tachometer::limits::{HTTP_QUERY_THREADS, MAX_HTTP_QUERIES};
use tachometer::query::{Distribution, Labels, Matcher, QueryError, Series, Settings, Source};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{History, Listener};
use test_support::http::client::{Client, get};
use test_support::loopback::{wait_for, wait_until};

/// A source whose `select` blocks until the gate is opened.
#[derive(Clone, Default)]
struct GatedSource(Arc<GateState>);

#[derive(Default)]
struct GateState {
    is_open: Mutex<bool>,
    opened: Condvar,
    /// The number of threads that are blocked in `select`.
    waiting: AtomicUsize,
}

impl GatedSource {
    fn open(&self) {
        *self.0.is_open.lock().unwrap() = true;
        self.0.opened.notify_all();
    }

    fn waiting(&self) -> usize {
        self.0.waiting.load(Ordering::SeqCst)
    }
}

impl Source for GatedSource {
    fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        self.0.waiting.fetch_add(1, Ordering::SeqCst);
        let open = self.0.is_open.lock().unwrap();
        drop(self.0.opened.wait_while(open, |open| !*open).unwrap());
        self.0.waiting.fetch_sub(1, Ordering::SeqCst);
        Ok(Vec::new())
    }
}

#[test]
fn slow_queries_do_not_block_scrapes_and_excess_ones_are_rejected() {
    let gate = GatedSource::default();
    let (_engine, listener, address) = serve(gate.clone(), Settings::default());
    let send_request = |client: &mut Client| {
        client.send("GET /api/v1/query?query=a HTTP/1.1\r\nHost: test\r\n\r\n");
    };
    let mut clients: Vec<_> = (0..MAX_HTTP_QUERIES).map(|_| Client::connect(address)).collect();
    for client in &mut clients {
        send_request(client);
    }
    wait_until("all query threads are busy", || gate.waiting() == HTTP_QUERY_THREADS);
    // Keep adding queries until one is rejected, which happens once the listener has read all the
    // earlier ones.
    let mut extra_clients = Vec::new();
    let refused = wait_for("a refusal", || {
        let mut client = Client::connect(address);
        send_request(&mut client);
        // Pipeline a second request, to check later that a rejection keeps the connection open.
        client.send("GET /health/live HTTP/1.1\r\nHost: test\r\n\r\n");
        extra_clients.push(client);
        let scrape = get(address, "/metrics");
        assert!(scrape.status == 200 && scrape.body.contains("events_total 7"), "{scrape:?}");
        let refused = "tachometer_http_requests_total{code=\"503\",path=\"/api/v1\"}";
        let reordered_labels = "tachometer_http_requests_total{path=\"/api/v1\",code=\"503\"}";
        let scrape = get(address, "/metrics");
        scrape.value(refused).or(scrape.value(reordered_labels)).map(str::to_owned)
    });
    assert_ne!(refused, "0");
    gate.open();
    let responses = clients.iter_mut().map(|client| client.read_response());
    assert!(responses.map(|response| response.status).all(|status| status == 200));
    let mut last = extra_clients.pop().unwrap();
    let response = last.read_response();
    assert_eq!(error_kind(&response), (503, "unavailable".to_owned()), "{response:?}");
    assert_eq!(response.header("Retry-After"), Some("1"));
    assert_eq!(last.read_response().status, 200, "the connection must stay open");
    assert_eq!(get(address, "/api/v1/query?query=1").status, 200);
    listener.stop();
}

#[test]
fn a_listener_stops_while_a_query_hangs() {
    let gate = GatedSource::default();
    let (_engine, listener, address) = serve(gate.clone(), Settings::default());
    let mut client = Client::connect(address);
    client.send("GET /api/v1/series?match[]=a HTTP/1.1\r\nHost: test\r\n\r\n");
    wait_until("the query", || gate.waiting() == 1);
    listener.stop();
    assert!(client.is_closed());
    gate.open();
    wait_until("the query threads exit", || Arc::strong_count(&gate.0) == 1);
}

/// A series that takes a millisecond to read.
struct SlowSeries(Labels);

impl Series for SlowSeries {
    fn labels(&self) -> &Labels {
        &self.0
    }
    fn floats(&self, _: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        std::thread::sleep(Duration::from_millis(1));
        out.push((to_ms, 1.0));
    }
    fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}

/// A source with a million copies of the series `slow`, which take a quarter of an hour to read.
struct SlowSource;

impl Source for SlowSource {
    fn select(
        &self,
        matchers: &[Matcher],
        _: i64,
        _: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let slow: Arc<dyn Series> = Arc::new(SlowSeries(Labels::new([("__name__", "slow")])));
        let is_selected = matchers.iter().all(|matcher| matcher.matches(slow.labels()));
        Ok(vec![slow; if is_selected { 1_000_000 } else { 0 }])
    }
}

const SLOW_QUERY: &str = "GET /api/v1/query?query=count(slow) HTTP/1.1\r\nHost: test\r\n\r\n";

#[test]
fn disconnecting_cancels_the_query() {
    let (_engine, _listener, address) = serve(SlowSource, long_timeout());
    let send_request = || {
        let mut client = Client::connect(address);
        client.send(SLOW_QUERY);
        client
    };
    // Use more clients than threads, so that some disconnect while they are queued.
    let clients: Vec<_> = (0..3 * HTTP_QUERY_THREADS).map(|_| send_request()).collect();
    // Once this probe is answered, the listener has read the queries above. The probe itself does
    // not need a query thread.
    assert_eq!(get(address, "/health/live").status, 200);
    drop(clients);
    assert_eq!(get(address, "/api/v1/query?query=1").status, 200);
    // A client that half-closes gets the result of a quick query, and an error for a slow one.
    let mut half_closed = Client::connect(address);
    half_closed.send("GET /api/v1/query?query=1 HTTP/1.1\r\nHost: test\r\n\r\n");
    half_closed.shutdown_write();
    assert_eq!(half_closed.read_response().status, 200);
    let mut half_closed = send_request();
    half_closed.shutdown_write();
    assert_eq!(error_kind(&half_closed.read_response()), (503, "canceled".to_owned()));
    assert_eq!(get(address, "/api/v1/query?query=1").status, 200);
}

#[test]
fn alerts_and_the_dashboard_do_not_wait_for_queries() {
    let (_registry, engine) = engine();
    let history = History::builder().start(&engine).unwrap();
    let rules = "groups: [{name: g, rules: [{alert: Always, expr: vector(1)}]}]";
    let file = RuleFile::parse("rules.yml", rules).unwrap();
    let manager = RuleManager::builder().file(file).start(&engine, &history).unwrap();
    let builder = Listener::builder().query(Arc::new(SlowSource), long_timeout()).rules(&manager);
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    engine.refresh();
    let slow_clients = (0..MAX_HTTP_QUERIES).map(|_| {
        let mut client = Client::connect(address);
        client.send(SLOW_QUERY);
        client
    });
    let _slow_clients: Vec<_> = slow_clients.collect();
    wait_until("the query limit is reached", || {
        get(address, "/api/v1/query?query=1").status == 503
    });
    wait_until("the alert", || get(address, "/api/v1/alerts").body.contains("Always"));
    for path in
        ["/api/v1/rules", "/api/v1/status/buildinfo", "/api/v1/bundles", "/health", "/metrics"]
    {
        assert_eq!(get(address, path).status, 200, "{path}");
    }
    // An expensive dashboard query moves to the query threads, so that other dashboards still get
    // their updates.
    let open_dashboard = |query: &str| {
        let mut client = Client::connect(address);
        client.send(format!("GET /api/v1/live?query={query} HTTP/1.1\r\nHost: test\r\n\r\n"));
        client
    };
    let _expensive = open_dashboard("count(slow)");
    let mut cheap = open_dashboard("vector(42)");
    cheap.wait_for_first_bytes();
}

#[test]
fn panicking_calls_do_not_use_up_the_query_limit_of_a_responder() {
    let engine = test_support::manual_engine(&tachometer::Registry::new());
    let responder = tachometer::Listener::builder()
        .endpoint("/broken", |_| std::panic::resume_unwind(Box::new("a broken endpoint")))
        .endpoint("/working", |_| Ok(tachometer::serve::EndpointAnswer::json("1")))
        .responder(&engine)
        .unwrap()
        .for_peer([127, 0, 0, 1].into());
    for _ in 0..MAX_HTTP_QUERIES {
        let call = std::panic::AssertUnwindSafe(|| responder.respond("GET", "/broken", []));
        assert!(std::panic::catch_unwind(call).is_err());
    }
    assert_eq!(responder.respond("GET", "/working", []).status(), 200);
}
