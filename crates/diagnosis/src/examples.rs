//! Chooses the groups to diagnose when many have alerts, so that a fault that hits many groups
//! costs little more to diagnose than a fault in one.
//!
//! Groups are *alike* if they have the same alerts, from the same nodes and about the same peers. A
//! few examples of each set of alike groups are diagnosed. If those agree, the others get their
//! diagnosis. A group with a second fault has another alert, and so is its own example.

use foldhash::fast::RandomState;
use std::collections::HashMap;
use tachometer_query::{Labels, SharedLabel};

/// If at most this many groups have alerts, all of them are diagnosed.
const FEW_GROUPS: usize = 24;
/// The number of examples of each set of alike groups.
const EXAMPLES: usize = 3;

/// Where an alert stands among the alerts of many groups: which others correspond to it, and
/// whether its group is one of the examples that are diagnosed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AlertClass {
    /// A key that is equal for the corresponding alerts of groups that are alike.
    pub kind: (usize, u64),
    pub is_example: bool,
}

/// Returns the class of each of the `alerts`, or `None` if few groups have alerts. The label
/// `divider` tells their groups apart. A group for which `is_selected` holds is preferred as an
/// example, because the queries are already bound to its series.
pub(crate) fn classify(
    alerts: &[&Labels],
    divider: &str,
    is_selected: impl Fn(&str) -> bool,
) -> Option<Vec<AlertClass>> {
    let mut numbers = HashMap::with_capacity_and_hasher(alerts.len(), RandomState::default());
    let mut groups: Vec<(&str, Vec<u64>)> = Vec::new();
    let of_alerts = Vec::from_iter(alerts.iter().map(|alert| {
        let (name, kind) =
            (alert.get(divider).unwrap_or_default(), SharedLabel::hash_without(alert, divider));
        let number = *numbers.entry(name).or_insert_with(|| {
            groups.push((name, Vec::new()));
            groups.len() - 1
        });
        if let Err(position) = groups[number].1.binary_search(&kind) {
            groups[number].1.insert(position, kind);
        }
        (number, kind)
    }));
    if groups.len() <= FEW_GROUPS {
        return None;
    }

    let (preferred, others): (Vec<_>, Vec<_>) =
        (0..groups.len()).partition(|it| is_selected(groups[*it].0));
    // For each set of alike groups, `sets` holds its first group and the number of its groups so
    // far.
    let mut sets = HashMap::with_hasher(RandomState::default());
    let mut of_groups = vec![(0, false); groups.len()];
    for number in preferred.into_iter().chain(others) {
        let (first, count) = sets.entry(&groups[number].1).or_insert((number, 0));
        *count += 1;
        of_groups[number] = (*first, *count <= EXAMPLES);
    }
    let class = |(number, kind): (usize, u64)| {
        let (first, is_example) = of_groups[number];
        AlertClass { kind: (first, kind), is_example }
    };
    Some(of_alerts.into_iter().map(class).collect())
}
