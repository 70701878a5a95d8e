//! A histogram as a `Metric` message: its `le` buckets, the native histogram, and the exemplars of both.

use super::{family, metric, timestamp};
use crate::exemplars::{SPAN_ID, TRACE_ID, ids, of_bucket};
use crate::native::{Native, Numbers};
use crate::number::{exported, normal};
use crate::wire::{Scratch, Wire, short_varint};
use tachometer_engine::columns::FamilyLayout;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Exemplar, Kind, Snapshot, Unit};

// Fields of `Histogram`, without those that make it native.
const COUNT: u32 = 1;
const SUM: u32 = 2;
const BUCKET: u32 = 3;
pub(super) const CREATED: u32 = 15;
const EXEMPLARS: u32 = 16;

/// Bytes of a double with its tag.
const DOUBLE: usize = 9;

/// Writes histograms. Its buffers are used again.
#[derive(Debug, Default)]
pub(super) struct Writer {
    native: Native,
    classic: Scratch,
    /// The fields of the `Histogram`.
    body: Vec<u8>,
}

impl Writer {
    /// Writes the histogram at `at` as a `Metric`. `labels` and `created` are rendered.
    pub(super) fn write(
        &mut self,
        out: &mut Vec<u8>,
        [labels, created]: [&[u8]; 2],
        family: &FamilyLayout,
        at: usize,
        snapshot: &Snapshot,
    ) {
        let Writer { native, classic, body } = self;
        let values = &*snapshot.columns().histograms[at];
        let exemplars = snapshot.columns().exemplars[at].as_deref().unwrap_or_default();
        body.clear();
        let count = values.count();
        body.uint_always(COUNT, count);
        body.double(SUM, normal(values.sum_exported()));
        let bounds = family.definition.buckets.bounds(family.definition.unit);
        let counts = bounds.iter().zip(snapshot.columns().cumulative(at));
        if exemplars.is_empty() {
            classic.clear();
            counts.for_each(|(&bound, &count)| bucket(classic, bound, count));
            body.extend_from_slice(classic.as_slice());
        } else {
            // The bucket `+Inf` is the count, and there only if it has an exemplar.
            let all = counts.chain([(&f64::INFINITY, &count)]);
            for (place, (&bound, &count)) in all.enumerate() {
                let shown = of_bucket(exemplars, &family.bounds, place);
                if bound.is_finite() || shown.is_some() {
                    body.message(BUCKET, |out| {
                        out.uint_always(1, count);
                        out.double(2, bound);
                        shown.into_iter().for_each(|one| exemplar(out, 3, one, values.unit()));
                    });
                }
            }
        }
        if family.definition.kind == Kind::Histogram {
            native.write(body, values, &Numbers::EXPOSITION, usize::MAX);
            for one in exemplars {
                exemplar(body, EXEMPLARS, one, values.unit());
            }
        }
        body.extend_from_slice(created);
        let likely = labels.len() + body.len();
        out.message_like(family::METRIC, likely, |out| {
            out.extend_from_slice(labels);
            out.bytes(metric::HISTOGRAM, body);
        });
    }
}

/// A `Bucket` without an exemplar.
#[inline]
fn bucket(out: &mut Scratch, bound: f64, count: u64) {
    let Ok(count) = u32::try_from(count) else { return long_bucket(out, bound, count) };
    let (varint, len) = short_varint(count);
    let mut bytes = [0; 24];
    // At most five bytes; the mask spares bounds checks.
    let len = len & 7;
    bytes[..3].copy_from_slice(&[BUCKET_TAG, (1 + len + DOUBLE) as u8, COUNT_TAG]);
    bytes[3..11].copy_from_slice(&varint.to_le_bytes());
    bytes[3 + len] = BOUND_TAG;
    bytes[4 + len..12 + len].copy_from_slice(&bound.to_le_bytes());
    out.put(&bytes, 12 + len);
}

#[cold]
fn long_bucket(out: &mut Scratch, bound: f64, count: u64) {
    let mut bytes = Vec::with_capacity(24);
    bytes.message(BUCKET, |out| {
        out.uint_always(1, count);
        out.double(2, bound);
    });
    let mut all = [0; 24];
    all[..bytes.len()].copy_from_slice(&bytes);
    out.put(&all, bytes.len());
}

const BUCKET_TAG: u8 = (BUCKET << 3 | 2) as u8;
const COUNT_TAG: u8 = 1 << 3;
const BOUND_TAG: u8 = 2 << 3 | 1;

/// Field `number`, an `Exemplar`.
fn exemplar(out: &mut Vec<u8>, number: u32, exemplar: &Exemplar, unit: Unit) {
    let (trace, span) = ids(exemplar);
    out.message(number, |out| {
        for (name, value) in [(TRACE_ID, &trace[..]), (SPAN_ID, &span)] {
            out.pair(1, name.as_bytes(), value);
        }
        out.double(2, exported(exemplar.value, Kind::Counter, unit));
        out.message(3, |out| timestamp(out, exemplar.unix_time));
    });
}
