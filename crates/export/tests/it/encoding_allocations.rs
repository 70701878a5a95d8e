//! Once their caches are warm, the InfluxDB, Graphite, StatsD, CSV and JSON encoders do not
//! allocate for new values, histograms or deltas, and neither does the OTLP encoder for exemplars.
//! `otlp_allocations.rs` covers the rest of OTLP.
//!
//! The test allocator counts the allocations of the measuring thread.

use std::sync::Arc;
use std::time::Duration;
use tachometer::{
    Counter, CsvEncoder, Encoder, Engine, FamilyOf, Gauge, GraphiteEncoder, Histogram,
    InfluxEncoder, ManualClock, OtlpEncoder, Precision, Registry, Snapshot, StatsdEncoder,
    Temporality, Unit, UpDownCounter,
};
use test_support::counting::allocations;
use test_support::manual_engine_with_clock;

const START: Duration = Duration::from_secs(1_700_000_000);

/// One metric of each kind, including a family of 100 series.
struct Workload {
    peers: FamilyOf<Counter, [String; 1]>,
    balance: UpDownCounter,
    level: Gauge,
    busy: Counter,
    histograms: [Histogram; 3],
    clock: ManualClock,
    engine: Engine,
}

impl Workload {
    fn new() -> Workload {
        let (registry, clock) = (Registry::new(), ManualClock::at(START));
        let peers = registry.metric("peers_total", "By peer.");
        let busy = registry.metric("busy_seconds_total", "Busy.").unit(Unit::Nanoseconds);
        let precisions = [Precision::One, Precision::Two, Precision::Three];
        let histograms = precisions.map(|precision| {
            let name = format!("wait{}_seconds", precision.figures());
            let metric = registry.metric(name, "Waited.").unit(Unit::Nanoseconds);
            metric.precision(precision).histogram().unwrap()
        });
        Workload {
            peers: peers.keys(["peer"]).family_of().unwrap(),
            balance: registry.up_down_counter("balance", "Up and down.").unwrap(),
            level: registry.gauge("level", "Set.").unwrap(),
            busy: busy.counter().unwrap(),
            histograms,
            engine: manual_engine_with_clock(&registry, &clock),
            clock,
        }
    }

    /// Updates every metric with values that depend on `round`, and takes a snapshot.
    fn snapshot_after_round(&self, round: u64) -> Arc<Snapshot> {
        for peer in 0..100 {
            self.peers.at([&format!("a \"peer\", {peer}")]).add(round);
        }
        self.balance.add(-(round as i64) * 3);
        self.level.set(-1.0 / round as f64);
        self.busy.add(round * 123_456_789);
        let values = (0..1_000u64).map(|value| value * value * value * round);
        for value in values {
            for histogram in self.histograms.iter() {
                histogram.record_n(value, 1 + value % 9);
            }
        }
        let (trace, span) = ([round as u8; 16], [7; 8]);
        self.histograms[1].record_with_exemplar(round << 20, trace, span);
        self.clock.advance(Duration::from_secs(1));
        self.engine.refresh()
    }
}

/// Warms up an encoder, then asserts that further rounds do not allocate. `acknowledge_sent` is
/// called after each encoding, to report the output as delivered.
fn assert_no_allocations<E: Encoder>(
    mut encoder: E,
    mut acknowledge_sent: impl FnMut(&mut E, &Arc<Snapshot>),
) {
    let workload = Workload::new();
    let mut buffer = Vec::with_capacity(1 << 20);
    for round in 1..=3 {
        let now = workload.snapshot_after_round(round);
        encoder.encode(&now, &mut buffer);
        acknowledge_sent(&mut encoder, &now);
    }
    for round in 4..8 {
        let now = workload.snapshot_after_round(round);
        buffer.clear();
        let count = allocations(|| {
            encoder.encode(&now, &mut buffer);
            acknowledge_sent(&mut encoder, &now);
        });
        assert_eq!(count, 0, "round {round}, {}", std::any::type_name::<E>());
    }
    assert!(buffer.len() > 3_000, "too little output: {} bytes", buffer.len());
}

#[test]
fn the_test_allocator_counts_allocations() {
    assert_eq!(allocations(|| drop(std::hint::black_box(Box::new(1)))), 1);
}

#[test]
fn influx_does_not_allocate() {
    assert_no_allocations(InfluxEncoder::new(), |_, _| {});
    assert_no_allocations(InfluxEncoder::new().with_buckets(true), |_, _| {});
}

#[test]
fn graphite_does_not_allocate() {
    assert_no_allocations(GraphiteEncoder::new(), |_, _| {});
}

#[test]
fn csv_does_not_allocate() {
    assert_no_allocations(CsvEncoder::new(), |_, _| {});
}

#[test]
fn statsd_does_not_allocate() {
    assert_no_allocations(StatsdEncoder::new(), StatsdEncoder::acknowledge);
    assert_no_allocations(StatsdEncoder::plain(), StatsdEncoder::acknowledge);
    // Without acknowledgements, each delta covers everything since the start.
    assert_no_allocations(StatsdEncoder::new(), |_, _| {});
}

#[test]
fn otlp_with_exemplars_does_not_allocate() {
    for temporality in [Temporality::Cumulative, Temporality::Delta] {
        for encoder in [OtlpEncoder::protobuf(), OtlpEncoder::json()] {
            assert_no_allocations(encoder.temporality(temporality), |encoder, _| encoder.commit());
        }
    }
}

#[test]
fn json_and_csv_with_hdr_buckets_do_not_allocate() {
    assert_no_allocations(tachometer::JsonEncoder::new(), |_, _| {});
    assert_no_allocations(CsvEncoder::new().with_hdr(true), |_, _| {});
}
