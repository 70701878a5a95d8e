//! The labels of a series.
//!
//! Queries group and match thousands of label sets at every evaluation. To make that cheap, label
//! sets share their labels, and each label stores its hash. The hash of a set is the sum of its
//! labels' hashes, so a subset can be hashed without reading the strings or copying the labels.

use foldhash::quality::RandomState;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::{Arc, LazyLock};
use tachometer_engine::columns::prefetch;

/// The name of the label that holds the metric name.
pub const METRIC_NAME: &str = "__name__";
/// The label that holds the upper bound of a classic histogram's bucket.
pub(crate) const BUCKET_BOUND: &str = "le";

/// Returns `true` for the labels that hold a metric's name, type and unit. Most operations drop
/// these labels.
pub(crate) fn is_metadata(name: &str) -> bool {
    matches!(name, METRIC_NAME | "__type__" | "__unit__")
}

/// Returns `true` if `name` is a label name that needs no quotes.
pub fn is_label_name(name: &str) -> bool {
    let mut bytes = name.bytes();
    let has_valid_start = bytes.next().is_some_and(|b| b.is_ascii_alphabetic() || b == b'_');
    has_valid_start && bytes.all(|b| b.is_ascii_alphanumeric() || b == b'_')
}

/// The size of an `Arc` allocation, apart from its content.
const ARC_OVERHEAD: usize = 32;

/// A label name and value.
pub type Label = (Arc<str>, Arc<str>);

/// A label that many label sets can share. Comparing a label with its clone is fast, because both
/// point to the same allocation.
#[derive(Clone, Debug)]
pub struct SharedLabel(Arc<Pair>);

#[derive(Debug)]
struct Pair {
    name: Arc<str>,
    value: Arc<str>,
    hash: u64,
    /// The cached result of [`is_metadata`] for `name`.
    is_metadata: bool,
}

impl SharedLabel {
    /// Creates a label.
    pub fn new(name: Arc<str>, value: Arc<str>) -> SharedLabel {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::default);
        let hash = HASHER.hash_one((&name, &value));
        let is_metadata = is_metadata(&name);
        SharedLabel(Arc::new(Pair { name, value, hash, is_metadata }))
    }

    /// Returns the label's name.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns the label's value.
    pub fn value(&self) -> &str {
        &self.0.value
    }

    /// Returns `true` if any clone of this label is still alive.
    pub fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// Collects labels into a set. If a name is repeated, the last label wins. Labels with an empty
    /// value are omitted.
    pub fn into_set(mut labels: Vec<SharedLabel>) -> Labels {
        labels.sort_by(|a, b| a.name().cmp(b.name()));
        // `dedup_by` keeps the first of the labels with the same name, so swap each later label
        // into that place. The sort is stable, so the label that was given last wins.
        labels.dedup_by(|later, earlier| {
            let is_duplicate = later.name() == earlier.name();
            if is_duplicate {
                std::mem::swap(later, earlier);
            }
            is_duplicate
        });
        labels.retain(|label| !label.value().is_empty());
        Labels::from_sorted(labels.into())
    }

    /// Returns `labels` extended by `added`. An added label replaces a label of the same name.
    pub fn add_to(labels: &Labels, added: &[SharedLabel]) -> Labels {
        let mut all: smallvec::SmallVec<[&SharedLabel; 16]> = labels.pairs().iter().collect();
        for label in added {
            match all.binary_search_by(|other| other.name().cmp(label.name())) {
                Ok(position) => all[position] = label,
                Err(position) => all.insert(position, label),
            }
        }
        all.retain(|label| !label.value().is_empty());
        Labels::from_sorted(all.iter().copied().cloned().collect())
    }

    /// Returns the `labels` whose names `keep` accepts.
    pub fn subset(labels: &Labels, keep: impl Fn(&str) -> bool) -> Labels {
        labels.filtered(keep)
    }

    /// Returns a hash of the `labels` other than `name`, which is the same throughout the process.
    pub fn hash_without(labels: &Labels, name: &str) -> u64 {
        labels.filtered_hash(|other| other != name)
    }

    fn ptr_eq(&self, other: &SharedLabel) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    fn equals(&self, other: &SharedLabel) -> bool {
        self.ptr_eq(other) || self.0.hash == other.0.hash && self.compare(other).is_eq()
    }

    fn compare(&self, other: &SharedLabel) -> Ordering {
        let text =
            |a: &Arc<str>, b: &Arc<str>| if Arc::ptr_eq(a, b) { Ordering::Equal } else { a.cmp(b) };
        text(&self.0.name, &other.0.name).then_with(|| text(&self.0.value, &other.0.value))
    }
}

/// Returns the combined hash of `labels` and the total length of their strings.
fn hash_and_length<'a>(labels: impl IntoIterator<Item = &'a SharedLabel>) -> (u64, u32) {
    let (hash, bytes) = labels.into_iter().fold((0u64, 0), |(hash, bytes), label| {
        (hash.wrapping_add(label.0.hash), bytes + label.name().len() + label.value().len())
    });
    (hash, u32::try_from(bytes).unwrap_or(u32::MAX))
}

/// The set of labels that identifies a series, including the metric name as [`METRIC_NAME`].
///
/// Labels are sorted by name, names are unique, and values are never empty. Cloning only increments
/// a reference count.
///
/// ```
/// use tachometer::query::Labels;
/// let labels = Labels::new([("path", "/"), ("__name__", "requests_total"), ("empty", "")]);
/// assert_eq!(labels.to_string(), r#"requests_total{path="/"}"#);
/// assert_eq!(labels.get("path"), Some("/"));
/// ```
#[derive(Clone)]
pub struct Labels {
    pairs: Arc<[SharedLabel]>,
    /// The set consists of `pairs[start..]`. The metric name usually comes first, so dropping the
    /// name only increments this index.
    start: u16,
    metadata: MetadataPosition,
    /// The total length of the names and values.
    text_bytes: u32,
    hash: u64,
}

/// Where the [metadata labels](is_metadata) are in a set. Most operations drop these labels, so
/// their position is cached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MetadataPosition {
    /// The set has no metadata label.
    None,
    /// The first label is the only metadata label.
    OnlyFirst,
    /// There is a metadata label after the first label.
    Other,
}

impl MetadataPosition {
    fn find(pairs: &[SharedLabel]) -> MetadataPosition {
        match pairs.iter().rposition(|label| label.0.is_metadata) {
            None => MetadataPosition::None,
            Some(0) => MetadataPosition::OnlyFirst,
            Some(_) => MetadataPosition::Other,
        }
    }
}

impl PartialEq for Labels {
    #[inline]
    fn eq(&self, other: &Labels) -> bool {
        if self.hash != other.hash {
            return false;
        }
        let (left, right) = (self.pairs(), other.pairs());
        std::ptr::eq(left, right)
            || left.len() == right.len() && left.iter().zip(right).all(|(a, b)| a.equals(b))
    }
}

impl Eq for Labels {}

impl Hash for Labels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

/// Compares labels in order, by name and then by value.
impl Ord for Labels {
    fn cmp(&self, other: &Labels) -> Ordering {
        if std::ptr::eq(self.pairs(), other.pairs()) {
            return Ordering::Equal;
        }
        let pairs = self.pairs().iter().zip(other.pairs()).filter(|(a, b)| !a.ptr_eq(b));
        let first_difference = pairs.map(|(a, b)| a.compare(b)).find(|order| order.is_ne());
        first_difference.unwrap_or_else(|| self.len().cmp(&other.len()))
    }
}

impl PartialOrd for Labels {
    fn partial_cmp(&self, other: &Labels) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Labels {
    /// Creates a label set from pairs in any order. If a name is repeated, the last pair wins.
    /// Labels with an empty value are omitted.
    pub fn new<N: AsRef<str>, V: AsRef<str>>(pairs: impl IntoIterator<Item = (N, V)>) -> Self {
        let pairs = pairs.into_iter();
        Labels::from_pairs(pairs.map(|(n, v)| (n.as_ref().into(), v.as_ref().into())).collect())
    }

    /// Like [`Labels::new`], but shares the strings with the caller instead of copying them.
    pub fn from_pairs(pairs: Vec<Label>) -> Self {
        let labels = pairs.into_iter().map(|(name, value)| SharedLabel::new(name, value));
        SharedLabel::into_set(labels.collect())
    }

    /// Returns an empty label set.
    pub fn empty() -> Self {
        Labels::from_sorted(Arc::new([]))
    }

    fn from_sorted(pairs: Arc<[SharedLabel]>) -> Self {
        let (hash, text_bytes) = hash_and_length(&*pairs);
        Labels { metadata: MetadataPosition::find(&pairs), pairs, start: 0, text_bytes, hash }
    }

    #[inline]
    fn pairs(&self) -> &[SharedLabel] {
        &self.pairs[self.start as usize..]
    }

    /// Returns the value of the label `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        // A linear search is fast: there are few labels, and names of different lengths are
        // rejected without reading them.
        self.pairs().iter().find(|label| label.name() == name).map(SharedLabel::value)
    }

    /// Returns the metric name, or `None` if there is none, for example because an operation
    /// dropped it.
    pub fn metric(&self) -> Option<&str> {
        self.get(METRIC_NAME)
    }

    /// Returns an iterator over the labels, sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> + Clone {
        self.pairs().iter().map(|label| (label.name(), label.value()))
    }

    /// Returns the number of labels.
    #[inline]
    pub fn len(&self) -> usize {
        self.pairs().len()
    }

    /// Returns `true` if there are no labels.
    pub fn is_empty(&self) -> bool {
        self.pairs().is_empty()
    }

    /// Estimates the memory that the labels would use if they shared nothing with other sets.
    pub fn bytes(&self) -> usize {
        ARC_OVERHEAD
            + self.len() * (size_of::<Label>() + 2 * ARC_OVERHEAD)
            + self.text_bytes as usize
    }

    /// Returns the labels whose names `keep` accepts.
    pub(crate) fn filtered(&self, keep: impl Fn(&str) -> bool) -> Self {
        let pairs = self.pairs();
        let dropped_count = pairs.iter().take_while(|label| !keep(label.name())).count();
        let (dropped, rest) = pairs.split_at(dropped_count);
        let kept = rest.iter().filter(|label| keep(label.name()));
        let kept_count = kept.clone().count();
        match u16::try_from(self.start as usize + dropped_count) {
            // Only leading labels are dropped, so the result can share `pairs`.
            Ok(start) if kept_count == rest.len() => {
                let (hash, bytes) = hash_and_length(dropped);
                Labels {
                    pairs: self.pairs.clone(),
                    start,
                    metadata: MetadataPosition::find(rest),
                    text_bytes: self.text_bytes.saturating_sub(bytes),
                    hash: self.hash.wrapping_sub(hash),
                }
            }
            _ => {
                let kept: smallvec::SmallVec<[&SharedLabel; 16]> = kept.collect();
                Labels::from_sorted(kept.iter().copied().cloned().collect())
            }
        }
    }

    /// Returns the set's hash, all of whose bits are well distributed.
    pub(crate) fn cached_hash(&self) -> u64 {
        self.hash
    }

    /// Returns the hash that the result of [`Labels::filtered`] would have.
    pub(crate) fn filtered_hash(&self, keep: impl Fn(&str) -> bool) -> u64 {
        hash_and_length(self.pairs().iter().filter(|label| keep(label.name()))).0
    }

    /// Returns `true` if both sets are equal after dropping the labels whose names `keep` rejects.
    pub(crate) fn agrees_with(&self, other: &Labels, keep: impl Fn(&str) -> bool) -> bool {
        let (mut left, mut right) = (self.pairs(), other.pairs());
        loop {
            (left, right) = match (left, right) {
                ([a, left @ ..], [b, right @ ..]) if a.equals(b) => (left, right),
                ([a, left @ ..], _) if !keep(a.name()) => (left, right),
                (_, [b, right @ ..]) if !keep(b.name()) => (left, right),
                _ => return left.is_empty() && right.is_empty(),
            };
        }
    }

    /// Returns the labels without the metric's name, type and unit.
    pub fn without_name(&self) -> Self {
        let mut labels = self.clone();
        labels.drop_name();
        labels
    }

    /// Like [`Labels::without_name`], but in place.
    pub(crate) fn drop_name(&mut self) {
        match (self.metadata, self.start.checked_add(1)) {
            (MetadataPosition::None, _) => {}
            (MetadataPosition::OnlyFirst, Some(start)) => {
                let (hash, bytes) = hash_and_length(&self.pairs()[..1]);
                self.hash = self.hash.wrapping_sub(hash);
                self.text_bytes = self.text_bytes.saturating_sub(bytes);
                self.start = start;
                self.metadata = MetadataPosition::None;
            }
            _ => *self = self.filtered(|name| !is_metadata(name)),
        }
    }

    /// Returns `true` if [`Labels::drop_name`] is known to remove the same labels from both sets.
    /// In that case, dropping the name does not change how the sets compare.
    pub(crate) fn has_same_metadata(&self, other: &Labels) -> bool {
        match (self.metadata, other.metadata) {
            (MetadataPosition::None, MetadataPosition::None) => true,
            (MetadataPosition::OnlyFirst, MetadataPosition::OnlyFirst) => {
                self.pairs()[0].equals(&other.pairs()[0])
            }
            _ => false,
        }
    }

    /// Returns the labels with `name` set to `value`. An empty value removes the label.
    pub fn with(&self, name: &str, value: &str) -> Self {
        if self.get(name).unwrap_or_default() == value {
            return self.clone();
        }
        SharedLabel::add_to(self, &[SharedLabel::new(name.into(), value.into())])
    }
}

/// Clones many label sets.
///
/// A clone increments a reference count, which stalls the CPU if that count is not in the cache.
/// The counts of upcoming sets are therefore prefetched.
pub fn clone_labels<'a>(
    sets: impl Iterator<Item = &'a Labels> + Clone,
) -> impl Iterator<Item = Labels> {
    let mut upcoming = sets.clone().skip(prefetch::BATCH);
    sets.map(move |labels| {
        if let Some(upcoming) = upcoming.next() {
            prefetch::reference_counts(&upcoming.pairs);
        }
        labels.clone()
    })
}

impl Default for Labels {
    fn default() -> Self {
        Labels::empty()
    }
}

impl fmt::Display for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.metric().unwrap_or_default())?;
        let mut rest = self.iter().filter(|(name, _)| *name != METRIC_NAME).peekable();
        if rest.peek().is_none() && self.metric().is_some() {
            return Ok(());
        }
        f.write_str("{")?;
        for (index, (name, value)) in rest.enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{name}={value:?}")?;
        }
        f.write_str("}")
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// In sorted order. `A` sorts before the metadata labels, so those are not always first.
    const NAMES: [&str; 5] = ["A", METRIC_NAME, "__type__", "b", "c"];

    /// Builds a set in which `values[i]` is the length of the value of `NAMES[i]`. A length of zero
    /// leaves the label out.
    fn labels(values: [u8; 5]) -> Labels {
        Labels::new(NAMES.into_iter().zip(values.map(|value| "x".repeat(value.into()))))
    }

    proptest! {
        #[test]
        fn a_subset_behaves_like_the_same_labels_built_directly(
            a in [0..3u8, 0..3u8, 0..3u8, 0..3u8, 0..3u8],
            b in [0..3u8, 0..3u8, 0..3u8, 0..3u8, 0..3u8],
            kept: [bool; 5],
        ) {
            let keep = |name: &str| NAMES.iter().zip(kept).any(|(candidate, kept)| kept && *candidate == name);
            let direct = |sets: [u8; 5]| labels(std::array::from_fn(|at| sets[at] * u8::from(kept[at])));
            let subset = labels(a).filtered(keep);
            prop_assert!(subset.iter().eq(direct(a).iter()));
            prop_assert_eq!(&subset, &direct(a));
            prop_assert_eq!(subset.bytes(), direct(a).bytes());
            let unnamed = Labels::new(subset.iter().filter(|(name, _)| !is_metadata(name)));
            prop_assert_eq!(&subset.without_name(), &unnamed);
            prop_assert_eq!(subset.without_name().bytes(), unnamed.bytes());
            if subset.has_same_metadata(&labels(b)) {
                prop_assert_eq!(unnamed.cmp(&labels(b).without_name()), subset.cmp(&labels(b)));
            }
            prop_assert_eq!(labels(a).filtered_hash(keep), direct(a).hash);
            prop_assert_eq!(subset.cmp(&direct(b)), direct(a).iter().cmp(direct(b).iter()));
            prop_assert_eq!(labels(a).agrees_with(&labels(b), keep), direct(a).iter().eq(direct(b).iter()));
        }
    }
}
