//! Sources whose processes have different filters.

use crate::Fixture;
use crate::set::settable_source;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::source::{PageFormat, PollSettings, Samples};
use tachometer::{History, Listener, ListenerBuilder, SummarySettings, Unit};

const FORMATS: [(PageFormat, &str); 4] = [
    (PageFormat::Json, "application/json"),
    (PageFormat::Text, "text/plain"),
    (PageFormat::OpenMetrics, "application/openmetrics-text"),
    (
        PageFormat::Protobuf,
        "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited",
    ),
];

type Format = (PageFormat, &'static str);

fn scrape(process: &Fixture, filter: ListenerBuilder, accept: &str) -> Vec<u8> {
    let responder = filter.responder(&process.engine).unwrap();
    responder.respond("GET", "/metrics", [("accept", accept.as_bytes())]).body().to_vec()
}

fn text(process: &Fixture, filter: ListenerBuilder, accept: &str) -> String {
    String::from_utf8(scrape(process, filter, accept)).unwrap()
}

fn unfiltered() -> ListenerBuilder {
    Listener::builder()
}

fn without_buckets() -> ListenerBuilder {
    Listener::builder().drop_series(["wait_seconds_bucket"])
}

/// Returns a process that has recorded `count` waits of 2 s.
fn process_with_waits(count: u64, has_float_histogram: bool) -> Fixture {
    let process = Fixture::new();
    let waits = process.registry.metric("wait_seconds", "Waits.");
    if has_float_histogram {
        let waits = waits.float_histogram(&[1.0, 4.0]).unwrap();
        (0..count).for_each(|_| waits.record(2.0));
    } else {
        waits.unit(Unit::Nanoseconds).histogram().unwrap().record_n(2_000_000_000, count);
    }
    process
}

/// A source of a fleet.
struct Target(Arc<Mutex<Option<Samples>>>);

impl Target {
    fn new(fleet: &Fixture, name: &str) -> Target {
        let (next, source) = settable_source(name);
        fleet.sources.add(source, PollSettings::new().interval(Duration::from_secs(1))).unwrap();
        Target(next)
    }

    fn serve(&self, process: &Fixture, filter: ListenerBuilder, (format, accept): Format) {
        let body = scrape(process, filter, accept);
        *self.0.lock().unwrap() = Some(Samples::parse(format, &body).unwrap());
    }
}

/// Polls twice, because series that give way to another form return with their next poll. Returns
/// the time in milliseconds.
fn poll(fleet: &Fixture) -> i64 {
    for _ in 0..2 {
        fleet.advance(1);
        fleet.engine.refresh();
    }
    for status in fleet.sources.status() {
        assert_eq!(status.left_out, [], "{}", status.name);
    }
    fleet.engine.refresh().unix_time().as_millis() as i64
}

/// Returns the value of `query` for each source.
fn by_source(history: &History, time_ms: i64, query: &str) -> Vec<(String, f64)> {
    let answer = Query::parse(query).unwrap().instant(history, time_ms, &Settings::default());
    let Answer::Vector(samples) = answer.unwrap() else { panic!("{query} is not a vector") };
    let entries = samples.iter().map(|sample| {
        (sample.labels.get("source").unwrap().to_owned(), sample.value.as_float().unwrap())
    });
    entries.collect()
}

#[test]
fn each_source_has_the_samples_that_it_exports_while_filters_change() {
    let pairs = FORMATS.into_iter().flat_map(|a| FORMATS.map(|b| [a, b]));
    for (formats, is_float) in pairs.flat_map(|pair| [(pair, false), (pair, true)]) {
        // Whether each source has buckets, in each step.
        for steps in [
            [[false, true], [true, true], [true, false], [false, false]],
            [[true, false], [false, false], [false, true], [true, true]],
        ] {
            let fleet = Fixture::new();
            let history = History::builder().start(&fleet.engine).unwrap();
            let sources = [("a", 3), ("b", 50)].map(|(name, count)| {
                (name, count as f64, Target::new(&fleet, name), process_with_waits(count, is_float))
            });
            for step in steps {
                let (mut counts, mut sums, mut buckets) = (Vec::new(), Vec::new(), Vec::new());
                for (index, (name, count, target, process)) in sources.iter().enumerate() {
                    let filter = if step[index] { unfiltered() } else { without_buckets() };
                    target.serve(process, filter, formats[index]);
                    counts.push((name.to_string(), *count));
                    sums.push((name.to_string(), 2.0 * count));
                    buckets.extend(step[index].then(|| (name.to_string(), *count)));
                }
                let now = poll(&fleet);
                let queries =
                    ["wait_seconds_count", "wait_seconds_sum", "wait_seconds_bucket{le=\"+Inf\"}"];
                assert_eq!(
                    queries.map(|query| by_source(&history, now, query)),
                    [counts, sums, buckets],
                    "{formats:?} {is_float} {step:?} of {steps:?}"
                );
            }
        }
    }
}

/// Returns a fleet whose source `a` has 3 waits without buckets, and `b` has 50 with buckets.
fn mixed_fleet() -> Fixture {
    let fleet = Fixture::new();
    Target::new(&fleet, "a").serve(&process_with_waits(3, false), without_buckets(), FORMATS[0]);
    Target::new(&fleet, "b").serve(&process_with_waits(50, false), unfiltered(), FORMATS[0]);
    poll(&fleet);
    fleet
}

#[test]
fn a_fleet_exports_each_sample_and_each_header_once() {
    let fleet = mixed_fleet();
    let both = [r#"wait_seconds_count{source="a"} 3"#, r#"wait_seconds_count{source="b"} 50"#];
    for accept in ["text/plain", "application/openmetrics-text"] {
        for (filter, expected) in [
            (unfiltered(), &both[..]),
            (without_buckets(), &both),
            (unfiltered().keep_series(["wait_seconds"]), &both),
            (unfiltered().drop_series(["wait_seconds"]), &[]),
            (unfiltered().drop_label("source", ["wait_seconds"]), &["wait_seconds_count 50"]),
        ] {
            let body = text(&fleet, filter, accept);
            let counts = body.lines().filter(|line| line.starts_with("wait_seconds_count"));
            let mut counts = Vec::from_iter(counts);
            counts.sort_unstable();
            assert_eq!(counts, expected, "{body}");
            let owners = ["# TYPE wait_seconds ", "# TYPE wait_seconds_count "];
            let headers: usize = owners.iter().map(|header| body.matches(header).count()).sum();
            assert_eq!(headers, usize::from(!expected.is_empty()), "{body}");
        }
    }
}

#[test]
fn a_fleet_of_fleets_has_no_buckets_for_a_source_without_them() {
    for format in FORMATS {
        let (inner, outer) = (mixed_fleet(), process_with_waits(1, false));
        let history = History::builder().start(&outer.engine).unwrap();
        Target::new(&outer, "inner").serve(&inner, unfiltered(), format);
        outer.advance(1);
        let now = outer.engine.refresh().unix_time().as_millis() as i64;
        let of_a = |name| by_source(&history, now, &format!("{name}{{exported_source=\"a\"}}"));
        assert_eq!(of_a("wait_seconds_count"), [("inner".to_owned(), 3.0)], "{format:?}");
        assert_eq!(of_a("wait_seconds_bucket"), [], "{format:?}");
    }
}

#[test]
fn a_count_with_the_labels_of_a_histogram_is_refused() {
    let fleet = process_with_waits(1, false);
    let (next, source) = settable_source("a");
    fleet.sources.add(source, PollSettings::new().source_label(false)).unwrap();
    Target(next).serve(&process_with_waits(3, false), without_buckets(), FORMATS[0]);
    fleet.advance(15);
    assert!(!fleet.sources.status()[0].left_out.is_empty());
    assert_eq!(fleet.exposition().matches("wait_seconds_count").count(), 1);
}

#[test]
fn an_info_metric_is_accepted_beside_its_sum() {
    let process = Fixture::new();
    for version in ["1", "2"] {
        process.registry.metric("build_info", "Build.").label("version", version).info().unwrap();
    }
    let fleet = Fixture::new();
    Target::new(&fleet, "a").serve(&process, unfiltered(), FORMATS[0]);
    poll(&fleet);
    Target::new(&fleet, "b").serve(&process, unfiltered().drop_label("version", ["*"]), FORMATS[0]);
    poll(&fleet);
    let body = fleet.exposition();
    assert!(body.contains(r#"build_info{source="b"} 2"#), "{body}");
    assert!(body.contains(r#"build_info{source="a",version="2"} 1"#), "{body}");
}

#[test]
fn a_scraped_summary_is_filtered_whole_in_every_format() {
    for format in FORMATS {
        let (process, fleet) = (Fixture::new(), Fixture::new());
        let summary = process.registry.summary("wait", "Waits.", SummarySettings::new()).unwrap();
        summary.record(4.0);
        for name in ["a", "b"] {
            Target::new(&fleet, name).serve(&process, unfiltered(), format);
        }
        poll(&fleet);
        let body = text(&fleet, unfiltered().drop_series(["wait"]), "text/plain");
        assert!(!body.contains("wait"), "{format:?}: {body}");
        let body = text(&fleet, unfiltered().drop_label("source", ["wait"]), "text/plain");
        let values = BTreeMap::from_iter(body.lines().filter_map(|line| line.split_once(' ')));
        assert_eq!(
            (values.get("wait_sum"), values.get("wait_count")),
            (Some(&"8"), Some(&"2")),
            "{body}"
        );
    }
}
