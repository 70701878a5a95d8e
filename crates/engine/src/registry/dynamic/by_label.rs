//! Finds the members of a family that have one label value, for
//! [`forget`](super::DynamicFamily::forget), without visiting the others.
//!
//! A family's only label is its key. Any other is indexed from the first search for it in a large
//! family, so other families pay nothing.

use super::{DynamicFamily, Member, MemberList, MemberState, hash_of};
use foldhash::fast::RandomState;
use std::collections::BTreeMap;
use std::hash::BuildHasher as _;
use std::sync::Arc;

/// A family with up to this many members is searched without an index.
const MAX_UNINDEXED_MEMBERS: usize = 32;

#[derive(Debug, Default)]
pub(super) struct LabelIndex {
    labels: Vec<String>,
    /// Each member once for each of `labels`, by the hash of its label and by its slot.
    members: BTreeMap<(u64, usize), Arc<Member>>,
    hasher: RandomState,
}

impl LabelIndex {
    fn key(&self, label: &str, entry: &MemberState) -> (u64, usize) {
        (self.hasher.hash_one((label, entry.label(label))), entry.guard.slot())
    }

    pub(super) fn insert(&mut self, entry: &MemberState) {
        for label in &self.labels {
            self.members.insert(self.key(label, entry), entry.member.clone());
        }
    }

    pub(super) fn remove(&mut self, entry: &MemberState) {
        for label in &self.labels {
            self.members.remove(&self.key(label, entry));
        }
    }
}

impl MemberState {
    /// Returns the value of the label `name`, which is empty if the series lacks it.
    fn label(&self, name: &str) -> &str {
        self.guard.series().1.get(name).unwrap_or_default()
    }
}

impl DynamicFamily {
    /// Returns the positions of the members whose `label`, which is one of the family's, has `value`.
    pub(super) fn positions_with(
        &self,
        members: &mut MemberList,
        label: &str,
        value: &str,
    ) -> Vec<usize> {
        if self.config.label_names.len() > 1 || self.has_digests() {
            return members.search(label, value);
        }
        let key = Vec::from_iter(self.encoding(0).parse(value));
        let member = self.find(hash_of(&key), &key);
        Vec::from_iter(member.map(|member| member.position.get()))
    }
}

impl MemberList {
    fn search(&mut self, label: &str, value: &str) -> Vec<usize> {
        let is_match = |position: &usize| self.states[*position].label(label) == value;
        if self.states.len() <= MAX_UNINDEXED_MEMBERS {
            return (0..self.states.len()).filter(is_match).collect();
        }
        let index = self.by_label.get_or_insert_default();
        if !index.labels.iter().any(|indexed| indexed == label) {
            index.labels.push(label.to_owned());
            self.states.iter().for_each(|entry| index.insert(entry));
        }
        let hash = index.hasher.hash_one((label, value));
        let candidates = index.members.range((hash, 0)..=(hash, usize::MAX));
        candidates.map(|(_, member)| member.position.get()).filter(is_match).collect()
    }
}
