//! Finds series by their keys. The index holds only IDs, and looks up each ID's key in the store's
//! table of series.

use crate::store::compaction::Renumbering;
use crate::store::series::{Key, Series};
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use std::hash::BuildHasher;

#[derive(Debug, Default)]
pub(super) struct Index {
    ids: HashTable<u32>,
    hasher: RandomState,
}

fn key_of(all_series: &[Option<Series>], id: u32) -> Option<&Key> {
    all_series[id as usize].as_ref().map(|series| &series.key)
}

impl Index {
    /// The memory per series, in bytes. An entry takes five bytes (the ID and a control byte), and
    /// a table that has just grown is only 7/16 full: 5 × 16 / 7 rounds up to 12.
    pub(super) const BYTES: usize = 12;

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }

    pub(super) fn find(&self, key: &Key, all_series: &[Option<Series>]) -> Option<u32> {
        let hash = self.hasher.hash_one(key);
        self.ids.find(hash, |&id| key_of(all_series, id) == Some(key)).copied()
    }

    /// Iterates over the series with the name and the labels of `key`, whatever their definition.
    pub(super) fn versions<'a>(
        &'a self,
        key: &'a Key,
        all_series: &'a [Option<Series>],
    ) -> impl Iterator<Item = &'a Series> {
        // The hash of a key covers only its name and labels.
        let ids = self.ids.iter_hash(self.hasher.hash_one(key));
        ids.filter_map(|&id| all_series[id as usize].as_ref()).filter(|series| {
            series.key.definition.name == key.definition.name && series.key.labels == key.labels
        })
    }

    /// Makes space for `additional` series. Growing the table hashes all keys again.
    pub(super) fn reserve(&mut self, additional: usize, all_series: &[Option<Series>]) {
        let hash = |&id: &u32| key_of(all_series, id).map_or(0, |key| self.hasher.hash_one(key));
        self.ids.reserve(additional, hash);
    }

    /// Adds a series. No series in `all_series` may have the same key.
    pub(super) fn insert(&mut self, series: &Series, all_series: &[Option<Series>]) {
        let hash = |&id: &u32| key_of(all_series, id).map_or(0, |key| self.hasher.hash_one(key));
        self.ids.insert_unique(self.hasher.hash_one(&series.key), series.id, hash);
    }

    /// Updates the IDs, and frees the unused space. `all_series` is indexed by the new IDs.
    pub(super) fn renumber(&mut self, renumbering: &Renumbering, all_series: &[Option<Series>]) {
        self.ids.iter_mut().for_each(|id| renumbering.update(id));
        let hash = |&id: &u32| key_of(all_series, id).map_or(0, |key| self.hasher.hash_one(key));
        self.ids.shrink_to_fit(hash);
    }

    pub(super) fn remove(&mut self, series: &Series) {
        let hash = self.hasher.hash_one(&series.key);
        if let Ok(entry) = self.ids.find_entry(hash, |&id| id == series.id) {
            entry.remove();
        }
    }
}
