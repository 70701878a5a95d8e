//! Counters and histograms that resume after a failure are not counted twice.

use crate::Fixture;
use crate::set::settable_source;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::source::{self, PageFormat, PollSettings, Samples};
use tachometer::{
    Encoder, History, JsonEncoder, OtlpEncoder, Snapshot, StatsdEncoder, Temporality,
};
use tachometer_engine::columns::{RemovedSeries, SnapshotPreparer};

/// Returns a text response with a counter and a histogram that have both reached `count`.
fn text_response(count: u64) -> String {
    format!(
        "# TYPE n_total counter\nn_total {count}\n# TYPE h histogram\n\
         h_bucket{{le=\"1\"}} {count}\nh_bucket{{le=\"+Inf\"}} {count}\nh_sum {}\nh_count {count}\n",
        count / 2
    )
}

/// Like [`text_response`], but returns samples from another engine, so the histogram is not
/// split into bucket series. Each of the histogram's values is 7.
fn samples(count: u64) -> Samples {
    let peer = Fixture::new();
    peer.registry.counter("n_total", "Events.").unwrap().add(count);
    peer.registry.histogram("h", "Sizes.").unwrap().record_n(7, count);
    Samples::parse(PageFormat::Json, &JsonEncoder::new().to_vec(&peer.engine.refresh())).unwrap()
}

/// Polls a source once for each of the `counts`, and returns the snapshot after each poll. `None`
/// makes the poll fail.
fn polled_snapshots(counts: &[Option<u64>], settings: PollSettings) -> Vec<Arc<Snapshot>> {
    polled_snapshots_in(&Fixture::new(), counts, settings)
}

/// Like [`polled_snapshots`], but uses the given fixture.
fn polled_snapshots_in(
    fixture: &Fixture,
    counts: &[Option<u64>],
    settings: PollSettings,
) -> Vec<Arc<Snapshot>> {
    let (next, source) = settable_source("a");
    fixture.sources.add(source, settings.interval(Duration::from_secs(1))).unwrap();
    let poll = |count: &Option<u64>| {
        *next.lock().unwrap() = count.map(samples);
        fixture.advance(10);
        fixture.engine.refresh()
    };
    counts.iter().map(poll).collect()
}

/// Like [`polled_snapshots`], but reads the counts with `source::include`, once per second.
fn included_snapshots(fixture: &Fixture, counts: &[Option<u64>]) -> Vec<Arc<Snapshot>> {
    let next = Arc::new(Mutex::new(None));
    let current = next.clone();
    source::include(&fixture.registry, move |text| {
        current
            .lock()
            .unwrap()
            .map(|count| text.push_str(&text_response(count)))
            .ok_or("on purpose")
    });
    let snapshot_with = |count: &Option<u64>| {
        *next.lock().unwrap() = *count;
        fixture.advance(1);
        fixture.engine.refresh()
    };
    counts.iter().map(snapshot_with).collect()
}

/// Returns the snapshots that a push target receives: one out of each `every` snapshots, plus the
/// last. Each also has the final values of the series that were removed since the previous push.
fn pushed_snapshots(all: &[Arc<Snapshot>], every: usize) -> Vec<Arc<Snapshot>> {
    let mut removed = RemovedSeries::default();
    let mut preparer = SnapshotPreparer::default();
    let mut sent = Vec::new();
    let max_removed_series = 10;
    for (index, now) in all.iter().enumerate() {
        removed.add(&all[index.saturating_sub(1)], now, max_removed_series);
        let is_last = index + 1 == all.len();
        if is_last || (index + 1) % every == 0 {
            sent.push(preparer.prepare(now, &std::mem::take(&mut removed), is_last).0);
        }
    }
    sent
}

/// Adds up the deltas that a StatsD server receives. Returns the counter's total and the
/// histogram's count.
fn statsd_totals(sent: &[Arc<Snapshot>]) -> [f64; 2] {
    let (mut encoder, mut totals) = (StatsdEncoder::new(), [0.0; 2]);
    for snapshot in sent {
        for line in String::from_utf8(encoder.to_vec(snapshot)).unwrap().lines() {
            // A line has the form `name:value|type`, optionally followed by `|@sample_rate`.
            let fields: Vec<_> = line.split([':', '|']).collect();
            let rate = fields.iter().find_map(|field| field.strip_prefix('@')).unwrap_or("1");
            match (fields[0], fields[2]) {
                ("n_total", _) => totals[0] += fields[1].parse::<f64>().unwrap(),
                // A histogram that has only its buckets is sent as counters.
                ("h_count", _) => totals[1] += fields[1].parse::<f64>().unwrap(),
                (_, "c") => {}
                // A histogram line with the sample rate `1 / n` stands for `n` values.
                _ => totals[1] += (1.0 / rate.parse::<f64>().unwrap()).round(),
            }
        }
        encoder.acknowledge(snapshot);
    }
    totals
}

/// Like [`statsd_totals`], but for a receiver of OTLP deltas.
fn otlp_totals(sent: &[Arc<Snapshot>]) -> [f64; 2] {
    let (mut encoder, mut totals) = (OtlpEncoder::json().temporality(Temporality::Delta), [0.0; 2]);
    for snapshot in sent {
        let json = String::from_utf8(encoder.to_vec(snapshot)).unwrap();
        for (total, key) in totals.iter_mut().zip(["\"asDouble\":", "\"count\":\""]) {
            let values =
                json.split(key).skip(1).filter_map(|rest| rest.split(['"', ',', '}']).next());
            *total += values.map(|value| value.parse::<f64>().unwrap()).sum::<f64>();
        }
        encoder.commit();
    }
    totals
}

#[test]
fn deltas_sum_to_the_increase_of_the_source() {
    let cases: [(&[_], _); 3] = [
        (&[Some(100), None, Some(110), Some(120)], 120.0),
        (&[Some(100), Some(102), None, None, Some(110), None, Some(110), None, Some(130)], 130.0),
        // The polled process restarts during the first failure, so the total is 100 + 10.
        (&[Some(100), None, Some(4), None, Some(10)], 110.0),
    ];
    for (counts, total) in cases {
        let expiring = PollSettings::new().stale_after(Duration::from_secs(5));
        let variants = [
            ("polled", polled_snapshots(counts, PollSettings::new())),
            ("stale_after", polled_snapshots(counts, expiring)),
            ("included", included_snapshots(&Fixture::new(), counts)),
        ];
        for (variant, all) in variants {
            // The first poll is a baseline. An included registry has counted in this process.
            let total = if variant == "included" { total } else { total - 100.0 };
            for every in 1..=counts.len() {
                let sent = pushed_snapshots(&all, every);
                let case = format!("{variant}, {counts:?}, {every}");
                assert_eq!(statsd_totals(&sent), [total; 2], "StatsD: {case}");
                assert_eq!(otlp_totals(&sent), [total; 2], "OTLP: {case}");
            }
        }
    }
}

#[test]
fn deltas_include_the_polls_that_no_snapshot_had_before_a_failure() {
    let fixture = Fixture::new();
    let (next, source) = settable_source("a");
    fixture.sources.add(source, PollSettings::new().interval(Duration::from_secs(1))).unwrap();
    let snapshot_after = |counts: &[Option<u64>]| {
        for count in counts {
            *next.lock().unwrap() = count.map(samples);
            fixture.advance(10);
        }
        fixture.engine.refresh()
    };
    let all = [&[Some(90), None][..], &[Some(100)], &[Some(110), None], &[Some(115)]];
    let sent = pushed_snapshots(&all.map(snapshot_after), 1);
    assert_eq!((statsd_totals(&sent), otlp_totals(&sent)), ([15.0; 2], [15.0; 2]));
}

#[test]
fn a_cumulative_target_gets_the_value_of_the_source() {
    let all = polled_snapshots(&[Some(100), None, Some(110), None, Some(120)], PollSettings::new());
    let last = pushed_snapshots(&all, all.len()).remove(0);
    assert_eq!((last.counter("n_total"), last.histogram("h").unwrap().count()), (Ok(120), 120));
}

#[test]
fn an_included_counter_that_resumes_at_the_same_value_has_no_increase() {
    let fixture = Fixture::new();
    let history = History::builder().start(&fixture.engine).unwrap();
    let counts = [vec![Some(1_000); 20], vec![None, Some(1_000), Some(1_000)]].concat();
    let now_ms =
        included_snapshots(&fixture, &counts).pop().unwrap().unix_time().as_millis() as i64;
    for query in ["increase(n_total[10s])", "histogram_count(increase(h[10s]))"] {
        let result = Query::parse(query).unwrap().instant(&history, now_ms, &Settings::default());
        let Answer::Vector(samples) = result.unwrap() else { panic!("{query} is not a vector") };
        assert_eq!(samples[0].value.as_float(), Some(0.0), "{query}");
    }
}

#[test]
fn windows_and_deltas_include_increases_during_a_failure() {
    let counts = [Some(100), Some(102), None, None, Some(110), None, Some(130), Some(132)];
    for is_polled in [false, true] {
        let fixture = Fixture::new();
        let history = History::builder().start(&fixture.engine).unwrap();
        let all = if is_polled {
            polled_snapshots_in(&fixture, &counts, PollSettings::new())
        } else {
            included_snapshots(&fixture, &counts)
        };
        let window =
            |name| history.between(name, &[], all[0].unix_time(), all[7].unix_time()).unwrap();
        assert_eq!(window("n_total").float_increase(), Ok(32.0), "{is_polled}");
        let histogram = window("h").histogram().unwrap();
        // Each polled value is 7. In the included text, the sum is half of the count.
        let sum = if is_polled { 7.0 * 32.0 } else { 16.0 };
        assert_eq!((histogram.count(), histogram.sum_exported()), (32, sum), "{is_polled}");
        // The first snapshot after the failures has the whole increase from 102 to 110.
        let delta = all[4].since(&all[3]);
        assert_eq!((delta.counter("n_total"), delta.histogram("h").unwrap().count()), (Ok(8), 8));
    }
}
