//! Divides the rules of a group into parts that are small enough for every server.
//!
//! A server evaluates the rules of one group in order, but its groups at unrelated times. A rule
//! that read a series from another part would therefore see it up to an interval late. So rules that
//! are linked by what they read stay in one part, in their order.

use super::file::Rule;
use super::sampling::visit;
use tachometer_query::METRIC_NAME;
use tachometer_query::syntax::{Inspect as _, Node};

/// The most rules in a part. Mimir and Grafana Cloud refuse a larger group by default.
const MAX_RULES: usize = 20;

/// Returns the parts of `rules`. There is at least one.
///
/// Linked rules are separated only if they alone exceed the limit.
pub(super) fn divide(rules: &[Rule]) -> Vec<Vec<&Rule>> {
    if rules.len() <= MAX_RULES {
        return vec![rules.iter().collect()];
    }
    let mut parts: Vec<Vec<usize>> = Vec::new();
    for set in linked_sets(rules) {
        for piece in set.chunks(MAX_RULES) {
            match parts.iter_mut().find(|part| part.len() + piece.len() <= MAX_RULES) {
                Some(part) => part.extend(piece),
                None => parts.push(piece.to_vec()),
            }
        }
    }
    let in_order = |mut part: Vec<usize>| {
        part.sort_unstable();
        part.into_iter().map(|index| &rules[index]).collect()
    };
    parts.into_iter().map(in_order).collect()
}

/// Returns the ascending indexes of each set of rules that read each other, directly or not.
fn linked_sets(rules: &[Rule]) -> Vec<Vec<usize>> {
    // The set of each rule, named after its first member.
    let mut sets = Vec::from_iter(0..rules.len());
    for (reader, rule) in rules.iter().enumerate() {
        for source in sources(rule, rules) {
            let (kept, joined) = (sets[reader].min(sets[source]), sets[reader].max(sets[source]));
            sets.iter_mut().filter(|set| **set == joined).for_each(|set| *set = kept);
        }
    }
    let mut members = vec![Vec::new(); rules.len()];
    for (index, set) in sets.into_iter().enumerate() {
        members[set].push(index);
    }
    members.retain(|set| !set.is_empty());
    members
}

/// Returns the indexes of those `rules` whose series or alerts `reader` selects by name.
fn sources(reader: &Rule, rules: &[Rule]) -> Vec<usize> {
    let mut sources = Vec::new();
    visit(&mut reader.query.root().clone(), &mut |node| {
        let (Node::Selector(selector) | Node::Matrix(selector, _)) = node else { return };
        for matcher in selector.alternatives().flatten() {
            sources.extend((0..rules.len()).filter(|&index| {
                let label = if rules[index].is_alert { "alertname" } else { METRIC_NAME };
                matcher.name() == label && matcher.matches_value(&rules[index].name)
            }));
        }
    });
    sources
}
