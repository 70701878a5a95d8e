//! Metric definitions: name, help text, type and unit, and a histogram's precision and exported
//! bounds.
//!
//! Names follow the data models of Prometheus and OpenMetrics
//! (<https://prometheus.io/docs/concepts/data_model/>,
//! <https://prometheus.io/docs/specs/om/open_metrics_spec/>).

pub use crate::buckets::{Buckets, are_default_bounds};
pub use crate::kind::{Kind, add_scalars, is_counter, is_cumulative, is_gauge, is_histogram};
pub use crate::unit::{UNITS, Unit, time_unit};

use crate::error::Error;
use crate::limits::{MAX_ADAPTER_BUCKETS, MAX_BUCKETS, MAX_HELP_BYTES};
use crate::names::{check_metric_name, has_unit};
use crate::summary::{check_summary, settings_of};
use crate::unit::{NANOS_PER_SECOND, TIME_UNITS, unit_suffix};
use std::borrow::Cow;
use std::fmt;
use tachometer_kernel::histogram::Shape;

/// The largest bound for which a float histogram's HDR buckets store billionths of its unit. With a
/// larger bound they store whole units, because billionths would soon overflow 64 bits.
const LARGEST_FRACTIONAL_BOUND: f64 = 1e10;

/// Returns the unit of a float histogram's HDR buckets. These are the fine internal buckets from
/// which its quantiles and its counts at `bounds` come.
///
/// The unit's divisor depends only on `bounds`. `name` just chooses between nanoseconds and
/// billionths, which have the same divisor.
pub fn hdr_unit(name: &str, bounds: &[f64]) -> Unit {
    let stem = name.strip_suffix("_total").unwrap_or(name);
    // Whole units could hold none of the values near a bound below 1.
    let has_fractions = bounds.iter().any(|bound| 0.0 < *bound && *bound < 1.0);
    if !has_fractions && bounds.iter().any(|bound| *bound > LARGEST_FRACTIONAL_BOUND) {
        Unit::None
    } else if stem.ends_with("_seconds") {
        Unit::Nanoseconds
    } else {
        Unit::Billionths
    }
}

/// Returns the definition of a float histogram with the explicit `bounds`, the default precision
/// and the unit from [`hdr_unit`].
pub fn explicit_definition(name: &str, help: &str, bounds: &[f64]) -> Definition {
    let unit = hdr_unit(name, bounds);
    let buckets = Buckets::computed(bounds);
    Definition { buckets, ..Definition::new(name, help, Kind::FloatHistogram, unit) }
}

/// Returns the definition that snapshots have for a metric that is registered as `definition`. That
/// is a float histogram if its bounds are [explicit](Buckets::Explicit).
pub fn as_exported(definition: &Definition) -> Cow<'_, Definition> {
    let (Kind::Histogram, Buckets::Explicit(_)) = (definition.kind, definition.buckets) else {
        return Cow::Borrowed(definition);
    };
    let is_whole = definition.unit.divisor() == 1;
    let unit = if is_whole { Unit::None } else { hdr_unit(&definition.name, &[]) };
    Cow::Owned(Definition { unit, ..widened(definition) })
}

/// Returns the definition of the float histogram that has the bounds of the histogram `definition`.
pub fn widened(definition: &Definition) -> Definition {
    let (kind, buckets) = (Kind::FloatHistogram, Buckets::Fixed(definition.bounds()));
    Definition { kind, buckets, ..definition.clone() }
}

/// Returns `true` if `definition` holds the quantiles of a summary; see [`Kind::Summary`].
pub fn is_summary(definition: &Definition) -> bool {
    definition.kind == Kind::Summary
}

/// The precision of a histogram in significant decimal figures, as in HdrHistogram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Precision {
    /// A bucket's width is at most 6.25 % of its values. A thread's buffer needs 64 bytes for each
    /// power-of-two range in use.
    One,
    /// A bucket's width is at most 0.8 % of its values. A thread's buffer needs 512 bytes for
    /// each power-of-two range in use. This is the default.
    Two,
    /// A bucket's width is at most 0.1 % of its values. A thread's buffer needs 4 KiB for
    /// each power-of-two range in use.
    Three,
}

impl Precision {
    /// Returns the number of significant figures: 1, 2 or 3.
    pub const fn figures(self) -> u8 {
        match self {
            Precision::One => 1,
            Precision::Two => 2,
            Precision::Three => 3,
        }
    }

    #[inline]
    pub(crate) const fn shape(self) -> Shape {
        Shape::new(self.figures())
    }
}

/// The inverse of [`Precision::figures`]. An unsupported number gives three figures.
pub const fn precision_of(figures: u8) -> Precision {
    match figures {
        1 => Precision::One,
        2 => Precision::Two,
        _ => Precision::Three,
    }
}

/// Like [`precision_of`], but returns an error message for an unsupported number of figures.
pub(crate) fn try_precision_of(figures: u32) -> Result<Precision, String> {
    if (1..=3).contains(&figures) {
        return Ok(precision_of(figures as u8));
    }
    Err(format!("the histogram has {figures} significant figures; only 1, 2 and 3 are supported"))
}

/// Returns the bucket layout of a precision.
#[inline]
pub const fn shape_of(precision: Precision) -> Shape {
    precision.shape()
}

/// A metric's definition. Two registrations of the same name may differ only in their help text, and
/// the first one's is exported.
#[derive(Clone, Debug, PartialEq)]
pub struct Definition {
    /// The full name, prefix and suffixes included.
    pub name: String,
    /// The help text: one sentence that describes the metric.
    pub help: String,
    /// The type.
    pub kind: Kind,
    /// The unit of recorded values.
    pub unit: Unit,
    /// The precision of a histogram. Other types ignore it.
    pub precision: Precision,
    /// The bounds that a histogram exports; other types ignore them.
    pub buckets: Buckets,
}

impl fmt::Display for Definition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(settings) = settings_of(self) {
            return write!(f, "summary {:?}, {settings:?}, help {:?}", self.name, self.help);
        }
        write!(f, "{} {:?}, unit {:?}", self.kind.name(), self.name, self.unit)?;
        if is_histogram(self.kind) {
            let figures = self.precision.figures();
            write!(f, ", {figures} significant figures, buckets {:?}", self.buckets)?;
        }
        write!(f, ", help {:?}", self.help)
    }
}

impl Definition {
    /// Whether the name is valid without the suffix of its unit. Only a histogram of nanoseconds
    /// may omit the suffix (`_seconds`), and only if its name does not end in another unit or its
    /// bounds are explicit, as in a port that keeps its names.
    fn may_omit_unit_suffix(&self) -> bool {
        let suffix = unit_suffix(&self.name);
        let mut other_time_units =
            TIME_UNITS.iter().filter(|(_, nanos)| *nanos != NANOS_PER_SECOND);
        let has_other_unit = ["ns", "nanos", "nanoseconds", "bytes", "ratio"].contains(&suffix)
            || other_time_units.any(|(names, _)| names.contains(&suffix));
        (self.kind, self.unit) == (Kind::Histogram, Unit::Nanoseconds)
            && (!has_other_unit || matches!(self.buckets, Buckets::Explicit(_)))
    }
}

/// The methods of a [`Definition`] that are not part of the public API.
pub trait DefinitionExt {
    /// Creates a definition with the default precision and buckets.
    fn new(name: &str, help: &str, kind: Kind, unit: Unit) -> Self;

    /// Checks name, unit, help and buckets.
    fn check(&self) -> Result<(), Error>;

    /// Whether both define the same metric. They may differ in their help text.
    fn is_same_metric(&self, other: &Self) -> bool;

    /// Returns the bounds that a histogram exports, in the exported unit.
    fn bounds(&self) -> &'static [f64];

    /// Returns the names of the samples that the metric exports, such as `NAME_bucket`,
    /// `NAME_count` and `NAME_sum` for a histogram. No other metric may use these names.
    fn sample_names(&self) -> impl Iterator<Item = String> + '_;

    /// Converts an exported value to the `u64` that a snapshot stores: the count in the recorded
    /// unit for an integer counter, and otherwise the bits of the `f64`.
    fn bits_of(&self, exported: f64) -> u64;
}

impl DefinitionExt for Definition {
    fn new(name: &str, help: &str, kind: Kind, unit: Unit) -> Definition {
        let (name, help) = (name.to_owned(), help.to_owned());
        Definition { name, help, kind, unit, precision: Precision::Two, buckets: Buckets::Auto }
    }

    fn check(&self) -> Result<(), Error> {
        check_metric_name(&self.name)?;
        let invalid_name =
            |reason: String| Err(Error::InvalidName { name: self.name.clone(), reason });
        if self.kind == Kind::Info && self.name.strip_suffix("_info").is_none_or(str::is_empty) {
            return invalid_name("the name of an info metric must end in _info".to_owned());
        }
        if matches!(self.kind, Kind::Info | Kind::StateSet) && self.unit != Unit::None {
            let kind = self.kind.name();
            return invalid_name(format!("a metric of type {kind} cannot have a unit"));
        }
        if let Some(unit) = self.unit.suffix()
            && !self.may_omit_unit_suffix()
            && !has_unit(&self.name, &format!("_{unit}"))
        {
            return invalid_name(format!(
                "its unit is {:?}, so it must end in _{unit} (a counter: _{unit}_total); \
                     values are exported in {unit}",
                self.unit
            ));
        }
        if self.help.len() > MAX_HELP_BYTES {
            return Err(Error::TooMany {
                what: format!("bytes of help for {:?}", self.name),
                limit: MAX_HELP_BYTES,
                advice: "shorten the help text",
            });
        }
        match self.kind {
            Kind::FloatHistogram => {
                settings_of(self).map_or(Ok(()), check_summary)?;
                check_float_bounds(self.bounds(), &self.name, MAX_ADAPTER_BUCKETS)
            }
            _ => check_buckets(self.buckets, &self.name),
        }
    }

    fn is_same_metric(&self, other: &Definition) -> bool {
        let Definition { name, help: _, kind, unit, precision, buckets } = self;
        (name, *kind, *unit) == (&other.name, other.kind, other.unit)
            && (*precision, *buckets) == (other.precision, other.buckets)
    }

    fn bounds(&self) -> &'static [f64] {
        self.buckets.bounds(self.unit)
    }

    fn sample_names(&self) -> impl Iterator<Item = String> + '_ {
        let suffixes: &[&str] = if is_histogram(self.kind) { &HISTOGRAM_SUFFIXES } else { &[""] };
        suffixes.iter().map(|suffix| format!("{}{suffix}", self.name))
    }

    fn bits_of(&self, exported: f64) -> u64 {
        match (self.kind, self.unit.divisor()) {
            (Kind::Counter, 1) => exported as u64,
            (Kind::Counter, divisor) => (exported * divisor as f64).round() as u64,
            _ => exported.to_bits(),
        }
    }
}

/// Formats a bucket bound as the value of the `le` label, which is the same in every export format.
///
/// This is the "canonical number" form of OpenMetrics, to which Prometheus 3 normalizes the bounds
/// that it scrapes: Go's float format, but always with a decimal point or an exponent.
pub fn canonical_bound(bound: f64) -> String {
    if bound == f64::INFINITY {
        return "+Inf".to_owned();
    }
    let scientific = format!("{bound:e}");
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    // Go switches to scientific notation below 1e-4 and from 1e6 up.
    match exponent.parse::<i32>() {
        Ok(exponent @ ..-4) => format!("{mantissa}e-{:02}", exponent.unsigned_abs()),
        Ok(exponent @ 6..) => format!("{mantissa}e+{exponent:02}"),
        _ => format!("{bound:?}"),
    }
}

/// Returns the bucket bounds that a histogram exports, in the recorded unit.
pub fn recorded_bounds(definition: &Definition) -> Box<[u64]> {
    let bounds = if is_histogram(definition.kind) { definition.bounds() } else { &[] };
    bounds.iter().map(|&bound| to_recorded_unit(bound, definition.unit)).collect()
}

/// Returns the largest recorded value that is at or below `bound`, which is in the exported unit.
pub fn to_recorded_unit(bound: f64, unit: Unit) -> u64 {
    let divisor = unit.divisor() as f64;
    // The product is rounded, so the nearest whole number is checked as it would be exported.
    let nearest = (bound * divisor).round();
    // The cast saturates. Bounds are validated at registration.
    (nearest as u64).saturating_sub(u64::from(nearest / divisor > bound))
}

const HISTOGRAM_SUFFIXES: [&str; 3] = ["_bucket", "_count", "_sum"];

/// Checks that the bounds of the histogram `name` are finite and ascending, and that there are at
/// most `limit`. Negative bounds are allowed.
pub fn check_float_bounds(bounds: &[f64], name: &str, limit: usize) -> Result<(), Error> {
    let invalid = |reason: String| Error::InvalidSetting { setting: "buckets", reason };
    if bounds.len() > limit {
        return Err(invalid(format!(
            "{name} has {} bounds, but the limit is {limit}; use fewer bounds, which \
             does not reduce the histogram's internal precision",
            bounds.len()
        )));
    }
    if let Some(bound) = bounds.iter().find(|bound| !bound.is_finite()) {
        return Err(invalid(format!(
            "{name} has the bound {bound}; bounds must be finite (+Inf is added automatically)"
        )));
    }
    match bounds.windows(2).find(|pair| pair[0] >= pair[1]) {
        Some(pair) => Err(invalid(format!(
            "{name} has {} before {}; bounds must be in strictly ascending order",
            pair[0], pair[1]
        ))),
        None => Ok(()),
    }
}

/// Checks the bounds of the histogram `name`.
pub fn check_buckets(buckets: Buckets, name: &str) -> Result<(), Error> {
    match buckets {
        Buckets::Auto | Buckets::Compact => Ok(()),
        Buckets::Explicit(bounds) => check_float_bounds(bounds, name, MAX_BUCKETS),
        Buckets::Fixed(bounds) => check_bounds(bounds, name),
        Buckets::Summary(_) => {
            let reason = format!("{name} is not a summary");
            Err(Error::InvalidSetting { setting: "quantiles", reason })
        }
    }
}

/// Checks the bounds of the integer histogram `name`. They follow the rules of
/// [`check_float_bounds`], and must not be negative.
pub(crate) fn check_bounds(bounds: &[f64], name: &str) -> Result<(), Error> {
    if let Some(bound) = bounds.iter().find(|bound| **bound < 0.0) {
        let reason = format!(
            "{name} has the bound {bound}; bounds must be finite and not negative, except in \
             a float histogram"
        );
        return Err(Error::InvalidSetting { setting: "buckets", reason });
    }
    check_float_bounds(bounds, name, MAX_BUCKETS)
}
