//! Compares the bounds, quantiles, sums and counts of a metric's series.

use std::collections::BTreeSet;

use super::inventory::{Metric, Part};
use super::renames::Unmatched;
use super::report::{Findings, Verdict, label, list};

/// The relative difference up to which two bounds were meant to be the same. It covers the rounding
/// of an `f32`.
const ROUNDING: f64 = 1e-7;

/// `has_native` is whether both formats can have native histograms.
pub(super) fn compare(old: &Metric, new: &Metric, has_native: bool, findings: &mut Findings) {
    let (old_parts, new_parts) = (all_parts(old), all_parts(new));
    let (mut gone, mut added) = (&old_parts - &new_parts, &new_parts - &old_parts);
    // The series of a metric need not all have the same parts.
    if old_parts.len() > 1 || new_parts.len() > 1 {
        for (labels, before) in &old.series {
            if let Some(after) = new.series.get(labels).filter(|after| *after != before) {
                gone.extend(before.difference(after));
                added.extend(after.difference(before));
            }
        }
    }
    let in_order = |parts: BTreeSet<Part>| {
        let mut parts = Vec::from_iter(parts);
        parts.retain(|part| has_native || *part != Part::NativeBuckets);
        parts.sort_by(|a, b| number(*a).total_cmp(&number(*b)));
        parts
    };
    let mut parts = Unmatched { gone: in_order(gone), new: in_order(added) };
    let change = |&(before, after): &(Part, Part)| {
        format!("{} is now {}", text(old, before), text(new, after))
    };

    let rounded = take_rounded(&mut parts);
    if !rounded.is_empty() {
        let text = format!("rounded differently: {}", list(&rounded, change));
        findings.push((Verdict::Changed, text));
    }
    for (verdict, metric, parts) in
        [(Verdict::Gone, old, parts.gone), (Verdict::New, new, parts.new)]
    {
        if !parts.is_empty() {
            findings.push((verdict, list(&parts, |part| text(metric, *part))));
        }
    }

    let mut respelled = in_order(&old_parts & &new_parts);
    respelled.retain(|part| {
        old.spellings.get(part).zip(new.spellings.get(part)).is_some_and(|(a, b)| a != b)
    });
    if !respelled.is_empty() {
        let changes = list(&respelled, |&part| change(&(part, part)));
        findings.push((Verdict::Note, format!("matters only before Prometheus 3: {changes}")));
    }
}

fn all_parts(metric: &Metric) -> BTreeSet<Part> {
    let mut all = BTreeSet::new();
    for parts in metric.series.values() {
        all.extend(parts);
    }
    all
}

/// Removes the pairs that differ only by rounding from the ascending `parts`, and returns them.
fn take_rounded(parts: &mut Unmatched<Part>) -> Vec<(Part, Part)> {
    let mut pairs = Vec::new();
    let mut candidates = std::mem::take(&mut parts.new).into_iter().peekable();
    parts.gone.retain(|&before| {
        while let Some(after) = candidates.next_if(|&after| {
            is_rounded(before, after) || number(after).total_cmp(&number(before)).is_lt()
        }) {
            if is_rounded(before, after) {
                pairs.push((before, after));
                return false;
            }
            parts.new.push(after);
        }
        true
    });
    parts.new.extend(candidates);
    pairs
}

fn is_rounded(before: Part, after: Part) -> bool {
    let is_same_label = matches!(
        (before, after),
        (Part::Bound(_), Part::Bound(_)) | (Part::Quantile(_), Part::Quantile(_))
    );
    let ratio = number(after) / number(before);
    is_same_label && before != after && (ratio - 1.0).abs() <= ROUNDING
}

/// Returns the bound or the quantile. Other parts come before all of those.
fn number(part: Part) -> f64 {
    match part {
        Part::Bound(bits) | Part::Quantile(bits) => f64::from_bits(bits),
        Part::Value | Part::Sum | Part::Count | Part::NativeBuckets => f64::NEG_INFINITY,
    }
}

fn text(metric: &Metric, part: Part) -> String {
    let name = match part {
        Part::Value => return "the sample without a suffix".to_owned(),
        Part::Sum => return "_sum".to_owned(),
        Part::Count => return "_count".to_owned(),
        Part::NativeBuckets => return "native buckets".to_owned(),
        Part::Bound(_) => "le",
        Part::Quantile(_) => "quantile",
    };
    match (metric.spellings.get(&part), number(part)) {
        (Some(spelling), _) => label(name, spelling),
        (None, f64::INFINITY) => label(name, "+Inf"),
        (None, number) => label(name, &format!("{number:?}")),
    }
}
