//! Series of a source that differ only in labels with an empty value are one series.

use crate::Fixture;
use tachometer::source::{PageFormat, Sample, SampleKind, SampleValue, Samples, from_fn};
use tachometer::{Encoder as _, JsonEncoder, JsonSnapshot};

#[test]
fn text_series_that_differ_in_empty_labels_are_summed() {
    let text = "\
        # TYPE calls_total counter\n\
        calls_total{user=\"\"} 1\ncalls_total{user=\"a\"} 2\ncalls_total 4\n\
        # TYPE wait histogram\n\
        wait_bucket{le=\"1\"} 1\nwait_bucket{le=\"+Inf\"} 2\nwait_sum 3\nwait_count 2\n\
        wait_bucket{user=\"\",le=\"1\"} 10\nwait_bucket{user=\"\",le=\"+Inf\"} 20\n\
        wait_sum{user=\"\"} 30\nwait_count{user=\"\"} 20\n";
    let samples = Samples::parse(PageFormat::Text, text.as_bytes()).unwrap();
    assert_eq!(samples.len(), 3);
    let calls = samples.get("calls_total", &[("user", "")]).unwrap();
    assert_eq!((calls.labels.len(), calls.as_number()), (0, Some(5.0)));
    let SampleValue::Classic(wait) = &samples.get("wait", &[]).unwrap().value else {
        panic!("{samples:?}");
    };
    assert_eq!((wait.count, wait.sum), (22.0, Some(33.0)));
    assert_eq!(wait.buckets, [(1.0, 11.0), (f64::INFINITY, 22.0)]);
}

#[test]
fn custom_source_sums_empty_label_variants_but_not_duplicates() {
    let fixture = Fixture::with_own_metrics();
    fixture.add(from_fn("s", |_| {
        let mut samples = Samples::new();
        samples.family("calls_total", SampleKind::Counter, "Calls.").series.extend([
            Sample::number([("user", "")], 1.0),
            Sample::number([], 2.0),
            Sample::number([("user", "")], 4.0),
        ]);
        Ok(samples)
    }));
    fixture.advance(0);
    let now = fixture.engine.refresh();
    // The first two samples are summed. The third repeats the first one's labels, and is left out.
    assert_eq!((now.select("calls_total", &[]).count(), now.counter("calls_total")), (1, Ok(3)));
    let left_out = now.counter_with("tachometer_source_left_out_total", &[("reason", "twice")]);
    assert_eq!(left_out, Ok(1));
}

#[test]
fn json_series_that_differ_in_empty_labels_are_summed() {
    let fixture = Fixture::new();
    for (user, value) in [("", 1), ("EMPTY", 2)] {
        let metric = |name| fixture.registry.metric(name, "Help.").label("user", user);
        metric("calls_total").counter().unwrap().add(value);
        metric("size").histogram().unwrap().record(value);
    }
    let json = String::from_utf8(JsonEncoder::new().to_vec(&fixture.engine.refresh())).unwrap();
    // A registry drops empty labels, so edit the JSON to imitate an old snapshot that has them.
    let json = json.replace("EMPTY", "");
    let snapshot = JsonSnapshot::parse(json.as_bytes()).unwrap();
    assert!(snapshot.families.iter().all(|family| family.series.len() == 2));
    let samples = Samples::parse(PageFormat::Json, json.as_bytes()).unwrap();
    assert_eq!(samples.len(), 2);
    assert_eq!(samples.get("calls_total", &[]).unwrap().as_number(), Some(3.0));
    assert_eq!(samples.get("size", &[]).unwrap().value.count(), Some(2.0));
}

#[test]
fn a_repeated_line_keeps_its_first_value() {
    let page = |value: u32| {
        [
            format!("level {value}\n"),
            format!("size_bucket{{le=\"+Inf\"}} {value}\nsize_sum {value}\nsize_count {value}\n"),
            format!("wait{{quantile=\"0.5\"}} {value}\nwait_sum {value}\nwait_count {value}\n"),
        ]
    };
    let headers = ["# TYPE level gauge\n", "# TYPE size histogram\n", "# TYPE wait summary\n"];
    let families = headers.into_iter().zip(page(1)).zip(page(2));
    let text: String =
        families.map(|((header, first), last)| [header, &first, &last].concat()).collect();
    let fixture = Fixture::with_own_metrics();
    fixture.add(from_fn("s", move |_| Samples::parse(PageFormat::Text, text.as_bytes())));
    fixture.advance(0);
    let exported = test_support::render_text(&fixture.engine);
    let is_polled =
        |line: &&str| ["level", "size", "wait"].iter().any(|name| line.starts_with(name));
    let lines: Vec<_> = exported.lines().filter(is_polled).collect();
    assert!(lines.len() == 7 && lines.iter().all(|line| line.ends_with(" 1")), "{lines:?}");
}
