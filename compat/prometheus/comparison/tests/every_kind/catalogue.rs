//! The metrics under test: one for each supported combination of kind and API.

/// The values of the label `key`.
pub const KEYS: [&str; 2] = ["a", "b"];
/// The bucket bounds with which the HDR (high dynamic range) histograms are exported.
pub const HDR_BOUNDS: &[f64] = &[0.0, 2.0, 100.0, 5_000.0];
/// The quantiles that formats such as CSV and Graphite report for a histogram.
pub const HISTOGRAM_QUANTILES: [f64; 4] = [0.5, 0.9, 0.99, 0.999];
/// The quantiles of the summaries.
pub const SUMMARY_QUANTILES: [f64; 4] = [0.0, 0.5, 0.9, 1.0];

/// The API that records a metric: tachometer's own, the drop-in `prometheus` package, or the
/// `metrics` adapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Api {
    Native,
    DropIn,
    Adapter,
}

impl Api {
    /// The bounds of this API's explicit-bucket histogram.
    pub fn bounds(self) -> &'static [f64] {
        match self {
            Api::Native => &[-1.5, 0.0, 0.5, 2.0, 100.0],
            Api::DropIn => &[0.125, 1.0, 64.0],
            Api::Adapter => &[0.0, 0.25, 1_000.0],
        }
    }
}

/// The kind of a metric. `Hdr` is an HDR histogram, and `Explicit` is a histogram with explicit
/// bucket bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Counter,
    FloatCounter,
    UpDownCounter,
    Gauge,
    IntGauge,
    Hdr,
    Explicit,
    Summary,
}

impl Kind {
    pub fn is_counter(self) -> bool {
        matches!(self, Kind::Counter | Kind::FloatCounter)
    }

    pub fn is_histogram(self) -> bool {
        matches!(self, Kind::Hdr | Kind::Explicit)
    }

    /// Whether this is a counter or a histogram. These kinds have increases, and can be summed over
    /// a label.
    pub fn is_cumulative(self) -> bool {
        self.is_histogram() || self.is_counter()
    }

    /// Whether this kind is exported as a gauge.
    pub fn is_gauge(self) -> bool {
        matches!(self, Kind::UpDownCounter | Kind::Gauge | Kind::IntGauge)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metric {
    pub name: &'static str,
    pub api: Api,
    pub kind: Kind,
}

impl std::fmt::Debug for Metric {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

/// A metric and the value of its label `key`, which is empty if the series is summed over that
/// label.
pub type Series = (Metric, &'static str);

const fn metric(name: &'static str, api: Api, kind: Kind) -> Metric {
    Metric { name, api, kind }
}

/// All metrics under test. No name is a prefix of another, which `split_name` relies on.
pub const METRICS: [Metric; 17] = [
    metric("native_int_total", Api::Native, Kind::Counter),
    metric("native_float_total", Api::Native, Kind::FloatCounter),
    metric("native_up_down", Api::Native, Kind::UpDownCounter),
    metric("native_level", Api::Native, Kind::Gauge),
    metric("native_hdr", Api::Native, Kind::Hdr),
    metric("native_explicit", Api::Native, Kind::Explicit),
    metric("native_summary", Api::Native, Kind::Summary),
    metric("dropin_int_total", Api::DropIn, Kind::Counter),
    metric("dropin_float_total", Api::DropIn, Kind::FloatCounter),
    metric("dropin_int_level", Api::DropIn, Kind::IntGauge),
    metric("dropin_level", Api::DropIn, Kind::Gauge),
    metric("dropin_explicit", Api::DropIn, Kind::Explicit),
    metric("adapter_int_total", Api::Adapter, Kind::Counter),
    metric("adapter_level", Api::Adapter, Kind::Gauge),
    metric("adapter_hdr", Api::Adapter, Kind::Hdr),
    metric("adapter_explicit", Api::Adapter, Kind::Explicit),
    metric("adapter_summary", Api::Adapter, Kind::Summary),
];

/// Splits the name of a sample into its metric and suffix. Returns `None` for the metrics that the
/// `metrics` adapter reports about itself.
pub fn split_name(name: &str) -> Option<(Metric, &str)> {
    let found = METRICS.iter().find_map(|metric| Some((*metric, name.strip_prefix(metric.name)?)));
    assert!(found.is_some() || name.starts_with("tachometer_facade_"), "unknown metric {name}");
    found
}
