//! The series of one family in a layout.

use super::SeriesLayout;
use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::Index;
use std::sync::Arc;

/// The maximum number of items in a chunk. It is small in tests, so that short lists span several
/// branches.
const MAX_CHUNK_LEN: usize = if cfg!(test) { 4 } else { 64 };

/// A list of series, sorted by their labels.
///
/// The list is a tree of three levels: the root holds branches, a branch holds leaves, and a leaf
/// holds series. An edited copy shares the unchanged parts with the original.
#[derive(Clone, Debug, Default)]
pub struct SeriesList {
    branches: Vec<Branch>,
    len: usize,
}

/// A non-empty run of adjacent series, or of adjacent chunks.
#[derive(Clone, Debug)]
struct Chunk<T> {
    /// The number of series that precede this chunk in its parent.
    start: u32,
    /// The number of series in this chunk.
    len: u32,
    items: Arc<[T]>,
}

type Leaf = Chunk<SeriesLayout>;
type Branch = Chunk<Leaf>;

/// The edits that have not been applied yet, in ascending order of their indices.
struct Edits<'a> {
    removed: Peekable<std::slice::Iter<'a, usize>>,
    /// The new series, each with the index of the existing series that it will precede.
    added: Peekable<std::vec::IntoIter<(usize, SeriesLayout)>>,
}

/// An element of a chunk: a series or a smaller chunk.
trait Item: Clone {
    /// Assigns `items` their offsets within their parent, and returns their total number of series.
    fn assign_offsets(items: &mut [Self]) -> usize;

    /// Applies `edits` to a copy of `items`, and appends the result to `out`. `start` is the index
    /// of the first series of `items` in the whole list.
    fn edit(items: &[Self], start: usize, edits: &mut Edits<'_>, out: &mut Vec<Self>);
}

impl Item for SeriesLayout {
    fn assign_offsets(series: &mut [Self]) -> usize {
        series.len()
    }

    fn edit(series: &[Self], start: usize, edits: &mut Edits<'_>, out: &mut Vec<Self>) {
        out.reserve(series.len() + 1);
        // The final `None` lets series be added after the last one.
        for (index, item) in (start..).zip(series.iter().map(Some).chain([None])) {
            while let Some((_, added)) = edits.added.next_if(|(before, _)| *before == index) {
                out.push(added);
            }
            if let Some(item) = item
                && edits.removed.next_if_eq(&&index).is_none()
            {
                out.push(item.clone());
            }
        }
    }
}

impl<T: Item> Item for Chunk<T> {
    fn assign_offsets(chunks: &mut [Self]) -> usize {
        let mut len = 0;
        for chunk in chunks {
            chunk.start = len as u32;
            len += chunk.len as usize;
        }
        len
    }

    fn edit(chunks: &[Self], start: usize, edits: &mut Edits<'_>, out: &mut Vec<Self>) {
        out.reserve(chunks.len() + 1);
        // The items that were copied from changed chunks and are not yet in `out`.
        let mut copied = Vec::new();
        for chunk in chunks {
            let start = start + chunk.start as usize;
            let end = start + chunk.len as usize;
            let has_changed = edits.removed.peek().is_some_and(|index| **index < end)
                || edits.added.peek().is_some_and(|(index, _)| *index <= end);
            // If only a few copied items are pending, this chunk is copied too, so that they do not
            // form a tiny chunk of their own.
            if has_changed || (1..=MAX_CHUNK_LEN / 4).contains(&copied.len()) {
                T::edit(&chunk.items, start, edits, &mut copied);
            } else {
                drain_into_chunks(&mut copied, out);
                out.push(chunk.clone());
            }
        }
        drain_into_chunks(&mut copied, out);
    }
}

/// Moves `items` to the end of `out`, in chunks of about equal length.
fn drain_into_chunks<T: Item>(items: &mut Vec<T>, out: &mut Vec<Chunk<T>>) {
    let mut rest = items.drain(..);
    for chunks_left in (1..=rest.len().div_ceil(MAX_CHUNK_LEN)).rev() {
        let next = (0..rest.len() / chunks_left)
            .map(|_| rest.next().expect("the range is no longer than `rest`"));
        let mut items: Arc<[T]> = next.collect();
        let len =
            T::assign_offsets(Arc::get_mut(&mut items).expect("a new `Arc` is unique")) as u32;
        out.push(Chunk { start: 0, len, items });
    }
}

/// Returns the last chunk for which `starts_at_or_before` returns `true`. This is a binary search,
/// so all such chunks must come first in `chunks`.
fn last_where<T>(chunks: &[T], starts_at_or_before: impl FnMut(&T) -> bool) -> Option<&T> {
    chunks[..chunks.partition_point(starts_at_or_before)].last()
}

impl SeriesList {
    /// Returns the number of series.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns `true` if there are no series.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the series in order.
    #[inline]
    pub fn iter(&self) -> SeriesIter<'_> {
        let branches = self.branches.iter();
        SeriesIter { current: [].iter(), leaves: [].iter(), branches, remaining: self.len }
    }

    /// Like [`slice::binary_search_by`].
    pub fn binary_search_by(
        &self,
        mut compare: impl FnMut(&SeriesLayout) -> Ordering,
    ) -> Result<usize, usize> {
        let mut starts_at_or_before = |leaf: &Leaf| compare(&leaf.items[0]).is_le();
        let branch = last_where(&self.branches, |chunk| starts_at_or_before(&chunk.items[0]));
        let branch = branch.ok_or(0_usize)?;
        // The branch was chosen by its first leaf, so that leaf need not be compared again.
        let leaf = last_where(&branch.items[1..], starts_at_or_before).unwrap_or(&branch.items[0]);
        let start = (branch.start + leaf.start) as usize;
        leaf.items
            .binary_search_by(compare)
            .map(|index| start + index)
            .map_err(|index| start + index)
    }

    /// Returns a copy without the series at the indices in `removed`, and with each series in
    /// `added` inserted before the index that it is paired with. All indices refer to `self`. Both
    /// lists must be in ascending order.
    pub fn edited(&self, removed: &[usize], added: Vec<(usize, SeriesLayout)>) -> Self {
        if self.is_empty() {
            return Vec::from_iter(added.into_iter().map(|(_, item)| item)).into();
        }
        let removed = removed.iter().peekable();
        let added = added.into_iter().peekable();
        let mut branches = Vec::new();
        Branch::edit(&self.branches, 0, &mut Edits { removed, added }, &mut branches);
        SeriesList { len: Branch::assign_offsets(&mut branches), branches }
    }
}

impl From<Vec<SeriesLayout>> for SeriesList {
    fn from(mut sorted: Vec<SeriesLayout>) -> SeriesList {
        let mut leaves = Vec::with_capacity(sorted.len().div_ceil(MAX_CHUNK_LEN));
        drain_into_chunks(&mut sorted, &mut leaves);
        let mut branches = Vec::with_capacity(leaves.len().div_ceil(MAX_CHUNK_LEN));
        drain_into_chunks(&mut leaves, &mut branches);
        SeriesList { len: Branch::assign_offsets(&mut branches), branches }
    }
}

impl Index<usize> for SeriesList {
    type Output = SeriesLayout;

    fn index(&self, index: usize) -> &SeriesLayout {
        let branch = last_where(&self.branches, |chunk| chunk.start as usize <= index);
        let branch = branch.expect("the list is not empty");
        let index = index - branch.start as usize;
        let leaf = last_where(&branch.items, |chunk| chunk.start as usize <= index);
        let leaf = leaf.expect("the first leaf starts at zero");
        &leaf.items[index - leaf.start as usize]
    }
}

impl<'a> IntoIterator for &'a SeriesList {
    type Item = &'a SeriesLayout;
    type IntoIter = SeriesIter<'a>;

    #[inline]
    fn into_iter(self) -> SeriesIter<'a> {
        self.iter()
    }
}

/// An iterator over a [`SeriesList`].
#[derive(Clone, Debug)]
pub struct SeriesIter<'a> {
    /// The remaining series of the current leaf.
    current: std::slice::Iter<'a, SeriesLayout>,
    leaves: std::slice::Iter<'a, Leaf>,
    branches: std::slice::Iter<'a, Branch>,
    /// The number of series after `current`.
    remaining: usize,
}

impl<'a> Iterator for SeriesIter<'a> {
    type Item = &'a SeriesLayout;

    #[inline]
    fn next(&mut self) -> Option<&'a SeriesLayout> {
        self.current.next().or_else(|| {
            if self.leaves.len() == 0 {
                self.leaves = self.branches.next()?.items.iter();
            }
            self.current = self.leaves.next()?.items.iter();
            self.remaining -= self.current.len();
            self.current.next()
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.current.len() + self.remaining, Some(self.current.len() + self.remaining))
    }
}

impl ExactSizeIterator for SeriesIter<'_> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::{Labels, ValueSource};
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn series(value_index: usize) -> SeriesLayout {
        let (labels, source) = (Labels::default(), ValueSource::One);
        SeriesLayout { labels, source, registration_id: 1, created_ns: 0, value_index }
    }

    #[test]
    fn an_addition_copies_one_path_of_the_tree() {
        let old = SeriesList::from(Vec::from_iter((0..MAX_CHUNK_LEN.pow(3)).map(series)));
        let new = old.edited(&[], vec![(1, series(0))]);
        let leaves = new.branches.iter().flat_map(|branch| branch.items.iter());
        let new_branches = new.branches.iter().filter(|chunk| Arc::strong_count(&chunk.items) == 1);
        let old_leaves = Vec::from_iter(old.branches.iter().flat_map(|chunk| chunk.items.iter()));
        let is_new =
            |leaf: &&Leaf| old_leaves.iter().all(|chunk| !Arc::ptr_eq(&chunk.items, &leaf.items));
        // The leaf and the branch were both full, so each is split in two.
        assert_eq!((new_branches.count(), leaves.filter(is_new).count()), (2, 2));
    }

    proptest! {
        #[test]
        fn an_edited_list_behaves_like_a_sorted_slice(
            toggle_sets in
                prop::collection::vec(prop::collection::btree_set(0..150_usize, 0..100), 1..6),
            single_toggles in prop::collection::vec(0..150_usize, 0..30),
        ) {
            let (mut list, mut model) = (SeriesList::default(), Vec::new());
            let singletons = single_toggles.into_iter().map(|item| BTreeSet::from([item]));
            for toggled in toggle_sets.into_iter().chain(singletons) {
                // Toggling a value removes it if it is in the list, and adds it otherwise.
                let positions = toggled.iter().map(|&value| (model.binary_search(&value), value));
                let removed = Vec::from_iter(positions.clone().filter_map(|(index, _)| index.ok()));
                let added = positions.filter_map(|(index, value)| Some((index.err()?, series(value))));
                list = list.edited(&removed, added.collect());
                model = Vec::from_iter(&BTreeSet::from_iter(model) ^ &toggled);

                let mut all = list.iter();
                for (index, &value) in model.iter().enumerate() {
                    prop_assert_eq!(all.len(), model.len() - index);
                    let indexes = (all.next().unwrap().value_index, list[index].value_index);
                    prop_assert_eq!(indexes, (value, value));
                }
                prop_assert_eq!((all.next().is_none(), list.len()), (true, model.len()));
                for value in 0..150 {
                    let found = list.binary_search_by(|item| item.value_index.cmp(&value));
                    prop_assert_eq!(found, model.binary_search(&value));
                }
            }
        }
    }
}
