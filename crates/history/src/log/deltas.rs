//! Converts histogram deltas from the log's encoding to that of the in-memory columns, and sums
//! them into cumulative counts.

use super::codec::Input;
use super::pending::Change;
use crate::column::Base;
use crate::column::head::Head;
use crate::encoding::plain;
use crate::total::HistogramTotal;
use tachometer_engine::columns::BucketDelta;

/// Reads a delta in the log's encoding into `delta`. The input must already have been validated, so
/// errors are ignored.
#[inline]
pub(super) fn decode(input: &mut Input<'_>, delta: &mut BucketDelta) {
    // Peek at the number of buckets through a copy of the input.
    delta.buckets.resize(Input(input.0).count().unwrap_or_default(), (0, 0));
    let mut buckets = delta.buckets.iter_mut();
    let sum = input.delta(u32::MAX, |bucket_index, count| {
        if let Some(bucket) = buckets.next() {
            *bucket = (bucket_index, count);
        }
    });
    delta.sum = sum.unwrap_or_default();
}

/// Returns `later` minus `earlier`, or `None` if any bucket decreased.
pub(super) fn difference(later: &BucketDelta, earlier: &BucketDelta) -> Option<BucketDelta> {
    let mut old_buckets = earlier.buckets.iter().peekable();
    let mut buckets = Vec::with_capacity(later.buckets.len());
    for &(bucket_index, count) in &later.buckets {
        match old_buckets.next_if(|old| old.0 <= bucket_index) {
            Some(old) if old.0 < bucket_index || old.1 > count => return None,
            Some(old) if old.1 == count => {}
            Some(old) => buckets.push((bucket_index, count - old.1)),
            None => buckets.push((bucket_index, count)),
        }
    }
    let sum = later.sum.wrapping_sub(earlier.sum);
    old_buckets.next().is_none().then_some(BucketDelta { buckets, sum })
}

/// Converts deltas from the log's encoding to that of a column. All histograms share its scratch
/// buffers, so that the buffers stay in the CPU's cache.
#[derive(Debug, Default)]
pub(super) struct Transcoder {
    /// Empty between calls.
    total: HistogramTotal,
    delta: BucketDelta,
    rows: Vec<u8>,
}

impl Transcoder {
    /// Adds the `changes` of a histogram to its column `head` and to its cumulative `counts`. The
    /// value of each change is the offset in `deltas` of an encoded, already validated delta.
    pub(super) fn append(
        &mut self,
        changes: &[Change],
        deltas: &[u8],
        head: &mut Head,
        counts: &mut Base,
    ) {
        let Transcoder { total, delta, rows } = self;
        let mut last_row = head.last_delta_row;
        rows.clear();
        for change in changes {
            let mut input = Input(&deltas[change.value() as usize..]);
            let rows_since_last = u32::from(change.row - last_row);
            if let Some(small) = input.small_delta() {
                total.add_small(&small);
                plain::push_small(rows, rows_since_last, &small);
            } else {
                decode(&mut input, delta);
                if delta.is_empty() {
                    continue;
                }
                total.add(delta);
                plain::push(rows, rows_since_last, delta);
            }
            last_row = change.row;
        }
        head.extend_deltas(rows, last_row);
        self.move_total_to(counts);
    }

    /// Adds a delta to cumulative `counts`.
    pub(super) fn add(&mut self, delta: &BucketDelta, counts: &mut Base) {
        self.total.add(delta);
        self.move_total_to(counts);
    }

    /// Adds `total` to the cumulative `counts`, and leaves `total` empty.
    fn move_total_to(&mut self, counts: &mut Base) {
        if let Some(before) = counts.delta() {
            self.total.add(&before);
        }
        self.total.drain_into(&mut self.delta);
        *counts = Base::compress(&self.delta);
    }
}
