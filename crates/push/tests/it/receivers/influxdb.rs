//! Pushes the line protocol to InfluxDB 1.x.

use super::{TempDir, query_json};
use tachometer::Target;
use test_support::push::fake::free_address;
use test_support::push::load::{Load, SNAPSHOTS, Samples};
use test_support::push::real::RealServer;
use test_support::servers;

#[test]
#[ignore = "needs InfluxDB"]
fn influxdb_stores_the_recorded_values() {
    let (folder, address) = (TempDir::new("influxdb"), free_address());
    // Use private addresses and directories, and disable usage reporting. Other settings are
    // defaults.
    let config = format!(
        "reporting-disabled = true\nbind-address = \"{}\"\n[meta]\ndir = \"{}\"\n[data]\n\
         dir = \"{}\"\nwal-dir = \"{}\"\n[http]\nbind-address = \"{address}\"\n",
        free_address(),
        folder.path("meta"),
        folder.path("data"),
        folder.path("wal"),
    );
    std::fs::write(folder.path("config"), config).unwrap();
    let start = || {
        let arguments = ["-config", &folder.path("config")];
        let server = RealServer::start("influxd", &arguments, address, "/query?q=SHOW%20DATABASES");
        // This does nothing if the database exists.
        let create = format!("/query?q={}", servers::percent_encoded("CREATE DATABASE \"a&b\""));
        assert_eq!(servers::http_request(address, "POST", &create, "", b"").unwrap().0, 200);
        server
    };
    let query_field = |field: &str, name: &str, peer: &str| -> Samples {
        let of_peer = if peer.is_empty() { String::new() } else { format!(" WHERE peer='{peer}'") };
        let query = format!("SELECT {field} FROM {name}{of_peer}");
        let response = query_json(address, "/query?db=a%26b&epoch=ms&q", &query);
        let rows = response["results"][0]["series"][0]["values"].as_array();
        let row = |row: &serde_json::Value| (row[1].as_f64().unwrap(), row[0].as_u64().unwrap());
        rows.into_iter().flatten().map(row).collect()
    };
    let load = Load::new();
    // The database name needs URL encoding.
    let target = Target::influx(format!("http://{address}"), "a&b");
    let _server = load.assert_delivered_across_restart(target, start, |name, peer| {
        // A histogram is one measurement with several fields, so `x_count` is the field `count` of
        // `x`. Any other metric has the single field `value`.
        let parts = ["count", "sum"].map(|part| (part, name.strip_suffix(&format!("_{part}"))));
        let part = parts.into_iter().find_map(|(part, name)| Some((part, name?)));
        let (part, name) = part.unwrap_or(("value", name));
        query_field(part, name, peer)
    });
    // Before each snapshot, the load records the values 1 ms, 2 ms and so on up to 100 ms.
    for (quantile, expected) in [("p50", 0.05), ("p90", 0.09), ("p99", 0.099), ("max", 0.1)] {
        let found = query_field(quantile, "raft_commit_latency_seconds", "");
        assert_eq!(found.len() as u64, SNAPSHOTS);
        let is_near = |found: &(f64, u64)| (found.0 - expected).abs() <= 0.01 * expected;
        assert!(found.iter().all(is_near), "{quantile}: {found:?}");
    }
}
