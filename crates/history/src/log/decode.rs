//! Decodes the rows of one segment. A row takes effect only once all of it was read.

use super::codec::Input;
use super::encode::{KINDS, UNITS, flags};
use crate::column::Origin;
use crate::store::series::Key;
use std::sync::Arc;
use tachometer_engine::inside::{Gain, check_metric_name};
use tachometer_engine::limits::{MAX_HELP_BYTES, MAX_LABELS, MAX_NAME_BYTES};
use tachometer_engine::{Buckets, Definition, HistogramSnapshot, Precision};

#[derive(Debug)]
pub(super) struct Named {
    pub(super) key: Key,
    /// Whether the last row had it.
    pub(super) there: bool,
    /// The number that it showed last.
    bits: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Content {
    Scalar(u64),
    /// All that a histogram has, where it came; what it has more, where it changed.
    Histogram(Gain),
}

/// A series that came or began anew.
#[derive(Debug)]
pub(super) struct Came {
    pub(super) number: usize,
    pub(super) origin: Origin,
    /// When it began, and whether it is known that it began from zero.
    pub(super) began: i64,
    pub(super) unknown: bool,
    pub(super) content: Content,
}

#[derive(Debug, Default)]
pub(super) struct Row {
    pub(super) time: i64,
    pub(super) gone: Vec<usize>,
    pub(super) came: Vec<Came>,
    pub(super) changed: Vec<(usize, Content)>,
}

/// What the rows of a segment build on.
#[derive(Debug, Default)]
pub(super) struct Decoder {
    definitions: Vec<Arc<Definition>>,
    pub(super) series: Vec<Named>,
    time: i64,
}

impl Decoder {
    /// Reads a row. After an error nothing more can be read.
    pub(super) fn read(&mut self, payload: &[u8], row: &mut Row) -> Result<(), &'static str> {
        let input = &mut Input(payload);
        self.time = self.time.checked_add(input.signed()?).ok_or("a timestamp is too large")?;
        row.time = self.time;
        (row.gone, row.came, row.changed) = Default::default();
        let mut last = -1;
        for _ in 0..input.count()? {
            let number = self.number(input, &mut last)?;
            let series = &mut self.series[number];
            if !std::mem::take(&mut series.there) {
                return Err("a row removes an unknown series");
            }
            row.gone.push(number);
        }
        let mut last = -1;
        for _ in 0..input.count()? {
            let came = self.came(input, &mut last)?;
            row.came.push(came);
        }
        let mut last = -1;
        let changes = input.count()?;
        if changes > self.series.len() {
            return Err("a row changes more series than exist");
        }
        for _ in 0..changes {
            let number = self.number(input, &mut last)?;
            let series = &mut self.series[number];
            if !series.there {
                return Err("a row changes an unknown series");
            }
            let content = if series.key.is_histogram() {
                let most = HistogramSnapshot::most_ordinals(series.key.definition.precision);
                Content::Histogram(input.gain(most)?)
            } else {
                series.bits = if series.key.is_float() {
                    input.float(series.bits)?
                } else {
                    series.bits.wrapping_add(input.signed()? as u64)
                };
                Content::Scalar(series.bits)
            };
            row.changed.push((number, content));
        }
        if !input.0.is_empty() {
            return Err("unexpected bytes follow a row");
        }
        Ok(())
    }

    fn number(&self, input: &mut Input<'_>, last: &mut i64) -> Result<usize, &'static str> {
        let number = input.signed()?.checked_add(*last + 1);
        let number = number.filter(|number| (0..self.series.len() as i64).contains(number));
        *last = number.ok_or("a series has no name")?;
        Ok(*last as usize)
    }

    fn came(&mut self, input: &mut Input<'_>, last: &mut i64) -> Result<Came, &'static str> {
        let says = input.byte()?;
        let origin = match says & (flags::NEW | flags::UNKNOWN) {
            0 => Origin::Continues,
            flags::NEW => Origin::New,
            flags::UNKNOWN => Origin::Unknown,
            _ => return Err("a series has conflicting start flags"),
        };
        if says & !flags::ALL != 0 {
            return Err("a flag is unknown");
        }
        let number = if says & flags::NAMED != 0 {
            let key = self.key(input)?;
            self.series.push(Named { key, there: false, bits: 0 });
            self.series.len() - 1
        } else {
            self.number(input, last)?
        };
        let age = i64::try_from(input.number()?).map_err(|_| "a timestamp is too large")?;
        let series = &mut self.series[number];
        series.there = true;
        let content = if series.key.is_histogram() {
            let most = HistogramSnapshot::most_ordinals(series.key.definition.precision);
            Content::Histogram(input.gain(most)?)
        } else {
            let bits =
                input.take(8)?.first_chunk().ok_or("the data ends in the middle of a number")?;
            series.bits = u64::from_le_bytes(*bits);
            Content::Scalar(series.bits)
        };
        let unknown = says & flags::BEGAN_UNKNOWN != 0;
        Ok(Came { number, origin, began: self.time.saturating_sub(age), unknown, content })
    }

    fn key(&mut self, input: &mut Input<'_>) -> Result<Key, &'static str> {
        let number = input.number()?;
        if number == self.definitions.len() as u64 {
            let definition = definition(input)?;
            self.definitions.push(Arc::new(definition));
        }
        let definition = usize::try_from(number).ok().and_then(|at| self.definitions.get(at));
        let definition = definition.ok_or("a definition is missing")?.clone();
        let count = input.count()?;
        let mut labels: Vec<(String, String)> = Vec::with_capacity(count.min(MAX_LABELS));
        for _ in 0..count {
            let name = input.text(MAX_NAME_BYTES)?;
            if labels.last().is_some_and(|last| last.0.as_str() >= name) {
                return Err("labels are not sorted");
            }
            labels.push((name.to_owned(), input.text(usize::MAX)?.to_owned()));
        }
        Ok(Key { definition, labels: labels.into() })
    }
}

fn definition(input: &mut Input<'_>) -> Result<Definition, &'static str> {
    let name = input.text(MAX_NAME_BYTES)?.to_owned();
    check_metric_name(&name).map_err(|_| "a metric name is invalid")?;
    let help = input.text(MAX_HELP_BYTES)?.to_owned();
    let kind = *KINDS.get(usize::from(input.byte()?)).ok_or("a metric type is unknown")?;
    let unit = *UNITS.get(usize::from(input.byte()?)).ok_or("a unit is unknown")?;
    let precision = match input.byte()? {
        figures @ 1..=3 => Precision::of(figures),
        _ => return Err("a precision is unknown"),
    };
    // The bounds that are exported are the program's, and it says them anew when it registers the metric.
    Ok(Definition { name, help, kind, unit, precision, buckets: Buckets::Auto })
}
