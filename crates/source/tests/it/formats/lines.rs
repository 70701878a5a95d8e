//! Tests of individual lines in the text formats.

use tachometer::source::{PageFormat, Sample, Samples};

/// Parses a single OpenMetrics line into its metric name and sample.
fn try_parse(text: &str) -> Result<(String, Sample), String> {
    let exposition = format!("{text}\n# EOF\n");
    let samples = Samples::parse(PageFormat::OpenMetrics, exposition.as_bytes());
    let mut families = samples.map_err(|error| error.to_string())?.families;
    let mut family = families.pop().expect("a family");
    Ok((family.name, family.series.pop().expect("a sample")))
}

fn parse(text: &str) -> (String, Sample) {
    try_parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

#[test]
fn accepts_lines_that_prometheus_accepts() {
    for (text, name, labels, value) in [
        ("up 1", "up", &[][..], 1.0),
        ("a:b{} -2.5e3", "a:b", &[], -2500.0),
        ("up{b=\"2\",a=\"1\",} +Inf", "up", &[("a", "1"), ("b", "2")], f64::INFINITY),
        ("up\t{ a = \"x\\\"\\\\\\ny\" } 3 ", "up", &[("a", "x\"\\\ny")], 3.0),
        ("up {a=\"\"} 0", "up", &[], 0.0),
        ("{\"http.requests\",\"a b\"=\"ü\"} 4", "http.requests", &[("a b", "ü")], 4.0),
        ("up{a=\"\\x\"} 1 # {trace_id=\"a\"} 0.5 12.5", "up", &[("a", "\\x")], 1.0),
    ] {
        let (found_name, sample) = parse(text);
        let found: Vec<_> = sample.labels.iter().map(|(k, v)| (&**k, &**v)).collect();
        let found = (&*found_name, &found[..], sample.as_number());
        assert_eq!(found, (name, labels, Some(value)), "{text}");
    }
    assert!(parse("up NaN").1.as_number().unwrap().is_nan());
    // OpenMetrics timestamps are in seconds, and those of the text format are in milliseconds.
    assert_eq!(parse("up 1 1700000000.5").1.time_ms, Some(1_700_000_000_500));
    let text = Samples::parse(PageFormat::Text, b"up 1 1700000000500\n").unwrap();
    assert_eq!(text.families[0].series[0].time_ms, Some(1_700_000_000_500));
}

#[test]
fn invalid_lines_have_descriptive_errors() {
    for (text, expected) in [
        ("{} 1", "a metric name"),
        ("1up 1", "a metric name"),
        ("up", "the end of the line"),
        ("up one", "\"one\""),
        ("up 1 2x", "a time"),
        ("up 1 2 3", "the end of the line, found \"3\""),
        ("up{a=\"b} 1", "is not closed"),
        ("up{a=b} 1", "'\"' after a="),
        ("up{a} 1", "'=' after label"),
        ("up{a=\"1\" b=\"2\"} 1", "',' or '}'"),
        ("up{a=\"1\",a=\"2\"} 1", "twice"),
        ("up{=\"1\"} 1", "a label or '}'"),
        ("up{\"x\",a=\"1\"} 1", "'=' after label"),
        ("up 1 # x", "exemplar"),
        ("up 1 # {a=\"b\"}", "expected a value"),
        ("up 1e", "a number"),
        ("up in_f", "a number"),
        ("up{a=\"{,}# 7\"} 0x", "a number"),
    ] {
        let error = try_parse(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}
