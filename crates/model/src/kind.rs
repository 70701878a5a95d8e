//! The types of metric.

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Kind {
    /// A count that only increases.
    Counter,
    /// A count that threads add to and subtract from. Exported as a gauge.
    UpDownCounter,
    /// A value that is set.
    Gauge,
    /// A distribution of values.
    Histogram,
    /// Labels about the program itself, with the value 1. Exported as a gauge where a format has no
    /// such type.
    Info,
    /// The current state out of a fixed set, with one series per state. Exported as a gauge where
    /// a format has no such type.
    StateSet,
    /// A total of `f64` values that only increases.
    FloatCounter,
    /// A distribution of `f64` values with [exact counts](crate::HistogramSnapshot::explicit) at
    /// explicit bounds.
    FloatHistogram,
    /// The quantiles of a summary, with one series for each. The summary's count and sum are
    /// separate metrics: the counter `NAME_count` and the gauge `NAME_sum`.
    Summary,
}

impl Kind {
    /// Returns the name of the type, as used in error messages.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Counter => "counter",
            Kind::UpDownCounter => "up-down counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
            Kind::Info => "info metric",
            Kind::StateSet => "state set",
            Kind::FloatCounter => "float counter",
            Kind::FloatHistogram => "float histogram",
            Kind::Summary => "summary",
        }
    }
}

/// Returns `true` for a gauge, and for the kinds that snapshots store as gauges.
#[inline]
pub fn is_gauge(kind: Kind) -> bool {
    matches!(kind, Kind::Gauge | Kind::Info | Kind::StateSet | Kind::Summary)
}

/// Returns `true` for a counter of integers or of floats.
#[inline]
pub fn is_counter(kind: Kind) -> bool {
    matches!(kind, Kind::Counter | Kind::FloatCounter)
}

/// Returns `true` if the values of `kind` are in a snapshot's histogram columns.
#[inline]
pub fn is_histogram(kind: Kind) -> bool {
    matches!(kind, Kind::Histogram | Kind::FloatHistogram)
}

/// Returns `true` for counters and histograms, whose value is the total of all updates so far.
#[inline]
pub fn is_cumulative(kind: Kind) -> bool {
    is_counter(kind) || is_histogram(kind)
}

/// Adds two values of `kind`, each given as the `u64` that a snapshot stores.
#[inline]
pub fn add_scalars(kind: Kind, left: u64, right: u64) -> u64 {
    match kind {
        Kind::FloatCounter => (f64::from_bits(left) + f64::from_bits(right)).to_bits(),
        _ => left.wrapping_add(right),
    }
}
