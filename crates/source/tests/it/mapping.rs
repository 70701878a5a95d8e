//! Tests of JSON mappings and their errors.

use tachometer::source::{Mapping, MetricMapping, SampleKind, SampleValue};

/// Applies `metric` to `json`, and formats each series as its labels and value.
fn apply_mapping(metric: MetricMapping, json: &str) -> Result<Vec<String>, String> {
    let mapping = Mapping::new([metric]).map_err(|error| error.to_string())?;
    let samples = mapping.read(json.as_bytes()).map_err(|error| error.to_string())?;
    let series = samples.families.iter().flat_map(|family| &family.series);
    let formatted = series.map(|sample| {
        let labels = sample.labels.iter().map(|(name, value)| format!("{name}={value} "));
        let value = match &sample.value {
            SampleValue::Number(value) => value.to_string(),
            SampleValue::Classic(h) => format!("{} {:?} {:?}", h.count, h.sum, h.buckets),
            SampleValue::Summary(s) => format!("{:?} {:?} {:?}", s.count, s.sum, s.quantiles),
            other => format!("{other:?}"),
        };
        labels.collect::<String>() + &value
    });
    Ok(formatted.collect())
}

fn gauge(path: &str) -> MetricMapping {
    MetricMapping::new("x", SampleKind::Gauge, path)
}

#[test]
fn paths_select_values_and_labels() {
    let json = r#"{"zone":"b","nodes":[{"id":"n1","cpu":"0.5"},{"id":7,"cpu":true},{"cpu":null},{"cpu":2}]}"#;
    let metric = gauge("nodes[*].cpu").label("k", "v").label_path("id", "nodes[*].id");
    let metric = metric.label_path("zone", "zone").label_path("at", "nodes[*]").scale(2.0);
    let series = apply_mapping(metric, json).unwrap();
    // `true` is read as 1, and `null` yields no series. Each value is then scaled by 2.
    assert_eq!(series, ["at=0 id=n1 k=v zone=b 1", "at=1 id=7 k=v zone=b 2", "at=3 k=v zone=b 4"]);
    let by_name = gauge("by.*.rtt").label_path("peer", "by.*");
    let json = r#"{"by":{"a":{"rtt":1},"b":{"rtt":2}}}"#;
    assert_eq!(apply_mapping(by_name, json).unwrap(), ["peer=a 1", "peer=b 2"]);
}

#[test]
fn distributions_accept_several_json_shapes() {
    let read_as = |kind, json: &str| {
        apply_mapping(MetricMapping::new("x", kind, "d").scale(0.5), json).unwrap()
    };
    for buckets in [
        r#"{"1":3,"+Inf":4}"#,
        "[[1,3],[\"+Inf\",4]]",
        r#"[{"le":1,"count":3},{"le":"+Inf","count":4}]"#,
        "[[1,3]]",
    ] {
        let json = format!(r#"{{"d":{{"count":4,"sum":6,"buckets":{buckets}}}}}"#);
        // The count, the sum and the buckets. The scale halves the sum and the bounds.
        assert_eq!(
            read_as(SampleKind::Histogram, &json),
            ["4 Some(3.0) [(0.5, 3.0), (inf, 4.0)]"],
            "{buckets}"
        );
    }
    let json = r#"{"d":{"quantiles":{"0.99":8,"0.5":2}}}"#;
    assert_eq!(read_as(SampleKind::Summary, json), ["None None [(0.5, 1.0), (0.99, 4.0)]"]);
}

#[test]
fn mapping_errors_name_the_path() {
    for (path, json, expected) in [
        ("a.b", r#"{"a":{}}"#, "a.b: the value for"),
        ("a[*].b", r#"{"a":[{"b":1},{"b":"x"}]}"#, "a[1].b: expected a number, found \"x\""),
        ("a", r#"{"a":[]}"#, "a: expected a number, found a list"),
        ("by.*.x", r#"{"by":{"a.b":{"x":[]}}}"#, "by[\"a.b\"].x: expected"),
        ("a.x", r#"{"a":[1]}"#, "a.x: the value for"),
        ("a[0]", r#"{"a":{}}"#, "a[0]: the value for"),
        ("a", "{\"a\":\n x}", "line 2: column 2: invalid JSON"),
        ("a..b", "{}", "a name"),
    ] {
        let error = apply_mapping(gauge(path), json).unwrap_err();
        assert!(error.contains(expected), "{path}: {error}");
    }
    assert_eq!(
        apply_mapping(gauge("a.b").optional(true), r#"{"a":{}}"#).unwrap(),
        Vec::<String>::new()
    );
    assert_eq!(apply_mapping(gauge("a[*].b"), r#"{"a":[]}"#).unwrap(), Vec::<String>::new());
    let histogram = |json| {
        apply_mapping(MetricMapping::new("x", SampleKind::Histogram, "a"), json).unwrap_err()
    };
    assert!(histogram(r#"{"a":{"buckets":[1]}}"#).contains("a.buckets[0]"));
    assert!(histogram(r#"{"a":{"buckets":{"x":1}}}"#).contains("a.buckets[\"x\"]"));
    assert!(histogram(r#"{"a":3}"#).contains("expected an object"));
    let error = |metric: MetricMapping| apply_mapping(metric, "{}").unwrap_err();
    assert!(error(gauge("a[*].b").label_path("c", "x[*].c")).contains("up to its last [*]"));
    assert!(error(gauge("a").label("c", "1").label_path("c", "c")).contains("twice"));
    assert!(error(gauge("a").scale(f64::NAN)).contains("scale"));
    assert!(error(MetricMapping::new("a b", SampleKind::Gauge, "a")).contains("a b"));
    assert!(Mapping::new([]).is_err());
}
