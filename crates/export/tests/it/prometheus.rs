//! A real Prometheus scrapes the listener, and its query results match the recorded values.

use std::io::Write as _;
use std::process::{Command, Stdio};
use tachometer::{
    Counter, Encoder, Engine, Histogram, Listener, OpenMetricsEncoder, Registry, Unit,
};
use test_support::http::client::{Response, get};
use test_support::http::tools;
use test_support::prometheus::server::Prometheus;

/// An engine with self-monitoring metrics and one metric of each kind.
struct Node {
    commits: Counter,
    latency: Histogram,
    engine: Engine,
    listener: Listener,
}

/// A label value with every character that the text formats must escape.
const SPECIAL_CHARS: &str = "a \"quoted\" back\\slash, a\nline and ünïcödé";

fn node() -> Node {
    let registry = Registry::new();
    let commits = registry.counter("raft_commits_total", "Log entries committed.").unwrap();
    let latency = registry.metric("raft_commit_latency_seconds", "From proposal to commit.");
    let latency = latency.unit(Unit::Nanoseconds).histogram().unwrap();
    let lag = registry
        .metric("raft_follower_lag_entries", "Entries behind.")
        .label("peer", SPECIAL_CHARS);
    lag.up_down_counter().unwrap().add(-17);
    let load = registry.metric("raft_load_ratio", "Load.").unit(Unit::Ratio).gauge().unwrap();
    load.set(0.625);
    let engine = Engine::builder().registry(&registry).label("node", "n1").start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    Node { commits, latency, engine, listener }
}

impl Node {
    /// Scrapes the listener.
    fn scrape(&self) -> Response {
        get(self.listener.local_addr(), "/metrics")
    }

    /// Records commits with latencies from 10 µs to a few milliseconds, skewed towards short ones.
    fn record_commits(&self, commits: u64) {
        for index in 0..commits {
            self.commits.inc();
            // A multiplicative hash gives a pseudo-random number below 1,024.
            let spread = index.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 54;
            self.latency.record(10_000 + spread * spread * 5);
        }
    }
}

/// Returns the upper bound and cumulative count of each latency bucket in a scrape response.
fn buckets(response: &Response) -> Vec<(f64, f64)> {
    let lines =
        response.body.lines().filter_map(|l| l.strip_prefix("raft_commit_latency_seconds_bucket{"));
    lines
        .map(|line| {
            let (labels, count) = line.rsplit_once("} ").unwrap();
            let bound = labels.split("le=\"").nth(1).unwrap().split('"').next().unwrap();
            (bound.parse().unwrap(), count.parse().unwrap())
        })
        .collect()
}

/// Returns the bounds of the bucket that holds quantile `q`, and the quantile interpolated linearly
/// as in `histogram_quantile`.
fn quantile(buckets: &[(f64, f64)], q: f64) -> (f64, f64, f64) {
    let rank = q * buckets.last().unwrap().1;
    let index = buckets.iter().position(|bucket| bucket.1 >= rank).unwrap();
    let (from, below) = if index == 0 { (0.0, 0.0) } else { buckets[index - 1] };
    let (to, count) = buckets[index];
    (from, to, from + (to - from) * (rank - below) / (count - below))
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_reads_what_was_recorded() {
    let node = node();
    node.record_commits(100_000);
    let prometheus = Prometheus::scraping(node.listener.local_addr());
    prometheus.wait_for("up", 1.0);
    prometheus.wait_for("raft_commits_total{node=\"n1\"}", 100_000.0);
    prometheus.wait_for("raft_load_ratio", 0.625);
    let escaped_peer =
        SPECIAL_CHARS.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    prometheus.wait_for(&format!("raft_follower_lag_entries{{peer=\"{escaped_peer}\"}}"), -17.0);

    // The count, sum and buckets match the scrape response, and the quantiles follow from them.
    let (response, snapshot) = (node.scrape(), node.engine.snapshot());
    let histogram = snapshot.histogram("raft_commit_latency_seconds").unwrap();
    let is_close = |value: f64, expected: f64| (value - expected).abs() <= 1e-9 * expected.abs();
    let sum = prometheus.query("raft_commit_latency_seconds_sum").unwrap();
    assert!(is_close(sum, histogram.sum_exported()), "{sum}");
    prometheus.wait_for("raft_commit_latency_seconds_count", histogram.count() as f64);
    let buckets = buckets(&response);
    // The 29 default bounds, and `+Inf`.
    assert_eq!(buckets.len(), 30);
    // Prometheus requests OpenMetrics, and stores bounds as they are written there.
    let open_metrics = OpenMetricsEncoder::new().to_vec(&snapshot);
    let open_metrics = String::from_utf8(open_metrics).unwrap();
    let bounds = open_metrics.lines().filter_map(|line| {
        let labels = line.strip_prefix("raft_commit_latency_seconds_bucket{")?;
        labels.split_once("le=\"")?.1.split_once('"').map(|(bound, _)| bound)
    });
    for (bound, &(number, count)) in bounds.zip(&buckets) {
        assert_eq!(bound.parse::<f64>().unwrap(), number, "{bound}");
        let query = format!("raft_commit_latency_seconds_bucket{{le=\"{bound}\"}}");
        prometheus.wait_for(&query, count);
    }
    for q in [0.01, 0.25, 0.5, 0.9, 0.99, 0.999] {
        let query = format!("histogram_quantile({q}, raft_commit_latency_seconds_bucket)");
        let queried = prometheus.query(&query).unwrap();
        let (from, to, expected) = quantile(&buckets, q);
        assert!(is_close(queried, expected), "{q}: {queried}, not {expected}");
        // The engine's more precise quantile lies in the same bucket, give or take its 0.8% error.
        let precise = histogram.quantile(q).unwrap() as f64 * 1e-9;
        assert!(
            from * 0.992 <= precise && precise <= to * 1.008,
            "{q}: {precise} not in {from}..{to}"
        );
    }

    // Scraping continues over the same connection, and counters never reset.
    for round in 2..=5 {
        node.record_commits(100_000);
        prometheus.wait_for("raft_commits_total", f64::from(round) * 100_000.0);
    }
    assert_eq!(prometheus.query("resets(raft_commits_total[5m])"), Some(0.0));
    // Status codes that never occurred are not exported.
    assert_eq!(prometheus.query("sum(tachometer_http_requests_total{code!=\"200\"})"), None);
    let scrapes = "tachometer_http_requests_total{code=\"200\",path=\"/metrics\"}";
    assert!(prometheus.query(scrapes).unwrap() >= 5.0);
    let response = OpenMetricsEncoder::new().to_vec(&node.engine.snapshot());
    let response = String::from_utf8(response).unwrap();
    let samples = response.lines().filter(|line| !line.starts_with('#')).count();
    // The listener omits the self-monitoring counters that are zero, whereas the encoder writes
    // them all.
    let scraped = prometheus.query("scrape_samples_scraped").unwrap();
    assert!(0.0 < scraped && scraped < samples as f64, "{scraped} of {samples}");

    // A stopped engine shows as down instead of serving stale values.
    node.engine.stop();
    prometheus.wait_for("up", 0.0);
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_authenticates_and_accepts_compressed_responses() {
    let Node { commits, engine, .. } = node();
    commits.add(12);
    let builder = Listener::builder().basic_auth("prom", "pass:word").prefix("/internal");
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let settings =
        ", metrics_path: /internal/metrics, basic_auth: {username: prom, password: 'pass:word'}";
    let prometheus = Prometheus::scraping_with(listener.local_addr(), settings);
    prometheus.wait_for("up", 1.0);
    prometheus.wait_for("raft_commits_total", 12.0);
    // Prometheus always requests gzip. This second instance also selects a subset of the series.
    let builder = Listener::builder().bearer_token("t0ken");
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let settings = ", authorization: {credentials: t0ken}, \
                    params: {'name[]': [raft_commits_total, raft_load_ratio], refresh: ['0']}";
    let prometheus = Prometheus::scraping_with(listener.local_addr(), settings);
    prometheus.wait_for("raft_commits_total", 12.0);
    // The gauge and the counter.
    prometheus.wait_for("scrape_samples_scraped", 2.0);
    let wrong_token = ", authorization: {credentials: token}";
    let prometheus = Prometheus::scraping_with(listener.local_addr(), wrong_token);
    prometheus.wait_for("up", 0.0);
}

#[test]
#[ignore = "needs Prometheus and openssl"]
fn prometheus_scrapes_over_tls() {
    let Node { commits, engine, .. } = node();
    commits.add(12);
    let (certificate, key) = tools::certificate(&tools::folder("tls-prometheus"), "server");
    let builder = Listener::builder().tls_pem_files(&certificate, &key).basic_auth("p", "w");
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let trusted = certificate.display();
    let settings = format!(
        ", scheme: https, tls_config: {{ca_file: '{trusted}'}}, basic_auth: {{username: p, password: w}}"
    );
    let prometheus = Prometheus::scraping_with(listener.local_addr(), &settings);
    prometheus.wait_for("up", 1.0);
    prometheus.wait_for("raft_commits_total", 12.0);
    commits.add(30);
    prometheus.wait_for("raft_commits_total", 42.0);
    // Without the CA file, the certificate is untrusted.
    let settings = ", scheme: https, basic_auth: {username: p, password: w}";
    Prometheus::scraping_with(listener.local_addr(), settings).wait_for("up", 0.0);
}

#[test]
#[ignore = "needs Prometheus"]
fn promtool_reports_no_problems() {
    let node = node();
    node.record_commits(1_000);
    node.scrape();
    let response = node.scrape();
    let mut promtool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    promtool.stdin.take().unwrap().write_all(response.body.as_bytes()).unwrap();
    let output = promtool.wait_with_output().unwrap();
    let diagnostics = [output.stdout, output.stderr].concat();
    let diagnostics = String::from_utf8_lossy(&diagnostics);
    assert!(output.status.success() && diagnostics.is_empty(), "{diagnostics}\n{}", response.body);
}
