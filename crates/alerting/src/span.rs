//! Human-readable durations such as `500ms`, `1.5s` and `2m`.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::time::Duration;

/// A duration that is written as one or more numbers with units, such as `500ms` or `1m30s`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub Duration);

impl Span {
    /// Creates a span from a number of seconds.
    pub const fn from_secs(seconds: u64) -> Span {
        Span(Duration::from_secs(seconds))
    }

    /// Creates a span from a number of milliseconds.
    pub const fn from_millis(milliseconds: u64) -> Span {
        Span(Duration::from_millis(milliseconds))
    }
}

/// The names of each unit, and its length in nanoseconds. Formatting uses a unit's first name, and
/// never uses units longer than a day.
const UNITS: [(&[&str], u64); 10] = [
    (&["ns", "nsec", "nanos"], 1),
    (&["us", "µs", "usec", "micros"], 1_000),
    (&["ms", "msec", "millis"], 1_000_000),
    (&["s", "sec", "secs", "second", "seconds"], 1_000_000_000),
    (&["m", "min", "mins", "minute", "minutes"], 60_000_000_000),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600_000_000_000),
    (&["d", "day", "days"], DAY_NS),
    (&["w", "wk", "wks", "week", "weeks"], 7 * DAY_NS),
    (&["month", "months"], 365 * DAY_NS / 12),
    (&["y", "yr", "yrs", "year", "years"], 365 * DAY_NS),
];
const DAY_NS: u64 = 86_400_000_000_000;

const EXPECTED: &str = "expected a duration: numbers that each have a unit (ns, us, ms, s, m, h, d, w, y), as in \"500ms\" or \"1m30s\"";

impl std::str::FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("{text:?} is invalid; {EXPECTED}");
        let mut rest = text.trim();
        let mut total_ns = 0u64;
        loop {
            let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').ok_or_else(invalid)?;
            let (number, after) = rest.split_at(end);
            let after = after.trim_start();
            let end = after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len());
            let (unit, after) = after.split_at(end);
            if unit == "M" {
                return Err(format!(
                    "{text:?} may mean minutes or months; write {number}m or {number}months"
                ));
            }
            let unit = unit.to_lowercase();
            let entry = UNITS.iter().find(|(names, _)| names.contains(&&*unit));
            let &(_, unit_ns) = entry.ok_or_else(invalid)?;
            let part = match number.parse::<u64>() {
                Ok(whole) => whole.checked_mul(unit_ns),
                // A fractional number, as in `1.5s`.
                Err(_) => number
                    .parse::<f64>()
                    .ok()
                    .map(|count| (count * unit_ns as f64).round())
                    .filter(|part_ns| *part_ns < u64::MAX as f64)
                    .map(|part_ns| part_ns as u64),
            };
            total_ns = part.and_then(|part| total_ns.checked_add(part)).ok_or_else(invalid)?;
            rest = after.trim_start();
            if rest.is_empty() {
                return Ok(Span(Duration::from_nanos(total_ns)));
            }
        }
    }
}

impl std::fmt::Display for Span {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let total_ns = self.0.as_nanos();
        let divides_evenly = |unit: &&(&[&str], u64)| total_ns.is_multiple_of(u128::from(unit.1));
        let largest =
            UNITS.iter().take_while(|unit| unit.1 <= DAY_NS).filter(divides_evenly).last();
        match largest {
            Some((names, unit_ns)) if total_ns > 0 => {
                write!(f, "{}{}", total_ns / u128::from(*unit_ns), names[0])
            }
            _ => write!(f, "0s"),
        }
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = Span;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a duration, such as \"500ms\"")
            }

            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Span, E> {
                text.parse().map_err(E::custom)
            }

            fn visit_i64<E: serde::de::Error>(self, number: i64) -> Result<Span, E> {
                Err(E::custom(format!("{number} has no unit; {EXPECTED}")))
            }
        }
        deserializer.deserialize_any(Visitor).map_err(D::Error::custom)
    }
}

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
