//! Fuzzes JSON snapshots and histograms in HdrHistogram's compressed V2 encoding, as received from
//! another process. No input may cause a panic. An accepted histogram must match the `hdrhistogram`
//! crate's result and survive a round trip.

use arbitrary::Arbitrary;
use flate2::{Compression, write::ZlibEncoder};
use hdrhistogram::serialization::Deserializer;
use std::io::Write as _;
use tachometer::{HistogramSnapshot, JsonSnapshot, JsonValue, Unit};

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub enum Plan {
    /// The raw bytes of a JSON snapshot.
    Snapshot(Vec<u8>),
    /// A snapshot of one histogram with these field values.
    Fields(Fields),
    /// The raw bytes of a compressed histogram.
    Compressed(Vec<u8>),
    /// The header and counts of a histogram, to be compressed.
    Payload(Payload),
}

/// The fields of a histogram in a JSON snapshot.
#[derive(Arbitrary, Debug)]
pub struct Fields {
    /// The default is the number of values in `payload`.
    count: Option<u64>,
    sum: u128,
    min: Option<u64>,
    max: Option<u64>,
    /// The field `octave_sums`: the sum of the values in each power-of-two range.
    sums: Option<Vec<u128>>,
    payload: Payload,
}

/// A histogram before compression.
#[derive(Arbitrary, Debug)]
pub struct Payload {
    /// If present, replaces the valid header.
    header_override: Option<[u32; 4]>,
    /// The lowest value that the histogram can distinguish from zero. The default is 1.
    low: Option<u64>,
    /// Selects the precision, in significant figures.
    figures: u8,
    /// The encoded bucket counts.
    counts: Vec<u8>,
}

impl Payload {
    fn compressed(&self) -> Vec<u8> {
        let length = self.counts.len() as u32;
        // The magic number of the V2 encoding, the length of the counts, an index offset of zero,
        // and the significant figures.
        let header = [0x1C84_9313, length, 0, u32::from(self.figures % 5)];
        let header = self.header_override.unwrap_or(header).map(u32::to_be_bytes).concat();
        // The lowest and highest trackable values, and the ratio for converting integers to floats.
        let bounds = [self.low.unwrap_or(1), u64::MAX, 1f64.to_bits()].map(u64::to_be_bytes);
        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
        for part in [&header[..], &bounds.concat(), &self.counts] {
            zlib.write_all(part).expect("writing to memory cannot fail");
        }
        let zlib = zlib.finish().expect("writing to memory cannot fail");
        // The magic number of the compressed V2 encoding, and the length of the compressed data.
        let head = [0x1C84_9314u32, zlib.len() as u32].map(u32::to_be_bytes).concat();
        [head, zlib].concat()
    }
}

/// Runs one input.
pub fn run(plan: &Plan) {
    match plan {
        Plan::Snapshot(json) => check_json(json),
        Plan::Compressed(bytes) => check_histogram(bytes),
        Plan::Payload(payload) => check_histogram(&payload.compressed()),
        Plan::Fields(fields) => {
            let compressed = fields.payload.compressed();
            let decoded = HistogramSnapshot::from_hdr_v2(&compressed, Unit::None).ok();
            let count = fields.count.or(decoded.map(|decoded| decoded.count())).unwrap_or(0);
            let number = |value: Option<u64>| value.map_or("null".to_owned(), |v| v.to_string());
            let (min, max) = (number(fields.min), number(fields.max));
            let sums = fields
                .sums
                .as_ref()
                .map(|sums| format!("{:?}", sums.iter().map(u128::to_string).collect::<Vec<_>>()));
            let sums = sums.unwrap_or("null".to_owned());
            let sum = fields.sum;
            let hdr = base64(&compressed);
            check_json(
                format!(
                    "{{\"format\":\"tachometer\",\"version\":1,\"generation\":1,\"unix_time_ns\":\"5\",\
                     \"complete\":true,\"moving_shards\":0,\"rejected\":[],\"families\":[{{\"name\":\"a\",\
                     \"type\":\"histogram\",\"unit\":\"none\",\"help\":\"\",\"series\":[{{\"labels\":{{}},\
                     \"created_ns\":\"0\",\"value\":{{\"count\":{count},\"sum\":\"{sum}\",\"min\":{min},\
                     \"max\":{max},\"octave_sums\":{sums},\"hdr\":\"{hdr}\"}}}}]}}]}}"
                )
                .as_bytes(),
            );
        }
    }
}

fn base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::new();
    for chunk in bytes.chunks(3) {
        let word =
            (0..3).fold(0u32, |word, at| word << 8 | u32::from(*chunk.get(at).unwrap_or(&0)));
        for at in 0..4 {
            let digit = DIGITS[(word >> (18 - 6 * at) & 63) as usize].into();
            text.push(if at <= chunk.len() { digit } else { '=' });
        }
    }
    text
}

fn check_json(json: &[u8]) {
    match JsonSnapshot::parse(json) {
        Err(error) => assert!(error.to_string().starts_with("cannot read this JSON snapshot at ")),
        Ok(snapshot) => {
            for series in snapshot.families.iter().flat_map(|family| &family.series) {
                if let JsonValue::Histogram(histogram) = &series.value {
                    check_operations(histogram);
                }
            }
        }
    }
}

/// Checks that merging, subtraction and quantiles are consistent.
fn check_operations(histogram: &HistogramSnapshot) {
    let mut doubled = histogram.clone();
    doubled.merge(histogram).expect("the same precision");
    assert_eq!((doubled.count(), doubled.sum()), (2 * histogram.count(), 2 * histogram.sum()));
    assert_eq!((doubled.min(), doubled.max()), (histogram.min(), histogram.max()));
    let restored = doubled.since(histogram).expect("the same precision");
    assert_eq!((restored.count(), restored.sum()), (histogram.count(), histogram.sum()));
    // A histogram has extremes if its HDR buckets hold all values, and then it also has quantiles.
    assert!(histogram.max().is_none() || histogram.quantile(0.5).is_some());
    assert!(!histogram.is_empty() || histogram.quantile(0.5).is_none());
    let counted: u64 = histogram.buckets().map(|(_, _, count)| count).sum();
    assert_eq!(counted, histogram.count());
}

fn check_histogram(bytes: &[u8]) {
    let Ok(decoded) = HistogramSnapshot::from_hdr_v2(bytes, Unit::None) else { return };
    check_operations(&decoded);
    let round_tripped = HistogramSnapshot::from_hdr_v2(&decoded.to_hdr_v2(), Unit::None)
        .expect("our own encoding decodes");
    assert_eq!(round_tripped, decoded);
    let reference = Deserializer::new().deserialize::<u64, _>(&mut &decoded.to_hdr_v2()[..]);
    assert_eq!(reference.expect("hdrhistogram decodes our encoding"), decoded.to_hdr());
    if let Ok(reference) = Deserializer::new().deserialize::<u64, _>(&mut &bytes[..]) {
        assert_eq!(decoded.count(), reference.len());
        // Compare the buckets only if the lowest value is 1. Otherwise the bucket layouts differ.
        assert!(reference.low() > 1 || decoded.to_hdr() == reference, "{decoded:?}");
    }
}
