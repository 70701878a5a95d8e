//! Tests an engine with manual snapshots and a manual clock: reproducible scrape responses, engine
//! and scope labels, exported units, deltas between snapshots, per-snapshot values, and threads
//! that stay idle over many snapshots.

use std::time::Duration;
use tachometer::{
    Counter, Engine, Error, FamilyOf, Gauge, Histogram, ManualClock, Registry, Snapshot, Unit,
};
use test_support::random::Random;
use test_support::{manual_engine, manual_engine_with_clock, render_text, text_format};

const START: Duration = Duration::from_secs(1_700_000_000);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Makes a fixed sequence of pseudorandom updates in a new registry, and returns the scrape
/// response after each of 20 steps.
fn scrape_responses() -> Vec<Vec<u8>> {
    let clock = ManualClock::at(START);
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let up_down = registry.up_down_counter("balance", "Up and down.").unwrap();
    let gauge = registry.gauge("level", "Set.").unwrap();
    let waits = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    let waits = waits.label("queue", "in").histogram().unwrap();
    let sizes =
        registry.metric("size_bytes", "By peer.").unit(Unit::Bytes).expire_after(IDLE_TIMEOUT);
    let sizes: FamilyOf<Histogram, [String; 1]> = sizes.keys(["peer"]).family_of().unwrap();
    let builder = Engine::builder().registry(&registry).label("node", "n-1").manual(&clock);
    let engine = builder.start().unwrap();
    let mut encoder = tachometer::TextEncoder::new();
    let mut random = Random::new(7);
    (0..20)
        .map(|step| {
            for _ in 0..200 {
                counter.add(random.below(100));
                up_down.add(random.below(100) as i64 - 50);
                gauge.set(random.next() as f64 / 7.0);
                waits.record(random.magnitude(50));
                sizes
                    .at([&format!("peer-{}", step + random.below(4))])
                    .record(random.magnitude(30));
            }
            clock.advance(IDLE_TIMEOUT / 3);
            let mut body = Vec::new();
            encoder.encode(&engine.refresh(), &mut body);
            body
        })
        .collect()
}

#[test]
fn the_same_updates_give_the_same_scrape_responses() {
    let (first, second) = (scrape_responses(), scrape_responses());
    assert_eq!(first, second);
    let samples = text_format::parse(std::str::from_utf8(first.last().unwrap()).unwrap());
    assert!(samples.keys().all(|(_, labels)| labels.contains(&("node".into(), "n-1".into()))));
    let peers = |body: &[u8]| {
        let samples = text_format::parse(std::str::from_utf8(body).unwrap());
        samples.keys().filter(|(name, _)| name == "size_bytes_count").count()
    };
    assert!(peers(&first[19]) < 20, "idle peers have expired");
    assert_eq!(peers(&first[0]), 4);
}

#[test]
fn a_single_handle_and_a_family_share_a_series() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let alone = registry.metric("count_total", "Counted.").label("peer", "a").counter().unwrap();
    alone.add(1);
    let family: FamilyOf<Counter, [String; 1]> =
        registry.metric("count_total", "Counted.").keys(["peer"]).family_of().unwrap();
    family.at(["a"]).add(10);
    family.at(["b"]).add(5);
    let again = registry.metric("count_total", "Counted.").label("peer", "b").counter().unwrap();
    again.add(50);
    alone.add(100);
    let sizes = registry.metric("size", "Sizes.").label("peer", "a").histogram().unwrap();
    sizes.record(1);
    let by_peer: FamilyOf<Histogram, [String; 1]> =
        registry.metric("size", "Sizes.").keys(["peer"]).family_of().unwrap();
    by_peer.at(["a"]).record(2);
    let level = registry.metric("level", "Set.").label("peer", "a").gauge().unwrap();
    level.set(1.0);
    let beside = registry.counter("beside_total", "In the next slot.").unwrap();
    let levels: FamilyOf<Gauge, [String; 1]> =
        registry.metric("level", "Set.").keys(["peer"]).family_of().unwrap();
    levels.at(["a"]).add(2.0);
    let now = engine.refresh();
    assert_eq!(now.counter_with("count_total", &[("peer", "a")]).unwrap(), 111);
    assert_eq!(now.counter_with("count_total", &[("peer", "b")]).unwrap(), 55);
    assert_eq!(now.histogram("size").unwrap().count(), 2);
    assert_eq!(now.gauge("level").unwrap(), 3.0, "over all series");
    assert_eq!(now.counter("beside_total").unwrap(), 0);
    drop(beside);
}

#[test]
fn series_get_the_labels_of_their_engine_and_scopes() {
    let registry = Registry::new();
    let scope = registry.scope([("group", "orders")]).unwrap();
    let inner = scope.scope([("shard", "3")]).unwrap();
    assert_eq!(inner.constant_labels().len(), 2);
    registry.metric("count_total", "Counted.").label("node", "own").counter().unwrap().add(1);
    scope.counter("count_total", "Counted.").unwrap().add(2);
    inner.metric("count_total", "Counted.").label("zone", "z").counter().unwrap().add(3);
    let family: FamilyOf<Counter, [String; 1]> =
        inner.metric("by_peer_total", "By peer.").keys(["peer"]).family_of().unwrap();
    family.at(["p"]).add(4);
    let clock = ManualClock::at(START);
    let builder = Engine::builder().registry(&inner).label("node", "n-1").label("cluster", "c");
    let engine = builder.manual(&clock).start().unwrap();
    let now = engine.refresh();
    let count_with = |labels: &[(&str, &str)]| now.counter_with("count_total", labels);
    assert_eq!(now.counter("count_total").unwrap(), 6, "an engine serves the whole registry");
    assert_eq!(count_with(&[("node", "own"), ("cluster", "c")]).unwrap(), 1, "its own label wins");
    assert_eq!(count_with(&[("node", "n-1")]).unwrap(), 5);
    assert_eq!(count_with(&[("group", "orders")]).unwrap(), 5);
    assert_eq!(count_with(&[("shard", "3"), ("zone", "z"), ("group", "orders")]).unwrap(), 3);
    let error = count_with(&[("shard", "4")]).unwrap_err();
    assert!(matches!(error, Error::NoSuchSeries { .. }));
    assert!(error.to_string().contains("none of its series has these labels"), "{error}");
    let labels = [("peer", "p"), ("shard", "3"), ("node", "n-1"), ("cluster", "c")];
    assert_eq!(now.counter_with("by_peer_total", &labels).unwrap(), 4);
    let error = now.gauge("count_total").unwrap_err().to_string();
    assert!(error.contains("count_total is of type counter"), "{error}");
    let error = now.counter("no_such_total").unwrap_err().to_string();
    assert!(error.contains("no_such_total") && error.contains("check the name"), "{error}");
    for series in now.series() {
        let sorted = series.labels.windows(2).all(|pair| pair[0].0 < pair[1].0);
        assert!(sorted, "labels in the order of their names: {:?}", series.labels);
    }
}

#[test]
fn delta_contains_the_updates_between_two_snapshots() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let engine = manual_engine_with_clock(&registry, &clock);
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let histogram = registry.histogram("values", "Values.").unwrap();
    counter.add(10);
    for value in 1..=100 {
        histogram.record(value);
    }
    let first = engine.refresh();
    counter.add(30);
    for value in 1_000..=1_099 {
        histogram.record(value);
    }
    let late = registry.counter("late_total", "Registered in between.").unwrap();
    late.add(8);
    clock.advance(Duration::from_secs(15));
    let second = engine.refresh();
    let delta = second.since(&first);
    assert_eq!(delta.span(), Duration::from_secs(15));
    assert_eq!(delta.counter("count_total").unwrap(), 30);
    assert_eq!(delta.rate("count_total").unwrap(), 2.0);
    assert_eq!(delta.counter("late_total").unwrap(), 8);
    assert!(delta.counter("no_such_total").is_err());
    let values = delta.histogram("values").unwrap();
    assert_eq!((values.count(), values.sum()), (100, (1_000..=1_099).sum()));
    let (min, max) = (values.min().unwrap(), values.max().unwrap());
    assert!((993..=1_000).contains(&min) && max == 1_099, "within the precision: {min} to {max}");
    let none = second.since(&second);
    assert_eq!((none.counter("count_total").unwrap(), none.rate("count_total").unwrap()), (0, 0.0));
    assert!(none.histogram("values").unwrap().is_empty());
    assert_eq!(none.histogram("values").unwrap().quantile(0.5), None, "empty is not zero");
}

#[test]
fn generation_extremes_cover_only_the_values_since_the_last_snapshot() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let histogram = registry.histogram("values", "Values.").unwrap();
    let extremes = |now: &Snapshot| now.select("values", &[]).next().unwrap().generation_extremes();
    let mut random = Random::new(3);
    let (mut lowest, mut highest) = (u64::MAX, 0);
    for round in 0..40 {
        let values: Vec<u64> = (0..random.below(5)).map(|_| random.magnitude(64)).collect();
        // Record on two threads, so that the snapshot must combine their extremes.
        let (on_this_thread, on_other_thread) = values.split_at(values.len() / 2);
        on_this_thread.iter().for_each(|value| histogram.record(*value));
        std::thread::scope(|scope| {
            scope.spawn(|| on_other_thread.iter().for_each(|value| histogram.record(*value)));
        });
        let now = engine.refresh();
        let expected = values.iter().min().copied().zip(values.iter().max().copied());
        assert_eq!(extremes(&now), expected, "round {round}");
        lowest = lowest.min(expected.map_or(u64::MAX, |(min, _)| min));
        highest = highest.max(expected.map_or(0, |(_, max)| max));
        let cumulative = now.histogram("values").unwrap();
        assert!(
            cumulative.is_empty()
                || (cumulative.min(), cumulative.max()) == (Some(lowest), Some(highest))
        );
    }
    for value in [0, u64::MAX] {
        histogram.record(value);
        assert_eq!(extremes(&engine.refresh()), Some((value, value)), "the ends of the range");
    }
}

#[test]
fn numbers_are_written_in_their_exported_unit() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let seconds = |name: &str| registry.metric(name, "In nanoseconds.").unit(Unit::Nanoseconds);
    seconds("busy_seconds_total").counter().unwrap().add(1_234_567_890_123_456_789_u64);
    seconds("whole_seconds_total").counter().unwrap().add(3_000_000_000_u64);
    seconds("drift_seconds").up_down_counter().unwrap().add(-1_000_000_001_i64);
    seconds("least_seconds").up_down_counter().unwrap().add(i64::MIN);
    seconds("lag_seconds").gauge().unwrap().set(2_500_000_000.0);
    let wait = seconds("wait_seconds").histogram().unwrap();
    [0, 1, 999_999, 1_000_000, 7_000_000_000_u64, 20_000_000_000]
        .iter()
        .for_each(|&ns| wait.record(ns));
    let sizes = registry.metric("size_bytes", "In bytes.").unit(Unit::Bytes).histogram().unwrap();
    [1, 64, 65, u64::MAX].iter().for_each(|&bytes| sizes.record(bytes));
    registry.metric("used_ratio", "Used.").unit(Unit::Ratio).gauge().unwrap().set(0.125);
    let samples = text_format::parse(&render_text(&engine));
    let exported = |name: &str| text_format::value(&samples, name, &[]).unwrap();
    assert_eq!(exported("busy_seconds_total"), "1234567890.123456789");
    assert_eq!(exported("whole_seconds_total"), "3");
    assert_eq!(exported("drift_seconds"), "-1.000000001");
    assert_eq!(exported("least_seconds"), "-9223372036.854775808");
    assert_eq!(exported("lag_seconds"), "2.5");
    assert_eq!((exported("wait_seconds_count"), exported("wait_seconds_sum")), ("6", "27.002"));
    assert_eq!(exported("size_bytes_sum"), (u128::from(u64::MAX) + 130).to_string());
    assert_eq!(exported("used_ratio"), "0.125");
    let bucket = |name: &str, le: &str| {
        let value = text_format::value(&samples, name, &[("le", le)]);
        value.unwrap_or_else(|| panic!("{name} has no bound {le}"))
    };
    assert_eq!(bucket("wait_seconds_bucket", "0.000001"), "2");
    assert_eq!(bucket("wait_seconds_bucket", "0.001"), "4");
    assert_eq!(bucket("wait_seconds_bucket", "10"), "5");
    assert_eq!(bucket("wait_seconds_bucket", "+Inf"), "6");
    assert_eq!((bucket("size_bytes_bucket", "64"), bucket("size_bytes_bucket", "256")), ("2", "3"));
    assert_eq!(bucket("size_bytes_bucket", "+Inf"), "4");
}

#[test]
fn constant_labels_never_give_two_series_the_same_labels() {
    let registry = Registry::new();
    let metric = || registry.metric("count_total", "Counted.");
    metric().counter().unwrap().add(1);
    metric().label("node", "n-1").counter().unwrap().add(2);
    metric().label("zone", "z").counter().unwrap().add(4);
    metric().label("node", "n-1").label("zone", "z").counter().unwrap().add(8);
    let clock = ManualClock::at(START);
    let builder = Engine::builder().registry(&registry).label("node", "n-1").label("zone", "z");
    let engine = builder.manual(&clock).start().unwrap();
    // Adding the engine's labels would make all four series equal, but each must keep its own line.
    let samples = text_format::parse(&render_text(&engine));
    assert_eq!(samples.len(), 4, "{samples:?}");
    assert_eq!(engine.refresh().counter("count_total").unwrap(), 15);
}

#[test]
fn updates_from_threads_that_were_idle_for_many_snapshots_are_not_lost() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let histogram = registry.histogram("values", "Values.").unwrap();
    let mut random = Random::new(11);
    let (senders, threads): (Vec<_>, Vec<_>) = (0..4)
        .map(|_| {
            let (sender, receiver) =
                std::sync::mpsc::sync_channel::<(u64, std::sync::mpsc::Sender<()>)>(0);
            let (counter, histogram) = (counter.clone(), histogram.clone());
            let thread = std::thread::spawn(move || {
                while let Ok((value, done)) = receiver.recv() {
                    counter.add(value);
                    histogram.record(value);
                    done.send(()).unwrap();
                }
            });
            (sender, thread)
        })
        .unzip();
    let (mut count, mut sum) = (0, 0);
    for round in 0..300 {
        // Up to two threads record in each round. A thread that has not recorded for a few
        // snapshots counts as idle, and the engine skips it.
        let mut new_values = Vec::new();
        for _ in 0..random.below(3) {
            let value = random.magnitude(40);
            let (done, wait) = std::sync::mpsc::channel();
            senders[random.below(4) as usize].send((value, done)).unwrap();
            wait.recv().unwrap();
            (count, sum) = (count + 1, sum + value);
            new_values.push(value);
        }
        for cut in 0..1 + random.below(8) {
            let now = engine.refresh();
            assert_eq!(now.counter("count_total").unwrap(), sum, "round {round}, cut {cut}");
            let values = now.histogram("values").unwrap();
            assert_eq!((values.count(), values.sum()), (count, u128::from(sum)));
            let extremes = new_values.iter().min().copied().zip(new_values.iter().max().copied());
            let series = now.select("values", &[]).next().unwrap();
            assert_eq!(series.generation_extremes(), extremes, "round {round}, cut {cut}");
            new_values.clear();
        }
    }
    drop(senders);
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}

/// A new snapshot reuses the histogram memory of dropped snapshots. If a reader still holds a
/// histogram or its cumulative bucket counts, they must not change.
#[test]
fn reusing_snapshot_memory_does_not_change_retained_histograms() {
    use tachometer_engine::columns::SnapshotExt as _;
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO));
    let engine = engine.start().unwrap();
    let sizes = registry.metric("size", "Sizes.").buckets(tachometer::Buckets::Fixed(&[5.0]));
    let sizes = sizes.histogram().unwrap();
    let (mut histograms, mut cumulative) = (Vec::new(), Vec::new());
    for n in 1..=30_u64 {
        for value in [1, 10] {
            sizes.record(value);
        }
        let snapshot = engine.refresh();
        let columns = snapshot.columns();
        assert_eq!((columns.histograms[0].sum(), columns.cumulative(0)[0]), ((11 * n).into(), n));
        histograms.extend((n % 5 == 0).then(|| (n, columns.histograms[0].clone())));
        cumulative.extend((n % 7 == 0).then(|| (n, columns.cumulative[0].get().unwrap().clone())));
    }
    assert!(
        histograms.iter().all(|(n, retained)| retained.buckets().eq([(1, 1, *n), (10, 10, *n)]))
    );
    assert!(cumulative.iter().all(|(n, retained)| **retained == [*n]));
}
