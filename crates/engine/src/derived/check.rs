//! Finds the mistakes in a derived struct that depend on types or constants, while the program is
//! compiled. The derive itself finds those that show in the tokens.
//!
//! The generated code calls [`check`] in a constant at the position of each field, so that the
//! compiler points there. The functions below it return the message for the first mistake.

use super::description::{DynamicLabels, Field, Leaf, Shape, Struct, as_prefix, suffix_of};
use super::text::{Text, is_same};
use crate::limits::{MAX_BUCKETS, MAX_HELP_BYTES, MAX_NAME_BYTES};
use crate::record::mistakes::OTHER_UNITS;
use crate::{Kind, Unit};
use tachometer_model::names::is_label_name;

/// Returns from a check with a message made of these parts.
macro_rules! fail {
    ($($part:expr),+) => {
        return Some(Text::of(&[$($part),+]))
    };
}

/// Returns from a check if another check finds a mistake.
macro_rules! require {
    ($check:expr) => {
        if let Some(mistake) = $check {
            return Some(mistake);
        }
    };
}

const NAME_ADVICE: &str = "write ASCII letters, digits and `_`, and start with a letter";

/// The name of a metric, in a form that is quick to compare. The compiler interprets this code, and
/// compares every pair of a struct's names.
#[derive(Clone, Copy, Debug)]
pub struct Export {
    /// The index of the outermost struct's field that has the metric.
    field: usize,
    hash: u64,
    /// The hash of the name without any suffix that a histogram's samples have.
    stem_hash: u64,
    /// Whether it is a histogram or a summary.
    has_samples: bool,
    is_too_long: bool,
}

impl Export {
    const fn new(field: usize, mut name: Text, kind: Kind) -> Export {
        let (hash, is_too_long) = (name.hash(), name.as_bytes().len() > MAX_NAME_BYTES);
        let has_suffix = name.strip("_bucket") || name.strip("_count") || name.strip("_sum");
        let stem_hash = if has_suffix { name.hash() } else { hash };
        let has_samples = is_histogram(kind) || matches!(kind, Kind::Summary);
        Export { field, hash, stem_hash, has_samples, is_too_long }
    }

    /// Whether `other` has the name of a sample of this metric.
    const fn has_sample(&self, other: &Export) -> bool {
        self.has_samples && !other.has_samples && self.hash == other.stem_hash
    }
}

const fn is_histogram(kind: Kind) -> bool {
    matches!(kind, Kind::Histogram | Kind::FloatHistogram)
}

/// Returns the number of metrics in a struct and the structs in it.
pub const fn count(owner: &Struct) -> usize {
    let (mut total, mut fields) = (0, owner.fields);
    while let [field, rest @ ..] = fields {
        total += match field.shape {
            Shape::Metric(_) => 1,
            Shape::Nested(nested) => count(nested),
        };
        fields = rest;
    }
    total
}

/// Returns the names of a struct's metrics. `N` is their [`count`].
pub const fn exports<const N: usize>(owner: &Struct) -> [Export; N] {
    let mut exports = [Export::new(0, Text::of(&[]), Kind::Gauge); N];
    list_exports(owner, &as_prefix(owner.prefix), None, &mut exports, 0);
    exports
}

/// Writes the names of `owner` to `exports` from `len` on, and returns the new length.
const fn list_exports(
    owner: &Struct,
    prefix: &Text,
    outer_field: Option<usize>,
    exports: &mut [Export],
    mut len: usize,
) -> usize {
    let mut index = 0;
    while index < owner.fields.len() {
        let field = &owner.fields[index];
        let outermost = if let Some(outer) = outer_field { outer } else { index };
        match &field.shape {
            Shape::Metric(leaf) => {
                let name = field.full_name(leaf, owner, prefix);
                exports[len] = Export::new(outermost, name, leaf.kind);
                len += 1;
            }
            Shape::Nested(nested) => {
                let prefix = field.nested_prefix(nested, prefix);
                len = list_exports(nested, &prefix, Some(outermost), exports, len);
            }
        }
        index += 1;
    }
    len
}

/// Panics if the prefix of `owner` is not valid.
#[track_caller]
pub const fn check_prefix(owner: &Struct) {
    if !owner.prefix.is_empty() && !is_label_name(owner.prefix) {
        let mistake = Text::of(&["`", owner.prefix, "` is not a valid prefix; ", NAME_ADVICE]);
        panic!("{}", mistake.as_str());
    }
}

/// Panics if the field of `owner` at `index` has a mistake.
#[track_caller]
pub const fn check(owner: &Struct, index: usize, exports: &[Export]) {
    if let Some(mistake) = check_field(owner, index, exports) {
        panic!("{}", mistake.as_str());
    }
}

const fn check_field(owner: &Struct, index: usize, exports: &[Export]) -> Option<Text> {
    let field = &owner.fields[index];
    require!(check_names(owner, index, exports));
    if let Some(name) = field.name {
        // After a prefix, a name can start with a digit.
        let stand_in = if owner.prefix.is_empty() { "" } else { "a" };
        if name.is_empty() || !is_label_name(Text::of(&[stand_in, name]).as_str()) {
            fail!("`", name, "` is not a valid metric name; ", NAME_ADVICE);
        }
    }
    let Shape::Metric(leaf) = &field.shape else { return check_nested(field) };
    if field.help.len() > MAX_HELP_BYTES {
        fail!("the help text is too long; write a shorter one with `#[metrics(help = \"…\")]`");
    }
    require!(check_unit(field, leaf, field.full_name(leaf, owner, &as_prefix(owner.prefix))));
    require!(check_buckets(field, leaf));
    require!(check_summary(field, leaf));
    match &leaf.dynamic_labels {
        Some(labels) => check_labels(field, leaf, labels),
        None if has_family_setting(field) && leaf.has_peaks => {
            fail!("a `PeakGauge` cannot be in a family; register the struct in a scope instead")
        }
        None if has_family_setting(field) => {
            fail!("`labels`, `limit` and `expire_after` need a family; write `FamilyOf<…, …>`")
        }
        None => None,
    }
}

/// Compares the names of the field at `index` with those of the earlier fields.
const fn check_names(owner: &Struct, index: usize, exports: &[Export]) -> Option<Text> {
    let this = owner.fields[index].identifier;
    let advice = "; rename the field, or write `#[metrics(name = \"…\")]`";
    let mut remaining = exports;
    while let [own, rest @ ..] = remaining {
        remaining = rest;
        if own.field != index {
            continue;
        }
        if own.is_too_long {
            fail!("the name of a metric of `", this, "` is too long", advice);
        }
        let mut earlier = exports;
        while let [other, rest @ ..] = earlier
            && other.field < index
        {
            let that = owner.fields[other.field].identifier;
            if own.hash == other.hash {
                fail!("`", this, "` exports the same name as `", that, "`", advice);
            }
            if own.has_sample(other) || other.has_sample(own) {
                let reason = "`, because a histogram adds `_bucket`, `_count` and `_sum`, and a \
                              summary the last two";
                fail!("`", this, "` exports the same name as `", that, reason, advice);
            }
            earlier = rest;
        }
    }
    None
}

const fn has_family_setting(field: &Field) -> bool {
    field.labels.is_some() || field.limit.is_some() || field.expire_after.is_some()
}

const fn has_histogram_setting(field: &Field) -> bool {
    field.buckets.is_some() || field.computed_buckets.is_some() || field.precision.is_some()
}

const fn has_summary_setting(field: &Field) -> bool {
    field.quantiles.is_some() || field.window.is_some()
}

const fn check_nested(field: &Field) -> Option<Text> {
    let has_setting =
        has_family_setting(field) || has_histogram_setting(field) || has_summary_setting(field);
    if has_setting || field.unit.is_some() || field.panel.is_some() {
        fail!("a nested struct takes only `name`; write the other settings on its own fields");
    }
    None
}

const fn check_unit(field: &Field, leaf: &Leaf, mut name: Text) -> Option<Text> {
    if leaf.is_timing {
        if !matches!(field.unit, None | Some(Unit::Seconds | Unit::Nanoseconds)) {
            fail!("a `Timing` is exported in seconds; remove `unit`");
        }
        name.strip("_total");
        let mut endings = OTHER_UNITS;
        while let [ending, rest @ ..] = endings {
            if name.ends_with(ending) || Text::of(&[field.identifier]).ends_with(ending) {
                fail!("a `Timing` is exported in seconds; remove `", ending, "` from the name");
            }
            endings = rest;
        }
        return None;
    }
    let Some(unit) = field.unit else { return None };
    if matches!(leaf.kind, Kind::StateSet) {
        fail!("a `StateSet` has no unit; remove `unit`");
    }
    if matches!(leaf.kind, Kind::FloatCounter | Kind::FloatHistogram | Kind::Summary)
        && matches!(unit, Unit::Nanoseconds | Unit::Billionths)
    {
        fail!("a float metric takes values in the exported unit; write `Unit::Seconds`, or none");
    }
    name.strip("_total");
    if !name.ends_with(suffix_of(unit)) {
        fail!("with this unit, the name must end in `", suffix_of(unit), "`, before any `_total`");
    }
    None
}

const fn check_buckets(field: &Field, leaf: &Leaf) -> Option<Text> {
    if !is_histogram(leaf.kind) && has_histogram_setting(field) {
        fail!("`buckets` and `precision` need a `Timing` or another histogram");
    }
    let Some(mut bounds) = field.buckets else { return None };
    if bounds.len() > MAX_BUCKETS {
        fail!("there are more bounds than `limits::MAX_BUCKETS`; write fewer");
    }
    let takes_integers = matches!(leaf.kind, Kind::Histogram) && !leaf.is_timing;
    let is_scaled = matches!(field.unit, Some(Unit::Nanoseconds | Unit::Billionths));
    let mut previous = f64::NEG_INFINITY;
    while let [bound, rest @ ..] = bounds {
        if !bound.is_finite() || *bound <= previous {
            fail!("write finite bounds in ascending order; `+Inf` is added for you");
        }
        if takes_integers && (*bound < 0.0 || !is_scaled && *bound % 1.0 != 0.0) {
            let advice = "write `Timing` for durations, or `FloatHistogram` for other values";
            fail!("a `Histogram` counts whole numbers from zero, unlike these bounds; ", advice);
        }
        (previous, bounds) = (*bound, rest);
    }
    None
}

const fn check_summary(field: &Field, leaf: &Leaf) -> Option<Text> {
    if !matches!(leaf.kind, Kind::Summary) {
        if has_summary_setting(field) {
            fail!("`quantiles` and `window` need a `Summary`");
        }
        return None;
    }
    if matches!(field.window, Some(window) if window.is_zero()) {
        fail!("write a `window` of several engine intervals");
    }
    let Some(mut quantiles) = field.quantiles else { return None };
    let mut is_valid = !quantiles.is_empty();
    let mut previous = f64::NEG_INFINITY;
    while let [quantile, rest @ ..] = quantiles {
        is_valid &= *quantile > previous && matches!(*quantile, 0.0..=1.0);
        (previous, quantiles) = (*quantile, rest);
    }
    if !is_valid {
        fail!("write quantiles from 0 to 1, in ascending order");
    }
    None
}

const fn check_labels(field: &Field, leaf: &Leaf, labels: &DynamicLabels) -> Option<Text> {
    let names = field.label_names(leaf);
    if field.labels.is_some() && labels.names.len() > 1 {
        fail!("the fields of a struct name its labels; remove `labels`");
    }
    if matches!(labels.count, Some(count) if count != names.len()) {
        fail!("write `#[metrics(labels = [\"…\"])]` with one name for each label of this family");
    }
    if matches!(field.limit, Some(0)) {
        fail!("write a `limit` of at least one series");
    }
    let mut index = 0;
    while index < names.len() {
        let name = names[index];
        if !is_label_name(name) {
            fail!("`", name, "` is not a valid label name; ", NAME_ADVICE);
        }
        if is_same(name, "overflow")
            || is_same(name, "le") && is_histogram(leaf.kind)
            || is_same(name, "quantile") && matches!(leaf.kind, Kind::Summary)
        {
            fail!("the label `", name, "` is reserved in this family; write another name");
        }
        let mut other = 0;
        while other < names.len() {
            if other != index && is_same(names[other], name) {
                fail!("the label `", name, "` occurs twice; write another name");
            }
            // Two labels of the same enum cannot both have its name.
            if field.labels.is_some()
                && !labels.encodings.is_empty()
                && is_same(labels.encodings[other].declared_name(), name)
                && !is_same(labels.encodings[index].declared_name(), name)
            {
                let advice = "write `labels` in the order of the types, or use a struct of labels";
                fail!("`", name, "` is the name of an enum in another position; ", advice);
            }
            other += 1;
        }
        index += 1;
    }
    None
}
