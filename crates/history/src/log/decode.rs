//! Decodes the rows of one segment file. [`encode`](super::encode) describes the format.
//!
//! A row takes effect only once it has been read completely.

use super::codec::Input;
use super::encode::{KINDS, UNITS, flags};
use crate::column::Origin;
use crate::float_histogram;
use crate::limits::MAX_SHARED_LABEL_SETS;
use crate::store::large::LargeMetrics;
use crate::store::storage::ValueType;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use tachometer_engine::columns::{StagedMetric, bucket_count_of, precision_of};
use tachometer_engine::limits::{MAX_ADAPTER_BUCKETS, MAX_HELP_BYTES, MAX_LABELS, MAX_NAME_BYTES};
use tachometer_engine::naming::{Labels, check_metric_name};
use tachometer_engine::{Buckets, Definition, Kind, SlowOperation};

/// The state of a series in a segment.
#[derive(Debug)]
struct SeriesState {
    value_type: ValueType,
    /// Whether the last row contained the series.
    is_present: bool,
    /// The number of buckets that a histogram can have.
    max_buckets: u32,
    /// The last value of a scalar, or the count of a histogram.
    bits: u64,
}

impl SeriesState {
    /// Validates and skips a histogram's delta, adds the delta's count to `bits`, and returns the
    /// delta's position in `payload`. `input` must be the unread rest of `payload`.
    #[inline]
    fn skip_delta(
        &mut self,
        payload: &[u8],
        input: &mut Input<'_>,
    ) -> Result<Range<usize>, &'static str> {
        let start = payload.len() - input.0.len();
        let mut count = u128::from(self.bits);
        if let Some(small) = input.small_delta() {
            let mut last_bucket = small.first_bucket as usize;
            let mut rest_count = 0_u64;
            // Drops to 0 if any bucket is empty, which is invalid.
            let mut min_count = 1_u8;
            for &[gap, bucket_count] in small.rest {
                last_bucket += usize::from(gap) + 1;
                rest_count += u64::from(bucket_count);
                min_count = min_count.min(bucket_count);
            }
            if last_bucket >= self.max_buckets as usize || min_count == 0 {
                return Err("a bucket is invalid");
            }
            count += u128::from(small.first_count) + u128::from(rest_count);
        } else {
            input.delta(self.max_buckets, |_, bucket_count| count += u128::from(bucket_count))?;
        }
        self.bits = u64::try_from(count).map_err(|_| "a histogram has too many values")?;
        Ok(start..payload.len() - input.0.len())
    }
}

/// The full value of a series that was added or reset.
#[derive(Clone, Debug)]
pub(super) enum FullValue {
    Scalar(u64),
    /// The position of a histogram's cumulative value in the payload.
    Histogram(Range<usize>),
}

/// A series that was added or reset.
#[derive(Debug)]
pub(super) struct AddedSeries {
    /// The series number. A segment numbers its series in order of first appearance.
    pub(super) number: usize,
    pub(super) origin: Origin,
    /// The time of the series' first row, in milliseconds.
    pub(super) start_time: i64,
    /// Set unless the series is known to have started from zero.
    pub(super) is_start_unknown: bool,
    pub(super) value: FullValue,
}

/// A series that appears in the segment for the first time, and is assigned the next series number.
#[derive(Debug)]
pub(super) struct NamedSeries {
    /// An index into [`Row::definitions`].
    pub(super) definition: usize,
    /// The position of the series' labels in the payload. [`NameInterner::shared_labels`] validates
    /// them.
    pub(super) labels: Range<usize>,
    pub(super) is_summary_sum: bool,
}

/// A decoded row. `time` is in milliseconds, and series are identified by their series numbers.
#[derive(Debug, Default)]
pub(super) struct Row {
    pub(super) time: i64,
    /// The time at which the row's new series were zero, if the row records it.
    pub(super) zero_time: Option<i64>,
    /// The definitions of this row and of the segment's earlier rows.
    pub(super) definitions: Vec<Arc<Definition>>,
    /// The number of series that the segment has named so far, for each of `definitions`.
    series_counts: Vec<usize>,
    pub(super) named: Vec<NamedSeries>,
    pub(super) removed: Vec<usize>,
    pub(super) added: Vec<AddedSeries>,
    /// The scalars that changed, with their new values.
    pub(super) scalars: Vec<(usize, u64)>,
    /// The histograms that changed, with the positions of their deltas in the payload.
    pub(super) deltas: Vec<(usize, Range<usize>)>,
    pub(super) slowest: Vec<SlowOperation>,
}

impl Row {
    /// The metrics that are large in the segment, up to this row.
    pub(super) fn large_metrics(&self) -> LargeMetrics {
        let names = self.definitions.iter().map(|definition| &*definition.name);
        LargeMetrics::of(names.zip(self.series_counts.iter().copied()))
    }
}

/// Interns decoded definitions and label sets, so that they are shared across series and segments.
#[derive(Debug, Default)]
pub(super) struct NameInterner {
    definitions: HashMap<String, Arc<Definition>, foldhash::fast::RandomState>,
    /// Keyed by their encoded bytes.
    labels: HashMap<Rc<[u8]>, Labels, foldhash::fast::RandomState>,
    metrics: HashSet<Arc<StagedMetric>, foldhash::fast::RandomState>,
}

impl NameInterner {
    /// Returns a shared copy of `definition`.
    fn definition(&mut self, definition: Definition) -> Arc<Definition> {
        if let Some(shared) = self.definitions.get(&definition.name)
            && **shared == definition
        {
            return shared.clone();
        }
        let definition = Arc::new(definition);
        self.definitions.insert(definition.name.clone(), definition.clone());
        definition
    }

    /// Returns a shared copy of `metric`.
    pub(super) fn metric(&mut self, metric: StagedMetric) -> Arc<StagedMetric> {
        if let Some(shared) = self.metrics.get(&metric) {
            return shared.clone();
        }
        if self.metrics.len() >= MAX_SHARED_LABEL_SETS {
            self.metrics.clear();
        }
        let metric = Arc::new(metric);
        self.metrics.insert(metric.clone());
        metric
    }

    /// Reads a label set, and returns a shared copy of it.
    pub(super) fn labels(&mut self, input: &mut Input<'_>) -> Result<Labels, &'static str> {
        Ok(self.shared_labels(encoded_labels(input)?)?.1)
    }

    /// Decodes a label set. Also returns a shared copy of `bytes`.
    pub(super) fn shared_labels(
        &mut self,
        bytes: &[u8],
    ) -> Result<(Rc<[u8]>, Labels), &'static str> {
        if let Some((bytes, labels)) = self.labels.get_key_value(bytes) {
            return Ok((bytes.clone(), labels.clone()));
        }
        let labels = read_labels(&mut Input(bytes))?;
        if self.labels.len() >= MAX_SHARED_LABEL_SETS {
            self.labels.clear();
        }
        let bytes = Rc::<[u8]>::from(bytes);
        self.labels.insert(bytes.clone(), labels.clone());
        Ok((bytes, labels))
    }
}

/// The state that carries over from row to row within a segment.
#[derive(Debug, Default)]
pub(super) struct Decoder {
    /// Indexed by series number.
    series: Vec<SeriesState>,
    /// The time of the last row, in milliseconds.
    time: i64,
}

impl Decoder {
    /// Decodes `payload` into `row`, which must hold the segment's previous row, if any. The
    /// decoder is unusable after an error.
    pub(super) fn read(
        &mut self,
        payload: &[u8],
        names: &mut NameInterner,
        row: &mut Row,
    ) -> Result<(), &'static str> {
        let input = &mut Input(payload);
        self.time = self.time.checked_add(input.signed()?).ok_or("a timestamp is too large")?;
        row.time = self.time;
        row.zero_time = None;
        row.named.clear();
        row.removed.clear();
        row.added.clear();
        row.scalars.clear();
        row.deltas.clear();

        let mut previous = -1;
        for _ in 0..input.count()? {
            let number = self.read_series_number(input, &mut previous)?;
            let series = &mut self.series[number];
            if !std::mem::take(&mut series.is_present) {
                return Err("a row removes an unknown series");
            }
            row.removed.push(number);
        }

        let mut previous = -1;
        for _ in 0..input.count()? {
            let added = self.read_added(payload, input, &mut previous, names, row)?;
            row.added.push(added);
        }

        let mut previous = -1;
        let change_count = input.count()?;
        if change_count > self.series.len() {
            return Err("a row changes more series than exist");
        }
        for _ in 0..change_count {
            let number = self.read_series_number(input, &mut previous)?;
            let series = &mut self.series[number];
            if !series.is_present {
                return Err("a row changes an unknown series");
            }
            series.bits = match series.value_type {
                ValueType::Histogram => {
                    row.deltas.push((number, series.skip_delta(payload, input)?));
                    continue;
                }
                ValueType::Float | ValueType::FloatCounter => input.float(series.bits)?,
                ValueType::Counter | ValueType::Integer => {
                    series.bits.wrapping_add(input.signed()? as u64)
                }
            };
            row.scalars.push((number, series.bits));
        }

        row.slowest = super::slowest::decode(input, row.time, names)?;
        if !input.0.is_empty() {
            return Err("unexpected bytes follow a row");
        }
        Ok(())
    }

    /// Reads a series number, which is stored as its distance from `previous + 1`, and updates
    /// `previous`. At the start of each list of series, `previous` must be -1.
    #[inline(always)]
    fn read_series_number(
        &self,
        input: &mut Input<'_>,
        previous: &mut i64,
    ) -> Result<usize, &'static str> {
        let number = input.signed()?.checked_add(*previous + 1);
        let number = number.filter(|number| (0..self.series.len() as i64).contains(number));
        *previous = number.ok_or("a series has no name")?;
        Ok(*previous as usize)
    }

    /// Reads a series that was added or reset. See [`Decoder::read_series_number`] for `previous`.
    fn read_added(
        &mut self,
        payload: &[u8],
        input: &mut Input<'_>,
        previous: &mut i64,
        names: &mut NameInterner,
        row: &mut Row,
    ) -> Result<AddedSeries, &'static str> {
        let flag_bits = input.byte()?;
        let origin = match flag_bits & (flags::NEW | flags::UNKNOWN) {
            0 => Origin::Continues,
            flags::NEW => Origin::New,
            flags::UNKNOWN => Origin::Unknown,
            _ => return Err("a series has conflicting start flags"),
        };
        if flag_bits & !flags::ALL != 0 {
            return Err("a flag is unknown");
        }

        let number = if flag_bits & flags::NAMED != 0 {
            let index = definition_index(input, names, &mut row.definitions)?;
            row.series_counts.resize(row.definitions.len(), 0);
            row.series_counts[index] += 1;
            let definition = &row.definitions[index];
            let labels_len = encoded_labels(input)?.len();
            let value_type = ValueType::of(definition.kind);
            let max_buckets = match float_histogram::explicit_bucket_count(definition) {
                Some(explicit) => explicit + bucket_count_of(definition.precision),
                None => crate::pieces::index_count(definition),
            } as u32;
            self.series.push(SeriesState { value_type, is_present: false, max_buckets, bits: 0 });
            let end = payload.len() - input.0.len();
            let is_summary_sum = flag_bits & flags::SUMMARY_SUM != 0;
            let labels = end - labels_len..end;
            row.named.push(NamedSeries { definition: index, labels, is_summary_sum });
            self.series.len() - 1
        } else {
            self.read_series_number(input, previous)?
        };

        let age_ms = i64::try_from(input.varint()?).map_err(|_| "a timestamp is too large")?;
        let series = &mut self.series[number];
        series.is_present = true;
        let value = if series.value_type == ValueType::Histogram {
            series.bits = 0;
            FullValue::Histogram(series.skip_delta(payload, input)?)
        } else {
            let bits =
                input.take(8)?.first_chunk().ok_or("the data ends in the middle of a number")?;
            series.bits = u64::from_le_bytes(*bits);
            FullValue::Scalar(series.bits)
        };
        let is_start_unknown = flag_bits & flags::START_UNKNOWN != 0;
        let mut start_time = self.time.saturating_sub(age_ms);
        if origin == Origin::New && age_ms > 0 {
            // A new series has a nonzero age only in a tier's very first row. That age counts from
            // the time at which the series was zero, but the series still starts at this row.
            row.zero_time = Some(start_time);
            start_time = self.time;
        }
        Ok(AddedSeries { number, origin, start_time, is_start_unknown, value })
    }
}

/// Reads the index of a series' definition, and the definition itself if it is new.
fn definition_index(
    input: &mut Input<'_>,
    names: &mut NameInterner,
    definitions: &mut Vec<Arc<Definition>>,
) -> Result<usize, &'static str> {
    let number = input.varint()?;
    if number == definitions.len() as u64 {
        definitions.push(names.definition(read_definition(input)?));
    }
    let index = usize::try_from(number).ok().filter(|index| *index < definitions.len());
    index.ok_or("a definition is missing")
}

/// Skips a label set, and returns its bytes.
fn encoded_labels<'a>(input: &mut Input<'a>) -> Result<&'a [u8], &'static str> {
    let mut rest = Input(input.0);
    // Each label is two strings: its name and its value.
    for _ in 0..2 * rest.count()? {
        let length = rest.count()?;
        rest.take(length)?;
    }
    input.take(input.0.len() - rest.0.len())
}

fn read_labels(input: &mut Input<'_>) -> Result<Labels, &'static str> {
    let count = input.count()?;
    let mut labels: Vec<(String, String)> = Vec::with_capacity(count.min(MAX_LABELS));
    for _ in 0..count {
        let name = input.text(MAX_NAME_BYTES)?;
        if labels.last().is_some_and(|last| last.0.as_str() >= name) {
            return Err("labels are not sorted");
        }
        labels.push((name.to_owned(), input.text(usize::MAX)?.to_owned()));
    }
    Ok(labels.into())
}

fn read_definition(input: &mut Input<'_>) -> Result<Definition, &'static str> {
    let name = input.text(MAX_NAME_BYTES)?.to_owned();
    check_metric_name(&name).map_err(|_| "a metric name is invalid")?;
    let help = input.text(MAX_HELP_BYTES)?.to_owned();
    let kind = *KINDS.get(usize::from(input.byte()?)).ok_or("a metric type is unknown")?;
    let unit = *UNITS.get(usize::from(input.byte()?)).ok_or("a unit is unknown")?;
    let precision = match input.byte()? {
        figures @ 1..=3 => precision_of(figures),
        _ => return Err("a precision is unknown"),
    };
    // Only a float histogram's bounds are stored. The bounds of other histograms only select what
    // is exported, and the application supplies them again when it registers the metric.
    let buckets = if kind == Kind::FloatHistogram { read_bounds(input)? } else { Buckets::Auto };
    Ok(Definition { name, help, kind, unit, precision, buckets })
}

fn read_bounds(input: &mut Input<'_>) -> Result<Buckets, &'static str> {
    let count = input.count()?;
    if count > MAX_ADAPTER_BUCKETS {
        return Err("a histogram has too many bounds");
    }
    let (words, _) = input.take(8 * count)?.as_chunks();
    let bounds: Vec<f64> = words.iter().map(|word| f64::from_le_bytes(*word)).collect();
    if !bounds.iter().all(|bound| bound.is_finite()) || !bounds.is_sorted_by(|a, b| a < b) {
        return Err("the bounds of a histogram are not finite and ascending");
    }
    Ok(Buckets::computed(&bounds))
}
