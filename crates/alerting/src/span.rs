//! Human-readable durations such as `500ms`, `1.5s` and `2m`.

use jiff::civil::{Date, date};
use jiff::fmt::friendly::SpanParser;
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

/// The units that formatting uses, each with its length in nanoseconds.
const UNITS: [(&str, u128); 7] = [
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// The date from which years and months are counted. The first three years have 365 days each.
const CALENDAR_START: Date = date(2001, 1, 1);

const EXPECTED: &str = "expected a duration: numbers that each have a unit (ns, us, ms, s, m, h, d, w, y), as in \"500ms\" or \"1m30s\", with the largest unit first and whole days, weeks and years";

impl std::str::FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let lowercase = text.trim().to_lowercase();
        if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
            return Err(format!(
                "{text:?} may mean minutes or months; for minutes, write {lowercase}"
            ));
        }
        SpanParser::new()
            .parse_span(lowercase)
            .and_then(|span| span.to_duration(CALENDAR_START))
            .ok()
            // jiff takes a comma for a decimal point, which would make `1,500ms` 1.5 ms.
            .filter(|_| !text.contains(','))
            .and_then(|duration| duration.as_nanos().try_into().ok())
            .map(|total_ns| Span(Duration::from_nanos(total_ns)))
            .ok_or_else(|| format!("{text:?} is invalid; {EXPECTED}"))
    }
}

impl std::fmt::Display for Span {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let total_ns = self.0.as_nanos();
        match UNITS.iter().find(|(_, unit_ns)| total_ns.is_multiple_of(*unit_ns)) {
            Some((name, unit_ns)) if total_ns > 0 => write!(f, "{}{name}", total_ns / unit_ns),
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
