//! What a struct needs to keep the series of the library that it replaces.

use crate::{assert_has, samples};
use prometheus_client::metrics::histogram as client;
use renamed::declare::{Alert, Bound};
use renamed::{
    Buckets, ClientLibrary, Counter, Error, FamilyOf, FloatHistogram, IntGauge, Listener, Metrics,
    Registry, Timing, exponential_buckets, powf_buckets,
};
use std::hint::black_box;
use std::num::NonZeroU8;
use std::time::Duration;
use test_support::manual_engine;

#[derive(Metrics, Debug)]
#[metrics(prefix = "mesh")]
struct Mesh {
    #[metrics(alert(Alert::when_beyond("MeshSmall", "mesh_peers", Bound::Below(2.0))))]
    peers: IntGauge,
    heartbeat: Timing,
    #[metrics(labels = ["topic"])]
    score: FamilyOf<FloatHistogram, u8>,
}

#[test]
fn the_caller_chooses_the_prefix_and_buckets() {
    let registry = Registry::new();
    let bounds = Buckets::computed(&[-1.5, 2.0]);
    for prefix in ["gossip", "gossip_"] {
        let mesh = Mesh::register_as(&registry, prefix, |metric| match metric.name() {
            "gossip_peers" => metric.label("kind", "full"),
            _ => metric.buckets(bounds),
        });
        let mesh = mesh.unwrap();
        mesh.peers.inc();
        mesh.heartbeat.record(Duration::from_secs(1));
        mesh.score.at(7).record(-2.0);
    }
    Mesh::register_as(&registry, "", |metric| metric).unwrap().peers.set(9);
    let expected = [
        r#"gossip_peers{kind="full"} 2"#,
        r#"gossip_heartbeat_seconds_bucket{le="2.0"} 2"#,
        r#"gossip_score_bucket{topic="7",le="-1.5"} 2"#,
        "peers 9",
    ];
    assert_has(&manual_engine(&registry), &expected);
    let bundles = registry.bundles();
    let alerts = bundles.iter().flat_map(|bundle| bundle.alerts()).map(Alert::expression);
    assert_eq!(Vec::from_iter(alerts), ["gossip_peers", "peers"]);
    assert_eq!(*bundles[0], Mesh::declaration_as("gossip"));
}

#[test]
fn buckets_for_all_metrics_apply_to_the_histograms() {
    #[derive(Metrics)]
    struct Mixed {
        calls: Counter,
        spent: renamed::FloatCounter,
        lag: renamed::Summary,
        depth: renamed::PeakGauge,
        wait: Timing,
    }
    let registry = Registry::new();
    Mixed::register_as(&registry, "", |metric| metric.buckets(Buckets::Fixed(&[7.0]))).unwrap();
    let expected = ["spent_total 0", r#"wait_seconds_bucket{le="7.0"} 0"#];
    assert_has(&manual_engine(&registry), &expected);
}

#[test]
fn a_bad_choice_adds_no_metric() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    for prefix in ["a.b", "9", &"a".repeat(5_000)] {
        let result = Mesh::register_as(&registry, prefix, |metric| metric);
        assert!(matches!(result, Err(Error::InvalidName { .. })), "{result:?}");
    }
    Mesh::register_as(&registry, "mesh", |metric| match metric.name() {
        "mesh_score" => metric.buckets(Buckets::Fixed(&[2.0, 1.0])),
        _ => metric,
    })
    .unwrap_err();
    assert_eq!(samples(&engine), [""; 0]);
}

#[test]
fn names_can_be_constants_and_plain_fields_need_no_default() {
    const PREFIX: &str = "node";
    const COMMITS: &str = "committed";
    #[derive(Metrics)]
    #[metrics(prefix = PREFIX)]
    struct Node {
        #[metrics(name = COMMITS)]
        commits: Counter,
        #[metrics(name = concat!("inner", "_mesh"))]
        mesh: Mesh,
        #[metrics(skip = NonZeroU8::MAX)]
        weight: NonZeroU8,
    }
    let registry = Registry::new();
    let node = Node::register(&registry).unwrap();
    node.commits.inc();
    node.mesh.peers.set(node.weight.get());
    assert_has(&manual_engine(&registry), &["node_committed 1", "node_inner_mesh_peers 255"]);
}

/// This module does not import the trait.
mod own_name {
    #[derive(renamed::Metrics)]
    struct Metrics {
        calls: renamed::Counter,
    }

    #[test]
    fn a_struct_can_be_called_metrics() {
        let registry = renamed::Registry::new();
        Metrics::register(&registry).unwrap().calls.inc();
        crate::assert_has(&test_support::manual_engine(&registry), &["calls_total 1"]);
    }
}

/// The form that the manual teaches.
#[deny(unused_imports)]
mod own_names {
    use renamed::{Counter, FamilyOf, Metrics as _, Registry};

    #[derive(renamed::Labels)]
    struct Labels {
        shard: u8,
    }

    #[derive(renamed::Metrics)]
    struct Metrics {
        calls: FamilyOf<Counter, Labels>,
    }

    #[test]
    fn structs_can_have_the_names_of_the_traits() {
        let registry = Registry::new();
        Metrics::register(&registry).unwrap().calls.at(Labels { shard: 1 }).inc();
        let expected = [r#"calls_total{shard="1"} 1"#];
        crate::assert_has(&test_support::manual_engine(&registry), &expected);
    }
}

#[test]
fn an_alias_can_be_called_family() {
    type Family<M, L> = FamilyOf<M, L>;
    #[derive(Metrics)]
    struct Aliased {
        #[metrics(labels = ["user"])]
        visits: Family<Counter, String>,
    }
    let registry = Registry::new();
    Aliased::register(&registry).unwrap().visits.at("ann").inc();
    assert_has(&manual_engine(&registry), &[r#"visits_total{user="ann"} 1"#]);
}

#[test]
fn bounds_equal_those_of_both_crates() {
    assert_eq!(Buckets::PROMETHEUS, prometheus::DEFAULT_BUCKETS);
    let mut differences = 0;
    for start in [1e-6, 0.001, 0.1, 1.0, 7.0].map(black_box) {
        for factor in [1.1, 1.5, 1.7, 2.0, 3.0, 10.0].map(black_box) {
            let products = exponential_buckets::<30>(start, factor);
            assert_eq!(products[..], prometheus::exponential_buckets(start, factor, 30).unwrap());
            let powers = powf_buckets(start, factor, 30);
            assert_eq!(powers, Vec::from_iter(client::exponential_buckets(start, factor, 30)));
            differences += usize::from(powers != products);
        }
    }
    assert!(differences > 0, "the two rules cannot be told apart");
}

/// Returns bounds in each notation, and some whose last digit depends on the formatter.
fn bounds() -> Vec<f64> {
    let low = [-1e7, -1.0, 0.0, 1.5e-7];
    let high = [0.1, 1.0, 1e6, 1.5e16, 1e21, 2.5e22];
    [&low[..], &powf_buckets(1e-6, 1.1, 20), &high].concat()
}

/// Returns the samples of a scrape without their values, sorted.
fn series_of(scrape: &str) -> Vec<&str> {
    let lines = scrape.lines().filter(|line| !line.starts_with('#'));
    let mut series = Vec::from_iter(lines.map(|line| line.rsplit_once(' ').unwrap().0));
    series.sort_unstable();
    series
}

#[test]
fn a_listener_resembles_the_replaced_library() {
    #[derive(Metrics)]
    struct Ported {
        #[metrics(buckets = || bounds())]
        size: FloatHistogram,
    }
    let original = prometheus::HistogramOpts::new("size", "Size.").buckets(bounds());
    let original = prometheus::Histogram::with_opts(original).unwrap();
    let families = prometheus::core::Collector::collect(&original);
    let of_prometheus = prometheus::TextEncoder::new().encode_to_string(&families).unwrap();

    let mut original = prometheus_client::registry::Registry::default();
    original.register("size", "Size", client::Histogram::new(bounds()));
    let mut of_client = String::new();
    prometheus_client::encoding::text::encode(&mut of_client, &original).unwrap();

    let registry = Registry::new();
    Ported::register(&registry).unwrap().size.record(1.0);
    let engine = manual_engine(&registry);
    engine.refresh();
    let libraries = [
        (ClientLibrary::Prometheus, of_prometheus, "text/plain"),
        (ClientLibrary::PrometheusClient, of_client, "application/openmetrics-text"),
    ];
    for (library, expected, own_format) in libraries {
        let responder = Listener::builder().resemble(library).responder(&engine).unwrap();
        let protobuf = "application/vnd.google.protobuf;\
                        proto=io.prometheus.client.MetricFamily;encoding=delimited";
        let formats = [
            ("text/plain", "text/plain"),
            ("application/openmetrics-text;version=1.0.0", own_format),
            (protobuf, own_format),
        ];
        for (accept, format) in formats {
            let answer = responder.respond("GET", "/metrics", [("Accept", accept.as_bytes())]);
            assert!(answer.headers().any(|(_, value)| value.starts_with(format)), "{accept}");
            let mut series = series_of(str::from_utf8(answer.body()).unwrap());
            series.retain(|series| !series.starts_with("tachometer_"));
            assert_eq!(series, series_of(&expected), "{library:?} {accept}");
        }
    }
}
