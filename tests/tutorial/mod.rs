//! Runs the programs of the README and the tutorial, and checks what those pages say about their
//! output. Each program starts an engine on the global registry, so each gets its own process.

mod consensus;
mod hot_loop;
mod readme;
mod service;

use std::net::SocketAddr;
use std::time::Duration;
use tachometer::{Listener, Snapshot};
use test_support::http::client::get;
use test_support::prometheus::server::Prometheus;
use test_support::run_isolated;

/// Tests the running service, given its address and its listener for metrics.
type Check = fn(SocketAddr, &Listener);

#[test]
fn the_readme_shows_its_programs_output() {
    run_isolated(|| readme::main().unwrap());
}

fn assert_readme_shows_the_scrape(listener: &Listener) {
    let scrape = get(listener.local_addr(), "/metrics").body;
    let [first, second] = ["jobs_total", "job_duration_seconds_count"];
    let lines = scrape.lines().filter(|line| line.contains(first) || line.contains(second));
    let output = String::from_iter(lines.flat_map(|line| [line, "\n"]));
    let block = format!("/metrics | grep -e {first} -e {second}\n{output}```");
    assert!(include_str!("../../README.md").contains(&block), "the README lacks\n{block}");
}

#[test]
fn the_hot_loop_reads_its_p99() {
    run_isolated(|| hot_loop::main().unwrap());
}

fn assert_slow_steps_are_seen(snapshot: &Snapshot, p99: Duration) {
    assert_eq!(snapshot.counter("steps_total").unwrap(), 10_000);
    assert!(p99 > Duration::from_micros(990), "{p99:?}");
}

#[test]
fn the_service_times_a_request() {
    let check: Check = |service, listener| {
        assert_eq!(get(service, "/").body, "done\n");
        let scrape = get(listener.local_addr(), "/metrics");
        assert_eq!(scrape.value("request_seconds_count"), Some("1"));
        assert_eq!(scrape.value("active_requests"), Some("0"));
        // The tutorial says that one bucket reaches from 0.1 to 0.25 s.
        let bounds = scrape.body.lines().filter_map(|line| {
            line.strip_prefix("request_seconds_bucket{le=\"")?.split('"').next()
        });
        let bounds = Vec::from_iter(bounds);
        assert!(bounds.windows(2).any(|pair| pair == ["0.1", "0.25"]), "{bounds:?}");
    };
    run_isolated(|| service::main(check).unwrap());
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_has_the_services_p99() {
    let check: Check = |service, listener| {
        let prometheus = Prometheus::scraping(listener.local_addr());
        prometheus.wait_for("request_seconds_count", 0.0);
        get(service, "/");
        prometheus.wait_for("request_seconds_count", 1.0);
        let query = |query| prometheus.query(query).expect(query);
        // After one request, the sum is the true p99, however busy the machine is.
        let (truth, p99) = (query("request_seconds_sum"), query("request_seconds_p99"));
        assert!((p99 / truth - 1.0).abs() < 0.01, "{p99} instead of {truth}");
        let estimate = query("histogram_quantile(0.99, rate(request_seconds_bucket[1m]))");
        assert!(estimate > 0.24, "{estimate}");
    };
    run_isolated(|| service::main(check).unwrap());
}

#[test]
fn the_consensus_loop_is_served() {
    run_isolated(|| consensus::main().unwrap());
}

fn assert_ten_entries_are_served(listener: &Listener) {
    let scrape = get(listener.local_addr(), "/metrics");
    for (series, value) in [
        ("log_commits_total", "10"),
        ("log_commit_index", "10"),
        ("log_applied_index", "10"),
        ("log_apply_seconds_count", "10"),
        (r#"log_opens_total{group="orders"}"#, "1"),
        (r#"log_opens_total{group="payments"}"#, "1"),
    ] {
        assert_eq!(scrape.value(series), Some(value), "{series} in\n{}", scrape.body);
    }
}
