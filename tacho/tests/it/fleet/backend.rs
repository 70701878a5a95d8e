//! Tests a fleet (the monitor that `tacho fleet` runs over many processes) that keeps no history. A
//! real Prometheus scrapes the same processes, and the fleet forwards queries to Prometheus.

use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use test_support::loopback::wait_until;

use serde_json::Value;
use tacho::fleet::Fleet;
use tachometer::Listener;
use tachometer::generate::Scrape;

use crate::fleet::fixtures::{Node, args, encoded, get_json, get_text, number, wait_for_number};
use test_support::servers::{Server, first_event};

/// The scrape interval and timeout, long enough for a busy machine.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(1);

/// Starts a Prometheus that scrapes `nodes`. It uses native histograms if `native` is set, and the
/// text format otherwise.
pub(super) fn prometheus(nodes: &[&Listener], native: bool) -> Server {
    let targets = nodes.iter().map(|node| node.local_addr().to_string());
    let config = Scrape::new(targets).interval(SCRAPE_INTERVAL).to_yaml().expect("addresses");
    let command = |folder: &Path, ports: &[std::net::SocketAddr]| {
        let file = folder.join("prometheus.yml");
        std::fs::write(&file, &config).expect("the file is written");
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
            .arg(format!("--web.listen-address={}", ports[0]));
        command.args(native.then_some("--enable-feature=native-histograms"));
        command
    };
    Server::start_with_ready_path("fleet-backend", 1, "/-/ready", command)
}

/// Checks the totals of the dashboard endpoints against the values that the test records. `context`
/// identifies the setup in failure messages.
fn check_dashboard_totals(fleet: &Fleet, context: &str) {
    let overview = || get_json(fleet, "/api/v1/dashboard/overview").1;
    wait_until(&format!("{context}: totals"), || {
        let all = overview();
        all["cluster"]["healthy_nodes"] == 2 && all["cluster"]["total_events"] == 1_234.0
    });
    wait_until(&format!("{context}: rates and latencies"), || {
        let performance = overview()["performance"].clone();
        let number = |name: &str| performance[name].as_f64().unwrap_or_default();
        (number("avg_ingestion_latency_ms") / 2.0 - 1.0).abs() < 0.02
            // The classic buckets of the text format are wide, so allow the whole bucket.
            && (2.0..=12.0).contains(&number("p95_query_latency_ms"))
            && number("events_per_second") > 0.0
    });
    wait_until(&format!("{context}: entities"), || {
        let (status, top) = get_json(fleet, "/api/v1/dashboard/top_entities?limit=5");
        assert_eq!(status, 200, "{top}");
        top["entities"][0]["entity"] == "order" && top["entities"][1]["entity"] == "user"
    });
    let path = "/api/v1/dashboard/timeseries?metric=storage_events_total&range=1m";
    wait_until(&format!("{context}: a time series"), || {
        let (status, series) = get_json(fleet, path);
        assert_eq!(status, 200, "{series}");
        series["points"].as_array().expect("points").iter().any(|point| point["value"] == 1_234.0)
    });
}

/// Checks the requests that the dashboard makes: its HTML, bundles, ranges, heat maps and live
/// updates.
fn check_dashboard_requests(fleet: &Fleet, native: bool) {
    assert!(get_text(fleet, "/").1.contains("<html"));
    wait_until("the bundles of the targets", || {
        let (_, bundles) = get_json(fleet, "/api/v1/bundles");
        ["Raft", "Event store", "Fleet"].iter().all(|title| {
            let all = bundles["data"].as_array().expect("bundles");
            all.iter().any(|bundle| bundle["title"] == *title)
        })
    });
    let span = || {
        let now = fleet_time(fleet);
        format!("start={}&end={now}&step=5", now - 60.0)
    };
    let ranges = format!("/api/v1/query_range?query={}&{}", encoded("count(up)"), span());
    let (status, response) = get_json(fleet, &ranges);
    assert_eq!(status, 200, "{response}");
    let values = response["data"]["result"][0]["values"].as_array().expect("values").clone();
    assert!(values.iter().any(|point| point[1] == "2"), "{response}");
    let histogram = if native {
        "increase(allsource_ingestion_duration_seconds[30s])"
    } else {
        "increase(allsource_ingestion_duration_seconds_bucket[30s])"
    };
    let heatmap_path = format!("/api/v1/heatmap?query={}&quantile=0.99", encoded(histogram));
    let total_count = |columns: &Value| {
        let columns = columns.as_array().expect("columns").iter();
        columns.filter_map(|column| column["count"].as_f64()).sum::<f64>()
    };
    wait_until("a heat map", || {
        let (status, response) = get_json(fleet, &format!("{heatmap_path}&{}", span()));
        assert_eq!(status, 200, "{response}");
        total_count(&response["data"]["columns"]) > 0.0
    });
    let (status, names) = get_json(fleet, "/api/v1/label/__name__/values");
    assert!(status == 200 && names.to_string().contains("\"scrape_duration_seconds\""), "{names}");
    // Keep opening new streams until the first event covers two scrapes of both targets.
    let path =
        format!("/api/v1/live?query={}&heatmap={}", encoded("count(up)"), encoded(histogram));
    wait_until("a tick with a heat map", || {
        let event = first_event(fleet.address().expect("the listener is running"), &path);
        let tick: Value = serde_json::from_str(&event).expect("JSON");
        let tick = &tick["data"];
        tick["values"][0]["result"][0]["value"][1] == "2"
            && total_count(&tick["heatmaps"][0]["columns"]) > 0.0
    });
}

/// Returns the time at which the fleet's queries are evaluated, in Unix seconds.
fn fleet_time(fleet: &Fleet) -> f64 {
    number(fleet, "vector(time())").expect("a time")
}

#[test]
#[ignore = "needs Prometheus"]
fn queries_are_forwarded_to_the_backend() {
    let nodes = [Node::start(), Node::start()];
    for (node, events) in nodes.iter().zip([1_000.0, 234.0]) {
        node.store.storage_events.set(events);
    }
    let servers = [false, true]
        .map(|native| (native, prometheus(&nodes.each_ref().map(|node| &node.listener), native)));
    // Unnamed targets get the same `instance` label as in Prometheus.
    let targets: Vec<_> = nodes.iter().map(|node| node.listener.local_addr().to_string()).collect();
    let fleets = servers.map(|(native, server)| {
        let mut args = args(&targets);
        args.backend = Some(format!("http://{}", server.address));
        (native, server, Fleet::start(&args).expect("the fleet starts"))
    });
    for (_, _, fleet) in &fleets {
        wait_for_number(fleet, "sum(up)", 2.0);
        wait_for_number(fleet, "sum(allsource_events_ingested_total)", 0.0);
    }
    std::thread::scope(|scope| {
        // Dropping the sender stops the thread, even after a panic.
        let (_keep_running, stop_signal) = mpsc::channel::<()>();
        let nodes = &nodes;
        scope.spawn(move || {
            while stop_signal.recv_timeout(Duration::from_millis(50))
                == Err(RecvTimeoutError::Timeout)
            {
                record(nodes);
            }
        });
        for (native, server, fleet) in fleets {
            check_fleet(native, server, fleet);
        }
    });
}

/// Records a little traffic: an ingestion of 2 ms, a query of 5 ms, and more orders than users.
fn record(nodes: &[Node; 2]) {
    nodes[0].store.events_ingested_by_type.at(["order"]).add(3);
    nodes[1].store.events_ingested_by_type.at(["user"]).add(1);
    nodes[0].store.ingestion_duration.record(2_000_000);
    nodes[1].store.query_duration.at(["entity"]).record(5_000_000);
    nodes[0].store.events_ingested.add(4);
}

fn check_fleet(native: bool, server: Server, fleet: Fleet) {
    let context = if native { "native histograms" } else { "text" };
    check_dashboard_totals(&fleet, context);
    check_dashboard_requests(&fleet, native);
    // Prometheus does not scrape the fleet, so the fleet's own series cannot be queried.
    assert_eq!(number(&fleet, "fleet_targets"), None);
    assert!(get_text(&fleet, "/metrics").1.contains("\nfleet_targets 2"));
    // Without Prometheus, queries fail and the fleet reports that it is blind.
    drop(server);
    let (status, response) = get_json(&fleet, "/api/v1/query?query=up");
    assert!(status == 503 && response["status"] == "error", "{status} {response}");
    let (status, response) = get_json(&fleet, "/api/v1/dashboard/overview");
    assert!(status >= 500 && response["status"] == "error", "{status} {response}");
    wait_until("the fleet's own health", || {
        let (status, report) = get_text(&fleet, "/health");
        status == 503 && report.contains("nothing can be monitored")
    });
    fleet.stop();
}
