//! Labels of a series: sorted pairs of name and value, shared between copies.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The name of the label that holds the metric name.
pub const METRIC_NAME: &str = "__name__";
/// The label that has the upper bound of a classic histogram's bucket.
pub(crate) const BUCKET_BOUND: &str = "le";

/// Whether a label is about the metric rather than one of its series: its name, type or unit. Most operations take these away.
pub(crate) fn is_of_metric(name: &str) -> bool {
    matches!(name, METRIC_NAME | "__type__" | "__unit__")
}

/// What a shared text or list takes beside its content.
const SHARED: usize = 32;

/// A label name and value.
pub type Label = (Arc<str>, Arc<str>);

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
    pairs: Arc<[Label]>,
    /// So many of them were taken away. The metric's name mostly comes first: without it, a series' labels are the same list.
    without: usize,
}

/// Whether two labels are the same. Texts that both share are not read.
fn is_same(a: &Label, b: &Label) -> bool {
    let text = |a: &Arc<str>, b: &Arc<str>| Arc::ptr_eq(a, b) || a == b;
    text(&a.0, &b.0) && text(&a.1, &b.1)
}

impl PartialEq for Labels {
    fn eq(&self, other: &Labels) -> bool {
        let (mine, others) = (self.pairs(), other.pairs());
        std::ptr::eq(mine, others)
            || mine.len() == others.len() && mine.iter().zip(others).all(|(a, b)| is_same(a, b))
    }
}

impl Eq for Labels {}

impl Hash for Labels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.pairs().hash(state);
    }
}

/// Compares labels in order, by name and then by value. Shared strings are compared by pointer.
impl Ord for Labels {
    fn cmp(&self, other: &Labels) -> Ordering {
        let text = |a: &Arc<str>, b: &Arc<str>| match Arc::ptr_eq(a, b) {
            true => Ordering::Equal,
            false => a.cmp(b),
        };
        if std::ptr::eq(self.pairs(), other.pairs()) {
            return Ordering::Equal;
        }
        let pairs = self.pairs().iter().zip(other.pairs());
        let mut orders = pairs.map(|(a, b)| text(&a.0, &b.0).then_with(|| text(&a.1, &b.1)));
        let first = orders.find(|order| order.is_ne());
        first.unwrap_or_else(|| self.len().cmp(&other.len()))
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
    pub fn from_pairs(mut pairs: Vec<Label>) -> Self {
        pairs.sort_by(|a, b| a.0.cmp(&b.0));
        // The sort is stable: of equal names the last one stands last, and is the one to keep.
        pairs.dedup_by(|later, kept| {
            let same = later.0 == kept.0;
            if same {
                std::mem::swap(later, kept);
            }
            same
        });
        pairs.retain(|(_, value)| !value.is_empty());
        Labels { pairs: pairs.into(), without: 0 }
    }

    /// Returns an empty label set.
    pub fn empty() -> Self {
        Labels { pairs: Arc::new([]), without: 0 }
    }

    fn pairs(&self) -> &[Label] {
        &self.pairs[self.without..]
    }

    /// Returns the value of the label `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        // There are few labels, and most names already differ in length.
        self.pairs().iter().find(|(own, _)| **own == *name).map(|(_, value)| &**value)
    }

    /// Returns the metric name, or `None` if there is none, for example because an operation
    /// dropped it.
    pub fn metric(&self) -> Option<&str> {
        self.get(METRIC_NAME)
    }

    /// Returns an iterator over the labels, sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> + Clone {
        self.pairs().iter().map(|(name, value)| (&**name, &**value))
    }

    /// Returns the number of labels.
    pub fn len(&self) -> usize {
        self.pairs().len()
    }

    /// Returns `true` if there are no labels.
    pub fn is_empty(&self) -> bool {
        self.pairs().is_empty()
    }

    #[doc(hidden)]
    /// What they take of memory, as if nothing was shared.
    pub fn bytes(&self) -> usize {
        let one =
            |(name, value): &Label| size_of::<Label>() + 2 * SHARED + name.len() + value.len();
        SHARED + self.pairs().iter().map(one).sum::<usize>()
    }

    /// The labels whose names `keep` accepts.
    pub(crate) fn filtered(&self, keep: impl Fn(&str) -> bool) -> Self {
        let (pairs, is_gone) = (self.pairs(), |(name, _): &Label| !keep(name));
        let Some(first) = pairs.iter().position(is_gone) else { return self.clone() };
        let more = pairs[first..].iter().take_while(|label| is_gone(label)).count();
        let (before, after) = (&pairs[..first], &pairs[first + more..]);
        // Those that go mostly stand side by side, and then it is known for how many others there must be room.
        let pairs = match after.iter().any(is_gone) {
            false if first == 0 => {
                return Labels { pairs: self.pairs.clone(), without: self.without + more };
            }
            false => before.iter().chain(after).cloned().collect(),
            true => pairs.iter().filter(|label| !is_gone(label)).cloned().collect(),
        };
        Labels { pairs, without: 0 }
    }

    /// Whether these are those labels of `all` whose names `keep` accepts.
    pub(crate) fn are_filtered(&self, all: &Labels, keep: impl Fn(&str) -> bool) -> bool {
        let mut mine = self.pairs().iter();
        let mut kept = all.pairs().iter().filter(|label| keep(&label.0));
        kept.all(|label| mine.next().is_some_and(|own| is_same(own, label))) && mine.len() == 0
    }

    #[doc(hidden)]
    /// Without the metric's name, type and unit.
    pub fn without_name(&self) -> Self {
        self.filtered(|name| !is_of_metric(name))
    }

    #[doc(hidden)]
    /// With `name` set to `value`; without it if that is empty.
    pub fn with(&self, name: &str, value: &str) -> Self {
        if self.get(name).unwrap_or_default() == value {
            return self.clone();
        }
        let mut pairs: Vec<_> =
            self.pairs().iter().filter(|(n, _)| **n != *name).cloned().collect();
        pairs.push((name.into(), value.into()));
        Labels::from_pairs(pairs)
    }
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
