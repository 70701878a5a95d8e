//! Tests a fleet, the monitor that `tacho fleet` runs over many processes. Its targets are real
//! engines and misbehaving servers, and the tests query it over HTTP.

mod backend;
mod blind;
mod canary;
mod dashboard;
mod diagnosis;
mod etcd;
mod etcd_cluster;
mod etcd_diagnosis;
mod fixtures;
mod nodes;
mod process;
mod reload;
mod size;

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use test_support::loopback::{free_address, hang, wait, wait_until};

use fixtures::{Node, args, get_json, number, wait_for_number};
use tacho::fleet::Fleet;

/// Starts a server that handles each connection with `respond` on a new thread.
pub fn server(respond: impl Fn(TcpStream) + Clone + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let respond = respond.clone();
            thread::spawn(move || respond(stream));
        }
    });
    address
}

#[test]
fn fleet_p99_merges_histograms_instead_of_averaging() {
    let nodes = [Node::start(), Node::start(), Node::start()];
    let targets: Vec<_> = (0..3).map(|i| nodes[i].target(&format!("n{i}"))).collect();
    let fleet = Fleet::start(&args(&targets)).expect("the fleet starts");
    wait_for_number(&fleet, "sum(fleet_target_up)", 3.0);
    // Wait until the empty histograms are scraped, so that the rates cover all later values.
    wait_for_number(&fleet, "count(raft_commit_latency_seconds)", 3.0);
    // One node is busy and fast, one is slower, and one is nearly idle and very slow. Each records
    // `count` latencies, spread evenly from `minimum` nanoseconds to twice that.
    let mut all = Vec::new();
    let mut p99s = Vec::new();
    for (node, (count, minimum)) in
        nodes.iter().zip([(20_000u64, 500_000u64), (10_000, 2_000_000), (90, 700_000_000)])
    {
        let mut values: Vec<u64> = (0..count).map(|i| minimum + minimum * i / count).collect();
        for value in &values {
            node.raft.commit_latency.record(*value);
        }
        all.append(&mut values.clone());
        values.sort_unstable();
        p99s.push(values[values.len() * 99 / 100] as f64 / 1e9);
    }
    all.sort_unstable();
    let exact = all[all.len() * 99 / 100] as f64 / 1e9;
    let mean = p99s.iter().sum::<f64>() / 3.0;
    assert!((mean / exact) > 10.0, "the mean of p99s, {mean}, is far from {exact}");
    wait_for_number(&fleet, "histogram_count(sum(raft_commit_latency_seconds))", 30_090.0);
    for query in [
        "histogram_quantile(0.99, sum(raft_commit_latency_seconds))",
        "histogram_quantile(0.99, sum(rate(raft_commit_latency_seconds[1m])))",
    ] {
        // On a busy machine a scrape can time out, which removes that node until the next scrape.
        wait(|| match number(&fleet, query) {
            Some(p99) if (p99 / exact - 1.0).abs() < 0.02 => Ok(()),
            p99 => Err(format!("{query} is {p99:?}, but the p99 of all values is {exact}")),
        });
    }
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn one_failed_scrape_is_no_alert_and_a_dead_target_is() {
    let alive = Node::start();
    let mut args = args(&[alive.target("n1"), format!("n2={}", free_address())]);
    let interval = std::mem::replace(&mut args.interval, test_support::loopback::NEVER);
    let fleet = Fleet::start(&args).expect("the fleet starts");
    // There is no second scrape. The rules are evaluated after each snapshot.
    let mut snapshots_while_down = 0;
    wait_until("the failed scrape is in several snapshots", || {
        let up = fleet.engine().refresh().gauge_with("fleet_target_up", &[("instance", "n2")]);
        snapshots_while_down += u32::from(up == Ok(0.0));
        snapshots_while_down > 20
    });
    let alerts = get_json(&fleet, "/api/v1/alerts").1.to_string();
    assert!(!alerts.contains("FleetTargetDown"), "{alerts}");
    fleet.stop();

    args.interval = interval;
    let fleet = Fleet::start(&args).expect("the fleet starts");
    wait_until("its alert fires", || {
        let (_, response) = get_json(&fleet, "/api/v1/alerts");
        let alerts = response["data"]["alerts"].as_array().expect("a list").clone();
        let mut firing = alerts.iter().filter(|alert| alert["state"] == "firing");
        assert!(
            firing.clone().all(|alert| !alert["labels"].to_string().contains("n1")),
            "{response}"
        );
        firing.any(|alert| alert["labels"]["alertname"] == "FleetTargetDown")
    });
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn misbehaving_targets_do_not_affect_healthy_ones() {
    let (one, two, killed) = (Node::start(), Node::start(), Node::start());
    one.raft.follower_lag_seconds.at(["2"]).set(0.01);
    one.raft.follower_lag_seconds.at(["3"]).set(0.5);
    one.raft.follower_lag_seconds.at(["4"]).set(0.01);
    let hanging = server(|stream| {
        hang();
        drop(stream);
    });
    let head = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n\r\n";
    let flooding = server(move |mut stream| {
        let _ = stream.write_all(head.as_bytes());
        let line = [b'#'; 1 << 16];
        // Send 100 MB, or as much as the client accepts.
        for _ in 0..1_600 {
            if stream.write_all(&line).is_err() {
                return;
            }
        }
    });
    // This server exposes a gauge under a name that the other targets use for a histogram.
    let mistyped = server(move |mut stream| {
        let mut request = [0; 4_096];
        let _ = stream.read(&mut request);
        let text =
            "# TYPE raft_commit_latency_seconds gauge\nraft_commit_latency_seconds 7\nfine 1\n";
        let _ = stream.write_all(format!("{head}{text}").as_bytes());
    });
    // Give the healthy targets long timeouts, so that a busy machine does not fail their scrapes.
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("fleet.toml");
    let source_with_long_timeouts = |name: &str, node: &Node| {
        let address = node.listener.local_addr();
        format!(
            "[sources.{name}]\ntype = \"page\"\nurl = \"http://{address}/metrics\"\ntime_limit = \"10s\"\nstale_after = \"60s\"\n"
        )
    };
    let text = source_with_long_timeouts("one", &one) + &source_with_long_timeouts("two", &two);
    fs::write(&file, text).expect("the file is written");
    let targets = [
        killed.target("killed"),
        format!("hangs={hanging}"),
        format!("floods={flooding}"),
        format!("lies={mistyped}"),
    ];
    let mut args = args(&targets);
    args.config = Some(file);
    let fleet = Fleet::start(&args).expect("the fleet starts");
    wait_for_number(
        &fleet,
        "count(raft_commit_latency_seconds{instance=~\"one|two|killed\"})",
        3.0,
    );
    wait_for_number(&fleet, "fleet_target_up{instance=\"killed\"}", 1.0);
    for bad in ["hangs", "floods"] {
        wait_for_number(&fleet, &format!("fleet_target_up{{instance=\"{bad}\"}}"), 0.0);
        wait_until("polls of the target have failed", || {
            let status = fleet.sources().status();
            status.iter().any(|source| source.name == bad && source.failures > 1)
        });
    }
    wait_for_number(&fleet, "fine{instance=\"lies\"}", 1.0);
    wait_until("the type conflict is counted", || {
        let query = "fleet_target_contradicting_series_total{instance=\"lies\"}";
        number(&fleet, query).is_some_and(|series| series >= 1.0)
    });
    // Peer 3 lags by 0.5 s, which is 50 times the median of the other peers.
    wait_for_number(&fleet, "fleet_peer_slowness_ratio{instance=\"one\",peer=\"3\"}", 50.0);
    drop(killed);
    wait_for_number(&fleet, "fleet_target_up{instance=\"killed\"}", 0.0);
    wait_for_number(&fleet, "fleet_target_stale{instance=\"killed\"}", 1.0);
    wait_until("its series have ended", || {
        number(&fleet, "raft_commit_latency_seconds{instance=\"killed\"}").is_none()
            && number(&fleet, "count(raft_commit_latency_seconds)") == Some(2.0)
    });
    // The healthy targets were never stale.
    for good in ["one", "two"] {
        wait_for_number(&fleet, &format!("fleet_target_up{{instance=\"{good}\"}}"), 1.0);
        let stale = format!("max_over_time(fleet_target_stale{{instance=\"{good}\"}}[5m])");
        wait_for_number(&fleet, &stale, 0.0);
    }
    // The fleet declares a bundle (a set of related metrics, with their panels and rules) as soon
    // as a target exposes any series of that bundle.
    wait_until("Raft's bundle is declared", || {
        let bundles = fleet.engine().registry().bundles();
        bundles.iter().any(|bundle| bundle.name() == "RaftMetrics")
    });
    let is_hotstuff = |title: &str| title.starts_with("HotStuff");
    assert!(!fleet.engine().registry().bundles().iter().any(|bundle| is_hotstuff(bundle.title())));
    let (_, rules) = get_json(&fleet, "/api/v1/rules");
    assert!(rules.to_string().contains("FleetTargetDown"), "{rules}");
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn dashboard_endpoints_aggregate_all_nodes_and_reject_invalid_requests() {
    let nodes = [Node::start(), Node::start()];
    for (node, events) in nodes.iter().zip([1_000.0, 234.0]) {
        node.store.storage_events.set(events);
        node.store.storage_size.set(events * 10.0);
        node.store.wal_segments.set(2.0);
    }
    let targets = [nodes[0].target("a"), nodes[1].target("b")];
    let fleet = Fleet::start(&args(&targets)).expect("the fleet starts");
    let overview = || get_json(&fleet, "/api/v1/dashboard/overview").1;
    wait_until("both nodes are known", || overview()["cluster"]["healthy_nodes"] == 2);
    wait_until("both nodes have reported events", || {
        overview()["cluster"]["total_events"] == 1_234.0
    });
    wait_for_number(&fleet, "sum(allsource_control_plane_core_health_status)", 2.0);
    wait_for_number(&fleet, "sum(allsource_control_plane_core_events_total)", 1_234.0);
    wait_until("latencies and rates are known", || {
        // Record on every attempt. A new series has an increase only if it changes after its first
        // poll.
        nodes[0].store.events_ingested_by_type.at(["order"]).add(3);
        nodes[1].store.events_ingested_by_type.at(["user"]).add(1);
        nodes[0].store.ingestion_duration.record(2_000_000);
        nodes[1].store.query_duration.at(["entity"]).record(5_000_000);
        nodes[0].store.events_ingested.add(4);

        let performance = overview()["performance"].clone();
        let near = |name: &str, value: f64| {
            performance[name].as_f64().is_some_and(|actual| (actual / value - 1.0).abs() < 0.02)
        };
        near("avg_ingestion_latency_ms", 2.0)
            && near("p95_query_latency_ms", 5.0)
            && performance["events_per_second"].as_f64().is_some_and(|rate| rate > 0.0)
    });
    // On a busy machine a node may miss a poll, which removes its values until the next poll.
    wait_until("both nodes are there", || {
        let all = overview();
        let health = &all["health"];
        assert_eq!(all["cluster"]["total_nodes"], 2, "{all}");
        health["status"] == "healthy"
            && health["storage_size_bytes"] == 12_340.0
            && health["wal_segments"] == 4.0
    });
    wait_until("entities are ranked", || {
        // Keep recording, because events from before a node's first poll give no increase.
        nodes[0].store.events_ingested_by_type.at(["order"]).add(3);
        nodes[1].store.events_ingested_by_type.at(["user"]).add(1);
        let (status, top) = get_json(&fleet, "/api/v1/dashboard/top_entities?limit=5");
        assert_eq!(status, 200, "{top}");
        let entity = |rank: usize| top["entities"][rank]["entity"].clone();
        entity(0) == "order" && entity(1) == "user"
    });
    wait_until("a point with all events", || {
        let (status, series) =
            get_json(&fleet, "/api/v1/dashboard/timeseries?metric=storage_events_total&range=1m");
        assert_eq!(status, 200, "{series}");
        let points = series["points"].as_array().expect("points");
        points.iter().any(|point| point["value"] == 1_234.0)
    });
    for (path, code, word) in [
        ("timeseries?metric=nothing", 404, "events_ingested_total"),
        ("timeseries?metric=queries_total&range=soon", 400, "15m"),
        ("timeseries?metric=queries_total&range=1s", 400, "1m to 30d"),
        ("top_entities?by=colour", 400, "event_type"),
        ("top_entities?limit=0", 400, "1 to 100"),
    ] {
        let (status, response) = get_json(&fleet, &format!("/api/v1/dashboard/{path}"));
        assert_eq!(status, code, "{path}: {response}");
        let reason = response["error"].as_str().expect("an error");
        assert!(reason.contains(word), "{path}: {reason}");
    }
    // The fleet counts the requests to these endpoints. Four of those above had status 400.
    let refused = "sum(allsource_control_plane_http_requests_total{status=\"400\"})";
    wait_for_number(&fleet, refused, 4.0);
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn targets_are_added_and_removed_on_reload() {
    let (fixed, added) = (Node::start(), Node::start());
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("fleet.toml");
    // Rename each version into place. A plain write first truncates the file, and the fleet could
    // load that empty file.
    let write = |text: &str| {
        let next = folder.path().join("next.toml");
        fs::write(&next, text)
            .and_then(|()| fs::rename(&next, &file))
            .expect("the file is written");
    };
    write("");
    let mut args = args(&[fixed.target("fixed")]);
    args.config = Some(file.clone());
    let fleet = Fleet::start(&args).expect("the fleet starts");
    wait_for_number(&fleet, "fleet_targets", 1.0);
    let polls = |name: &str| {
        let status = fleet.sources().status();
        status.iter().find(|source| source.name == name).map(|source| source.polls)
    };
    let text = format!(
        "[sources.comes]\ntype = \"page\"\nurl = \"http://{}/metrics\"\n",
        added.listener.local_addr()
    );
    write(&text);
    wait_for_number(&fleet, "count(raft_commit_latency_seconds{instance=\"comes\"})", 1.0);
    // An invalid file leaves the targets unchanged.
    write("[sources.comes\n");
    wait_for_number(&fleet, "fleet_configuration_reloads_total{result=\"refused\"}", 1.0);
    assert_eq!(fleet.sources().names(), ["fixed", "comes"]);
    wait_until("several polls", || polls("fixed") > Some(3));
    write("");
    wait_until("the target is removed", || fleet.sources().names() == ["fixed"]);
    assert!(polls("fixed") > Some(3), "a source that did not change was restarted");
    wait_until("its series have ended", || {
        number(&fleet, "count(raft_commit_latency_seconds)") == Some(1.0)
    });
    fleet.stop();
}

/// Serves `text` as a scrape target.
fn target(text: String) -> SocketAddr {
    server(move |mut stream| {
        let _ = stream.read(&mut [0; 4_096]);
        let _ = write!(stream, "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n{text}");
    })
}

#[test]
fn series_that_are_left_out_degrade_health_and_consensus_is_unknown() {
    // The first series has too long a label, and the second has the wrong type for its name.
    let long = "y".repeat(5_000);
    let text = format!(
        "long{{statement=\"{long}\"}} 1\n# TYPE process_open_fds counter\nprocess_open_fds 1\n"
    );
    let fleet =
        Fleet::start(&args(&[format!("orders={}", target(text))])).expect("the fleet starts");
    wait(|| {
        let health = get_json(&fleet, "/health").1.to_string();
        let expected =
            ["target orders: 1 series left out", "target orders: process_open_fds is left out"];
        expected.iter().all(|text| health.contains(text)).then_some(()).ok_or(health)
    });
    wait_until("consensus is unknown", || {
        let health = get_json(&fleet, "/health").1;
        let mut components = health["components"].as_array().into_iter().flatten();
        components.any(|entry| entry["name"] == "consensus" && entry["state"] == "unknown")
    });
    fleet.stop();
}

#[test]
fn built_in_rules_follow_the_scrape_interval() {
    let node = Node::start();
    let mut args = args(&[node.target("n1")]);
    args.interval = std::time::Duration::from_secs(30);
    let fleet = Fleet::start(&args).expect("the fleet starts");
    wait(|| {
        let rules = get_json(&fleet, "/api/v1/rules?rule_name%5B%5D=RaftDataStale").1.to_string();
        // Data is stale after three intervals of 30 seconds.
        rules.contains("> 90").then_some(()).ok_or(rules)
    });
    fleet.stop();
}

#[test]
fn rule_files_of_the_command_line_are_reloaded() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rules.yml");
    let write = |name: &str| {
        let text = format!("groups: [{{name: g, rules: [{{record: {name}, expr: vector(1)}}]}}]");
        fs::write(&file, text).expect("the file is written");
    };
    write("before");
    let mut args = args(&[format!("n1={}", target("fine 1\n".to_owned()))]);
    args.rules = vec![file.clone()];
    let fleet = Fleet::start(&args).expect("the fleet starts");
    wait_for_number(&fleet, "before", 1.0);
    write("after");
    wait_for_number(&fleet, "after", 1.0);
    fleet.stop();
}

#[test]
fn no_series_of_a_monitored_process_is_left_out() {
    let builder = tachometer::Monitor::builder().registry(&tachometer::Registry::new());
    let process = builder.listen("127.0.0.1:0").start().expect("the monitor starts");
    let address = process.listener().expect("the listener is running").local_addr();
    let fleet = Fleet::start(&args(&[format!("n1={address}")])).expect("the fleet starts");
    wait_for_number(&fleet, "count(tachometer_arena_bytes{instance=\"n1\"})", 1.0);
    assert_eq!(fleet.sources().status()[0].left_out, []);
    fleet.stop();
}
