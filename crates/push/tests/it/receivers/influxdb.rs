//! InfluxDB 1.x, by its line protocol.

use super::{Folder, ask};
use tachometer::Target;
use test_support::push::fake::free_address;
use test_support::push::load::{Load, SNAPSHOTS, Samples};
use test_support::push::real::Real;
use test_support::servers;

#[test]
#[ignore = "needs InfluxDB"]
fn influxdb_has_exactly_what_was_recorded() {
    let (folder, address) = (Folder::new("influxdb"), free_address());
    // Addresses and folders of the test's own, and no reports to its makers; all else as it comes.
    let config = format!(
        "reporting-disabled = true\nbind-address = \"{}\"\n[meta]\ndir = \"{}\"\n[data]\n\
         dir = \"{}\"\nwal-dir = \"{}\"\n[http]\nbind-address = \"{address}\"\n",
        free_address(),
        folder.at("meta"),
        folder.at("data"),
        folder.at("wal"),
    );
    std::fs::write(folder.at("config"), config).unwrap();
    let start = || {
        let arguments = ["-config", &folder.at("config")];
        let server = Real::start("influxd", &arguments, address, "/query?q=SHOW%20DATABASES");
        // Nothing happens if it is there.
        let create = format!("/query?q={}", servers::encoded("CREATE DATABASE \"a&b\""));
        assert_eq!(servers::ask(address, "POST", &create, "", b"").unwrap().0, 200);
        server
    };
    let field = |field: &str, name: &str, peer: &str| -> Samples {
        let of_peer = if peer.is_empty() { String::new() } else { format!(" WHERE peer='{peer}'") };
        let query = format!("SELECT {field} FROM {name}{of_peer}");
        let answer = ask(address, "/query?db=a%26b&epoch=ms&q", &query);
        let rows = answer["results"][0]["series"][0]["values"].as_array();
        let row = |row: &serde_json::Value| (row[1].as_f64().unwrap(), row[0].as_u64().unwrap());
        rows.into_iter().flatten().map(row).collect()
    };
    let load = Load::new();
    // A name that has to be encoded.
    let target = Target::influx(format!("http://{address}"), "a&b");
    let _server = load.arrives(target, start, |name, peer| {
        // A histogram is one measurement with several fields.
        let parts = ["count", "sum"].map(|part| (part, name.strip_suffix(&format!("_{part}"))));
        let part = parts.into_iter().find_map(|(part, name)| Some((part, name?)));
        let (part, name) = part.unwrap_or(("value", name));
        field(part, name, peer)
    });
    for (quantile, wanted) in [("p50", 0.05), ("p90", 0.09), ("p99", 0.099), ("max", 0.1)] {
        let found = field(quantile, "raft_commit_latency_seconds", "");
        assert_eq!(found.len() as u64, SNAPSHOTS);
        let is_near = |found: &(f64, u64)| (found.0 - wanted).abs() <= 0.01 * wanted;
        assert!(found.iter().all(is_near), "{quantile}: {found:?}");
    }
}
