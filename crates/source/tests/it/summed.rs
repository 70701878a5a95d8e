//! Exports that drop labels or buckets, while polled series are reset, omitted and resumed.

use crate::Fixture;
use crate::set::settable_source;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use tachometer::source::{self, PageFormat, Samples};
use tachometer::{Encoder, OtlpEncoder, Snapshot, StatsdEncoder, Temporality};
use tachometer_engine::columns::{Filter, LabelSums, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::process::isolated_stderr;

/// Returns a page with a counter, a histogram and a summary. Each member has a value of the label
/// `p`, the bound of its histogram, and the value of all its series.
fn page(members: &[(&str, u32, u32)]) -> String {
    let mut text = "# TYPE n_total counter\n# TYPE h histogram\n# TYPE s summary\n".to_owned();
    for (p, bound, value) in members {
        for le in [&bound.to_string(), "+Inf"] {
            text += &format!("h_bucket{{p=\"{p}\",le=\"{le}\"}} {value}\n");
        }
        for name in TOTALS {
            text += &format!("{name}{{p=\"{p}\"}} {value}\n");
        }
    }
    text
}

const TOTALS: [&str; 5] = ["n_total", "h_count", "h_sum", "s_count", "s_sum"];

fn sums_without_p(fixture: &Fixture, metrics: &str) -> LabelSums {
    let mut filter = Filter::new();
    filter.drop_label("p", [metrics], None).unwrap();
    LabelSums::with_filter(&fixture.engine.handle(), &SumOver::new(), filter)
}

/// Returns a function that polls a page, and returns the snapshot without and with `p` dropped from
/// `metrics`. `None` makes the poll fail.
fn poller(metrics: &str) -> impl FnMut(Option<String>) -> [Arc<Snapshot>; 2] + use<> {
    let fixture = Fixture::new();
    let (next, source) = settable_source("a");
    fixture.add(source);
    let mut sums = sums_without_p(&fixture, metrics);
    move |page| {
        *next.lock().unwrap() =
            page.map(|page| Samples::parse(PageFormat::Text, page.as_bytes()).unwrap());
        fixture.advance(15);
        let snapshot = fixture.engine.refresh();
        [snapshot.clone(), sums.combine(&snapshot)]
    }
}

fn value(snapshot: &Snapshot, name: &str) -> f64 {
    snapshot.float_counter(name).or_else(|_| snapshot.gauge(name)).unwrap()
}

/// Returns the sum of the increases of the counter `name` that `encoder` sends for `snapshot`.
fn send(encoder: &mut StatsdEncoder, snapshot: &Arc<Snapshot>, name: &str) -> f64 {
    let lines = String::from_utf8(encoder.to_vec(snapshot)).unwrap();
    encoder.acknowledge(snapshot);
    let values = lines.lines().filter_map(|line| line.strip_prefix(name)?.split_once("|c"));
    values.map(|(value, _)| value[1..].parse::<f64>().unwrap()).sum()
}

#[test]
fn totals_count_each_increase_once() {
    let mut poll = poller("*");
    let mut receivers = [(); 2].map(|()| (StatsdEncoder::new(), 0.0));
    for (members, total) in [
        (Some(&[("a", 1, 110), ("b", 1, 1_000)][..]), 1_110.0),
        (Some(&[("a", 1, 3), ("b", 1, 1_000)]), 1_113.0),
        (None, 1_113.0),
        (Some(&[("a", 1, 5), ("b", 1, 1_001)]), 1_116.0),
        (Some(&[("a", 1, 5)]), 1_116.0),
        (Some(&[("a", 1, 5), ("b", 1, 1_002)]), 1_117.0),
        (None, 1_117.0),
        (Some(&[("a", 1, 5)]), 1_117.0),
        (Some(&[]), 1_117.0),
        (Some(&[("a", 1, 2), ("b", 1, 1_003)]), 1_120.0),
    ] {
        let snapshots = poll(members.map(page));
        assert_eq!(TOTALS.map(|name| value(&snapshots[1], name)), [total; 5], "{members:?}");
        assert_eq!(value(&snapshots[1], "h_bucket"), 2.0 * total);
        for ((encoder, received), snapshot) in receivers.iter_mut().zip(&snapshots) {
            *received += send(encoder, snapshot, "n_total");
            assert_eq!(*received, total - 1_110.0, "{members:?}");
        }
    }
}

#[test]
fn an_increase_that_no_snapshot_had_before_a_gap_is_counted_after_it() {
    // Each step polls pages on which `a` has these values, and then takes one snapshot. `None` is a
    // gap. `b` has ended with 1,000 before the first step.
    let steps: [(&[Option<u32>], f64); 5] = [
        (&[Some(100)], 1_100.0),
        (&[Some(110), None], 1_100.0),
        (&[Some(115)], 1_115.0),
        (&[Some(120), None, Some(125), None, Some(130)], 1_130.0),
        // The reset is visible only in comparison with the value that no snapshot had.
        (&[Some(200), None, Some(140)], 1_270.0),
    ];
    for gap in [None, Some(page(&[]))] {
        let fixture = Fixture::new();
        let (next, source) = settable_source("a");
        fixture.add(source);
        let mut sums = sums_without_p(&fixture, "*");
        let poll = |page: Option<String>| {
            *next.lock().unwrap() =
                page.map(|page| Samples::parse(PageFormat::Text, page.as_bytes()).unwrap());
            fixture.advance(3_600);
        };
        let (mut statsd, mut received) = (StatsdEncoder::new(), 0.0);
        poll(Some(page(&[("b", 1, 1_000)])));
        received += send(&mut statsd, &fixture.engine.refresh(), "n_total");
        for (values, total) in steps {
            for value in values {
                poll(value.map(|value| page(&[("a", 1, value)])).or(gap.clone()));
            }
            let snapshot = fixture.engine.refresh();
            let summed = sums.combine(&snapshot);
            assert_eq!(TOTALS.map(|name| value(&summed, name)), [total; 5], "{values:?}");
            received += send(&mut statsd, &snapshot, "n_total");
            assert_eq!(received, total - 1_100.0, "{values:?}");
        }
    }
}

#[test]
fn an_included_series_that_is_omitted_and_returns_is_counted_once() {
    let fixture = Fixture::new();
    let next = Arc::new(Mutex::new(String::new()));
    let current = next.clone();
    source::include(&fixture.registry, move |text| text.write_str(&current.lock().unwrap()));
    let mut sums = sums_without_p(&fixture, "*");
    let (mut statsd, mut received) = (StatsdEncoder::new(), 0.0);
    for (members, total) in [
        (&[("a", 1, 10), ("b", 1, 1_000)][..], 1_010),
        (&[("a", 1, 10)], 1_010),
        (&[("a", 1, 11)], 1_011),
        (&[("a", 1, 11), ("b", 1, 1_002)], 1_013),
        (&[("a", 1, 11)], 1_013),
        // A lower value is that of a new series.
        (&[("a", 1, 11), ("b", 1, 5)], 1_018),
    ] {
        *next.lock().unwrap() = page(members);
        let snapshot = fixture.engine.refresh();
        let summed = sums.combine(&snapshot);
        let scalars = ["n_total", "s_count", "s_sum"].map(|name| value(&summed, name));
        assert_eq!(scalars, [total as f64; 3], "{members:?}");
        assert_eq!(summed.histogram("h").unwrap().count(), total, "{members:?}");
        received += send(&mut statsd, &snapshot, "n_total");
        assert_eq!(received, total as f64, "{members:?}");
    }
}

#[test]
fn an_omitted_series_is_forgotten_after_240_polls() {
    for (polls, total) in [(240, 11.0), (241, 10.0)] {
        let mut poll = poller("*");
        poll(Some(page(&[("a", 1, 10)])));
        for _ in 0..polls {
            poll(Some(page(&[])));
        }
        assert_eq!(value(&poll(Some(page(&[("a", 1, 11)])))[1], "n_total"), total);
    }
}

#[test]
fn the_oldest_of_too_many_omitted_series_are_forgotten_with_a_warning() {
    let Some(log) = isolated_stderr(|| {
        let mut poll = poller("*");
        let mut total = |(range, count): (std::ops::Range<u32>, u32)| {
            let lines = String::from_iter(range.map(|p| format!("n_total{{p=\"{p}\"}} {count}\n")));
            value(&poll(Some(format!("# TYPE n_total counter\n{lines}")))[1], "n_total")
        };
        // The third poll omits 10,001 series, of which the first has been absent longest.
        let totals = [(0..1, 1), (1..10_001, 1), (10_001..10_002, 1), (1..2, 3), (0..1, 9)];
        assert_eq!(totals.map(&mut total), [1.0, 1.0, 1.0, 3.0, 3.0]);
    }) else {
        return;
    };
    assert_eq!(log.matches("more than 10000 series have disappeared").count(), 1, "{log}");
}

#[test]
fn a_sum_of_histograms_has_only_their_shared_bounds() {
    let Some(log) = isolated_stderr(|| {
        let mut poll = poller("h_count");
        let buckets = |snapshot: &Snapshot| {
            let bounds = snapshot.select("h_bucket", &[]).map(|series| {
                let le = series.label("le").unwrap().to_owned();
                format!("{le} {}", snapshot.float_counter_with("h_bucket", &[("le", &le)]).unwrap())
            });
            Vec::from_iter(bounds)
        };
        for (members, expected) in [
            (&[("a", 1, 100), ("b", 1, 2)][..], &["+Inf 102", "1.0 102"][..]),
            (&[("a", 1, 100), ("b", 1, 2), ("c", 5, 3)], &["+Inf 102"]),
            (&[("c", 5, 4)], &["+Inf 103"]),
            (&[("a", 1, 101)], &["+Inf 104"]),
        ] {
            let [_, summed] = poll(Some(page(members)));
            assert_eq!(buckets(&summed), expected);
            assert_eq!(value(&summed, "h_sum"), value(&summed, "h_count"));
        }
    }) else {
        return;
    };
    assert_eq!(log.matches("`h_bucket` has only the bounds").count(), 1, "{log}");
}

#[test]
fn negative_values_lower_the_sum_of_a_histogram_without_buckets() {
    let fixture = Fixture::new();
    let histogram = fixture.registry.metric("n", "Numbers.").float_histogram(&[1.0]).unwrap();
    let mut filter = Filter::new();
    filter.drop_series(["n_bucket", "n_count"], None).unwrap();
    let mut sums = LabelSums::with_filter(&fixture.engine.handle(), &SumOver::new(), filter);
    let mut statsd = StatsdEncoder::new();
    let mut otlp = OtlpEncoder::json().temporality(Temporality::Delta);
    for number in [100.0, -1.0, -1.0, -200.0, 3.0] {
        histogram.record(number);
        fixture.advance(1);
        let snapshot = sums.combine(&fixture.engine.refresh());
        assert_eq!(send(&mut statsd, &snapshot, "n_sum"), number);
        let json = String::from_utf8(otlp.to_vec(&snapshot)).unwrap();
        let sent = json.split_once("\"asDouble\":").unwrap().1.split([',', '}']).next();
        assert_eq!(sent.unwrap().parse(), Ok(number), "{json}");
        assert!(!json.contains("isMonotonic"), "{json}");
        otlp.commit();
        let mut protobuf = OtlpEncoder::protobuf();
        let body = protobuf.to_vec(&snapshot);
        let request = test_support::otlp::oracle::decode(protobuf.content_type(), &body);
        assert!(format!("{request:?}").contains("is_monotonic: false"), "{request:?}");
    }
}

#[test]
fn a_sum_that_begins_with_a_series_without_the_label_does_not_jump() {
    let mut poll = poller("*");
    let mut statsd = StatsdEncoder::new();
    for (lines, sum, sent) in [
        ("n_total 100\n", 100.0, 0.0),
        ("n_total 101\nn_total{p=\"a\"} 5000\n", 101.0, 1.0),
        ("n_total 101\nn_total{p=\"a\"} 5002\n", 103.0, 2.0),
    ] {
        let [_, summed] = poll(Some(format!("# TYPE n_total counter\n{lines}")));
        assert_eq!((value(&summed, "n_total"), send(&mut statsd, &summed, "n_total")), (sum, sent));
    }
}

#[test]
fn a_sum_that_begins_while_a_series_is_missing_does_not_jump_when_it_returns() {
    let fixture = Fixture::new();
    let (next, source) = settable_source("a");
    fixture.add(source);
    let poll = |members: &[(&str, u32, u32)]| {
        *next.lock().unwrap() = Samples::parse(PageFormat::Text, page(members).as_bytes()).ok();
        fixture.advance(15);
        fixture.engine.refresh()
    };
    poll(&[("a", 1, 10), ("b", 1, 1_000)]);
    let during_gap = poll(&[("a", 1, 10)]);
    let mut sums = sums_without_p(&fixture, "*");
    assert_eq!(value(&sums.combine(&during_gap), "n_total"), 10.0);
    let summed = sums.combine(&poll(&[("a", 1, 10), ("b", 1, 1_003)]));
    assert_eq!(TOTALS.map(|name| value(&summed, name)), [13.0; 5]);
}

#[test]
fn rounding_does_not_lower_a_small_sum_that_large_totals_have_joined() {
    let (mut poll, mut last) = (poller("*"), 0.0);
    for step in 0..32_u32 {
        let totals = [0.3, 1e12 + 0.1, 3e11 + 0.7, 7e12 + 0.2].into_iter().zip(0..);
        let present = totals.filter(|(_, p)| (step + 1) >> p & 1 == 1);
        let lines = String::from_iter(present.map(|(n, p)| format!("n_total{{p=\"{p}\"}} {n}\n")));
        let sum = value(&poll(Some(format!("# TYPE n_total counter\n{lines}")))[1], "n_total");
        assert!((last..0.4).contains(&sum), "{sum} after {last}");
        last = sum;
    }
}
