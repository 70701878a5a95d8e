//! A histogram or an info metric is one metric, whichever formats its series arrive in.

use crate::Fixture;
use crate::set::settable_source;
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::source::{PageFormat, PollSettings, Samples};
use tachometer::{
    Encoder, History, JsonEncoder, OpenMetricsEncoder, ProtobufEncoder, TextEncoder, Unit,
};

/// Records `count` waits of 3 ms, and an info metric.
fn record(fixture: &Fixture, count: u64) {
    let waits = fixture.registry.metric("wait_seconds", "Waits.").unit(Unit::Nanoseconds);
    waits.histogram().unwrap().record_n(3_000_000, count);
    fixture.registry.metric("build_info", "Build.").label("version", "1").info().unwrap();
}

/// Adds a source, and returns a function that sets its response.
fn target(fixture: &Fixture, name: &str) -> impl Fn(PageFormat, &[u8]) + use<> {
    let (next, source) = settable_source(name);
    fixture.sources.add(source, PollSettings::new().interval(Duration::from_secs(1))).unwrap();
    move |format, body| *next.lock().unwrap() = Some(Samples::parse(format, body).unwrap())
}

fn encode(peer: &Fixture, format: PageFormat) -> Vec<u8> {
    let snapshot = peer.engine.refresh();
    match format {
        PageFormat::Json => JsonEncoder::new().to_vec(&snapshot),
        PageFormat::Protobuf => ProtobufEncoder::new().to_vec(&snapshot),
        PageFormat::OpenMetrics => OpenMetricsEncoder::new().to_vec(&snapshot),
        _ => TextEncoder::new().to_vec(&snapshot),
    }
}

/// Asserts that nothing is left out, and returns the count and the sum of the waits from `source`.
#[track_caller]
fn waits_of(fixture: &Fixture, source: &str) -> (u64, u128) {
    for status in fixture.sources.status() {
        assert_eq!(status.left_out, [], "{}", status.name);
    }
    let now = fixture.engine.refresh();
    let waits = now.histogram_with("wait_seconds", &[("source", source)]).unwrap();
    (waits.count(), waits.sum())
}

const LOSSY_FORMATS: [PageFormat; 3] =
    [PageFormat::Text, PageFormat::OpenMetrics, PageFormat::Protobuf];

#[test]
fn scraped_buckets_beside_a_histogram_of_this_process_give_only_their_count_and_sum() {
    // Every engine has the metrics of tachometer, and their names cannot be changed.
    for (name, is_reported) in [("wait_seconds", true), ("tachometer_wait_seconds", false)] {
        for format in LOSSY_FORMATS {
            let (peer, fixture) = (Fixture::new(), Fixture::new());
            let [theirs, _ours] = [&peer, &fixture].map(|process| {
                process.registry.metric(name, "Waits.").unit(Unit::Nanoseconds).histogram().unwrap()
            });
            let serve = target(&fixture, "a");
            for total in [10, 20] {
                theirs.record_n(500_000_000, 10);
                serve(format, &encode(&peer, format));
                fixture.advance(1);
                let now = fixture.engine.refresh();
                assert_eq!(now.histogram(name).unwrap().quantile(0.5), None);
                assert_eq!(now.counter(&format!("{name}_count")), Ok(total));
                assert_eq!(now.gauge(&format!("{name}_sum")), Ok(total as f64 / 2.0));
                let left_out = format!("{:?}", fixture.sources.status()[0].left_out);
                assert_eq!(left_out.contains("wait_seconds_bucket"), is_reported, "{left_out}");
            }
        }
    }
}

#[test]
fn a_float_histogram_at_full_resolution_joins_a_histogram_of_this_process() {
    let fixture = Fixture::new();
    record(&fixture, 1);
    let serve = target(&fixture, "a");
    for rounds in [1, 2] {
        let (format, body) = Export::Buckets(PageFormat::Json, &[0.1, 1.1]).response(rounds);
        serve(format, &body);
        fixture.advance(1);
        assert_eq!(waits_of(&fixture, "a"), (5 * rounds, u128::from(rounds) * 3_000_000_000));
        let waits = fixture.engine.refresh().histogram_with("wait_seconds", &[("source", "a")]);
        assert_eq!(waits.unwrap().quantile(0.5).map(|nanos| nanos / 10_000_000), Some(60));
    }
}

#[test]
fn targets_with_and_without_the_lossless_format_share_a_histogram_in_either_order() {
    let orders = LOSSY_FORMATS.map(|lossy| [[lossy, PageFormat::Json], [PageFormat::Json, lossy]]);
    for formats in orders.into_iter().flatten() {
        let (peer, fixture) = (Fixture::new(), Fixture::new());
        record(&peer, 10);
        for (name, format) in ["a", "b"].into_iter().zip(formats) {
            target(&fixture, name)(format, &encode(&peer, format));
            fixture.advance(1);
        }
        // If the first target's bucket series were replaced, they return with its next poll.
        fixture.advance(1);
        for name in ["a", "b"] {
            assert_eq!(waits_of(&fixture, name), (10, 30_000_000), "{formats:?}");
        }
    }
}

#[test]
fn a_poll_that_no_snapshot_has_counts_after_its_buckets_give_way() {
    let (peer, fixture) = (Fixture::new(), Fixture::new());
    let serve = target(&fixture, "a");
    let mut increase = 0;
    for poll in 0..4 {
        record(&peer, 10);
        serve(PageFormat::Text, &encode(&peer, PageFormat::Text));
        let earlier = fixture.engine.refresh();
        fixture.advance(1);
        if poll == 1 {
            // The application's histogram evicts the series that were just polled.
            record(&fixture, 0);
        }
        let now = fixture.engine.refresh();
        let delta = now.since(&earlier);
        increase += delta.histogram("wait_seconds").map_or(0, |new| new.count())
            + delta.counter("wait_seconds_count").unwrap_or(0);
    }
    // The first poll is the baseline.
    assert_eq!(increase, 30);
}

#[test]
fn a_float_histogram_that_is_split_beside_buckets_loses_no_poll() {
    let (peer, fixture) = (Fixture::new(), Fixture::new());
    let waits = peer.registry.metric("wait_seconds", "Waits.").float_histogram(&[1.0]).unwrap();
    let mut targets = vec![(PageFormat::Json, target(&fixture, "a"))];
    let mut increase = 0;
    for poll in 0..6 {
        if poll == 2 {
            targets.push((PageFormat::Text, target(&fixture, "b")));
        }
        waits.record(0.5);
        targets.iter().for_each(|(format, serve)| serve(*format, &encode(&peer, *format)));
        let earlier = fixture.engine.refresh();
        fixture.advance(1);
        let now = fixture.engine.refresh();
        let delta = now.since(&earlier);
        increase += delta.histogram("wait_seconds").map_or(0, |new| new.count())
            + delta.counter("wait_seconds_count").unwrap_or(0);
    }
    // The first poll of each target is its baseline.
    assert_eq!(increase, 5 + 3);
}

#[test]
fn inconsistent_buckets_join_a_histogram_with_their_total_count() {
    let fixture = Fixture::new();
    fixture.registry.metric("wait_seconds", "Waits.").float_histogram(&[1.0, 2.0]).unwrap();
    let body = "# TYPE wait_seconds histogram\nwait_seconds_bucket{le=\"-1\"} 2\n\
        wait_seconds_bucket{le=\"1\"} 9\nwait_seconds_bucket{le=\"2\"} 3\n\
        wait_seconds_bucket{le=\"1e300\"} 4\nwait_seconds_bucket{le=\"+Inf\"} 5\n\
        wait_seconds_count 5\nwait_seconds_sum 2\n";
    target(&fixture, "a")(PageFormat::Text, body.as_bytes());
    fixture.advance(1);
    assert_eq!(waits_of(&fixture, "a").0, 5);
}

/// How a target exports its waits, of which a fifth each take 0.2, 0.4, 0.6, 0.8 and 1 s.
#[derive(Clone, Copy, Debug)]
enum Export {
    Hdr,
    Buckets(PageFormat, &'static [f64]),
    /// Only the bucket `+Inf`, like a native histogram in the text format.
    Totals,
}

impl Export {
    /// Returns the response of a target that has had `5 * rounds` waits.
    fn response(self, rounds: u64) -> (PageFormat, Vec<u8>) {
        let peer = Fixture::new();
        let waits = peer.registry.metric("wait_seconds", "Waits.");
        let millis = (0..5 * rounds).map(|index| 200 * (1 + index % 5));
        let format = match self {
            Export::Hdr => {
                let waits = waits.unit(Unit::Nanoseconds).histogram().unwrap();
                millis.for_each(|millis| waits.record(millis * 1_000_000));
                PageFormat::Json
            }
            Export::Buckets(format, bounds) => {
                let waits = waits.float_histogram(bounds).unwrap();
                millis.for_each(|millis| waits.record(millis as f64 / 1e3));
                format
            }
            Export::Totals => {
                let (count, sum) = (5 * rounds, 3 * rounds);
                let body = format!(
                    "# TYPE wait_seconds histogram\nwait_seconds_bucket{{le=\"+Inf\"}} {count}\n\
                     wait_seconds_count {count}\nwait_seconds_sum {sum}\n"
                );
                return (PageFormat::Text, body.into_bytes());
            }
        };
        (format, encode(&peer, format))
    }
}

/// An engine whose sources are named by their index in a list of exports.
struct Fleet {
    fixture: Fixture,
    history: History,
    /// The waits of each target, in fives.
    rounds: u64,
}

impl Fleet {
    /// Adds the targets in `order`, and polls until each has had the same form for a while. Asserts
    /// that no wait is counted twice meanwhile.
    fn of(fixture: Fixture, exports: &[Export], order: &[usize]) -> Fleet {
        let history = History::builder().start(&fixture.engine).unwrap();
        let (mut targets, mut rounds, mut new_waits) = (Vec::new(), 100, 0);
        let mut in_deltas = 0;
        for poll in 0..3 * order.len() + 6 {
            if let Some(&index) = order.get(poll / 3).filter(|_| poll % 3 == 0) {
                targets.push((exports[index], target(&fixture, &index.to_string())));
            }
            rounds += 1;
            for (export, serve) in &targets {
                let (format, body) = export.response(rounds);
                serve(format, &body);
                new_waits += 5;
            }
            let earlier = fixture.engine.refresh();
            fixture.advance(1);
            let now = fixture.engine.refresh();
            let delta = now.since(&earlier);
            in_deltas += delta.histogram("wait_seconds").map_or(0, |new| new.count())
                + delta.counter("wait_seconds_count").unwrap_or(0);
        }
        // The first poll of each target is its baseline.
        assert_eq!(in_deltas, new_waits - 5 * order.len() as u64, "{exports:?} {order:?}");
        for status in fixture.sources.status() {
            assert_eq!(status.left_out, [], "{exports:?} {order:?}");
        }
        let fleet = Fleet { fixture, history, rounds };
        for query in [
            "sum(increase(wait_seconds_count[1m]))",
            "sum(increase(wait_seconds_bucket{le=\"+Inf\"}[1m]))",
            "histogram_count(sum(increase(wait_seconds[1m])))",
        ] {
            // PromQL extrapolates.
            let increase = fleet.value(query);
            assert!(increase < 1.3 * new_waits as f64, "{query}: {increase} {exports:?} {order:?}");
        }
        fleet
    }

    #[track_caller]
    fn value(&self, query: &str) -> f64 {
        let now = self.fixture.engine.snapshot().unix_time().as_millis() as i64;
        let answer = Query::parse(query).unwrap().instant(&self.history, now, &Settings::default());
        let Ok(Answer::Vector(samples)) = &answer else { panic!("{query}: {answer:?}") };
        assert_eq!(samples.len(), 1, "{query}");
        samples[0].value.as_float().unwrap()
    }

    /// Asserts the median of the recent waits that `matchers` select.
    #[track_caller]
    fn assert_median(&self, matchers: &str, expected: f64) {
        let rate = format!("sum(rate(wait_seconds{{{matchers}}}[3s]))");
        let median = self.value(&format!("histogram_quantile(0.5, {rate})"));
        assert!((median - expected).abs() < 0.005, "{matchers}: {median}, not {expected}");
    }

    /// Asserts that `source` has exactly the `buckets`, each with the fifths of its waits.
    #[track_caller]
    fn assert_buckets(&self, source: usize, buckets: &[(&str, u64)]) {
        let (exposition, start) =
            (self.fixture.exposition(), format!("wait_seconds_bucket{{source=\"{source}\""));
        assert_eq!(exposition.matches(&start).count(), buckets.len(), "{exposition}");
        for (bound, fifths) in buckets {
            let (series, count) = (format!("{start},le=\"{bound}\"}}"), fifths * self.rounds);
            assert!(exposition.contains(&format!("{series} {count}\n")), "{series}\n{exposition}");
            assert_eq!(self.value(&series), count as f64, "{series}");
        }
    }
}

const ORDERS_OF_THREE: [[usize; 3]; 6] =
    [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

#[test]
fn buckets_beside_a_finer_histogram_have_the_quantiles_that_their_bounds_give() {
    for format in [PageFormat::Text, PageFormat::Json] {
        for order in [[0, 1], [1, 0]] {
            let exports = [Export::Hdr, Export::Buckets(format, &[0.1, 1.1])];
            let fleet = Fleet::of(Fixture::new(), &exports, &order);
            // A float histogram in the JSON format has HDR buckets too, which give the same median.
            for matchers in ["source='1'", "source='0'", ""] {
                fleet.assert_median(matchers, 0.6);
            }
            for source in order {
                fleet.assert_buckets(source, &[("0.1", 0), ("1.1", 5), ("+Inf", 5)]);
            }
            let now = fleet.fixture.engine.refresh();
            let highest = |source| {
                let waits = now.histogram_with("wait_seconds", &[("source", source)]).unwrap();
                waits.quantile(0.9).map(|nanos| nanos / 10_000_000)
            };
            let is_precise = format == PageFormat::Json;
            assert_eq!(["0", "1"].map(highest), [Some(100), is_precise.then_some(100)]);
        }
    }
}

#[test]
fn targets_with_different_bounds_keep_the_shared_ones_in_any_order() {
    use PageFormat::{Json, Text};
    for formats in [[Text, Text], [Text, Json], [Json, Json]] {
        let exports = [
            Export::Hdr,
            Export::Buckets(formats[0], &[0.1, 0.3, 0.7, 2.0]),
            Export::Buckets(formats[1], &[0.3, 0.5, 0.7, 2.0, 4.0]),
        ];
        for order in ORDERS_OF_THREE {
            let fleet = Fleet::of(Fixture::new(), &exports, &order);
            for source in order {
                fleet.assert_buckets(source, &[("0.3", 1), ("0.7", 3), ("2.0", 5), ("+Inf", 5)]);
                fleet.assert_median(&format!("source='{source}'"), 0.6);
            }
        }
    }
}

#[test]
fn targets_without_a_shared_bound_keep_their_counts() {
    let buckets = |bounds| Export::Buckets(PageFormat::Text, bounds);
    for order in ORDERS_OF_THREE {
        let exports = [Export::Hdr, buckets(&[0.3]), buckets(&[0.7])];
        let fleet = Fleet::of(Fixture::new(), &exports, &order);
        order.into_iter().for_each(|source| fleet.assert_buckets(source, &[("+Inf", 5)]));
        fleet.assert_median("source='0'", 0.6);
    }
}

#[test]
fn a_target_without_bounds_contributes_only_its_count_and_sum() {
    for order in [[0, 1], [1, 0]] {
        let fleet = Fleet::of(Fixture::new(), &[Export::Hdr, Export::Totals], &order);
        fleet.assert_median("", 0.6);
        fleet.assert_buckets(1, &[]);
        assert_eq!(fleet.value("wait_seconds_count{source='1'}"), 5.0 * fleet.rounds as f64);
    }
}

#[test]
fn a_histogram_that_the_application_registers_later_has_its_own_bounds() {
    let exports = [Export::Hdr, Export::Buckets(PageFormat::Text, &[0.1, 1.1])];
    let Fleet { fixture, .. } = Fleet::of(Fixture::new(), &exports, &[0, 1]);
    record(&fixture, 1);
    fixture.advance(1);
    assert!(fixture.exposition().contains("wait_seconds_bucket{le=\"0.005\"} 1\n"));
    let now = fixture.engine.refresh();
    let precise = now.histogram_with("wait_seconds", &[("source", "0")]).unwrap();
    assert_eq!(now.counter("wait_seconds_count"), Ok(precise.count()));
}
