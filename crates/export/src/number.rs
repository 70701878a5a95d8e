//! Converts values to the exported unit, as decimal text or as floats.
//!
//! Counts and sums are exact: nanoseconds are written as seconds with every digit. Gauges are
//! already floats. The value of a scalar, such as a counter or a gauge, is passed as raw `bits`,
//! which are a `u64`, an `i64` or an `f64`, depending on its `kind`.

use std::io::Write as _;
use std::time::Duration;
use tachometer_engine::{Kind, Unit};

pub(crate) use tachometer_engine::naming::canonical_bound;

/// The NaN that Prometheus uses for ordinary values. Prometheus uses a different NaN bit pattern to
/// mark a series as stale, so a gauge's NaN must be replaced by this one before it is sent.
const NAN: f64 = f64::from_bits(0x7ff8_0000_0000_0001);

/// Returns a scalar as a float in the exported unit, for formats that have only floats. A count
/// loses digits if it exceeds 2⁵³ in the recorded unit.
#[inline]
pub(crate) fn exported_value(bits: u64, kind: Kind, unit: Unit) -> f64 {
    let recorded = match kind {
        Kind::Counter => bits as f64,
        Kind::UpDownCounter => bits as i64 as f64,
        _ => f64::from_bits(bits),
    };
    normalize_nan(recorded / unit.divisor() as f64)
}

/// Replaces any NaN with [`NAN`], so that it cannot be mistaken for a staleness marker.
#[inline]
pub(crate) fn normalize_nan(value: f64) -> f64 {
    if value.is_nan() { NAN } else { value }
}

#[inline]
pub(crate) fn write_integer(out: &mut Vec<u8>, value: impl itoa::Integer) {
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
}

/// Like [`write_integer`], but faster for the up to eight digits that most counts have.
#[inline]
pub(crate) fn write_unsigned(out: &mut Vec<u8>, value: u64) {
    if value >= 100_000_000 || out.capacity() - out.len() < 8 {
        return write_integer(out, value);
    }
    // Split the number into two, four and then eight lanes of one word, with the leading digits in
    // the lowest lane. A multiplication and a shift divide all lanes at once, by 100 and then by 10.
    let fours = (value / 10_000) | ((value % 10_000) << 32);
    let hundreds = ((fours * 5_243) >> 19) & 0x0000_007f_0000_007f;
    let pairs = hundreds | ((fours - 100 * hundreds) << 16);
    let tens = ((pairs * 103) >> 10) & 0x000f_000f_000f_000f;
    let digits = tens | ((pairs - 10 * tens) << 8);

    let leading_zeros = (digits.trailing_zeros() / 8).min(7);
    let text = (digits | u64::from_le_bytes(*b"00000000")) >> (8 * leading_zeros);
    let end = out.len() + 8 - leading_zeros as usize;
    out.extend_from_slice(&text.to_le_bytes());
    out.truncate(end);
}

/// Writes `value / divisor` exactly; the divisor is a power of ten.
#[inline]
pub(crate) fn write_decimal(out: &mut Vec<u8>, value: u128, divisor: u64) {
    match u64::try_from(value) {
        Ok(value) if divisor == 1 => write_unsigned(out, value),
        Ok(value) => {
            write_integer(out, value / divisor);
            write_fraction(out, value % divisor, divisor);
        }
        Err(_) => {
            write_integer(out, value / u128::from(divisor));
            write_fraction(out, (value % u128::from(divisor)) as u64, divisor);
        }
    }
}

/// Writes `time` in seconds, with nanosecond precision.
#[inline]
pub(crate) fn write_seconds(out: &mut Vec<u8>, time: Duration) {
    write_integer(out, time.as_secs());
    write_fraction(out, time.subsec_nanos().into(), Unit::Nanoseconds.divisor());
}

/// Writes the decimal point and the digits of `remainder / divisor`, without trailing zeros.
#[inline]
fn write_fraction(out: &mut Vec<u8>, remainder: u64, divisor: u64) {
    if remainder != 0 {
        // Adding the divisor prepends a 1, which preserves the fraction's leading zeros.
        let mut digits = itoa::Buffer::new();
        let digits = digits.format(divisor + remainder);
        out.push(b'.');
        out.extend_from_slice(digits[1..].trim_end_matches('0').as_bytes());
    }
}

/// Writes a counter or an up-down counter exactly; returns `false` for other kinds.
#[inline]
fn write_count(out: &mut Vec<u8>, bits: u64, kind: Kind, unit: Unit) -> bool {
    let magnitude = match kind {
        Kind::Counter => bits,
        Kind::UpDownCounter => {
            if (bits as i64) < 0 {
                out.push(b'-');
            }
            (bits as i64).unsigned_abs()
        }
        _ => return false,
    };
    write_decimal(out, magnitude.into(), unit.divisor());
    true
}

/// Writes a scalar in Prometheus text: without an exponent, and as `NaN`, `+Inf` or `-Inf` if it is
/// not finite.
#[inline]
pub(crate) fn write_prometheus(out: &mut Vec<u8>, bits: u64, kind: Kind, unit: Unit) {
    if !write_count(out, bits, kind, unit) {
        write_without_exponent(out, f64::from_bits(bits) / unit.divisor() as f64);
    }
}

/// Writes a float without an exponent, or as `NaN`, `+Inf` or `-Inf`.
#[inline]
pub(crate) fn write_without_exponent(out: &mut Vec<u8>, value: f64) {
    if !value.is_finite() {
        out.extend_from_slice(non_finite_text(value).as_bytes());
    } else if is_whole(value) {
        write_integer(out, value as i64);
    } else {
        // Writing to a `Vec` cannot fail.
        let _ = write!(out, "{value}");
    }
}

/// Writes the value of a scalar; writes nothing and returns `false` if it is not finite.
#[inline]
pub(crate) fn write_if_finite(out: &mut Vec<u8>, bits: u64, kind: Kind, unit: Unit) -> bool {
    if write_count(out, bits, kind, unit) {
        return true;
    }
    let value = f64::from_bits(bits) / unit.divisor() as f64;
    if value.is_finite() {
        write_float(out, value);
    }
    value.is_finite()
}

/// Writes a finite float with the fewest digits that round-trip: `3`, `0.1`, `-0.0`, `1e300`.
pub(crate) fn write_float(out: &mut Vec<u8>, value: f64) {
    if is_whole(value) && (value != 0.0 || value.is_sign_positive()) {
        write_integer(out, value as i64);
    } else {
        let _ = write!(out, "{value:?}");
    }
}

/// Returns `true` if `value` is an integer that is small enough to be written exactly as an `i64`.
fn is_whole(value: f64) -> bool {
    value == value.trunc() && value.abs() < 1e15
}

/// Returns Prometheus' spelling of a non-finite float.
pub(crate) fn non_finite_text(value: f64) -> &'static str {
    match value {
        f64::INFINITY => "+Inf",
        f64::NEG_INFINITY => "-Inf",
        _ => "NaN",
    }
}

#[cfg(test)]
mod tests;
