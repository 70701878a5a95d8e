//! Label values that are hashed once and used with several families.

use super::search::Key;
use crate::registry::dynamic::key::{Packed, hash_of};
use std::fmt;

/// `N` label values that are prepared for lookups, so that several families can use them without
/// hashing them again.
///
/// It borrows the values and does not allocate. Pass it to
/// [`Family::at_set`](crate::Family::at_set).
///
/// ```
/// use tachometer::{Counter, Family, Histogram, LabelSet};
/// static SENT: Family<Counter, 2> = Family::new("sent_total", "Messages.", ["peer", "kind"]);
/// static SIZE: Family<Histogram, 2> = Family::new("sent_size", "Message sizes.", ["peer", "kind"]);
/// let labels = LabelSet::new(["node-2", "append"]);
/// SENT.at_set(&labels).inc();
/// SIZE.at_set(&labels).record(1_500);
/// ```
#[derive(Clone, Copy)]
pub struct LabelSet<'a, const N: usize> {
    pub(crate) hash: u64,
    pub(crate) values: [Packed<'a>; N],
}

impl<'a, const N: usize> LabelSet<'a, N> {
    /// Hashes `values`, which must be in the order of the families' labels.
    #[inline(always)]
    pub fn new(values: [&'a str; N]) -> Self {
        // Use a loop, because the compiler does not always inline `array::map`.
        let mut packed = [Packed::text(""); N];
        for (packed, value) in packed.iter_mut().zip(&values) {
            *packed = Packed::text(value);
        }
        Self::from_packed(packed)
    }

    #[inline(always)]
    pub(super) fn from_packed(values: [Packed<'a>; N]) -> Self {
        LabelSet { hash: hash_of(&values), values }
    }
}

impl<const N: usize> Key for LabelSet<'_, N> {
    #[inline(always)]
    fn with_packed<T>(&self, f: impl FnOnce(u64, &[Packed<'_>]) -> T) -> T {
        f(self.hash, &self.values)
    }
}

impl<const N: usize> fmt::Debug for LabelSet<'_, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LabelSet").field(&self.values).finish()
    }
}
