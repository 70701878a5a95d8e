//! Slow queries, too many of them, and clients that leave.

use super::{engine, kind, patient, serve};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;
use tachometer::limits::{HTTP_QUERY_THREADS, MAX_HTTP_QUERIES};
use tachometer::query::{Distribution, Labels, Matcher, QueryError, Series, Settings, Source};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{History, Listener};
use test_support::http::client::{Client, get};
use test_support::loopback::{wait_for, wait_until};

/// A source that answers nothing until it is opened.
#[derive(Clone, Default)]
struct Gate(Arc<(Mutex<bool>, Condvar, AtomicUsize)>);

impl Gate {
    fn open(&self) {
        *self.0.0.lock().unwrap() = true;
        self.0.1.notify_all();
    }

    fn waiting(&self) -> usize {
        self.0.2.load(Ordering::SeqCst)
    }
}

impl Source for Gate {
    fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        self.0.2.fetch_add(1, Ordering::SeqCst);
        let open = self.0.0.lock().unwrap();
        drop(self.0.1.wait_while(open, |open| !*open).unwrap());
        self.0.2.fetch_sub(1, Ordering::SeqCst);
        Ok(Vec::new())
    }
}

#[test]
fn slow_queries_stop_no_scrape_and_too_many_are_refused() {
    let gate = Gate::default();
    let (_engine, listener, address) = serve(gate.clone(), Settings::default());
    let ask = |client: &mut Client| {
        client.send("GET /api/v1/query?query=a HTTP/1.1\r\nHost: test\r\n\r\n");
    };
    let mut clients: Vec<_> = (0..MAX_HTTP_QUERIES).map(|_| Client::connect(address)).collect();
    clients.iter_mut().for_each(ask);
    wait_until("all threads at work", || gate.waiting() == HTTP_QUERY_THREADS);
    // One more than there may be, once all others have been read.
    let mut late = Vec::new();
    let refused = wait_for("a refusal", || {
        let mut client = Client::connect(address);
        ask(&mut client);
        client.send("GET /health/live HTTP/1.1\r\nHost: test\r\n\r\n");
        late.push(client);
        let scrape = get(address, "/metrics");
        assert!(scrape.status == 200 && scrape.body.contains("events_total 7"), "{scrape:?}");
        let refused = "tachometer_http_requests_total{code=\"503\",path=\"/api/v1\"}";
        let other = "tachometer_http_requests_total{path=\"/api/v1\",code=\"503\"}";
        let scrape = get(address, "/metrics");
        scrape.value(refused).or(scrape.value(other)).map(str::to_owned)
    });
    assert_ne!(refused, "0");
    gate.open();
    let answered = clients.iter_mut().map(|client| client.answer());
    assert!(answered.map(|answer| answer.status).all(|status| status == 200));
    let mut last = late.pop().unwrap();
    let answer = last.answer();
    assert_eq!(kind(&answer), (503, "unavailable".to_owned()), "{answer:?}");
    assert_eq!(answer.header("Retry-After"), Some("1"));
    assert_eq!(last.answer().status, 200, "the connection goes on");
    assert_eq!(get(address, "/api/v1/query?query=1").status, 200);
    listener.stop();
}

#[test]
fn a_listener_stops_while_a_query_hangs() {
    let gate = Gate::default();
    let (_engine, listener, address) = serve(gate.clone(), Settings::default());
    let mut client = Client::connect(address);
    client.send("GET /api/v1/series?match[]=a HTTP/1.1\r\nHost: test\r\n\r\n");
    wait_until("the query", || gate.waiting() == 1);
    listener.stop();
    assert!(client.has_ended());
    gate.open();
    wait_until("the threads' end", || Arc::strong_count(&gate.0) == 1);
}

/// A series that takes a millisecond to be read, and is there many times.
struct Slow(Labels);

impl Series for Slow {
    fn labels(&self) -> &Labels {
        &self.0
    }
    fn floats(&self, _: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        std::thread::sleep(Duration::from_millis(1));
        out.push((to_ms, 1.0));
    }
    fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}

/// Has a quarter of an hour of work for whoever asks for `slow`, and nothing else.
struct Busy;

impl Source for Busy {
    fn select(
        &self,
        matchers: &[Matcher],
        _: i64,
        _: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let slow: Arc<dyn Series> = Arc::new(Slow(Labels::new([("__name__", "slow")])));
        let is_asked_for = matchers.iter().all(|matcher| matcher.matches(slow.labels()));
        Ok(vec![slow; if is_asked_for { 1_000_000 } else { 0 }])
    }
}

const MUCH_WORK: &str = "GET /api/v1/query?query=count(slow) HTTP/1.1\r\nHost: test\r\n\r\n";

#[test]
fn who_leaves_ends_his_query() {
    let (_engine, _listener, address) = serve(Busy, patient());
    let ask = || {
        let mut client = Client::connect(address);
        client.send(MUCH_WORK);
        client
    };
    // More than there are threads, so that some leave while they wait.
    let clients: Vec<_> = (0..3 * HTTP_QUERY_THREADS).map(|_| ask()).collect();
    // The listener reads them before this one, and answers it by itself.
    assert_eq!(get(address, "/health/live").status, 200);
    drop(clients);
    assert_eq!(get(address, "/api/v1/query?query=1").status, 200);
    // One that closes its half alone is answered, if that takes no time; else it is told.
    let mut half = Client::connect(address);
    half.send("GET /api/v1/query?query=1 HTTP/1.1\r\nHost: test\r\n\r\n");
    half.hang_up_half();
    assert_eq!(half.answer().status, 200);
    let mut half = ask();
    half.hang_up_half();
    assert_eq!(kind(&half.answer()), (503, "canceled".to_owned()));
    assert_eq!(get(address, "/api/v1/query?query=1").status, 200);
}

#[test]
fn alerts_and_the_live_page_do_not_wait_for_queries() {
    let (_registry, engine) = engine();
    let history = History::builder().start(&engine).unwrap();
    let rules = "groups: [{name: g, rules: [{alert: Always, expr: vector(1)}]}]";
    let file = RuleFile::parse("rules.yml", rules).unwrap();
    let manager = RuleManager::builder().file(file).start(&engine, &history).unwrap();
    let builder = Listener::builder().query(Arc::new(Busy), patient()).rules(&manager);
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    engine.refresh();
    let strangers = (0..MAX_HTTP_QUERIES).map(|_| {
        let mut client = Client::connect(address);
        client.send(MUCH_WORK);
        client
    });
    let _strangers: Vec<_> = strangers.collect();
    wait_until("no room for queries", || get(address, "/api/v1/query?query=1").status == 503);
    wait_until("the alert", || get(address, "/api/v1/alerts").body.contains("Always"));
    for path in
        ["/api/v1/rules", "/api/v1/status/buildinfo", "/api/v1/bundles", "/health", "/metrics"]
    {
        assert_eq!(get(address, path).status, 200, "{path}");
    }
    // A viewer who asks for much is moved aside, and the others see their page.
    let view = |query: &str| {
        let mut client = Client::connect(address);
        client.send(format!("GET /api/v1/live?query={query} HTTP/1.1\r\nHost: test\r\n\r\n"));
        client
    };
    let _greedy = view("count(slow)");
    let mut modest = view("vector(42)");
    modest.read_a_little();
}
