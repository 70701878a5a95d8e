//! OpenMetrics output, compared byte for byte and checked by the reference library's strict parser.

mod parser;

use parser::{Parsed, parse};
use std::time::Duration;
use tachometer::{
    Buckets, Encoder, Engine, Kind, ManualClock, OpenMetricsEncoder, Registry, StateSet,
    SummarySettings, Unit, Value, labels,
};
use test_support::{manual_engine, manual_engine_with_clock};

const START: Duration = Duration::from_millis(1_700_000_000_250);

/// A label value with every character that OpenMetrics or another format must escape.
const SPECIAL_CHARS: &str =
    "a \"quoted\" back\\slash, a\nline, # {x=\"1\"} 2 3, }, tab\t, \r and ünïcödé";

labels! {
    /// The role of a node.
    enum Role("role") { Follower = "follower", Leader = "leader", Odd = "odd \"one\"\\" }
}

fn render_openmetrics(engine: &Engine) -> String {
    String::from_utf8(OpenMetricsEncoder::new().created(true).to_vec(&engine.refresh())).unwrap()
}

#[test]
fn each_metric_type_is_written_as_expected_byte_for_byte() {
    let registry = Registry::new();
    registry.counter("a_total", "A count, \"quoted\", back\\slash.").unwrap().add(3);
    registry.counter("b", "A counter without the suffix.").unwrap().add(4);
    let time = registry.metric("c_seconds_total", "Time.").unit(Unit::Nanoseconds).label("x", "1");
    time.counter().unwrap().add(1_500_000_000);
    let size = registry.metric("d_bytes", "Sizes.").unit(Unit::Bytes);
    let size = size.buckets(Buckets::Fixed(&[1.0, 1e6])).histogram().unwrap();
    size.record(1);
    size.record_with_exemplar(70, [0xAB; 16], [0x01; 8]);
    size.record_with_exemplar(5_000_000, [0xCD; 16], [0x02; 8]);
    registry.metric("e_ratio", "").unit(Unit::Ratio).gauge().unwrap().set(0.25);
    registry.up_down_counter("f", "Up and down.").unwrap().add(-2);
    registry.info("g_info", "About it.", [("version", "1.2")]).unwrap();
    let role: StateSet<Role> = registry.state_set("h", "A state.").unwrap();
    role.set(Role::Leader);
    let clock = ManualClock::at(START);
    let engine = manual_engine_with_clock(&registry, &clock);
    let expected = r##"# TYPE a counter
# HELP a A count, \"quoted\", back\\slash.
a_total 3
a_created 1700000000.25
# TYPE b unknown
# HELP b A counter without the suffix.
b 4
# TYPE c_seconds counter
# UNIT c_seconds seconds
# HELP c_seconds Time.
c_seconds_total{x="1"} 1.5
c_seconds_created{x="1"} 1700000000.25
# TYPE d_bytes histogram
# UNIT d_bytes bytes
# HELP d_bytes Sizes.
d_bytes_bucket{le="1.0"} 1
d_bytes_bucket{le="1e+06"} 2 # {trace_id="abababababababababababababababab",span_id="0101010101010101"} 70 1700000000.25
d_bytes_bucket{le="+Inf"} 3 # {trace_id="cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd",span_id="0202020202020202"} 5000000 1700000000.25
d_bytes_count 3
d_bytes_sum 5000071
d_bytes_created 1700000000.25
# TYPE e_ratio gauge
# UNIT e_ratio ratio
e_ratio 0.25
# TYPE f gauge
# HELP f Up and down.
f -2
# TYPE g info
# HELP g About it.
g_info{version="1.2"} 1
# TYPE h stateset
# HELP h A state.
h{h="follower"} 0
h{h="leader"} 1
h{h="odd \"one\"\\"} 0
# EOF
"##;
    assert_eq!(render_openmetrics(&engine), expected);
    // By default, there are no `_created` lines.
    let actual = OpenMetricsEncoder::new().to_vec(&engine.refresh());
    let expected_without_created: String =
        expected.split_inclusive('\n').filter(|line| !line.contains("_created")).collect();
    assert_eq!(String::from_utf8(actual).unwrap(), expected_without_created);
    // Streaming gives the same output, both before and after the encoder has filled its cache.
    let mut encoder = OpenMetricsEncoder::new().created(true);
    let (mut buffer, mut out) = (Vec::new(), Vec::new());
    for _ in 0..2 {
        out.clear();
        encoder.write(&engine.refresh(), &mut buffer, &mut out).unwrap();
        assert_eq!(String::from_utf8_lossy(&out), expected);
    }
    // The Prometheus text format has no state set or info type, so it uses gauges.
    let text = test_support::render_text(&engine);
    for line in ["# TYPE h gauge", "h{h=\"leader\"} 1", "# TYPE g_info gauge", "b 4"] {
        assert!(text.lines().any(|other| other == line), "{line} in the Prometheus text:\n{text}");
    }
}

#[test]
fn a_bucket_shows_the_latest_of_its_exemplars() {
    let registry = Registry::new();
    let histogram = registry.metric("h", "Values.").buckets(Buckets::Fixed(&[10.0, 1_000.0]));
    let histogram = histogram.histogram().unwrap();
    let clock = ManualClock::at(START);
    let engine = manual_engine_with_clock(&registry, &clock);
    histogram.record_with_exemplar(900, [1; 16], [1; 8]);
    engine.refresh();
    clock.advance(Duration::from_secs(1));
    histogram.record_with_exemplar(20, [2; 16], [2; 8]);
    histogram.record_with_exemplar(10, [3; 16], [3; 8]);
    let body = render_openmetrics(&engine);
    let line = |le: &str| body.lines().find(|line| line.contains(le)).unwrap().to_owned();
    assert!(line("le=\"10.0\"").ends_with("\"} 10 1700000001.25"), "{body}");
    assert!(line("le=\"1000.0\"").ends_with("\"} 20 1700000001.25"), "{body}");
    assert!(!line("le=\"+Inf\"").contains('#'), "{body}");
}

#[test]
fn samples_keep_their_names_when_a_type_would_reserve_them() {
    let registry = Registry::new();
    let job = registry.metric("job", "").buckets(Buckets::Fixed(&[])).histogram().unwrap();
    job.record_with_exemplar(5, [1; 16], [1; 8]);
    registry.counter("task_total", "").unwrap().add(1);
    for name in ["job_created", "tachometer_rejected_records", "task_created"] {
        registry.gauge(name, "").unwrap().set(2.0);
    }
    let expected = r#"# TYPE job_bucket unknown
job_bucket{le="+Inf"} 1
# TYPE job_count unknown
job_count 1
# TYPE job_sum unknown
job_sum 5
# TYPE job_created gauge
job_created 2
# TYPE tachometer_rejected_records gauge
tachometer_rejected_records 2
# TYPE task_created gauge
task_created 2
# TYPE task_total unknown
task_total 1
# EOF
"#;
    assert_eq!(render_openmetrics(&manual_engine(&registry)), expected);
}

#[test]
#[ignore = "needs Python's prometheus_client"]
fn the_strict_parser_reads_float_metrics_with_any_values() {
    for (bound, value) in [(1.0, 0.5), (1.0, -0.5), (-1.0, 0.5), (1.0, f64::NAN)] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        registry.metric("spent_total", "").float_counter().unwrap().add(0.5);
        registry.metric("size", "").float_histogram(&[bound]).unwrap().record(value);
        registry.summary("wait", "", SummarySettings::new()).unwrap().record(value);
        let parsed = parse(render_openmetrics(&engine).as_bytes());
        // With a negative bound or an invalid sum, the histogram is split into `unknown` families.
        assert_eq!(parsed.families.contains_key("size"), bound > 0.0 && value > 0.0);
        assert_eq!(parsed.families["wait"].0, if value < 0.0 { "unknown" } else { "summary" });
    }
}

/// Returns a registry with every type, unusual labels, empty and full histograms, and conflicting
/// names.
fn registry_with_every_type() -> Registry {
    let registry = Registry::new();
    for (value, label) in [(1, SPECIAL_CHARS), (2, ""), (3, "plain")] {
        let counter = registry.metric("requests_total", "Requests\nin \\ two lines.");
        counter.label("odd", label).counter().unwrap().add(value);
        let gauge = registry.metric("level", "Levels.").label("odd", label).gauge().unwrap();
        gauge.set([f64::NAN, f64::NEG_INFINITY, 1e300][value as usize - 1]);
        let histogram = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
        let histogram = histogram.label("odd", label).histogram().unwrap();
        for at in 1_u64..value * 20 {
            let trace = u128::from(at) << 64 | 7;
            histogram.record_with_exemplar(1_u64 << at, trace.to_be_bytes(), at.to_be_bytes());
        }
        let set = registry.metric("role", "Role.").label("node", label);
        let set: StateSet<Role> = set.state_set().unwrap();
        set.set([Role::Follower, Role::Leader, Role::Odd][value as usize - 1]);
        let info = registry.metric("build_info", "Build.").label("odd", label);
        info.info().unwrap();
    }
    registry.metric("busy_seconds_total", "").unit(Unit::Nanoseconds).counter().unwrap().add(1);
    registry.up_down_counter("balance", "Up and down.").unwrap().add(-5);
    registry.histogram("empty", "Nothing.").unwrap();
    // These names are distinct in the registry, but conflict in OpenMetrics.
    for name in ["x_total", "x", "x_created", "y_total", "wait_seconds_total", "_total"] {
        registry.counter(name, "A counter.").unwrap().add(9);
    }
    registry.histogram("job", "A histogram.").unwrap().record(1);
    for name in ["y", "job_created", "build", "role_value", "tachometer_rejected_records"] {
        registry.gauge(name, "A gauge.").unwrap().set(8.0);
    }
    registry
}

#[test]
#[ignore = "needs Python's prometheus_client"]
fn the_strict_parser_reads_every_number() {
    let registry = registry_with_every_type();
    let engine = manual_engine(&registry);
    engine.refresh();
    let now = engine.refresh();
    let body = OpenMetricsEncoder::new().created(true).to_vec(&now);
    let parsed = parse(&body);
    for series in now.series() {
        check_series(&parsed, &series, &String::from_utf8_lossy(&body));
    }
    let exemplars = parsed.samples.values().filter(|sample| sample.exemplar.is_some()).count();
    assert!(exemplars > 20, "{exemplars} exemplars on the page");
    for (name, kind, unit) in [
        ("requests", "counter", ""),
        ("x", "unknown", ""),
        ("x_total", "unknown", ""),
        ("y_total", "unknown", ""),
        ("wait_seconds", "histogram", "seconds"),
        ("wait_seconds_total", "unknown", ""),
        ("busy_seconds", "counter", "seconds"),
        ("job_bucket", "unknown", ""),
        ("job_created", "gauge", ""),
        ("role", "stateset", ""),
        ("balance", "gauge", ""),
        ("build_info", "unknown", ""),
    ] {
        let found = parsed.families.get(name).map(|(kind, unit)| (kind.as_str(), unit.as_str()));
        assert_eq!(found, Some((kind, unit)), "{name}");
    }
}

#[test]
#[ignore = "needs Python's prometheus_client"]
fn the_strict_parser_reads_the_self_monitoring_metrics() {
    let registry = Registry::new();
    let engine = test_support::manual_engine_with_own_metrics(&registry);
    engine.refresh();
    let parsed = parse(render_openmetrics(&engine).as_bytes());
    assert_eq!(parsed.families["tachometer"].0, "info");
    assert_eq!(parsed.families["tachometer_cut_wait_seconds"].1, "seconds");
}

/// Asserts that a series appears under its registered name, with the right value.
fn check_series(parsed: &Parsed, series: &tachometer::SeriesView<'_>, body: &str) {
    let definition = series.definition;
    let value = |suffix: &str| {
        let key = (format!("{}{suffix}", definition.name), parser::labels(series.labels));
        let found = parsed.samples.get(&key);
        found.unwrap_or_else(|| panic!("{definition} {:?} is not on\n{body}", series.labels)).value
    };
    let divisor = definition.unit.divisor() as f64;
    match series.value {
        Value::Counter(count) => assert_eq!(value(""), count as f64 / divisor),
        Value::UpDownCounter(count) => assert_eq!(value(""), count as f64 / divisor),
        Value::Gauge(level) => {
            let parsed_value = value("");
            assert!(
                parsed_value == level || parsed_value.is_nan() && level.is_nan(),
                "{definition}"
            );
        }
        Value::Histogram(histogram) => {
            assert_eq!(definition.kind, Kind::Histogram);
            assert_eq!(value("_count"), histogram.count() as f64);
            let (parsed_value, sum) = (value("_sum"), histogram.sum_exported());
            assert!((parsed_value - sum).abs() <= 1e-12 * sum, "{parsed_value}, not {sum}");
            if parsed.families.contains_key(&definition.name) {
                assert_eq!(value("_created"), series.created.as_secs_f64());
            }
        }
        _ => panic!("{definition}"),
    }
}
