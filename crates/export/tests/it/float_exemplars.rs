//! Each format exports the exemplars of a float histogram with the buckets that count them, and a
//! real Prometheus stores each of them once, without a warning.

use crate::exemplars_sent::{FEATURE_FLAG, decode_request, hex, now, post};
use opentelemetry_proto::tonic::metrics::v1::{exemplar, metric};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::RemoteWriteVersion::{V1, V2};
use tachometer::{
    Buckets, Encoder as _, Engine, FamilyOf, FloatHistogram, ManualClock, OpenMetricsEncoder,
    OtlpEncoder, ProtobufEncoder, Registry, RemoteWriteEncoder, RemoteWriteVersion, Snapshot,
};
use tachometer_engine::columns::{LabelSums, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::counting::allocations;
use test_support::http::client::Client;
use test_support::loopback::{wait, wait_until};
use test_support::otlp::oracle;
use test_support::prometheus::scrape_target::ScrapeTarget;
use test_support::prometheus::server::Prometheus;
use test_support::{manual_engine, manual_engine_with_clock, protobuf};

const INF: f64 = f64::INFINITY;
pub(crate) const TRACE: [u8; 16] = [0xAB; 16];
pub(crate) const SPAN: [u8; 8] = [0xCD; 8];

/// The bound of each exemplar's bucket, and the exemplar's value.
pub(crate) type Placed = Vec<(f64, f64)>;

pub(crate) fn in_openmetrics(snapshot: &Snapshot) -> Placed {
    let text = String::from_utf8(OpenMetricsEncoder::new().to_vec(snapshot)).unwrap();
    let labels = format!(r#" # {{trace_id="{}",span_id="{}"}} "#, hex(&TRACE), hex(&SPAN));
    let place = |(sample, exemplar): (&str, &str)| {
        let bound = sample.split_once("le=\"").unwrap().1.split('"').next().unwrap();
        (bound.parse().unwrap(), exemplar.split(' ').next().unwrap().parse().unwrap())
    };
    text.lines().filter_map(|line| line.split_once(&labels)).map(place).collect()
}

pub(crate) fn in_protobuf(snapshot: &Snapshot) -> Placed {
    let families = protobuf::families(&ProtobufEncoder::new().to_vec(snapshot)).unwrap();
    let exemplars = &families[0].metrics[0].histogram.as_ref().unwrap().classic_exemplars;
    exemplars.iter().map(|(bound, exemplar)| (*bound, exemplar.value)).collect()
}

pub(crate) fn in_remote_write(version: RemoteWriteVersion, snapshot: &Snapshot) -> Placed {
    let mut placed = Vec::new();
    RemoteWriteEncoder::new(version).classic_histograms(true).encode_messages(
        snapshot,
        |message| {
            for series in decode_request(version, message).series {
                for exemplar in &series.exemplars {
                    placed.push((series.label("le").unwrap().parse().unwrap(), exemplar.value));
                }
            }
        },
    );
    placed
}

/// OTLP has one list for a point, so a receiver finds the bucket from the value.
fn in_otlp(mut encoder: OtlpEncoder, snapshot: &Snapshot) -> Placed {
    let body = encoder.to_vec(snapshot);
    let request = oracle::decode(encoder.content_type(), &body);
    let data = &request.resource_metrics[0].scope_metrics[0].metrics[0].data;
    let Some(metric::Data::Histogram(histogram)) = data else { panic!("{data:?}") };
    let point = &histogram.data_points[0];
    let mut placed = Vec::new();
    for exemplar in &point.exemplars {
        assert_eq!((&exemplar.trace_id[..], &exemplar.span_id[..]), (&TRACE[..], &SPAN[..]));
        let value = match exemplar.value.unwrap() {
            exemplar::Value::AsDouble(value) => value,
            exemplar::Value::AsInt(value) => value as f64,
        };
        let bound = point.explicit_bounds.iter().find(|bound| value <= **bound);
        placed.push((bound.copied().unwrap_or(INF), value));
    }
    placed
}

#[test]
fn each_format_has_an_exemplar_in_the_bucket_that_counts_it() {
    /// The bounds, the value to record, and the expected exemplar.
    type Case<'a> = (&'a [f64], f64, &'a [(f64, f64)]);
    let cases: [Case<'_>; 13] = [
        (&[0.1, 1.0], 0.25, &[(1.0, 0.25)]),
        (&[0.1, 1.0], 0.1, &[(0.1, 0.1)]),
        (&[0.1, 1.0], 7.5, &[(INF, 7.5)]),
        (&[0.0, 1.0], 0.0, &[(0.0, 0.0)]),
        (&[-2.0, -1.0, 1.0], 0.0, &[(1.0, 0.0)]),
        // The nearest nanosecond is on the other side of the bound.
        (&[0.3, 1.0], 0.1 + 0.2, &[(1.0, 0.300_000_001)]),
        (&[5.0626e-6], 5.0626e-6, &[(5.0626e-6, 5.062e-6)]),
        (&[0.7 + 0.1], 0.7 + 0.1, &[(0.7 + 0.1, 0.799_999_999)]),
        // With such a large bound, the HDR buckets hold whole units.
        (&[1e3, 1e12], 1_000.25, &[(1e12, 1_001.0)]),
        // The HDR buckets cannot hold these values.
        (&[-1.0, 1.0], -0.5, &[]),
        (&[1.0], 1e-12, &[]),
        (&[1.0], 1e30, &[]),
        (&[1.0], f64::NAN, &[]),
    ];
    for (bounds, value, expected) in cases {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let wait = registry.metric("wait_seconds", "Waited.").float_histogram(bounds).unwrap();
        wait.record_with_exemplar(value, TRACE, SPAN);
        let now = engine.refresh();
        assert_eq!(now.histogram("wait_seconds").unwrap().count(), 1, "{value}");
        if let [(bound, _)] = expected {
            assert_eq!(wait.buckets().into_iter().find(|bucket| bucket.1 > 0), Some((*bound, 1)));
        }
        // OpenMetrics has no histogram with both a sum and a negative bound.
        if bounds[0] >= 0.0 {
            assert_eq!(in_openmetrics(&now), expected, "{value}");
        }
        assert_eq!(in_protobuf(&now), expected, "{value}");
        assert_eq!(in_remote_write(V1, &now), expected, "{value}");
        assert_eq!(in_remote_write(V2, &now), expected, "{value}");
        assert_eq!(in_otlp(OtlpEncoder::protobuf(), &now), expected, "{value}");
        // This decoder cannot read a NaN from JSON.
        if !value.is_nan() {
            assert_eq!(in_otlp(OtlpEncoder::json(), &now), expected, "{value}");
        }
    }
}

/// A family whose series can be exported separately or as their sum.
struct Peers {
    wait: FamilyOf<FloatHistogram, Vec<String>>,
    clock: ManualClock,
    engine: Engine,
    sums: Option<LabelSums>,
}

impl Peers {
    fn new(is_summed: bool) -> Peers {
        let (registry, clock) = (Registry::new(), ManualClock::at(now() - Duration::from_secs(60)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let wait = registry.metric("wait_seconds", "Waited.");
        let wait = wait
            .buckets(Buckets::computed(&[0.1, 0.25, 0.75, 2.5]))
            .keys(["peer"])
            .family_of::<FloatHistogram, Vec<String>>()
            .unwrap();
        let mut sum_over = SumOver::default();
        sum_over.add("peer", "*");
        let sums = is_summed.then(|| LabelSums::new(&engine.handle(), &sum_over));
        Peers { wait, clock, engine, sums }
    }

    /// Records a value for each peer, and returns the snapshot to export a second later.
    fn step(&mut self, values: &[(&str, f64)]) -> Arc<Snapshot> {
        for &(peer, value) in values {
            let peer = if self.sums.is_some() { peer } else { "a" };
            self.wait.at(&[peer]).record_with_exemplar(value, TRACE, SPAN);
        }
        self.clock.advance(Duration::from_secs(1));
        let snapshot = self.engine.refresh();
        self.sums.as_mut().map_or(snapshot.clone(), |sums| sums.combine(&snapshot))
    }
}

/// Higher buckets get their exemplars before lower ones. The last value replaces 0.7, which has the
/// same power of two but another bucket. That bucket must not return to the older 0.3.
const STEPS: [&[(&str, f64)]; 5] =
    [&[("a", 0.2), ("b", 5.0)], &[("b", 0.3)], &[], &[("a", 0.7), ("b", 0.05)], &[("a", 0.8)]];

#[test]
fn a_bucket_never_returns_to_an_older_exemplar() {
    for is_summed in [false, true] {
        let mut peers = Peers::new(is_summed);
        let mut expected = vec![(0.1, 0.05), (0.25, 0.2), (2.5, 0.8), (INF, 5.0)];
        if is_summed {
            expected.insert(2, (0.75, 0.7));
        }
        let snapshots = STEPS.map(|values| peers.step(values));
        assert_eq!(in_openmetrics(&snapshots[4]), expected);
    }
}

#[test]
fn recording_an_exemplar_does_not_allocate() {
    let mut peers = Peers::new(false);
    let wait = peers.wait.clone();
    peers.step(&[("a", 0.2)]);
    assert_eq!(allocations(|| wait.at(&["a"]).record_with_exemplar(1.5, TRACE, SPAN)), 0);
    let now = peers.step(&[]);
    let series = now.select("wait_seconds", &[]).next().unwrap();
    let values = series.exemplars().iter().map(|exemplar| exemplar.value);
    assert_eq!(Vec::from_iter(values), [200_000_000, 1_500_000_000]);
    let histogram = now.histogram("wait_seconds").unwrap();
    assert_eq!((histogram.count(), histogram.max()), (2, Some(1_500_000_000)));
}

fn in_prometheus(prometheus: &Prometheus) -> Placed {
    // The time range ends in the year 2100.
    let path = "/api/v1/query_exemplars?query=wait_seconds_bucket&start=0&end=4102444800";
    let response: serde_json::Value =
        serde_json::from_str(&Client::connect(prometheus.address()).get_until_close(path).body)
            .unwrap();
    let number = |text: &serde_json::Value| text.as_str().unwrap().parse::<f64>().unwrap();
    let mut placed = Vec::new();
    for series in response["data"].as_array().into_iter().flatten() {
        for exemplar in series["exemplars"].as_array().unwrap() {
            assert_eq!(exemplar["labels"]["trace_id"], hex(&TRACE));
            placed.push((number(&series["seriesLabels"]["le"]), number(&exemplar["value"])));
        }
    }
    placed.sort_by(|a, b| a.1.total_cmp(&b.1));
    placed
}

fn assert_has_stored_each_step(prometheus: &Prometheus) {
    let expected = [(0.1, 0.05), (0.25, 0.2), (0.75, 0.3), (0.75, 0.7), (2.5, 0.8), (INF, 5.0)];
    assert_eq!(in_prometheus(prometheus), expected);
    prometheus.assert_rejected_no_exemplar();
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_scrapes_each_exemplar_once() {
    for (is_protobuf, is_summed) in [(false, false), (true, false), (false, true)] {
        let mut peers = Peers::new(is_summed);
        let exported = Arc::new(Mutex::new(peers.step(&[])));
        let shared = exported.clone();
        let latest = move || shared.lock().unwrap().clone();
        let target = if is_protobuf {
            ScrapeTarget::start(ProtobufEncoder::new(), latest)
        } else {
            ScrapeTarget::start(OpenMetricsEncoder::new(), latest)
        };
        let prometheus = Prometheus::with_arguments(Some(target.address), &[FEATURE_FLAG]);
        let scrapes = || prometheus.query("sum_over_time(up[1h])").unwrap_or(0.0);
        let mut recorded = 0;
        for values in STEPS {
            *exported.lock().unwrap() = peers.step(values);
            recorded += values.len();
            wait(|| match in_prometheus(&prometheus) {
                stored if stored.len() >= recorded => Ok(()),
                stored => Err(format!("{stored:?} lacks one of {values:?}")),
            });
            // Further scrapes repeat the exemplars.
            let before = scrapes();
            wait_until("two more scrapes", || scrapes() >= before + 2.0);
        }
        assert_has_stored_each_step(&prometheus);
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_receives_each_exemplar_once() {
    for is_summed in [false, true] {
        let prometheus = Prometheus::with_arguments(None, &["--web.enable-remote-write-receiver"]);
        let (mut peers, mut encoder) =
            (Peers::new(is_summed), RemoteWriteEncoder::new(V1).classic_histograms(false));
        for values in STEPS {
            post(prometheus.address(), encoder.encode(&peers.step(values)));
        }
        assert_has_stored_each_step(&prometheus);
    }
}
