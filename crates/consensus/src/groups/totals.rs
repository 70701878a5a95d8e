//! The result of scanning a node's groups: how many are in each condition, and which are the best
//! candidates for series of their own, as examples of each class of trouble.

use super::group::Group;
use super::nodes::NodeNumber;
use super::trouble::{Class, Conditions, MAX_WITH_SPARE_EXAMPLES};
use std::cmp::Reverse;
use std::sync::Arc;

/// The numbers of groups that concern one node.
#[derive(Clone, Copy, Default)]
pub(super) struct NodeCounts {
    /// `own` counts the groups in which this node ID is the local replica's. `listed` counts those
    /// in which it is another member's.
    pub own: u32,
    pub listed: u32,
    /// The groups that it leads and follows, if it is the local node.
    pub led: u32,
    pub followed: u32,
    /// The values of the gauges of the same names in `RaftGroupsMetrics`.
    pub expected: u32,
    pub served: u32,
    pub awaiting: u32,
}

/// Orders the troubled groups that compete for series of their own. Lower is better: a higher
/// severity wins, and then the lower hash of the group's name.
pub(super) type Rank = (Reverse<u32>, u64);

type Examples = Vec<(Rank, Arc<Group>)>;

#[derive(Default)]
pub(super) struct ScanTotals {
    /// The number of rows with each combination of conditions. Few combinations occur at once.
    combinations: Vec<(Conditions, u32)>,
    pub nodes: Vec<NodeCounts>,
    /// The number of groups in which this node votes, by their number of voters.
    pub by_voters: Vec<u32>,
    /// The number of voters in the smallest group in which this node votes, even if its replica has
    /// stopped.
    pub fewest_voters: Option<u32>,
    pub commit_indexes: f64,
    classes: Vec<(Class, Examples)>,
}

#[inline]
fn at<T: Clone + Default>(counts: &mut Vec<T>, index: usize) -> &mut T {
    if index >= counts.len() {
        counts.resize(index + 1, T::default());
    }
    &mut counts[index]
}

#[inline]
fn entry<K: PartialEq, V: Default>(entries: &mut Vec<(K, V)>, key: K) -> &mut V {
    let position = entries.iter().position(|(known, _)| *known == key).unwrap_or_else(|| {
        entries.push((key, V::default()));
        entries.len() - 1
    });
    &mut entries[position].1
}

impl ScanTotals {
    #[inline]
    pub fn node(&mut self, node: NodeNumber) -> &mut NodeCounts {
        at(&mut self.nodes, node as usize)
    }

    #[inline]
    pub fn with_voters(&mut self, voters: usize) -> &mut u32 {
        at(&mut self.by_voters, voters)
    }

    #[inline]
    pub fn lower_fewest_voters(&mut self, voters: u32) {
        if voters > 0 && self.fewest_voters.is_none_or(|fewest| voters < fewest) {
            self.fewest_voters = Some(voters);
        }
    }

    #[inline]
    pub fn with_conditions(&mut self, conditions: Conditions) -> &mut u32 {
        entry(&mut self.combinations, conditions)
    }

    /// Returns the number of rows whose conditions satisfy `holds`.
    pub fn count(&self, holds: impl Fn(Conditions) -> bool) -> u32 {
        self.combinations.iter().filter(|(it, _)| holds(*it)).map(|(_, count)| count).sum()
    }

    #[inline]
    pub fn offer(&mut self, class: Class, rank: Rank, group: &Arc<Group>) {
        let examples = entry(&mut self.classes, class);
        let (_, most) = class.subject.examples();
        if examples.get(most - 1).is_none_or(|(last, _)| rank < *last) {
            let position = examples.partition_point(|(other, _)| *other <= rank);
            examples.insert(position, (rank, group.clone()));
            examples.truncate(most);
        }
    }

    pub fn add(&mut self, other: &ScanTotals) {
        for (conditions, count) in &other.combinations {
            *self.with_conditions(*conditions) += count;
        }
        for (node, counts) in (0..).zip(&other.nodes) {
            let sum = self.node(node);
            sum.own += counts.own;
            sum.listed += counts.listed;
            sum.led += counts.led;
            sum.followed += counts.followed;
            sum.expected += counts.expected;
            sum.served += counts.served;
            sum.awaiting += counts.awaiting;
        }
        for (voters, count) in other.by_voters.iter().enumerate() {
            *self.with_voters(voters) += count;
        }
        if let Some(voters) = other.fewest_voters {
            self.lower_fewest_voters(voters);
        }
        self.commit_indexes += other.commit_indexes;
        for (class, examples) in &other.classes {
            for (rank, group) in examples {
                self.offer(*class, *rank, group);
            }
        }
    }

    /// Returns the groups that should get series of their own, the most urgent first. Every class
    /// of trouble gets its first example before any gets its second. The spare examples, which a
    /// class gets only if there is room, come last.
    pub fn examples(&mut self) -> Vec<(Class, Arc<Group>)> {
        self.classes.sort_by_key(|(class, _)| *class);
        let mut all = Vec::new();
        let mut spare = Vec::new();
        for nth in 0..MAX_WITH_SPARE_EXAMPLES {
            for (class, examples) in &self.classes {
                let (least, _) = class.subject.examples();
                let list = if nth < least { &mut all } else { &mut spare };
                list.extend(examples.get(nth).map(|(_, group)| (*class, group.clone())));
            }
        }
        spare.truncate(MAX_WITH_SPARE_EXAMPLES.saturating_sub(all.len()));
        all.extend(spare);
        all
    }
}
