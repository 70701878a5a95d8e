//! Encodes the rows of one tier for its log, on the aggregator's thread.
//!
//! A row holds only the changes since the previous row of its segment file. Added or reset series
//! have their full values, and other changed series have deltas. The first row of a segment adds
//! all series, so each segment can be read independently.
//!
//! The first time that a series appears in a segment, its name (definition and labels) is written,
//! and the series is assigned the next series number. Later rows refer to it by that number.
//!
//! | part of a row | content |
//! |---|---|
//! | time | milliseconds since the previous row, or since the Unix epoch in the first row |
//! | removed | count; then each series' number |
//! | added | count; then each series' flags, name or number, age in milliseconds, and full value |
//! | changed | count; then each series' number, and its delta or the changed bits of a float |
//! | slowest | the [slowest operations](super::slowest), if there are any |
//!
//! The age of a series counts from its first row, so it is 0 for a new series. The exception is a
//! tier's very first row, which has no earlier row to show when its new series were zero. There,
//! the age of a new series counts from the time at which it was zero, if that time is known.
//!
//! The bucket bounds of a float histogram are part of its definition. Its counts and sum are stored
//! as [`float_histogram`] describes.
//!
//! Series numbers are delta-encoded.

use super::codec::{put_delta, put_float, put_labels, put_signed, put_text};
use crate::column::Origin;
use crate::float_histogram;
use crate::store::compaction::Renumbering;
use crate::store::series::Key;
use crate::store::sink::Value;
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::limits::LARGE_FAMILY_SERIES;
use tachometer_engine::{Definition, Kind, SlowOperation, Unit};
use tachometer_support::varint;

/// The flags of an added series.
pub(super) mod flags {
    use crate::column::Origin;

    /// The series' definition and labels follow.
    pub(crate) const NAMED: u8 = 1;
    /// The series started from zero after the previous row.
    pub(crate) const NEW: u8 = 2;
    /// The series' value before this row is unknown.
    pub(crate) const UNKNOWN: u8 = 4;
    /// The series is not known to have been zero at its start time.
    pub(crate) const START_UNKNOWN: u8 = 8;
    /// The newly named series is the sum of a summary.
    pub(crate) const SUMMARY_SUM: u8 = 16;
    pub(crate) const ALL: u8 = 31;

    /// The flags that say how a series starts.
    pub(crate) fn of(origin: Origin, is_start_unknown: bool) -> u8 {
        let origin = match origin {
            Origin::Continues => 0,
            Origin::New => NEW,
            Origin::Unknown => UNKNOWN,
        };
        origin | if is_start_unknown { START_UNKNOWN } else { 0 }
    }
}

/// The index of a kind in this list is its code in the file, so the order must not change.
pub(super) const KINDS: [Kind; 9] = [
    Kind::Counter,
    Kind::UpDownCounter,
    Kind::Gauge,
    Kind::Histogram,
    Kind::Info,
    Kind::StateSet,
    Kind::FloatCounter,
    Kind::FloatHistogram,
    Kind::Summary,
];
/// Like [`KINDS`], for units.
pub(super) const UNITS: [Unit; 6] =
    [Unit::None, Unit::Nanoseconds, Unit::Seconds, Unit::Bytes, Unit::Ratio, Unit::Billionths];

/// The code of `value` in the file, which is its index in `all`.
fn code<T: PartialEq>(all: &[T], value: &T) -> u8 {
    all.iter().position(|other| other == value).unwrap_or(all.len()) as u8
}

/// The state of a series in a tier's log.
#[derive(Clone, Copy, Debug)]
struct SeriesInLog {
    /// The value of [`Encoder::segment`] when the series' name was last written.
    segment: u32,
    /// The series number in that segment.
    number: u32,
    /// Whether the series is present in that segment. It stays present until it is removed.
    is_present: bool,
    /// The last value that was written, if the series is a scalar.
    last_value: u64,
    /// The time of the series' first row, in milliseconds.
    start_time: i64,
    /// Set unless the series is known to have started from zero.
    is_start_unknown: bool,
}

impl SeriesInLog {
    /// The state of a series that the encoder has not seen yet.
    const NONE: SeriesInLog = SeriesInLog {
        segment: 0,
        number: 0,
        is_present: false,
        last_value: 0,
        start_time: i64::MIN,
        is_start_unknown: true,
    };
}

/// An encoded list of series, which is one part of a row.
#[derive(Debug, Default)]
pub(super) struct SeriesList {
    bytes: Vec<u8>,
    count: u64,
    /// The last series number that was written, or -1. The next one is encoded relative to it.
    last_number: i64,
}

impl SeriesList {
    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.count = 0;
        self.last_number = -1;
    }

    /// Adds the series `number`, and returns the buffer to which its data is appended.
    pub(super) fn push(&mut self, number: u32) -> &mut Vec<u8> {
        put_signed(&mut self.bytes, i64::from(number) - self.last_number - 1);
        self.last_number = i64::from(number);
        self.count += 1;
        &mut self.bytes
    }

    /// Adds the change of a scalar from the bits `last` to `bits`.
    #[inline]
    pub(super) fn push_scalar(&mut self, number: u32, last: u64, bits: u64, is_float: bool) {
        if is_float {
            put_float(self.push(number), bits, last);
        } else {
            put_signed(self.push(number), bits.wrapping_sub(last) as i64);
        }
    }

    /// Like [`SeriesList::push`], for an added series that the segment has named before.
    pub(super) fn push_added(&mut self, flag_bits: u8, number: u32) -> &mut Vec<u8> {
        self.bytes.push(flag_bits);
        self.push(number)
    }

    /// Adds a series that gets the next number, and returns the buffer to which its labels are
    /// appended.
    pub(super) fn push_named(
        &mut self,
        flag_bits: u8,
        definitions: &mut Definitions,
        definition: &Arc<Definition>,
        is_summary_sum: bool,
    ) -> &mut Vec<u8> {
        self.count += 1;
        let summary_sum = if is_summary_sum { flags::SUMMARY_SUM } else { 0 };
        self.bytes.push(flag_bits | flags::NAMED | summary_sum);
        definitions.encode(&mut self.bytes, definition);
        &mut self.bytes
    }
}

/// Appends a row, up to its slowest operations. `lists` are the removed, added and changed series.
pub(super) fn put_row(out: &mut Vec<u8>, elapsed_ms: i64, lists: [&SeriesList; 3]) {
    put_signed(out, elapsed_ms);
    for list in lists {
        varint::put(out, list.count);
        out.extend_from_slice(&list.bytes);
    }
}

/// Encodes the log of one tier.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    /// Indexed by the store's series ID.
    series: Vec<SeriesInLog>,
    pub(super) definitions: Definitions,
    /// The number of segments started so far.
    segment: u32,
    /// The next series number, which is also how many series have their names in this segment.
    next_number: u32,
    /// The time of the segment's first row, in milliseconds.
    first_time: i64,
    /// The time of the segment's previous row, or 0 if there is none.
    last_time: i64,
    /// The time of the current row.
    time: i64,
    /// The time at which the current row's new series were zero, if it is the tier's very first row.
    zero_time: Option<i64>,
    /// The size of the segment, and of its first row, in bytes.
    bytes: usize,
    first_row_bytes: usize,
    /// Whether the current row will be written. If not, the next row must start a segment.
    pub(super) is_recording: bool,
    removed: SeriesList,
    added: SeriesList,
    changed: SeriesList,
}

impl Encoder {
    /// Whether a row at `time` needs a new segment.
    pub(super) fn needs_new_segment(&self, time: i64, max_duration: i64, max_bytes: usize) -> bool {
        // The first row repeats all names, so a segment may grow to four times the size of that row
        // even if that exceeds `max_bytes`.
        let is_full = self.bytes >= max_bytes.max(4 * self.first_row_bytes);
        !self.is_recording || is_full || time.saturating_sub(self.first_time) >= max_duration
    }

    /// Starts a row, and also a segment if `new_segment` is set.
    pub(super) fn begin(&mut self, time: i64, zero_time: Option<i64>, new_segment: bool) {
        if new_segment {
            self.segment += 1;
            self.next_number = 0;
            self.bytes = 0;
            self.first_row_bytes = 0;
            self.first_time = time;
            self.last_time = 0;
            self.definitions = Definitions::default();
            self.removed.clear();
        }
        self.time = time;
        self.zero_time = zero_time;
        self.is_recording = true;
        self.added.clear();
        self.changed.clear();
    }

    /// Starts a row that will not be written. The next written row starts a new segment.
    pub(super) fn skip_row(&mut self, time: i64) {
        self.time = time;
        self.is_recording = false;
    }

    /// Whether the series is present in the current segment.
    pub(super) fn has(&self, id: u32) -> bool {
        let state = self.series.get(id as usize);
        state.is_some_and(|state| state.is_present && state.segment == self.segment)
    }

    /// Removes a series from the next row onward.
    pub(super) fn remove(&mut self, id: u32) {
        if self.has(id) {
            self.series[id as usize].is_present = false;
            self.removed.push(self.series[id as usize].number);
        }
    }

    /// Adds a series to the row. A series that the segment already [has](Encoder::has) carries over
    /// to later rows, and needs this call only when it changes.
    ///
    /// `known_origin` is how `value` relates to the series' value in the previous row, or `None` if
    /// the store has dropped that previous value. If the series is in the segment and continues,
    /// only its change is written. Otherwise its full value is written.
    ///
    /// `key` is called only if the segment has no number for the series yet.
    pub(super) fn add_series<'k>(
        &mut self,
        id: u32,
        key: impl FnOnce() -> Option<&'k Key>,
        value: Value<'_>,
        known_origin: Option<Origin>,
    ) {
        let origin = known_origin.unwrap_or(Origin::Continues);
        self.grow_to(id);
        let state = &mut self.series[id as usize];

        // A restarted series gets a new start time. So does a series that the encoder sees for the
        // first time, so that it is not mistaken for the continuation of a series that an earlier
        // process wrote.
        if origin != Origin::Continues || state.start_time == SeriesInLog::NONE.start_time {
            state.start_time = self.time;
            state.is_start_unknown = origin != Origin::New;
        }
        if !self.is_recording {
            return;
        }

        let is_named = state.segment == self.segment;
        let key = if is_named { None } else { key() };
        if !is_named && key.is_none() {
            return;
        }

        let was_present = std::mem::replace(&mut state.is_present, true) && is_named;
        if was_present && known_origin == Some(Origin::Continues) {
            match value {
                Value::Scalar { bits, .. } if bits == state.last_value => {}
                Value::Scalar { bits, is_float } => {
                    self.changed.push_scalar(state.number, state.last_value, bits, is_float);
                }
                Value::Histogram(_, delta) if delta.is_empty() => {}
                Value::Histogram(_, delta) => put_delta(self.changed.push(state.number), delta),
            }
        } else {
            let flag_bits = flags::of(origin, state.is_start_unknown);
            let out = if let Some(Key { definition, labels, is_summary_sum }) = key {
                state.segment = self.segment;
                state.number = self.next_number;
                self.next_number += 1;
                let definitions = &mut self.definitions;
                let out =
                    self.added.push_named(flag_bits, definitions, definition, *is_summary_sum);
                put_labels(out, labels);
                out
            } else {
                self.added.push_added(flag_bits, state.number)
            };
            let age_ms = match (origin, self.zero_time) {
                // Write at least 1 even if the clock has not advanced, because the decoder takes an
                // age of 0 to mean that there is no zero time.
                (Origin::New, Some(zero_time)) => self.time.saturating_sub(zero_time).max(1),
                _ => self.time.saturating_sub(state.start_time),
            };
            varint::put(out, age_ms as u64);
            match value {
                Value::Scalar { bits, .. } => out.extend_from_slice(&bits.to_le_bytes()),
                Value::Histogram(now, _) => put_delta(out, &float_histogram::cumulative_delta(now)),
            }
        }

        if let Value::Scalar { bits, .. } = value {
            state.last_value = bits;
        }
    }

    /// Finishes the row and appends it to `out`. Returns `true` if it is the first of a segment.
    pub(super) fn end(&mut self, out: &mut Vec<u8>, slowest: &[SlowOperation]) -> bool {
        let row_start = out.len();
        let lists = [&self.removed, &self.added, &self.changed];
        put_row(out, self.time.wrapping_sub(self.last_time), lists);
        super::slowest::encode(out, self.time, slowest);

        self.last_time = self.time;
        self.bytes += out.len() - row_start;
        let starts_segment = self.first_row_bytes == 0;
        if starts_segment {
            self.first_row_bytes = self.bytes;
            // Free the buffer. This row named all series, so later rows need much less space.
            self.added = SeriesList::default();
        }
        self.removed.clear();
        starts_segment
    }

    /// Frees the buffers of the last row.
    pub(super) fn release_buffers(&mut self) {
        (self.added, self.changed) = Default::default();
        self.removed.bytes.shrink_to_fit();
    }

    /// Forgets a series, so that its ID can be reused.
    pub(super) fn forget(&mut self, id: u32) {
        self.remove(id);
        if let Some(state) = self.series.get_mut(id as usize) {
            *state = SeriesInLog::NONE;
        }
    }

    pub(super) fn renumber(&mut self, renumbering: &Renumbering) {
        renumbering.apply(&mut self.series);
    }

    /// Restores the start time of a series from a loaded log.
    pub(super) fn restore_start_time(&mut self, id: u32, start_time: i64, is_start_unknown: bool) {
        self.grow_to(id);
        self.series[id as usize] =
            SeriesInLog { start_time, is_start_unknown, ..SeriesInLog::NONE };
    }

    /// Extends the table of series up to `id`. The table grows by an eighth instead of doubling,
    /// because its spare capacity counts towards the memory limit.
    #[inline]
    fn grow_to(&mut self, id: u32) {
        let length = id as usize + 1;
        if self.series.len() < length {
            if self.series.capacity() < length {
                self.series.reserve_exact(length + length / 8 - self.series.len());
            }
            self.series.resize(length, SeriesInLog::NONE);
        }
    }

    /// The heap memory that the encoder uses, in bytes. A map entry is estimated at 32 bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        let lists = [&self.removed, &self.added, &self.changed];
        let list_bytes: usize = lists.iter().map(|list| list.bytes.capacity()).sum();
        let series_bytes = self.series.capacity() * size_of::<SeriesInLog>();
        list_bytes + series_bytes + self.definitions.written.capacity() * 32
    }
}

/// The definitions that a segment has.
#[derive(Debug, Default)]
pub(super) struct Definitions {
    /// The number of each definition and how many series have it, keyed by its address. Holding the
    /// `Arc` keeps the address from being reused.
    written: HashMap<usize, (u32, u32, Arc<Definition>), foldhash::fast::RandomState>,
    /// Whether any of them belongs to a [large](crate::store::large) metric.
    pub(super) has_large_metric: bool,
}

impl Definitions {
    /// Encodes the definition of a series. It is written in full only on its first use in the
    /// segment. After that, its number is enough.
    fn encode(&mut self, out: &mut Vec<u8>, definition: &Arc<Definition>) {
        let next_number = self.written.len() as u32;
        let entry = self.written.entry(Arc::as_ptr(definition).addr());
        let (number, series, _) = entry.or_insert_with(|| (next_number, 0, definition.clone()));
        *series += 1;
        self.has_large_metric |= *series as usize > LARGE_FAMILY_SERIES;
        varint::put(out, u64::from(*number));
        if *number == next_number {
            put_text(out, &definition.name);
            put_text(out, &definition.help);
            out.push(code(&KINDS, &definition.kind));
            out.push(code(&UNITS, &definition.unit));
            out.push(definition.precision.figures());
            if definition.kind == Kind::FloatHistogram {
                let bounds = definition.buckets.bounds(definition.unit);
                varint::put(out, bounds.len() as u64);
                out.extend(bounds.iter().flat_map(|bound| bound.to_le_bytes()));
            }
        }
    }
}
