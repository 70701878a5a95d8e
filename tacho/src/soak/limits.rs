//! The limits that a soak test must stay within. They are checked every minute and at the end.

use std::str::FromStr;
use std::time::Duration;

use tachometer::config::parse_size;

use crate::text::{format_duration, format_integer, format_mebibytes};

/// How much memory may grow.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Growth {
    /// A fraction of the size after warm-up.
    Share(f64),
    Bytes(u64),
}

impl FromStr for Growth {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let hint = || "use a value such as 20% or 64MiB".to_owned();
        if let Some(digits) = text.strip_suffix('%') {
            let percent: f64 = digits.trim_end().parse().map_err(|_| hint())?;
            let is_valid = percent.is_finite() && percent >= 0.0;
            return if is_valid { Ok(Self::Share(percent / 100.0)) } else { Err(hint()) };
        }
        // Reject a bare number, because it could mean either a percentage or bytes.
        let has_unit = text.ends_with(char::is_alphabetic);
        let bytes = if has_unit { parse_size(text).ok() } else { None };
        bytes.map(Self::Bytes).ok_or_else(hint)
    }
}

/// The limits of a run. `None` disables a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Limits {
    pub memory_growth: Option<Growth>,
    pub error_rate: Option<f64>,
    pub p99: Option<Duration>,
}

/// The results of a run so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Results {
    pub succeeded: u64,
    pub failed: u64,
    pub p99: Option<Duration>,
    /// Resident memory in bytes, after warm-up and now.
    pub memory: Option<(u64, u64)>,
}

impl Results {
    /// The share of operations that failed.
    pub fn error_rate(&self) -> f64 {
        self.failed as f64 / (self.succeeded + self.failed).max(1) as f64
    }
}

impl Limits {
    /// Returns a message for each exceeded limit.
    pub fn violations(&self, results: &Results) -> Vec<String> {
        let mut messages = Vec::new();
        if let (Some(limit), Some((baseline, current))) = (self.memory_growth, results.memory) {
            let max_growth = match limit {
                Growth::Share(share) => (baseline as f64 * share) as u64,
                Growth::Bytes(bytes) => bytes,
            };
            let growth = current.saturating_sub(baseline);
            if growth > max_growth {
                messages.push(format!(
                    "resident memory grew by {}, from {} to {}; the limit is {}",
                    format_mebibytes(growth),
                    format_mebibytes(baseline),
                    format_mebibytes(current),
                    format_mebibytes(max_growth)
                ));
            }
        }
        if let Some(limit) = self.error_rate
            && results.error_rate() > limit
        {
            messages.push(format!(
                "{} of {} operations failed, {:.4} %; the limit is {:.4} %",
                format_integer(results.failed),
                format_integer(results.failed + results.succeeded),
                100.0 * results.error_rate(),
                100.0 * limit
            ));
        }
        if let (Some(limit), Some(p99)) = (self.p99, results.p99)
            && p99 > limit
        {
            messages.push(format!(
                "the 99th percentile of latency is {}; the limit is {}",
                format_duration(p99),
                format_duration(limit)
            ));
        }
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::super::args::share;
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn growth_and_share_flags_are_parsed() {
        let read = |text: &str| text.parse::<Growth>();
        assert_eq!(read("20%"), Ok(Growth::Share(0.2)));
        assert_eq!(read("64MiB"), Ok(Growth::Bytes(64 * MIB)));
        assert_eq!((read("1 KiB"), read("7B")), (Ok(Growth::Bytes(1024)), Ok(Growth::Bytes(7))));
        for bad in ["", "20", "-1%", "x%", "NaN%", "64M", "99999999999GiB", "MiB"] {
            assert_eq!(read(bad), Err("use a value such as 20% or 64MiB".to_owned()), "{bad}");
        }
        assert_eq!((share("0.1%"), share("0.001"), share("1")), (Ok(0.001), Ok(0.001), Ok(1.0)));
        assert!(share("2").is_err() && share("101%").is_err() && share("NaN").is_err());
    }

    #[test]
    fn limits_fail_only_when_exceeded() {
        let results = Results {
            succeeded: 9_990,
            failed: 10,
            p99: Some(Duration::from_millis(20)),
            memory: Some((100 * MIB, 120 * MIB)),
        };
        let no_limits = Limits::default();
        assert_eq!(no_limits.violations(&results), [""; 0]);
        let at_limit = Limits {
            memory_growth: Some(Growth::Share(0.2)),
            error_rate: Some(0.001),
            p99: Some(Duration::from_millis(20)),
        };
        assert_eq!(at_limit.violations(&results), [""; 0], "a value equal to its limit passes");
        let too_low = Limits {
            memory_growth: Some(Growth::Bytes(20 * MIB - 1)),
            error_rate: Some(0.0009),
            p99: Some(Duration::from_millis(19)),
        };
        let expected = [
            "resident memory grew by 20.0 MiB, from 100.0 MiB to 120.0 MiB; the limit is 20.0 MiB",
            "10 of 10,000 operations failed, 0.1000 %; the limit is 0.0900 %",
            "the 99th percentile of latency is 20.0 ms; the limit is 19.0 ms",
        ];
        assert_eq!(too_low.violations(&results), expected);
        let unknown = Results { p99: None, memory: None, failed: 0, ..results };
        assert_eq!(too_low.violations(&unknown), [""; 0]);
        let shrunk = Results { memory: Some((120 * MIB, 100 * MIB)), ..unknown };
        assert_eq!(too_low.violations(&shrunk), [""; 0]);
    }
}
