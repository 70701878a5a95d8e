//! Decodes each export format into [`Point`]s. A decoder panics on output that breaks the rules of
//! its format.

mod lines;
mod messages;
mod otlp;
pub mod transport;

pub use lines::{csv, graphite, influx, openmetrics, statsd, statsd_line, text};
pub use messages::{histogram_fields, json, protobuf, remote_write};
pub use otlp::otlp;

/// The quantiles that formats such as CSV report for a histogram.
const QUANTILES: [(&str, f64); 4] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p999", 0.999)];

/// One number of an export. What the format does not say has its default value.
#[derive(Clone, Debug, Default)]
pub struct Point {
    /// The name as it was sent. Some formats add a suffix such as `_sum` instead of using a field.
    pub name: String,
    pub labels: Vec<(String, String)>,
    pub field: Field,
    pub value: f64,
    pub kind: Type,
    /// Whether Influx, OTLP or JSON sent the value as an integer.
    pub is_integer: bool,
    /// Whether the point marks the end of its series.
    pub is_ended: bool,
    /// The unit in OTLP.
    pub unit: String,
    /// The timestamp in Influx and Graphite.
    pub time: String,
    /// The sample rate in StatsD.
    pub rate: f64,
}

/// Which number of a series a point holds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Field {
    #[default]
    Value,
    Count,
    Sum,
    Min,
    Max,
    /// The number of values up to a bound.
    Bucket(f64),
    Quantile(f64),
    /// No number: remote write 1.0 declares the type of a metric apart from its series.
    Metadata,
}

/// The type that a format declares.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Type {
    #[default]
    Unknown,
    Counter,
    UpDownCounter,
    Gauge,
    Histogram,
    /// A histogram with native, exponential or HDR buckets, which have no points.
    Exponential,
    Summary,
}

impl Point {
    fn new(name: &str, labels: Vec<(String, String)>, kind: Type) -> Point {
        Point { name: name.to_owned(), labels, kind, ..Point::default() }
    }

    /// Returns another point of the same series.
    fn with(&self, (field, value): (Field, f64)) -> Point {
        Point { field, value, ..self.clone() }
    }
}

fn totals(count: u64, sum: f64) -> Vec<(Field, f64)> {
    vec![(Field::Count, count as f64), (Field::Sum, sum)]
}
