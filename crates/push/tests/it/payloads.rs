//! Tests of payload contents: instance labels, quantiles, splitting and histogram formats.

use crate::node::{Node, OK, start, with_short_delays};
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::metrics::v1::{HistogramDataPoint, metric::Data};
use prost::Message as _;
use std::io::Read as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer::limits::MAX_PUSH_LINES_BYTES;
use tachometer::push::{Page, Protocol as _};
use tachometer::{
    Buckets, Encoder, Engine, GraphiteEncoder, InfluxEncoder, Pusher, Registry, Target, Unit,
};
use test_support::process::{current_test_command, run_isolated_with};
use test_support::push::fake::{FakeServer, Request, send_text, wait_until};

#[test]
fn the_environment_sets_or_removes_the_instance_label() {
    // `run_isolated_with` reruns this test in a child process, which must skip the other cases.
    let selected = std::env::var("TACHOMETER_INSTANCE").ok();
    for (instance, line) in [("pod-7", "n_total{instance=\"pod-7\"} 1"), ("", "n_total 1")] {
        if selected.as_ref().is_some_and(|selected| selected != instance) {
            continue;
        }
        let mut child = current_test_command();
        child.env("TACHOMETER_INSTANCE", instance);
        run_isolated_with(child, || {
            let registry = Registry::new();
            registry.counter("n_total", "Counted.").unwrap().inc();
            let engine = Engine::builder().registry(&registry).start().unwrap();
            let server = FakeServer::always_ok("127.0.0.1:0");
            let pusher =
                Pusher::builder(&engine).target("t", Target::victoria_metrics(server.url()));
            assert!(pusher.start().unwrap().stop().is_complete());
            let body = server.requests().remove(0).body;
            assert!(body.lines().any(|sent| sent == line), "{body}");
        });
    }
}

#[test]
fn the_default_instance_label_is_kept_unless_it_is_overridden() {
    let instance_of = |engine_label: (&str, &str), target: fn(Target) -> Target| {
        let registry = Registry::new();
        registry.counter("n_total", "Counted.").unwrap().inc();
        let engine = Engine::builder().registry(&registry).label(engine_label.0, engine_label.1);
        let engine = engine.start().unwrap();
        let server = FakeServer::always_ok("127.0.0.1:0");
        let target = target(Target::victoria_metrics(server.url()));
        assert!(Pusher::builder(&engine).target("t", target).start().unwrap().stop().is_complete());
        let body = server.requests().remove(0).body;
        let line = body.lines().find(|line| line.starts_with("n_total")).unwrap();
        line.split_once("instance=\"").map(|(_, rest)| rest.split('"').next().unwrap().to_owned())
    };
    // Several processes can share this label, so it does not replace `instance`. The default
    // `instance` ends in the process ID.
    let shared = ("cluster", "production");
    assert!(
        instance_of(shared, |target| target)
            .unwrap()
            .ends_with(&format!(":{}", std::process::id()))
    );
    assert_eq!(instance_of(("instance", "n1"), |target| target).as_deref(), Some("n1"));
    assert_eq!(
        instance_of(shared, |target| target.grouping("instance", "n2")).as_deref(),
        Some("n2")
    );
    assert_eq!(instance_of(shared, |target| target.grouping("instance", "")), None);
}

/// Pushes a histogram three times: after a million values of 0.1 s, after 100 more values of 2 s,
/// and after no further values. Returns the p99, rounded to 0.1 s, and the count of each push.
///
/// `field` maps the name of a statistic to the text that precedes its value in the payload.
fn pushed_statistics(encoder: impl Encoder, field: fn(&str) -> String) -> Vec<(Option<f64>, f64)> {
    let registry = Registry::new();
    let latency =
        registry.metric("took_seconds", "Took.").unit(Unit::Nanoseconds).histogram().unwrap();
    let engine = test_support::manual_engine(&registry);
    let mut protocol = Page::new(encoder);
    let push = |(nanoseconds, count)| {
        latency.record_n(nanoseconds, count);
        // Adding a series must not reset the interval over which the quantiles are computed.
        registry.histogram(&format!("a{count}"), "Other.").unwrap();
        let mut payloads = Vec::new();
        protocol.prepare(&engine.refresh(), &mut payloads);
        let body = String::from_utf8(payloads.remove(0).body).unwrap();
        let body = &body[body.find("took_seconds").unwrap()..];
        let value = |name| {
            body.split_once(&field(name))?.1.split([' ', ',', 'i']).next()?.parse::<f64>().ok()
        };
        (value("p99").map(|p99| (p99 * 10.0).round() / 10.0), value("count").unwrap())
    };
    [(100_000_000, 1_000_000), (2_000_000_000, 100), (0, 0)].map(push).to_vec()
}

#[test]
fn graphite_and_influx_quantiles_cover_the_push_interval() {
    let expected = [(Some(0.1), 1_000_000.0), (Some(2.0), 1_000_100.0), (None, 1_000_100.0)];
    assert_eq!(pushed_statistics(GraphiteEncoder::new(), |name| format!(".{name} ")), expected);
    assert_eq!(pushed_statistics(InfluxEncoder::new(), |name| format!("{name}=")), expected);
}

#[test]
fn large_snapshots_are_split_at_lines() {
    const SERIES: usize = 5_000;
    let registry = Registry::new();
    for index in 0..SERIES {
        registry
            .metric("n_total", "Counted.")
            .label("key", format!("{index:0>500}"))
            .counter()
            .unwrap()
            .inc();
    }
    let engine = test_support::manual_engine(&registry);
    for target in
        [|url| Target::influx(url, "db").gzip(false), |url: String| Target::victoria_metrics(url)]
    {
        let server = FakeServer::always_ok("127.0.0.1:0");
        let builder = Pusher::builder(&engine).target("t", target(server.url()));
        assert!(
            builder
                .flush_within(test_support::loopback::WAIT_TIMEOUT)
                .start()
                .unwrap()
                .stop()
                .is_complete()
        );
        let requests = server.requests();
        // The lines have over 500 bytes each, so about 2.7 MB is split into requests of up to 1 MB.
        assert_eq!(requests.len(), 3);
        assert!(
            requests.iter().all(|request| request.bytes.len() <= MAX_PUSH_LINES_BYTES
                && request.body.ends_with('\n'))
        );
        let lines = requests.iter().flat_map(|request| request.body.lines());
        assert_eq!(lines.filter(|line| line.starts_with("n_total")).count(), SERIES);
    }
}

/// Returns the data point of the histogram `size`, or `None` if the histogram is exponential.
fn explicit_point(request: &Request) -> Option<HistogramDataPoint> {
    let mut body = request.bytes.clone();
    if request.header("content-encoding").is_some() {
        body.clear();
        flate2::read::GzDecoder::new(&request.bytes[..]).read_to_end(&mut body).unwrap();
    }
    let request: ExportMetricsServiceRequest = match request.header("content-type") {
        Some("application/json") => serde_json::from_slice(&body).unwrap(),
        _ => ExportMetricsServiceRequest::decode(&body[..]).unwrap(),
    };
    let scopes = request.resource_metrics.into_iter().flat_map(|resource| resource.scope_metrics);
    match scopes.flat_map(|scope| scope.metrics).find(|metric| metric.name == "size")?.data? {
        Data::Histogram(mut histogram) => histogram.data_points.pop(),
        _ => None,
    }
}

#[test]
fn otlp_falls_back_to_explicit_buckets_and_converts_queued_payloads() {
    for (json, gzip) in [(false, false), (false, true), (true, false)] {
        let node = Node::new();
        let size = node.engine.registry().metric("size", "Size.").label("a", "b");
        let size = size.buckets(Buckets::Fixed(&[10.0, 300.0])).histogram().unwrap();
        let is_up = Arc::new(AtomicBool::new(false));
        let up = is_up.clone();
        // The handler reads the request from its own server, which is stored here once it exists.
        let server_cell = Arc::new(std::sync::OnceLock::<std::sync::Weak<FakeServer>>::new());
        let this_server = server_cell.clone();
        let server = Arc::new(FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
            let Some(server) = this_server.wait().upgrade() else { return };
            match explicit_point(&server.requests()[number]) {
                _ if !up.load(Ordering::SeqCst) => {
                    send_text(stream, "HTTP/1.1 503 Starting\r\n\r\n")
                }
                None => {
                    send_text(stream, "HTTP/1.1 500 Error\r\n\r\nnative histograms are disabled")
                }
                Some(_) => send_text(stream, OK),
            }
        }));
        server_cell.set(Arc::downgrade(&server)).unwrap();
        let pusher =
            start(&node, with_short_delays(Target::otlp(server.url()).json(json).gzip(gzip)));
        for value in [0, 100] {
            size.record(value);
            node.step(&pusher);
        }
        is_up.store(true, Ordering::SeqCst);
        wait_until("the queued payloads", || pusher.status()[0].sent == 2);
        for value in [10, 11, 300, 5_000] {
            size.record(value);
        }
        node.step(&pusher);
        wait_until("the next payload", || pusher.status()[0].sent == 3);

        let points: Vec<_> = server.requests().iter().filter_map(explicit_point).collect();
        let counts: Vec<_> = points.iter().map(|point| point.bucket_counts.clone()).collect();
        assert_eq!(counts, [[1, 0, 0], [1, 1, 0], [2, 3, 1]], "json: {json}");
        let last = &points[2];
        assert_eq!(last.explicit_bounds, [10.0, 300.0]);
        assert_eq!(
            (last.count, last.sum, last.min, last.max),
            (6, Some(5_421.0), Some(0.0), Some(5_000.0))
        );
        assert_eq!((&*last.attributes[0].key, pusher.status()[0].dropped), ("a", 0));
    }
}
