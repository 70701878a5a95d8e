//! The samples that a poll returns. The same types serve every scrape format, JSON, `/proc` and
//! custom [`Source`](super::Source)s.

use super::SourceError;
use std::sync::Arc;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::limits::{MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_NAME_BYTES};
use tachometer_engine::naming::has_labels;
use tachometer_engine::{Buckets, HistogramSnapshot};

/// The metric families and series that one poll of a source returned.
///
/// ```
/// use tachometer::source::{Sample, SampleKind, Samples};
/// let mut samples = Samples::new();
/// samples.family("betanet_connections", SampleKind::Gauge, "Open connections.").series.push(Sample::number([], 12.0));
/// samples.family("betanet_packets_total", SampleKind::Counter, "Packets.").series.extend([
///     Sample::number([("direction", "in")], 90.0),
///     Sample::number([("direction", "out")], 70.0),
/// ]);
/// assert_eq!(samples.len(), 3);
/// assert_eq!(samples.get("betanet_packets_total", &[("direction", "out")]).and_then(Sample::as_number), Some(70.0));
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Samples {
    /// The families, in input order. If a name appears more than once, the metric consists of the
    /// series of all those entries.
    pub families: Vec<SampleFamily>,
}

/// A metric with its series.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SampleFamily {
    /// The name of the family's samples, under which Prometheus stores the series. It includes the
    /// `_total` suffix of a counter or the `_info` suffix of an info metric, if the samples have
    /// it. It excludes the suffixes of a histogram or summary, such as `_bucket`, `_count` and
    /// `_sum`.
    pub name: String,
    /// The metric type, or [`SampleKind::Unknown`] if the input did not specify one.
    pub kind: SampleKind,
    /// The OpenMetrics unit, such as `seconds` or `bytes`. Empty if the input did not specify one.
    pub unit: String,
    /// The help text. Empty if the input had none.
    pub help: String,
    /// The series, in input order.
    pub series: Vec<Sample>,
}

/// The type of a polled metric.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SampleKind {
    /// The input did not specify a type.
    #[default]
    Unknown,
    /// A count that only increases, except when it is reset.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// A distribution of all values observed since the series started.
    Histogram,
    /// A distribution of current values. Among the Prometheus formats, only OpenMetrics and
    /// protobuf support this type.
    GaugeHistogram,
    /// Quantiles computed by the polled program.
    Summary,
    /// Information in the form of labels, with the constant value 1.
    Info,
    /// A set of named states, each with a value that indicates whether it is active.
    StateSet,
}

impl SampleKind {
    /// Returns the OpenMetrics name of the type, which Prometheus metadata also uses.
    pub fn name(self) -> &'static str {
        KINDS.iter().find(|(kind, _)| *kind == self).map_or("", |(_, name)| name)
    }

    /// Returns the type with this name. Prometheus calls the unknown type `untyped`.
    pub(super) fn from_name(name: &str) -> Option<SampleKind> {
        let name = if name == "untyped" { "unknown" } else { name };
        KINDS.iter().find(|(_, other)| *other == name).map(|(kind, _)| *kind)
    }
}

const KINDS: [(SampleKind, &str); 8] = [
    (SampleKind::Unknown, "unknown"),
    (SampleKind::Counter, "counter"),
    (SampleKind::Gauge, "gauge"),
    (SampleKind::Histogram, "histogram"),
    (SampleKind::GaugeHistogram, "gaugehistogram"),
    (SampleKind::Summary, "summary"),
    (SampleKind::Info, "info"),
    (SampleKind::StateSet, "stateset"),
];

/// One series and its current value.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The labels as name-value pairs, sorted by name. Names are unique and no value is empty. The
    /// `le` label of a bucket and the `quantile` label of a quantile are not included.
    pub labels: Vec<(String, String)>,
    /// The value.
    pub value: SampleValue,
    /// The sample's own timestamp, in milliseconds since the Unix epoch. Most inputs have none, in
    /// which case the time of the poll applies.
    pub time_ms: Option<i64>,
    /// When the series started, in seconds since the Unix epoch, if the input specifies it.
    pub created: Option<f64>,
}

/// The value of a polled series, in its exported unit, such as seconds or bytes.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum SampleValue {
    /// The value of a counter, gauge, info metric, state or untyped metric.
    Number(f64),
    /// A histogram exactly as another tachometer engine recorded it. See
    /// [`JsonEncoder`](tachometer_export::JsonEncoder).
    ///
    /// Its values are in the histogram's own unit, [`HistogramSnapshot::unit`].
    /// [`HistogramSnapshot::merge`] combines such histograms without loss.
    Hdr(Arc<HistogramSnapshot>),
    /// A histogram with bucket bounds chosen by the polled program.
    Classic(ClassicHistogram),
    /// A Prometheus native histogram, with exponential buckets.
    Native(NativeHistogram),
    /// A summary with precomputed quantiles.
    Summary(SummaryValue),
    /// A placeholder that holds a parse error. If any part of a family cannot be parsed, this
    /// placeholder replaces all of the family's series.
    Malformed(SourceError),
}

/// A histogram with `le` buckets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClassicHistogram {
    /// The number of observations.
    pub count: f64,
    /// The sum of all observations, if the program reports it.
    pub sum: Option<f64>,
    /// Pairs of an upper bound and the number of observations at or below it, in ascending order.
    /// The last bound is infinity.
    pub buckets: Vec<(f64, f64)>,
}

/// A histogram with exponential buckets.
///
/// Bucket `i` holds the values greater than `base^(i-1)` and at most `base^i`, where `base` is
/// `2^(2^-schema)`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NativeHistogram {
    /// The resolution, from -4 (coarsest) to 8 (finest).
    pub schema: i32,
    /// The number of observations.
    pub count: f64,
    /// The sum of all observations.
    pub sum: f64,
    /// The largest absolute value that falls into the zero bucket.
    pub zero_threshold: f64,
    /// The number of observations in the zero bucket.
    pub zero_count: f64,
    /// The index and count of each bucket of positive values, in ascending order. The counts are
    /// not cumulative.
    pub positive: Vec<(i32, f64)>,
    /// Like `positive`, but for negative values, indexed by absolute value.
    pub negative: Vec<(i32, f64)>,
    /// Any `le` buckets that the input also has, in the same form as
    /// [`ClassicHistogram::buckets`]. Empty if there are none.
    pub classic: Vec<(f64, f64)>,
}

/// The value of a summary.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SummaryValue {
    /// The number of observations, if the program reports it.
    pub count: Option<f64>,
    /// The sum of all observations, if the program reports it.
    pub sum: Option<f64>,
    /// Pairs of a quantile from 0 to 1 and its value, in ascending order. An unknown value is NaN.
    pub quantiles: Vec<(f64, f64)>,
}

impl ClassicHistogram {
    fn from_explicit(explicit: &tachometer_engine::ExplicitBuckets) -> ClassicHistogram {
        let count = explicit.count() as f64;
        let counts = explicit.cumulative().iter().map(|count| *count as f64);
        let buckets = explicit.bounds().iter().copied().zip(counts).chain([(f64::INFINITY, count)]);
        ClassicHistogram { count, sum: Some(explicit.sum()), buckets: buckets.collect() }
    }
}

impl NativeHistogram {
    /// Returns the inclusive upper bound, as an absolute value, of the bucket at `index`. The
    /// exclusive lower bound is the bound of the previous index.
    ///
    /// ```
    /// use tachometer::source::NativeHistogram;
    /// let histogram = NativeHistogram { schema: 1, ..NativeHistogram::default() };
    /// assert_eq!((histogram.bound(0), histogram.bound(4)), (1.0, 4.0));
    /// ```
    pub fn bound(&self, index: i32) -> f64 {
        (f64::from(index) * (-f64::from(self.schema)).exp2()).exp2()
    }
}

impl SampleFamily {
    /// Creates a family whose only series is a placeholder that holds the parse `error`.
    pub(super) fn malformed(name: &str, error: SourceError) -> SampleFamily {
        let placeholder = Sample::new([("", ""); 0], SampleValue::Malformed(error));
        SampleFamily { name: name.to_owned(), series: vec![placeholder], ..SampleFamily::default() }
    }
}

impl Samples {
    /// Creates an empty set of samples.
    pub fn new() -> Samples {
        Samples::default()
    }

    /// Returns the number of series.
    pub fn len(&self) -> usize {
        self.families.iter().map(|family| family.series.len()).sum()
    }

    /// Returns `true` if there are no series.
    pub fn is_empty(&self) -> bool {
        self.families.iter().all(|family| family.series.is_empty())
    }

    /// Returns the number of series as Prometheus would count them, with each bucket and quantile
    /// as a separate series. [`PollSettings::max_series`](super::PollSettings::max_series) limits
    /// this number.
    pub fn weight(&self) -> usize {
        let series = self.families.iter().flat_map(|family| &family.series);
        series.map(|series| series.value.weight()).sum()
    }

    /// Returns the errors of the families that could not be parsed.
    pub(super) fn malformed(&self) -> impl Iterator<Item = &SourceError> {
        let series = self.families.iter().flat_map(|family| &family.series);
        series.filter_map(|series| match &series.value {
            SampleValue::Malformed(error) => Some(error),
            _ => None,
        })
    }

    /// Adds an empty family and returns it, so that you can add its series.
    pub fn family(
        &mut self,
        name: impl Into<String>,
        kind: SampleKind,
        help: impl Into<String>,
    ) -> &mut SampleFamily {
        let (name, help) = (name.into(), help.into());
        self.families.push(SampleFamily { name, kind, help, ..SampleFamily::default() });
        self.families.last_mut().expect("pushed above")
    }

    /// Drops series whose names or labels exceed the limits, so that later stages do not store
    /// them. Returns the number dropped.
    pub(super) fn drop_oversized(&mut self) -> u64 {
        let original_len = self.len();
        self.families.retain(|family| family.name.len() <= MAX_NAME_BYTES);
        for family in &mut self.families {
            family.series.retain(|series| {
                series.labels.len() <= MAX_LABELS
                    && series.labels.iter().all(|(name, value)| {
                        name.len() <= MAX_NAME_BYTES && value.len() <= MAX_LABEL_VALUE_BYTES
                    })
            });
        }
        (original_len - self.len()) as u64
    }

    /// Returns the first series of the metric `name` that has all of `labels`.
    pub fn get(&self, name: &str, labels: &[(&str, &str)]) -> Option<&Sample> {
        let families = self.families.iter().filter(|family| family.name == name);
        families.flat_map(|family| &family.series).find(|series| has_labels(&series.labels, labels))
    }
}

impl Sample {
    /// Creates a sample without a timestamp. The labels can be in any order.
    pub fn new<N: Into<String>, V: Into<String>>(
        labels: impl IntoIterator<Item = (N, V)>,
        value: SampleValue,
    ) -> Sample {
        let labels = labels.into_iter().map(|(name, value)| (name.into(), value.into()));
        let mut labels: Vec<(String, String)> = labels.collect();
        labels.sort();
        Sample { labels, value, time_ms: None, created: None }
    }

    /// Creates a sample with a numeric value.
    pub fn number<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>, value: f64) -> Sample {
        Sample::new(labels, SampleValue::Number(value))
    }

    /// Returns the value of the label `name`.
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|label| label.0 == name).map(|label| label.1.as_str())
    }

    /// Returns the value if it is a number.
    pub fn as_number(&self) -> Option<f64> {
        match self.value {
            SampleValue::Number(value) => Some(value),
            _ => None,
        }
    }
}

impl SampleValue {
    /// Converts a histogram from another engine, to [`SampleValue::Hdr`] if possible.
    ///
    /// A float histogram needs `'static` bounds, which are interned in a table of limited size. If
    /// the table is full or a bound is negative, the result is a classic histogram instead.
    fn from_received_histogram(mut histogram: HistogramSnapshot) -> SampleValue {
        if let Some(explicit) = histogram.explicit().cloned() {
            histogram.set_exported_bounds(explicit.bounds());
            // The bounds remain `Auto` if they could not be interned.
            if histogram.exported_bounds() == Buckets::Auto {
                return SampleValue::Classic(ClassicHistogram::from_explicit(&explicit));
            }
        }
        SampleValue::Hdr(Arc::new(histogram))
    }

    /// Returns the approximate size of the buckets or quantiles, in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        self.weight() * size_of::<(f64, f64)>()
    }

    /// Returns the number of Prometheus series for this value. A histogram or summary has one for
    /// each bucket or quantile, and two more for `_sum` and `_count`. The exception is
    /// [`SampleValue::Hdr`], which counts as one series.
    fn weight(&self) -> usize {
        match self {
            SampleValue::Number(_) | SampleValue::Hdr(_) | SampleValue::Malformed(_) => 1,
            SampleValue::Classic(histogram) => histogram.buckets.len() + 2,
            SampleValue::Native(native) => {
                native.positive.len() + native.negative.len() + native.classic.len() + 2
            }
            SampleValue::Summary(summary) => summary.quantiles.len() + 2,
        }
    }

    /// Returns the number of observations in a histogram or summary, if known.
    pub fn count(&self) -> Option<f64> {
        match self {
            SampleValue::Number(_) | SampleValue::Malformed(_) => None,
            SampleValue::Hdr(histogram) => Some(histogram.count() as f64),
            SampleValue::Classic(histogram) => Some(histogram.count),
            SampleValue::Native(histogram) => Some(histogram.count),
            SampleValue::Summary(summary) => summary.count,
        }
    }
}

/// Converts a tachometer JSON snapshot, preserving its histograms exactly.
impl From<tachometer_export::JsonSnapshot> for Samples {
    fn from(snapshot: tachometer_export::JsonSnapshot) -> Samples {
        use tachometer_engine::Kind;
        use tachometer_export::JsonValue;
        let convert_family = |family: tachometer_export::JsonFamily| {
            // Dividing converts the recorded unit, such as nanoseconds, to the exported unit.
            let divisor = family.unit.divisor() as f64;
            let series = family.series.into_iter().filter_map(|series| {
                let value = match series.value {
                    JsonValue::Counter(count) => SampleValue::Number(count as f64 / divisor),
                    JsonValue::UpDownCounter(count) => SampleValue::Number(count as f64 / divisor),
                    JsonValue::Gauge(value) => SampleValue::Number(value / divisor),
                    JsonValue::FloatCounter(value) => SampleValue::Number(value),
                    JsonValue::Histogram(histogram) => {
                        SampleValue::from_received_histogram(histogram)
                    }
                    _ => return None,
                };
                let created = Some(series.created.as_secs_f64());
                Some(Sample { created, ..Sample::new(series.labels, value) })
            });
            let kind = match family.kind {
                Kind::Counter | Kind::FloatCounter => SampleKind::Counter,
                // This family has only the quantiles. The sum and the count are separate families.
                Kind::Summary => SampleKind::Summary,
                Kind::Histogram | Kind::FloatHistogram => SampleKind::Histogram,
                Kind::Info => SampleKind::Info,
                Kind::StateSet => SampleKind::StateSet,
                _ => SampleKind::Gauge,
            };
            let unit = family.unit.suffix().unwrap_or_default().to_owned();
            let series = series.collect();
            SampleFamily { name: family.name, kind, unit, help: family.help, series }
        };
        Samples { families: snapshot.families.into_iter().map(convert_family).collect() }
    }
}
