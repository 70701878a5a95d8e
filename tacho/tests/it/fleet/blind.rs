//! A fleet whose backend or targets show less than they seem to.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tacho::fleet::Fleet;
use test_support::loopback::wait_until;

use super::diagnosis::{
    cluster, now, reading, target, wait_for_json, wait_for_warning, wait_until_healthy,
};
use super::fixtures::{args, get_json, get_text};
use crate::diagnose::mock::{Outage, Server, scraped};
use crate::diagnose::proxy::{Proxy, THANOS_WARNING, add_field};

/// Returns a pending or firing alert.
fn alert<'a>(response: &'a Value, name: &str) -> Option<&'a Value> {
    response["data"]["alerts"].as_array()?.iter().find(|it| it["labels"]["alertname"] == name)
}

fn wait_for_alert(fleet: &Fleet, name: &str) -> Value {
    wait_for_json(fleet, "/api/v1/alerts", |response| alert(response, name).is_some())
}

fn wait_for_firing(fleet: &Fleet, name: &str) {
    wait_for_json(fleet, "/api/v1/alerts", |response| {
        alert(response, name).is_some_and(|it| it["state"] == "firing")
    });
}

/// After a timeout, which a pause of this machine can cause, a fleet copies all samples again.
fn reading_without_timeout(backend: &Proxy) -> Fleet {
    let config = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&config, "history.backend_time_limit = '10m'").expect("the file is written");
    reading(&backend.address.to_string(), |it| it.config = Some(config.path().to_owned()))
}

#[test]
#[ignore = "slow"]
fn alerts_are_served_while_the_backend_hangs() {
    let gate = Arc::new(Mutex::new(()));
    let passed = gate.clone();
    let backend =
        Proxy::start(Server::live(cluster(1, &[3]), None), move |_, _| drop(passed.lock()));
    let fleet = reading_without_timeout(&backend);
    wait_for_firing(&fleet, "RaftFollowerSilent");
    let closed = gate.lock();
    wait_for_json(&fleet, "/api/v1/alerts", |it| {
        alert(it, "RaftFollowerSilent").is_some()
            && it["warnings"].to_string().contains("not responded")
    });
    drop(closed);
    wait_for_json(&fleet, "/api/v1/alerts", |it| it["warnings"].is_null());
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn partial_results_fire_alerts_and_resolve_none() {
    let is_partial = Arc::new(AtomicBool::new(true));
    let flag = is_partial.clone();
    let thanos = Proxy::start(Server::live(cluster(1, &[3]), None), move |request, response| {
        if request.contains("/api/v1/alerts") {
            *response = "HTTP/1.0 200 X\r\n\r\n".to_owned()
                + r#"{"status":"success","data":{"alerts":null}}"#;
        } else if flag.load(Relaxed) {
            add_field(THANOS_WARNING, request, response);
        }
    });
    let fleet = reading_without_timeout(&thanos);
    wait_for_warning(&fleet, "returned a partial result; see the log");
    wait_for_alert(&fleet, "FleetBlind");
    wait_for_firing(&fleet, "RaftFollowerSilent");

    thanos.server.replace(cluster(1, &[]));
    thanos.requests.lock().clear();
    let count = |part: &str| thanos.requests.lock().iter().filter(|it| it.contains(part)).count();
    wait_until("three refreshes", || count("query=time") > 3);
    assert!(alert(&get_json(&fleet, "/api/v1/alerts").1, "RaftFollowerSilent").is_some());
    // Nothing reads a whole day again, or all series.
    assert_eq!(["query_range", "1d%5D", "24h%5D", "__name__%21%3D"].map(count), [0; 4]);
    is_partial.store(false, Relaxed);
    wait_until_healthy(&fleet);
    fleet.stop();
}

#[test]
fn a_page_that_cannot_be_evaluated_pages() {
    let (backend, folder) =
        (Server::live(cluster(1, &[]), None), tempfile::tempdir().expect("a folder"));
    let (config, rules) = (folder.path().join("a.toml"), folder.path().join("a.yml"));
    let text = "groups: [{name: g, rules: [{alert: A, expr: up * on () up, labels: {severity: critical}}]}]";
    std::fs::write(&rules, text).expect("a file");
    // The key does what the flag does.
    std::fs::write(&config, format!("history.backend = '{}'", backend.url)).expect("a file");
    let fleet =
        reading("", |it| (it.backend, it.config, it.rules) = (None, Some(config), vec![rules]));
    wait_for_alert(&fleet, "FleetBlind");
    fleet.stop();
}

#[test]
fn a_backend_is_not_healthy_before_its_rules_have_been_evaluated() {
    let backend = Server::live(cluster(5, &[]), None);
    let fleet = reading(&backend.url, |it| it.interval = Duration::from_secs(600));
    wait_for_json(&fleet, "/health", |it| it.to_string().contains("the rules for "));
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn the_first_scrape_of_a_new_server_is_not_stale() {
    let backend = Server::live(scraped(now() - 30..now(), 60, &Outage::default()), None);
    let fleet = reading(&backend.url, |_| {});
    wait_for_json(&fleet, "/api/v1/rules?rule_name[]=RaftDataStale", |it| {
        it.to_string().contains("> 180")
    });
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn late_samples_are_listed_as_unchecked() {
    let backend = Server::live(scraped(now() - 600..now() - 30, 5, &Outage::default()), None);
    let fleet = reading(&backend.url, |_| {});
    wait_for_json(&fleet, "/health", |it| it["unchecked"].to_string().contains("15 s old"));
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn the_expected_latency_reaches_the_diagnosis() {
    let labels = [("__name__", "raft_unflushed_age_seconds"), ("job", "raft"), ("instance", "n2")];
    let samples = Vec::from_iter((now() - 600..now() + 600).map(|second| (second * 1_000, 0.05)));
    let backend = Server::live(cluster(1, &[]).with(&labels, &samples), None);
    let fleet = reading(&backend.url, |it| it.expected_latency = Some(Duration::from_millis(10)));
    wait_for_json(&fleet, "/api/v1/alerts", |it| {
        it.to_string().contains("log appends take 50 ms or more")
    });
    fleet.stop();
}

#[test]
fn a_usage_in_percent_is_explained_and_can_be_aggregated() {
    let node =
        target(|| "node_memory_usage{stat=\"a\"} 30\nnode_disk_usage{stat=\"a\"} 0.9\n".to_owned());
    let fleet = Fleet::start(&args(&[format!("n={node}")])).expect("the fleet starts");
    let response = wait_for_alert(&fleet, "NodeUsageOutOfRange");
    assert_eq!(alert(&response, "NodeDiskFull").or(alert(&response, "NodeMemoryHigh")), None);
    for (by, labels) in
        [("a", ""), ("instance", "instance=\"n\","), ("stat", "exported_stat=\"a\",")]
    {
        let (_, text) = get_text(&fleet, &format!("/metrics/aggregated?stat=label&by={by}"));
        assert!(
            text.contains(&format!("\nnode_memory_usage{{{labels}stat=\"avg\"}} 30\n")),
            "{text}"
        );
        assert_eq!(text.matches("# TYPE node_memory_usage").count(), 1);
    }
    assert_eq!(get_text(&fleet, "/metrics/aggregated?stat=avg").0, 400);
    fleet.stop();
}

/// Starts two event stores. `series` rises on the second.
fn two_stores(series: &'static str) -> [String; 2] {
    [0, 100].map(|rate| {
        target(move || {
            let events = "allsource_storage_events_total";
            format!("# TYPE {events} gauge\n{events} 1\n{series} {}\n", rate * now())
        })
    })
}

#[test]
fn an_event_store_that_pages_is_not_healthy() {
    // The built-in alert of this name waits for 90 s.
    let rules = tempfile::NamedTempFile::new().expect("a file");
    let rule = "{alert: HighErrorRate, expr: allsource_ingestion_errors_total > 0, labels: {severity: critical}}";
    std::fs::write(&rules, format!("groups: [{{name: store, rules: [{rule}]}}]")).expect("a file");
    let mut args = args(&two_stores("allsource_ingestion_errors_total"));
    args.rules.push(rules.path().to_owned());
    let fleet = Fleet::start(&args).expect("the fleet starts");
    wait_for_json(&fleet, "/api/v1/dashboard/overview", |it| it["health"]["status"] == "degraded");
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn a_route_that_pages_makes_the_whole_event_store_unhealthy() {
    let failed = r#"allsource_http_requests_total{method="POST",endpoint="/events",status="500"}"#;
    let fleet = Fleet::start(&args(&two_stores(failed))).expect("the fleet starts");
    wait_for_firing(&fleet, "HttpErrors");
    wait_for_json(&fleet, "/api/v1/dashboard/overview", |it| it["health"]["status"] == "unhealthy");
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn an_ha_pair_whose_samples_cannot_be_copied_blinds_a_fleet() {
    let mut pair = cluster(1, &[]);
    for series in std::mem::take(&mut pair.0) {
        for server in ["a", "b"] {
            let mut series = Arc::unwrap_or_clone(series.clone());
            series.labels = series.labels.with("prometheus_replica", server);
            pair.0.push(Arc::new(series));
        }
    }
    let backend = Proxy::start(Server::live(pair, None), |request, response| {
        if request.contains("query_range") {
            *response = "HTTP/1.0 504 X\r\n\r\n".to_owned();
        }
    });
    let fleet = reading_without_timeout(&backend);
    wait_for_warning(&fleet, "each node would count twice");
    wait_for_alert(&fleet, "FleetBlind");
    fleet.stop();
}
