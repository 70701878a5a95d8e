//! Queries on which the evaluator deliberately differs from Prometheus 2.42. The documentation of
//! `tachometer::query` has the same list.

/// Each query, and the reason for the difference. "As above" refers to the previous entry's reason.
pub const DIFFERENT: &[(&str, &str)] = &[
    (
        "predict_linear(queue_length[10m] @ 1700005000, 60)",
        "Prometheus moves the window with each step despite @",
    ),
    ("(\"text\")", "Prometheus rejects parentheses around a string"),
    ("temperature[5]", "durations without a unit are seconds, as in Prometheus 3"),
    ("ln(constant{kind=\"tiny\"})", "Prometheus computes wrong logarithms of subnormal numbers"),
    ("stddev by (room) (temperature)", "Prometheus returns 0 for a single NaN or infinity"),
    (
        "temperature atan2 3",
        "Prometheus keeps the metric name for atan2, unlike for other arithmetic operators",
    ),
    (
        "last_over_time(native_seconds[10m])",
        "the only range functions of histograms in Prometheus are rate, increase and delta",
    ),
    ("resets(native_seconds{job=\"db\"}[1h])", "as above"),
    ("sum_over_time(native_seconds[5m])", "as above"),
    ("avg(native_seconds)", "Prometheus returns the first histogram"),
    ("native_seconds * 2", "Prometheus treats a histogram as 0"),
    ("abs(native_seconds)", "as above"),
    ("sum(native_seconds)", "Prometheus converts all buckets to the coarsest schema"),
    ("day_of_week(temperature)", "Prometheus returns a day for NaN and infinity"),
    ("count_values(\"not a label\", queue_length)", "any label name is valid, as in Prometheus 3"),
    ("label_join(temperature, \"bad name\", \"\", \"room\")", "as above"),
    ("{text=~\"ünï.*\"}", "in Prometheus, a dot does not match a newline"),
];
