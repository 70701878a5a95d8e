//! Tests the formatting of decimals, floats and bucket bounds.

use super::*;

fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut out = Vec::new();
    write(&mut out);
    String::from_utf8(out).unwrap()
}

#[test]
fn decimals_are_exact() {
    let decimal = |value, divisor| text(|out| write_decimal(out, value, divisor));
    assert_eq!(decimal(0, 1), "0");
    assert_eq!(decimal(1, 1_000_000_000), "0.000000001");
    assert_eq!(decimal(2_500_000_000, 1_000_000_000), "2.5");
    assert_eq!(decimal(u64::MAX.into(), 1_000_000_000), "18446744073.709551615");
    assert_eq!(decimal(u128::MAX, 1), u128::MAX.to_string());
    assert_eq!(decimal(1_500_000, 1_000_000), "1.5");
    let count = |value: i64| {
        text(|out| assert!(write_count(out, value as u64, Kind::UpDownCounter, Unit::Nanoseconds)))
    };
    assert_eq!(count(i64::MIN), "-9223372036.854775808");
    assert_eq!(count(-1), "-0.000000001");
}

#[test]
fn floats_round_trip() {
    let values = [0.0, -0.0, 1.0, -17.0, 0.1, 1e15, -1e14, 1e300, 5e-324, f64::MAX, f64::MIN];
    for value in values {
        let text = text(|out| write_float(out, value));
        assert_eq!(text.parse::<f64>().unwrap().to_bits(), value.to_bits(), "{text}");
    }
    assert_eq!(text(|out| write_float(out, 3.0)), "3");
}

#[test]
fn a_gauge_is_never_exported_as_a_staleness_marker() {
    // The NaN with which Prometheus marks a series as ended.
    let stale = 0x7ff0_0000_0000_0002;
    assert!(f64::from_bits(stale).is_nan());
    assert_eq!(exported_value(stale, Kind::Gauge, Unit::None).to_bits(), NAN.to_bits());
}

#[test]
fn bounds_use_the_canonical_openmetrics_format() {
    // The examples of the OpenMetrics specification, and other values as Go's `%g` formats them.
    for (bound, text) in [
        (0.0, "0.0"),
        (0.001, "0.001"),
        (0.01, "0.01"),
        (9.999, "9.999"),
        (10.0, "10.0"),
        (1e-10, "1e-10"),
        (1e-9, "1e-09"),
        (1e-5, "1e-05"),
        (0.0001, "0.0001"),
        (2.5e-6, "2.5e-06"),
        (100_000.0, "100000.0"),
        (123_456.75, "123456.75"),
        (1e6, "1e+06"),
        (1e10, "1e+10"),
        (268_435_456.0, "2.68435456e+08"),
        (1e100, "1e+100"),
        (f64::INFINITY, "+Inf"),
    ] {
        assert_eq!(canonical_bound(bound), text);
    }
}

#[test]
fn unsigned_integers_match_the_standard_library() {
    // Every value of each half of eight digits, and the neighbours of each power of ten.
    let halves = (0..10_000).flat_map(|half| [half, half * 10_000, half * 10_000 + 9_999]);
    let powers = (0..20).map(|exponent| 10_u64.pow(exponent));
    for value in halves.chain(powers.flat_map(|power| [power - 1, power, power + 1])) {
        let mut out = Vec::with_capacity(32);
        write_unsigned(&mut out, value);
        assert_eq!(out, value.to_string().as_bytes());
    }
}
