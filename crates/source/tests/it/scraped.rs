//! Scraped series have the times, staleness, types and bounds that they have in Prometheus.

use crate::Fixture;
use crate::set::settable_source;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings, Source};
use tachometer::source::{PageFormat, PollSettings, Samples};
use tachometer::{
    Buckets, Encoder, History, InfluxEncoder, JsonEncoder, Kind, OpenMetricsEncoder,
    ProtobufEncoder, StatsdEncoder, Unit,
};

/// The start time of a [`Fixture`], in seconds since the Unix epoch.
const START: f64 = 1_700_000_000.0;

/// A source whose response the test sets. Polls fail while the mutex holds `None`.
struct FakeTarget(Arc<Mutex<Option<Samples>>>);

impl FakeTarget {
    fn new(fixture: &Fixture, name: &str, settings: PollSettings) -> FakeTarget {
        let (next, source) = settable_source(name);
        fixture.sources.add(source, settings).unwrap();
        FakeTarget(next)
    }

    fn serve(&self, exposition: &str) {
        *self.0.lock().unwrap() =
            Some(Samples::parse(PageFormat::Text, exposition.as_bytes()).unwrap());
    }

    fn serve_count(&self, value: impl std::fmt::Display) {
        self.serve(&format!("# TYPE n_total counter\nn_total {value}\n"));
    }

    /// Serves a snapshot of `other` in the JSON format.
    fn relay(&self, other: &Fixture) {
        let exposition = JsonEncoder::new().to_vec(&other.engine.refresh());
        *self.0.lock().unwrap() = Some(Samples::parse(PageFormat::Json, &exposition).unwrap());
    }

    fn fail(&self) {
        *self.0.lock().unwrap() = None;
    }
}

fn every(seconds: u64) -> PollSettings {
    PollSettings::new().interval(Duration::from_secs(seconds))
}

/// Polls the sources that are due, takes a snapshot 300 ms later, and advances to the next second.
fn run_one_second(fixture: &Fixture) {
    fixture.sources.poll_due();
    fixture.clock.advance(Duration::from_millis(300));
    fixture.engine.refresh();
    fixture.clock.advance(Duration::from_millis(700));
}

/// Evaluates `query` at `seconds` after the start.
fn query_at(history: &dyn Source, seconds: f64, query: &str) -> Option<f64> {
    let time_ms = ((START + seconds) * 1e3).round() as i64;
    let result = Query::parse(query).unwrap().instant(history, time_ms, &Settings::default());
    let Answer::Vector(samples) = result.unwrap() else { panic!("{query} is not a vector") };
    assert!(samples.len() <= 1, "{query}: {samples:?}");
    samples.first().map(|sample| sample.value.as_float().unwrap())
}

#[track_caller]
fn assert_near(found: Option<f64>, expected: f64) {
    assert!(
        found.is_some_and(|found| (found - expected).abs() < 1e-6),
        "{found:?}, not {expected}"
    );
}

#[test]
fn each_scrape_is_one_sample_at_its_own_time() {
    let fixture = Fixture::new();
    let history = History::builder().start(&fixture.engine).unwrap();
    // This series has the target's label, but is not scraped.
    let _local = fixture.registry.metric("local", "Local.").label("source", "a").gauge().unwrap();
    let a = FakeTarget::new(&fixture, "a", every(5));
    let unlabeled = FakeTarget::new(&fixture, "b", every(3).source_label(false));
    for time in 0..=62 {
        a.serve_count(20 * time);
        unlabeled.serve("steady 1\n");
        run_one_second(&fixture);
    }
    // `n_total` grows by 20 per second and is scraped every 5 s. `steady` is scraped every 3 s, and
    // `local` has a sample in each second's snapshot.
    for time in [40.1, 42.0, 44.9, 60.0, 62.3, 62.9] {
        assert_near(query_at(&history, time, "irate(n_total[20s])"), 20.0);
        assert_near(query_at(&history, time, "rate(n_total[20s])"), 20.0);
        assert_near(query_at(&history, time, "count_over_time(n_total[20s])"), 4.0);
        assert_near(query_at(&history, time, "count_over_time(steady[30s])"), 10.0);
        assert_near(query_at(&history, time, "count_over_time(local[20s])"), 20.0);
        let last_scrape = (time / 5.0).floor() * 5.0;
        assert_near(query_at(&history, time, "timestamp(n_total)"), START + last_scrape);
        assert_near(query_at(&history, time, "n_total"), 20.0 * last_scrape);
    }
}

#[test]
fn coarser_tiers_and_a_reopened_history_keep_the_scrape_times() {
    let directory = test_support::folders::scratch().join(format!("times-{}", std::process::id()));
    let tiers = || {
        let s = Duration::from_secs;
        History::builder().tier(s(1), s(30)).tier(s(10), s(3_600)).directory(&directory)
    };
    // The test runs for 400 s, and the 1 s tier retains only 30 s, so the query at 100 s is outside
    // that tier's retention. `n_total` grows by 20 per second and is scraped every 7 s.
    let check = |history: &History| {
        assert_near(query_at(history, 100.0, "irate(n_total[60s])"), 20.0);
        assert_near(query_at(history, 395.0, "irate(n_total[15s])"), 20.0);
        assert_near(query_at(history, 395.0, "count_over_time(n_total[14s])"), 2.0);
        assert_near(query_at(history, 395.0, "count_over_time(local[14s])"), 14.0);
    };
    {
        let fixture = Fixture::new();
        let history = tiers().start(&fixture.engine).unwrap();
        let local =
            fixture.registry.metric("local", "Local.").label("source", "a").gauge().unwrap();
        let target = FakeTarget::new(&fixture, "a", every(7));
        for time in 0..400 {
            local.set(f64::from(time));
            target.serve_count(20 * time);
            run_one_second(&fixture);
        }
        check(&history);
        history.sync(test_support::loopback::WAIT_TIMEOUT).unwrap();
        fixture.engine.stop();
    }
    check(&tiers().open().unwrap());
    std::fs::remove_dir_all(&directory).unwrap();
}

#[test]
fn a_rarely_scraped_series_stays_visible_beyond_the_lookback() {
    let fixture = Fixture::new();
    let history = History::builder().start(&fixture.engine).unwrap();
    FakeTarget::new(&fixture, "a", every(3_600)).serve("backup_age 7\n");
    for _ in 0..120 {
        fixture.sources.poll_due();
        fixture.engine.refresh();
        fixture.clock.advance(Duration::from_secs(10));
    }
    // PromQL looks back 300 s for a sample, and the only scrape was at 0 s.
    for time in [1.0, 299.0, 301.0, 700.0, 1_195.0] {
        assert_eq!(query_at(&history, time, "backup_age"), Some(7.0), "at {time}");
    }
}

#[test]
fn the_first_failed_scrape_ends_the_series_and_sets_the_up_metric_to_zero() {
    let fixture = Fixture::new();
    let history = History::builder().start(&fixture.engine).unwrap();
    let settings = |job| every(5).label("job", job).up_metric(true);
    let plain = FakeTarget::new(&fixture, "a", settings("plain"));
    let kept =
        FakeTarget::new(&fixture, "b", settings("kept").stale_after(Duration::from_secs(12)));
    for time in 0..70 {
        for target in [&plain, &kept] {
            if (8..62).contains(&time) { target.fail() } else { target.serve("leader 1\n") }
        }
        run_one_second(&fixture);
        if time == 10 {
            let now = fixture.engine.snapshot();
            assert_eq!(now.gauge_with("up", &[("job", "plain")]), Ok(0.0));
            assert!(now.gauge_with("leader", &[("job", "plain")]).is_err());
            let status =
                fixture.sources.status().into_iter().map(|status| (status.stale, status.series));
            assert_eq!(status.collect::<Vec<_>>(), [(true, 0), (false, 1)]);
        }
    }
    // The scrapes from 10 s to 60 s fail.
    for (time, up) in [(9.999, 1.0), (10.0, 0.0), (64.999, 0.0), (65.0, 1.0)] {
        assert_eq!(query_at(&history, time, "up{job='plain'}"), Some(up), "at {time}");
        assert_eq!(query_at(&history, time, "up{job='kept'}"), Some(up), "at {time}");
        assert_eq!(query_at(&history, time, "leader{job='plain'}"), (up == 1.0).then_some(1.0));
    }
    // Of the 14 scrapes, only those at 0 s, 5 s and 65 s succeed. The job `kept` keeps its series
    // until 17 s, which is `stale_after` from the scrape at 5 s.
    assert_eq!(query_at(&history, 69.0, "count_over_time(up{job='plain'}[2m])"), Some(14.0));
    assert_eq!(query_at(&history, 69.0, "count_over_time(up{job='kept'}[2m])"), Some(14.0));
    assert_eq!(query_at(&history, 69.0, "count_over_time(leader{job='kept'}[2m])"), Some(3.0));
    assert_eq!(query_at(&history, 17.0, "timestamp(leader{job='kept'})"), Some(START + 5.0));
    assert_eq!(query_at(&history, 18.0, "leader{job='kept'}"), None);
    fixture.sources.remove("a");
    fixture.sources.remove("b");
    assert!(fixture.engine.refresh().is_empty());
}

#[test]
fn a_histogram_has_its_scrape_times_and_continues_after_a_failed_scrape() {
    let (peer, fixture) = (Fixture::new(), Fixture::new());
    let sizes = peer.registry.histogram("size", "Sizes.").unwrap();
    sizes.record_n(7, 10_000);
    let history = History::builder().start(&fixture.engine).unwrap();
    let target = FakeTarget::new(&fixture, "a", every(5));
    for time in 0..=62 {
        sizes.record_n(7, 20);
        if time == 45 {
            target.fail()
        } else {
            target.relay(&peer)
        }
        run_one_second(&fixture);
    }
    for time in [32.0, 40.1, 57.0, 63.0] {
        assert_near(query_at(&history, time, "histogram_count(rate(size[30s]))"), 20.0);
        assert_near(query_at(&history, time, "histogram_count(irate(size[30s]))"), 20.0);
        assert_near(query_at(&history, time, "irate(size_count[30s])"), 20.0);
        assert_near(
            query_at(&history, time, "timestamp(size)"),
            START + (time / 5.0).floor() * 5.0,
        );
    }
    assert_eq!(query_at(&history, 32.0, "count_over_time(size[20s])"), Some(4.0));
    // At the last scrape, at 60 s, the count is 10,000 + 61 * 20.
    assert_eq!(query_at(&history, 63.0, "histogram_count(size)"), Some(11_220.0));
    assert_eq!(query_at(&history, 45.0, "histogram_count(size)"), None);
}

#[test]
fn a_counter_stays_a_counter_whatever_its_values() {
    // Each case is a sequence of polls, and each pair has the values of the targets `a` and `b`.
    let cases: [&[(&str, &str)]; 5] = [
        &[("3", "4"), ("3.5", "4"), ("4", "5")],
        &[("3", "20000000000"), ("3.5", "20000000001")],
        &[("3.5", "4"), ("3.5", "20000000000"), ("4", "20000000000.5")],
        &[("0", "1"), ("0.000000000001", "1")],
        &[("3", "4"), ("NaN", "100000000000000000000"), ("-1", "5")],
    ];
    for values in cases {
        let fixture = Fixture::new();
        let a = FakeTarget::new(&fixture, "a", every(1));
        let b = FakeTarget::new(&fixture, "b", every(1));
        for (value_a, value_b) in values {
            a.serve_count(value_a);
            b.serve_count(value_b);
            fixture.advance(1);
            let (exposition, now) = (fixture.exposition(), fixture.engine.refresh());
            let lines = format!(
                "# TYPE n_total counter\nn_total{{source=\"a\"}} {value_a}\nn_total{{source=\"b\"}} {value_b}\n"
            );
            assert!(exposition.contains(&lines), "{lines}\n{exposition}");
            for (format, exposition) in [
                (PageFormat::OpenMetrics, OpenMetricsEncoder::new().to_vec(&now)),
                (PageFormat::Protobuf, ProtobufEncoder::new().to_vec(&now)),
            ] {
                let read = Samples::parse(format, &exposition).unwrap();
                // OpenMetrics forbids these values in a counter.
                let is_untyped =
                    format == PageFormat::OpenMetrics && ["NaN", "-1"].contains(value_a);
                let kind = if is_untyped { "unknown" } else { "counter" };
                assert_eq!(read.families[0].kind.name(), kind);
                let value = read.get("n_total", &[("source", "b")]).unwrap().as_number();
                assert_eq!(value, value_b.parse().ok());
            }
            let influx = String::from_utf8(InfluxEncoder::new().to_vec(&now)).unwrap();
            // InfluxDB marks integers with the suffix `i`. These values must all be floats.
            assert!(influx.contains("value=") && !influx.contains("i "), "{influx}");
        }
    }
}

#[test]
fn deltas_continue_when_a_counter_becomes_fractional() {
    let fixture = Fixture::new();
    let history = History::builder().start(&fixture.engine).unwrap();
    let target = FakeTarget::new(&fixture, "a", every(1));
    let mut statsd = StatsdEncoder::new();
    let mut snapshot = |value| {
        target.serve_count(value);
        fixture.advance(1);
        let now = fixture.engine.refresh();
        let sent = String::from_utf8(statsd.to_vec(&now)).unwrap();
        statsd.acknowledge(&now);
        (sent, now)
    };
    let (_, with_integer) = snapshot(3.0);
    let (sent, with_fraction) = snapshot(4.5);
    assert!(sent.contains(":1.5|c"), "{sent}");
    let definition = with_fraction.select("n_total", &[]).next().unwrap().definition;
    assert_eq!((definition.kind, definition.unit), (Kind::FloatCounter, Unit::None));
    assert_eq!(with_fraction.since(&with_integer).float_counter("n_total"), Ok(1.5));
    assert_near(query_at(&history, 2.0, "irate(n_total[1m])"), 1.5);
}

#[test]
fn a_scraped_fraction_is_truncated_if_a_local_integer_counter_has_the_same_name() {
    let fixture = Fixture::new();
    fixture.registry.counter("n_total", "Local.").unwrap().add(1);
    let target = FakeTarget::new(&fixture, "a", every(1));
    // The total is the application's 1 plus the integer part of the scraped value.
    for (value, total) in [(3.0, 4), (3.5, 4), (4.25, 5)] {
        target.serve_count(value);
        fixture.advance(1);
        assert_eq!(fixture.engine.refresh().counter("n_total"), Ok(total));
    }
    assert!(fixture.sources.status()[0].left_out.is_empty());
}

#[test]
fn histograms_keep_the_bounds_of_all_targets() {
    let fixture = Fixture::new();
    let history = History::builder().start(&fixture.engine).unwrap();
    // With `a` alone, there are two buckets: 0.3 and `+Inf`. With `b`, both series have three.
    for (name, bounds, buckets) in [("a", &[0.3], 2), ("b", &[0.7], 6)] {
        let peer = Fixture::new();
        let metric = peer.registry.metric("slo_seconds", "Latency.").unit(Unit::Nanoseconds);
        metric.buckets(Buckets::Fixed(bounds)).histogram().unwrap().record(500_000_000);
        FakeTarget::new(&fixture, name, every(60)).relay(&peer);
        fixture.advance(1);
        assert_eq!(fixture.exposition().matches("slo_seconds_bucket").count(), buckets);
    }
    let exposition = fixture.exposition();
    for (source, le, count) in [("a", 0.3, 0), ("a", 0.7, 1), ("b", 0.7, 1)] {
        let series = format!("slo_seconds_bucket{{source=\"{source}\",le=\"{le}\"}}");
        assert!(exposition.contains(&format!("{series} {count}\n")), "{series}\n{exposition}");
        assert_eq!(query_at(&history, 3.0, &series), Some(f64::from(count)));
    }
}

#[test]
fn received_bucket_lists_beyond_the_limit_are_replaced_by_the_default_bounds() {
    let warnings = test_support::process::isolated_stderr(|| {
        let peer = Fixture::new();
        peer.registry.metric("size", "Sizes.").buckets(Buckets::Fixed(&[0.5])).histogram().unwrap();
        let exposition =
            String::from_utf8(JsonEncoder::new().to_vec(&peer.engine.refresh())).unwrap();
        let limit = tachometer::limits::MAX_RECEIVED_BUCKET_LISTS;
        let samples = |bound: usize| {
            let exposition = exposition.replace("[0.5]", &format!("[{bound}]"));
            Samples::parse(PageFormat::Json, exposition.as_bytes()).unwrap()
        };
        for bound in 0..limit {
            samples(bound);
        }
        // A list that was already received keeps its one bound. A list beyond the limit is replaced
        // by the default bounds. Both also have the `+Inf` bucket.
        for (bound, expected) in
            [(limit - 1, 1), (limit, Buckets::Auto.bounds(tachometer::Unit::None).len())]
        {
            let fixture = Fixture::new();
            *FakeTarget::new(&fixture, "a", every(1)).0.lock().unwrap() = Some(samples(bound));
            fixture.advance(0);
            assert_eq!(fixture.exposition().matches("size_bucket").count(), expected + 1);
        }
    });
    assert!(warnings.is_none_or(|text| text.contains("bucket bounds")));
}

#[test]
fn samples_keep_their_names() {
    let exposition = "\
        # TYPE jobs_total counter\njobs_total_total 1\n\
        # TYPE bare counter\nbare 2\n\
        # TYPE both counter\nboth_total 3\nboth 4\n\
        # TYPE build_info info\nbuild_info_info{v=\"1\"} 1\n\
        # TYPE about info\nabout{v=\"1\"} 1\n\
        # TYPE queue gaugehistogram\nqueue_bucket{le=\"+Inf\"} 2\nqueue_gcount 2\nqueue_gsum 3\n\
        # EOF\n";
    let fixture = Fixture::new();
    let samples = Samples::parse(PageFormat::OpenMetrics, exposition.as_bytes()).unwrap();
    *FakeTarget::new(&fixture, "a", every(1)).0.lock().unwrap() = Some(samples);
    fixture.advance(0);
    let now = fixture.engine.refresh();
    let lines = exposition.lines().filter(|line| !line.starts_with('#'));
    let mut names: Vec<_> = lines.map(|line| line.split([' ', '{']).next().unwrap()).collect();
    names.sort_unstable();
    assert_eq!(
        now.series().map(|series| series.definition.name.as_str()).collect::<Vec<_>>(),
        names
    );
    assert_eq!(["both_total", "both"].map(|name| now.counter(name)), [Ok(3), Ok(4)]);
}

#[test]
fn float_histograms_of_peers_are_split_into_bucket_series_only_if_their_bounds_differ() {
    let fixture = Fixture::new();
    let relay = |name, bound| {
        let peer = Fixture::new();
        let metric = peer.registry.metric("slo_seconds", "Latency.");
        metric.float_histogram(&[bound]).unwrap().record(0.49);
        FakeTarget::new(&fixture, name, every(1)).relay(&peer);
        // Poll twice. If the bounds of the peers differ, their histograms become bucket series,
        // which the sources publish only in the second poll.
        fixture.advance(1);
        fixture.advance(1);
        fixture.engine.refresh()
    };
    relay("a", 0.3);
    let both = relay("b", 0.3).histogram("slo_seconds").unwrap();
    // With equal bounds, the metric stays a histogram and keeps its maximum, 0.49 in billionths.
    assert_eq!((both.count(), both.max()), (2, Some(490_000_000)));
    let now = relay("c", 0.7);
    let below =
        |source, le| now.counter_with("slo_seconds_bucket", &[("source", source), ("le", le)]).ok();
    assert_eq!([below("a", "0.3"), below("a", "0.7"), below("c", "0.7")], [Some(0), None, Some(1)]);
    assert_eq!(now.counter("slo_seconds_count"), Ok(3));
    assert_eq!(relay("d", -1.0).counter("slo_seconds_count"), Ok(4));
    assert!(fixture.sources.status().iter().all(|source| source.left_out.is_empty()));
}

#[test]
fn a_scraped_summary_is_exported_as_a_summary() {
    use tachometer::source::{PageFormat, PollSettings, Samples};
    use tachometer::{
        Encoder, JsonEncoder, Kind, OpenMetricsEncoder, OtlpEncoder, ProtobufEncoder,
        SummarySettings, TextEncoder,
    };
    let peer = crate::Fixture::new();
    let summary = peer.registry.summary("wait_seconds", "Wait.", SummarySettings::new()).unwrap();
    let encoders: [(_, Box<dyn Encoder>); 4] = [
        (PageFormat::Text, Box::new(TextEncoder::new())),
        (PageFormat::OpenMetrics, Box::new(OpenMetricsEncoder::new())),
        (PageFormat::Protobuf, Box::new(ProtobufEncoder::new())),
        (PageFormat::Json, Box::new(JsonEncoder::new())),
    ];
    for (format, mut encoder) in encoders {
        let fixture = Fixture::new();
        let (next, source) = settable_source("a");
        fixture.sources.add(source, PollSettings::new()).unwrap();
        for value in [None, Some(2.0), Some(7.5)] {
            assert!(value.is_none_or(|value| summary.record(value)));
            let body = encoder.to_vec(&peer.engine.refresh());
            *next.lock().unwrap() = Some(Samples::parse(format, &body).unwrap());
            fixture.advance(15);
            let now = fixture.engine.refresh();
            assert_eq!(
                now.select("wait_seconds", &[]).next().unwrap().definition.kind,
                Kind::Summary
            );
            for (body, expected) in [
                (TextEncoder::new().to_vec(&now), "# TYPE wait_seconds summary"),
                (OpenMetricsEncoder::new().to_vec(&now), "# TYPE wait_seconds summary"),
                (OtlpEncoder::json().to_vec(&now), "\"quantileValues\""),
            ] {
                let body = String::from_utf8(body).unwrap();
                assert!(body.contains(expected), "{format:?}: {body}");
            }
        }
    }
}
