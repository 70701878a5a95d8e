//! The model of a series' value, and of the change that an update makes to it.

use super::instance::Key;
use super::plan::Amount;
use crate::naive::NaiveHistogram;

/// The value of a series, or a change to it. A change to a counter or histogram uses the same
/// variant as the value.
#[derive(Clone, Debug)]
pub enum Value {
    Counter(u64),
    UpDown(i64),
    Gauge(f64),
    /// A change that sets a gauge.
    Set(f64),
    /// A change that adds to a gauge.
    Add(f64),
    Histogram(Box<NaiveHistogram>),
}

impl Value {
    /// Returns an empty histogram with a precision of `figures` significant figures.
    pub fn empty_histogram(figures: u8) -> Value {
        Value::Histogram(Box::new(NaiveHistogram::new(figures)))
    }

    /// The initial value of each series in the family `metrics::FAMILIES[index]`.
    pub fn zero_of_family(index: usize) -> Value {
        match index {
            2 => Value::UpDown(0),
            3 => Value::Gauge(0.0),
            4 => Value::empty_histogram(1),
            _ => Value::Counter(0),
        }
    }

    /// Returns the zero value of the same type.
    pub fn zero(&self) -> Value {
        match self {
            Value::Counter(_) => Value::Counter(0),
            Value::UpDown(_) => Value::UpDown(0),
            Value::Gauge(_) | Value::Set(_) | Value::Add(_) => Value::Gauge(0.0),
            Value::Histogram(naive_histogram) => {
                Value::Histogram(Box::new(naive_histogram.empty_like()))
            }
        }
    }

    /// Turns a zero value into the change that recording `amount` makes.
    ///
    /// If `in_group` is set, a histogram value counts at most three times. This matches
    /// `Handle::record_in`, which limits repetitions because a group records one value at a time.
    pub fn record(&mut self, amount: Amount, in_group: bool) {
        match self {
            Value::Counter(count) => *count = amount.count(),
            Value::UpDown(count) => *count = amount.signed(),
            Value::Histogram(naive_histogram) => {
                let times = if in_group { amount.times % 4 } else { amount.times };
                naive_histogram.record(amount.value, times.into());
            }
            Value::Gauge(_) | Value::Set(_) | Value::Add(_) => {
                *self = match amount.gauge_change() {
                    (true, value) => Value::Set(value),
                    (false, value) => Value::Add(value),
                }
            }
        }
    }

    /// Applies `change` to this value.
    pub fn add(&mut self, change: &Value) {
        match (self, change) {
            (Value::Counter(count), Value::Counter(delta)) => *count = count.wrapping_add(*delta),
            (Value::UpDown(count), Value::UpDown(delta)) => *count = count.wrapping_add(*delta),
            (Value::Gauge(value), Value::Set(new)) => *value = *new,
            (Value::Gauge(value), Value::Add(delta)) => *value += delta,
            (Value::Histogram(naive_histogram), Value::Histogram(delta)) => {
                naive_histogram.add(delta)
            }
            (value, change) => panic!("{change:?} is not a change to {value:?}"),
        }
    }

    /// Panics unless `actual` equals this value.
    pub fn check(&self, key: &Key, actual: tachometer::Value<'_>) {
        match (self, actual) {
            (Value::Counter(expected), tachometer::Value::Counter(actual)) => {
                assert_eq!(actual, *expected, "{key:?}");
            }
            (Value::UpDown(expected), tachometer::Value::UpDownCounter(actual)) => {
                assert_eq!(actual, *expected, "{key:?}");
            }
            (Value::Gauge(expected), tachometer::Value::Gauge(actual)) => {
                let is_equal = actual.to_bits() == expected.to_bits()
                    || (actual.is_nan() && expected.is_nan());
                assert!(is_equal, "{key:?} is {actual}, not {expected}");
            }
            (Value::Histogram(expected), tachometer::Value::Histogram(actual)) => {
                expected.check(actual)
            }
            (expected, actual) => panic!("{key:?} is {actual:?}, not {expected:?}"),
        }
    }

    /// Returns a number that changes when the series is used, or `None` for a gauge.
    pub fn activity(value: tachometer::Value<'_>) -> Option<u64> {
        match value {
            tachometer::Value::Counter(count) => Some(count),
            tachometer::Value::UpDownCounter(count) => Some(count as u64),
            tachometer::Value::Histogram(histogram) => Some(histogram.count()),
            _ => None,
        }
    }

    /// A histogram's minimum and maximum since the last snapshot.
    pub fn generation_extremes(&self) -> Option<(u64, u64)> {
        match self {
            Value::Histogram(naive_histogram) => naive_histogram.generation_extremes(),
            _ => None,
        }
    }

    /// Resets a histogram's `generation_extremes`. Call this after each snapshot.
    pub fn end_generation(&mut self) {
        if let Value::Histogram(naive_histogram) = self {
            naive_histogram.end_generation();
        }
    }
}
