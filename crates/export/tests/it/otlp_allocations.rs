//! After its first few requests, an OTLP protobuf encoder does not allocate, with either
//! temporality. A cumulative one does not make snapshots merge buckets that it does not export.

use tachometer::{
    Buckets, Counter, Encoder, FamilyOf, FloatHistogram, Histogram, JsonEncoder, OtlpEncoder,
    Precision, Registry, Temporality, Unit,
};
use test_support::counting::allocations;
use test_support::manual_engine;

#[test]
fn encoding_does_not_allocate_after_the_first_requests() {
    assert_eq!(allocations(|| drop(std::hint::black_box(Box::new(1)))), 1, "the allocator counts");
    let registry = Registry::new();
    let peers = registry.metric("peers_total", "By peer.").limit(1_000);
    let peers: FamilyOf<Counter, [String; 1]> = peers.keys(["peer"]).family_of().unwrap();
    let level = registry.gauge("level", "Set.").unwrap();
    let precisions = [Precision::One, Precision::Two, Precision::Three];
    let histograms: [Histogram; 3] = precisions.map(|precision| {
        let name = format!("wait{}_seconds", precision.figures());
        let metric = registry.metric(name, "Waited.").unit(Unit::Nanoseconds);
        metric.precision(precision).histogram().unwrap()
    });
    let record = |round: u64| {
        for peer in 0..1_000 {
            peers.at([&format!("a \"peer\" {peer}")]).add(round);
        }
        level.set(1.0 / round as f64);
        let values = (0..1_000u64).map(|value| value * value * value * round);
        for value in values {
            for histogram in histograms.iter() {
                histogram.record(value);
            }
        }
    };
    let engine = manual_engine(&registry);
    for temporality in [Temporality::Cumulative, Temporality::Delta] {
        let mut encoder = OtlpEncoder::protobuf().temporality(temporality);
        let mut body = Vec::with_capacity(1 << 20);
        // The encoder's buffers grow in the first rounds. Warm up for three rounds, because the
        // second is the first in which a delta has an earlier snapshot to subtract.
        for round in 1..=3 {
            record(round);
            encoder.encode(&engine.refresh(), &mut body);
            encoder.commit();
        }
        for round in 4..8 {
            record(round);
            let now = engine.refresh();
            body.clear();
            let count = allocations(|| {
                encoder.encode(&now, &mut body);
                encoder.commit();
            });
            assert_eq!(count, 0, "round {round}, {temporality:?}");
        }
        assert!(body.len() > 50_000, "too little output: {} bytes", body.len());
    }
}

/// Merging the HDR buckets of a histogram with few new values allocates, so allocations count it.
#[test]
fn float_histograms_are_merged_only_for_the_encoders_that_read_their_hdr_buckets() {
    const SERIES: usize = 200;
    // Returns the least allocations of a snapshot, and the least of encoding one.
    fn least_allocations(mut encoder: impl Encoder) -> [usize; 2] {
        let registry = Registry::new();
        let sizes = registry.metric("size", "Sizes.").limit(SERIES);
        let sizes = sizes
            .buckets(Buckets::computed(&[1.0, 10.0]))
            .keys(["key"])
            .family_of::<FloatHistogram, Vec<String>>()
            .unwrap();
        let engine = manual_engine(&registry);
        let (mut body, mut least) = (Vec::with_capacity(1 << 20), [usize::MAX; 2]);
        for round in 0..8 {
            (0..SERIES).for_each(|key| sizes.at(&[&key.to_string()]).record(f64::from(round)));
            let mut snapshot = None;
            let of_snapshot = allocations(|| snapshot = Some(engine.refresh())) as usize;
            let snapshot = snapshot.unwrap();
            body.clear();
            let of_encoding = allocations(|| encoder.encode(&snapshot, &mut body)) as usize;
            encoder.acknowledge(&snapshot);
            // The first rounds grow buffers, and precede the encoder's request.
            if round >= 3 {
                least = [least[0].min(of_snapshot), least[1].min(of_encoding)];
            }
        }
        least
    }
    let [unmerged, of_encoding] = least_allocations(OtlpEncoder::protobuf());
    assert_eq!(of_encoding, 0);
    let delta = OtlpEncoder::protobuf().temporality(Temporality::Delta);
    let [for_delta, of_encoding] = least_allocations(delta);
    assert_eq!(of_encoding, 0);
    for merged in [for_delta, least_allocations(JsonEncoder::new())[0]] {
        assert!(merged >= unmerged + SERIES, "{merged} allocations against {unmerged}");
    }
}
