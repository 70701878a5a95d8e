//! Compares the ports in docs/start/migrating.md with the crates that they replace.
//!
//! tests/readme.rs generates each `from_…` module from the page. This file has the originals, which
//! run the same workloads.

mod from_metrics;
mod from_prometheus;
mod from_prometheus_client;
mod from_vise;

use tacho::diff::{Scrape, compare};
use tachometer::{ClientLibrary, Engine, Listener, Registry};
use test_support::http::client::Client;

/// Asserts that `listener` serves the series of the scrape `old`, whichever format is requested.
fn assert_same_series(old: &str, listener: &Listener) {
    let protobuf = "application/vnd.google.protobuf;\
                    proto=io.prometheus.client.MetricFamily;encoding=delimited";
    let mut client = Client::connect(listener.local_addr());
    for accept in ["*/*", "application/openmetrics-text;version=1.0.0", protobuf] {
        client.send(format!("GET /metrics HTTP/1.1\r\nHost: test\r\nAccept: {accept}\r\n\r\n"));
        let new = client.read_response().body;
        let [before, after] = [old, &new].map(|page| Scrape::parse(page.as_bytes()).unwrap());
        let report = compare(&before, &after);
        assert!(report.is_empty(), "with {accept}:\n{report}\n{old}\n{new}");
    }
}

fn prometheus_scrape() -> String {
    use prometheus::{
        Registry, TextEncoder, exponential_buckets, register_histogram_with_registry,
        register_int_counter_vec_with_registry, register_int_counter_with_registry,
        register_int_gauge_with_registry,
    };

    let registry = Registry::new_custom(Some("store".into()), None).unwrap();
    let loaded = register_int_counter_with_registry!("loaded_blocks", "Blocks.", registry);
    loaded.unwrap().inc_by(3);
    let keys = &["peer", "kind"];
    let sent = register_int_counter_vec_with_registry!("requests_total", "Sent.", keys, registry);
    sent.unwrap().with_label_values(&["n1", "fetch"]).inc();
    register_int_gauge_with_registry!("round", "Round.", registry).unwrap().set(7);
    register_histogram_with_registry!("commit_latency", "Time.", registry).unwrap().observe(0.02);
    let bounds = exponential_buckets(100.0, 10.0, 8).unwrap();
    let sizes = register_histogram_with_registry!("block_bytes", "Size.", bounds, registry);
    sizes.unwrap().observe(4096.0);
    TextEncoder::new().encode_to_string(&registry.gather()).unwrap()
}

fn prometheus_client_scrape() -> String {
    use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue, text};
    use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
    use prometheus_client::metrics::{counter::Counter, family::Family, gauge::Gauge};
    use prometheus_client::registry::Registry;

    #[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
    enum Reason {
        BadScore,
        IPLimit,
    }

    #[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
    struct Cause {
        reason: Reason,
    }

    #[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
    struct Removal {
        topic: &'static str,
        #[prometheus(flatten)]
        cause: Cause,
    }

    let mut registry = Registry::default();
    let mesh = registry.sub_registry_with_prefix("mesh");

    let peers: Gauge = Gauge::default();
    peers.set(6);
    mesh.register("peers", "Peers", peers);

    let removals = Family::<Removal, Counter>::default();
    let cause = Cause { reason: Reason::BadScore };
    removals.get_or_create(&Removal { topic: "blocks", cause }).inc();
    mesh.register("removals", "Removals", removals);

    let bans = Family::<Cause, Counter>::default();
    bans.get_or_create(&Cause { reason: Reason::IPLimit }).inc();
    mesh.register("banned_peers", "Bans", bans);

    let heartbeat = Histogram::new(exponential_buckets(0.001, 1.7, 20));
    heartbeat.observe(0.02);
    mesh.register("heartbeat", "Heartbeats", heartbeat);

    let score = Histogram::new([-100.0, 0.0, 1e6]);
    score.observe(-2.5);
    mesh.register("score", "Scores", score);

    let mut page = String::new();
    text::encode(&mut page, &registry).unwrap();
    page
}

/// Returns what vise 0.3.2 wrote for the example's workload, in its exporter's default format. vise
/// is not a dependency, because it would add a third version of `prometheus-client`.
///
/// ```text
/// #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, EncodeLabelValue, EncodeLabelSet)]
/// #[metrics(label = "stage", rename_all = "snake_case")]
/// enum Stage { Execute, WriteBack }
///
/// #[derive(Debug, Metrics)]
/// #[metrics(prefix = "batch")]
/// struct BatchMetrics {
///     #[metrics(labels = ["reason"])]
///     sealed: LabeledFamily<&'static str, Counter>,
///     #[metrics(unit = Unit::Bytes)]
///     cache: Gauge<u64>,
///     #[metrics(unit = Unit::Seconds, buckets = Buckets::LATENCIES)]
///     latency: Family<Stage, Histogram<Duration>>,
///     #[metrics(buckets = Buckets::exponential(1.0..=2000.0, 4.0))]
///     transactions: Histogram<u64>,
/// }
/// ```
fn vise_scrape() -> String {
    include_str!("vise.txt").to_owned()
}

fn metrics_scrape() -> String {
    use metrics::{counter, gauge, histogram};
    use metrics_exporter_prometheus::{Matcher, PrometheusBuilder};

    let sizes = Matcher::Suffix("bytes".into());
    let builder = PrometheusBuilder::new().set_buckets_for_metric(sizes, &[1e3, 1e6]).unwrap();
    let recorder = builder.build_recorder();
    metrics::with_local_recorder(&recorder, || {
        counter!("ingress.requests.total", "status" => "admitted").increment(1);
        counter!("ingress.requests.total", "status" => "done", "rpc.service" => "cart")
            .increment(1);
        gauge!("ingress.connections").set(2.0);
        histogram!("ingress.duration.seconds", "rpc.service" => "cart").record(0.02);
        histogram!("ingress.body.bytes").record(4096.0);
    });
    recorder.handle().render()
}

/// OpenMetrics reserves the name `x_created` for a counter or histogram `x`, which
/// `prometheus-client` ignores.
#[test]
fn a_name_that_ends_in_created_changes_no_type() {
    use prometheus_client::metrics::{counter::Counter, histogram::Histogram};

    let mut original = prometheus_client::registry::Registry::default();
    for name in ["streams", "streams_created", "jobs_created"] {
        original.register(name, "A counter", Counter::<u64>::default());
    }
    original.register("jobs", "A histogram", Histogram::new([1.0]));
    let mut old = String::new();
    prometheus_client::encoding::text::encode(&mut old, &original).unwrap();

    let registry = Registry::new();
    for name in ["streams_total", "streams_created_total", "jobs_created_total"] {
        registry.counter(name, "A counter.").unwrap();
    }
    registry.metric("jobs", "A histogram.").float_histogram(&[1.0]).unwrap();
    let engine = Engine::builder().registry(&registry).own_metrics(false).start().unwrap();
    let listener = Listener::builder().resemble(ClientLibrary::PrometheusClient);
    assert_same_series(&old, &listener.bind(&engine, "127.0.0.1:0").unwrap());
}

#[test]
fn the_text_format_of_prometheus_client_keeps_its_series() {
    use prometheus_client_0_26::metrics::{counter::Counter, histogram::Histogram};

    let bounds =
        [-1e7, -1.0, 0.0, 1.5e-7, 1e-5, 1e-4, 0.1 + 0.2, 1.0, 999_999.0, 1e6, 1048576.0, 2.5e22];
    let mut original = prometheus_client_0_26::registry::Registry::default();
    original.register("streams", "A counter", Counter::<u64>::default());
    original.register("score", "A histogram", Histogram::new(bounds));
    let mut old = String::new();
    prometheus_client_0_26::encoding::prometheus_text::encode(&mut old, &original).unwrap();

    let registry = Registry::new();
    registry.counter("streams_total", "A counter.").unwrap();
    registry.metric("score", "A histogram.").float_histogram(&bounds).unwrap();
    let engine = Engine::builder().registry(&registry).own_metrics(false).start().unwrap();
    let listener = Listener::builder().resemble(ClientLibrary::PrometheusClientText);
    assert_same_series(&old, &listener.bind(&engine, "127.0.0.1:0").unwrap());
}

/// Each of these samples is a series that the user's Prometheus stores for every process.
#[test]
fn a_port_gains_few_samples_about_tachometer_itself() {
    let engine = Engine::builder().registry(&Registry::new()).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let mut client = Client::connect(listener.local_addr());
    for accept in ["*/*", "application/openmetrics-text;version=1.0.0"] {
        engine.refresh();
        client
            .send(format!("GET /metrics HTTP/1.1\r\nHost: localhost\r\nAccept: {accept}\r\n\r\n"));
        let page = client.read_response().body;
        let samples = page.lines().filter(|line| line.starts_with("tachometer_")).count();
        assert!((40..=52).contains(&samples), "{samples} samples:\n{page}");
    }
}
