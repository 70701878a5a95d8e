//! Durations in Prometheus syntax: `5m`, `1h30m`, `1d12h`.

use std::num::IntErrorKind;
use std::time::Duration;

/// The units and their lengths in milliseconds. A duration uses each at most once, in this order.
const UNITS: [(&str, u64); 7] = [
    ("y", 365 * 86_400_000),
    ("w", 7 * 86_400_000),
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1_000),
    ("ms", 1),
];
/// The longest duration that Go, and so Prometheus, can represent (292 years), in milliseconds.
const MAX_MS: u64 = i64::MAX as u64 / 1_000_000;

/// Parses a duration such as `1h30m`. The error is a message for the user.
pub fn parse(text: &str) -> Result<Duration, String> {
    match text {
        "" => Err("the duration is empty: use a value such as 30s, 5m or 1h30m".to_owned()),
        "0" => Ok(Duration::ZERO),
        _ => match parse_millis(text) {
            Some(millis) if millis > MAX_MS => {
                Err(format!("{text:?} is too long: the maximum is 292 years"))
            }
            Some(millis) => Ok(Duration::from_millis(millis)),
            None => Err(format!("{text:?} is no duration: use a value such as 30s, 5m or 1h30m")),
        },
    }
}

/// Parses a sequence of numbers with units into milliseconds. Returns `None` for any other text.
pub(crate) fn parse_millis(text: &str) -> Option<u64> {
    let mut rest = text;
    let mut units = &UNITS[..];
    let mut total = 0u64;
    while !rest.is_empty() {
        let digit_count = rest.bytes().take_while(u8::is_ascii_digit).count();
        let after_digits = &rest[digit_count..];
        let letter_count = after_digits.bytes().take_while(u8::is_ascii_lowercase).count();
        let unit = units.iter().position(|(unit, _)| *unit == &after_digits[..letter_count])?;
        // Saturate on overflow, so that the error is "too long" rather than a syntax error.
        let number = match rest[..digit_count].parse::<u64>() {
            Err(error) if *error.kind() == IntErrorKind::PosOverflow => u64::MAX,
            result => result.ok()?,
        };
        total = total.saturating_add(number.saturating_mul(units[unit].1));
        // Only shorter units may follow.
        units = &units[unit + 1..];
        rest = &after_digits[letter_count..];
    }
    Some(total)
}

/// Formats a duration as Prometheus does in an expression. Years or weeks are only used if the
/// duration is a whole number of them: 14 days is `2w`, but 15 days is `15d`.
pub(crate) fn canonical(millis: u64) -> String {
    let exact = UNITS[..2].iter().find(|(_, length)| millis > 0 && millis.is_multiple_of(*length));
    match exact {
        Some((unit, length)) => format!("{}{unit}", millis / length),
        None => format_millis(millis),
    }
}

/// Formats a duration in days and shorter units, because `30d` is easier to read than `4w2d`.
fn format_millis(mut millis: u64) -> String {
    let mut text = String::new();
    for (unit, length) in &UNITS[2..] {
        if millis >= *length {
            text += &format!("{}{unit}", millis / length);
            millis %= length;
        }
    }
    if text.is_empty() { "0s".to_owned() } else { text }
}

/// Formats a duration in the syntax of [`parse`] and PromQL, using units from days down to
/// milliseconds.
pub fn format(duration: Duration) -> Result<String, String> {
    let Ok(total @ ..=MAX_MS) = u64::try_from(duration.as_millis()) else {
        return Err(format!("{duration:?} is too long: the maximum is 292 years"));
    };
    if !duration.subsec_nanos().is_multiple_of(1_000_000) {
        return Err(format!("{duration:?} is not a whole number of milliseconds"));
    }
    Ok(format_millis(total))
}
