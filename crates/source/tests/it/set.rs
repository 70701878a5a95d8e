//! Tests of source sets with a manual clock: how samples are published and polls are reported.

use crate::{Fixture, level};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::limits::{DEFAULT_SOURCE_SERIES, MAX_LABEL_VALUE_BYTES};
use tachometer::source::{
    ClassicHistogram, PageFormat, PollSettings, Polled, Receiver, Sample, SampleKind, SampleValue,
    Samples, SourceError, SummaryValue, from_fn,
};
use tachometer::{HistogramSnapshot, Moment, Value};
use tachometer_engine::runtime::EngineExt as _;

/// Returns a mutex and a source. Each poll yields the samples in the mutex, or fails if the mutex
/// holds `None`.
pub(crate) fn settable_source(
    name: &str,
) -> (Arc<Mutex<Option<Samples>>>, impl tachometer::source::Source + 'static) {
    let next = Arc::new(Mutex::new(None));
    let current = next.clone();
    let source = from_fn(name, move |_| {
        current.lock().unwrap().clone().ok_or_else(|| SourceError::failed("no samples"))
    });
    (next, source)
}

#[test]
fn series_follow_the_lifecycle_of_their_source() {
    let fixture = Fixture::new();
    let (next, source) = settable_source("tank");
    fixture.sources.add(source, PollSettings::new().stale_after(Duration::from_secs(45))).unwrap();
    *next.lock().unwrap() = Some(level(7.5));
    fixture.advance(0);
    let now = fixture.engine.refresh();
    assert_eq!(now.gauge_with("level", &[("source", "tank")]), Ok(7.5));
    // The source is not polled again before the default interval of 15 s has passed.
    *next.lock().unwrap() = Some(level(8.0));
    fixture.advance(14);
    assert_eq!(fixture.engine.refresh().gauge("level"), Ok(7.5));
    fixture.advance(1);
    assert_eq!(fixture.engine.refresh().gauge("level"), Ok(8.0));
    // When polls fail, the series last for `stale_after` from the last successful poll.
    *next.lock().unwrap() = None;
    for _ in 0..9 {
        fixture.advance(5);
        assert_eq!(fixture.engine.refresh().gauge("level"), Ok(8.0));
    }
    let status = fixture.sources.status().remove(0);
    assert!(!status.up && !status.stale && status.failures > 1, "{status:?}");
    assert_eq!(status.age, Some(Duration::from_secs(45)));
    fixture.clock.advance(Duration::from_secs(1));
    assert!(fixture.engine.refresh().is_empty());
    assert!(fixture.sources.status()[0].stale);
    // The source recovers.
    *next.lock().unwrap() = Some(level(9.0));
    fixture.advance(120);
    assert_eq!(fixture.engine.refresh().gauge("level"), Ok(9.0));
    // One series replaces another. The new series has its own `source` label, which is renamed.
    let mut other = Samples::new();
    let family = other.family("other", SampleKind::Unknown, "");
    family.series.push(Sample::number([("a", "1"), ("source", "its own")], 1.0));
    *next.lock().unwrap() = Some(other);
    fixture.advance(15);
    let now = fixture.engine.refresh();
    assert!(now.gauge("level").is_err());
    let labels = [("a", "1"), ("exported_source", "its own"), ("source", "tank")];
    assert_eq!(now.gauge_with("other", &labels), Ok(1.0));
    // Removing the source or dropping the set ends the series.
    assert!(fixture.sources.remove("tank") && !fixture.sources.remove("tank"));
    assert!(fixture.engine.refresh().is_empty());
    let (next, source) = settable_source("again");
    fixture.add(source);
    *next.lock().unwrap() = Some(level(1.0));
    fixture.advance(0);
    assert_eq!(fixture.engine.refresh().len(), 1);
    let Fixture { engine, sources, .. } = fixture;
    drop(sources);
    assert!(engine.refresh().is_empty());
}

fn samples_of_each_kind(value: f64) -> Samples {
    let mut samples = Samples::new();
    let mut add = |name: &str, kind, value| {
        samples.family(name, kind, "Help.").series.push(Sample::new([("k", "v")], value));
    };
    add("sent_total", SampleKind::Counter, SampleValue::Number(value));
    add("spent_seconds_total", SampleKind::Counter, SampleValue::Number(value + 0.5));
    let buckets = vec![(0.5, 1.0), (f64::INFINITY, value)];
    let wait = ClassicHistogram { count: value, sum: Some(2.5), buckets };
    add("wait_seconds", SampleKind::Histogram, SampleValue::Classic(wait));
    let quantiles = vec![(0.99, 0.25)];
    let summary = SummaryValue { count: Some(value), sum: None, quantiles };
    add("rpc_seconds", SampleKind::Summary, SampleValue::Summary(summary));
    add("build_info", SampleKind::Info, SampleValue::Number(1.0));
    samples
}

#[test]
fn each_sample_kind_is_exported_as_documented() {
    let fixture = Fixture::new();
    let (next, source) = settable_source("s");
    fixture.add(source);
    *next.lock().unwrap() = Some(samples_of_each_kind(4.0));
    fixture.advance(0);
    let exposition = fixture.exposition();
    for line in [
        "# TYPE sent_total counter",
        "sent_total{k=\"v\",source=\"s\"} 4",
        "spent_seconds_total{k=\"v\",source=\"s\"} 4.5",
        "# TYPE wait_seconds_bucket counter",
        "wait_seconds_bucket{k=\"v\",le=\"0.5\",source=\"s\"} 1",
        "wait_seconds_bucket{k=\"v\",le=\"+Inf\",source=\"s\"} 4",
        "wait_seconds_count{k=\"v\",source=\"s\"} 4",
        "# TYPE wait_seconds_sum gauge",
        "wait_seconds_sum{k=\"v\",source=\"s\"} 2.5",
        "rpc_seconds{k=\"v\",quantile=\"0.99\",source=\"s\"} 0.25",
        "rpc_seconds_count{k=\"v\",source=\"s\"} 4",
        "build_info{k=\"v\",source=\"s\"} 1",
    ] {
        assert!(exposition.lines().any(|found| found == line), "{line}\n{exposition}");
    }
}

#[test]
fn decreasing_counter_is_a_reset() {
    let fixture = Fixture::new();
    let (next, source) = settable_source("s");
    fixture.add(source);
    let created = |snapshot: &tachometer::Snapshot, name: &str| {
        snapshot.select(name, &[]).next().map(|series| series.created).unwrap()
    };
    *next.lock().unwrap() = Some(samples_of_each_kind(10.0));
    fixture.advance(0);
    let first = fixture.engine.refresh();
    *next.lock().unwrap() = Some(samples_of_each_kind(14.0));
    fixture.advance(15);
    let second = fixture.engine.refresh();
    assert_eq!(second.since(&first).counter("sent_total"), Ok(4));
    assert_eq!(created(&second, "sent_total"), created(&first, "sent_total"));
    *next.lock().unwrap() = Some(samples_of_each_kind(3.0));
    fixture.advance(15);
    let third = fixture.engine.refresh();
    assert_eq!(third.counter("sent_total"), Ok(3));
    assert_eq!(third.since(&second).counter("sent_total"), Ok(3), "the reset starts a new series");
    assert!(created(&third, "sent_total") > created(&second, "sent_total"));
    // The sum of a histogram is reset with its count, although its value is the same.
    assert_eq!(created(&second, "wait_seconds_sum"), created(&first, "wait_seconds_sum"));
    assert_eq!(created(&third, "wait_seconds_sum"), created(&third, "sent_total"));
}

#[test]
fn hdr_histograms_from_another_engine_are_preserved() {
    let peer = Fixture::new();
    let wait = peer.registry.metric("wait_seconds", "Waited.");
    let wait = wait.unit(tachometer::Unit::Nanoseconds).histogram().unwrap();
    for i in 1..1_000u64 {
        wait.record(i * i * 1_000);
    }
    let original = peer.engine.refresh().histogram("wait_seconds").unwrap();
    let samples_of = |histogram: &Arc<HistogramSnapshot>| {
        let mut samples = Samples::new();
        let family = samples.family("wait_seconds", SampleKind::Histogram, "Waited.");
        family.series.push(Sample::new([("k", "v")], SampleValue::Hdr(histogram.clone())));
        samples
    };
    let fixture = Fixture::new();
    let (next, source) = settable_source("s");
    fixture.add(source);
    *next.lock().unwrap() = Some(samples_of(&original));
    fixture.advance(0);
    let first = fixture.engine.refresh();
    assert_eq!(first.histogram("wait_seconds").unwrap(), original);
    // The value `i * i` µs is at most 0.1 s for `i` up to 316.
    assert!(
        fixture.exposition().contains("wait_seconds_bucket{k=\"v\",source=\"s\",le=\"0.1\"} 316")
    );
    wait.record_n(5, 20);
    let updated = peer.engine.refresh().histogram("wait_seconds").unwrap();
    *next.lock().unwrap() = Some(samples_of(&updated));
    fixture.advance(15);
    let second = fixture.engine.refresh();
    let delta = second.since(&first).histogram("wait_seconds").unwrap();
    assert_eq!((delta.count(), delta.sum()), (20, 100));
    // The peer restarts.
    let restarted = Fixture::new();
    let fresh = restarted.registry.metric("wait_seconds", "Waited.");
    fresh.unit(tachometer::Unit::Nanoseconds).histogram().unwrap().record(7);
    let fresh = restarted.engine.refresh().histogram("wait_seconds").unwrap();
    *next.lock().unwrap() = Some(samples_of(&fresh));
    fixture.advance(15);
    let third = fixture.engine.refresh();
    assert_eq!(third.since(&second).histogram("wait_seconds").unwrap().count(), 1);
    assert!(
        third.series().all(|item| matches!(item.value, Value::Histogram(h) if h.max() == Some(7)))
    );
}

#[test]
fn rejected_series_are_counted_and_reported() {
    let fixture = Fixture::with_own_metrics();
    fixture.registry.counter("mine_total", "Mine.").unwrap();
    let (next, source) = settable_source("s");
    let settings = PollSettings::new().source_label(false);
    fixture.sources.add(source, settings).unwrap();
    let mut samples = Samples::new();
    let mut add = |name: &str, kind, labels: Vec<(&str, String)>, value: f64| {
        let sample = Sample::new(labels, SampleValue::Number(value));
        samples.family(name, kind, "Help.").series.push(sample);
    };
    // Only the first sample is accepted. The second is a duplicate, the next two conflict with the
    // application's counter, and the last two are invalid.
    add("good", SampleKind::Gauge, vec![], 1.0);
    add("good", SampleKind::Gauge, vec![], 2.0);
    add("mine_total", SampleKind::Counter, vec![], 1.0);
    add("mine_total", SampleKind::Gauge, vec![("a", "b".into())], 1.0);
    add("", SampleKind::Gauge, vec![], 1.0);
    add("long", SampleKind::Gauge, vec![("a", "x".repeat(MAX_LABEL_VALUE_BYTES + 1))], 1.0);
    *next.lock().unwrap() = Some(samples);
    fixture.advance(0);
    assert_eq!(fixture.engine.refresh().gauge("good"), Ok(1.0));
    let exposition = fixture.exposition();
    for (reason, count) in [("conflict", 2), ("invalid", 2), ("twice", 1)] {
        let line =
            format!("tachometer_source_left_out_total{{reason=\"{reason}\",source=\"s\"}} {count}");
        assert!(exposition.contains(&line), "{line}\n{exposition}");
    }
    assert!(exposition.contains("tachometer_source_series{source=\"s\"} 1\n"), "{exposition}");
    let status = fixture.sources.status().remove(0);
    assert_eq!((status.up, status.series, status.left_out.len()), (true, 1, 3), "{status:?}");
    assert!(
        status.left_out.iter().any(|(count, reason)| *count == 2 && reason.contains("mine_total"))
    );
    // Exceeding the series limit fails the whole poll.
    let mut many = Samples::new();
    let series = (0..=DEFAULT_SOURCE_SERIES).map(|_| Sample::number([], 1.0));
    many.family("many", SampleKind::Gauge, "").series.extend(series);
    *next.lock().unwrap() = Some(many);
    fixture.advance(15);
    let error = fixture.sources.status().remove(0).error.unwrap();
    let (series, limit) = (DEFAULT_SOURCE_SERIES + 1, DEFAULT_SOURCE_SERIES);
    assert_eq!(error, SourceError::TooManySeries { series, limit });
}

/// Covers fractional counters, and values that are not valid counts.
#[test]
fn counters_have_the_values_that_prometheus_stores() {
    let fixture = Fixture::new();
    let (next, source) = settable_source("s");
    fixture.sources.add(source, PollSettings::new().source_label(false)).unwrap();
    // Makes the source return `exposition`, and returns what the engine then exports.
    let scrape = |exposition: &str| {
        *next.lock().unwrap() =
            Some(Samples::parse(PageFormat::Text, exposition.as_bytes()).unwrap());
        fixture.advance(15);
        fixture.exposition()
    };
    let assert_lines = |exposition: &str, lines: &[&str]| {
        for line in lines {
            assert!(exposition.lines().any(|found| found == *line), "{line}\n{exposition}");
        }
    };
    let exposition = scrape(
        "# TYPE cost_total counter\ncost_total{for=\"a\"} 12\ncost_total{for=\"b\"} 3\n\
         # TYPE busy_seconds_total counter\nbusy_seconds_total 0.25\n\
         # TYPE odd_total counter\nodd_total{of=\"below\"} -1\nodd_total{of=\"nan\"} NaN\n\
         odd_total{of=\"inf\"} +Inf\nodd_total{of=\"big\"} 1e20\n\
         # TYPE \"http.requests\" counter\n{\"http.requests\",\"a.b\"=\"c\"} 4\n",
    );
    assert_lines(&exposition, &["# TYPE cost_total counter", "cost_total{for=\"a\"} 12"]);
    assert_lines(&exposition, &["# TYPE busy_seconds_total counter", "busy_seconds_total 0.25"]);
    assert_lines(&exposition, &["odd_total{of=\"below\"} -1", "odd_total{of=\"nan\"} NaN"]);
    assert_lines(
        &exposition,
        &["odd_total{of=\"inf\"} +Inf", "odd_total{of=\"big\"} 100000000000000000000"],
    );
    assert_lines(&exposition, &["http_requests{a_b=\"c\"} 4"]);
    // One series becomes fractional.
    let cost = "# TYPE cost_total counter\ncost_total{for=\"b\"} 3\ncost_total{for=\"a\"} ";
    assert_lines(
        &scrape(&format!("{cost}12.95\n")),
        &["cost_total{for=\"a\"} 12.95", "cost_total{for=\"b\"} 3"],
    );
    assert_lines(
        &scrape(&format!("{cost}13\n")),
        &["cost_total{for=\"a\"} 13", "cost_total{for=\"b\"} 3"],
    );
    assert_eq!(fixture.sources.status().remove(0).left_out, []);
}

#[test]
fn a_poll_is_delayed_by_the_process_but_not_by_its_source() {
    let fixture = Fixture::new();
    let clock = fixture.clock.clone();
    fixture.add(from_fn("hangs", move |_| {
        clock.advance(Duration::from_secs(60));
        Ok(level(1.0))
    }));
    let delay = || fixture.sources.status()[0].delay.as_secs();
    fixture.advance(0);
    assert_eq!(delay(), 0);
    fixture.clock.advance(Duration::from_secs(7));
    assert_eq!(delay(), 7, "the poll is due");
    fixture.advance(0);
    assert_eq!(delay(), 7, "the poll started late");
    fixture.advance(0);
    assert_eq!(delay(), 0);
}

#[test]
fn sources_have_self_monitoring_metrics() {
    let fixture = Fixture::with_own_metrics();
    let (next, source) = settable_source("s");
    fixture.add(source);
    *next.lock().unwrap() = Some(level(1.0));
    fixture.advance(0);
    fixture.clock.advance(Duration::from_secs(4));
    let exposition = fixture.exposition();
    for line in [
        "tachometer_source_up{source=\"s\"} 1",
        "tachometer_source_age_seconds{source=\"s\"} 4",
        "tachometer_source_polls_total{source=\"s\"} 1",
        "tachometer_source_poll_duration_seconds_count{source=\"s\"} 1",
        "tachometer_source_failures_total{reason=\"failed\",source=\"s\"} 0",
    ] {
        assert!(exposition.lines().any(|found| found == line), "{line}\n{exposition}");
    }
    *next.lock().unwrap() = None;
    fixture.advance(11);
    fixture.add(from_fn("faulty", |_| panic!("faulty")));
    fixture.advance(0);
    let exposition = fixture.exposition();
    for line in [
        "tachometer_source_up{source=\"s\"} 0",
        "tachometer_source_age_seconds{source=\"s\"} 15",
        "tachometer_source_failures_total{reason=\"failed\",source=\"s\"} 1",
        "tachometer_source_failures_total{reason=\"panicked\",source=\"faulty\"} 1",
        "tachometer_source_age_seconds{source=\"faulty\"} NaN",
    ] {
        assert!(exposition.lines().any(|found| found == line), "{line}\n{exposition}");
    }
    // After a source is removed, its metrics expire once they have been idle for 60 s.
    fixture.sources.remove("faulty");
    for _ in 0..4 {
        fixture.clock.advance(Duration::from_secs(61));
        fixture.engine.refresh();
    }
    assert!(!fixture.exposition().contains("source=\"faulty\""));
    assert!(fixture.exposition().contains("tachometer_source_up{source=\"s\"} 0"));
}

#[test]
fn unreported_sources_export_only_the_reasons_that_have_occurred() {
    let engine = test_support::manual_engine_with_own_metrics(&tachometer::Registry::new());
    let (_, source) = settable_source("s");
    let builder = tachometer_source::unreported_sources().source(source, PollSettings::new());
    let sources = builder.start(&engine).unwrap();
    sources.poll_due();
    let exposition = test_support::render_text(&engine);
    let reasons = exposition
        .lines()
        .filter(|line| line.contains(",source=\"s\"") && line.contains("reason="));
    assert_eq!(
        Vec::from_iter(reasons),
        ["tachometer_source_failures_total{reason=\"failed\",source=\"s\"} 1"]
    );
}

#[test]
fn a_failing_source_is_polled_at_its_interval() {
    let fixture = Fixture::new();
    let polls = Arc::new(AtomicU64::new(0));
    let counted = polls.clone();
    fixture.add(from_fn("s", move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
        Err(SourceError::failed("no"))
    }));
    let mut poll_times = Vec::new();
    for second in 0..100 {
        let before = polls.load(Ordering::Relaxed);
        fixture.advance(u64::from(second > 0));
        if polls.load(Ordering::Relaxed) > before {
            poll_times.push(second);
        }
    }
    assert_eq!(poll_times, [0, 15, 30, 45, 60, 75, 90]);
}

/// A receiver that logs each call as text: the seconds since the fixture started, the source's
/// name, and the event.
#[derive(Clone, Default)]
struct EventLog(Arc<Mutex<Vec<String>>>);

impl Receiver for EventLog {
    fn polled(&self, polled: &Polled<'_>) {
        let outcome = match polled.outcome {
            Ok(samples) => format!("{} series", samples.len()),
            Err(error) => error.to_string(),
        };
        let seconds = polled.time.unix.as_secs() - 1_700_000_000;
        self.0.lock().unwrap().push(format!("{seconds} {} {outcome}", polled.source));
    }

    fn ended(&self, source: &str, time: Moment) {
        let seconds = time.unix.as_secs() - 1_700_000_000;
        self.0.lock().unwrap().push(format!("{seconds} {source} ended"));
    }
}

#[test]
fn receivers_get_poll_results_and_end_events() {
    let events = EventLog::default();
    let fixture = Fixture::with_receiver(events.clone());
    let (next, source) = settable_source("s");
    fixture.sources.add(source, PollSettings::new().shown(false)).unwrap();
    *next.lock().unwrap() = Some(level(1.0));
    fixture.advance(0);
    assert!(fixture.engine.refresh().is_empty(), "the samples are not exported");
    *next.lock().unwrap() = None;
    fixture.advance(15);
    fixture.advance(31);
    fixture.sources.poll_all();
    *next.lock().unwrap() = Some(level(1.0));
    fixture.advance(100);
    fixture.sources.remove("s");
    let events = events.0.lock().unwrap().clone();
    let failure = "s no samples";
    let expected = [
        "0 s 1 series".to_owned(),
        format!("15 {failure}"),
        "15 s ended".to_owned(),
        format!("46 {failure}"),
        format!("46 {failure}"),
        "146 s 1 series".to_owned(),
        "146 s ended".to_owned(),
    ];
    assert_eq!(events, expected);
}

#[test]
fn invalid_poll_settings_are_rejected() {
    let fixture = Fixture::new();
    let error_for = |name: &str, settings: PollSettings| {
        fixture
            .sources
            .add(from_fn(name, |_| Ok(Samples::new())), settings)
            .unwrap_err()
            .to_string()
    };
    let new = PollSettings::new;
    for (name, settings, expected) in [
        ("", new(), "1 to 128 bytes"),
        (&"x".repeat(200), new(), "1 to 128 bytes"),
        ("a", new().interval(Duration::ZERO), "interval"),
        ("a", new().time_limit(Duration::ZERO), "time_limit"),
        ("a", new().stale_after(Duration::ZERO), "stale_after"),
        ("a", new().interval(Duration::MAX), "above"),
        ("a", new().max_bytes(0), "max_bytes"),
        ("a", new().max_series(0), "max_series"),
        ("a", new().label("b c", "d"), "b c"),
    ] {
        let error = error_for(name, settings);
        assert!(error.contains(expected), "{expected}: {error}");
    }
    fixture.add(from_fn("a", |_| Ok(Samples::new())));
    assert!(error_for("a", new()).contains("is used twice"));
}

#[test]
fn a_source_degrades_monitoring_until_it_recovers_or_is_removed() {
    let fixture = Fixture::new();
    let problems = || -> Vec<_> {
        fixture.engine.handle().degradations().into_iter().map(|item| item.what).collect()
    };
    let (next, source) = settable_source("tank");
    fixture.add(source);
    fixture.sources.poll_all();
    let [failed] = &problems()[..] else { panic!("one problem") };
    assert_eq!(failed, "source \"tank\": the poll failed; see the log");
    *next.lock().unwrap() = Some(level(1.0));
    fixture.sources.poll_all();
    assert_eq!(problems(), [""; 0]);
    let mut samples = Samples::new();
    let long = "x".repeat(MAX_LABEL_VALUE_BYTES + 1);
    samples
        .family("level", SampleKind::Gauge, "")
        .series
        .push(Sample::number([("a", &*long)], 1.0));
    *next.lock().unwrap() = Some(samples);
    fixture.sources.poll_all();
    assert_eq!(problems(), ["source \"tank\": 1 series left out; see the log"]);
    fixture.sources.remove("tank");
    assert_eq!(problems(), [""; 0]);
}
