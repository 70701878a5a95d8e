//! Narrows the series of one metric to those that can satisfy a selector, by binary search.
//!
//! An alert's template may select a few series for each of thousands of alerts, which would take
//! quadratic time if each selection read all series of the metric.

use tachometer_query::{Labels, MatchOp, Matcher};

/// For a label without an equality matcher, the maximum number of values that are searched
/// separately.
const MAX_RUNS: usize = 16;

/// Whether all label sets have the same names.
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
        let found = matchers.iter().find(|it| it.op() == MatchOp::Equal && it.name() == name);
        found.map(|matcher| matcher.value())
    };
    let labels = all.first().into_iter().flat_map(|first| first.as_ref().iter());
    let mut values: Vec<_> = labels.map(required).collect();
    while values.pop_if(|last| last.is_none()).is_some() {}
    let mut parts = Vec::new();
    search(all, &values, 0, &mut parts);
    parts
}

/// Searches label sets that agree in their first `at` labels.
fn search<'a, T: AsRef<Labels>>(
    mut all: &'a [T],
    values: &[Option<&str>],
    at: usize,
    parts: &mut Vec<&'a [T]>,
) {
    fn value<T: AsRef<Labels>>(labels: &T, at: usize) -> &str {
        labels.as_ref().iter().nth(at).map_or("", |(_, value)| value)
    }
    match values.get(at) {
        None => parts.push(all),
        Some(&Some(required)) => {
            let start = all.partition_point(|it| value(it, at) < required);
            let end = all.partition_point(|it| value(it, at) <= required);
            search(&all[start..end], values, at + 1, parts);
        }
        Some(None) => {
            for _ in 0..MAX_RUNS {
                let Some(first) = all.first() else { return };
                let (run, rest) =
                    all.split_at(all.partition_point(|it| value(it, at) == value(first, at)));
                search(run, values, at + 1, parts);
                all = rest;
            }
            parts.push(all);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_what_a_scan_finds_and_little_else() {
        let labels = |n: usize| {
            let values = [n % 3, n / 3 % 40, n / 120].map(|value| value.to_string());
            Box::new(Labels::new(["a", "b", "c"].into_iter().zip(values)))
        };
        let mut all: Vec<_> = (0..600).map(labels).collect();
        all.sort();
        assert!(is_uniform(&all) && !is_uniform(&[labels(0), Box::new(Labels::empty())]));
        let cases: [(&[(&str, &str)], usize); 7] = [
            (&[], 600),
            (&[("a", "1"), ("b", "30")], 5),
            (&[("b", "7")], 15),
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
                Vec::from_iter(list.iter().filter(|it| matchers.iter().all(|one| one.matches(it))))
            });
            assert_eq!(found, all, "{pairs:?}");
        }
    }
}
