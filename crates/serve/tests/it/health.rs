//! `/health`, `/stats` and `/`, against a real listener.

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::{Engine, Health, Listener, ManualClock, Registry, Snapshot};
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::runtime::Subscriber;
use test_support::http::client::{Response, get};
use test_support::loopback::{wait, wait_until};

/// Blocks the aggregator thread at its next snapshot, until this value is dropped.
struct Stall {
    _release: Sender<()>,
    _subscriber: Arc<BlockingSubscriber>,
}

struct BlockingSubscriber(Mutex<Receiver<()>>);

impl Subscriber for BlockingSubscriber {
    fn published(&self, _: &Snapshot) {
        let _ = self.0.lock().unwrap().recv();
    }
}

impl Stall {
    fn start(engine: &Engine) -> Stall {
        let (release, released) = channel();
        let subscriber = Arc::new(BlockingSubscriber(Mutex::new(released)));
        let weak = Arc::downgrade(&subscriber);
        engine.handle().subscribe(weak, |_, _| {});
        Stall { _release: release, _subscriber: subscriber }
    }
}

/// Asserts that the health endpoint at `path` reports the engine `state`, and returns the status.
fn probe(address: SocketAddr, path: &str, state: &str) -> u16 {
    let response = get(address, path);
    assert_eq!(response.header("Content-Type"), Some("application/json"));
    let status = if response.status == 200 { "ok" } else { "failing" };
    let expected = format!("{{\"status\":\"{status}\",\"state\":\"{state}\"");
    assert!(response.body.starts_with(&expected), "{}", response.body);
    response.status
}

#[test]
fn manual_engine_is_healthy_and_stopped_engine_is_not_ready() {
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    let probe_all = |state: &str| {
        ["/health", "/health/ready", "/health/live"].map(|path| probe(address, path, state))
    };
    // "by hand" is the state of an engine with a manual clock.
    assert_eq!(probe_all("by hand"), [200, 200, 200]);
    engine.refresh();
    let body = get(address, "/health").body;
    assert!(body.contains("\"generation\":1,\"age_seconds\":0,\"interval_seconds\":1}"), "{body}");
    engine.stop();
    assert_eq!(probe_all("stopped"), [503, 503, 200]);
    let body = get(address, "/health").body;
    assert!(body.contains("\"why\":\"the metrics engine of this process was stopped\""), "{body}");
    drop(engine);
    assert_eq!(probe_all("stopped"), [503, 503, 200]);
}

#[test]
fn late_aggregator_is_unhealthy_until_it_recovers() {
    let interval = Duration::from_millis(200);
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).interval(interval).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    let wait_for = |condition: &dyn Fn(&Response) -> bool| {
        wait(|| match get(address, "/health/ready") {
            response if condition(&response) => Ok(response),
            response => Err(format!("{response:?}")),
        })
    };
    wait_for(&|response| response.status == 200);
    assert_eq!(probe(address, "/health/live", "running"), 200);
    let stall = Stall::start(&engine);
    let response = wait_for(&|response| response.status == 503);
    let (_, reason) = response.body.split_once("\"why\":\"the aggregator is ").expect("a reason");
    let seconds: f64 = reason.split(' ').next().unwrap().parse().expect(reason);
    assert!(seconds >= (3 * interval).as_secs_f64(), "not before three intervals: {reason}");
    assert_eq!(probe(address, "/health", "late"), 503);
    assert_eq!(probe(address, "/health/live", "late"), 503);
    // Like the probes, `/stats` responds without waiting for the engine.
    assert!(get(address, "/stats").body.contains("\"state\":\"late\""));
    drop(stall);
    wait_for(&|response| response.status == 200);
}

#[test]
fn stalled_aggregator_fails_the_node_until_it_recovers() {
    let registry = Registry::new();
    let interval = Duration::from_millis(200);
    let engine = Engine::builder().registry(&registry).interval(interval).start().unwrap();
    let health = Health::builder().start(&engine).unwrap();
    let listener = Listener::builder().health(&health).bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    wait_until("the node is ready", || get(address, "/health/ready").status == 200);
    let stall = Stall::start(&engine);
    let report = wait(|| {
        let response = get(address, "/health");
        let report = serde_json::from_str::<serde_json::Value>(&response.body).unwrap();
        let is_late = response.status == 503 && report["state"] == "late";
        if is_late { Ok(report) } else { Err(response.body) }
    });
    assert_eq!(report["status"], "failing");
    let metrics = &report["components"][0];
    assert_eq!((&metrics["name"], &metrics["state"]), (&"metrics".into(), &"failing".into()));
    drop(stall);
    wait_until("the node recovers", || get(address, "/health").status == 200);
}

#[test]
fn engine_is_live_but_not_ready_before_its_first_snapshot() {
    let hour = Duration::from_secs(3_600);
    let engine = Engine::builder().registry(&Registry::new()).interval(hour).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    assert_eq!(probe(address, "/health/live", "starting"), 200);
    assert_eq!(probe(address, "/health/ready", "starting"), 503);
    get(address, "/metrics");
    assert_eq!(probe(address, "/health/ready", "running"), 200);
}

#[test]
fn stats_list_the_metrics() {
    let registry = Registry::new();
    for node in ["a", "b"] {
        registry.scope([("node", node)]).unwrap().counter("events_total", "Events.").unwrap().inc();
    }
    registry.gauge("depth", "Depth.").unwrap().set(1.0);
    let engine = Engine::builder().registry(&registry).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    get(listener.local_addr(), "/metrics");
    let body = get(listener.local_addr(), "/stats").body;
    let stats: serde_json::Value = serde_json::from_str(&body).unwrap();
    // The engine's own metrics follow.
    let names = stats["registered_metrics"].as_array().unwrap();
    assert_eq!(names[0], "depth");
    assert_eq!(names[1], "events_total");
    assert_eq!(stats["total_metrics"], names.len());
    assert_eq!(stats["buffer_stats"]["depth"], 1);
    assert_eq!(stats["buffer_stats"]["events_total"], 2);
}

#[test]
fn stats_report_resource_usage() {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap().inc();
    let engine = Engine::builder().registry(&registry).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    get(address, "/metrics");
    get(address, "/metrics");
    let response = get(address, "/stats");
    assert_eq!((response.status, response.header("Content-Type")), (200, Some("application/json")));
    let version = concat!("{\"version\":\"", env!("CARGO_PKG_VERSION"), "\",");
    assert!(response.body.starts_with(version), "{}", response.body);
    for part in [
        "\"engine\":{\"state\":\"running\",\"generation\":",
        "\"interval_seconds\":1,\"series\":",
        "\"cut_wait_seconds\":{\"count\":",
        "\"generation_seconds\":{\"count\":",
        "\"arena_bytes\":268435456",
        "\"overflow\":{\"records\":0,\"series_records\":0}",
        "\"listener\":{\"connections\":",
        "\"pages\":2,",
        "\"formats\":[\"text/plain; version=0.0.4\"",
        "\"header_bytes\":8192,\"request_seconds\":5",
    ] {
        assert!(response.body.contains(part), "no {part} in {}", response.body);
    }
    assert_eq!(response.body.matches('{').count(), response.body.matches('}').count());
    engine.stop();
    assert!(get(address, "/stats").body.contains("\"state\":\"stopped\""));
    drop(engine);
    assert!(get(address, "/stats").body.contains("\"engine\":null"));
}

#[test]
fn index_links_resolve() {
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let index = get(listener.local_addr(), "/").body;
    let links: Vec<_> =
        index.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert_eq!(links, ["/metrics", "/metrics?refresh=0", "/health", "/stats"]);
    for link in links {
        assert_eq!(get(listener.local_addr(), link).status, 200, "{link}");
    }
}
