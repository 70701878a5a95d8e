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
    count: Option<u64>,
    sum: u128,
    min: Option<u64>,
    max: Option<u64>,
    sums: Option<Vec<u128>>,
    payload: Payload,
}

/// A histogram before compression.
#[derive(Arbitrary, Debug)]
pub struct Payload {
    /// If present, replaces the valid header.
    odd_header: Option<[u32; 4]>,
    /// The lowest value that the histogram can distinguish from zero. The default is 1.
    low: Option<u64>,
    figures: u8,
    counts: Vec<u8>,
}

impl Payload {
    fn compressed(&self) -> Vec<u8> {
        let length = self.counts.len() as u32;
        // 0x1C84_9313 is the magic number of the V2 encoding, and 0x1C84_9314 of its compressed
        // form.
        let header = [0x1C84_9313, length, 0, u32::from(self.figures % 5)];
        let header = self.odd_header.unwrap_or(header).map(u32::to_be_bytes).concat();
        // The lowest and highest trackable values, and the ratio for converting integers to floats.
        let bounds = [self.low.unwrap_or(1), u64::MAX, 1f64.to_bits()].map(u64::to_be_bytes);
        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
        for part in [&header[..], &bounds.concat(), &self.counts] {
            zlib.write_all(part).expect("writing to memory cannot fail");
        }
        let zlib = zlib.finish().expect("writing to memory cannot fail");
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
            let (sum, sums) = (fields.sum, sums.unwrap_or("null".to_owned()));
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
    let mut twice = histogram.clone();
    twice.merge(histogram).expect("the same precision");
    assert_eq!((twice.count(), twice.sum()), (2 * histogram.count(), 2 * histogram.sum()));
    assert_eq!((twice.min(), twice.max()), (histogram.min(), histogram.max()));
    let since = twice.since(histogram).expect("the same precision");
    assert_eq!((since.count(), since.sum()), (histogram.count(), histogram.sum()));
    let has_no_bounds = histogram.explicit().is_some_and(|it| it.bounds().is_empty());
    let is_unknown = histogram.is_empty() || has_no_bounds && histogram.max().is_none();
    assert_eq!(histogram.quantile(0.5).is_none(), is_unknown);
    let counted: u64 = histogram.buckets().map(|(_, _, count)| count).sum();
    assert_eq!(counted, histogram.count());
}

fn check_histogram(bytes: &[u8]) {
    let Ok(read) = HistogramSnapshot::from_hdr_v2(bytes, Unit::None) else { return };
    check_operations(&read);
    let again = HistogramSnapshot::from_hdr_v2(&read.to_hdr_v2(), Unit::None)
        .expect("our own encoding decodes");
    assert_eq!(again, read);
    let reference = Deserializer::new().deserialize::<u64, _>(&mut &read.to_hdr_v2()[..]);
    assert_eq!(reference.expect("hdrhistogram decodes our encoding"), read.to_hdr());
    if let Ok(reference) = Deserializer::new().deserialize::<u64, _>(&mut &bytes[..]) {
        assert_eq!(read.count(), reference.len());
        assert!(reference.low() > 1 || read.to_hdr() == reference, "{read:?}");
    }
}
