//! Reads a registry's tables in chunks, so that a registration waits for at most one chunk.

use super::list::List;
use super::series_labels::Labelled as _;
use super::sorted_list::Keyed as _;
use super::{RegistryInner, Series, Tables};
use crate::Definition;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

/// The maximum number of entries that are processed each time the registry is locked.
pub(super) const CHUNK_LEN: usize = 256;

/// Returns the entries of `map` whose names come after `name`, or all entries if `name` is `None`.
pub(super) fn entries_after<'a, V>(
    map: &'a BTreeMap<String, V>,
    name: Option<&str>,
) -> impl Iterator<Item = (&'a String, &'a V)> + use<'a, V> {
    map.range::<str, _>((name.map_or(Unbounded, Excluded), Unbounded))
}

/// A position among the series of one family. The series are ordered by their key, which is a hash
/// of their labels.
#[derive(Debug)]
pub(super) struct Cursor {
    definition: Arc<Definition>,
    /// The lowest key that was not visited yet.
    next_key: usize,
}

/// The result of [`Cursor::advance`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    More,
    Done,
    /// The family was removed or replaced, along with the series that were visited so far.
    Removed,
}

impl Cursor {
    /// Creates a cursor before the first series of a family. The family is identified by the
    /// address of `definition`.
    pub(super) fn new(definition: Arc<Definition>) -> Cursor {
        Cursor { definition, next_key: 0 }
    }

    /// Calls `visit` for the next chunk of series, under the registry's lock.
    pub(super) fn advance(
        &mut self,
        registry: &RegistryInner,
        mut visit: impl FnMut(&mut Series),
    ) -> Progress {
        let mut tables = registry.lock();
        let family = match tables.families.get_mut(&self.definition.name) {
            Some(family) if Arc::ptr_eq(&family.definition, &self.definition) => family,
            _ => return Progress::Removed,
        };

        // Load the labels first, so that their cache misses overlap. Those of a visit cannot, because
        // it changes reference counts.
        for series in family.series.groups_from(self.next_key).flatten().take(CHUNK_LEN) {
            std::hint::black_box(series.labels().own.is_empty());
        }
        let mut visited = 0;
        for group in family.series.groups_from(self.next_key) {
            // The cursor stores only a key, so all series with the same key must be in one chunk.
            if visited > 0 && visited + group.len() > CHUNK_LEN {
                self.next_key = group[0].key();
                return Progress::More;
            }
            visited += group.len();
            for series in group {
                visit(series);
            }
        }
        Progress::Done
    }
}

impl RegistryInner {
    /// Visits the entries that `list` has at the start of the call. `copy` receives each key and
    /// entry under the registry's lock, and `visit` receives the result outside the lock. If `copy`
    /// returns `None`, the entry is removed.
    pub(super) fn visit_in_chunks<T, C>(
        &self,
        list: fn(&mut Tables) -> &mut List<T>,
        copy: impl Fn(u64, &T) -> Option<C>,
        mut visit: impl FnMut(C),
    ) {
        let mut start = 0;
        let end = list(&mut self.lock()).next_key;
        let (mut copies, mut keys_to_remove) = (Vec::new(), Vec::new());
        while start < end {
            let mut tables = self.lock();
            let entries = &mut list(&mut tables).entries;
            let mut rest = entries.range(start..).take_while(|(key, _)| **key < end).fuse();
            for (key, entry) in rest.by_ref().take(CHUNK_LEN) {
                match copy(*key, entry) {
                    Some(copy) => copies.push(copy),
                    None => keys_to_remove.push(*key),
                }
            }
            start = rest.next().map_or(end, |(key, _)| *key);
            drop(rest);
            for key in keys_to_remove.drain(..) {
                entries.remove(&key);
            }
            drop(tables);
            for copy in copies.drain(..) {
                visit(copy);
            }
        }
    }
}
