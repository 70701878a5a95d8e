//! Compares the labels of a metric's series.
//!
//! A series that is gone is reported by its simplest cause: a label, else a value, else by itself.

use std::collections::{BTreeMap, HashSet};

use super::inventory::{Labels, Metric};
use super::renames::{Unmatched, letters};
use super::report::{Findings, Verdict, counted, label, list};

/// The values of each label.
type Values<'a> = BTreeMap<&'a str, HashSet<&'a str>>;

pub(super) fn compare(old: &Metric, new: &Metric, findings: &mut Findings) {
    let (gone_series, new_series) = (series_only_in(old, new), series_only_in(new, old));
    if gone_series.is_empty() && new_series.is_empty() {
        return;
    }
    let (old_values, new_values) = (values(old), values(new));
    compare_names(&old_values, &new_values, new, findings);
    for (name, values) in &old_values {
        if let Some(others) = new_values.get(name) {
            compare_values(name, values, others, findings);
        }
    }
    for (verdict, series, own_values, other, other_values) in [
        (Verdict::Gone, gone_series, &old_values, new, &new_values),
        (Verdict::New, new_series, &new_values, old, &old_values),
    ] {
        // No series can match if each of the others has a label that none of these has.
        if other_values.keys().any(|name| !own_values.contains_key(name) && all_have(other, name)) {
            continue;
        }
        let is_known = |(name, value): &(String, String)| {
            other_values.get(&**name).is_some_and(|values| values.contains(&**value))
        };
        let mut series = Vec::from_iter(series.into_iter().filter(|it| it.iter().all(is_known)));
        if !series.is_empty() {
            series.sort_unstable();
            let count = counted(series.len(), "series", "series");
            findings.push((verdict, format!("{count}: {}", list(&series, |it| selector(it)))));
        }
    }
}

fn compare_names(old: &Values<'_>, new: &Values<'_>, metric: &Metric, findings: &mut Findings) {
    let mut names = Unmatched {
        gone: Vec::from_iter(old.keys().copied().filter(|name| !new.contains_key(name))),
        new: Vec::from_iter(new.keys().copied().filter(|name| !old.contains_key(name))),
    };
    let mut renames = names.take_pairs(|name| letters(name), |name| letters(name));
    let alike = |values: &HashSet<&str>| {
        let mut values = Vec::from_iter(values.iter().map(|value| letters(value)));
        values.sort_unstable();
        Some(values)
    };
    renames.extend(names.take_pairs(|name| alike(&old[name]), |name| alike(&new[name])));
    for (before, after) in renames {
        let text = format!("the label {before} was probably renamed to {after}");
        findings.push((Verdict::Changed, text));
        compare_values(after, &old[before], &new[after], findings);
    }
    for name in names.gone {
        findings.push((Verdict::Gone, format!("the label {name}")));
    }
    for name in names.new {
        findings.push(if all_have(metric, name) {
            (Verdict::Changed, format!("each series has the new label {name}"))
        } else {
            (Verdict::New, format!("the label {name}, on some series"))
        });
    }
}

fn compare_values(name: &str, old: &HashSet<&str>, new: &HashSet<&str>, findings: &mut Findings) {
    let mut values = Unmatched {
        gone: Vec::from_iter(old.difference(new).copied()),
        new: Vec::from_iter(new.difference(old).copied()),
    };
    values.gone.sort_unstable();
    values.new.sort_unstable();
    // A hyphen before a number is its sign.
    let key = |value: &&str| letters(value).filter(|_| value.parse::<f64>().is_err());
    let renames = values.take_pairs(key, key);
    if !renames.is_empty() {
        let text =
            |(old, new): &(&str, &str)| format!("{} is now {}", label(name, old), label(name, new));
        findings.push((Verdict::Changed, list(&renames, text)));
    }
    for (verdict, values) in [(Verdict::Gone, values.gone), (Verdict::New, values.new)] {
        if !values.is_empty() {
            findings.push((verdict, list(&values, |value| label(name, value))));
        }
    }
}

fn series_only_in<'a>(metric: &'a Metric, other: &Metric) -> Vec<&'a Labels> {
    metric.series.keys().filter(|labels| !other.series.contains_key(*labels)).collect()
}

fn values(metric: &Metric) -> Values<'_> {
    let mut values = Values::new();
    for (name, value) in metric.series.keys().flatten() {
        values.entry(name).or_default().insert(value);
    }
    values
}

fn all_have(metric: &Metric, name: &str) -> bool {
    metric.series.keys().all(|labels| labels.binary_search_by(|it| (*it.0).cmp(name)).is_ok())
}

fn selector(labels: &Labels) -> String {
    let labels = Vec::from_iter(labels.iter().map(|(name, value)| label(name, value)));
    format!("{{{}}}", labels.join(","))
}
