//! Sources whose processes have different filters.

use crate::Fixture;
use crate::set::settable_source;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::source::{PageFormat, PollSettings, Samples};
use tachometer::{
    Encoder as _, History, Listener, ListenerBuilder, StatsdEncoder, SummarySettings, Unit,
};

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
#[ignore = "slow"]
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

/// Returns the value of the sample `name`, which has no labels.
fn value_in(body: &[u8], name: &str) -> Option<f64> {
    let mut lines = std::str::from_utf8(body).unwrap().lines();
    lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

#[test]
#[ignore = "slow"]
fn each_value_is_counted_once_while_a_source_changes_its_filter_and_format() {
    let forms = [(0, true), (0, false), (1, true), (1, false)];
    let pairs = forms.into_iter().flat_map(|a| forms.map(|b| [a, b, a, b]));
    for steps in pairs {
        for (is_float, fails_between) in [(true, false), (true, true), (false, false)] {
            let fleet = Fixture::new();
            let target = Target::new(&fleet, "a");
            let mut statsd = StatsdEncoder::new();
            let (mut count, mut earlier) = (500, fleet.engine.refresh());
            let (mut sent, mut in_deltas, mut sum_in_deltas) = (0.0, 0, 0.0);
            for (format, has_buckets) in steps {
                for index in 0..3 {
                    count += 3;
                    let filter = if has_buckets { unfiltered() } else { without_buckets() };
                    target.serve(&process_with_waits(count, is_float), filter, FORMATS[format]);
                    if fails_between && index == 0 {
                        *target.0.lock().unwrap() = None;
                    }
                    fleet.advance(60);
                    let now = fleet.engine.refresh();
                    let lines = String::from_utf8(statsd.to_vec(&now)).unwrap();
                    statsd.acknowledge(&now);
                    for line in lines.lines() {
                        let Some(rest) = line.strip_prefix("wait_seconds_count:") else { continue };
                        sent += rest.split('|').next().unwrap().parse::<f64>().unwrap();
                    }
                    let delta = now.since(&earlier);
                    if let Ok(whole) = delta.histogram("wait_seconds") {
                        in_deltas += whole.count();
                        sum_in_deltas += whole.sum_exported() - 2.0 * whole.count() as f64;
                    }
                    in_deltas += delta.counter("wait_seconds_count").unwrap_or(0);
                    earlier = now;
                }
            }
            // The first successful poll is the baseline.
            let truth = count - if fails_between { 506 } else { 503 };
            let case = format!("{steps:?} {is_float} {fails_between}");
            assert_eq!((in_deltas, sum_in_deltas), (truth, 0.0), "{case}");
            assert!(!is_float || sent == truth as f64, "{sent}, not {truth}: {case}");
        }
    }
}

#[test]
fn a_summed_count_does_not_fall_while_its_source_drops_buckets() {
    for (keep, drop, follows) in [
        ("wait_seconds", "other", true),
        ("wait_seconds_bucket", "other", false),
        ("wait_seconds", "wait_seconds_count", false),
    ] {
        let fleet = Fixture::new();
        let target = Target::new(&fleet, "a");
        let filter = unfiltered().keep_series([keep]).drop_series([drop]);
        let responder = filter.drop_label("source", ["*"]).responder(&fleet.engine).unwrap();
        let mut last = 500.0;
        for count in 501..513 {
            let filter = if (504..508).contains(&count) { without_buckets() } else { unfiltered() };
            target.serve(&process_with_waits(count, true), filter, FORMATS[1]);
            poll(&fleet);
            let response = responder.respond("GET", "/metrics", [("accept", &b"text/plain"[..])]);
            let value = value_in(response.body(), "wait_seconds_count").unwrap();
            let least = if follows { count as f64 } else { last };
            assert!((least..=count as f64).contains(&value), "{value} at {count}: {keep} {drop}");
            last = value;
        }
    }
}

#[test]
fn a_scraped_histogram_is_filtered_like_a_recorded_one() {
    let process = Fixture::new();
    for peer in ["a", "b"] {
        let sizes = process.registry.metric("size", "Sizes.").label("peer", peer);
        sizes.float_histogram(&[1.0]).unwrap().record(2.0);
    }
    // The name of each sample, and whether it is of the first peer.
    let samples = |process: &Fixture, filter| {
        let body = text(process, filter, "text/plain");
        let lines = body.lines().filter(|line| line.starts_with("size"));
        let mut samples =
            Vec::from_iter(lines.map(|line| {
                (line.split('{').next().unwrap().to_owned(), line.contains("peer=\"a\""))
            }));
        samples.sort();
        samples
    };
    let names = ["size", "size_bucket", "size_count", "size_sum"];
    let selectors = names.map(|name| [name.to_owned(), format!("{name}{{peer=\"a\"}}")]).concat();
    for format in FORMATS {
        let fleet = Fixture::new();
        Target::new(&fleet, "node").serve(&process, unfiltered(), format);
        poll(&fleet);
        for keep in &selectors {
            for drop in selectors.iter().map(String::as_str).chain(["other"]) {
                let filter = || unfiltered().keep_series([keep.as_str()]).drop_series([drop]);
                let expected = samples(&process, filter());
                assert_eq!(samples(&fleet, filter()), expected, "{format:?} {keep} {drop}");
            }
        }
    }
}

#[test]
fn scraped_gauges_of_the_ready_made_bundles_are_combined_as_declared() {
    let fleet = Fixture::new();
    for name in ["a", "b"] {
        let page =
            b"# TYPE raft_current_leader gauge\nraft_current_leader 3\nraft_current_term 7\nqueue 2\n";
        let samples = Samples::parse(PageFormat::Text, page).unwrap();
        *Target::new(&fleet, name).0.lock().unwrap() = Some(samples);
    }
    poll(&fleet);
    let body = scrape(&fleet, unfiltered().drop_label("source", ["*"]), "text/plain");
    let values =
        ["raft_current_leader", "raft_current_term", "queue"].map(|name| value_in(&body, name));
    assert_eq!(values, [Some(3.0), Some(7.0), Some(4.0)]);
}

#[test]
fn promql_does_not_count_the_lower_first_reading_of_a_histogram() {
    for (format, is_float) in [(FORMATS[0], false), (FORMATS[0], true), (FORMATS[1], true)] {
        let fleet = Fixture::new();
        let history = History::builder().start(&fleet.engine).unwrap();
        let mut now = 0;
        for first in [900, 500] {
            fleet.sources.remove("a");
            let target = Target::new(&fleet, "a");
            for count in first..=first + 5 {
                target.serve(&process_with_waits(count, is_float), unfiltered(), format);
                now = poll(&fleet);
            }
        }
        let native = "histogram_count(increase(wait_seconds[5m]))";
        let queries = [
            "increase(wait_seconds_count[5m])",
            "increase(wait_seconds_sum[5m]) / 2",
            "increase(wait_seconds_bucket{le=\"+Inf\"}[5m])",
        ];
        for query in queries.into_iter().chain((format == FORMATS[0]).then_some(native)) {
            let increase = by_source(&history, now, query)[0].1;
            assert!((10.0..11.0).contains(&increase), "{query} is {increase}: {format:?}");
        }
    }
}

#[test]
fn a_window_of_a_counter_skips_readings_that_are_not_numbers() {
    let nan = f64::NAN;
    let readings = [nan, nan, 1_000.0, 1_003.0, nan, nan, 1_010.0, 4.0, nan, 6.0, nan];
    let increases = [0, 0, 0, 3, 0, 0, 7, 4, 0, 2, 0];
    let fleet = Fixture::new();
    let history = History::builder().start(&fleet.engine).unwrap();
    let target = Target::new(&fleet, "a");
    let times = readings.map(|reading| {
        let page = format!("# TYPE x_total counter\nx_total {reading}\n");
        *target.0.lock().unwrap() = Samples::parse(PageFormat::Text, page.as_bytes()).ok();
        fleet.advance(1);
        fleet.engine.refresh().unix_time()
    });
    for from in (0..readings.len()).filter(|from| *from < 2 || !readings[*from].is_nan()) {
        for to in from + 1..readings.len() {
            let window = history.between("x_total", &[], times[from], times[to]).unwrap();
            let truth: u64 = increases[from + 1..=to].iter().sum();
            assert_eq!(window.float_increase().unwrap(), truth as f64, "from {from} to {to}");
        }
    }
}
