//! A real Prometheus scrapes OpenMetrics, and is then queried for values and exemplars.

use std::sync::Arc;
use tachometer::{Engine, Exemplar, OpenMetricsEncoder, Registry, StateSet, Unit, labels};
use test_support::loopback::wait;
use test_support::prometheus::scrape_target::ScrapeTarget;
use test_support::prometheus::server::Prometheus;
use test_support::servers;

labels! { enum Role("role") { Follower = "follower", Leader = "leader" } }

/// Polls `/api/v1/query_exemplars` until it returns all of `expected`. Returns the response body.
fn wait_for_exemplars(prometheus: &Prometheus, query: &str, expected: &[Exemplar]) -> String {
    // The time range ends in the year 2100.
    let path = format!("/api/v1/query_exemplars?query={query}&start=0&end=4102444800");
    wait(|| {
        let (_, body) = servers::http_request(prometheus.address(), "GET", &path, "", b"").unwrap();
        match expected.iter().find(|exemplar| !contains_exemplar(&body, exemplar)) {
            None => Ok(body),
            Some(missing) => Err(format!("{missing:?} is not in {body}")),
        }
    })
}

/// Returns whether `body` has the trace, span, value and time of `exemplar`, whose value is in
/// nanoseconds.
fn contains_exemplar(body: &str, exemplar: &Exemplar) -> bool {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let (span, trace) = (hex(&exemplar.span_id), hex(&exemplar.trace_id));
    let labels = format!(r#"{{"labels":{{"span_id":"{span}","trace_id":"{trace}"}},"value":""#);
    let Some((_, after)) = body.split_once(&labels) else { return false };
    // The remaining text looks like `0.25","timestamp":1700000000.25}`.
    let (value, after) = after.split_once("\",\"timestamp\":").unwrap();
    let time = &after[..after.find('}').unwrap()];
    let is_close = |text: &str, expected: f64, tolerance: f64| {
        (text.parse::<f64>().unwrap() - expected).abs() <= tolerance
    };
    let seconds = exemplar.value as f64 * 1e-9;
    is_close(value, seconds, 1e-12 * seconds)
        && is_close(time, exemplar.unix_time.as_secs_f64(), 0.001)
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_stores_values_and_exemplars() {
    let registry = Registry::new();
    let requests = registry.counter("requests_total", "Requests.").unwrap();
    let commits = registry.counter("commits", "A counter without the suffix.").unwrap();
    let latency = registry.metric("latency_seconds", "Latency.").unit(Unit::Nanoseconds);
    let latency = latency.histogram().unwrap();
    let role: StateSet<Role> = registry.state_set("raft_role", "The role.").unwrap();
    registry.info("build_info", "What runs.", [("version", "1.2")]).unwrap();
    requests.add(42);
    commits.add(7);
    role.set(Role::Leader);
    let values = [500_u64, 3_000, 70_000, 1_000_000, 250_000_000, 20_000_000_000];
    for (at, value) in values.into_iter().enumerate() {
        let trace = u128::from(value) << 64 | at as u128;
        latency.record_with_exemplar(value, trace.to_be_bytes(), (value + 1).to_be_bytes());
    }
    let engine = Arc::new(Engine::builder().registry(&registry).start().unwrap());
    let scraped = engine.clone();
    let scrape_target =
        ScrapeTarget::start(OpenMetricsEncoder::new().created(true), move || scraped.refresh());
    let prometheus = Prometheus::scraping(scrape_target.address);
    prometheus.wait_for("up", 1.0);
    prometheus.wait_for("requests_total", 42.0);
    prometheus.wait_for("commits", 7.0);
    prometheus.wait_for("latency_seconds_count", 6.0);
    prometheus.wait_for("latency_seconds_bucket{le=\"1.0\"}", 5.0);
    prometheus.wait_for("latency_seconds_bucket{le=\"2.5e-06\"}", 1.0);
    prometheus.wait_for("raft_role{raft_role=\"leader\"}", 1.0);
    prometheus.wait_for("raft_role{raft_role=\"follower\"}", 0.0);
    prometheus.wait_for("build_info{version=\"1.2\"}", 1.0);
    prometheus.wait_for("tachometer_info", 1.0);
    let now = engine.refresh();
    let series = now.select("requests_total", &[]).next().unwrap();
    let created = prometheus.query("requests_created").unwrap();
    assert!((created - series.created.as_secs_f64()).abs() < 1e-3, "{created}");

    let exemplars = now.select("latency_seconds", &[]).next().unwrap().exemplars();
    assert_eq!(exemplars.len(), values.len());
    wait_for_exemplars(&prometheus, "latency_seconds_bucket", exemplars);
    // A replacement exemplar is stored, and unchanged ones are not stored twice.
    latency.record_with_exemplar(71_000, [9; 16], [8; 8]);
    let now = engine.refresh();
    let newer = now.select("latency_seconds", &[]).next().unwrap().exemplars();
    let newest = newer.iter().find(|exemplar| exemplar.value == 71_000).copied().unwrap();
    let body = wait_for_exemplars(&prometheus, "latency_seconds_bucket", &[newest]);
    assert_eq!(body.matches("trace_id").count(), values.len() + 1, "{body}");
    assert_eq!(prometheus.query("min_over_time(up[1m])"), Some(1.0), "every scrape must succeed");
    prometheus.assert_rejected_no_exemplar();
}
