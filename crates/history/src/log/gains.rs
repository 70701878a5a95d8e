//! Converts the histogram gains of a log to the rows of a column, and to cumulative counts.
//!
//! A *gain* is the increase of a histogram's buckets and sum from one row to the next. The log
//! and the in-memory columns encode gains differently.

use super::codec::Input;
use super::pending::Change;
use crate::column::Base;
use crate::column::head::Head;
use crate::packing::plain;
use crate::total::Total;
use tachometer_engine::columns::Gain;

/// Reads a gain in the log's encoding into `gain`. The input must already have been validated, so
/// errors are ignored.
#[inline]
pub(super) fn decode(input: &mut Input<'_>, gain: &mut Gain) {
    // Peek at the number of buckets through a copy of the input.
    gain.buckets.resize(Input(input.0).count().unwrap_or_default(), (0, 0));
    let mut buckets = gain.buckets.iter_mut();
    let sum = input.gain(u32::MAX, |ordinal, count| {
        if let Some(bucket) = buckets.next() {
            *bucket = (ordinal, count);
        }
    });
    gain.sum = sum.unwrap_or_default();
}

/// Returns `later` minus `earlier`, or `None` if any bucket decreased.
pub(super) fn difference(later: &Gain, earlier: &Gain) -> Option<Gain> {
    let mut old_buckets = earlier.buckets.iter().peekable();
    let mut buckets = Vec::with_capacity(later.buckets.len());
    for &(ordinal, count) in &later.buckets {
        match old_buckets.next_if(|old| old.0 <= ordinal) {
            Some(old) if old.0 < ordinal || old.1 > count => return None,
            Some(old) if old.1 == count => {}
            Some(old) => buckets.push((ordinal, count - old.1)),
            None => buckets.push((ordinal, count)),
        }
    }
    let sum = later.sum.wrapping_sub(earlier.sum);
    old_buckets.next().is_none().then_some(Gain { buckets, sum })
}

/// Converts gains from the log's encoding to that of a column. All histograms share its scratch
/// buffers, so that the buffers stay in the CPU's cache.
#[derive(Debug, Default)]
pub(super) struct Transcoder {
    /// Empty between calls.
    total: Total,
    gain: Gain,
    rows: Vec<u8>,
}

impl Transcoder {
    /// Adds the `changes` of a histogram to its column `head` and to its cumulative `counts`. The
    /// value of each change is the offset in `gains` of an encoded, already validated gain.
    pub(super) fn append(
        &mut self,
        changes: &[Change],
        gains: &[u8],
        head: &mut Head,
        counts: &mut Base,
    ) {
        let Transcoder { total, gain, rows } = self;
        let mut last_row = head.last_gain_row;
        rows.clear();
        for change in changes {
            let mut input = Input(&gains[change.value() as usize..]);
            let distance = u32::from(change.row - last_row);
            if let Some(short) = input.short_gain() {
                total.add_short(&short);
                plain::push_short(rows, distance, &short);
            } else {
                decode(&mut input, gain);
                if gain.is_empty() {
                    continue;
                }
                total.add(gain);
                plain::push(rows, distance, gain);
            }
            last_row = change.row;
        }
        head.extend_gains(rows, last_row);
        self.move_total_to(counts);
    }

    /// Adds a gain to cumulative `counts`.
    pub(super) fn add(&mut self, gain: &Gain, counts: &mut Base) {
        self.total.add(gain);
        self.move_total_to(counts);
    }

    /// Adds `total` to the cumulative `counts`, and leaves `total` empty.
    fn move_total_to(&mut self, counts: &mut Base) {
        if let Some(before) = counts.gain() {
            self.total.add(&before);
        }
        self.total.drain_into(&mut self.gain);
        *counts = Base::pack(&self.gain);
    }
}
