//! The encodings of columns and of the log, for tests and fuzz targets.
//!
//! A `precision_index` selects the precision of a histogram: 0, 1 and 2 stand for one, two and
//! three significant figures. Larger values wrap around, so that any byte is valid.

pub use crate::encoding::numbers::{
    compress as compress_numbers, decompress as decompress_numbers,
};

use crate::encoding::dense::{Compressor, DenseReader};
use crate::encoding::plain;
use crate::float_histogram::max_bucket_count;
use crate::limits::HISTORY_BLOCK_ROWS;
use crate::log::{Header, SegmentReader, load_segments};
use crate::{History, Store};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use tachometer_engine::Precision;
use tachometer_engine::columns::BucketDelta;
use tachometer_engine::resources::{Claim, MemoryPart};
use tachometer_records::{Checksum, HEADER_BYTES, seal};

/// A histogram's value or increase: its non-empty buckets as ascending `(bucket_index, count)`
/// pairs, and the sum.
pub type SparseHistogram = (Vec<(u32, u64)>, u128);

fn precision(precision_index: u8) -> Precision {
    [Precision::One, Precision::Two, Precision::Three][usize::from(precision_index) % 3]
}

/// The maximum number of buckets, including the explicit ones of a float histogram.
pub fn buckets(precision_index: u8) -> u32 {
    max_bucket_count(precision(precision_index)) as u32
}

/// Encodes a histogram's column. `base` is the cumulative value before the first row, and `rows`
/// holds the index and the delta of each row.
///
/// If `dense` is `true`, this uses the smallest encoding, and returns `None` if the counts are too
/// large for it. If `dense` is `false`, this uses the plain encoding, which ignores `base`.
pub fn compress_histograms(
    precision_index: u8,
    base: Option<&SparseHistogram>,
    rows: &[(u32, SparseHistogram)],
    dense: bool,
) -> Option<Vec<u8>> {
    let delta = |histogram: &SparseHistogram| BucketDelta {
        buckets: histogram.0.clone(),
        sum: histogram.1,
    };
    let base = base.map(delta);
    let mut plain_rows = Vec::new();
    let mut previous_row = 0;
    for (row, histogram) in rows {
        plain::push(&mut plain_rows, row - previous_row, &delta(histogram));
        previous_row = *row;
    }
    if !dense {
        return Some(plain_rows);
    }
    let mut compressor = Compressor::new(precision(precision_index), base.as_ref(), &plain_rows)?;
    compressor.advance(&plain_rows, usize::MAX);
    Some(compressor.finish())
}

/// Reads the base value and the rows that [`compress_histograms`] wrote.
pub fn decompress_histograms(
    precision_index: u8,
    bytes: &[u8],
    dense: bool,
) -> (Option<SparseHistogram>, Vec<(u32, SparseHistogram)>) {
    let to_sparse = |delta: &BucketDelta| (delta.buckets.clone(), delta.sum);
    let mut rows = Vec::new();
    let end_row = HISTORY_BLOCK_ROWS as u32;
    let mut each = |row: u32, delta: &BucketDelta| rows.push((row, to_sparse(delta)));
    let base = if dense {
        let compressed = DenseReader::open(bytes, precision(precision_index));
        let base = compressed.base.as_ref().map(to_sparse);
        compressed.rows(0..end_row, false, &mut each);
        base
    } else {
        plain::rows(bytes, 0..end_row, &mut each);
        None
    };
    (base, rows)
}

/// Returns the total delta of `rows` in a densely encoded result of [`compress_histograms`].
pub fn histogram_increase(precision_index: u8, bytes: &[u8], rows: Range<u32>) -> SparseHistogram {
    let mut buckets = BTreeMap::new();
    let mut sum = 0u128;
    DenseReader::open(bytes, precision(precision_index)).rows(rows, true, |_, delta| {
        for &(bucket_index, count) in &delta.buckets {
            let total = buckets.entry(bucket_index).or_insert(0u64);
            *total = total.wrapping_add(count);
        }
        sum = sum.wrapping_add(delta.sum);
    });
    (buckets.into_iter().collect(), sum)
}

/// Loads `segments` into a read-only history. `tiers` holds the step and span of each tier, in
/// milliseconds. Also returns the number of damaged segments.
pub fn history(tiers: &[(i64, i64)], max_bytes: usize, segments: &[&[u8]]) -> (History, usize) {
    let mut store = Store::new(tiers, max_bytes);
    let mut readers: Vec<_> = segments.iter().copied().filter_map(reader).collect();
    let mut damaged = segments.len() - readers.len();
    load_segments(&mut store, &mut readers, &mut |_, _| {});
    damaged += readers.iter().filter(|reader| reader.stopped.is_some()).count();
    (History::detached(store, Claim::new(MemoryPart::History, max_bytes)), damaged)
}

/// Builds a segment with valid checksums from arbitrary row payloads. `step_ms` is its tier's step
/// in milliseconds, `is_finest` is whether that tier is the finest, and `number` is the segment's
/// sequence number.
pub fn segment(step_ms: i64, is_finest: bool, number: u64, payloads: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = Header { step_ms, span_ms: step_ms, is_finest, number, registry_id: 0 }.write();
    let mut checksum = Checksum::chained(&bytes);
    for payload in payloads {
        let mut record = [&[0; HEADER_BYTES], &payload[..]].concat();
        seal(&mut record, &mut checksum);
        bytes.extend(record);
    }
    bytes
}

/// Returns the row payloads of an undamaged segment.
pub fn payloads(segment: &[u8]) -> Vec<Vec<u8>> {
    let mut payloads = Vec::new();
    if let Some(mut reader) = reader(segment) {
        reader.scan(|payload| {
            payloads.push(payload.to_vec());
            Ok(())
        });
    }
    payloads
}

/// Returns `None` if the header is invalid.
fn reader(segment: &[u8]) -> Option<SegmentReader<&[u8]>> {
    SegmentReader::new(Path::new(""), segment, segment.len() as u64).ok()?.ok()
}
