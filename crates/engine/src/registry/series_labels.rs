//! The labels of a series in a registry, and lookups by label set.
//!
//! A registry stores the labels of each scope once. A series stores only its own labels, so series
//! that differ only in their scope can share one copy. The two parts are joined when the series is
//! listed for a snapshot.

use super::sorted_list::{Keyed, SortedList};
use foldhash::fast::RandomState;
use once_cell::sync::Lazy;
use std::hash::BuildHasher;
use tachometer_model::layout::Labels;

/// Returns a label's name and value as string slices.
pub(super) fn as_strs((name, value): &(String, String)) -> (&str, &str) {
    (name, value)
}

/// Returns a hash that does not depend on the order of `labels`.
pub(super) fn hash_labels<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> u64 {
    // First used under a registry's lock, so `fork` cannot interrupt the initialization.
    static HASHER: Lazy<RandomState> = Lazy::new(RandomState::default);
    labels.map(|label| HASHER.hash_one(label)).fold(0, u64::wrapping_add)
}

/// A label set in two parts that have no name in common. Sets are equal if they have the same
/// labels, regardless of which part holds each label.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeriesLabels<'a> {
    pub(super) scope: Option<&'a Labels>,
    pub(super) own: &'a Labels,
}

impl<'a> From<&'a Labels> for SeriesLabels<'a> {
    fn from(own: &'a Labels) -> Self {
        SeriesLabels { scope: None, own }
    }
}

impl<'a> SeriesLabels<'a> {
    pub(super) fn new(scope: &'a Labels, own: &'a Labels) -> Self {
        SeriesLabels { scope: Some(scope), own }
    }

    fn iter(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.scope.into_iter().flatten().chain(self.own).map(as_strs)
    }

    pub(super) fn len(self) -> usize {
        self.scope.map_or(0, Labels::len) + self.own.len()
    }

    /// Returns the value of the label `name`.
    pub(super) fn get(self, name: &str) -> Option<&'a str> {
        self.own.get(name).or_else(|| self.scope?.get(name))
    }

    /// Returns `true` if this set has every label of `other`.
    pub(super) fn includes(self, other: SeriesLabels<'_>) -> bool {
        other.iter().all(|(name, value)| self.get(name) == Some(value))
    }

    /// Joins the two parts.
    pub(super) fn to_labels(self) -> Labels {
        self.scope.map_or_else(|| self.own.clone(), |scope| scope.union(self.own))
    }

    /// Returns a hash of the labels, by which [`Labelled`] items are sorted. Different sets can
    /// have the same key.
    pub(super) fn key(self) -> u32 {
        // Unit tests use few bits, so that keys collide.
        let mask = if cfg!(test) { 0xFF } else { u32::MAX };
        hash_labels(self.iter()) as u32 & mask
    }
}

impl PartialEq for SeriesLabels<'_> {
    fn eq(&self, other: &Self) -> bool {
        (self.own, self.scope) == (other.own, other.scope)
            || self.len() == other.len() && self.includes(*other)
    }
}

/// An item whose key is the [key of its labels](SeriesLabels::key).
pub(super) trait Labelled: Keyed {
    fn labels(&self) -> SeriesLabels<'_>;
}

impl<T: Labelled> SortedList<T> {
    pub(super) fn get(&self, labels: SeriesLabels<'_>) -> Option<&T> {
        self.with_key(labels.key() as usize).iter().find(|item| item.labels() == labels)
    }

    pub(super) fn get_mut(&mut self, labels: SeriesLabels<'_>) -> Option<&mut T> {
        self.with_key_mut(labels.key() as usize).iter_mut().find(|item| item.labels() == labels)
    }

    pub(super) fn take(&mut self, labels: SeriesLabels<'_>) -> Option<T> {
        self.remove(labels.key() as usize, |item| item.labels() == labels)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn equality_and_keys_do_not_depend_on_how_a_set_is_divided(
            sets in prop::array::uniform2(prop::collection::btree_map("[abc]", ("[xy]", any::<bool>()), 0..4)),
        ) {
            // Each label has a name, a value, and a flag that assigns it to the scope's part.
            let [a, b] = sets.map(|set| [true, false].map(|is_scope| {
                let part = set.iter().filter(|(_, (_, in_scope))| *in_scope == is_scope);
                part.map(|(name, (value, _))| (name.clone(), value.clone())).collect::<Labels>()
            }));
            let [a, b] = [&a, &b].map(|[scope, own]| SeriesLabels::new(scope, own));
            let joined = a.to_labels();
            prop_assert_eq!(a == b, joined == b.to_labels());
            let joined = SeriesLabels::from(&joined);
            prop_assert_eq!((joined, joined.key()), (a, a.key()));
        }
    }
}
