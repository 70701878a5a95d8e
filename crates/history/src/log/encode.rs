//! Encodes the rows of one tier for its log, on the aggregator's thread.
//!
//! A row has what changed since the row before in the same segment: series that are gone; series that came or began anew,
//! with all that they have, and in a segment's first row with their names; and what changed of the others. A segment's first
//! row has all series, so each segment can be read by itself.
//!
//! | part of a row | |
//! |---|---|
//! | time | milliseconds since the row before; in the first row since 1970 |
//! | gone | count; the number of each |
//! | came | count; of each: flags, definition and labels or number, when it began, all that it has |
//! | changed | count; of each: number, and what it gained, or the changed bits of a float |
//!
//! A float histogram has its bounds in its definition, and the counts and sums that [`explicit`] describes.
//!
//! Numbers of series are differences from the one before.

use super::codec::{put, put_float, put_gain, put_signed, put_text};
use crate::column::Origin;
use crate::explicit;
use crate::store::series::Key;
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::columns::Gain;
use tachometer_engine::{Definition, HistogramSnapshot, Kind, Unit};

/// What the flags of a series that came say.
pub(super) mod flags {
    /// Its definition and labels follow.
    pub(crate) const NAMED: u8 = 1;
    /// What came before this row: nothing.
    pub(crate) const NEW: u8 = 2;
    /// What came before this row is not known.
    pub(crate) const UNKNOWN: u8 = 4;
    /// What came before it began is not known.
    pub(crate) const BEGAN_UNKNOWN: u8 = 8;
    /// The series that is named is the sum of a summary.
    pub(crate) const SUMMARY_SUM: u8 = 16;
    pub(crate) const ALL: u8 = 31;
}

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
pub(super) const UNITS: [Unit; 6] =
    [Unit::None, Unit::Nanoseconds, Unit::Seconds, Unit::Bytes, Unit::Ratio, Unit::Billionths];

fn code<T: PartialEq>(all: &[T], one: &T) -> u8 {
    all.iter().position(|other| other == one).unwrap_or(all.len()) as u8
}

/// The value of a series in a row.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Value<'a> {
    /// A number, and whether it is the bits of a float.
    Scalar(u64, bool),
    /// A histogram, and what it gained since the previous row.
    Histogram(&'a HistogramSnapshot, &'a Gain),
}

/// What a tier's log has of a series.
#[derive(Clone, Copy, Debug)]
struct SeriesInLog {
    /// The segment in which it has a number, and that.
    segment: u32,
    number: u32,
    /// Whether it is in the rows of that segment until it is removed.
    is_there: bool,
    /// Its last number.
    last: u64,
    /// The row in which it began, and whether it is known that it began from zero.
    began: i64,
    unknown: bool,
}

impl SeriesInLog {
    const NONE: SeriesInLog = SeriesInLog {
        segment: 0,
        number: 0,
        is_there: false,
        last: 0,
        began: i64::MIN,
        unknown: true,
    };
}

/// Lines of a list of series, with the number of the last one.
#[derive(Debug, Default)]
struct Lines {
    bytes: Vec<u8>,
    count: u64,
    number: i64,
}

impl Lines {
    fn clear(&mut self) {
        self.bytes.clear();
        (self.count, self.number) = (0, -1);
    }

    fn number(&mut self, number: u32) {
        put_signed(&mut self.bytes, i64::from(number) - self.number - 1);
        self.number = i64::from(number);
    }
}

/// The log of one tier, as it is written.
#[derive(Debug, Default)]
pub(crate) struct Encoder {
    /// By the store's numbers of the series.
    places: Vec<SeriesInLog>,
    /// Definitions of the segment by their address, which is theirs for as long as they are held.
    definitions: HashMap<usize, (u32, Arc<Definition>), foldhash::fast::RandomState>,
    /// How many segments were begun.
    segment: u32,
    /// How many series have numbers in this segment.
    numbers: u32,
    first_time: i64,
    last_time: i64,
    time: i64,
    /// Bytes of the segment, and of its first row alone.
    bytes: usize,
    key_bytes: usize,
    /// Whether a segment is open, and the row is to be written.
    open: bool,
    recording: bool,
    gone: Lines,
    came: Lines,
    changed: Lines,
}

impl Encoder {
    /// Whether the segment is to end before a row at `time`.
    pub(super) fn is_over(&self, time: i64, longest: i64, largest: usize) -> bool {
        let full = self.bytes >= largest.max(4 * self.key_bytes);
        !self.open || full || time.saturating_sub(self.first_time) >= longest
    }

    /// Begins a row, in a new segment if `anew`.
    pub(super) fn begin(&mut self, time: i64, anew: bool) {
        if anew {
            self.segment += 1;
            (self.numbers, self.bytes, self.key_bytes) = (0, 0, 0);
            (self.first_time, self.last_time) = (time, 0);
            self.definitions.clear();
            self.gone.clear();
        }
        (self.time, self.open, self.recording) = (time, true, true);
        self.came.clear();
        self.changed.clear();
    }

    /// Begins a row that is not written down. The next one that is begins a segment.
    pub(super) fn leave_out(&mut self, time: i64) {
        (self.time, self.open, self.recording) = (time, false, false);
    }

    /// Whether the segment has a series that is not gone.
    pub(crate) fn has(&self, id: u32) -> bool {
        let place = self.places.get(id as usize);
        place.is_some_and(|place| place.is_there && place.segment == self.segment)
    }

    /// Leaves a series out from the next row on.
    pub(crate) fn remove(&mut self, id: u32) {
        if self.has(id) {
            self.places[id as usize].is_there = false;
            self.gone.count += 1;
            self.gone.number(self.places[id as usize].number);
        }
    }

    /// Adds a series to the row: its change, or its whole value if it does not continue or the store has dropped what came
    /// `before`. A series that the segment [has](Encoder::has) stays in its rows, and needs this only when it changes.
    ///
    /// `key` is called only if the segment has no number for the series yet.
    pub(crate) fn show<'k>(
        &mut self,
        id: u32,
        key: impl FnOnce() -> Option<&'k Key>,
        value: Value<'_>,
        before: Option<Origin>,
    ) {
        let origin = before.unwrap_or(Origin::Continues);
        self.make_room(id);
        let place = &mut self.places[id as usize];
        // A series that is older than the log does not continue what an earlier process wrote.
        if origin != Origin::Continues || place.began == SeriesInLog::NONE.began {
            (place.began, place.unknown) = (self.time, origin != Origin::New);
        }
        if !self.recording {
            return;
        }
        let known = place.segment == self.segment;
        let key = if known { None } else { key() };
        if !known && key.is_none() {
            return;
        }
        let there = std::mem::replace(&mut place.is_there, true) && known;
        if there && before == Some(Origin::Continues) {
            match value {
                Value::Scalar(value, _) if value == place.last => {}
                Value::Histogram(_, gain) if gain.is_empty() => {}
                value => {
                    self.changed.count += 1;
                    self.changed.number(place.number);
                    let out = &mut self.changed.bytes;
                    match value {
                        Value::Histogram(_, gain) => put_gain(out, &gain.buckets, gain.sum),
                        Value::Scalar(value, true) => put_float(out, value, place.last),
                        Value::Scalar(value, false) => {
                            put_signed(out, value.wrapping_sub(place.last) as i64);
                        }
                    }
                }
            }
        } else {
            let mut says = match origin {
                Origin::Continues => 0,
                Origin::New => flags::NEW,
                Origin::Unknown => flags::UNKNOWN,
            };
            says |= if place.unknown { flags::BEGAN_UNKNOWN } else { 0 };
            says |= if known { 0 } else { flags::NAMED };
            says |= if key.is_some_and(|key| key.is_summary_sum) { flags::SUMMARY_SUM } else { 0 };
            self.came.count += 1;
            self.came.bytes.push(says);
            if let Some(key) = key {
                (place.segment, place.number) = (self.segment, self.numbers);
                self.numbers += 1;
                name(&mut self.came.bytes, &mut self.definitions, key);
            } else {
                self.came.number(place.number);
            }
            put(&mut self.came.bytes, self.time.saturating_sub(place.began) as u64);
            match value {
                Value::Scalar(value, _) => {
                    self.came.bytes.extend_from_slice(&value.to_le_bytes());
                }
                Value::Histogram(now, _) => {
                    let all = explicit::whole(now);
                    put_gain(&mut self.came.bytes, &all.buckets, all.sum);
                }
            }
        }
        if let Value::Scalar(value, _) = value {
            place.last = value;
        }
    }

    /// Whether the row is to be written down.
    pub(super) fn is_recording(&self) -> bool {
        self.recording
    }

    /// Ends the row, and adds it to `out`; whether it begins a segment.
    pub(super) fn end(&mut self, out: &mut Vec<u8>) -> bool {
        let from = out.len();
        put_signed(out, self.time.wrapping_sub(self.last_time));
        for lines in [&self.gone, &self.came, &self.changed] {
            put(out, lines.count);
            out.extend_from_slice(&lines.bytes);
        }
        self.last_time = self.time;
        self.bytes += out.len() - from;
        let begins = self.key_bytes == 0;
        if begins {
            self.key_bytes = self.bytes;
        }
        self.gone.clear();
        if begins {
            // This row named all series, so it is much larger than the next ones.
            self.came = Lines::default();
        }
        begins
    }

    /// Frees the buffers of the last row.
    pub(super) fn release_buffers(&mut self) {
        (self.came, self.changed) = Default::default();
        self.gone.bytes.shrink_to_fit();
    }

    /// The series of a number is no more; the number may be another's.
    pub(super) fn forget(&mut self, id: u32) {
        self.remove(id);
        if let Some(place) = self.places.get_mut(id as usize) {
            *place = SeriesInLog::NONE;
        }
    }

    /// When a series began, of which a log that was read tells.
    pub(super) fn remember(&mut self, id: u32, began: i64, unknown: bool) {
        self.make_room(id);
        self.places[id as usize] = SeriesInLog { began, unknown, ..SeriesInLog::NONE };
    }

    /// Extends the table of series up to `id`. It grows in small steps, because all of it counts towards the memory limit.
    #[inline]
    fn make_room(&mut self, id: u32) {
        let length = id as usize + 1;
        if self.places.len() < length {
            if self.places.capacity() < length {
                self.places.reserve_exact(length + length / 8 - self.places.len());
            }
            self.places.resize(length, SeriesInLog::NONE);
        }
    }

    pub(super) fn heap(&self) -> usize {
        let lines = [&self.gone, &self.came, &self.changed].map(|lines| lines.bytes.capacity());
        self.places.capacity() * size_of::<SeriesInLog>()
            + lines.iter().sum::<usize>()
            + self.definitions.capacity() * 32
    }
}

/// Tells who a series is.
fn name(
    out: &mut Vec<u8>,
    definitions: &mut HashMap<usize, (u32, Arc<Definition>), foldhash::fast::RandomState>,
    key: &Key,
) {
    let next = definitions.len() as u32;
    let address = Arc::as_ptr(&key.definition).addr();
    let (number, definition) =
        &*definitions.entry(address).or_insert_with(|| (next, key.definition.clone()));
    put(out, u64::from(*number));
    if *number == next {
        put_text(out, &definition.name);
        put_text(out, &definition.help);
        out.push(code(&KINDS, &definition.kind));
        out.push(code(&UNITS, &definition.unit));
        out.push(definition.precision.figures());
        if definition.kind == Kind::FloatHistogram {
            let bounds = definition.buckets.bounds(definition.unit);
            put(out, bounds.len() as u64);
            out.extend(bounds.iter().flat_map(|bound| bound.to_le_bytes()));
        }
    }
    put(out, key.labels.len() as u64);
    for (label, value) in &key.labels {
        put_text(out, label);
        put_text(out, value);
    }
}
