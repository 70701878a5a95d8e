//! Compares the labels of a metric's series.
//!
//! A series that is gone is reported by its simplest cause: a label, else a value, else by itself.

use super::inventory::{Metric, Series};
use super::renames::letters;
use super::report::{Findings, Verdict, counted, label, list};
use super::unmatched::Unmatched;

/// The name and value of a label.
type Pair<'a> = (&'a str, &'a str);

/// All pairs of one label, sorted. There is at least one.
type Label<'a> = &'a [Pair<'a>];

/// Explains why `series`, which are sorted, are in only one of `old` and `new`.
pub(super) fn compare(
    old: &Metric<'_>,
    new: &Metric<'_>,
    series: Unmatched<&Series<'_>>,
    findings: &mut Findings,
) {
    if series.is_empty() {
        return;
    }
    let (old_pairs, new_pairs) = (pairs(old), pairs(new));
    let mut of_values = Findings::new();
    let labels = Unmatched::of_sorted(
        old_pairs.chunk_by(|a, b| a.0 == b.0),
        new_pairs.chunk_by(|a, b| a.0 == b.0),
        |a, b| name(a).cmp(name(b)),
        |before, after| compare_values(before, after, &mut of_values),
    );
    // No series can match if each of the others has a label that none of these has.
    let are_gone_explained = labels.new.iter().any(|label| all_have(new, label));
    let are_new_explained = labels.gone.iter().any(|label| all_have(old, label));
    compare_names(labels, new, findings);
    findings.append(&mut of_values);
    if !are_gone_explained {
        list_series(Verdict::Gone, series.gone, &new_pairs, findings);
    }
    if !are_new_explained {
        list_series(Verdict::New, series.new, &old_pairs, findings);
    }
}

/// Lists those of `series` that are another combination of the `known` pairs.
fn list_series(
    verdict: Verdict,
    mut series: Vec<&Series<'_>>,
    known: &[Pair<'_>],
    findings: &mut Findings,
) {
    let is_known = |(name, value): &(String, String)| known.binary_search(&(name, value)).is_ok();
    series.retain(|series| series.labels.iter().all(is_known));
    if !series.is_empty() {
        let count = counted(series.len(), "series", "series");
        findings.push((verdict, format!("{count}: {}", list(&series, |it| selector(it)))));
    }
}

fn compare_names(mut labels: Unmatched<Label<'_>>, new: &Metric<'_>, findings: &mut Findings) {
    let by_name = |label: Label<'_>| letters(name(label));
    let mut renames = labels.take_pairs(by_name, by_name);
    let by_values = |label: Label<'_>| {
        let mut values = Vec::from_iter(label.iter().map(|(_, value)| letters(value)));
        values.sort_unstable();
        Some(values)
    };
    renames.extend(labels.take_pairs(by_values, by_values));
    for (before, after) in renames {
        let text = format!("the label {} was probably renamed to {}", name(before), name(after));
        findings.push((Verdict::Changed, text));
        compare_values(before, after, findings);
    }
    for label in labels.gone {
        findings.push((Verdict::Gone, format!("the label {}", name(label))));
    }
    for label in labels.new {
        findings.push(if all_have(new, label) {
            (Verdict::Changed, format!("each series has the new label {}", name(label)))
        } else {
            (Verdict::New, format!("the label {}, on some series", name(label)))
        });
    }
}

fn compare_values(old: Label<'_>, new: Label<'_>, findings: &mut Findings) {
    let name = name(new);
    let mut values = Unmatched::of_sorted(old, new, |a, b| a.1.cmp(b.1), |_, _| {});
    // A hyphen before a number is its sign.
    let key = |(_, value): &Pair<'_>| letters(value).filter(|_| value.parse::<f64>().is_err());
    let renames = values.take_pairs(key, key);
    if !renames.is_empty() {
        let text = list(&renames, |(old, new)| {
            format!("{} is now {}", label(name, old.1), label(name, new.1))
        });
        findings.push((Verdict::Changed, text));
    }
    for (verdict, values) in [(Verdict::Gone, values.gone), (Verdict::New, values.new)] {
        if !values.is_empty() {
            findings.push((verdict, list(&values, |(_, value)| label(name, value))));
        }
    }
}

/// Returns the distinct pairs of all series, sorted.
fn pairs<'a>(metric: &'a Metric<'_>) -> Vec<Pair<'a>> {
    let mut pairs = Vec::new();
    let mut previous: &[(String, String)] = &[];
    for series in &metric.series {
        // Neighbours share most of their labels, which need not be sorted again.
        for (index, pair) in series.labels.iter().enumerate() {
            if previous.get(index) != Some(pair) {
                pairs.push((pair.0.as_str(), pair.1.as_str()));
            }
        }
        previous = &series.labels;
    }
    pairs.sort_unstable();
    pairs.dedup();
    pairs
}

fn name(label: Label<'_>) -> &str {
    label[0].0
}

fn all_have(metric: &Metric<'_>, label: Label<'_>) -> bool {
    let order = |(other, _): &(String, String)| other.as_str().cmp(name(label));
    metric.series.iter().all(|series| series.labels.binary_search_by(order).is_ok())
}

fn selector(series: &Series<'_>) -> String {
    let labels = Vec::from_iter(series.labels.iter().map(|(name, value)| label(name, value)));
    format!("{{{}}}", labels.join(","))
}
