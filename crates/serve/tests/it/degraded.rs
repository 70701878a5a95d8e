//! How the endpoints behave under a memory budget, and how they report problems that degrade
//! monitoring when the listener has no `Health` attached.

use serde_json::{Value, json};
use std::panic::panic_any;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::serve::Responder;
use tachometer::{Budget, Encoder, History, Listener, ManualClock, Registry, Sink, Snapshot};
use tachometer_engine::diagnostics::{Level, Part};
use tachometer_engine::resources::Reservation;
use tachometer_engine::runtime::EngineExt as _;
use test_support::http::client::Client;
use test_support::loopback::wait_until;
use test_support::{manual_engine, manual_engine_with_clock, run_isolated};

fn json(responder: &Responder, path: &str) -> Value {
    let response = responder.respond("GET", path, []);
    assert_eq!(response.status(), 200, "{path}: {}", String::from_utf8_lossy(response.body()));
    serde_json::from_slice(response.body()).unwrap()
}

/// Returns a registry whose scrape response has about `kib` KiB.
fn registry(kib: usize) -> Registry {
    let registry = Registry::new();
    for number in 0..kib {
        let label = format!("{number:01000}");
        registry.metric("depth", "Depth.").label("queue", &label).gauge().unwrap();
    }
    registry
}

#[test]
fn health_lists_problems_and_stays_ready() {
    let engine = manual_engine(&Registry::new());
    let responder = Responder::new(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    // A condition is a problem that can be raised and cleared.
    let condition = engine.handle().condition(Part::Push, "up");
    condition.raise(Level::Warn, "down");
    let detailed = json!([{"part": "push", "what": "down", "since": 1_700_000_000}]);
    let (health, ready) = (json(&responder, "/health"), json(&responder, "/health/ready"));
    assert_eq!((&health["status"], &health["degraded"]), (&json!("degraded"), &detailed));
    assert_eq!(ready["degraded"], json!([{"part": "push", "since": 1_700_000_000}]));
    assert_eq!(json(&responder, "/stats")["degraded"], detailed);
    assert_eq!(json(&responder, "/health/live")["status"], "ok");
    condition.clear();
    assert_eq!(json(&responder, "/health")["status"], "ok");
}

/// Waits until `/health` reports that `listener` has stopped, and returns the reason. Also checks
/// that dropping the listener ends the problem.
fn reason_for_stopping(responder: &Responder, listener: Listener) -> String {
    wait_until("the listener to fail", || json(responder, "/health")["status"] == "degraded");
    let problems = json(responder, "/health")["degraded"].clone();
    assert_eq!(problems.as_array().unwrap().len(), 1, "{problems}");
    assert_eq!(problems[0]["part"], "http");
    let prefix = format!("the listener on {} has stopped: ", listener.address());
    let reason = problems[0]["what"].as_str().unwrap().strip_prefix(&prefix);
    drop(listener);
    assert_eq!(json(responder, "/health")["status"], "ok");
    reason.unwrap_or_else(|| panic!("{problems}")).to_owned()
}

/// An encoder that panics if `is_broken` is set. After one panic it always panics, so the listener
/// has to replace it.
#[derive(Debug)]
struct FragileEncoder {
    is_broken: Arc<AtomicBool>,
    has_panicked: bool,
}

impl Encoder for FragileEncoder {
    fn content_type(&self) -> &str {
        "text/x-fragile"
    }

    fn encode_into(&mut self, _: &Snapshot, sink: &mut Sink<'_>) -> std::io::Result<()> {
        sink.buffer.extend_from_slice(b"body");
        self.has_panicked |= self.is_broken.load(Ordering::Relaxed);
        assert!(!self.has_panicked, "a broken encoder");
        Ok(())
    }
}

#[test]
fn a_panicking_encoder_fails_only_its_own_scrapes() {
    let engine = manual_engine(&Registry::new());
    let is_broken = Arc::new(AtomicBool::new(true));
    let shared = is_broken.clone();
    let builder = Listener::builder()
        .format("text/x-unbuildable", || panic!("a broken constructor"))
        .format("text/x-fragile", move || {
            Box::new(FragileEncoder { is_broken: shared.clone(), has_panicked: false })
        });
    let responder = builder.clone().responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let mut client = Client::connect(listener.local_addr());
    let mut scrape = |target: &str, format: &str| {
        client.send(format!("GET {target} HTTP/1.1\r\nHost: test\r\nAccept: {format}\r\n\r\n"));
        client.read_response()
    };
    for format in ["text/x-unbuildable", "text/x-fragile"] {
        for target in ["/metrics", "/metrics?name[]=up"] {
            let failed = scrape(target, format);
            assert!(failed.status == 500 && failed.body.contains("panicked"), "{failed:?}");
            assert_eq!(scrape(target, "text/plain").status, 200);
        }
    }
    let problem = &json(&responder, "/health")["degraded"][0];
    assert!(problem["what"].as_str().unwrap().contains("the encoder panicked"), "{problem}");
    let headers = [("Accept", &b"text/x-fragile"[..])];
    assert_eq!(responder.respond("GET", "/metrics", headers).status(), 500);

    is_broken.store(false, Ordering::Relaxed);
    assert_eq!(scrape("/metrics", "text/x-fragile").body, "body");
    assert_eq!(responder.respond("GET", "/metrics", headers).body(), b"body");
}

#[test]
fn a_panic_in_the_listener_thread_is_reported() {
    let engine = manual_engine(&Registry::new());
    let responder = Responder::new(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    // The listener survives a panicking encoder. It does not survive a second panic, which happens
    // here when it drops the payload of the first panic.
    struct PanicsOnDrop;
    impl Drop for PanicsOnDrop {
        fn drop(&mut self) {
            panic!("a broken payload");
        }
    }
    let builder = Listener::builder().format("text/x-broken", || panic_any(PanicsOnDrop));
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let mut client = Client::connect(listener.local_addr());
    assert_eq!(client.get("/metrics").status, 200);
    assert_eq!(json(&responder, "/health")["status"], "ok");

    client.send("GET /metrics HTTP/1.1\r\nHost: test\r\nAccept: text/x-broken\r\n\r\n");
    assert!(client.is_closed());
    assert_eq!(
        reason_for_stopping(&responder, listener),
        "its thread panicked; see the panic message on standard error; bind a new listener"
    );
}

#[test]
#[cfg(target_os = "linux")]
fn a_failed_poll_is_reported() {
    use std::fs;
    use std::os::fd::{AsRawFd as _, RawFd};

    // In a separate process, the only epoll descriptor is the listener's.
    run_isolated(|| {
        let engine = manual_engine(&Registry::new());
        let responder = Responder::new(&engine).unwrap().for_peer([127, 0, 0, 1].into());
        let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
        let mut client = Client::connect(listener.local_addr());
        assert_eq!(client.get("/metrics").status, 200);
        assert_eq!(json(&responder, "/health")["status"], "ok");

        let mut polls: Vec<RawFd> = Vec::new();
        for entry in fs::read_dir("/proc/self/fd").unwrap() {
            let entry = entry.unwrap();
            let target = fs::read_link(entry.path()).unwrap_or_default();
            if target.to_str() == Some("anon_inode:[eventpoll]") {
                polls.push(entry.file_name().to_str().unwrap().parse().unwrap());
            }
        }
        assert_eq!(polls.len(), 1, "{polls:?}");
        // Replace the epoll descriptor with a file that cannot be polled.
        let null = fs::File::open("/dev/null").unwrap();
        // SAFETY: the listener's descriptor stays open, so the listener can still close it.
        assert_eq!(unsafe { libc::dup2(null.as_raw_fd(), polls[0]) }, polls[0]);
        // A poll that is already waiting is unaffected. Disconnecting wakes that poll, and the next
        // poll fails.
        drop(client);
        assert_eq!(
            reason_for_stopping(&responder, listener),
            format!(
                "{}; other code may have closed its file descriptors; bind a new listener",
                std::io::Error::from_raw_os_error(libc::EINVAL)
            )
        );
    });
}

#[test]
fn cached_scrapes_are_evicted_for_rules_queries_and_other_scrapes() {
    run_isolated(|| {
        // Requests get 4 MiB. A cached response and its template fill the 3 MiB that scrapes may use.
        Budget::new().memory(8 << 20).apply().unwrap();
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = manual_engine_with_clock(&registry(1_350), &clock);
        let history = History::builder().start(&engine).unwrap();
        let file = "groups: [{name: g, rules: [{alert: Always, expr: 'vector(1)'}]}]";
        let rules = RuleManager::builder().file(RuleFile::parse("r.yml", file).unwrap());
        let rules = rules.start(&engine, &history).unwrap();
        let builder = Listener::builder().query(rules.source(), Default::default()).rules(&rules);
        let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
        let scrape = |format: &str| {
            let response = responder.respond("GET", "/metrics", [("Accept", format.as_bytes())]);
            assert_eq!(response.status(), 200, "{format}");
        };
        let fill_cache = || {
            scrape("text/plain");
            assert_eq!(json(&responder, "/stats")["memory"]["requests"]["bytes"], 3 << 20);
        };
        fill_cache();
        assert_eq!(json(&responder, "/api/v1/query?query=1%2B1")["data"]["result"][1], "2");
        fill_cache();
        clock.advance(Duration::from_secs(1));
        engine.refresh();
        let rule = &json(&responder, "/api/v1/rules")["data"]["groups"][0]["rules"][0];
        assert_eq!(rule["health"], "ok");
        assert_eq!(rules.read(|rules| rules.count(AlertState::Firing)), 1);
        fill_cache();
        scrape("application/openmetrics-text");
    });
}

#[test]
fn scrapes_in_flight_leave_memory_for_rules() {
    run_isolated(|| {
        Budget::new().memory(4 << 20).apply().unwrap();
        // A `Reservation` reserves memory for a request. The second argument of `grow_to` is the
        // priority: 4 for scrapes, 3 for rules and 2 for other queries. Its error is the limit in
        // bytes.
        let mut scrape = Reservation::default();
        scrape.grow_to(3 << 20, 4).unwrap();
        assert_eq!(
            Reservation::default().grow_to(1, 2),
            Err(2 << 20),
            "the last quarter is for rules"
        );
        assert_eq!(Reservation::default().grow_to(1 << 20, 3), Ok(()));
        assert_eq!(Reservation::default().grow_to((1 << 20) + 1, 3), Err(3 << 20));
        drop(scrape);
        assert_eq!(
            Reservation::default().grow_to(2 << 20, 2),
            Ok(()),
            "a failed reservation must hold no memory"
        );
    });
}

#[test]
fn scrapes_and_client_queries_cannot_take_the_quarter_of_the_rules() {
    run_isolated(|| {
        Budget::new().memory(4 << 20).apply().unwrap();
        // Takes as much as requests with these priorities can get. Returns the bytes of each kind.
        let fill = |priorities: &[usize]| {
            let mut held = Vec::new();
            let mut take_all = |priority: &usize| {
                let mut reservation = Reservation::default();
                let sizes = (1..=16).map(|steps| steps << 18);
                let bytes =
                    sizes.filter(|bytes| reservation.grow_to(*bytes, *priority).is_ok()).max();
                held.push(reservation);
                bytes.unwrap_or(0)
            };
            Vec::from_iter(priorities.iter().map(&mut take_all))
        };
        assert_eq!(fill(&[4, 3]), [3 << 20, 1 << 20]);
        assert_eq!(fill(&[2, 4, 3]), [2 << 20, 1 << 20, 1 << 20]);
        assert_eq!(fill(&[3, 2, 4]), [3 << 20, 0, 1 << 20]);
    });
}

#[test]
fn a_scrape_that_does_not_fit_fails_in_any_coding_and_is_reported() {
    run_isolated(|| {
        Budget::new().memory(1 << 20).apply().unwrap();
        let engine = manual_engine(&registry(1_100));
        let responder = Responder::new(&engine).unwrap().for_peer([127, 0, 0, 1].into());
        for coding in ["identity", "gzip"] {
            let headers = [("Accept-Encoding", coding.as_bytes())];
            assert_eq!(responder.respond("GET", "/metrics", headers).status(), 503, "{coding}");
        }
        let problem = &json(&responder, "/health")["degraded"][0];
        assert_eq!(problem["part"], "http");
        assert!(
            problem["what"].as_str().unwrap().contains("memory budget is exhausted"),
            "{problem}"
        );
    });
}
