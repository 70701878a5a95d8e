//! Float counters, float histograms and summaries in every format.

use serde_json::{Value as Json, json};
use std::sync::Arc;
use tachometer::{
    CsvEncoder, Encoder, FloatCounter, GraphiteEncoder, InfluxEncoder, JsonEncoder, JsonSnapshot,
    JsonValue, Kind, OpenMetricsEncoder, OtlpEncoder, ProtobufEncoder, Registry,
    RemoteWriteEncoder, RemoteWriteVersion, Snapshot, StatsdEncoder, SummarySettings, Temporality,
};
use tachometer_export::remote_write::downgrade;
use test_support::floats::{self, BOUNDS, Operation};
use test_support::random::Random;
use test_support::{manual_engine, protobuf};

fn text(mut encoder: impl Encoder, snapshot: &Snapshot) -> String {
    String::from_utf8(encoder.to_vec(snapshot)).unwrap()
}

/// Encodes the changes in `snapshot`, acknowledges them, and returns the lines.
fn send(encoder: &mut StatsdEncoder, snapshot: &Arc<Snapshot>) -> String {
    let lines = String::from_utf8(encoder.to_vec(snapshot)).unwrap();
    encoder.acknowledge(snapshot);
    lines
}

#[test]
#[ignore = "slow"]
fn every_format_delivers_the_recorded_values() {
    for seed in 0..24 {
        let mut random = Random::new(seed);
        // Half of the runs have negative values.
        let lowest = if seed % 2 == 0 { 0 } else { -12 };
        let operations = Vec::from_iter((0..50).map(|_| {
            let (key, quarters) = (random.below(3) as u8, random.below(60) as i8);
            match random.below(12) {
                0 | 1 => Operation::Add(key, quarters as u8),
                2..=5 => Operation::Observe(key, lowest + quarters),
                6 | 7 => Operation::Summarize(key, lowest + quarters),
                8 => Operation::Remove(key),
                _ => Operation::Send(random.below(3) > 0),
            }
        }));
        // `run` panics if any receiver disagrees with the recorded values.
        floats::run(BOUNDS[seed as usize % BOUNDS.len()], &operations, |_| {});
    }
}

#[test]
fn a_fractional_increase_does_not_resend_other_series() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let spent = registry
        .metric("spent_total", "")
        .keys(["shop"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    let mut exact = StatsdEncoder::new();
    let mut whole_counters = StatsdEncoder::new().whole_counters();
    let mut add = |shop: &str, value: f64| {
        spent.at(&[shop]).add(value);
        let snapshot = engine.refresh();
        [send(&mut exact, &snapshot), send(&mut whole_counters, &snapshot)]
    };
    assert_eq!(add("idle", 1e6), ["spent_total:1000000|c|#shop:idle\n"; 2]);
    assert_eq!(add("busy", 0.75), ["spent_total:0.75|c|#shop:busy\n", ""]);
    assert_eq!(
        add("busy", 0.5),
        ["spent_total:0.5|c|#shop:busy\n", "spent_total:1|c|#shop:busy\n"]
    );
}

#[test]
fn extremes_and_quantiles_cover_only_intervals_whose_values_are_all_known() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let size = registry.metric("size", "").float_histogram(&[10.0, 100.0]).unwrap();
    let mut otlp = OtlpEncoder::json().temporality(Temporality::Delta);
    let (mut statsd, mut graphite) = (StatsdEncoder::new(), GraphiteEncoder::new());
    graphite.prepare_for_push();
    // Records `values` in a new interval. Returns the OTLP point's bucket counts, sum, minimum and
    // maximum, then Graphite's maximum, and then the number of StatsD histogram lines.
    let mut record = |values: &[f64]| {
        for value in values.iter() {
            size.record(*value);
        }
        let snapshot = engine.refresh();
        let request: Json = serde_json::from_slice(&otlp.to_vec(&snapshot)).unwrap();
        otlp.commit();
        let metric = &request["resourceMetrics"][0]["scopeMetrics"][0]["metrics"][0];
        let point = &metric["histogram"]["dataPoints"][0];
        let point = json!([point["bucketCounts"], point["sum"], point["min"], point["max"]]);
        let graphite = String::from_utf8(graphite.to_vec(&snapshot)).unwrap();
        let max = graphite.lines().find_map(|line| line.strip_prefix("size.max "));
        let max = max.map(|rest| rest.split(' ').next().unwrap().parse::<f64>().unwrap());
        (point, max, send(&mut statsd, &snapshot).matches("|h").count())
    };
    assert_eq!(
        record(&[11.0, 11.0, 99.0]),
        (json!([["0", "3", "0"], 121.0, 11.0, 99.0]), Some(99.0), 2)
    );
    // HDR buckets cannot hold a negative value, so -1 is known only to be at most the bound 10.
    assert_eq!(record(&[-1.0, 50.0]), (json!([["1", "1", "0"], 49.0, null, null]), None, 0));
    let (point, max, lines) = record(&[20.0, 200.0]);
    assert_eq!((point, lines), (json!([["0", "1", "1"], 220.0, 20.0, 200.0]), 2));
    assert!((200.0..202.0).contains(&max.unwrap()), "{max:?}");
    assert_eq!(record(&[]), (json!([["0", "0", "0"], 0.0, null, null]), None, 0));
}

#[test]
fn a_non_finite_sum_is_omitted_by_formats_that_cannot_represent_it() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    registry.metric("size", "").float_histogram(&[1.0]).unwrap().record(f64::INFINITY);
    let snapshot = engine.refresh();
    assert_eq!(
        text(InfluxEncoder::new(), &snapshot),
        "size count=1i,le_1=0i 1700000000000000000\n"
    );
    assert!(!text(GraphiteEncoder::new(), &snapshot).contains("sum"));
    assert_eq!(text(StatsdEncoder::new(), &snapshot), "size_bucket:1|c|#le:+Inf\nsize_count:1|c\n");
    let csv = text(CsvEncoder::new().with_hdr(true), &snapshot);
    let rows = Vec::from_iter(csv.lines().skip(1).map(|row| row.split_once(',').unwrap().1));
    let expected =
        ["count,1", "sum,+Inf", "le_1,0"].map(|suffix| format!("size,histogram,,,{suffix}"));
    assert_eq!(rows, expected);
}

#[test]
fn openmetrics_uses_the_unknown_type_for_forbidden_values() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let size = registry.metric("size", "").float_histogram(&[1.0]).unwrap();
    let wait = registry.summary("wait", "", SummarySettings::new().quantiles(&[0.0])).unwrap();
    let mut encoder = OpenMetricsEncoder::new().created(true);
    let mut record = |value: f64| {
        size.record(value);
        wait.record(value);
        String::from_utf8(encoder.to_vec(&engine.refresh())).unwrap()
    };
    let typed = r#"# TYPE size histogram
size_bucket{le="1.0"} 1
size_bucket{le="+Inf"} 1
size_count 1
size_sum 0.5
size_created 1700000000
# TYPE wait summary
wait{quantile="0.0"} 0.5
wait_count 1
wait_sum 0.5
wait_created 1700000000
# EOF
"#;
    assert_eq!(record(0.5), typed);
    let untyped = r#"# TYPE size_bucket unknown
size_bucket{le="1.0"} 2
size_bucket{le="+Inf"} 2
# TYPE size_count unknown
size_count 2
# TYPE size_sum unknown
size_sum -1.5
# TYPE wait unknown
wait{quantile="0.0"} -2
# TYPE wait_count unknown
wait_count 2
# TYPE wait_sum gauge
wait_sum -1.5
# EOF
"#;
    assert_eq!(record(-2.0), untyped);
    assert!(record(4.0).starts_with("# TYPE size histogram\n"));
}

#[test]
fn a_summary_without_a_count_is_exported_as_gauges() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    registry.summary("wait", "", SummarySettings::new().quantiles(&[0.5])).unwrap().record(2.0);
    let subset = engine.refresh().filtered(|name, _| name != "wait_count");
    let families = protobuf::families(&ProtobufEncoder::new().to_vec(&subset)).unwrap();
    let gauges = families.iter().map(|family| (family.name.as_str(), family.metrics[0].gauge));
    assert_eq!(Vec::from_iter(gauges), [("wait", Some(2.0)), ("wait_sum", Some(2.0))]);
    for body in
        [text(OtlpEncoder::json(), &subset), text(OpenMetricsEncoder::new().created(true), &subset)]
    {
        assert!(!body.contains("summary") && body.matches("gauge").count() == 2, "{body}");
    }
}

#[test]
fn remote_write_describes_a_summary_once_after_falling_back() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    registry.summary("queue_count", "Queued.", SummarySettings::new()).unwrap().record(2.0);
    let mut encoder = RemoteWriteEncoder::new(RemoteWriteVersion::V2);
    let body = downgrade::convert_body(encoder.encode(&engine.refresh()).next().unwrap()).unwrap();
    let message = snap::raw::Decoder::new().decompress_vec(&body).unwrap();
    let metadata = protobuf::request_v1(&message).unwrap().metadata;
    // The metadata is the name, the type (5 is a summary), the help text and the unit.
    assert_eq!(metadata, [("queue_count".to_owned(), 5, "Queued.".to_owned(), String::new())]);
}

#[test]
fn json_round_trips_float_metrics_and_uses_version_2_only_for_them() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let version = |snapshot: &Snapshot| {
        serde_json::from_slice::<Json>(&JsonEncoder::new().to_vec(snapshot)).unwrap()["version"]
            .clone()
    };
    registry.counter("a_total", "").unwrap().add(1);
    registry.metric("b_total", "").float_counter().unwrap().add(0.1);
    let size = registry.metric("c", "").float_histogram(&[-1.0, 0.3]).unwrap();
    for value in [0.1, 0.2, -7.0] {
        size.record(value);
    }
    registry.summary("d", "", SummarySettings::new().quantiles(&[0.5])).unwrap();
    let snapshot = engine.refresh();
    for (name, expected) in [("a_total", 1), ("b_total", 2), ("c", 2), ("d", 2), ("d_count", 1)] {
        assert_eq!(version(&snapshot.filtered(|other, _| other == name)), expected, "{name}");
    }

    let body = text(JsonEncoder::new(), &snapshot);
    let parsed = JsonSnapshot::parse(body.as_bytes()).unwrap().families;
    let kinds = Vec::from_iter(parsed.iter().map(|family| family.kind));
    assert_eq!(kinds[1..4], [Kind::FloatCounter, Kind::FloatHistogram, Kind::Summary]);
    assert_eq!(parsed[1].series[0].value, JsonValue::FloatCounter(0.1));
    let histogram = snapshot.histogram("c").unwrap();
    assert_eq!(parsed[2].series[0].value, JsonValue::Histogram((*histogram).clone()));

    for (valid, invalid, error) in [
        ("[-1,0.3]", "[0.3,-1]", "bounds: a list of at most"),
        ("[-1,0.3]", "[-1,\"+Inf\"]", "bounds: a list of at most"),
        ("\"bounds\"", "\"other\"", "the field \"bounds\" is missing"),
        ("[1,3]", "[1]", "cumulative: expected 2 counts"),
        ("[1,3]", "[3,1]", "cumulative: the counts must not decrease"),
        ("[1,3]", "[1,4]", "exceed the total count of 3"),
        ("\"count\":3", "\"count\":\"18446744073709551615\"", "count: the value exceeds"),
    ] {
        let parse_error = JsonSnapshot::parse(body.replace(valid, invalid).as_bytes()).unwrap_err();
        assert!(parse_error.to_string().contains(error), "{parse_error}");
    }
}

/// Prometheus stores a quantile that it scrapes as `1.0`, and one that it is sent as it arrives.
#[test]
fn quantile_labels_are_canonical_in_openmetrics_and_remote_write() {
    let registry = Registry::new();
    let settings = SummarySettings::new().quantiles(&[0.0, 0.00001, 0.5, 1.0]);
    let summary = registry.summary("wait", "Wait.", settings).unwrap();
    summary.record(1.0);
    registry.metric("zone", "No summary.").label("quantile", "1").gauge().unwrap();
    let snapshot = manual_engine(&registry).refresh();
    let expected = ["0.0", "1e-05", "0.5", "1.0", "1"];

    let scraped = text(OpenMetricsEncoder::new().created(true), &snapshot);
    let labels = scraped.split("quantile=\"").skip(1).filter_map(|rest| rest.split('"').next());
    assert_eq!(Vec::from_iter(labels), expected);

    let mut encoder = RemoteWriteEncoder::new(RemoteWriteVersion::V1);
    let body = encoder.encode(&snapshot).next().unwrap();
    let message = snap::raw::Decoder::new().decompress_vec(body).unwrap();
    let sent = protobuf::request_v1(&message).unwrap().series;
    assert_eq!(Vec::from_iter(sent.iter().filter_map(|series| series.label("quantile"))), expected);
}
