//! Decides from which value the increases of a counter or histogram count. Every reader that
//! computes increases takes its answer from here.
//!
//! | The series | Counts from |
//! |---|---|
//! | is known to have started at zero | zero |
//! | may have begun with an earlier total | its *first reading*, its value in its first snapshot |
//! | was missing for a while, and has returned with its total | the last value that the reader had, or else its last value in a snapshot |
//! | is a histogram, or a part of one, that had another form just before | the last value of that form |
//! | is a histogram that had other buckets just before | its last count, or zero if the count has fallen |

use super::{Layout, SeriesLayout, ValueSource};
use crate::definition::{DefinitionExt as _, is_histogram};
use crate::snapshot::Columns;
use crate::{Definition, HistogramSnapshot, Kind};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A value of a counter, a histogram or a summary's sum that readers must not count as an increase.
#[derive(Clone, Debug)]
pub enum Baseline {
    /// The value of a counter or the sum of a summary, in the exported unit.
    Float(f64),
    /// The exact value of an integer counter, as a snapshot stores it.
    Integer(u64),
    /// The contents of a histogram.
    Histogram(Arc<HistogramSnapshot>),
}

impl Baseline {
    /// Returns the value at `index` of `columns`, which belongs to a series of `kind`.
    pub fn read(kind: Kind, columns: &Columns, index: usize) -> Baseline {
        match kind {
            Kind::Counter => Baseline::Integer(columns.scalars[index]),
            _ if is_histogram(kind) => Baseline::Histogram(columns.histograms[index].clone()),
            _ => Baseline::Float(f64::from_bits(columns.scalars[index])),
        }
    }

    /// Returns the value of a counter or summary sum, encoded like a snapshot's scalars.
    pub fn bits(&self, definition: &Definition) -> Option<u64> {
        match self {
            Baseline::Float(count) => Some(definition.bits_of(*count)),
            Baseline::Integer(count) if definition.kind == Kind::Counter => Some(*count),
            Baseline::Integer(count) => Some((*count as f64).to_bits()),
            Baseline::Histogram(_) => None,
        }
    }

    /// Returns the value of a histogram.
    pub fn histogram(&self) -> Option<&Arc<HistogramSnapshot>> {
        if let Baseline::Histogram(histogram) = self { Some(histogram) } else { None }
    }
}

/// How a series began. Clones share their first reading.
#[derive(Clone, Debug)]
pub struct Start {
    origin: Origin,
    /// The last value in a snapshot, if the series has been missing since.
    resumed_from: Option<Baseline>,
    /// See [`Start::counted_until`].
    counted: Option<Arc<Baseline>>,
}

#[derive(Clone, Debug)]
enum Origin {
    ZeroAtCreation,
    ZeroEarlier,
    /// Set by [`Layout::keep_first_readings`], before any reader gets the series.
    FirstReading(Arc<OnceLock<Baseline>>),
}

impl Start {
    /// The series was zero at its [creation time](SeriesLayout::created).
    pub const ZERO: Start =
        Start { origin: Origin::ZeroAtCreation, resumed_from: None, counted: None };

    /// All of the series' value is new, but it is not known when it was zero.
    pub const RESET: Start =
        Start { origin: Origin::ZeroEarlier, resumed_from: None, counted: None };

    /// The series may begin with an earlier total, so its first reading is its baseline.
    pub fn unknown() -> Start {
        Start { origin: Origin::FirstReading(Arc::default()), resumed_from: None, counted: None }
    }

    /// The series begins with the earlier total `first_reading`.
    pub fn at(first_reading: Baseline) -> Start {
        Start {
            origin: Origin::FirstReading(Arc::new(first_reading.into())),
            resumed_from: None,
            counted: None,
        }
    }

    /// Returns the same start, without a [start time](SeriesLayout::start_time).
    pub fn without_time(mut self) -> Start {
        if matches!(self.origin, Origin::ZeroAtCreation) {
            self.origin = Origin::ZeroEarlier;
        }
        self
    }

    /// Returns the start of the same series when it returns. Its `last` value has been counted.
    pub fn resumed(self, last: Baseline) -> Start {
        Start { resumed_from: Some(last), counted: None, ..self }
    }

    /// Returns the same start, for a series whose increases up to `value` were those of a series
    /// with another name. Deltas count from there. Readers that keep a total for each name, such as
    /// sums and the history, ignore it.
    pub fn counted_until(self, value: Option<Baseline>) -> Start {
        Start { counted: value.map(Arc::new), ..self }
    }

    /// Returns the start of a series whose values `convert` derives from those of this series.
    pub fn converted(&self, convert: impl Fn(&Baseline) -> Option<Baseline>) -> Option<Start> {
        let mut start = match self.first_reading() {
            Some(first_reading) => Start::at(convert(first_reading)?),
            None => self.clone(),
        };
        if let Some(last) = &self.resumed_from {
            start.resumed_from = Some(convert(last)?);
        }
        Some(start.counted_until(self.counted.as_deref().and_then(convert)))
    }

    /// The earlier total with which the series began, or `None` if it began at zero.
    pub fn first_reading(&self) -> Option<&Baseline> {
        if let Origin::FirstReading(value) = &self.origin { value.get() } else { None }
    }

    /// The last value before the series was missing, or `None` if it has not been missing.
    pub fn resumed_from(&self) -> Option<&Baseline> {
        self.resumed_from.as_ref()
    }

    /// The value from which the series counts since it last appeared, or `None` for zero.
    pub fn baseline(&self) -> Option<&Baseline> {
        self.counted.as_deref().or(self.resumed_from()).or(self.first_reading())
    }

    /// Whether the whole value with which the series last appeared is an increase.
    pub fn is_zero(&self) -> bool {
        self.resumed_from.is_none() && !matches!(self.origin, Origin::FirstReading(_))
    }

    /// Whether the series has a [start time](SeriesLayout::start_time).
    pub fn has_time(&self) -> bool {
        matches!(self.origin, Origin::ZeroAtCreation)
    }
}

/// The value from which a reader counts the increase of a series.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CountFrom<'a, 'earlier> {
    /// The value of this series in the reader's earlier snapshot.
    Earlier(&'earlier Definition, &'earlier SeriesLayout),
    Baseline(&'a Baseline),
    Zero,
}

impl SeriesLayout {
    /// Returns how the series began.
    pub fn start(&self) -> &Start {
        static ZERO: Start = Start::ZERO;
        match &self.source {
            ValueSource::External(external) => &external.start,
            source => source.predecessor().map_or(&ZERO, |predecessor| &predecessor.start),
        }
    }

    /// Returns this series with another start.
    pub fn with_start(self, start: Start) -> SeriesLayout {
        let mut predecessor = self.to_predecessor();
        predecessor.start = start;
        SeriesLayout { source: self.source.continuing(predecessor), ..self }
    }

    /// The time at which the series was zero, if that is known. A receiver counts the whole value
    /// as an increase since this time.
    pub fn start_time(&self) -> Option<Duration> {
        self.start().has_time().then(|| self.created())
    }

    /// Returns the value to count from, for a reader whose last snapshot had the layout `earlier`
    /// and no series with the identity and type of this one.
    pub(crate) fn count_from<'earlier>(
        &self,
        definition: &Definition,
        earlier: &'earlier Layout,
    ) -> CountFrom<'_, 'earlier> {
        if self.start().resumed_from.is_some()
            && let Some(family) = earlier.family(&definition.name)
            && let Some(series) = family.find(&self.labels)
            && series.first_identity() == self.first_identity()
            // A histogram may have been converted to other buckets since.
            && (!is_histogram(definition.kind) || *family.definition == *definition)
        {
            return CountFrom::Earlier(&family.definition, series);
        }
        let baseline = self.start().counted.as_deref().or_else(|| self.baseline_after(earlier));
        baseline.map_or(CountFrom::Zero, CountFrom::Baseline)
    }

    /// Returns the series' own baseline for a reader whose last snapshot had the layout `earlier`
    /// and lacked the series, or `None` for zero.
    pub fn baseline_after(&self, earlier: &Layout) -> Option<&Baseline> {
        // The series that exports derive have no storage, and their IDs have no order.
        let is_registered =
            self.source.slot().is_some() || matches!(self.source, ValueSource::External(_));
        // If the series began after `earlier`, the reader has had none of its values.
        let is_newer = is_registered && self.first_identity().registration_id > earlier.id;
        self.start().resumed_from().filter(|_| !is_newer).or(self.start().first_reading())
    }
}

impl Layout {
    /// Keeps the first readings of the series that are new in this layout. `columns` has the values
    /// of the first snapshot with this layout.
    pub fn keep_first_readings(&self, columns: &Columns) {
        let keep = |definition: &Definition, series: &SeriesLayout| {
            if let Origin::FirstReading(value) = &series.start().origin {
                value.get_or_init(|| Baseline::read(definition.kind, columns, series.value_index));
            }
        };
        let Some(changes) = &self.changes else {
            return self.series().for_each(|(definition, series)| keep(definition, series));
        };
        for position in &changes.added {
            let family = &self.families[position.family];
            keep(&family.definition, &family.series[position.series]);
        }
    }
}
