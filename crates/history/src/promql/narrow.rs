//! Narrows the series of one metric to those that can satisfy a selector, by binary search.
//!
//! An alert's template may select a few series for each of thousands of alerts, which would take
//! quadratic time if each selection read all series of the metric.

use tachometer_query::bound::listed_values;
use tachometer_query::{Labels, Matcher};

/// If no matcher lists a label's values, the label sets are split into runs with the same value of
/// that label. At most this many runs are narrowed by the later labels. All label sets in the
/// remaining runs count as candidates.
const MAX_RUNS: usize = 16;

/// Whether all label sets have the same label names.
pub(super) fn is_uniform<T: AsRef<Labels>>(all: &[T]) -> bool {
    fn names(labels: &Labels) -> impl Iterator<Item = &str> {
        labels.iter().map(|(name, _)| name)
    }
    all.windows(2).all(|pair| names(pair[0].as_ref()).eq(names(pair[1].as_ref())))
}

/// Returns subslices of `all`, in order, that include every label set that satisfies `matchers`.
/// `all` must be sorted and [uniform](is_uniform).
pub(super) fn narrow<'a, T: AsRef<Labels>>(all: &'a [T], matchers: &[&Matcher]) -> Vec<&'a [T]> {
    let required = |(name, _): (&str, &str)| {
        matchers
            .iter()
            .filter(|matcher| matcher.name() == name)
            .find_map(|matcher| listed_values(matcher))
    };
    let labels = all.first().into_iter().flat_map(|first| first.as_ref().iter());
    let mut values: Vec<_> = labels.map(required).collect();
    // The labels after the last one with listed values cannot narrow the search.
    while values.pop_if(|last| last.is_none()).is_some() {}
    let mut parts = Vec::new();
    search(all, &values, 0, &mut parts);
    parts
}

/// Searches label sets that agree in their first `depth` labels, and adds the candidates to
/// `parts`. `values` holds the allowed values of each label by position, or `None` if any value is
/// allowed.
fn search<'a, T: AsRef<Labels>>(
    mut all: &'a [T],
    values: &[Option<&[String]>],
    depth: usize,
    parts: &mut Vec<&'a [T]>,
) {
    fn value<T: AsRef<Labels>>(labels: &T, depth: usize) -> &str {
        labels.as_ref().iter().nth(depth).map_or("", |(_, value)| value)
    }
    match values.get(depth) {
        None => parts.push(all),
        Some(&Some(allowed)) => {
            for required in allowed.iter().map(String::as_str) {
                let start = all.partition_point(|item| value(item, depth) < required);
                let end = all.partition_point(|item| value(item, depth) <= required);
                search(&all[start..end], values, depth + 1, parts);
                all = &all[end..];
            }
        }
        Some(None) => {
            for _ in 0..MAX_RUNS {
                let Some(first) = all.first() else { return };
                let len = all.partition_point(|item| value(item, depth) == value(first, depth));
                let (run, rest) = all.split_at(len);
                search(run, values, depth + 1, parts);
                all = rest;
            }
            parts.push(all);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_query::MatchOp;

    #[test]
    fn narrowing_keeps_every_match_and_few_other_candidates() {
        // All 600 combinations of 3 values of `a`, 40 values of `b` and 5 values of `c`.
        let labels = |n: usize| {
            let values = [n % 3, n / 3 % 40, n / 120].map(|value| value.to_string());
            Box::new(Labels::new(["a", "b", "c"].into_iter().zip(values)))
        };
        let mut all: Vec<_> = (0..600).map(labels).collect();
        all.sort();
        assert!(is_uniform(&all) && !is_uniform(&[labels(0), Box::new(Labels::empty())]));
        // The equality matchers, and the expected number of candidates.
        let cases: [(&[(&str, &str)], usize); 7] = [
            (&[], 600),
            (&[("a", "1"), ("b", "30")], 5),
            (&[("b", "7")], 15),
            // The first `MAX_RUNS` values of `b` are narrowed to one set. The other 24 keep all 5.
            (&[("a", "2"), ("c", "4")], 16 + 24 * 5),
            (&[("a", "9")], 0),
            (&[("a", "")], 0),
            (&[("d", "")], 600),
        ];
        for (pairs, candidates) in cases {
            let equal = |(name, value): &(&str, &str)| Matcher::new(name, MatchOp::Equal, value);
            let matchers: Vec<_> = pairs.iter().map(equal).map(Result::unwrap).collect();
            let found = narrow(&all, &Vec::from_iter(&matchers)).concat();
            assert_eq!(found.len(), candidates, "{pairs:?}");
            let [found, all] = [&found, &all].map(|list| {
                Vec::from_iter(
                    list.iter().filter(|item| matchers.iter().all(|matcher| matcher.matches(item))),
                )
            });
            assert_eq!(found, all, "{pairs:?}");
        }
    }
}
