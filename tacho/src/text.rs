//! Formats and parses numbers and durations for the command line.

use std::time::Duration;

use tachometer::config::Span;

/// Formats an integer with thousands separators, as in `1,234,567`.
pub fn format_integer(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (position, digit) in digits.char_indices() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a duration with three significant figures: `412 µs`, `1.23 ms`, `12.5 s`.
pub fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    // Each range ends where its values would be rounded up to 1000.
    let (value, unit) = match duration.as_nanos() {
        0..1_000 => return format!("{} ns", duration.as_nanos()),
        1_000..999_500 => (seconds * 1e6, "µs"),
        999_500..999_500_000 => (seconds * 1e3, "ms"),
        _ => (seconds, "s"),
    };
    let decimals = decimals_for_three_figures(value);
    format!("{value:.decimals$} {unit}")
}

/// Returns the number of decimals that gives `value` three digits after rounding.
pub fn decimals_for_three_figures(value: f64) -> usize {
    match value.abs() {
        ..9.995 => 2,
        ..99.95 => 1,
        _ => 0,
    }
}

/// Formats a duration rounded down to whole seconds, as in `1h 2m 3s`.
pub fn format_whole_seconds(duration: Duration) -> String {
    humantime::format_duration(Duration::from_secs(duration.as_secs())).to_string()
}

/// Formats a number of bytes in mebibytes, as in `12.5 MiB`.
pub fn format_mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

/// Returns `count` per second over `duration`, or 0 if `duration` is zero.
pub fn rate(count: u64, duration: Duration) -> f64 {
    if duration.is_zero() { 0.0 } else { count as f64 / duration.as_secs_f64() }
}

/// The longest accepted duration: about 100 years, so that adding it to an instant cannot overflow.
const MAX_DURATION: Duration = Duration::from_secs(100 * 366 * 86_400);

/// Parses a flag's value as a non-zero duration.
///
/// # Errors
///
/// Returns a message that describes the problem and the expected syntax.
pub fn duration(text: &str) -> Result<Duration, String> {
    let hint = "use a duration such as 500ms, 30s, 5m or 24h";
    match text.parse::<Span>()?.0 {
        duration if duration.is_zero() => Err(format!("the duration must not be zero; {hint}")),
        duration if duration > MAX_DURATION => {
            Err(format!("the duration is longer than 100 years; {hint}"))
        }
        duration => Ok(duration),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_are_grouped_by_three() {
        let texts = [0, 12, 999, 1_000, 123_456, 1_234_567].map(format_integer);
        assert_eq!(texts, ["0", "12", "999", "1,000", "123,456", "1,234,567"]);
    }

    #[test]
    fn durations_have_three_figures_and_a_fitting_unit() {
        let texts = [7, 1_234, 45_678, 999_000, 1_234_000, 56_789_000, 2_500_000_000]
            .map(|ns| format_duration(Duration::from_nanos(ns)));
        let expected = ["7 ns", "1.23 µs", "45.7 µs", "999 µs", "1.23 ms", "56.8 ms", "2.50 s"];
        assert_eq!(texts, expected);
    }

    #[test]
    fn a_duration_that_rounds_up_moves_to_the_next_unit_or_loses_a_decimal() {
        for (ns, expected) in [
            (9_996, "10.0 µs"),
            (99_960, "100 µs"),
            (999_499, "999 µs"),
            (999_500, "1.00 ms"),
            (999_499_999, "999 ms"),
            (999_500_000, "1.00 s"),
        ] {
            assert_eq!(format_duration(Duration::from_nanos(ns)), expected);
        }
    }

    #[test]
    fn zero_and_huge_durations_are_rejected() {
        assert_eq!(duration("1m 500us"), Ok(Duration::from_micros(60_000_500)));
        for (text, reason) in [
            ("0s", "must not be zero"),
            ("-5s", "as in \"500ms\""),
            ("5", "as in \"500ms\""),
            ("101years", "longer than 100 years"),
            ("999999999999999999999years", "as in \"500ms\""),
        ] {
            let error = duration(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }

    #[test]
    fn rate_over_zero_duration_is_zero() {
        assert_eq!(rate(5, Duration::ZERO), 0.0);
        assert_eq!(rate(500, Duration::from_millis(250)), 2_000.0);
    }
}
