//! Finds the families that make up one metric, so that an export treats them alike.
//!
//! A layout has separate families for the quantiles, the count and the sum of a summary, for the
//! samples of a histogram that is exported as separate series, and for [peaks](crate::peaks). Each
//! is a *member* of the metric whose name it extends.

use crate::Kind;
use crate::registry::companions::{Companion, peak_help};
use tachometer_model::definition::{is_counter, is_histogram};
use tachometer_model::layout::{FamilyLayout, Labels, Layout, SeriesLayout, ValueSource};

/// Returns the name of the metric that `family` is a member of, or else the family's own name.
pub(super) fn metric_name<'a>(layout: &Layout, family: &'a FamilyLayout) -> &'a str {
    let name = family.definition.name.as_str();
    let Some((base, _)) = name.rsplit_once('_') else { return name };
    let is_member = is_sample_of_distribution(layout, family)
        || is_peak(layout, family)
        || histogram_beside(layout, family).is_some()
        || is_scraped_total(layout, family);
    if is_member { base } else { name }
}

/// Whether `family` is the `_count` or `_sum` of a histogram whose sources all drop its buckets. A
/// scrape does not say so, but no other metric has the name of that histogram.
fn is_scraped_total(layout: &Layout, family: &FamilyLayout) -> bool {
    let Some((base, "count" | "sum")) = family.definition.name.rsplit_once('_') else {
        return false;
    };
    is_counter(family.definition.kind)
        && layout.family(base).is_none()
        && family.series.iter().any(|series| series.is_scraped())
}

/// Whether `name` is a histogram with buckets: as one family, or as separate series.
pub(super) fn has_buckets(layout: &Layout, name: &str) -> bool {
    layout.family(name).is_some_and(|family| is_histogram(family.definition.kind))
        || layout
            .family(&format!("{name}_bucket"))
            .is_some_and(|buckets| is_sample_of_distribution(layout, buckets))
}

/// Whether `family` is the `_min`, the `_max` or a recent quantile of another metric. A gauge that
/// the application has given such a name, for a limit perhaps, is a metric of its own.
pub(super) fn is_peak(layout: &Layout, family: &FamilyLayout) -> bool {
    let definition = &family.definition;
    let Some((base, suffix)) = definition.name.rsplit_once('_') else { return false };
    let is_extreme = matches!(suffix, "min" | "max");
    definition.kind == Kind::Gauge
        && (is_extreme || Companion::with_suffix(suffix).is_some())
        && (definition.help == peak_help(base, suffix)
            || is_extreme && is_external(family) && is_distribution(layout, base))
}

/// Whether `name` is a histogram or a summary, in any form.
pub(super) fn is_distribution(layout: &Layout, name: &str) -> bool {
    let is_whole = |kind| is_histogram(kind) || kind == Kind::Summary;
    layout.family(name).is_some_and(|family| is_whole(family.definition.kind))
        || layout.family(&format!("{name}_sum")).is_some_and(is_summary_sum)
}

/// If `family` is the `_count` or `_sum` that some sources export in place of a histogram, returns
/// the histogram of the others.
pub(super) fn histogram_beside<'a>(
    layout: &'a Layout,
    family: &FamilyLayout,
) -> Option<&'a FamilyLayout> {
    let (base, "count" | "sum") = family.definition.name.rsplit_once('_')? else { return None };
    let base = layout.family(base).filter(|base| is_histogram(base.definition.kind));
    base.filter(|_| !is_histogram(family.definition.kind))
}

/// Whether `family` is the `_bucket`, `_count` or `_sum` of a summary, or of a histogram that is
/// exported as separate series.
pub(super) fn is_sample_of_distribution(layout: &Layout, family: &FamilyLayout) -> bool {
    let Some((base, suffix)) = family.definition.name.rsplit_once('_') else { return false };
    let sibling = |suffix| layout.family(&format!("{base}{suffix}")).filter(|all| is_external(all));
    let is_counts = || is_counter(family.definition.kind) && is_external(family);
    let has_bounds = || sibling("_bucket").is_some_and(|family| has_any_label(family, &["le"]));
    let is_summary = || {
        sibling("").is_some_and(|family| family.definition.kind == Kind::Summary)
            || sibling("_sum")
                .is_some_and(|sums| sums.series.iter().any(SeriesLayout::is_summary_sum))
    };
    match suffix {
        "sum" => is_summary_sum(family),
        "count" => is_recorded_summary(family) || is_counts() && (has_bounds() || is_summary()),
        "bucket" => is_counts() && has_bounds(),
        _ => false,
    }
}

/// Whether the series with `labels` is a quantile. The family of a summary whose name ends in `sum`
/// or `count` can also hold that total.
pub(super) fn is_quantile(kind: Kind, labels: &Labels) -> bool {
    kind == Kind::Summary && labels.get("quantile").is_some()
}

pub(super) fn is_summary_sum(family: &FamilyLayout) -> bool {
    family.series.iter().next().is_some_and(SeriesLayout::is_summary_sum)
}

pub(super) fn has_any_label(family: &FamilyLayout, labels: &[&str]) -> bool {
    let has_label =
        |series: &SeriesLayout| series.labels.iter().any(|(name, _)| labels.contains(&&**name));
    !labels.is_empty() && family.series.iter().any(has_label)
}

fn is_recorded_summary(family: &FamilyLayout) -> bool {
    let first = family.series.iter().next();
    first.is_some_and(|series| matches!(series.source.storage(), ValueSource::Summary(..)))
}

fn is_external(family: &FamilyLayout) -> bool {
    family.series.iter().any(|series| matches!(series.source.storage(), ValueSource::External(_)))
}
