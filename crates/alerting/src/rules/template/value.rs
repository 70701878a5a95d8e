//! Values of template expressions.

use super::time;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use tachometer_query::number::general;
use tachometer_query::{Distribution, Labels, Sample};

/// The maximum size of the values that one function or action converts to text or processes as
/// text.
const MAX_INPUT_BYTES: usize = 1 << 20;

/// A value in a template.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    /// `nil`, or a missing argument.
    Nil,
    Bool(bool),
    Int(i64),
    Float(f64),
    Text(String),
    /// Labels by name.
    Map(Labels),
    /// The result of the `args` function.
    Args(BTreeMap<String, Value>),
    /// The result of a query. Copies share the items.
    List(Arc<[Value]>),
    Histogram(Arc<Distribution>),
    /// A series' labels and value.
    Sample(Labels, Sample),
    /// Nanoseconds since the Unix epoch.
    Time(i64),
    /// A duration in nanoseconds.
    Duration(i64),
    /// The result of `toDuration`. In Go it is a pointer, so it is always true in a condition and
    /// cannot be compared.
    DurationPointer(i64),
    /// A month or a weekday: its number and its name, such as 1 and `January`.
    MonthOrWeekday(i64, String),
    /// The initial `.`, with `.Labels`, `.Value` and so on.
    Root,
}

impl From<&Sample> for Value {
    fn from(sample: &Sample) -> Value {
        match sample {
            Sample::Float(value) => Value::Float(*value),
            Sample::Histogram(value) => Value::Histogram(value.clone()),
        }
    }
}

impl Value {
    /// Returns the name of the value's type in Go.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Value::Nil => "nil",
            Value::Bool(_) => "bool",
            Value::Int(_) => "int",
            Value::Float(_) => "float64",
            Value::Text(_) => "string",
            Value::Map(_) => "map[string]string",
            Value::Args(_) => "map[string]interface {}",
            Value::List(_) => "template.queryResult",
            Value::Histogram(_) => "*histogram.FloatHistogram",
            Value::Sample(..) => "*template.sample",
            Value::Time(_) => "*time.Time",
            Value::DurationPointer(_) => "*time.Duration",
            Value::Duration(..) => "time.Duration",
            Value::MonthOrWeekday(..) => "int",
            Value::Root => "struct",
        }
    }

    /// Whether the value counts as true in a condition.
    pub(crate) fn is_true(&self) -> bool {
        match self {
            Value::Nil => false,
            Value::Bool(value) => *value,
            Value::Int(value) | Value::MonthOrWeekday(value, _) | Value::Duration(value) => {
                *value != 0
            }
            Value::Float(value) => *value != 0.0,
            Value::Text(value) => !value.is_empty(),
            Value::Map(labels) => !labels.is_empty(),
            Value::Args(args) => !args.is_empty(),
            Value::List(items) => !items.is_empty(),
            Value::Histogram(_) | Value::Sample(..) | Value::Time(_) | Value::Root => true,
            Value::DurationPointer(_) => true,
        }
    }

    /// Estimates the memory that a copy of the value needs.
    pub(crate) fn copied_bytes(&self) -> usize {
        // A small map counts as ten entries, which covers its allocations.
        const ENTRY_BYTES: usize = 128;
        match self {
            Value::Text(text) => text.len(),
            Value::Args(args) => {
                ENTRY_BYTES * args.len().max(10)
                    + args.values().map(Value::copied_bytes).sum::<usize>()
            }
            _ => 0,
        }
    }

    /// Subtracts an estimate of the value's size, including its shared parts, from `available`.
    /// Returns `None` as soon as the value turns out to be larger.
    pub(crate) fn subtract_size(&self, available: usize) -> Option<usize> {
        const HISTOGRAM_BYTES: usize = 4 << 10;
        let available = available.checked_sub(size_of::<Value>())?;
        let subtract = |available, value: &Value| value.subtract_size(available);
        match self {
            Value::Text(text) => available.checked_sub(text.len()),
            Value::Map(labels) => available.checked_sub(labels.bytes()),
            Value::Args(args) => args.values().try_fold(available, subtract),
            Value::List(items) => items.iter().try_fold(available, subtract),
            Value::Histogram(_) => available.checked_sub(HISTOGRAM_BYTES),
            Value::Sample(labels, value) => {
                Value::from(value).subtract_size(available.checked_sub(labels.bytes())?)
            }
            _ => Some(available),
        }
    }

    /// Formats the value like Go's `%v`.
    pub(crate) fn to_text(&self) -> String {
        match self {
            Value::Nil => "<nil>".to_owned(),
            Value::Bool(value) => value.to_string(),
            Value::Int(value) => value.to_string(),
            Value::Float(value) => general(*value, None),
            Value::Text(value) => value.clone(),
            Value::Map(labels) => format_map(labels.iter()),
            Value::Args(args) => {
                format_map(args.iter().map(|(name, value)| (name, value.to_text())))
            }
            Value::List(items) => format!("[{}]", joined(items)),
            Value::Histogram(histogram) => histogram.to_string(),
            Value::Sample(labels, value) => {
                format!("&{{{} {}}}", format_map(labels.iter()), Value::from(value).to_text())
            }
            Value::Time(ns) => time::format_default(*ns),
            Value::Duration(ns) | Value::DurationPointer(ns) => time::format_duration(*ns),
            Value::MonthOrWeekday(_, name) => name.clone(),
            Value::Root => "{}".to_owned(),
        }
    }
}

/// Returns an error if `values` are too large to be processed as text. Formatting and escaping
/// multiply the size of a text, so this is checked in advance.
pub(crate) fn check_input_size(values: &[Value]) -> Result<(), String> {
    match values.iter().try_fold(MAX_INPUT_BYTES, |bytes, value| value.subtract_size(bytes)) {
        Some(_) => Ok(()),
        None => Err(format!("the input has more than {MAX_INPUT_BYTES} bytes")),
    }
}

/// Formats values, separated by spaces.
pub(crate) fn joined(values: &[Value]) -> String {
    values.iter().map(Value::to_text).collect::<Vec<_>>().join(" ")
}

fn format_map(pairs: impl Iterator<Item = (impl Display, impl Display)>) -> String {
    let pairs: Vec<_> = pairs.map(|(name, value)| format!("{name}:{value}")).collect();
    format!("map[{}]", pairs.join(" "))
}
