//! An exemplar is on the bucket that counts its value, and a bucket's exemplars never go back.

use crate::float_exemplars::{SPAN, TRACE, in_openmetrics, in_protobuf, in_remote_write};
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::RemoteWriteVersion::{V1, V2};
use tachometer::{
    Buckets, Encoder as _, ManualClock, OpenMetricsEncoder, Precision, Registry, Snapshot, Unit,
};
use tachometer_engine::columns::{Filter, LabelSums, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::random::Random;
use test_support::{manual_engine, manual_engine_with_clock};

/// Returns the bound of each bucket in OpenMetrics, and the rest of its line.
fn buckets(snapshot: &Snapshot) -> Vec<(f64, String)> {
    let text = String::from_utf8(OpenMetricsEncoder::new().to_vec(snapshot)).unwrap();
    let lines = text.lines().filter_map(|line| line.split_once("le=\"")?.1.split_once("\"} "));
    lines.map(|(bound, rest)| (bound.parse().unwrap(), rest.to_owned())).collect()
}

#[test]
fn an_exemplar_near_a_bound_is_on_the_bucket_that_counts_it() {
    for precision in [Precision::One, Precision::Two, Precision::Three] {
        for nanos in (9_980_000..11_000_000).step_by(20_000).chain([10_000_001]) {
            let registry = Registry::new();
            let wait = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
            let wait = wait.precision(precision).buckets(Buckets::Fixed(&[0.01, 0.025]));
            wait.histogram().unwrap().record_with_exemplar(nanos, TRACE, SPAN);
            let now = manual_engine(&registry).refresh();
            let counting = buckets(&now).into_iter().find(|(_, rest)| rest.starts_with('1'));
            let bound = counting.unwrap().0;
            let expected = [(bound, bound.min(nanos as f64 / 1e9))];
            assert_eq!(in_openmetrics(&now), expected, "{nanos} ns, {precision:?}");
            assert_eq!(in_protobuf(&now), expected);
            assert_eq!(in_remote_write(V1, &now), expected);
            assert_eq!(in_remote_write(V2, &now), expected);
            let exact = now.select("wait_seconds", &[]).next().unwrap().exemplars()[0].value;
            assert_eq!(exact, nanos);
        }
    }
}

/// Calls the function that `register` returns with random values from 1 to 200. Prometheus rejects
/// an exemplar that is before the last one of its bucket, by millisecond and then by value.
fn assert_never_goes_back<F: Fn(u64)>(register: impl Fn(&Registry, &ManualClock) -> F) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let (record, mut random) = (register(&registry, &clock), Random::new(7));
    let mut filter = Filter::new();
    filter.drop_label("peer", ["*"], None).unwrap();
    let mut sums = LabelSums::with_filter(&engine.handle(), &SumOver::new(), filter);
    let mut last = BTreeMap::new();
    for step in 0..500 {
        for _ in 0..random.below(4) {
            let limit = [10, 30, 200][random.below(3) as usize];
            record(1 + random.below(limit));
        }
        // Several snapshots can be in one millisecond, or even have the same time.
        clock.advance(Duration::from_micros([0, 300, 1_000_000][random.below(3) as usize]));
        for (bound, rest) in buckets(&sums.combine(&engine.refresh())) {
            let Some((_, exemplar)) = rest.split_once("} ") else { continue };
            let (value, time) = exemplar.split_once(' ').unwrap();
            let time = &time[..time.find('.').map_or(time.len(), |dot| time.len().min(dot + 4))];
            let order: [f64; 2] = [time, value].map(|number| number.parse().unwrap());
            let before = last.insert(bound.to_bits(), order);
            assert!(before <= Some(order), "step {step}, le {bound}: {before:?}, then {order:?}");
        }
    }
    assert_eq!(last.len(), BOUNDS.len() + 1);
}

const BOUNDS: &[f64] = &[2.5, 10.0, 25.0, 100.0];

#[test]
fn the_exemplars_of_integers_never_go_back() {
    assert_never_goes_back(|registry, _| {
        let sizes = registry.metric("size", "Sizes.").buckets(Buckets::Fixed(BOUNDS));
        let sizes = sizes.histogram().unwrap();
        move |value| sizes.record_with_exemplar(value, TRACE, SPAN)
    });
}

#[test]
fn the_exemplars_of_a_sum_never_go_back() {
    assert_never_goes_back(|registry, _| {
        let parts = ["a", "b", "c"].map(|peer| {
            let sizes = registry.metric("size", "Sizes.").label("peer", peer);
            sizes.buckets(Buckets::Fixed(BOUNDS)).histogram().unwrap()
        });
        move |value| parts[value as usize % 3].record_with_exemplar(value, TRACE, SPAN)
    });
}

#[test]
fn the_exemplars_of_floats_never_go_back() {
    assert_never_goes_back(|registry, _| {
        let sizes = registry.metric("size", "Sizes.").float_histogram(BOUNDS).unwrap();
        move |value| sizes.record_with_exemplar(value as f64, TRACE, SPAN)
    });
}

#[test]
fn the_exemplars_of_whole_seconds_and_timers_in_one_histogram_never_go_back() {
    assert_never_goes_back(|registry, clock| {
        let waits = registry.metric("wait_seconds", "Waited.").buckets(Buckets::Fixed(BOUNDS));
        let (waits, clock) = (waits.histogram().unwrap(), clock.clone());
        move |value| {
            if value % 2 == 0 {
                return waits.record_with_exemplar(value, TRACE, SPAN);
            }
            clock.drive_timers(|| {
                let timer = waits.start();
                clock.advance(Duration::from_secs(value));
                timer.stop_with_exemplar(TRACE, SPAN);
            });
        }
    });
}
