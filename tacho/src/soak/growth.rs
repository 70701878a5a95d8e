//! The value of `--max-memory-growth`.

use std::str::FromStr;

use tachometer::config::parse_size;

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
}
