//! Rewrites segments without their [large](crate::store::large) metrics, so that those give way
//! first on a full disk.
//!
//! The result is an ordinary segment, which has every row and all other series unchanged. A metric
//! loses either all of its series in a segment or none, so no sum lacks a part.

use super::decode::{AddedSeries, Decoder, FullValue, NameInterner, Row};
use super::encode::{Definitions, SeriesList, flags, put_row};
use super::format::Header;
use super::load::SegmentReader;
use crate::column::Origin;
use crate::store::large::LargeMetrics;
use crate::store::storage::ValueType;
use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tachometer_records::{Checksum, HEADER_BYTES, LogFile, seal, sync_directory};
use tachometer_support::varint;

/// The name of the new segment until it is complete.
pub(super) const TEMPORARY_NAME: &str = "thinned.tmp";

/// Replaces the first of `paths` by a segment with the rows of all of them, and returns its size.
/// They must be consecutive segments of one tier, of which only the last has large metrics.
pub(super) fn replace_first(paths: &[&Path]) -> io::Result<u64> {
    let (first, last) = (paths[0], paths[paths.len() - 1]);
    let mut names = NameInterner::default();
    let large = for_each_row(last, &mut names, |_, _| {})?.large_metrics();
    let number = SegmentReader::reopen(first)?.header.number;
    let mut output = Output::new(&Header { number, ..SegmentReader::reopen(last)?.header });
    for path in paths {
        let mut numbers = Vec::new();
        for_each_row(path, &mut names, |payload, row| {
            output.add_row(&mut numbers, payload, row, &large);
        })?;
    }

    let temporary = first.with_file_name(TEMPORARY_NAME);
    let result = LogFile::create(&temporary, &output.bytes).and_then(|mut file| file.sync());
    result.and_then(|()| std::fs::rename(&temporary, first)).inspect_err(|_| {
        let _ = std::fs::remove_file(&temporary);
    })?;
    // The other files may be deleted only once the new name survives a power failure.
    sync_directory(first.parent().unwrap_or(first))?;
    Ok(output.bytes.len() as u64)
}

/// Calls `each` with every row of a segment and its encoded bytes, and returns the last row.
fn for_each_row(
    path: &Path,
    names: &mut NameInterner,
    mut each: impl FnMut(&[u8], &Row),
) -> io::Result<Row> {
    let mut segment = SegmentReader::reopen(path)?;
    let (mut decoder, mut row) = (Decoder::default(), Row::default());
    segment.scan(|payload| decoder.read(payload, names, &mut row).map(|()| each(payload, &row)));
    segment.stopped.map_or(Ok(row), |reason| Err(io::Error::other(reason.to_string())))
}

/// The state of a series in the new segment.
#[derive(Debug)]
struct SeriesState {
    is_present: bool,
    is_float: bool,
    /// The last value, if the series is a scalar.
    bits: u64,
}

/// The new segment.
#[derive(Debug)]
struct Output {
    bytes: Vec<u8>,
    checksum: Checksum,
    /// The time of the last row, or 0 if there is none.
    last_time: i64,
    definitions: Definitions,
    /// The number of each series, by the address of its definition and by its encoded labels.
    numbers: HashMap<(usize, Vec<u8>), u32>,
    /// Indexed by series number.
    series: Vec<SeriesState>,
    removed: SeriesList,
    added: SeriesList,
    changed: SeriesList,
}

impl Output {
    fn new(header: &Header) -> Output {
        let bytes = header.write();
        let checksum = Checksum::chained(&bytes);
        let (definitions, numbers, series, removed, added, changed) = Default::default();
        let last_time = 0;
        Output { bytes, checksum, last_time, definitions, numbers, series, removed, added, changed }
    }

    /// Appends `row` without the series of `large`. `numbers` maps the series numbers of the row's
    /// segment to the new ones, or to `None` for a series that is left out.
    fn add_row(
        &mut self,
        numbers: &mut Vec<Option<u32>>,
        payload: &[u8],
        row: &Row,
        large: &LargeMetrics,
    ) {
        for list in [&mut self.removed, &mut self.added, &mut self.changed] {
            list.clear();
        }
        // The first row of a segment adds all series again, and those that it omits have ended.
        let removed: Vec<u32> = match numbers.is_empty() {
            true => (0..self.series.len() as u32).collect(),
            false => row.removed.iter().filter_map(|&number| numbers[number]).collect(),
        };
        for number in removed {
            if std::mem::take(&mut self.series[number as usize].is_present) {
                self.removed.push(number);
            }
        }

        let first_named = numbers.len();
        for added in &row.added {
            if added.number < numbers.len() {
                if let Some(number) = numbers[added.number] {
                    let flag_bits = flags::of(added.origin, added.is_start_unknown);
                    let out = self.added.push_added(flag_bits, number);
                    put_value(out, &mut self.series[number as usize], added, payload, row);
                }
            } else {
                let index = added.number - first_named;
                let is_kept = !large.has_name(&row.definitions[row.named[index].definition].name);
                numbers.push(is_kept.then(|| self.add_named(index, added, payload, row)));
            }
        }

        for &(number, bits) in &row.scalars {
            if let Some(number) = numbers[number] {
                let series = &mut self.series[number as usize];
                let last = std::mem::replace(&mut series.bits, bits);
                self.changed.push_scalar(number, last, bits, series.is_float);
            }
        }
        for (number, delta) in &row.deltas {
            if let Some(number) = numbers[*number] {
                self.changed.push(number).extend_from_slice(&payload[delta.clone()]);
            }
        }
        self.end_row(row);
    }

    /// Adds the series `row.named[index]`, and returns its new number.
    fn add_named(&mut self, index: usize, added: &AddedSeries, payload: &[u8], row: &Row) -> u32 {
        let named = &row.named[index];
        let (definition, labels) =
            (&row.definitions[named.definition], &payload[named.labels.clone()]);
        let next_number = self.series.len() as u32;
        let name = (Arc::as_ptr(definition).addr(), labels.to_vec());
        let number = *self.numbers.entry(name).or_insert(next_number);
        let flag_bits = flags::of(added.origin, added.is_start_unknown);
        let out = if number == next_number {
            let is_float = ValueType::of(definition.kind).is_float();
            self.series.push(SeriesState { is_present: false, is_float, bits: 0 });
            let definitions = &mut self.definitions;
            let out =
                self.added.push_named(flag_bits, definitions, definition, named.is_summary_sum);
            out.extend_from_slice(labels);
            out
        } else {
            self.added.push_added(flag_bits, number)
        };
        put_value(out, &mut self.series[number as usize], added, payload, row);
        number
    }

    fn end_row(&mut self, row: &Row) {
        let start = self.bytes.len();
        self.bytes.resize(start + HEADER_BYTES, 0);
        let elapsed_ms = row.time.wrapping_sub(std::mem::replace(&mut self.last_time, row.time));
        put_row(&mut self.bytes, elapsed_ms, [&self.removed, &self.added, &self.changed]);
        super::slowest::encode(&mut self.bytes, row.time, &row.slowest);
        seal(&mut self.bytes[start..], &mut self.checksum);
    }
}

/// Appends the age and the full value of an added series, and updates its `state`.
fn put_value(
    out: &mut Vec<u8>,
    state: &mut SeriesState,
    added: &AddedSeries,
    payload: &[u8],
    row: &Row,
) {
    let start_time = row.zero_time.filter(|_| added.origin == Origin::New);
    varint::put(out, row.time.saturating_sub(start_time.unwrap_or(added.start_time)) as u64);
    state.is_present = true;
    match &added.value {
        FullValue::Scalar(bits) => {
            state.bits = *bits;
            out.extend_from_slice(&bits.to_le_bytes());
        }
        FullValue::Histogram(bytes) => out.extend_from_slice(&payload[bytes.clone()]),
    }
}
