//! Label sets that share their parts.
//!
//! A series' labels come from up to three places: its declaration, the scope that it was registered
//! in, and the constant labels that the engine adds to every series. Many series share each of
//! these parts. To avoid copies, a set is either a list or the union of two shared sets.

use once_cell::race::OnceBox;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::mem::MaybeUninit;
use std::ops::Deref;
use std::sync::Arc;

/// A label's name and value.
type Pair = (String, String);

/// The labels of a series, sorted by name. A clone shares the labels instead of copying them.
///
/// Sets compare and hash by their contents. Code that visits every series should use
/// [`Labels::iter`] and [`Labels::get`]: dereferencing a set to a slice can allocate a list, which
/// then stays in memory for as long as the set does.
#[derive(Clone)]
pub struct Labels(Arc<Node>);

enum Node {
    List(Box<[Pair]>),
    /// Two sets that have no name in common.
    Union {
        first: Labels,
        second: Labels,
        /// The labels of both sets, merged when the union is first dereferenced to a slice.
        list: OnceBox<MergedList>,
    },
}

/// The labels of a union as one list. The elements are bitwise copies of strings that the union's
/// parts own.
struct MergedList(Box<[MaybeUninit<Pair>]>);

impl Labels {
    /// Returns the union of two sets that have no name in common.
    pub fn union(&self, other: &Labels) -> Labels {
        if other.is_empty() {
            return self.clone();
        }
        if self.is_empty() {
            return other.clone();
        }
        let (first, second) = (self.clone(), other.clone());
        Labels(Arc::new(Node::Union { first, second, list: OnceBox::new() }))
    }

    /// Returns the labels in the order of their names.
    #[inline]
    pub fn iter(&self) -> LabelIter<'_> {
        // The iterator merges at most three lists, so only `first` is split into its parts. Any
        // other nested union is dereferenced to a single slice.
        LabelIter(match &*self.0 {
            Node::List(pairs) => [pairs, &[], &[]],
            Node::Union { first, second, .. } => match &*first.0 {
                Node::List(first) => [first, second, &[]],
                Node::Union { first, second: middle, .. } => [first, middle, second],
            },
        })
    }

    /// Returns the number of labels.
    #[inline]
    pub fn len(&self) -> usize {
        self.iter().len()
    }

    /// Returns `true` if there are no labels.
    #[inline]
    pub fn is_empty(&self) -> bool {
        matches!(&*self.0, Node::List(pairs) if pairs.is_empty())
    }

    /// Returns the value of the label `name`.
    #[inline]
    pub fn get(&self, name: &str) -> Option<&str> {
        let mut pairs = self.iter().0.into_iter().flatten();
        pairs.find(|label| label.0 == name).map(|label| label.1.as_str())
    }

    /// Returns `true` if the set has a label with this name and value.
    pub fn contains(&self, (name, value): &Pair) -> bool {
        self.get(name) == Some(value)
    }

    /// Returns a copy of the labels.
    pub fn to_vec(&self) -> Vec<Pair> {
        self.iter().cloned().collect()
    }

    /// Returns the labels as a slice. A union is first copied into `buffer`, whose allocations are
    /// reused.
    pub fn in_buffer<'a>(&'a self, buffer: &'a mut Vec<Pair>) -> &'a [Pair] {
        if let Node::List(pairs) = &*self.0 {
            return pairs;
        }
        if buffer.len() < self.len() {
            buffer.resize(self.len(), Pair::default());
        }
        for (copy, (name, value)) in buffer.iter_mut().zip(self) {
            copy.0.clone_from(name);
            copy.1.clone_from(value);
        }
        &buffer[..self.len()]
    }

    /// Returns a number that identifies this set and its clones. It is unique for as long as the
    /// set or a clone exists.
    #[inline]
    pub fn address(&self) -> usize {
        Arc::as_ptr(&self.0).addr()
    }

    /// Returns the two sets of a union, or `None` if this set is a list.
    pub fn parts(&self) -> Option<[&Labels; 2]> {
        match &*self.0 {
            Node::List(_) => None,
            Node::Union { first, second, .. } => Some([first, second]),
        }
    }

    /// Returns the heap memory of the set without its [parts](Labels::parts), in bytes. `overhead`
    /// is the number of bytes to add for each allocation.
    pub fn shallow_bytes(&self, overhead: usize) -> usize {
        let list_bytes = |len: usize| overhead + len * size_of::<Pair>();
        let text_bytes = |(name, value): &Pair| 2 * overhead + name.capacity() + value.capacity();
        let contents = match &*self.0 {
            Node::List(pairs) => {
                list_bytes(pairs.len()) + pairs.iter().map(text_bytes).sum::<usize>()
            }
            Node::Union { list: merged, .. } => merged
                .get()
                .map_or(0, |pairs| overhead + size_of::<MergedList>() + list_bytes(pairs.0.len())),
        };
        // An `Arc` has two reference counts.
        overhead + 2 * size_of::<usize>() + size_of::<Node>() + contents
    }

    /// Returns `true` if the set has a clone, or is part of a union.
    pub fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

/// An iterator over [`Labels`], which merges up to three sorted lists.
#[derive(Clone, Debug)]
pub struct LabelIter<'a>([&'a [Pair]; 3]);

impl<'a> Iterator for LabelIter<'a> {
    type Item = &'a Pair;

    #[inline]
    fn next(&mut self) -> Option<&'a Pair> {
        let lists = self.0.iter_mut().filter(|list| !list.is_empty());
        // Take the label with the smallest name. Names are short and usually differ early, so
        // comparing them byte by byte is faster than `str::cmp`, which calls `memcmp`.
        lists.min_by(|a, b| a[0].0.bytes().cmp(b[0].0.bytes()))?.split_off_first()
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        let len = self.0.iter().map(|list| list.len()).sum();
        (len, Some(len))
    }
}

impl ExactSizeIterator for LabelIter<'_> {}

impl<'a> IntoIterator for &'a Labels {
    type Item = &'a Pair;
    type IntoIter = LabelIter<'a>;

    fn into_iter(self) -> LabelIter<'a> {
        self.iter()
    }
}

impl Deref for Labels {
    type Target = [Pair];

    #[inline]
    #[allow(unsafe_code)]
    fn deref(&self) -> &[Pair] {
        let list = match &*self.0 {
            Node::List(pairs) => return pairs,
            Node::Union { list, .. } => list,
        };
        // SAFETY: a reference is valid for reads, and a `MaybeUninit` neither drops its contents
        // nor claims to own them.
        let alias =
            |label| unsafe { std::ptr::from_ref::<Pair>(label).cast::<MaybeUninit<Pair>>().read() };
        let MergedList(pairs) =
            list.get_or_init(|| Box::new(MergedList(self.iter().map(alias).collect())));
        // SAFETY: each element is a copy of a label in a list that this node keeps alive and that
        // never changes. The result borrows from the node, and allows only reads.
        unsafe { std::slice::from_raw_parts(pairs.as_ptr().cast(), pairs.len()) }
    }
}

impl Default for Labels {
    fn default() -> Labels {
        Vec::new().into()
    }
}

impl From<Vec<Pair>> for Labels {
    fn from(sorted: Vec<Pair>) -> Labels {
        Labels(Arc::new(Node::List(sorted.into())))
    }
}

impl<const N: usize> From<[Pair; N]> for Labels {
    fn from(sorted: [Pair; N]) -> Labels {
        Vec::from(sorted).into()
    }
}

impl FromIterator<Pair> for Labels {
    fn from_iter<I: IntoIterator<Item = Pair>>(sorted: I) -> Labels {
        Vec::from_iter(sorted).into()
    }
}

impl PartialEq for Labels {
    #[inline]
    fn eq(&self, other: &Labels) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.iter().eq(other)
    }
}

impl Eq for Labels {}

impl Ord for Labels {
    #[inline]
    fn cmp(&self, other: &Labels) -> Ordering {
        if Arc::ptr_eq(&self.0, &other.0) { Ordering::Equal } else { self.iter().cmp(other) }
    }
}

impl PartialOrd for Labels {
    fn partial_cmp(&self, other: &Labels) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Labels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len());
        for label in self {
            label.hash(state);
        }
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;
    use std::hash::{BuildHasher, RandomState};

    /// Returns the labels as a list and as a union of four parts. `pairs` maps each label's name to
    /// its value and to the index of the part that contains the label.
    fn list_and_union(pairs: &BTreeMap<String, (String, u8)>) -> (Vec<Pair>, Labels) {
        let pair = |(name, (value, _)): (&String, &(String, u8))| (name.clone(), value.clone());
        let part =
            |index| pairs.iter().filter(|entry| entry.1.1 == index).map(pair).collect::<Labels>();
        let union = (0..4).map(part).fold(Labels::default(), |set, part| set.union(&part));
        (pairs.iter().map(pair).collect(), union)
    }

    #[test]
    fn the_slice_of_a_union_shares_the_text_of_its_parts() {
        let part = |name: &str| Labels::from([(name.to_owned(), "value".to_owned())]);
        let first = part("a");
        let union = part("c").union(&part("d").union(&first)).union(&part("b"));
        assert_eq!(union[0].1.as_ptr(), first[0].1.as_ptr());
        assert!(union[..].iter().map(|label| &label.0).eq(["a", "b", "c", "d"]));
        drop(union);
        assert_eq!(first.get("a"), Some("value"));
    }

    proptest! {
        #[test]
        fn a_union_behaves_like_the_sorted_list_of_its_labels(
            [a, b] in prop::array::uniform2(prop::collection::btree_map("[ab]{1,3}", ("[xy]", 0..4_u8), 0..7)),
        ) {
            let ((list, union), (other_list, other)) = (list_and_union(&a), list_and_union(&b));
            prop_assert_eq!((union.len(), union.is_empty()), (list.len(), list.is_empty()));
            prop_assert_eq!(&union.to_vec(), &list);
            prop_assert_eq!(union.get("ab"), a.get("ab").map(|entry| entry.0.as_str()));
            prop_assert_eq!(union.cmp(&other), list.cmp(&other_list));
            let (flat, hasher) = (Labels::from(list.clone()), RandomState::new());
            prop_assert_eq!((&union, hasher.hash_one(&union)), (&flat, hasher.hash_one(&flat)));
            let mut buffer = other_list;
            prop_assert_eq!(union.in_buffer(&mut buffer), &list[..]);
            prop_assert_eq!(&union[..], &list[..]);
        }
    }
}
