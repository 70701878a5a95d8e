//! Remote write requests, checked with the test decoder.

mod receivers;

use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{
    Buckets, Engine, FamilyOf, Histogram, ManualClock, ProtobufEncoder, Registry,
    RemoteWriteAnswer, RemoteWriteEncoder, RemoteWriteVersion, Snapshot, Unit,
};
use test_support::protobuf;
use test_support::protobuf::{Request, Series};
use test_support::{manual_engine, manual_engine_with_clock};

const SPECIAL_CHARS: &str = "a \"quoted\" back\\slash, a\nline and ünïcödé";
/// The bits of the NaN that Prometheus uses as a staleness marker, which ends a series.
const STALE: u64 = 0x7ff0_0000_0000_0002;
const SECOND: Duration = Duration::from_secs(1);

use RemoteWriteVersion::{V1, V2};

/// One metric of each kind.
fn registry() -> Registry {
    let registry = Registry::new();
    for kind in ["a", SPECIAL_CHARS] {
        let metric = registry.metric("odd_total", "Odd.").label("kind", kind).label("A", "b");
        metric.counter().unwrap().add(1_u64 << 40);
    }
    registry.up_down_counter("lag_entries", "").unwrap().add(-17);
    registry.metric("load_ratio", "Load.").unit(Unit::Ratio).gauge().unwrap().set(0.625);
    let wait = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    let wait = wait.label("peer", "n2").histogram().unwrap();
    // The values range from 1 ns to an hour, which is 2^41.7 ns.
    for at in 0..4_000 {
        wait.record((41.7 * f64::from(at) / 4e3).exp2() as u64);
    }
    let sizes = registry.metric("sizes", "Sizes.").buckets(Buckets::Fixed(&[0.0, 2.5, 1e30]));
    let sizes = sizes.histogram().unwrap();
    for &size in [0, 0, 0, 1, 2, 3, u64::MAX].iter() {
        sizes.record(size);
    }
    registry.histogram("unused", "Nothing in it.").unwrap();
    registry
}

fn decode_request(version: RemoteWriteVersion, message: &[u8]) -> Request {
    match version {
        V1 => protobuf::request_v1(message).unwrap(),
        V2 => protobuf::request_v2(message).unwrap(),
    }
}

fn decompress(body: &[u8]) -> Vec<u8> {
    snap::raw::Decoder::new().decompress_vec(body).unwrap()
}

/// Returns the decoded requests for a snapshot, after checking that the compressed and the
/// uncompressed encoding agree.
fn requests(encoder: &mut RemoteWriteEncoder, snapshot: &Snapshot) -> Vec<Request> {
    let version = encoder.version();
    let mut messages = Vec::new();
    encoder.encode_messages(snapshot, |message| messages.push(message.to_vec()));
    let bodies: Vec<_> = encoder.encode(snapshot).map(decompress).collect();
    assert!(bodies == messages, "one snapshot gives the same requests twice");
    messages.iter().map(|message| decode_request(version, message)).collect()
}

fn all_series(encoder: &mut RemoteWriteEncoder, snapshot: &Snapshot) -> Vec<Series> {
    requests(encoder, snapshot).into_iter().flat_map(|request| request.series).collect()
}

/// Returns the names of the series that have a staleness marker. If a series has an `le` label or
/// else a `key` label, its value follows the name, as in `idle_bucket/5.0`.
fn stale_series(series: &[Series]) -> Vec<String> {
    let has_marker = |series: &&Series| {
        let samples = series.samples.iter().map(|sample| sample.0);
        let sums = series.histograms.iter().map(|histogram| histogram.sum);
        samples.chain(sums).any(|value| value.to_bits() == STALE)
    };
    let name = |series: &Series| match series.label("le").or(series.label("key")) {
        Some(label) => format!("{}/{label}", series.name()),
        None => series.name().to_owned(),
    };
    series.iter().filter(has_marker).map(name).collect()
}

#[test]
fn both_versions_match_the_protobuf_exposition() {
    let snapshot = manual_engine(&registry()).refresh();
    let scrape_body = tachometer::Encoder::to_vec(&mut ProtobufEncoder::new(), &snapshot);
    let families = protobuf::families(&scrape_body).unwrap();
    let time = snapshot.unix_time().as_millis() as u64;
    for version in [V1, V2] {
        let mut encoder =
            RemoteWriteEncoder::new(version).classic_histograms(false).max_buckets(usize::MAX);
        let [request] = &requests(&mut encoder, &snapshot)[..] else {
            panic!("more than one request")
        };
        let mut series = request.series.iter();
        for (index, family) in families.iter().enumerate() {
            // Map the exposition's type numbers to those of remote write: a counter from 0 to 1, a
            // gauge from 1 to 2, and a histogram from 4 to 3.
            let kind = [1, 2, 0, 0, 3][family.kind as usize];
            let metadata_of_family = (kind, family.help.clone(), family.unit.clone());
            match version {
                V1 => {
                    let all = (
                        family.name.clone(),
                        metadata_of_family.0,
                        metadata_of_family.1.clone(),
                        metadata_of_family.2.clone(),
                    );
                    assert_eq!(request.metadata[index], all);
                }
                V2 => assert!(request.metadata.is_empty()),
            }
            for metric in &family.metrics {
                let actual = series.next().unwrap();
                let mut labels = metric.labels.clone();
                labels.push(("__name__".to_owned(), family.name.clone()));
                labels.sort();
                assert_eq!(actual.labels, labels);
                let created = match (version, metric.created) {
                    (V2, Some(created)) => created / 1_000_000,
                    _ => 0,
                };
                assert_eq!(actual.created, created);
                assert_eq!(actual.metadata, (version == V2).then(|| metadata_of_family.clone()));
                if let Some(value) = metric.counter.or(metric.gauge) {
                    assert_eq!(actual.samples, [(value, time, created)]);
                    assert!(actual.histograms.is_empty());
                }
                if let Some(mut histogram) = metric.histogram.clone() {
                    histogram.classic.clear();
                    (histogram.time, histogram.created) = (time, created);
                    assert_eq!(actual.histograms, [histogram]);
                    assert!(actual.samples.is_empty());
                }
            }
        }
        assert_eq!(series.next(), None);
    }
}

#[test]
fn a_native_histogram_has_no_more_buckets_than_its_limit() {
    let snapshot = manual_engine(&registry()).refresh();
    let native = |limit: usize| {
        let mut encoder = RemoteWriteEncoder::new(V1).classic_histograms(false).max_buckets(limit);
        let series = all_series(&mut encoder, &snapshot).into_iter();
        let all = series.flat_map(|series| series.histograms);
        all.max_by_key(|histogram| histogram.native.len()).unwrap()
    };
    let full_resolution = native(usize::MAX);
    assert!(full_resolution.native.len() > tachometer::limits::DEFAULT_REMOTE_WRITE_BUCKETS);
    for limit in [tachometer::limits::DEFAULT_REMOTE_WRITE_BUCKETS, 20] {
        let coarse = native(limit);
        assert!((limit / 2..=limit).contains(&coarse.native.len()), "{}", coarse.native.len());
        let mut expected = BTreeMap::new();
        for (index, count) in &full_resolution.native {
            let merge_factor = 1 << (full_resolution.schema - coarse.schema);
            *expected.entry((index + merge_factor - 1).div_euclid(merge_factor)).or_insert(0) +=
                count;
        }
        assert_eq!(coarse.native, Vec::from_iter(expected));
    }
}

#[test]
fn a_classic_histogram_is_a_series_for_each_bound() {
    let snapshot = manual_engine(&registry()).refresh();
    let scrape_body = tachometer::Encoder::to_vec(&mut ProtobufEncoder::new(), &snapshot);
    for version in [V1, V2] {
        let mut encoder = RemoteWriteEncoder::new(version).classic_histograms(true);
        let mut values = BTreeMap::new();
        for series in all_series(&mut encoder, &snapshot) {
            assert!(series.histograms.is_empty());
            let le = series.label("le").map(str::to_owned);
            values.insert((series.name().to_owned(), le), series.samples[0].0);
        }
        // Type 4 is a histogram.
        for family in
            protobuf::families(&scrape_body).unwrap().iter().filter(|family| family.kind == 4)
        {
            let histogram = family.metrics[0].histogram.as_ref().unwrap();
            let mut remove_value = |suffix: &str, le: Option<String>| {
                values.remove(&(format!("{}{suffix}", family.name), le)).unwrap()
            };
            for &(bound, count) in &histogram.classic {
                assert_eq!(
                    remove_value("_bucket", Some(protobuf::format_bound(bound))),
                    count as f64
                );
            }
            assert_eq!(remove_value("_bucket", Some("+Inf".to_owned())), histogram.count as f64);
            assert_eq!(remove_value("_count", None), histogram.count as f64);
            assert_eq!(remove_value("_sum", None), histogram.sum);
        }
        assert!(values.keys().all(|(name, _)| !name.contains("wait") && !name.contains("sizes")));
    }
}

#[test]
fn many_series_are_split_into_requests_within_the_limits() {
    let registry = registry();
    for peer in 0..500 {
        let metric = registry.metric("sent_total", "Sent.").label("peer", format!("peer-{peer}"));
        metric.counter().unwrap().add(peer);
    }
    let snapshot = manual_engine(&registry).refresh();
    for version in [V1, V2] {
        let unsplit =
            all_series(&mut RemoteWriteEncoder::new(version).classic_histograms(false), &snapshot);
        assert_eq!(unsplit.len(), snapshot.len());
        let mut limited_series =
            RemoteWriteEncoder::new(version).classic_histograms(false).max_series(7);
        let split = requests(&mut limited_series, &snapshot);
        assert!(split.iter().all(|request| request.series.len() + request.metadata.len() <= 7));
        assert!(split.len() >= unsplit.len() / 7);
        assert_eq!(Vec::from_iter(split.into_iter().flat_map(|request| request.series)), unsplit);

        let mut limited_bytes =
            RemoteWriteEncoder::new(version).classic_histograms(false).max_bytes(4_000);
        let (mut sizes, mut split) = (Vec::new(), Vec::new());
        limited_bytes.encode_messages(&snapshot, |message| {
            let request = decode_request(version, message);
            sizes.push((message.len(), request.series.len() + request.metadata.len()));
            split.extend(request.series);
        });
        assert_eq!(split, unsplit);
        // A request may exceed the limit only if it has a single series.
        let large: Vec<_> = sizes.iter().filter(|size| size.0 > 4_000).collect();
        assert!(large.iter().all(|size| size.1 == 1), "{large:?}");
        assert!(sizes.len() > 5 && large.len() <= 3, "{sizes:?}");

        let mut singletons =
            RemoteWriteEncoder::new(version).classic_histograms(false).max_bytes(1);
        let singletons = requests(&mut singletons, &snapshot);
        let entry_count = |request: &Request| request.series.len() + request.metadata.len();
        assert!(singletons.iter().all(|request| entry_count(request) == 1));
        assert_eq!(
            Vec::from_iter(singletons.into_iter().flat_map(|request| request.series)),
            unsplit
        );
    }
}

#[test]
fn a_removed_series_gets_one_staleness_marker() {
    for version in [V1, V2] {
        for classic in [false, true] {
            let (registry, clock) = (registry(), ManualClock::at(1_700_000_000 * SECOND));
            let family = registry.metric("idle", "Idle.").expire_after(10 * SECOND);
            let family: FamilyOf<Histogram, [String; 1]> =
                family.buckets(Buckets::Fixed(&[5.0])).keys(["key"]).family_of().unwrap();
            let engine = manual_engine_with_clock(&registry, &clock);
            let snapshot_after = |time: Duration| {
                clock.advance(time);
                engine.refresh()
            };
            let mut encoder = RemoteWriteEncoder::new(version).classic_histograms(classic);
            family.at(["x"]).record(7);
            let first = all_series(&mut encoder, &engine.refresh());
            assert!(stale_series(&first).is_empty());
            // Expiry takes four snapshots: the series is seen to be idle, passes its deadline, is
            // retired, and is removed.
            let expire = || {
                let [.., last] = [1, 10, 1, 1].map(|seconds| snapshot_after(seconds * SECOND));
                last
            };
            let second = expire();
            assert_eq!(second.select("idle", &[]).count(), 0);
            let series = all_series(&mut encoder, &second);
            let ended: &[&str] = if classic {
                &["idle_bucket/5.0", "idle_bucket/+Inf", "idle_sum/x", "idle_count/x"]
            } else {
                &["idle/x"]
            };
            assert_eq!(stale_series(&series), ended);
            assert_eq!(series.len(), first.len());
            let times = series.iter().flat_map(|s| s.samples.iter().map(|s| s.1));
            assert!(times.into_iter().all(|time| time == second.unix_time().as_millis() as u64));
            assert!(stale_series(&all_series(&mut encoder, &snapshot_after(SECOND))).is_empty());

            // If an expired series is replaced by one with the same labels before the next request,
            // there is no staleness marker. A native histogram instead reports a reset (hint 1).
            family.at(["x"]).record(7);
            all_series(&mut encoder, &snapshot_after(SECOND));
            assert_eq!(expire().select("idle", &[]).count(), 0);
            family.at(["x"]).record(7);
            let series = all_series(&mut encoder, &snapshot_after(SECOND));
            assert!(stale_series(&series).is_empty());
            let histograms = series.iter().filter(|s| s.name() == "idle");
            let resets = histograms.map(|s| s.histograms[0].reset_hint);
            assert_eq!(Vec::from_iter(resets), if classic { vec![] } else { vec![1] });
            let series = all_series(&mut encoder, &snapshot_after(SECOND));
            assert!(series.iter().flat_map(|s| &s.histograms).all(|h| h.reset_hint == 0));

            // `end` marks every series as stale, and a second call has nothing left to mark.
            let ends: Vec<_> = encoder.end(clock_time(&engine) + SECOND).map(decompress).collect();
            let ends = ends.iter().flat_map(|message| decode_request(version, message).series);
            assert_eq!(stale_series(&Vec::from_iter(ends)).len(), series.len());
            assert_eq!(encoder.end(clock_time(&engine) + 2 * SECOND).len(), 0);
        }
    }
}

fn clock_time(engine: &Engine) -> Duration {
    engine.snapshot().unix_time()
}

#[test]
fn falling_back_to_version_1_resends_staleness_markers_and_metadata() {
    let (registry, clock) = (registry(), ManualClock::at(1_700_000_000 * SECOND));
    let full = manual_engine_with_clock(&registry, &clock).refresh();
    let reduced = Registry::new();
    reduced.gauge("load_ratio", "Load.").unwrap().set(1.0);
    clock.advance(SECOND);
    let reduced = manual_engine_with_clock(&reduced, &clock).refresh();
    let mut encoder = RemoteWriteEncoder::new(V2).classic_histograms(false);
    all_series(&mut encoder, &full);
    let markers = stale_series(&all_series(&mut encoder, &reduced));
    assert_eq!(V2.answer(415, false), RemoteWriteAnswer::FallBack);
    encoder.set_version(V1);
    let resent = requests(&mut encoder, &reduced);
    assert_eq!(stale_series(&resent[0].series), markers);
    assert_eq!(resent[0].metadata.len(), 1);
    assert_eq!(markers.len(), full.len() - 1);
}

#[test]
fn responses_are_classified_as_the_specification_requires() {
    use RemoteWriteAnswer::*;
    // The second argument of `answer` is whether the response reports how much was written.
    for version in [V1, V2] {
        for status in [200, 202, 204] {
            assert_eq!(version.answer(status, true), Written);
        }
        for status in [429, 500, 502, 503, 504] {
            assert_eq!(version.answer(status, false), TryAgain);
        }
        for status in [301, 401, 403, 404, 413, 422] {
            assert_eq!(version.answer(status, false), Refused);
        }
    }
    for status in [400, 415] {
        assert_eq!([V1, V2].map(|version| version.answer(status, false)), [Refused, FallBack]);
    }
    assert_eq!(V2.answer(400, true), Refused);
    assert_eq!([V1, V2].map(|version| version.answer(204, false)), [Written, FallBack]);
}

#[test]
fn timestamps_are_unique_and_metadata_is_sent_each_minute() {
    let (registry, clock) = (registry(), ManualClock::at(1_700_000_000 * SECOND));
    let engine = manual_engine_with_clock(&registry, &clock);
    let mut encoder = RemoteWriteEncoder::new(V1).classic_histograms(false);
    // Returns the request's timestamp in milliseconds, and the number of families whose metadata it
    // has. `registry` has six families.
    let mut send = |engine: &Engine| {
        let request = requests(&mut encoder, &engine.refresh()).remove(0);
        (request.series[0].samples.first().unwrap().1, request.metadata.len())
    };
    assert_eq!(send(&engine), (1_700_000_000_000, 6));
    assert_eq!(send(&engine), (1_700_000_000_001, 0));
    assert_eq!(send(&engine), (1_700_000_000_002, 0));
    clock.advance(59 * SECOND);
    assert_eq!(send(&engine), (1_700_000_059_000, 0));
    clock.advance(SECOND);
    assert_eq!(send(&engine), (1_700_000_060_000, 6));
    registry.gauge("another", "Another.").unwrap().set(1.0);
    assert_eq!(send(&engine).1, 7);
}

#[test]
fn an_empty_label_and_a_missing_label_are_sent_as_one_series() {
    let registry = Registry::new();
    for (key, count) in [("", 1), ("x", 2)] {
        let metric = registry.metric("sent_total", "Sent.").label("key", key);
        metric.counter().unwrap().add(count);
    }
    registry.counter("sent_total", "Sent.").unwrap().add(5);
    let snapshot = manual_engine(&registry).refresh();
    for version in [V1, V2] {
        let series =
            all_series(&mut RemoteWriteEncoder::new(version).classic_histograms(false), &snapshot);
        let sent: Vec<_> = series.iter().map(|s| (s.label("key"), s.samples[0].0)).collect();
        // The counts of the empty label (1) and of the missing label (5) add up to 6.
        assert_eq!(sent, [(None, 6.0), (Some("x"), 2.0)]);
    }
}
