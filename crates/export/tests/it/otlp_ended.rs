//! A removed series gets one *end marker*: an OTLP point without a value. The marker stops
//! receivers from showing the last value of the series.

use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::metrics::v1::{metric::Data, number_data_point::Value as Number};
use std::time::Duration;
use tachometer::{
    Counter, Encoder, Engine, FamilyOf, Gauge, Histogram, ManualClock, OtlpEncoder, Registry, Sink,
    Snapshot, Temporality, UpDownCounter, limits,
};
use test_support::manual_engine_with_clock;
use test_support::otlp::oracle::{Receiver, decode};
use test_support::random::Random;

const START: Duration = Duration::from_secs(1_700_000_000);
const SECOND: Duration = Duration::from_secs(1);
/// How long a series must be idle to expire.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const SERVICE_NAME: (&str, &str) = ("service.name", "orders");
const TEMPORALITIES: [Temporality; 2] = [Temporality::Cumulative, Temporality::Delta];

fn encoders(temporality: Temporality) -> [OtlpEncoder; 2] {
    [OtlpEncoder::protobuf(), OtlpEncoder::json()].map(|encoder| {
        encoder.resource(SERVICE_NAME.0, SERVICE_NAME.1).unwrap().temporality(temporality)
    })
}

fn receiver(temporality: Temporality) -> Receiver {
    Receiver::new(temporality, limits::DEFAULT_OTLP_BUCKETS, &[SERVICE_NAME])
}

fn request(encoder: &mut OtlpEncoder, snapshot: &Snapshot) -> ExportMetricsServiceRequest {
    let body = encoder.to_vec(snapshot);
    decode(encoder.content_type(), &body)
}

/// Encodes a request and passes it to the receiver. Returns the number of end markers in it.
fn send(encoder: &mut OtlpEncoder, receiver: &mut Receiver, snapshot: &Snapshot) -> usize {
    receiver.receive(&request(encoder, snapshot), snapshot);
    receiver.ended
}

/// Families of each kind.
struct Families {
    counters: FamilyOf<Counter, [String; 1]>,
    up_downs: FamilyOf<UpDownCounter, [String; 1]>,
    gauges: FamilyOf<Gauge, [String; 1]>,
    histograms: FamilyOf<Histogram, [String; 1]>,
}

impl Families {
    fn new(registry: &Registry) -> Families {
        let metric =
            |name: &str| registry.metric(name, "By key.").limit(5_000).expire_after(IDLE_TIMEOUT);
        Families {
            counters: metric("count_total").keys(["key"]).family_of().unwrap(),
            up_downs: metric("balance").keys(["key"]).family_of().unwrap(),
            gauges: metric("level").keys(["key"]).family_of().unwrap(),
            histograms: metric("sizes").keys(["key"]).family_of().unwrap(),
        }
    }

    fn record(&self, key: &str, value: u64) {
        self.counters.at([key]).add(value);
        self.up_downs.at([key]).add(-(value as i64));
        self.gauges.handle([key]).set(value as f64 / 3.0);
        self.histograms.at([key]).record(value);
    }
}

fn engine() -> (ManualClock, Families, Engine) {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let families = Families::new(&registry);
    let engine = manual_engine_with_clock(&registry, &clock);
    (clock, families, engine)
}

#[test]
fn an_expired_series_is_ended_once_and_may_restart() {
    for temporality in TEMPORALITIES {
        for mut encoder in encoders(temporality) {
            let (clock, families, engine) = engine();
            let mut receiver = receiver(temporality);
            // Each of the four families gets a marker. With delta temporality, the counter and the
            // histogram get none.
            let expected_markers = if temporality == Temporality::Delta { 2 } else { 4 };
            // The number of markers in rounds 0 to 9, and in rounds 10 to 19.
            let mut ended = [0, 0];
            let mut balance_to_restore = 0;
            for round in 0..20 {
                families.record("active", round);
                // Update these series in only two rounds out of ten, so that they expire twice.
                if round % 10 < 2 {
                    families.record("expiring", round + 100);
                    balance_to_restore += round as i64 + 100;
                }
                // An up-down counter expires only at zero.
                if round % 10 == 1 {
                    families.up_downs.at(["expiring"]).add(std::mem::take(&mut balance_to_restore));
                }
                clock.advance(IDLE_TIMEOUT / 4);
                let now = engine.refresh();
                ended[round as usize / 10] += send(&mut encoder, &mut receiver, &now);
                encoder.commit();
            }
            assert_eq!(
                ended,
                [expected_markers, expected_markers],
                "{temporality:?}, {}",
                encoder.content_type()
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn randomly_removed_series_get_end_markers_despite_lost_requests() {
    for seed in 0..12 {
        let random = &mut Random::new(seed);
        let temporality = TEMPORALITIES[seed as usize % 2];
        for mut encoder in encoders(temporality) {
            let (clock, families, engine) = engine();
            let mut receiver = receiver(temporality);
            let mut ended = 0;
            for _ in 0..20 {
                for key in 0..10 {
                    families.record(&format!("{key}"), random.below(1_000));
                }
                clock.advance(SECOND);
                let kept_quarters = random.below(5);
                let now = engine.refresh().filtered(|_, _| random.below(4) < kept_quarters);
                let mut receiver_if_delivered = receiver.clone();
                send(&mut encoder, &mut receiver_if_delivered, &now);
                // One request in three is lost. Cumulative requests count as delivered unless
                // rolled back.
                if random.below(3) == 0 {
                    encoder.rollback();
                    continue;
                }
                if temporality == Temporality::Delta || random.below(2) == 0 {
                    encoder.commit();
                }
                ended += receiver_if_delivered.ended;
                receiver = receiver_if_delivered;
            }
            assert!(ended > 20, "only {ended} series ended");
        }
    }
}

#[test]
fn a_repeated_request_has_the_same_markers() {
    for temporality in TEMPORALITIES {
        for mut encoder in encoders(temporality) {
            let (clock, families, engine) = engine();
            let mut receiver = receiver(temporality);
            families.record("expiring", 1);
            send(&mut encoder, &mut receiver, &engine.refresh());
            encoder.commit();
            clock.advance(SECOND);
            let after_removal = engine.refresh().filtered(|_, _| false);
            let first = encoder.to_vec(&after_removal);
            assert_eq!(encoder.to_vec(&after_removal), first, "encoding is repeatable");
            encoder.rollback();
            clock.advance(SECOND);
            let later = engine.refresh().filtered(|_, _| false);
            assert!(
                send(&mut encoder, &mut receiver, &later) > 0,
                "markers are resent after a loss"
            );
            encoder.commit();
            let request = request(&mut encoder, &later);
            assert!(request.resource_metrics.is_empty(), "{request:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn many_end_markers_are_written_in_parts() {
    for mut encoder in encoders(Temporality::Cumulative) {
        let (clock, families, engine) = engine();
        for key in 0..2_000 {
            families.record(&format!("{key:0>100}"), key);
        }
        let mut receiver = receiver(Temporality::Cumulative);
        send(&mut encoder, &mut receiver, &engine.refresh());
        clock.advance(SECOND);
        let after_removal = engine.refresh().filtered(|name, _| name == "level");
        let request = request(&mut encoder, &after_removal);
        let parts = request.resource_metrics.len();
        assert!(parts > 5, "{parts} parts");
        // Streaming writes one part (a `ResourceMetrics`) at a time, so the buffer stays small.
        encoder.rollback();
        let (mut all, mut buffer) = (Vec::new(), Vec::new());
        encoder.write(&after_removal, &mut buffer, &mut all).unwrap();
        assert!(buffer.capacity() < 4 * Sink::FULL, "{} bytes", buffer.capacity());
        receiver.receive(&decode(encoder.content_type(), &all), &after_removal);
        // Three of the four families were filtered out.
        assert_eq!(receiver.ended, 3 * 2_000);
    }
}

#[test]
fn a_change_of_kind_ends_the_old_series() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    registry.gauge("value", "A gauge.").unwrap().set(1.0);
    let before = manual_engine_with_clock(&registry, &clock).refresh();
    let registry = Registry::new();
    registry.counter("value", "A counter.").unwrap().add(2);
    clock.advance(SECOND);
    let after = manual_engine_with_clock(&registry, &clock).refresh();
    for mut encoder in encoders(Temporality::Cumulative) {
        encoder.to_vec(&before);
        let request = request(&mut encoder, &after);
        let metrics = &request.resource_metrics[0].scope_metrics[0].metrics;
        let data: Vec<_> = metrics.iter().map(|metric| metric.data.as_ref().unwrap()).collect();
        let [Data::Sum(sum), Data::Gauge(gauge)] = data[..] else { panic!("{metrics:?}") };
        // Flag 1 means that a point has no value.
        assert_eq!(sum.data_points[0].flags, 0);
        assert_eq!((gauge.data_points[0].flags, gauge.data_points[0].value), (1, None));
    }
}

#[test]
fn a_restarted_series_counts_from_zero() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let metric = registry.metric("count_total", "By key.").limit(10).expire_after(IDLE_TIMEOUT);
    let family: FamilyOf<Counter, [String; 1]> = metric.keys(["key"]).family_of().unwrap();
    let metric = registry.metric("sizes", "By key.").limit(10).expire_after(IDLE_TIMEOUT);
    let sizes: FamilyOf<Histogram, [String; 1]> = metric.keys(["key"]).family_of().unwrap();
    let engine = manual_engine_with_clock(&registry, &clock);
    let mut encoder = OtlpEncoder::protobuf().temporality(Temporality::Delta);
    let snapshot_after = |elapsed: Duration| {
        clock.advance(elapsed);
        engine.refresh()
    };
    family.at(["a"]).add(5);
    for _ in 0..5 {
        sizes.at(["a"]).record(100);
    }
    let first = snapshot_after(SECOND);
    encoder.to_vec(&first);
    encoder.commit();
    for elapsed in [SECOND, IDLE_TIMEOUT, SECOND, SECOND] {
        snapshot_after(elapsed);
    }
    assert!(engine.snapshot().is_empty(), "the series have expired");
    let after_removal = engine.snapshot();
    family.at(["a"]).add(7);
    for _ in 0..7 {
        sizes.at(["a"]).record(100);
    }
    // The count exceeds the old total, but all of it belongs to the new series.
    let after_restart = snapshot_after(SECOND);
    let request = request(&mut encoder, &after_restart);
    let metrics = &request.resource_metrics[0].scope_metrics[0].metrics;
    let Some(Data::Sum(sum)) = &metrics[0].data else { panic!("{metrics:?}") };
    assert_eq!(sum.data_points[0].value, Some(Number::AsInt(7)));
    let start = sum.data_points[0].start_time_unix_nano;
    assert_eq!(u128::from(start), after_removal.unix_time().as_nanos());
    let Some(Data::ExponentialHistogram(sizes)) = &metrics[1].data else { panic!("{metrics:?}") };
    assert_eq!((sizes.data_points[0].count, sizes.data_points[0].sum), (7, Some(700.0)));
    assert_eq!(sizes.data_points[0].start_time_unix_nano, start);
}
