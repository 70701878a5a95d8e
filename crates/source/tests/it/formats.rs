//! Tests of every format: round trips through the encoders, output of other exporters, and parse
//! errors.

mod lines;

use proptest::prelude::*;
use tachometer::source::{PageFormat, SampleKind, SampleValue, Samples, SourceError};
use tachometer::{
    Encoder, JsonEncoder, OpenMetricsEncoder, ProtobufEncoder, Registry, Snapshot, TextEncoder,
    Unit, Value,
};
use test_support::manual_engine;
use test_support::servers::{EDGE_CASE_LABEL_VALUES, edge_case_registry};

const FORMATS: [PageFormat; 4] =
    [PageFormat::Text, PageFormat::OpenMetrics, PageFormat::Protobuf, PageFormat::Json];

fn encode(format: PageFormat, snapshot: &Snapshot) -> Vec<u8> {
    match format {
        PageFormat::Text => TextEncoder::new().to_vec(snapshot),
        PageFormat::OpenMetrics => OpenMetricsEncoder::new().to_vec(snapshot),
        PageFormat::Protobuf => ProtobufEncoder::new().to_vec(snapshot),
        PageFormat::Json => JsonEncoder::new().to_vec(snapshot),
        other => panic!("{other:?}"),
    }
}

fn is_same(left: f64, right: f64) -> bool {
    left == right || (left.is_nan() && right.is_nan())
}

/// Compares with a tolerance, because dividing and parsing a decimal can differ in the last digit.
fn is_close(left: f64, right: f64) -> bool {
    is_same(left, right) || (left - right).abs() <= 4.0 * f64::EPSILON * left.abs()
}

/// Asserts that encoding and parsing `snapshot` yields exactly its series and values.
fn assert_round_trip(format: PageFormat, snapshot: &Snapshot) {
    let exposition = encode(format, snapshot);
    let samples = Samples::parse(format, &exposition).unwrap_or_else(|error| {
        panic!("{format:?}: {error}\n{}", String::from_utf8_lossy(&exposition))
    });
    let mut expected_series = 0;
    for series in snapshot.series() {
        let name = &series.definition.name;
        let labels: Vec<(&str, &str)> =
            series.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        expected_series += 1;
        let families = samples.families.iter().filter(|family| family.name == *name);
        let found =
            families.flat_map(|family| family.series.iter().map(move |sample| (family, sample)));
        let mut found = found.filter(|(_, sample)| {
            let sample_labels = sample.labels.iter().map(|(k, v)| (k.as_str(), v.as_str()));
            sample_labels.eq(labels.iter().copied())
        });
        let (family, sample) =
            found.next().unwrap_or_else(|| panic!("{format:?}: {name} {labels:?}"));
        assert!(found.next().is_none(), "{format:?}: {name} {labels:?} twice");
        assert_eq!(family.help, series.definition.help, "{name}");
        let divisor = series.definition.unit.divisor() as f64;
        match (series.value, &sample.value) {
            (Value::Counter(count), SampleValue::Number(value)) => {
                // OpenMetrics requires the `_total` suffix on counters, so a counter without it is
                // encoded with an unknown type.
                let is_typed = format != PageFormat::OpenMetrics || name.ends_with("_total");
                let kind = if is_typed { SampleKind::Counter } else { SampleKind::Unknown };
                assert_eq!(family.kind, kind, "{name}");
                assert!(is_close(count as f64 / divisor, *value), "{format:?}: {name} {value}");
            }
            (Value::UpDownCounter(count), SampleValue::Number(value)) => {
                assert_eq!(family.kind, SampleKind::Gauge, "{name}");
                assert!(is_same(count as f64, *value), "{format:?}: {name} {value}");
            }
            (Value::Gauge(recorded), SampleValue::Number(value)) => {
                assert!(
                    is_same(recorded / divisor, *value),
                    "{format:?}: {name} {recorded} {value}"
                );
            }
            (Value::Histogram(recorded), SampleValue::Hdr(read)) => assert_eq!(**recorded, **read),
            (Value::Histogram(recorded), SampleValue::Classic(read)) => {
                assert_ne!(format, PageFormat::Json);
                assert_eq!(recorded.count() as f64, read.count);
                assert!(is_close(recorded.sum_exported(), read.sum.unwrap()), "{name}");
                assert_eq!(read.buckets.last(), Some(&(f64::INFINITY, read.count)), "{name}");
                assert!(read.buckets.is_sorted(), "{name}");
            }
            (Value::Histogram(recorded), SampleValue::Native(read)) => {
                assert_eq!((format, recorded.count() as f64), (PageFormat::Protobuf, read.count));
                let buckets = read.positive.iter().map(|bucket| bucket.1).sum::<f64>();
                assert_eq!(buckets + read.zero_count, read.count, "{name}");
                assert_eq!(read.classic.last(), Some(&(f64::INFINITY, read.count)), "{name}");
            }
            other => panic!("{format:?}: {name}: {other:?}"),
        }
    }
    assert_eq!(samples.len(), expected_series, "{format:?}");
}

#[test]
fn encoder_output_round_trips() {
    let registry = edge_case_registry();
    registry.info("build_info", "Built.", [("version", "1.2 \"beta\"\n")]).unwrap();
    let engine = manual_engine(&registry);
    let snapshot = engine.refresh();
    for format in FORMATS {
        assert_round_trip(format, &snapshot);
    }
    assert_round_trip(PageFormat::Text, &manual_engine(&Registry::new()).refresh());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn arbitrary_values_round_trip(
        counts in prop::collection::vec((any::<u64>(), any::<i64>(), any::<f64>()), 1..6),
        labels in prop::collection::vec((0..EDGE_CASE_LABEL_VALUES.len(), "[^\\x00]{0,6}"), 1..6),
        values in prop::collection::vec(any::<u64>(), 0..60),
    ) {
        let registry = Registry::new();
        for (index, (odd, text)) in labels.iter().enumerate() {
            let metric = |name: &str, help: &str| {
                let metric = registry.metric(name, help).label("odd", EDGE_CASE_LABEL_VALUES[*odd]);
                metric.label("at", index.to_string()).label("text", format!("x{text}"))
            };
            let (count, updown, gauge) = counts[index % counts.len()];
            metric("sent_total", "Help, \\ and \n \"more\".").counter().unwrap().add(count);
            metric("level", "").up_down_counter().unwrap().add(updown);
            metric("ratio_of", "A ratio.").gauge().unwrap().set(gauge);
            let wait = metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
            let wait = wait.histogram().unwrap();
            for value in &values {
                // The shift spreads the values over all magnitudes.
                wait.record(value >> (value % 64));
            }
        }
        let engine = manual_engine(&registry);
        let snapshot = engine.refresh();
        for format in FORMATS {
            assert_round_trip(format, &snapshot);
        }
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        for format in FORMATS {
            let _ = Samples::parse(format, &bytes);
        }
    }
}

fn parse_text(exposition: &str) -> Result<Samples, SourceError> {
    Samples::parse(PageFormat::Text, exposition.as_bytes())
}

fn parse_open_metrics(exposition: &str) -> Result<Samples, SourceError> {
    Samples::parse(PageFormat::OpenMetrics, exposition.as_bytes())
}

#[test]
fn third_party_output_is_parsed_like_prometheus() {
    // The input has an untyped sample, no help, unordered histogram parts and a missing count.
    let exposition = "\
        # a comment\n#\n# NOTE nothing\n\n\
        requests_total 3\n\
        # TYPE wait histogram\n\
        wait_sum{a=\"b\"} 5\nwait_bucket{a=\"b\",le=\"2\"} 3\nwait_bucket{le=\"1\",a=\"b\"} 1\n\
        wait_bucket{a=\"b\",le=\"+Inf\"} 4 1700000000000\n\
        # TYPE rpc summary\r\n\
        rpc{quantile=\"0.5\"} NaN\nrpc{quantile=\"0.9\"} 2\nrpc_count 7\n\
        # TYPE wait_bucket_size gauge\nwait_bucket_size 9\n\
        # TYPE late gauge\n\tlate\t-1e-3\t\n\
        # TYPE plain untyped\nplain{} +Inf\n\
        # TYPE go_info gauge\ngo_info{version=\"1\"} 1";
    let samples = parse_text(exposition).unwrap();
    let kinds: Vec<_> = samples.families.iter().map(|f| (f.name.as_str(), f.kind)).collect();
    assert_eq!(
        kinds,
        [
            ("requests_total", SampleKind::Unknown),
            ("wait", SampleKind::Histogram),
            ("rpc", SampleKind::Summary),
            ("wait_bucket_size", SampleKind::Gauge),
            ("late", SampleKind::Gauge),
            ("plain", SampleKind::Unknown),
            ("go_info", SampleKind::Gauge),
        ]
    );
    let SampleValue::Classic(wait) = &samples.get("wait", &[("a", "b")]).unwrap().value else {
        panic!("{samples:?}");
    };
    assert_eq!((wait.count, wait.sum), (4.0, Some(5.0)));
    assert_eq!(wait.buckets, [(1.0, 1.0), (2.0, 3.0), (f64::INFINITY, 4.0)]);
    let SampleValue::Summary(rpc) = &samples.get("rpc", &[]).unwrap().value else {
        panic!("{samples:?}");
    };
    assert_eq!((rpc.count, rpc.sum, rpc.quantiles.len()), (Some(7.0), None, 2));
    // The weight is the number of Prometheus series: one for `requests_total`, five for `wait`,
    // four for `rpc`, and one for each of the other four families.
    assert_eq!(samples.weight(), 1 + 5 + 4 + 4);
    // OpenMetrics adds family names without suffixes, `_created` samples and exemplars.
    let exposition = "\
        # TYPE sent counter\n# UNIT sent bytes\n# HELP sent Bytes \\\"sent\\\".\n\
        sent_total{a=\"b\"} 4 1700000000.25 # {trace_id=\"x\"} 1 1700000000\n\
        sent_created{a=\"b\"} 1600000000.5\n\
        # TYPE build info\nbuild_info{v=\"1\"} 1\n\
        # TYPE role stateset\nrole{role=\"leader\"} 1\nrole{role=\"follower\"} 0\n\
        # TYPE queue gaugehistogram\nqueue_bucket{le=\"+Inf\"} 2\nqueue_gcount 2\nqueue_gsum 3\n\
        # EOF\n";
    let samples = parse_open_metrics(exposition).unwrap();
    let sent = &samples.families[0];
    assert_eq!((&*sent.name, &*sent.unit, &*sent.help), ("sent_total", "bytes", "Bytes \"sent\"."));
    assert_eq!(sent.series[0].created, Some(1_600_000_000.5));
    assert_eq!(sent.series[0].time_ms, Some(1_700_000_000_250));
    assert_eq!(
        (&*samples.families[1].name, samples.families[1].kind),
        ("build_info", SampleKind::Info)
    );
    assert_eq!(samples.families[2].series.len(), 2);
    let SampleValue::Classic(queue) = &samples.get("queue", &[]).unwrap().value else {
        panic!("{samples:?}");
    };
    assert_eq!((queue.count, queue.sum), (2.0, Some(3.0)));
}

/// The expected families are those that Prometheus stores.
#[test]
fn type_lines_may_follow_samples_or_change_the_type() {
    let exposition = "a 1\nw_sum 2\nw_count 1\n# TYPE a counter\n# TYPE w histogram\n\
        # TYPE a gauge\na{b=\"c\"} 2.5\n# TYPE \"http requests\" counter\n{\"http requests\"} 3\n";
    let samples = parse_text(exposition).unwrap();
    let families = samples.families.iter();
    let families: Vec<_> = families.map(|family| (&*family.name, family.kind)).collect();
    let expected = [
        ("a", SampleKind::Counter),
        ("w", SampleKind::Histogram),
        ("a", SampleKind::Gauge),
        ("http requests", SampleKind::Counter),
    ];
    assert_eq!((families, samples.len()), (expected.to_vec(), 4));
}

/// Static files can come from editors that use other encodings and line endings.
#[test]
fn byte_order_marks_and_line_endings_are_accepted() {
    let exposition = "# TYPE a_total counter\r\na_total{city=\"Zürich\"} 1.5\r\n";
    let units: Vec<u16> = exposition.encode_utf16().collect();
    let bytes = |mark: &[u8], encode: fn(u16) -> [u8; 2]| {
        [mark, &units.iter().copied().flat_map(encode).collect::<Vec<u8>>()].concat()
    };
    for contents in [
        ["\u{feff}", exposition].concat().into_bytes(),
        bytes(b"\xff\xfe", u16::to_le_bytes),
        bytes(b"\xfe\xff", u16::to_be_bytes),
        exposition.trim_end().into(),
    ] {
        assert_eq!(Samples::parse(PageFormat::Text, &contents), parse_text(exposition));
    }
    assert_eq!(
        parse_text(exposition).unwrap().get("a_total", &[("city", "Zürich")]).unwrap().as_number(),
        Some(1.5)
    );
}

#[test]
fn lines_that_end_in_cr_alone_are_reported() {
    for exposition in [
        "# HELP a Jobs.\r# TYPE a gauge\ra 1\r",
        "# HELP a Jobs.\ra 1\r# EOF\r\n",
        "# TYPE a gauge\ra 1",
        "a 1\rb 2\r",
        "a{b=\"c\"} 1\r# EOF\r",
    ] {
        for format in [PageFormat::Text, PageFormat::OpenMetrics] {
            let error = Samples::parse(format, exposition.as_bytes()).unwrap_err().to_string();
            assert!(error.starts_with("line 1: the lines end in CR"), "{exposition:?}: {error}");
        }
    }
}

#[test]
fn a_help_text_and_a_label_value_may_contain_cr() {
    let parse = |text: &str| Samples::parse(PageFormat::Text, text.as_bytes()).unwrap();
    let samples = parse("# HELP a Jobs.\rb 2\na 1\n");
    assert_eq!((&*samples.families[0].help, samples.len()), ("Jobs.\rb 2", 1));
    assert!(parse("# HELP a Jobs.\rb 2\n# TYPE a gauge\n").is_empty());
    assert!(parse("# HELP a Jobs.\r\n").is_empty());
    assert!(parse("a{b=\"c\rd\"} 1\n").get("a", &[("b", "c\rd")]).is_some());
}

#[test]
fn parse_errors_name_the_line() {
    let error_of = |result: Result<Samples, SourceError>| match result.unwrap_err() {
        SourceError::Malformed { line: Some(line), reason } => (line, reason),
        other => panic!("{other}"),
    };
    for (exposition, expected_line, expected) in [
        ("a 1\n\nb", 3, "expected a value"),
        ("a 1\n# TYPE a counters\n", 2, "not a metric type"),
        ("a{b=\"c\",} 1\na{b=\"c\" 1\n", 2, "',' or '}'"),
        ("# TYPE a histogram\na_bucket{le=\"x\"} 1", 2, "le: expected a number"),
        ("# TYPE  \n", 1, "a metric name"),
        ("<html><body>Not found</body></html>", 1, "a metric name"),
    ] {
        let (line, reason) = error_of(parse_text(exposition));
        assert!(
            line == expected_line && reason.contains(expected),
            "{exposition}: {line} {reason}"
        );
    }
    let (line, reason) = error_of(Samples::parse(PageFormat::Text, b"a 1\nb{c=\"\xff\"} 1"));
    assert!(line == 2 && reason.contains("UTF-8"), "{reason}");
    let (line, reason) = error_of(parse_open_metrics("a 1\n"));
    assert!(line == 1 && reason.contains("cut off"), "{reason}");
    let (line, reason) = error_of(parse_open_metrics("# EOF\na 1\n"));
    assert!(line == 2 && reason.contains("after # EOF"), "{reason}");
    // Each input starts with the length of its protobuf message. The first message is too short,
    // the second has an empty name, and the third ends after the tag of its type field.
    for (bytes, expected) in [
        (&[5u8, 1][..], "remain"),
        (&[2, 0x0a, 0][..], "metric family 1: it has no name"),
        (&[4, 0x0a, 1, b'a', 0x18][..], "in the middle of a number"),
    ] {
        let error = Samples::parse(PageFormat::Protobuf, bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{bytes:?}: {error}");
    }
    assert!(Samples::parse(PageFormat::Json, b"{}").is_err());
}
