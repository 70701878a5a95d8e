//! Encodes a histogram as a `Metric` message, with `le` buckets, native buckets and exemplars.

use super::{family, metric, write_timestamp};
use crate::exemplars::{SPAN_ID, TRACE_ID, hex_ids, latest_in_bucket};
use crate::native::{FieldNumbers, NativeWriter};
use crate::number::{exported_value, normalize_nan};
use crate::wire::{PaddedBuffer, Wire, varint_as_word};
use tachometer_engine::columns::{
    FamilyLayout, HistogramExt as _, SeriesLayout, SnapshotExt as _, ValueSource,
};
use tachometer_engine::{Exemplar, Kind, Snapshot, Unit};
use tachometer_support::varint;

// Fields of `Histogram`, except those of native histograms.
const COUNT: u32 = 1;
const SUM: u32 = 2;
const BUCKET: u32 = 3;
pub(super) const CREATED: u32 = 15;
const EXEMPLARS: u32 = 16;

/// The encoded length of a double, including its tag.
const DOUBLE_LEN: usize = 9;

/// Writes histograms, reusing its buffers.
#[derive(Debug, Default)]
pub(super) struct Writer {
    native: NativeWriter,
    /// The encoded `le` buckets of a histogram that has no exemplars.
    classic: PaddedBuffer,
    /// The encoded fields of the `Histogram` message.
    body: Vec<u8>,
    pub(super) native_beside_buckets: bool,
}

impl Writer {
    /// Writes the histogram of `series` as a `Metric`. `labels` and `created` (the creation
    /// time) are already encoded as fields.
    #[inline]
    pub(super) fn write(
        &mut self,
        out: &mut Vec<u8>,
        labels: &[u8],
        created: &[u8],
        family: &FamilyLayout,
        series: &SeriesLayout,
        snapshot: &Snapshot,
    ) {
        let value_index = series.value_index;
        let Writer { native, classic, body, native_beside_buckets } = self;
        let histogram = &*snapshot.columns().histograms[value_index];
        let exemplars = snapshot.columns().exemplars[value_index].as_deref().unwrap_or_default();
        body.clear();
        let count = histogram.count();
        body.uint_always(COUNT, count);
        body.double(SUM, normalize_nan(histogram.sum_exported()));

        let bounds = family.definition.buckets.bounds(family.definition.unit);
        let counts = bounds.iter().zip(snapshot.columns().cumulative(value_index));
        if exemplars.is_empty() {
            classic.clear();
            for (&bound, &count) in counts {
                write_bucket(classic, bound, count);
            }
            body.extend_from_slice(classic.as_slice());
        } else {
            // The `+Inf` bucket equals the count, so it is written only if it has an exemplar.
            let buckets = counts.chain([(&f64::INFINITY, &count)]);
            for (index, (&bound, &count)) in buckets.enumerate() {
                let exemplar = latest_in_bucket(exemplars, family, index);
                if bound.is_finite() || exemplar.is_some() {
                    // A `Bucket` has a count (1), an upper bound (2) and an exemplar (3).
                    body.message(BUCKET, |out| {
                        out.uint_always(1, count);
                        out.double(2, bound);
                        if let Some(exemplar) = exemplar {
                            write_exemplar(out, 3, &exemplar, histogram.unit());
                        }
                    });
                }
            }
        }

        // Prometheus keeps only one form of a family, so no recorded value may change a series' form.
        let has_native_form = || {
            let is_imported = matches!(series.source, ValueSource::External(_));
            bounds.first().is_none_or(|first| *first >= 0.0)
                && (!is_imported || histogram.is_hdr_complete())
        };
        if family.definition.kind == Kind::Histogram || *native_beside_buckets && has_native_form()
        {
            // The number of native buckets is not limited.
            native.write(body, histogram, &FieldNumbers::EXPOSITION, usize::MAX);
            for exemplar in exemplars {
                write_exemplar(body, EXEMPLARS, exemplar, histogram.unit());
            }
        }
        body.extend_from_slice(created);

        let size_hint = labels.len() + body.len();
        out.message_with_hint(family::METRIC, size_hint, |out| {
            out.extend_from_slice(labels);
            out.bytes(metric::HISTOGRAM, body);
        });
    }
}

/// Writes a `Bucket` without an exemplar.
#[inline]
fn write_bucket(out: &mut PaddedBuffer, bound: f64, count: u64) {
    let Ok(count) = u32::try_from(count) else { return write_large_bucket(out, bound, count) };
    let (varint, len) = varint_as_word(count);
    // `bytes` receives the bucket's tag and length, the count's tag, the count, the bound's tag and
    // the eight-byte bound. That makes 12 bytes plus the length of the count.
    out.put_with(|bytes: &mut [u8; 24]| {
        // `len` is at most five, so the mask only serves to let the compiler omit bounds checks.
        let len = len & 7;
        bytes[..3].copy_from_slice(&[BUCKET_TAG, (1 + len + DOUBLE_LEN) as u8, COUNT_TAG]);
        bytes[3..11].copy_from_slice(&varint.to_le_bytes());
        bytes[3 + len] = BOUND_TAG;
        bytes[4 + len..12 + len].copy_from_slice(&bound.to_le_bytes());
        12 + len
    });
}

/// Like [`write_bucket`], for a count that does not fit in 32 bits.
#[cold]
#[inline]
fn write_large_bucket(out: &mut PaddedBuffer, bound: f64, count: u64) {
    out.put(&[BUCKET_TAG, (1 + varint::len(count) + DOUBLE_LEN) as u8, COUNT_TAG], 3);
    out.varint(count);
    out.put(&[BOUND_TAG], 1);
    out.put(&bound.to_le_bytes(), 8);
}

// The one-byte tags of a `Bucket` and of its count (field 1) and upper bound (field 2). The low
// three bits are the wire type: 2 for a message, 0 for a varint and 1 for a double.
const BUCKET_TAG: u8 = (BUCKET << 3 | 2) as u8;
const COUNT_TAG: u8 = 1 << 3;
const BOUND_TAG: u8 = 2 << 3 | 1;

/// Writes an `Exemplar` as field `number`. Its fields are labels (1), a value (2) and a time (3).
#[inline]
fn write_exemplar(out: &mut Vec<u8>, number: u32, exemplar: &Exemplar, unit: Unit) {
    let (trace, span) = hex_ids(exemplar);
    out.message(number, |out| {
        out.pair(1, TRACE_ID.as_bytes(), &trace);
        out.pair(1, SPAN_ID.as_bytes(), &span);
        // `Kind::Counter` only says that the value is a `u64`.
        out.double(2, exported_value(exemplar.value, Kind::Counter, unit));
        out.message(3, |out| write_timestamp(out, exemplar.unix_time));
    });
}
