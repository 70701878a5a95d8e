//! VictoriaMetrics, by each way in that it has.

use super::{Folder, promql};
use std::net::SocketAddr;
use tachometer::Target;
use test_support::push::fake::free_address;
use test_support::push::load::{Load, SNAPSHOTS, Samples};
use test_support::push::real::{Real, get};
use test_support::servers;

/// The median of the last snapshot's histogram, of buckets whose bounds are 2.5 apart.
const OF_BUCKETS: (&str, f64) = ("histogram_quantile(0.5,raft_commit_latency_seconds_bucket)", 2.5);

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_has_exactly_what_remote_write_was_given() {
    let target =
        |url: &str| Target::remote_write(format!("{url}/api/v1/write")).classic_histograms(true);
    victoria_metrics_has_it("remote-write", target, str::to_owned, OF_BUCKETS);
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_has_exactly_what_its_own_import_was_given() {
    let target = |url: &str| Target::victoria_metrics(url);
    victoria_metrics_has_it("import", target, str::to_owned, OF_BUCKETS);
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_has_exactly_what_it_was_given_as_an_influxdb_2() {
    let target = |url: &str| {
        let target = Target::influx_v2(url, "org", "bucket").token("hunter2");
        assert!(!format!("{target:?}").contains("hunter2"));
        target
    };
    // A field is a series of its own.
    let field = |name: &str| match name.strip_prefix("raft_commit_latency_seconds") {
        Some(_) => name.to_owned(),
        None => format!("{name}_value"),
    };
    victoria_metrics_has_it("influx", target, field, ("raft_commit_latency_seconds_p50", 1.01));
}

/// `called` says how a series is called there; `median` is a query, and by which factor its answer may be off.
fn victoria_metrics_has_it(
    way: &str,
    target: impl Fn(&str) -> Target,
    called: impl Fn(&str) -> String,
    median: (&str, f64),
) {
    let (folder, address) = (Folder::new(&format!("victoria-{way}")), free_address());
    let data = format!("-storageDataPath={}", folder.at("data"));
    let listen = format!("-httpListenAddr={address}");
    let start = || Real::start("victoria-metrics", &[&listen, &data], address, "/health");
    let load = Load::new();
    let target = target(&format!("http://{address}"));
    let _server = load.arrives(target, start, |name, peer| samples(address, &called(name), peer));
    let (query, within) = median;
    let found = promql(address, query, load.steps.time(SNAPSHOTS)).unwrap();
    assert!((0.05 / within..0.05 * within).contains(&found), "{found}");
}

/// What it has of a series.
fn samples(address: SocketAddr, name: &str, peer: &str) -> Samples {
    // Samples can be asked for a moment after they were taken, or now.
    get(address, "/internal/force_flush");
    let series = servers::encoded(&format!("{name}{{peer=\"{peer}\"}}"));
    let page = get(address, &format!("/api/v1/export?match[]={series}&start=0&reduce_mem_usage=1"));
    let of_line = |line: &str| {
        // It writes some ends of series as what JSON does not know.
        let line: serde_json::Value = serde_json::from_str(&line.replace("NaN", "null")).unwrap();
        let list = |name: &str| line[name].as_array().unwrap().clone();
        // The end of a series has no value.
        let number = |(value, time): (serde_json::Value, serde_json::Value)| {
            Some((value.as_f64()?, time.as_u64()?))
        };
        let pairs = list("values").into_iter().zip(list("timestamps"));
        pairs.filter_map(number).collect::<Samples>()
    };
    let mut samples: Samples = page.lines().flat_map(of_line).collect();
    samples.sort_unstable_by_key(|sample| sample.1);
    samples
}
