//! Arithmetic on the values of series that are combined.

use crate::{Combine, Definition, HistogramSnapshot, Kind};
use std::sync::Arc;
use tachometer_model::definition::{DefinitionExt as _, add_scalars, is_counter};
use tachometer_model::external::Baseline;
use tachometer_model::snapshot::Columns;
use tachometer_model::snapshot::histogram::HistogramExt as _;

/// Whether values of the metric `first` can be added to those of `second`.
pub(super) fn can_add(first: &Definition, second: &Definition) -> bool {
    first.precision == second.precision
        && match (first.kind, second.kind) {
            (Kind::Histogram, Kind::Histogram) => true,
            // A histogram becomes a float histogram at its first value that is not a `u64`.
            (Kind::Histogram | Kind::FloatHistogram, Kind::FloatHistogram) => {
                first.unit == second.unit && first.bounds() == second.bounds()
            }
            _ => (first.kind, first.unit) == (second.kind, second.unit),
        }
}

/// Adds `part` to `sum`, after converting both to the unit of `definition`. Their units can differ,
/// because a histogram switches to a finer unit when it records its first duration.
pub(super) fn merge(
    sum: &mut HistogramSnapshot,
    part: &HistogramSnapshot,
    definition: &Definition,
) {
    if let Some(converted) = sum.converted_for(definition) {
        *sum = converted;
    }
    // This fails only if the name was registered again as another metric, to which the old values
    // do not belong.
    let _ = sum.merge(part.converted_for(definition).as_ref().unwrap_or(part));
}

/// Combines two values of a counter or gauge of `kind`, given as their bits. Counters are always
/// summed.
pub(super) fn combine(method: Combine, kind: Kind, left: u64, right: u64) -> u64 {
    if is_counter(kind) {
        return add_scalars(kind, left, right);
    }
    if kind == Kind::UpDownCounter {
        return match method {
            Combine::Sum => left.wrapping_add(right),
            Combine::Min => (left as i64).min(right as i64) as u64,
            Combine::Max | Combine::Omit => (left as i64).max(right as i64) as u64,
        };
    }
    let (left, right) = (f64::from_bits(left), f64::from_bits(right));
    let value = match method {
        Combine::Sum if !left.is_nan() && !right.is_nan() => left + right,
        Combine::Min => left.min(right),
        // This arm also handles a sum with a NaN operand: `max` returns the other operand.
        _ => left.max(right),
    };
    value.to_bits()
}

/// The value or the increase of a counter, a histogram, or the gauge that is a summary's `_sum`.
#[derive(Clone, Debug)]
pub(super) enum Amount {
    Integer(u64),
    Float(f64),
    Histogram(Arc<HistogramSnapshot>),
}

impl Amount {
    pub(super) fn zero(definition: &Definition) -> Amount {
        match definition.kind {
            Kind::Counter => Amount::Integer(0),
            Kind::FloatCounter | Kind::Gauge | Kind::Summary => Amount::Float(0.0),
            _ => Amount::Histogram(Arc::new(HistogramSnapshot::empty_of(definition))),
        }
    }

    /// Returns the value at `index` of `columns`.
    pub(super) fn read(definition: &Definition, columns: &Columns, index: usize) -> Amount {
        match definition.kind {
            Kind::Counter => Amount::Integer(columns.scalars[index]),
            Kind::FloatCounter | Kind::Gauge | Kind::Summary => {
                Amount::Float(f64::from_bits(columns.scalars[index]))
            }
            _ => Amount::Histogram(columns.histograms[index].clone()),
        }
    }

    /// Returns a baseline of a series of `definition`, unless it is not a finite number.
    pub(super) fn of_baseline(definition: &Definition, baseline: &Baseline) -> Option<Amount> {
        match (definition.kind, baseline.bits(definition)) {
            (_, None) => baseline.histogram().cloned().map(Amount::Histogram),
            (Kind::Counter, Some(count)) => Some(Amount::Integer(count)),
            (_, Some(bits)) => {
                Some(f64::from_bits(bits)).filter(|n| n.is_finite()).map(Amount::Float)
            }
        }
    }

    /// Returns the value of a counter, encoded like a snapshot's scalars.
    pub(super) fn bits(&self) -> Option<u64> {
        match self {
            Amount::Integer(count) => Some(*count),
            Amount::Float(total) => Some(total.to_bits()),
            Amount::Histogram(_) => None,
        }
    }

    pub(super) fn histogram(&self) -> Option<&HistogramSnapshot> {
        if let Amount::Histogram(histogram) = self { Some(histogram) } else { None }
    }

    /// Returns the sum of a histogram's values, or 0 for a counter.
    pub(super) fn sum_of_values(&self) -> f64 {
        self.histogram().map_or(0.0, HistogramSnapshot::sum_exported)
    }

    pub(super) fn is_zero(&self) -> bool {
        match self {
            Amount::Integer(count) => *count == 0,
            Amount::Float(total) => *total == 0.0,
            Amount::Histogram(histogram) => histogram.is_empty(),
        }
    }

    pub(super) fn is_nan(&self) -> bool {
        matches!(self, Amount::Float(total) if total.is_nan())
    }

    pub(super) fn add(&mut self, addend: &Amount, definition: &Definition) {
        match (self, addend) {
            (Amount::Integer(count), Amount::Integer(addend)) => {
                *count = count.wrapping_add(*addend)
            }
            (Amount::Float(total), Amount::Float(addend)) => *total += addend,
            (Amount::Histogram(sum), Amount::Histogram(addend)) if !addend.is_empty() => {
                merge(Arc::make_mut(sum), addend, definition);
            }
            _ => {}
        }
    }

    /// Subtracts `part`, which the value includes. A float can become negative.
    pub(super) fn subtract(&mut self, part: &Amount) {
        if let (Amount::Float(total), Amount::Float(part)) = (&mut *self, part) {
            *total -= part;
        } else if !part.is_zero()
            && let Some(rest) = self.since(part)
        {
            *self = rest;
        }
    }

    /// Returns the increase since `earlier`, or `None` if the value has fallen.
    pub(super) fn since(&self, earlier: &Amount) -> Option<Amount> {
        match (self, earlier) {
            (Amount::Integer(current), Amount::Integer(previous)) => {
                current.checked_sub(*previous).map(Amount::Integer)
            }
            (Amount::Float(current), Amount::Float(previous)) => {
                Some(current - previous).filter(|increase| *increase >= 0.0).map(Amount::Float)
            }
            (Amount::Histogram(current), Amount::Histogram(previous)) => {
                let added = current.count().checked_sub(previous.count())?;
                let increase =
                    current.since(previous).ok().filter(|increase| increase.count() == added)?;
                Some(Amount::Histogram(Arc::new(increase)))
            }
            _ => None,
        }
    }

    /// Gives the increase of a float histogram the sum `sum`, and returns the part that must wait
    /// for a later increase. That is all of it if this increase has no values, or if it is negative
    /// by less than `max_error`. A scraper would take such a rounding error for a reset.
    pub(super) fn take_sum(&mut self, sum: f64, max_error: f64, definition: &Definition) -> f64 {
        let Amount::Histogram(increase) = self else { return 0.0 };
        let Some(explicit) = increase.explicit() else { return 0.0 };
        let must_wait = explicit.count() == 0 || (-max_error..0.0).contains(&sum);
        let (taken, left) = if must_wait { (0.0, sum) } else { (sum, 0.0) };
        if taken != explicit.sum() {
            let (counts, count) = (explicit.cumulative().into(), explicit.count());
            let hdr = increase.hdr_only();
            *increase = Arc::new(hdr.with_explicit(definition, counts, count, taken));
        }
        left
    }

    /// Converts the value after its metric's definition has changed. An integer counter can become
    /// a float counter, and a histogram switches to a finer unit at its first duration.
    pub(super) fn convert(&mut self, from: &Definition, to: &Definition) {
        match self {
            Amount::Integer(count) if to.kind == Kind::FloatCounter => {
                *self = Amount::Float(*count as f64 / from.unit.divisor() as f64);
            }
            Amount::Histogram(histogram) => {
                if let Some(converted) = histogram.converted_for(to) {
                    *histogram = Arc::new(converted);
                }
            }
            _ => {}
        }
    }

    /// Converts the value to a baseline, from which readers compute the increase of a series.
    pub(super) fn to_baseline(&self) -> Baseline {
        match self {
            Amount::Integer(count) => Baseline::Integer(*count),
            Amount::Float(total) => Baseline::Float(*total),
            Amount::Histogram(histogram) => Baseline::Histogram(histogram.clone()),
        }
    }
}
