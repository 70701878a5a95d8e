//! The units of recorded values, and the suffixes that stand for them in metric names.

use std::time::Duration;

/// The unit of recorded values. Exporters convert to the base unit: nanoseconds are exported as
/// seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Unit {
    /// No unit, or one given only by the name; exporters do not scale the values. A `Duration` is
    /// recorded in the unit that the name ends in, such as `_milliseconds`.
    None,
    /// Recorded in nanoseconds, exported in seconds; the name ends in `_seconds`. A histogram's
    /// name may also omit the unit.
    Nanoseconds,
    /// Recorded and exported in seconds; the name ends in `_seconds`. Durations keep their
    /// fractions.
    Seconds,
    /// Recorded and exported in bytes; the name ends in `_bytes`.
    Bytes,
    /// A ratio from 0 to 1; the name ends in `_ratio`.
    Ratio,
    /// Recorded in billionths and exported in whole units. This suits histograms of fractional
    /// values without a known unit.
    Billionths,
}

/// Every unit, at the index of its discriminant.
pub const UNITS: [Unit; 6] =
    [Unit::None, Unit::Nanoseconds, Unit::Seconds, Unit::Bytes, Unit::Ratio, Unit::Billionths];

impl Unit {
    /// Returns the suffix that a name with this unit must have, before any `_total`.
    pub fn suffix(self) -> Option<&'static str> {
        match self {
            Unit::None | Unit::Billionths => None,
            Unit::Nanoseconds | Unit::Seconds => Some("seconds"),
            Unit::Bytes => Some("bytes"),
            Unit::Ratio => Some("ratio"),
        }
    }

    /// Returns the number of recorded units in one exported unit.
    pub fn divisor(self) -> u64 {
        match self {
            Unit::Nanoseconds | Unit::Billionths => 1_000_000_000,
            _ => 1,
        }
    }
}

pub(crate) const NANOS_PER_SECOND: u128 = 1_000_000_000;

/// The units of time that a name can end in: the spellings of each, and its length in nanoseconds.
pub(crate) const TIME_UNITS: [(&[&str], u128); 6] = [
    (&["seconds", "secs"], NANOS_PER_SECOND),
    (&["milliseconds", "millis", "ms"], 1_000_000),
    (&["microseconds", "micros", "us"], 1_000),
    (&["minutes"], 60 * NANOS_PER_SECOND),
    (&["hours"], 3_600 * NANOS_PER_SECOND),
    (&["days"], 86_400 * NANOS_PER_SECOND),
];

/// Returns the length of the exported unit of a metric, if `unit` or else its name states a unit of
/// time.
pub fn time_unit(name: &str, unit: Unit) -> Option<Duration> {
    let suffix = unit.suffix().unwrap_or_else(|| unit_suffix(name));
    if ["ns", "nanos", "nanoseconds"].contains(&suffix) {
        return Some(Duration::from_nanos(1));
    }
    let (_, nanos) = TIME_UNITS.iter().find(|(names, _)| names.contains(&suffix))?;
    Some(Duration::from_nanos(*nanos as u64))
}

/// Returns the last word of a metric's name before any `_total`, which is where a unit belongs.
pub(crate) fn unit_suffix(name: &str) -> &str {
    let stem = name.strip_suffix("_total").unwrap_or(name);
    stem.rsplit_once('_').map_or(stem, |(_, suffix)| suffix)
}
