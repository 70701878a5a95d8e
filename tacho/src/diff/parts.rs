//! Compares the bounds, quantiles, sums and counts of a metric's series.

use tachometer_source::PageFormat;

use super::inventory::{Metric, Part, Series, Store};
use super::report::{Findings, Verdict, label, list};
use super::unmatched::Unmatched;

/// The relative difference up to which two bounds were meant to be the same. It covers the rounding
/// of an `f32`.
const ROUNDING: f64 = 1e-7;

/// `reshaped` has the series whose labels are in both metrics, but whose parts differ.
pub(super) fn compare(
    old: &Metric<'_>,
    new: &Metric<'_>,
    reshaped: &[(&Series<'_>, &Series<'_>)],
    findings: &mut Findings,
) {
    let has_native = [old.format, new.format] == [PageFormat::Protobuf; 2];
    let mut kept = Vec::new();
    let mut parts =
        Unmatched::of_sorted(all_parts(old), all_parts(new), Part::cmp, |part, _| kept.push(part));
    // The series of a metric need not all have the same parts.
    for (before, after) in reshaped {
        let own = Unmatched::of_sorted(&before.parts, &after.parts, Ord::cmp, |_, _| {});
        parts.gone.extend(own.gone);
        parts.new.extend(own.new);
    }
    for parts in [&mut parts.gone, &mut parts.new, &mut kept] {
        parts.retain(|part| has_native || *part != Part::NativeBuckets);
        parts.sort_by(|a, b| number(*a).total_cmp(&number(*b)).then(a.cmp(b)));
        parts.dedup();
    }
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

    let spellings = [
        (Store::Verbatim, "spelled differently"),
        (Store::Respelling, "Prometheus 3 respells only a metric with a type"),
    ];
    findings.extend(spellings.into_iter().find_map(|(store, cause)| {
        Some((Verdict::Changed, format!("{cause}: {}", respelled(old, new, &kept, store)?)))
    }));
}

/// Lists those of the `kept` parts that become another series in `store`, if there are any.
fn respelled(old: &Metric<'_>, new: &Metric<'_>, kept: &[Part], store: Store) -> Option<String> {
    let changes = Vec::from_iter(kept.iter().filter_map(|&part| {
        let (before, after) =
            (old.stored_spelling(part, store)?, new.stored_spelling(part, store)?);
        let name = if matches!(part, Part::Bound(_)) { "le" } else { "quantile" };
        (before != after).then_some((name, before, after))
    }));
    (!changes.is_empty()).then(|| {
        list(&changes, |(name, before, after)| {
            format!("{} is now {}", label(name, before), label(name, after))
        })
    })
}

/// Returns the distinct parts of all series, sorted.
fn all_parts(metric: &Metric<'_>) -> Vec<Part> {
    let mut all = Vec::new();
    for alike in metric.series.chunk_by(|a, b| a.parts == b.parts) {
        all.extend(&alike[0].parts);
    }
    all.sort_unstable();
    all.dedup();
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

fn text(metric: &Metric<'_>, part: Part) -> String {
    let name = match part {
        Part::Value => return "the sample without a suffix".to_owned(),
        Part::Sum => return "_sum".to_owned(),
        Part::Count => return "_count".to_owned(),
        Part::NativeBuckets => return "native buckets".to_owned(),
        Part::Bound(_) => "le",
        Part::Quantile(_) => "quantile",
    };
    match (metric.spelling(part), number(part)) {
        (Some(spelling), _) => label(name, spelling),
        (None, f64::INFINITY) => label(name, "+Inf"),
        (None, number) => label(name, &format!("{number:?}")),
    }
}
