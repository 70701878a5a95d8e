//! Finds the mistakes in the declaration of a `static`. Each check is a `const fn` that panics, so
//! a `static` with such a mistake does not compile.
//!
//! The checks refuse only what the registry would refuse at the first update, whichever setters
//! follow. Both use the rules of [`tachometer_model::names`]. The registry finds the rest, such as a conflict with another metric.

use crate::limits::{MAX_HELP_BYTES, MAX_LABELS, MAX_NAME_BYTES};
use crate::{Buckets, Kind, Unit};
use tachometer_model::names::{has_unit, is_label_name, is_metric_name, strip_suffix};

/// The endings of a name that claim another unit than seconds.
pub(crate) const OTHER_UNITS: &[&str] = &[
    "_ns",
    "_nanos",
    "_nanoseconds",
    "_us",
    "_micros",
    "_microseconds",
    "_ms",
    "_millis",
    "_milliseconds",
    "_minutes",
    "_hours",
    "_days",
    "_bytes",
    "_ratio",
];

#[track_caller]
pub(crate) const fn check_metric(name: &str, help: &str) {
    assert!(name.len() <= MAX_NAME_BYTES, "the name is longer than `limits::MAX_NAME_BYTES`");
    assert!(
        is_metric_name(name),
        "this is not a valid metric name; write ASCII letters, digits and `_`, and start with a letter"
    );
    assert!(help.len() <= MAX_HELP_BYTES, "the help text is longer than `limits::MAX_HELP_BYTES`");
}

/// Checks the name of a `Timing` without buckets.
#[track_caller]
pub(super) const fn check_timing(name: &str) {
    let mut endings = OTHER_UNITS;
    while let [ending, rest @ ..] = endings {
        assert!(
            !has_unit(name, ending),
            "a `Timing` is exported in seconds; end its name in `_seconds`"
        );
        endings = rest;
    }
}

/// Checks that `name` has the suffix of `unit`. An empty name belongs to no `static`.
#[track_caller]
pub(super) const fn check_unit(name: &str, unit: Unit) {
    let (ending, mistake) = match unit {
        Unit::Seconds => ("_seconds", "with this unit, the name must end in `_seconds`"),
        Unit::Bytes => ("_bytes", "with this unit, the name must end in `_bytes`"),
        Unit::Ratio => ("_ratio", "with this unit, the name must end in `_ratio`"),
        // Whether nanoseconds need a suffix depends on buckets, which may be set later.
        _ => return,
    };
    assert!(name.is_empty() || has_unit(name, ending), "{}", mistake);
}

#[track_caller]
pub(crate) const fn check_buckets(buckets: Buckets) {
    let (Buckets::Fixed(mut bounds) | Buckets::Explicit(mut bounds)) = buckets else { return };
    let mut previous = f64::NEG_INFINITY;
    while let [bound, rest @ ..] = bounds {
        assert!(
            bound.is_finite() && *bound > previous,
            "write finite bounds in ascending order; `+Inf` is added for you"
        );
        (previous, bounds) = (*bound, rest);
    }
}

/// Checks the label `names` of a family of `kind`, whose type has `count` labels if that is known.
#[track_caller]
pub(super) const fn check_keys(mut names: &[&str], count: Option<usize>, kind: Kind) {
    if let Some(count) = count {
        assert!(names.len() == count, "write one name for each label of this family");
    }
    assert!(names.len() < MAX_LABELS, "a family has fewer labels than `limits::MAX_LABELS`");
    while let [name, rest @ ..] = names {
        assert!(
            is_label_name(name),
            "a label name is not valid; write ASCII letters, digits and `_`, and start with a letter"
        );
        let is_histogram = matches!(kind, Kind::Histogram | Kind::FloatHistogram);
        assert!(
            !(contains(&["overflow"], name) || is_histogram && contains(&["le"], name)),
            "the label `overflow` is reserved, and so is `le` in a histogram; write another name"
        );
        assert!(
            !(matches!(kind, Kind::Summary) && contains(&["quantile"], name)),
            "the label `quantile` is reserved in a summary; write another name"
        );
        assert!(!contains(rest, name), "a label occurs twice; write another name");
        names = rest;
    }
}

const fn contains(mut names: &[&str], name: &str) -> bool {
    while let [other, rest @ ..] = names
        && !matches!(strip_suffix(other.as_bytes(), name.as_bytes()), Some([]))
    {
        names = rest;
    }
    !names.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Registry;
    use proptest::prelude::*;
    use std::panic::catch_unwind;

    proptest! {
        #[test]
        fn the_checks_agree_with_the_registry(
            name in "[a1_:.]{0,3}(_ms|_seconds|_bytes|_days)?(_total)?",
            keys in prop::collection::vec("[a1_:]{0,3}|le|overflow", 0..3),
        ) {
            let registries = [(); 3].map(|()| Registry::new());
            let timing = catch_unwind(|| (check_metric(&name, ""), check_timing(&name)));
            prop_assert_eq!(timing.is_ok(), registries[0].metric(&name, "").timing().is_ok());

            let bytes = catch_unwind(|| (check_metric(&name, ""), check_unit(&name, Unit::Bytes)));
            let gauge = registries[1].metric(&name, "").unit(Unit::Bytes).gauge();
            prop_assert_eq!(bytes.is_ok(), gauge.is_ok());

            let names = Vec::from_iter(keys.iter().map(String::as_str));
            let labels = catch_unwind(|| check_keys(&names, None, Kind::Histogram));
            let family = registries[2].metric("m", "").keys(&names);
            let family = family.family_of::<crate::Histogram, Vec<String>>();
            prop_assert_eq!(labels.is_ok(), family.is_ok());
        }
    }
}
